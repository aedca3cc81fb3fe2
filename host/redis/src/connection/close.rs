//! The end of a connection: at the request of either side, or after a timeout.

use super::{Connection, Stage};
use crate::limits::{HALF_COMMAND_TIMEOUT, HANDSHAKE_TIMEOUT, LINGER, STUCK_READER_TIMEOUT};
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use crate::output::Output;
use outboard_wire::gateway::Submission;
use std::time::Instant;

impl Connection {
    /// Stops reading and begins to close the connection.
    pub(super) fn close(&mut self) {
        self.stage = Stage::Ending { by_client: false };
        self.input.clear();
    }

    /// Releases everything that the connection holds when its task is dropped.
    pub(crate) fn release(&mut self, listener: &ListenerState, requests: &mut Vec<Submission>) {
        self.clear_watch(listener, requests);
        self.end_subscriptions(listener);
        self.end_blocking(listener);
        if !self.session.is_logged_in() && !self.pending.is_empty() {
            listener.shared.logins.cancel(self.info.peer.into(), self.info.id);
        }
        self.release_memory(listener);
        self.stage = Stage::Over;
    }

    /// Disconnects the client if it has exceeded a timeout.
    pub(crate) fn check_timeouts(&mut self, now: Instant, listener: &ListenerState) {
        let over = |since: Instant, limit| now.saturating_duration_since(since) >= limit;
        self.check_waiting_client();
        self.check_backlog(now, listener);
        match self.stage {
            Stage::Open | Stage::Ending { .. } => {
                if self.transport.is_handshaking() && over(self.info.opened, HANDSHAKE_TIMEOUT) {
                    self.disconnect(LogTopic::Tls, "the client did not complete its TLS handshake", listener);
                } else if self.stuck_since.is_some_and(|since| over(since, STUCK_READER_TIMEOUT)) {
                    let seconds = STUCK_READER_TIMEOUT.as_secs();
                    let why = format!("the client has not read its replies for {seconds} s");
                    self.disconnect(LogTopic::SlowReader, &why, listener);
                } else if self.needs_input && self.input.is_half() && over(self.info.active, HALF_COMMAND_TIMEOUT) {
                    self.disconnect(LogTopic::IdleClient, "the client did not complete its command", listener);
                }
            }
            Stage::Lingering { since } if over(since, LINGER) => {
                self.stage = Stage::Over;
                self.wake();
            }
            Stage::Lingering { .. } | Stage::Over => {}
        }
    }

    /// Closes the connection at once and logs the reason. Any thread may call this.
    pub(crate) fn disconnect(&mut self, topic: LogTopic, why: &str, listener: &ListenerState) {
        // Its memory may have been released, and must not count again.
        if self.stage == Stage::Over {
            return;
        }
        let output_bytes = self.output.bytes();
        listener.log_event(
            topic,
            self.info.peer,
            format_args!("disconnected: {why} ({output_bytes} bytes of replies unread)"),
        );
        listener.counters.cut_off.add(1);
        self.stage = Stage::Over;
        self.output = Output::default();
        self.account(listener);
        self.wake();
    }
}
