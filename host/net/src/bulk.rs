//! Bulk streams, which carry large transfers such as snapshots and components. Each has its own
//! stream beside the lanes, with the lowest priority.
//!
//! The side that opens the stream sends a header that describes the operation. Both sides can then
//! read and write. A connection can have [`BULK_STREAMS_MAX`](crate::transport::BULK_STREAMS_MAX)
//! open bulk streams; opening another one waits.

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use outboard_identity::Principal;
use quinn::{Connection, RecvStream, SendStream};

use crate::clients::Account;
use crate::error::NetError;
use crate::frame::{check_length, read_frame};
use crate::lane::StreamKind;

/// Maximum length of the header of a bulk stream, in bytes.
pub const BULK_HEADER_BYTES_MAX: usize = 64 << 10;
/// Maximum length of a frame on a bulk stream, in bytes.
pub const BULK_FRAME_BYTES_MAX: usize = 16 << 20;
/// Maximum length of a header from a client, in bytes.
const CLIENT_HEADER_BYTES_MAX: usize = 1 << 10;
/// Maximum number of bytes that one read returns.
const CHUNK_BYTES_MAX: usize = 1 << 20;

/// Both directions of a transfer. If this is dropped before [`finish`](BulkStream::finish), the
/// transfer is aborted, and the other side gets an error.
pub struct BulkStream {
    from: Principal,
    header: Bytes,
    send: SendStream,
    receive: RecvStream,
    finished: bool,
    /// The account of the client that has opened the stream.
    account: Option<Arc<Account>>,
    client_address: Option<SocketAddr>,
    /// Prevents the connection of this stream from being closed.
    _connection: Option<Arc<dyn Any + Send + Sync>>,
}

impl BulkStream {
    pub(crate) async fn open(
        connection: &Connection,
        from: Principal,
        header: Bytes,
        keep: Option<Arc<dyn Any + Send + Sync>>,
    ) -> Result<BulkStream, NetError> {
        check_length(header.len(), BULK_HEADER_BYTES_MAX)?;
        let (mut send, receive) = connection.open_bi().await.map_err(NetError::lost)?;
        send.set_priority(StreamKind::Bulk.priority()).map_err(NetError::lost)?;
        let mut opening = vec![StreamKind::Bulk.byte()];
        opening.extend_from_slice(&(header.len() as u32).to_le_bytes());
        opening.extend_from_slice(&header);
        send.write_all(&opening).await.map_err(NetError::lost)?;
        Ok(BulkStream {
            from,
            header,
            send,
            receive,
            finished: false,
            account: None,
            client_address: None,
            _connection: keep,
        })
    }

    /// Accepts a stream that the other side has opened with [`BulkStream::open`]. Its first byte
    /// has already been read.
    pub(crate) async fn accept(
        from: Principal,
        send: SendStream,
        receive: RecvStream,
        client: Option<(Arc<Account>, SocketAddr)>,
    ) -> Result<BulkStream, NetError> {
        let (account, client_address) = client.unzip();
        let header_bytes_max = if account.is_some() { CLIENT_HEADER_BYTES_MAX } else { BULK_HEADER_BYTES_MAX };
        let header = Bytes::new();
        let mut stream =
            BulkStream { from, header, send, receive, finished: false, account, client_address, _connection: None };
        let header = read_frame(&mut stream.receive, header_bytes_max).await?;
        stream.header = header.ok_or_else(|| NetError::lost("the stream ended before its header"))?;
        Ok(stream)
    }

    /// The node or client at the other end.
    pub fn from(&self) -> &Principal {
        &self.from
    }

    /// The address of the client that has opened the stream.
    pub fn client_address(&self) -> Option<SocketAddr> {
        self.client_address
    }

    /// The header that the opening side has sent.
    pub fn header(&self) -> &Bytes {
        &self.header
    }

    /// Returns the next available bytes, at most 1 MiB, or None after the other side has called
    /// `finish`.
    pub async fn read_chunk(&mut self) -> Result<Option<Bytes>, NetError> {
        if let Some(account) = &self.account {
            account.touch();
        }
        let chunk = self.receive.read_chunk(CHUNK_BYTES_MAX, true).await.map_err(NetError::lost)?;
        Ok(chunk.map(|chunk| chunk.bytes))
    }

    /// Returns the next frame that was written with `write_frame`, or None after the other side has
    /// called `finish`. Calls of `read_chunk` are possible between two frames.
    pub async fn read_frame(&mut self) -> Result<Option<Bytes>, NetError> {
        read_frame(&mut self.receive, BULK_FRAME_BYTES_MAX).await
    }

    /// Like [`BulkStream::read_frame`], for a frame of at most this length.
    pub async fn read_frame_within(&mut self, bytes_max: usize) -> Result<Option<Bytes>, NetError> {
        if let Some(account) = &self.account {
            account.touch();
        }
        read_frame(&mut self.receive, bytes_max).await
    }

    /// Writes all bytes. Waits while the other side does not read.
    pub async fn write_all(&mut self, bytes: Bytes) -> Result<(), NetError> {
        self.send.write_chunk(bytes).await.map_err(NetError::lost)
    }

    /// Writes a frame of at most [`BULK_FRAME_BYTES_MAX`] bytes.
    pub async fn write_frame(&mut self, frame: Bytes) -> Result<(), NetError> {
        check_length(frame.len(), BULK_FRAME_BYTES_MAX)?;
        let length = Bytes::copy_from_slice(&(frame.len() as u32).to_le_bytes());
        self.send.write_all_chunks(&mut [length, frame]).await.map_err(NetError::lost)
    }

    /// Ends the outgoing direction, and waits until the other side's QUIC stack has received
    /// everything.
    pub async fn finish(&mut self) -> Result<(), NetError> {
        if !self.finished {
            self.send.finish().map_err(NetError::lost)?;
            self.finished = true;
        }
        match self.send.stopped().await {
            Ok(None) => Ok(()),
            Ok(Some(code)) => Err(NetError::lost(format!("the other side stopped reading (code {code})"))),
            Err(error) => Err(NetError::lost(error)),
        }
    }
}

impl Drop for BulkStream {
    fn drop(&mut self) {
        if !self.finished {
            // Without a reset, quinn would finish the stream, and a truncated snapshot would look
            // complete. An error means that the stream has already ended.
            self.send.reset(crate::refusal::CloseCode::Done.number()).ok();
        }
    }
}

impl fmt::Debug for BulkStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BulkStream")
            .field("from", &self.from)
            .field("header_bytes", &self.header.len())
            .finish_non_exhaustive()
    }
}
