//! Finds out from the socket which replies to pops have reached the client (`replies/deliveries.rs`).

use super::{Connection, Stage};
use std::io;

impl Connection {
    /// The socket has taken all output.
    pub(super) fn on_flushed(&mut self) {
        self.replies.deliveries.on_written(self.socket.written, self.now);
        if self.replies.deliveries.has_many() {
            self.confirm_deliveries();
        }
        self.watch_deliveries();
    }

    /// Confirms the replies that the client has acknowledged.
    #[inline]
    pub(super) fn confirm_deliveries(&mut self) {
        // The position counts what TLS has accepted, so it is ahead while that keeps a part.
        if self.replies.deliveries.has_written() && !self.socket.transport.wants_write() {
            let arrived = self.socket.written.saturating_sub(self.socket.transport.unacknowledged_bytes());
            self.replies.deliveries.on_arrived(arrived);
        }
    }

    /// Looks for acknowledgements if that is due, and lets the task be woken for the next look.
    #[inline]
    pub(super) fn watch_deliveries(&mut self) {
        while self.replies.deliveries.has_written()
            && self.task.as_ref().is_some_and(|task| self.replies.deliveries.is_check_due(task))
        {
            let was_full = self.replies.deliveries.is_full();
            self.confirm_deliveries();
            // A connection that does not read would not notice that no acknowledgement can come.
            if self.replies.deliveries.has_written()
                && let Some(error) = self.socket.transport.take_error()
            {
                self.on_socket_error(&error);
                return self.wake();
            }
            if was_full || self.stage != Stage::Open {
                self.wake();
            }
        }
    }

    /// The client is gone or cannot be reached.
    pub(super) fn on_socket_error(&mut self, error: &io::Error) {
        self.stage = Stage::Over;
        // If the client had closed the connection before the reply, the error is a broken pipe.
        if error.kind() == io::ErrorKind::ConnectionReset
            && self.replies.deliveries.has_written()
            && !self.socket.transport.wants_write()
        {
            self.replies.deliveries.on_reset(self.socket.written.saturating_sub(self.socket.transport.unsent_bytes()));
        }
    }
}
