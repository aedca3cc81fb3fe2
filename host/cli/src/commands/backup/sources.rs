//! The cluster as `backup follow` reaches it.

use super::bucket;
use crate::input::global::Global;
use crate::remote::session;
use crate::units::millis;
use bytes::Bytes;
use outboard_client::archives::{ArchiveChange, ArchiveList, Report};
use outboard_client::{BackupStream, Client, ClientError, Context, CopyKind, LogOffer, Options};
use outboard_node::backup::keeper::{Event, Feed, Nodes, Offer, Restorable};
use outboard_wire::bulk::LogPoint;
use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Time in which a node has to accept a connection. Then the next one is asked.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time in which a node has to answer. It may wait for a leader for 8 s.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Sources<'a> {
    global: &'a Global,
    /// The last context that could be read.
    context: RefCell<Context>,
    /// The client for the slot, until one of its requests fails.
    reporter: RefCell<Option<Client>>,
    events: UnboundedSender<Event>,
}

impl Sources<'_> {
    pub(super) fn new(global: &Global, context: Context, events: UnboundedSender<Event>) -> Sources<'_> {
        Sources { global, context: RefCell::new(context), reporter: RefCell::default(), events }
    }

    /// The file may have a new certificate, and new members.
    fn context(&self) -> Context {
        if let Ok(context) = session::context(self.global) {
            self.context.replace(context);
        }
        self.context.borrow().clone()
    }

    async fn request<T>(&self, send: impl AsyncFnOnce(&Client) -> Result<T, ClientError>) -> Result<T, ClientError> {
        let options = Options { timeout: ANSWER_TIMEOUT, ..session::options(self.global) };
        let client = self.reporter.take().map_or_else(|| Client::new(&self.context(), options), Ok)?;
        let answer = send(&client).await?;
        self.reporter.replace(Some(client));
        Ok(answer)
    }
}

/// A stream from a node, and what has to live as long.
pub(super) struct Stream {
    bytes: BackupStream,
    _client: Client,
    _metrics: JoinSet<Infallible>,
}

impl Feed for Stream {
    async fn next(&mut self) -> Result<Option<Bytes>, String> {
        self.bytes.next().await.map_err(|error| error.to_string())
    }

    async fn confirm(&mut self) {
        if let Err(error) = self.bytes.confirm().await {
            tracing::warn!(%error, "the node's metrics may not count this base");
        }
    }
}

impl Nodes for Sources<'_> {
    type Node = String;
    type Log = Stream;
    type Base = Stream;
    type Error = ClientError;

    fn all(&self) -> Vec<String> {
        self.context().endpoints
    }

    async fn log(
        &self,
        node: &String,
        after: Option<LogPoint>,
        restorable: Restorable,
    ) -> Result<Offer<Stream>, ClientError> {
        let context = Context::new(vec![node.clone()], self.context().credentials);
        let options = Options { timeout: ANSWER_TIMEOUT, pinned: true, ..Options::default() };
        let connected = timeout(CONNECT_TIMEOUT, Client::connect_with(&context, options)).await;
        let client = connected.map_err(|_| ClientError::Timeout(millis(CONNECT_TIMEOUT)))??;
        let bytes = match client.log_after(after).await? {
            LogOffer::Entries(bytes) => *bytes,
            LogOffer::Compacted => return Ok(Offer::Compacted),
            LogOffer::OtherHistory => return Ok(Offer::OtherHistory),
        };
        let reporter = client.clone();
        let mut metrics = JoinSet::new();
        metrics.spawn(async move { reporter.report_archived(move || restorable()).await });
        Ok(Offer::Entries(Stream { bytes, _client: client, _metrics: metrics }))
    }

    fn refusal(&self, failures: Vec<ClientError>) -> Option<ClientError> {
        // One address may belong to another cluster by now, so all have to reject the certificate.
        let is_rejected = failures.iter().all(|error| matches!(error, ClientError::Auth(_)));
        failures.into_iter().find(|error| is_rejected || matches!(error, ClientError::Forbidden(_)))
    }

    async fn base(&self) -> Result<Stream, String> {
        let client = session::reach(self.global, &self.context()).await.map_err(|error| error.message)?;
        let bytes = client.copy(CopyKind::Base, bucket::longest_stall()).await.map_err(|error| error.to_string())?;
        Ok(Stream { bytes, _client: client, _metrics: JoinSet::new() })
    }

    async fn archives(&self) -> Result<ArchiveList, String> {
        self.request(async |client| client.archives().await).await.map_err(|error| error.to_string())
    }

    async fn report(&self, report: Report) -> Result<bool, String> {
        match self.request(async |client| client.change_archive(ArchiveChange::Report(Box::new(report))).await).await {
            Ok(()) => Ok(true),
            Err(ClientError::WatchFailed) => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }

    fn tell(&self, event: Event) {
        // The receiver is gone only when the command ends.
        self.events.send(event).ok();
    }
}
