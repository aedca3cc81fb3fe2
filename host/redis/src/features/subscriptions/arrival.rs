//! Keeps old messages from new subscribers while their node catches up with the log.
//!
//! A node that restarts, joins or was cut off applies entries long after they were written, some of
//! them for the second time. Its subscribers may have received those messages on an earlier
//! connection. So a subscription begins only when the entries have reached the moment at which it
//! was made. The log's time says how old an entry is.
//!
//! A read index would be exact, but it needs a leader and arrives later. Libraries do not wait for
//! the confirmation of SUBSCRIBE, and would lose the messages in between.
//!
//! Invariant: a subscription that has begun gets every later message, whatever the clocks do.

use outboard_wire::limits::CLOCK_SKEW_MS_MAX;
use std::cell::Cell;
use std::time::{Duration, Instant};

/// A subscription begins this much earlier, because nodes do not agree exactly on the log's time.
/// A message too many is the lesser harm.
const MARGIN: Duration = Duration::from_millis(CLOCK_SKEW_MS_MAX);

/// How far the entries that one thread follows have come, by this node's monotonic clock.
pub(crate) struct Arrival {
    /// The start of the listener. No subscription begins earlier.
    started: Instant,
    /// The latest moment at which one of the entries was written.
    reached: Cell<Option<Instant>>,
    /// The beginning of the latest subscription.
    awaited: Cell<Option<Instant>>,
}

impl Arrival {
    pub(crate) fn new(started: Instant) -> Arrival {
        Arrival { started, reached: Cell::new(None), awaited: Cell::new(None) }
    }

    /// Returns the beginning of a subscription that is made now.
    pub(crate) fn subscribe(&self, now: Instant) -> Instant {
        let beginning = now.checked_sub(MARGIN).unwrap_or(self.started).max(self.started);
        self.awaited.update(|awaited| awaited.max(Some(beginning)));
        beginning
    }

    /// Returns whether a subscription has not begun yet.
    pub(crate) fn is_awaited(&self) -> bool {
        self.reached.get() < self.awaited.get()
    }

    /// Records that the next entry was written `age` before `now`, or later.
    pub(crate) fn advance(&self, now: Instant, age: Duration) {
        self.reached.update(|reached| reached.max(now.checked_sub(age)));
    }

    pub(crate) fn has_reached(&self, beginning: Instant) -> bool {
        self.reached.get() >= Some(beginning)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscription_begins_with_the_first_recent_entry_and_no_old_time_ends_it() {
        let started = Instant::now();
        let (arrival, now) = (Arrival::new(started), started + 60 * MARGIN);
        let beginning = arrival.subscribe(now);
        for (age, has_begun) in [(2 * MARGIN, false), (MARGIN, true), (Duration::MAX, true)] {
            arrival.advance(now, age);
            assert_eq!((arrival.has_reached(beginning), arrival.is_awaited()), (has_begun, !has_begun));
        }
    }

    #[test]
    fn the_margin_does_not_reach_back_before_the_start() {
        let started = Instant::now();
        assert_eq!(Arrival::new(started).subscribe(started + MARGIN / 2), started);
    }
}
