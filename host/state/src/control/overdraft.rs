//! The space that writes may still use while a disk is full, and the order in which they stop.
//!
//! A worker that retries a job sends the same command as a producer, so the commands cannot tell which
//! write must not fail. Instead, jobs stop being handed out *first*: when a quarter of the overdraft is
//! used, or any write is refused. The rest is for the jobs that workers hold by then. No connection gets
//! more than a small share of what is left, and those that come later get only half of it together. So
//! producers cannot take it from the workers, even if they connect again and again.
//!
//! Invariants: between two drains or changes of its size, the admitted writes have made the tables larger
//! by at most the size of the overdraft. No job is handed out after a refusal, unless that has hit a
//! connection which was known as a producer at the last drain.

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::limits::{OVERDRAFT_FREE_PART, OVERDRAFT_SHARE_PART};
use outboard_wire::pipeline::LATE;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The key in [`HEAD`]. It must sort behind that of the origin, which a snapshot sends first.
const KEY: &[u8] = b"overdraft";
/// Maximum number of connections whose use is remembered. As many late ones are, too.
const WRITERS_MAX: usize = 256;
/// A connection is a producer if it was refused this often although no job was handed out. A worker has
/// nothing more to write by then.
const PRODUCER_REFUSALS: u8 = 16;
/// The commits of reads have at least this much room, in bytes.
const READS_BYTES_MIN: u64 = 4 << 20;

/// How much of the overdraft is in use. Its size is that of the reserve for consumers.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Overdraft {
    /// What writes have added, less what they have freed, in bytes.
    used: i64,
    /// The same for the commits of reads.
    used_by_reads: u64,
    /// Whether no job is handed out.
    pub(crate) is_stopped: bool,
    /// The index of the entry that has stopped them.
    stopped_at: u64,
    /// What each connection has done since then.
    shares: BTreeMap<u64, Share>,
    /// What the late connections have added together, and those that are not remembered, in bytes.
    used_by_late: u64,
    /// The producers at the last drain. They can add nothing, so that the backlog shrinks.
    producers: BTreeSet<u64>,
}

#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
struct Share {
    bytes: u64,
    refusals: u8,
    is_late: bool,
}

/// The bit that tells the session of a native client from the pipeline of a listener's connection.
pub(crate) const SESSION: u64 = 1 << 63;

impl Overdraft {
    pub(super) fn load(view: &dyn View) -> Result<Option<Overdraft>, StoreError> {
        view.get(HEAD, KEY)?.map(|bytes| decode_record("overdraft", &bytes)).transpose()
    }

    pub(super) fn save(&self, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, HEAD, KEY, encode_record(self))
    }

    /// Removes the record. Whether it has been written yet depends on how batches are cut.
    pub(super) fn remove(txn: &mut Transaction) -> Result<(), StoreError> {
        txn.remove(HEAD, KEY)
    }

    /// Whether the connection `writer` may make the tables larger by `growth` bytes in the entry `index`, if
    /// the overdraft has `size` bytes. If so, they are counted.
    pub(crate) fn admit(&mut self, size: u64, (writer, index): (u64, u64), growth: u64) -> bool {
        if self.producers.contains(&writer) {
            return false;
        }
        let used = self.used.saturating_add_unsigned(growth);
        if used > (size / OVERDRAFT_FREE_PART).cast_signed() {
            self.stop(index);
            if !self.admit_share(size, writer, growth) {
                return false;
            }
        }
        self.used = used;
        true
    }

    fn stop(&mut self, index: u64) {
        if !std::mem::replace(&mut self.is_stopped, true) {
            self.stopped_at = index;
        }
    }

    fn admit_share(&mut self, size: u64, writer: u64, growth: u64) -> bool {
        // A session has the index of the entry that opens it.
        let is_late = if writer & SESSION == 0 { writer & LATE != 0 } else { writer & !SESSION > self.stopped_at };
        let is_remembered = self.shares.contains_key(&writer)
            || self.shares.values().filter(|share| share.is_late == is_late).count() < WRITERS_MAX;
        let mut passing = Share { is_late: true, ..Share::default() };
        let share = if is_remembered {
            self.shares.entry(writer).or_insert(Share { is_late, ..passing })
        } else {
            &mut passing
        };
        let mut left = size.saturating_add_signed(-self.used);
        if share.is_late {
            left = left.min(((size - size / OVERDRAFT_FREE_PART) / 2).saturating_sub(self.used_by_late));
        }
        if share.bytes.saturating_add(growth) > left / OVERDRAFT_SHARE_PART {
            share.refusals = share.refusals.saturating_add(1);
            return false;
        }
        share.bytes += growth;
        self.used_by_late += if share.is_late { growth } else { 0 };
        true
    }

    /// The overdraft shrinks to this size in the entry `index`. The disk has room for that beside what is
    /// used, so the workers keep their three quarters.
    pub(super) fn shrink(&mut self, size: u64, index: u64) {
        let free = (size / OVERDRAFT_FREE_PART).cast_signed();
        if self.used > free {
            self.stop(index);
            (self.used, self.used_by_late) = (free, 0);
        }
    }

    /// Counts the bytes that a write of this connection has freed.
    pub(crate) fn credit(&mut self, size: u64, writer: u64, freed: u64) {
        // Freed space is not on the disk at once. But whatever was just taken can be put back.
        let floor = -size.max(freed).cast_signed();
        self.used = self.used.saturating_sub_unsigned(freed).max(floor.min(self.used));
        self.shares.entry(writer).and_modify(|share| share.bytes = share.bytes.saturating_sub(freed));
    }

    /// Like [`Self::admit`], for the commit of a read.
    pub(crate) fn admit_read(&mut self, size: u64, growth: u64) -> bool {
        let used = self.used_by_reads.saturating_add(growth);
        let fits = used <= (size / OVERDRAFT_FREE_PART).max(READS_BYTES_MIN);
        if fits {
            self.used_by_reads = used;
        }
        fits
    }

    /// Counts freed bytes that such commits may have added. Returns the rest.
    pub(crate) fn credit_reads(&mut self, freed: u64) -> u64 {
        let credited = freed.min(self.used_by_reads);
        self.used_by_reads -= credited;
        freed - credited
    }

    /// Hands out jobs again, with a whole overdraft.
    pub(crate) fn drain(&mut self) {
        let known = self.shares.iter().filter(|(_, share)| share.refusals >= PRODUCER_REFUSALS);
        let producers = known.map(|(writer, _)| *writer).chain(self.producers.iter().copied());
        // The writes that belong to no known connection may be anybody's.
        let producers = producers.filter(|writer| *writer != 0).take(WRITERS_MAX).collect();
        *self = Overdraft { used: self.used.min(0), producers, ..Overdraft::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: u64 = 8 << 20;

    fn admit(overdraft: &mut Overdraft, writer: u64, growth: u64) -> bool {
        overdraft.admit(SIZE, (writer, 1_000), growth)
    }

    /// Lets these connections write in turns until all are refused. Returns the bytes that they have added.
    fn flood(overdraft: &mut Overdraft, writers: std::ops::Range<u64>) -> u64 {
        let round = |_| writers.clone().filter(|writer| admit(overdraft, *writer, 100)).count() as u64 * 100;
        (0..).map(round).take_while(|added| *added > 0).sum()
    }

    #[test]
    fn jobs_stop_before_any_write_is_refused_and_many_producers_leave_room_for_a_worker() {
        let mut overdraft = Overdraft::default();
        assert!(admit(&mut overdraft, 1, SIZE / 4) && !overdraft.is_stopped);
        assert!(admit(&mut overdraft, 1, 1) && overdraft.is_stopped);
        assert!(flood(&mut overdraft, 1..101) < SIZE / 4 * 3);
        assert!(admit(&mut overdraft, 200, 32 << 10));
    }

    #[test]
    fn producers_that_connect_again_and_again_leave_half_of_the_room() {
        for first in [LATE, SESSION + 2_000] {
            let mut overdraft = Overdraft::default();
            flood(&mut overdraft, 1..2);
            (first..first + 1_000).for_each(|writer| _ = flood(&mut overdraft, writer..writer + 1));
            assert!([2, SESSION + 999].into_iter().all(|worker| admit(&mut overdraft, worker, SIZE / 40)));
        }
    }

    #[test]
    fn a_write_that_is_too_large_stops_the_jobs() {
        let mut overdraft = Overdraft::default();
        assert!(!admit(&mut overdraft, 1, SIZE) && overdraft.is_stopped);
    }

    #[test]
    fn an_overdraft_that_shrinks_below_its_use_stops_the_jobs_and_keeps_room_for_the_workers() {
        let mut overdraft = Overdraft::default();
        assert!(overdraft.admit(16 * SIZE, (1, 1), 2 * SIZE) && !overdraft.is_stopped);
        overdraft.shrink(SIZE, 2);
        assert!(overdraft.is_stopped && admit(&mut overdraft, 2, SIZE / 16));
    }

    #[test]
    fn what_was_taken_can_be_put_back_by_any_connection_but_deletions_give_no_endless_credit() {
        let mut overdraft = Overdraft::default();
        overdraft.credit(SIZE, 1, 10 * SIZE);
        assert!(admit(&mut overdraft, 2, 10 * SIZE) && !overdraft.is_stopped);
        (0..100).for_each(|_| overdraft.credit(SIZE, 1, SIZE));
        assert!(!admit(&mut overdraft, 2, 2 * SIZE));
    }

    #[test]
    fn after_a_drain_those_that_kept_trying_stay_refused_without_stopping_the_jobs() {
        let mut overdraft = Overdraft::default();
        (0..PRODUCER_REFUSALS).for_each(|_| _ = flood(&mut overdraft, 1..5));
        // A job of this worker has pushed others until that failed.
        flood(&mut overdraft, 9..10);
        overdraft.drain();
        assert_eq!(flood(&mut overdraft, 1..5), 0);
        assert!(admit(&mut overdraft, 9, SIZE / 4) && !overdraft.is_stopped);
    }
}
