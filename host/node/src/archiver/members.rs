//! The cluster as the writer inside a node reaches it. Bases and the log come from this node, and the
//! log from a peer if this node lacks the entries.

use crate::backup::archive::{Began, Hole};
use crate::backup::keeper::{Event, Feed, Nodes, Offer, Restorable};
use crate::task_context::TaskContext;
use crate::transfer::archive::LogFeed;
use crate::transfer::archive_time;
use crate::transfer::own_base::OwnBase;
use bytes::Bytes;
use outboard_net::BulkStream;
use outboard_raft::NodeId;
use outboard_wire::archives::{ArchiveChange, ArchiveList, Report};
use outboard_wire::bulk::{BulkHeader, BulkReply, LogPoint};
use outboard_wire::client::{LocalRequest, RequestBody, Response, UpdateRequest};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Time for a request to the cluster.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which a peer may be silent. It may wait for a leader for 8 s.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which the metrics learn how far the archive reaches.
const METRICS_EVERY: Duration = Duration::from_secs(1);

pub(super) struct Members(pub(super) TaskContext);

pub(super) struct Log {
    source: Source,
    _metrics: JoinSet<()>,
}

enum Source {
    Own(Box<LogFeed>),
    Peer(Box<BulkStream>),
}

impl Feed for Log {
    async fn next(&mut self) -> Result<Option<Bytes>, String> {
        match &mut self.source {
            Source::Own(log) => log.next().await.map(|next| Some(next.piece)),
            Source::Peer(stream) => in_time(stream.read_chunk()).await?.map_err(|error| error.to_string()),
        }
    }
}

async fn in_time<T>(answer: impl Future<Output = T>) -> Result<T, String> {
    timeout(PEER_TIMEOUT, answer).await.map_err(|_| "it does not respond".to_owned())
}

impl Members {
    async fn request(&self, body: RequestBody) -> Result<Response, String> {
        self.0.request(body, REQUEST_TIMEOUT).await.map_err(|error| error.to_string())
    }

    /// Changes a slot. Returns false if another run has it.
    pub(super) async fn change(&self, change: ArchiveChange) -> Result<bool, String> {
        let response = self.request(RequestBody::Update(UpdateRequest::Archive(Box::new(change)))).await?;
        let is_decided = matches!(response, Response::Done | Response::WatchFailed);
        if is_decided { Ok(response == Response::Done) } else { Err(reason(response)) }
    }
}

fn reason(response: Response) -> String {
    if let Response::NotDone(why) | Response::Unknown(why) | Response::Invalid(why) = response {
        why
    } else {
        format!("unexpected response: {response:?}")
    }
}

impl Nodes for Members {
    type Node = NodeId;
    type Log = Log;
    type Base = OwnBase;
    type Error = String;

    fn all(&self) -> Vec<NodeId> {
        let peers = self.0.peers().into_iter().filter(|peer| self.0.is_connected(*peer));
        [self.0.id].into_iter().chain(peers).collect()
    }

    async fn log(&self, node: &NodeId, after: Option<LogPoint>, restorable: Restorable) -> Result<Offer<Log>, String> {
        let begun = if *node == self.0.id {
            LogFeed::begin(&self.0, after).await.map(|log| Source::Own(Box::new(log))).map_err(|it| it.into_reply())
        } else {
            match in_time(self.0.request_peer(*node, BulkHeader::Log { after })).await?? {
                (BulkReply::Backup, stream) => Ok(Source::Peer(Box::new(stream))),
                (refusal, _) => Err(refusal),
            }
        };
        let source = match begun {
            Ok(source) => source,
            Err(BulkReply::Compacted) => return Ok(Offer::Compacted),
            Err(BulkReply::OtherHistory) => return Ok(Offer::OtherHistory),
            Err(refusal) => return Err(refusal.into_refusal()),
        };
        let context = self.0.clone();
        let mut metrics = JoinSet::new();
        metrics.spawn(async move {
            loop {
                archive_time::on_stored(&context, restorable()).await;
                sleep(METRICS_EVERY).await;
            }
        });
        Ok(Offer::Entries(Log { source, _metrics: metrics }))
    }

    fn refusal(&self, _: Vec<String>) -> Option<String> {
        None
    }

    async fn base(&self) -> Result<OwnBase, String> {
        OwnBase::begin(&self.0).await
    }

    async fn archives(&self) -> Result<ArchiveList, String> {
        let response = self.request(RequestBody::Local(LocalRequest::Archives)).await?;
        if let Response::Archives(list) = response { Ok(*list) } else { Err(reason(response)) }
    }

    async fn report(&self, report: Report) -> Result<bool, String> {
        self.change(ArchiveChange::Report(Box::new(report))).await
    }

    fn tell(&self, event: Event) {
        match event {
            Event::Following { began: Began { after, gap_after: Some(end) }, .. } => {
                tracing::warn!(first = end.index + 1, last = after.index, "the archive has a gap");
            }
            Event::Following { node, began } => tracing::info!(node, after = began.after.index, "archiving the log"),
            Event::Base { at, bytes } => tracing::info!(index = at.index, bytes, "stored a base in the archive"),
            Event::Mended(Hole { after, last }) => {
                tracing::info!(first = after.index + 1, last, "copied lost entries to the archive again");
            }
            Event::Dropped(first) => tracing::info!(before = first.index, "dropped old files of the archive"),
        }
    }
}
