//! The replies of a connection that have [returns](outboard_wire::returns), until its client has them.
//!
//! A reply has arrived when the client's machine has acknowledged its last byte. That shows with the next
//! command or, if none comes, after a few milliseconds. Whatever is not confirmed when the connection ends
//! goes back.

use outboard_wire::limits::redis::UNACKNOWLEDGED_POPS_MAX;
use outboard_wire::returns::Receipt;
use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};
use tokio::time::{Sleep, sleep};

/// Interval at which a connection without new commands looks for acknowledgements.
const CHECK_EVERY: Duration = Duration::from_millis(25);
/// A client that resets its connection within this time after a reply has read it. Some libraries close
/// every connection in that way, which leaves the last reply without an acknowledgement.
const RESET_WITHIN: Duration = Duration::from_secs(1);

/// The receipts of one connection.
#[derive(Default)]
pub(crate) struct Deliveries {
    /// Those whose replies the socket has not taken completely.
    unwritten: Vec<Receipt>,
    /// The others, each with a position in the stream before which its reply ends.
    written: VecDeque<(u64, Receipt)>,
    /// When the last of them was written.
    written_at: Option<Instant>,
    /// Since when the client has acknowledged nothing, and up to where it had then.
    stuck: Option<(Instant, u64)>,
    timer: Option<Pin<Box<Sleep>>>,
}

impl Deliveries {
    /// The reply of this receipt is the last one in the output.
    pub(crate) fn push(&mut self, receipt: Receipt) {
        self.unwritten.push(receipt);
    }

    #[inline]
    pub(crate) fn has_unwritten(&self) -> bool {
        !self.unwritten.is_empty()
    }

    /// Whether replies wait for an acknowledgement.
    #[inline]
    pub(crate) fn has_written(&self) -> bool {
        !self.written.is_empty()
    }

    /// Whether no further command may start.
    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.unwritten.len() + self.written.len() >= UNACKNOWLEDGED_POPS_MAX
    }

    /// Whether it is time to look for acknowledgements without waiting for a command.
    pub(crate) fn has_many(&self) -> bool {
        self.written.len() >= UNACKNOWLEDGED_POPS_MAX / 4
    }

    /// Since when the client has acknowledged nothing, although replies wait for that.
    pub(crate) fn stuck_since(&self) -> Option<Instant> {
        self.stuck.map(|(since, _)| since)
    }

    /// The socket has taken all output, which ends at this position.
    pub(crate) fn on_written(&mut self, position: u64, now: Instant) {
        self.written.extend(self.unwritten.drain(..).map(|receipt| (position, receipt)));
        self.written_at = Some(now);
    }

    /// The client has the stream up to this position.
    pub(crate) fn on_arrived(&mut self, position: u64) {
        while let Some((_, receipt)) = self.written.pop_front_if(|(end, _)| *end <= position) {
            receipt.confirm();
        }
        let unchanged = self.stuck.filter(|(_, before)| *before == position);
        self.stuck = self.has_written().then(|| unchanged.unwrap_or_else(|| (Instant::now(), position)));
    }

    /// The client has reset the connection, after the stream was sent up to this position.
    pub(crate) fn on_reset(&mut self, sent: u64) {
        if self.written_at.is_some_and(|at| at.elapsed() < RESET_WITHIN) {
            self.on_arrived(sent);
        }
    }

    /// Whether the next look for acknowledgements is due. If not, the task is woken when it is.
    pub(crate) fn is_check_due(&mut self, task: &Waker) -> bool {
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(CHECK_EVERY)));
        let is_due = timer.as_mut().poll(&mut Context::from_waker(task)).is_ready();
        if is_due {
            self.timer = None;
        }
        is_due
    }
}
