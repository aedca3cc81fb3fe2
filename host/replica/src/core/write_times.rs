//! Measures how long the stages of a write take on the leader. All times are those of the events,
//! because the core reads no clock.

use crate::event::Now;
use crate::reply::ReplyHandle;
use outboard_raft::{Index, PersistId, Position};
use outboard_wire::metrics::{Durations, Metrics};
use std::collections::VecDeque;

/// The writes that are under way.
#[derive(Default)]
pub(crate) struct WriteTimes {
    /// Requests whose entries this leader has appended and that are not committed yet.
    proposed: VecDeque<Proposed>,
    /// Batches that this leader has passed to the log: the id, the time, and the number of entries.
    persisting: VecDeque<(PersistId, u64, usize)>,
    /// Committed requests that are not applied yet.
    committed: VecDeque<Committed>,
    unpublished: StageDurations,
}

#[derive(Default)]
struct StageDurations {
    queue: Durations,
    commit: Durations,
    apply: Durations,
    whole: Durations,
}

struct Proposed {
    position: Position,
    received_us: u64,
    proposed_us: u64,
}

struct Committed {
    index: Index,
    received_us: u64,
    committed_us: u64,
}

impl WriteTimes {
    /// Adds the durations since the last call to the metrics, whose atomic counters are too slow to
    /// update for each write.
    pub(super) fn publish(&mut self, metrics: &Metrics) {
        let StageDurations { queue, commit, apply, whole } = &mut self.unpublished;
        let Metrics { write_queue, write_commit, write_apply, writes, .. } = metrics;
        let stages = [(write_queue, queue), (write_commit, commit), (write_apply, apply), (writes, whole)];
        for (histogram, durations) in stages.into_iter().filter(|(_, durations)| durations.count() > 0) {
            histogram.add(&std::mem::take(durations));
        }
    }

    /// The request that `reply` belongs to was appended to the log.
    pub(super) fn on_proposed(&mut self, position: Position, received_us: u64, reply: &ReplyHandle, now: Now) {
        if !reply.is_for_client() {
            return;
        }
        // A new leader has overwritten these entries.
        while self.proposed.pop_back_if(|last| last.position.index >= position.index).is_some() {}
        self.unpublished.queue.observe_us(now.mono_us.saturating_sub(received_us));
        self.proposed.push_back(Proposed { position, received_us, proposed_us: now.mono_us });
    }

    /// A leader passes a batch to the log.
    pub(super) fn on_persisting(&mut self, id: PersistId, entries: usize, now: Now) {
        if entries > 0 {
            self.persisting.push_back((id, now.mono_us, entries));
        }
    }

    pub(super) fn on_persisted(&mut self, id: PersistId, now: Now, metrics: &Metrics) {
        while let Some((_, since_us, entries)) = self.persisting.pop_front_if(|(batch, ..)| *batch <= id) {
            metrics.write_log.observe_many_us(now.mono_us.saturating_sub(since_us), entries as u64);
        }
    }

    pub(super) fn on_committed(&mut self, position: Position, now: Now) {
        while let Some(front) = self.proposed.pop_front_if(|front| front.position.index <= position.index) {
            if front.position == position {
                self.unpublished.commit.observe_us(now.mono_us.saturating_sub(front.proposed_us));
                let Proposed { received_us, .. } = front;
                self.committed.push_back(Committed { index: position.index, received_us, committed_us: now.mono_us });
            }
        }
    }

    pub(super) fn on_applied(&mut self, applied: Index, now: Now) {
        while let Some(write) = self.committed.pop_front_if(|write| write.index <= applied) {
            self.unpublished.apply.observe_us(now.mono_us.saturating_sub(write.committed_us));
            self.unpublished.whole.observe_us(now.mono_us.saturating_sub(write.received_us));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client() -> ReplyHandle {
        ReplyHandle::of_peer(1, 1)
    }

    fn at(mono_us: u64) -> Now {
        Now { wall_ms: 0, mono_us }
    }

    #[test]
    fn the_stages_of_a_write_add_up_to_the_whole() {
        let (mut times, metrics) = (WriteTimes::default(), Metrics::default());
        times.on_proposed(Position::new(1, 1), 100, &client(), at(150));
        times.on_persisting(PersistId(1), 1, at(150));
        times.on_persisted(PersistId(1), at(1_000), &metrics);
        times.publish(&metrics);
        times.on_committed(Position::new(1, 1), at(2_000));
        times.on_applied(Index(1), at(2_600));
        times.publish(&metrics);
        let sums = [&metrics.write_queue, &metrics.write_commit, &metrics.write_apply, &metrics.writes];
        assert_eq!(sums.map(|histogram| histogram.read().sum_us), [50, 1_850, 600, 2_500]);
        assert_eq!(metrics.write_log.read().sum_us, 850);
    }

    #[test]
    fn an_entry_that_a_new_leader_overwrites_is_not_measured() {
        let (mut times, metrics) = (WriteTimes::default(), Metrics::default());
        times.on_proposed(Position::new(5, 1), 0, &client(), at(0));
        times.on_committed(Position::new(5, 2), at(9));
        times.on_applied(Index(5), at(9));
        times.publish(&metrics);
        assert_eq!([metrics.write_queue, metrics.writes].map(|histogram| histogram.read().count()), [1, 0]);
        assert!(times.proposed.is_empty() && times.committed.is_empty());
    }
}
