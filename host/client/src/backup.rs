//! Receives a backup: all data of the cluster at one index.
//!
//! The bytes come over a separate stream. QUIC stops the node while the caller does not read, and
//! the node gives up after a while. A backup that is interrupted has to begin again, because each
//! one has its own index.

use std::time::Duration;

use crate::bulk::Attempt;
use crate::client::Client;
use crate::error::ClientError;
use bytes::Bytes;
use outboard_net::{BulkStream, ClientConnection, NetError};
use outboard_wire::bulk::{BulkHeader, BulkReply, CopyKind, KeyPrefix, LogPoint};
use outboard_wire::client::Consistency;
use outboard_wire::table_change::{TablePlan, TablePlanRequest, TimerCommands};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// Another node is asked for a plan after this time.
const PLAN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time without any data from the node.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// The bytes of a backup, as `outboard_node::backup` describes them.
#[derive(Debug)]
pub struct BackupStream {
    pub(crate) stream: BulkStream,
}

impl BackupStream {
    /// Tells the node that a backup of [`Client::backup_to_save`] is saved.
    pub async fn confirm(&mut self) -> Result<(), ClientError> {
        match timeout(SILENCE_TIMEOUT, self.stream.finish()).await {
            Ok(told) => told.map_err(|error| ClientError::Unavailable(error.to_string())),
            Err(_) => Err(ClientError::Timeout(SILENCE_TIMEOUT.as_millis() as u64)),
        }
    }

    /// Returns the next bytes, or `None` at the end. An error means that the backup is incomplete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        match timeout(SILENCE_TIMEOUT, self.stream.read_chunk()).await {
            Ok(chunk) => chunk.map_err(|error| {
                ClientError::Unavailable(format!("the node stopped sending; its log has the reason ({error})"))
            }),
            Err(_) => Err(ClientError::Timeout(SILENCE_TIMEOUT.as_millis() as u64)),
        }
    }
}

/// A node's response to [`Client::log_after`].
#[derive(Debug)]
pub enum LogOffer {
    /// The committed entries, and all later ones as they are committed.
    Entries(Box<BackupStream>),
    /// The node no longer has these entries. Another one may.
    Compacted,
    /// The log of the cluster does not contain the given entry.
    OtherHistory,
}

impl Client {
    /// Requests the whole replicated state as the base of an archive, which
    /// `outboard_node::backup::archive` describes. [`BackupStream::confirm`] counts it as a backup.
    pub async fn archive_base(&self) -> Result<BackupStream, ClientError> {
        self.begin_download(BulkHeader::Base).await
    }

    /// Requests a backup or a base for a store that may be slow: the node waits for `patience`
    /// whenever the caller does not read. [`BackupStream::confirm`] counts it as a backup.
    pub async fn copy(&self, kind: CopyKind, patience: Duration) -> Result<BackupStream, ClientError> {
        let patience_ms = u32::try_from(patience.as_millis()).unwrap_or(u32::MAX);
        match (self.open_stream(BulkHeader::Copy { kind, patience_ms }).await?, kind) {
            ((BulkReply::Backup, stream), _) => Ok(BackupStream { stream }),
            // The node runs an earlier release.
            ((BulkReply::Refused(_), _), CopyKind::Base) => self.archive_base().await,
            ((BulkReply::Refused(_), _), CopyKind::Backup { may_be_stale }) => {
                self.begin_download(BulkHeader::Backup { may_be_stale, only: None }).await
            }
            ((other, _), _) => Err(refusal(other)),
        }
    }

    /// Requests the log after an entry, or from the present on, in the pieces of an archive.
    pub async fn log_after(&self, after: Option<LogPoint>) -> Result<LogOffer, ClientError> {
        match self.open_stream(BulkHeader::Log { after }).await? {
            (BulkReply::Backup, stream) => Ok(LogOffer::Entries(Box::new(BackupStream { stream }))),
            (BulkReply::Compacted, _) => Ok(LogOffer::Compacted),
            (BulkReply::OtherHistory, _) => Ok(LogOffer::OtherHistory),
            (other, _) => Err(refusal(other)),
        }
    }

    /// Requests a backup. It has every write that was acknowledged before this call, unless the
    /// client reads with [`Consistency::Stale`]. With `only`, it has only some records of one table
    /// of the engine, and cannot be restored. The timeout of the client limits the time until the
    /// node begins to send.
    pub async fn backup(&self, only: Option<KeyPrefix>) -> Result<BackupStream, ClientError> {
        let may_be_stale = self.options().consistency == Consistency::Stale;
        self.download(BulkHeader::Backup { may_be_stale, only }).await
    }

    /// Requests a whole backup. The node's metrics count it only after [`BackupStream::confirm`],
    /// and one of [`Client::backup`] as soon as it is sent.
    pub async fn backup_to_save(&self) -> Result<BackupStream, ClientError> {
        let may_be_stale = self.options().consistency == Consistency::Stale;
        self.begin_download(BulkHeader::Backup { may_be_stale, only: None }).await
    }

    /// Like [`Client::backup`], but requests the keys with a prefix and their values as the engine
    /// lists them: see [`BulkHeader::Export`]. Without a `database`, it has the keys of all.
    pub async fn export(&self, prefix: Vec<u8>, database: Option<u8>) -> Result<BackupStream, ClientError> {
        let may_be_stale = self.options().consistency == Consistency::Stale;
        self.download(BulkHeader::Export { may_be_stale, prefix, database }).await
    }

    /// Asks what an upgrade would do with the tables that engines describe. Returns `None` if the
    /// node cannot tell, for example because it runs an earlier release.
    pub async fn table_plan(&self, request: &TablePlanRequest) -> Result<Option<TablePlan>, ClientError> {
        self.ask_for_plan(request.encode()).await
    }

    /// Like [`Client::table_plan`] for an engine that is not staged, with the commands that it can
    /// run as timers.
    pub async fn table_plan_with(
        &self,
        request: &TablePlanRequest,
        commands: &TimerCommands,
    ) -> Result<Option<TablePlan>, ClientError> {
        match self.ask_for_plan(request.encode_with(commands)).await? {
            None => self.table_plan(request).await,
            plan => Ok(plan),
        }
    }

    async fn ask_for_plan(&self, request: Vec<u8>) -> Result<Option<TablePlan>, ClientError> {
        let deadline = Instant::now() + self.options().timeout;
        while Instant::now() + PAUSE < deadline {
            let frame = Some(request.clone().into());
            let asked = self.inner.try_bulk(deadline, |node| send(node, &BulkHeader::TablePlan, frame));
            match timeout_at(deadline.min(Instant::now() + PLAN_TIMEOUT), asked).await {
                Ok(Ok((BulkReply::TablePlan(plan), _))) => return Ok(Some(*plan)),
                Ok(Ok(_)) => return Ok(None),
                Ok(Err(Attempt::End(error))) => return Err(error),
                Ok(Err(Attempt::Again(_))) | Err(_) => sleep_until(Instant::now() + PAUSE).await,
            }
        }
        Ok(None)
    }

    async fn download(&self, header: BulkHeader) -> Result<BackupStream, ClientError> {
        let mut stream = self.begin_download(header).await?;
        // Reading reports a lost connection.
        stream.confirm().await.ok();
        Ok(stream)
    }

    /// Leaves the direction to the node open. Its end is the confirmation.
    async fn begin_download(&self, header: BulkHeader) -> Result<BackupStream, ClientError> {
        match self.open_stream(header).await? {
            (BulkReply::Backup, stream) => Ok(BackupStream { stream }),
            (other, _) => Err(refusal(other)),
        }
    }

    /// Tries the nodes until one responds to the header.
    pub(crate) async fn open_stream(&self, header: BulkHeader) -> Result<(BulkReply, BulkStream), ClientError> {
        let time_limit = self.options().timeout;
        let deadline = Instant::now() + time_limit;
        loop {
            let why = match timeout_at(deadline, self.inner.try_bulk(deadline, |node| send(node, &header, None))).await
            {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(Attempt::End(error))) => return Err(error),
                Ok(Err(Attempt::Again(why))) => why,
                Err(_) => return Err(ClientError::Timeout(time_limit.as_millis() as u64)),
            };
            if Instant::now() + PAUSE >= deadline {
                return Err(ClientError::Unavailable(why));
            }
            sleep_until(Instant::now() + PAUSE).await;
        }
    }
}

/// The error for a response that is not the expected one.
pub(crate) fn refusal(reply: BulkReply) -> ClientError {
    if let BulkReply::Refused(why) | BulkReply::Unavailable(why) = reply {
        ClientError::Unavailable(why)
    } else if let BulkReply::Forbidden(why) = reply {
        ClientError::Forbidden(why)
    } else {
        ClientError::Protocol(format!("unexpected response to a request for data: {}", reply.into_refusal()))
    }
}

async fn send(
    connection: ClientConnection,
    header: &BulkHeader,
    frame: Option<Bytes>,
) -> Result<(Option<Bytes>, BulkStream), NetError> {
    let mut stream = connection.open_bulk(Bytes::from(header.encode())).await?;
    if let Some(frame) = frame {
        // A node that refuses the header stops reading, and has sent the reason.
        stream.write_frame(frame).await.ok();
    }
    Ok((stream.read_frame().await?, stream))
}
