//! The scrub workers. They slowly read the closed segments of the log and the files of the tables
//! again and again, because a disk does not report a lost bit until it is read.
//!
//! A suspicious segment is reported to the append worker, which checks it, and damaged tables to
//! the core. The workers limit their read rate. Tests are in `tests/running/scrubbing.rs` and
//! `tests/processes/nodes/tables.rs`, and in the `tests/wal/scrubbing.rs` of the log.

use crate::loop_sender::LoopSender;
use crate::settings::LogOptions;
use outboard_replica::jobs::AppendJob;
use outboard_store::{Activity, Store, StoreError};
use outboard_wal::{ScrubStep, Scrubber};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

/// The longest pause between two steps, however low the read rate is.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The shortest pause between two checks of the tables, unless the options ask for a shorter one.
const TABLES_PAUSE_MIN: Duration = Duration::from_secs(10);
/// The pause after a check of the tables is this many times as long as the check, so that small
/// tables are checked often.
const TABLES_PAUSE_FACTOR: u32 = 10;

/// Tables that would take longer at the rate of the options are checked faster.
const TABLES_TIME_MAX: Duration = Duration::from_secs(12 * 3_600);

/// Checks the log until the sender of `end` is dropped.
pub(crate) fn check_log(mut scrubber: Scrubber, options: &LogOptions, log: &Sender<AppendJob>, end: &Receiver<()>) {
    loop {
        let pause = match Activity::ReadLog.run(|| scrubber.step()) {
            Ok(ScrubStep::Read(bytes)) => pace(bytes, options.scrub_bytes_per_second),
            Ok(ScrubStep::Suspect(suspect)) => {
                // An error means that the node is stopping.
                log.send(AppendJob::CheckSegment(suspect.segment)).ok();
                Duration::ZERO
            }
            Ok(ScrubStep::Round) => options.scrub_pause,
            Err(error) => {
                return tracing::error!(%error, "checks of old log segments have stopped: the disk returned an error");
            }
        };
        if !wait(end, pause) {
            return;
        }
    }
}

/// Checks the tables until the sender of `end` is dropped, or until they are damaged.
pub(crate) fn check_tables(store: &dyn Store, options: &LogOptions, loop_sender: &LoopSender, end: &Receiver<()>) {
    loop {
        let mut took = Duration::ZERO;
        let rate = tables_rate(store.bytes_on_disk(), options);
        let checked = store.check_files(&mut |bytes| {
            let pause = pace(bytes, rate);
            took += pause;
            wait(end, pause)
        });
        match checked {
            Ok(()) => {}
            Err(error @ StoreError::Corrupt { .. }) => return loop_sender.fail(error.into()),
            // For example, too many files are open.
            Err(error) => tracing::warn!(%error, "a check of the tables has ended early"),
        }
        if !wait(end, (took * TABLES_PAUSE_FACTOR).max(TABLES_PAUSE_MIN).min(options.scrub_pause)) {
            return;
        }
    }
}

/// The rate at which tables of this size are checked, in bytes per second.
fn tables_rate(bytes: u64, options: &LogOptions) -> u64 {
    options.scrub_bytes_per_second.max(bytes / TABLES_TIME_MAX.as_secs())
}

/// Waits for this long. Returns false at once if the sender of `end` is dropped.
fn wait(end: &Receiver<()>, pause: Duration) -> bool {
    end.recv_timeout(pause) != Err(RecvTimeoutError::Disconnected)
}

/// How long reading this many bytes should take.
fn pace(bytes: u64, bytes_per_second: u64) -> Duration {
    let micros = bytes.saturating_mul(1_000_000) / bytes_per_second.max(1);
    Duration::from_micros(micros).min(PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_of_any_size_are_checked_within_twelve_hours() {
        let hours = |gib: u64| (gib << 30) / tables_rate(gib << 30, &LogOptions::default()) / 3_600;
        assert_eq!([30, 300, 1_000, 4_000].map(hours), [1, 10, 12, 12]);
    }

    #[test]
    fn the_pause_after_a_step_depends_on_its_bytes_and_the_rate_limit() {
        assert_eq!(pace(4 << 20, 8 << 20), Duration::from_millis(500));
        assert_eq!(pace(0, 8 << 20), Duration::ZERO);
        assert_eq!(pace(u64::MAX, 1), PAUSE_MAX);
        assert_eq!(pace(1 << 20, 0), PAUSE_MAX);
    }
}
