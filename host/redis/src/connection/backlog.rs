//! A client that sends its whole pipeline before it reads a reply. When its socket accepts no more
//! replies, or a command blocks, the connection keeps reading, without parsing. The client can then
//! finish sending, and the connection notices if it leaves.

use super::{Connection, Stage};
use crate::limits::{READ_BYTES, READS_PER_TURN, UNREAD_PIPELINE_TIMEOUT};
use crate::listener_state::ListenerState;
use std::io;
use std::task::{Context, Poll};
use std::time::Instant;

impl Connection {
    /// Returns whether commands may have to wait for any time.
    fn is_parked(&self) -> bool {
        (self.is_socket_full || self.blocking.is_some())
            && !self.needs_input
            && self.stage == Stage::Open
            && !self.is_refusing()
    }

    fn has_memory_for_backlog(&self, listener: &ListenerState) -> bool {
        self.session.is_logged_in() && listener.shared.request_memory.allows(self.info.request_bytes, READ_BYTES)
    }

    /// Reads commands that can't start yet, as far as there is memory.
    pub(super) fn read_backlog(&mut self, cx: &mut Context<'_>, listener: &ListenerState) -> io::Result<()> {
        for _ in 0..READS_PER_TURN {
            if !self.is_parked() || !self.has_memory_for_backlog(listener) {
                return Ok(());
            }
            let Poll::Ready(count) = self.input.poll_read_backlog(cx, &mut self.transport)? else { return Ok(()) };
            if count == 0 {
                // The end of the stream is read again after the backlog.
                self.stop_waiting();
                return Ok(());
            }
            self.account(listener);
        }
        cx.waker().wake_by_ref();
        Ok(())
    }

    /// Returns whether commands have been waiting for a long time: behind a blocking one, or
    /// because the client does not read.
    pub(super) fn has_stuck_commands(&self, now: Instant) -> bool {
        let is_long = |since| now.saturating_duration_since(since) >= UNREAD_PIPELINE_TIMEOUT;
        self.is_parked()
            && (self.stuck_since.is_some_and(is_long) || self.blocking.is_some() && is_long(self.info.active))
    }

    /// Refuses the pipeline of a client that can neither finish sending it, nor reads.
    pub(super) fn check_backlog(&mut self, now: Instant, listener: &ListenerState) {
        if !self.is_parked() || !self.transport.has_input() {
            return;
        }
        if self.has_memory_for_backlog(listener) {
            self.wake();
        } else if self.has_stuck_commands(now) {
            self.refuse_long_pipeline(listener);
        }
    }
}
