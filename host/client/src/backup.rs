//! Receives a backup: all data of the cluster at one index.
//!
//! The bytes come over a separate stream. QUIC stops the node while the caller does not read, and
//! the node gives up after a while. A backup that is interrupted has to begin again, because each
//! one has its own index.

use std::sync::Arc;
use std::time::Duration;

use crate::client::{Client, Inner};
use crate::error::ClientError;
use bytes::Bytes;
use outboard_net::{BulkStream, ClientConnection, NetError};
use outboard_wire::bulk::{BulkHeader, BulkReply, KeyPrefix};
use outboard_wire::client::Consistency;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// Maximum time without any data from the node.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// The bytes of a backup, as `outboard_node::backup` describes them.
#[derive(Debug)]
pub struct BackupStream {
    stream: BulkStream,
}

impl BackupStream {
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

impl Client {
    /// Requests a backup. It has every write that was acknowledged before this call, unless the
    /// client reads with [`Consistency::Stale`]. With `only`, it has only some records of one table
    /// of the engine, and cannot be restored. The timeout of the client limits the time until the
    /// node begins to send.
    pub async fn backup(&self, only: Option<KeyPrefix>) -> Result<BackupStream, ClientError> {
        let may_be_stale = self.options().consistency == Consistency::Stale;
        self.download(BulkHeader::Backup { may_be_stale, only }).await
    }

    /// Like [`Client::backup`], but requests the keys with a prefix and their values as the engine
    /// lists them: see [`BulkHeader::Export`]. Without a `database`, it has the keys of all.
    pub async fn export(&self, prefix: Vec<u8>, database: Option<u8>) -> Result<BackupStream, ClientError> {
        let may_be_stale = self.options().consistency == Consistency::Stale;
        self.download(BulkHeader::Export { may_be_stale, prefix, database }).await
    }

    async fn download(&self, header: BulkHeader) -> Result<BackupStream, ClientError> {
        let time_limit = self.options().timeout;
        let deadline = Instant::now() + time_limit;
        loop {
            let why = match timeout_at(deadline, self.inner.request_backup(&header, deadline)).await {
                Ok(Ok((BulkReply::Backup, stream))) => return Ok(BackupStream { stream }),
                Ok(Ok((BulkReply::Refused(why), _))) => return Err(ClientError::Unavailable(why)),
                Ok(Ok((BulkReply::Forbidden(why), _))) => return Err(ClientError::Forbidden(why)),
                Ok(Ok((other, _))) => {
                    let what = other.into_refusal();
                    return Err(ClientError::Protocol(format!(
                        "unexpected response to a request for a backup: {what}"
                    )));
                }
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

enum Attempt {
    Again(String),
    End(ClientError),
}

impl Inner {
    async fn request_backup(
        self: &Arc<Self>,
        header: &BulkHeader,
        deadline: Instant,
    ) -> Result<(BulkReply, BulkStream), Attempt> {
        let (pick, link, others) = self.pick();
        let lost = |why: String| {
            self.lock().selector.on_lost(pick.node, Instant::now());
            Attempt::Again(why)
        };
        let connection = self.connection_to((pick, &link, others), Some(deadline)).await;
        let connection = connection.map_err(|error| match self.permanent_rejection(&error) {
            Some(why) => Attempt::End(ClientError::Auth(why)),
            None => Attempt::Again(error.into_text()),
        })?;
        let (frame, stream) = request(&connection, header).await.map_err(|error| lost(error.to_string()))?;
        let frame = frame.ok_or_else(|| lost("the node closed the stream without a response".to_owned()))?;
        link.on_response();
        let reply =
            BulkReply::decode(&frame).map_err(|error| Attempt::End(ClientError::Protocol(error.to_string())))?;
        Ok((reply, stream))
    }
}

async fn request(connection: &ClientConnection, header: &BulkHeader) -> Result<(Option<Bytes>, BulkStream), NetError> {
    let mut stream = connection.open_bulk(Bytes::from(header.encode())).await?;
    stream.finish().await?;
    Ok((stream.read_frame().await?, stream))
}
