//! Reads the declared tables of the engine from one view of a node. `outboard_wire::tables`
//! describes the messages.

use crate::backup::{BackupStream, SILENCE_TIMEOUT, refusal};
use crate::client::Client;
use crate::error::ClientError;
use bytes::Bytes;
use outboard_net::{BulkStream, NetError};
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::client::Consistency;
use outboard_wire::limits::UNREAD_BACKUP_TIMEOUT;
use outboard_wire::tables::{TableScan, TablesDetails, TablesInfo, TablesReply, TablesRequest, TimerScan};
use tokio::time::timeout;

/// The tables of a node at one index of the log. The node gives the view up if the client neither
/// asks nor reads for a minute.
#[derive(Debug)]
pub struct TablesView {
    info: TablesInfo,
    stream: BulkStream,
}

impl Client {
    /// Opens a view of the tables. It has every write that was acknowledged before this call,
    /// unless the client reads with [`Consistency::Stale`]. Returns `None` if the node is of a
    /// release that has no such views.
    pub async fn tables(&self) -> Result<Option<TablesView>, ClientError> {
        let may_be_stale = self.options().consistency == Consistency::Stale;
        match self.open_stream(BulkHeader::Tables { may_be_stale }).await? {
            (BulkReply::Tables(Ok(info)), stream) => Ok(Some(TablesView { info: *info, stream })),
            (BulkReply::Tables(Err(why)), _) => Err(ClientError::Unavailable(why)),
            (BulkReply::Refused(_), _) => Ok(None),
            (other, _) => Err(refusal(other)),
        }
    }
}

impl TablesView {
    /// The index, the engine and the description of the tables.
    pub fn info(&self) -> &TablesInfo {
        &self.info
    }

    /// Asks for records. Call [`TablesView::next`] until it returns `None`, before any other
    /// request.
    pub async fn scan(&mut self, scan: TableScan) -> Result<(), ClientError> {
        self.send(&TablesRequest::Scan(scan)).await
    }

    /// Like [`TablesView::scan`], for timers. The node must have [`TablesView::details`].
    pub async fn scan_timers(&mut self, scan: TimerScan) -> Result<(), ClientError> {
        self.send(&TablesRequest::Timers(scan)).await
    }

    /// Returns the layouts of the records, and which timers the engine can run. Returns `None` if
    /// the node is of a release before 0.4.0.
    pub async fn details(&mut self) -> Result<Option<TablesDetails>, ClientError> {
        self.send(&TablesRequest::Details).await?;
        match self.receive().await? {
            TablesReply::Details(details) => Ok(Some(*details.map_err(ClientError::Unavailable)?)),
            TablesReply::Failed(_) => Ok(None),
            other @ (TablesReply::Records(_) | TablesReply::End | TablesReply::Used(_) | TablesReply::Forbidden(_)) => {
                Err(unexpected(other))
            }
        }
    }

    /// Makes a later export of this view list keys with parts as Redis saves them, if the engine can.
    pub async fn prefer_rdb(&mut self) -> Result<(), ClientError> {
        self.send(&TablesRequest::PreferRdb).await?;
        match self.receive().await? {
            // A node that fails is too early for such an engine.
            TablesReply::End | TablesReply::Failed(_) => Ok(()),
            other @ (TablesReply::Records(_)
            | TablesReply::Used(_)
            | TablesReply::Details(_)
            | TablesReply::Forbidden(_)) => Err(unexpected(other)),
        }
    }

    /// Returns the next keys and values of a scan, or `None` at its end.
    pub async fn next(&mut self) -> Result<Option<Vec<(Bytes, Bytes)>>, ClientError> {
        match self.receive().await? {
            TablesReply::Records(records) => Ok(Some(records)),
            TablesReply::End => Ok(None),
            other @ (TablesReply::Used(_)
            | TablesReply::Details(_)
            | TablesReply::Failed(_)
            | TablesReply::Forbidden(_)) => Err(unexpected(other)),
        }
    }

    /// Returns the numbers of the tables that have records, declared or not. This takes an admin.
    pub async fn used(&mut self) -> Result<Vec<u32>, ClientError> {
        self.send(&TablesRequest::Used).await?;
        let reply = self.receive().await?;
        if let TablesReply::Used(tables) = reply { Ok(tables) } else { Err(unexpected(reply)) }
    }

    /// Continues like [`Client::backup`] or [`Client::export`], as of the index of this view.
    pub async fn into_download(mut self, request: &TablesRequest) -> Result<BackupStream, ClientError> {
        self.send(request).await?;
        let reply =
            BulkReply::decode(&self.frame().await?).map_err(|error| ClientError::Protocol(error.to_string()))?;
        if reply == BulkReply::Backup { Ok(BackupStream { stream: self.stream }) } else { Err(refusal(reply)) }
    }

    async fn send(&mut self, request: &TablesRequest) -> Result<(), ClientError> {
        in_time(self.stream.write_frame(request.encode().into())).await
    }

    async fn frame(&mut self) -> Result<Bytes, ClientError> {
        let frame = in_time(self.stream.read_frame()).await?;
        frame.ok_or_else(|| ClientError::Unavailable("the node closed the stream without a response".to_owned()))
    }

    async fn receive(&mut self) -> Result<TablesReply, ClientError> {
        TablesReply::decode(&self.frame().await?).map_err(|error| ClientError::Protocol(error.to_string()))
    }
}

async fn in_time<T>(step: impl Future<Output = Result<T, NetError>>) -> Result<T, ClientError> {
    let done = timeout(SILENCE_TIMEOUT, step).await;
    done.map_err(|_| ClientError::Timeout(SILENCE_TIMEOUT.as_millis() as u64))?.map_err(|error| {
        let seconds = UNREAD_BACKUP_TIMEOUT.as_secs();
        ClientError::Unavailable(format!("the node has stopped, or nothing was read for {seconds} s ({error})"))
    })
}

fn unexpected(reply: TablesReply) -> ClientError {
    match reply {
        TablesReply::Failed(why) => ClientError::Unavailable(why),
        TablesReply::Forbidden(why) => ClientError::Forbidden(why),
        TablesReply::Records(_) | TablesReply::End | TablesReply::Used(_) | TablesReply::Details(_) => {
            ClientError::Protocol("unexpected response to a request for tables".to_owned())
        }
    }
}
