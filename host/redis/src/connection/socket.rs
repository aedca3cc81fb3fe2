//! The socket of a connection, and whether its client keeps up with the replies.

use crate::features::counters::Counters;
use crate::protocol::output::Output;
use crate::protocol::transport::Transport;
use bytes::BytesMut;
use outboard_wire::limits::redis::{READ_BYTES, READS_PER_TURN, WRITE_BYTES_PER_TURN};
use std::io;
use std::task::{Context, Poll};
use std::time::Instant;

/// The transport, and how its last write has ended.
pub(super) struct Socket {
    pub(super) transport: Transport,
    /// Since when the client has accepted no reply data.
    pub(super) stuck_since: Option<Instant>,
    /// Whether the last write has ended because the socket accepted no more.
    pub(super) is_full: bool,
    /// Number of bytes that the transport has accepted.
    pub(super) written: u64,
}

impl Socket {
    pub(super) fn new(transport: Transport) -> Socket {
        Socket { transport, stuck_since: None, is_full: false, written: 0 }
    }

    /// Writes what the socket accepts, up to the limit of one turn. Returns true if nothing is
    /// left.
    pub(super) fn flush(&mut self, output: &mut Output, counters: &Counters) -> io::Result<bool> {
        if output.is_empty() && !self.transport.wants_write() {
            return Ok(true);
        }
        let written = output.write_to(&mut self.transport, WRITE_BYTES_PER_TURN)?;
        self.written += written as u64;
        let whole = output.is_empty() && self.flush_transport()?;
        counters.output_bytes.add(written as u64);
        self.is_full = !whole && written < WRITE_BYTES_PER_TURN;
        if whole {
            self.stuck_since = None;
        } else if written > 0 || self.stuck_since.is_none() {
            self.stuck_since = Some(Instant::now());
        }
        Ok(whole)
    }

    fn flush_transport(&mut self) -> io::Result<bool> {
        match self.transport.flush() {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Discards further data from the client. Returns `Ready` when the client has closed its side.
    pub(super) fn poll_discard(&mut self, cx: &mut Context<'_>, scratch: &mut BytesMut) -> Poll<()> {
        for _ in 0..READS_PER_TURN {
            scratch.clear();
            match self.transport.poll_read(cx, scratch, READ_BYTES) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Ok(1..)) => {}
                Poll::Ready(Ok(0) | Err(_)) => return Poll::Ready(()),
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}
