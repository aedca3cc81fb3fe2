//! The persist worker. It regularly makes the tables durable, so that the log can be compacted, and
//! reports which entries are durable and how large the tables are.
//!
//! Invariant: the log is never compacted beyond the durable state of the tables.

use super::live_size::LiveSize;
use crate::loop_sender::LoopSender;
use crate::settings::{PERSIST_ENTRIES_MIN, PERSIST_EVERY, PERSIST_FEW_EVERY, REPLAY_TIME_MAX};
use outboard_raft::Index;
use outboard_replica::event::Event;
use outboard_state::Halt;
use outboard_store::{Store, StoreError};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// How often the worker checks how many entries are not durable.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A task for the persist worker.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum PersistJob {
    /// Make the tables durable now, because they hold back the compaction of too much log, a
    /// restart would take too long, or the Redis users or the addresses of the members have changed.
    Now,
    /// Make the tables durable one last time before the node stops, so that the next start has no
    /// entries to apply.
    Last,
}

/// The size of the tables without their dead records, and a bound that a listener compares it with.
/// Both are in bytes.
#[derive(Default)]
pub(crate) struct StoredSize {
    pub(crate) bytes: AtomicU64,
    /// What counts in place of `bytes` while the node has withdrawn. Otherwise 0.
    pub(crate) leader_bytes: AtomicU64,
    /// 0 if there is none.
    pub(crate) bound: AtomicU64,
}

impl StoredSize {
    /// Updates the size, and returns the part of it that is in files. A write buffer is not compressed
    /// and may only replace other records, so it never lifts the size above the bound.
    fn measure(&self, store: &dyn Store, live: &mut LiveSize) -> u64 {
        let bound = self.bound.load(Ordering::Relaxed);
        let files = live.of_files(store, bound);
        let most = if bound > 0 { bound.max(files) } else { u64::MAX };
        self.bytes.store((files + store.buffered_bytes()).min(most), Ordering::Relaxed);
        files
    }
}

/// Estimates how long it would take to reapply the entries that are not yet durable in the tables.
#[derive(Default)]
pub(super) struct ReplayTime {
    durable: u64,
    /// Processor time of the apply worker when the tables were last asked to become durable, or did
    /// so by themselves.
    since: Duration,
    /// Whether they have not become durable since they were asked to.
    has_asked: bool,
}

impl ReplayTime {
    /// Returns whether to make the tables durable now. They are durable up to the index `durable`,
    /// and the apply worker has used `processor_time` since its start. `cold_start` returns the
    /// time that a restart needs in addition, because it has no records in memory.
    pub(super) fn on_applied(
        &mut self,
        durable: u64,
        processor_time: Duration,
        cold_start: impl FnOnce() -> Duration,
    ) -> bool {
        let has_advanced = std::mem::replace(&mut self.durable, durable) != durable;
        if has_advanced && !std::mem::take(&mut self.has_asked) {
            self.since = processor_time;
        }
        let taken = processor_time - self.since;
        // A cold start is estimated from the open write buffer, which the last request may not have
        // closed yet.
        let is_due = taken >= REPLAY_TIME_MAX / 20 && taken + cold_start() >= REPLAY_TIME_MAX;
        if is_due {
            (self.since, self.has_asked) = (processor_time, true);
        }
        is_due
    }
}

/// Runs until [`PersistJob::Last`] is done or the queue is closed, as it is when the node is
/// killed.
pub(crate) fn run(store: &Arc<dyn Store>, loop_sender: &LoopSender, jobs: &Receiver<PersistJob>, size: &StoredSize) {
    let mut told = None;
    let mut persisted = Instant::now();
    let mut live = LiveSize::default();
    size.measure(&**store, &mut live);
    loop {
        let job = match jobs.recv_timeout(CHECK_INTERVAL) {
            Ok(job) => Some(job),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => return,
        };
        let waiting = store.applied().saturating_sub(store.durable());
        let every = if waiting >= PERSIST_ENTRIES_MIN { PERSIST_EVERY } else { PERSIST_FEW_EVERY };
        // Only the files show what a write buffer adds.
        let bound = size.bound.load(Ordering::Relaxed);
        let is_above_bound =
            bound > 0 && job.is_none() && live.of_files(&**store, bound) + store.buffered_bytes() > bound;
        if waiting > 0 && (job.is_some() || is_above_bound || persisted.elapsed() >= every) {
            match store.persist() {
                Ok(_) => {}
                // No data is lost: the log keeps the entries that the tables can't store.
                Err(error @ StoreError::Full { .. }) => {
                    tracing::warn!(%error, "the tables can't be made durable until the disk has free space")
                }
                Err(error) => return loop_sender.fail(Halt::from(error)),
            }
            persisted = Instant::now();
        }
        let durable = store.durable();
        // Compactions change the size after the last write, too.
        let news = (durable, store.bytes_on_disk() >> 20);
        if told.replace(news) != Some(news) {
            report(store, loop_sender, durable);
        }
        if job == Some(PersistJob::Last) {
            return;
        }
        let bytes = size.measure(&**store, &mut live);
        loop_sender.event(Event::LiveBytes { bytes, bytes_max: size.bound.load(Ordering::Relaxed) });
    }
}

/// Makes the tables durable and reports up to which index.
pub(crate) fn persist(store: &Arc<dyn Store>, loop_sender: &LoopSender) -> Result<u64, StoreError> {
    let index = store.persist()?;
    report(store, loop_sender, index);
    Ok(index)
}

fn report(store: &Arc<dyn Store>, loop_sender: &LoopSender, durable: u64) {
    loop_sender.event(Event::TablesDurable { index: Index(durable), bytes: store.bytes_on_disk() });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_replay_is_prevented_unless_the_tables_become_durable_by_themselves() {
        let mut replay = ReplayTime::default();
        let mut is_due = |durable, halves| replay.on_applied(durable, REPLAY_TIME_MAX / 2 * halves, Duration::default);
        assert!(!is_due(0, 1));
        assert!(is_due(0, 2));
        assert!(!is_due(0, 3), "they are being written");
        assert!(is_due(100, 4), "the entries during the flush count");
        assert!(!is_due(200, 5) && !is_due(300, 6) && !is_due(300, 7));
        assert!(is_due(300, 8));
    }

    #[test]
    fn records_that_a_restart_would_have_to_read_count_towards_the_replay() {
        let mut replay = ReplayTime::default();
        let mut is_due = |tenths| replay.on_applied(0, REPLAY_TIME_MAX / 10 * tenths, || REPLAY_TIME_MAX / 10 * 7);
        assert_eq!([2, 3, 4, 5, 6].map(&mut is_due), [false, true, false, false, true]);
    }
}
