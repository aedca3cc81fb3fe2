//! The rate of backups, exports and reads of tables.
//!
//! A transfer begins at a rate that clients hardly notice. That would take many hours for much
//! data, during which the tables cannot free the files that it reads. So the rate rises with the
//! age of the transfer, but only as far as the event loop, which sends it, has time to spare.

use crate::task_context::TaskContext;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Size of the slices in which a transfer is sent, in bytes. The thread that sends them also
/// replicates the log, and does nothing else meanwhile.
pub(super) const SLICE_BYTES: usize = 64 << 10;
/// The first and lowest rate while clients write, in bytes per second.
const BUSY_BYTES_PER_SECOND: f64 = 15e6;
/// The first and lowest rate while nobody writes, in bytes per second.
const IDLE_BYTES_PER_SECOND: f64 = 135e6;
/// Number of slices after a write that have the lower rate.
const SLICES_AFTER_WRITE: u32 = 8;
/// In this time, the rate rises by its first value.
const RISE_TIME: Duration = Duration::from_secs(180);
/// The rate rises until the event loop sends a slice in one of this many turns.
const TURNS_PER_SLICE: u32 = 4;
/// A transfer makes up for this much delay, because timers count whole milliseconds.
const DELAY_MAX: Duration = Duration::from_millis(2);

/// Slows a transfer down.
pub(super) struct Pace {
    context: TaskContext,
    began: Instant,
    /// Bytes that were sent since the last pause.
    bytes: usize,
    schedule: Schedule,
}

impl Pace {
    pub(super) fn new(context: &TaskContext) -> Pace {
        let schedule = Schedule { applied: applied(context), ..Schedule::default() };
        Pace { context: context.clone(), began: Instant::now(), bytes: 0, schedule }
    }

    /// Waits until more may follow the bytes that were just sent.
    pub(super) async fn pause(&mut self, bytes: usize) {
        self.bytes += bytes;
        if self.bytes < SLICE_BYTES {
            return;
        }
        let age = self.began.elapsed();
        // In this turn, the event loop sends the slice and does all other work that is ready.
        tokio::task::yield_now().await;
        let turn = self.began.elapsed().saturating_sub(age);
        let due = self.schedule.on_slice(std::mem::take(&mut self.bytes), applied(&self.context), age, turn);
        if due > age + turn {
            sleep_until(self.began + due).await;
        }
    }
}

fn applied(context: &TaskContext) -> u64 {
    context.published.get().state.position.index.0
}

/// When the slices of a transfer are due. Times count from its beginning.
#[derive(Default)]
struct Schedule {
    /// The applied index after the last slice.
    applied: u64,
    /// Number of slices that still have the lower rate.
    busy_slices: u32,
    due: Duration,
}

impl Schedule {
    /// A slice was sent at `age`, in a turn of the event loop that took `turn`. Returns when the
    /// next slice is due.
    fn on_slice(&mut self, bytes: usize, applied: u64, age: Duration, turn: Duration) -> Duration {
        let is_written = std::mem::replace(&mut self.applied, applied) != applied;
        self.busy_slices = if is_written { SLICES_AFTER_WRITE } else { self.busy_slices.saturating_sub(1) };
        let first_rate = if self.busy_slices > 0 { BUSY_BYTES_PER_SECOND } else { IDLE_BYTES_PER_SECOND };
        let longest = Duration::from_secs_f64(bytes as f64 / first_rate);
        let shortest = longest.div_f64(1.0 + age.div_duration_f64(RISE_TIME));
        self.due = self.due.max(age.saturating_sub(DELAY_MAX)) + (turn * TURNS_PER_SLICE).max(shortest).min(longest);
        self.due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The megabytes that are sent in one second, with timers that are a millisecond late.
    fn rate(minute: u64, turn_us: u64, writes_per_slice: u64) -> u64 {
        let (from, turn) = (Duration::from_secs(minute * 60), Duration::from_micros(turn_us));
        let (mut schedule, mut age, mut slices) = (Schedule::default(), from, 0);
        while age < from + Duration::from_secs(1) {
            slices += 1;
            let due = schedule.on_slice(SLICE_BYTES, slices * writes_per_slice, age, turn);
            age = if due > age + turn { due + Duration::from_millis(1) } else { age + turn };
        }
        slices * SLICE_BYTES as u64 / 1_000_000
    }

    #[test]
    fn a_transfer_begins_slowly_and_sends_300_gb_under_writes_within_an_hour() {
        assert_eq!((rate(0, 100, 1), rate(0, 100, 0)), (15, 135));
        assert!((0..60).map(|minute| 60 * rate(minute, 100, 1)).sum::<u64>() > 300_000);
    }

    #[test]
    fn a_busy_event_loop_keeps_the_rate_down_but_never_below_the_first_one() {
        assert_eq!([100, 500, 3_000].map(|turn_us| rate(600, turn_us, 1)), [164, 32, 15]);
    }
}
