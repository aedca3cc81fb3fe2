//! The space that writes may still use while a disk is full, and the order in which they stop.
//!
//! A worker that retries a job sends the same command as a producer, so the commands cannot tell which
//! write must not fail. Instead, jobs stop being handed out *first*: when a quarter of the overdraft is
//! used, or any write is refused. The rest is for the jobs that workers hold by then. No connection gets
//! more than a small share of what is left, so producers cannot take it from them.
//!
//! Invariants: between two drains, the admitted writes have made the tables larger by at most the size
//! of the overdraft, and the commits of reads by a quarter of it. No job is handed out after a refusal,
//! unless that has hit a connection which was known as a producer at the last drain.

use super::{HEAD, decode_record, encode_record, put_record};
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::limits::{OVERDRAFT_FREE_PART, OVERDRAFT_SHARE_PART};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The key in [`HEAD`]. It must sort behind that of the origin, which a snapshot sends first.
const KEY: &[u8] = b"overdraft";
/// Maximum number of connections whose use is remembered.
const WRITERS_MAX: usize = 256;
/// A connection is a producer if it has added one in this many bytes of the overdraft although no job
/// was handed out.
const PRODUCER_PART: u64 = 32;

/// How much of the overdraft is in use. Its size is that of the reserve for consumers.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Overdraft {
    /// What writes have added, less what they have freed, in bytes.
    used: i64,
    /// The same for the commits of reads.
    used_by_reads: u64,
    /// Whether no job is handed out.
    pub(crate) is_stopped: bool,
    /// What each connection has added since then, in bytes.
    shares: BTreeMap<u64, u64>,
    /// The producers at the last drain. They can add nothing, so that the backlog shrinks.
    producers: BTreeSet<u64>,
}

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

    /// Whether the connection `writer` may make the tables larger by `growth` bytes, if the overdraft has
    /// `size` bytes. If so, they are counted.
    pub(crate) fn admit(&mut self, size: u64, writer: u64, growth: u64) -> bool {
        if self.producers.contains(&writer) {
            return false;
        }
        let used = self.used.saturating_add_unsigned(growth);
        if used > (size / OVERDRAFT_FREE_PART).cast_signed() {
            self.is_stopped = true;
            let left = size.saturating_add_signed(-self.used);
            let share = self.shares.get(&writer).map_or(growth, |share| share.saturating_add(growth));
            if share > left / OVERDRAFT_SHARE_PART {
                return false;
            }
            self.shares.insert(writer, share);
            if self.shares.len() > WRITERS_MAX
                && let Some((&smallest, _)) = self.shares.iter().min_by_key(|(_, share)| **share)
            {
                self.shares.remove(&smallest);
            }
        }
        self.used = used;
        true
    }

    /// Counts the bytes that a write of this connection has freed.
    pub(crate) fn credit(&mut self, size: u64, writer: u64, freed: u64) {
        // Freed space is not on the disk at once. But whatever was just taken can be put back.
        let floor = -size.max(freed).cast_signed();
        self.used = self.used.saturating_sub_unsigned(freed).max(floor.min(self.used));
        self.shares.entry(writer).and_modify(|share| *share = share.saturating_sub(freed));
    }

    /// Like [`Self::admit`], for the commit of a read.
    pub(crate) fn admit_read(&mut self, size: u64, growth: u64) -> bool {
        let used = self.used_by_reads.saturating_add(growth);
        let fits = used <= size / OVERDRAFT_FREE_PART;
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
    pub(crate) fn drain(&mut self, size: u64) {
        let known = self.shares.iter().filter(|(_, share)| **share >= (size / PRODUCER_PART).max(1));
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

    /// Lets these connections write in turns until all are refused. Returns the bytes that they have added.
    fn flood(overdraft: &mut Overdraft, writers: std::ops::Range<u64>) -> u64 {
        let round = |_| writers.clone().filter(|writer| overdraft.admit(SIZE, *writer, 100)).count() as u64 * 100;
        (0..).map(round).take_while(|added| *added > 0).sum()
    }

    #[test]
    fn jobs_stop_before_any_write_is_refused_and_many_producers_leave_room_for_a_worker() {
        let mut overdraft = Overdraft::default();
        assert!(overdraft.admit(SIZE, 1, SIZE / 4) && !overdraft.is_stopped);
        assert!(overdraft.admit(SIZE, 1, 1) && overdraft.is_stopped);
        assert!(flood(&mut overdraft, 1..101) < SIZE / 4 * 3);
        assert!(overdraft.admit(SIZE, 200, 32 << 10));
    }

    #[test]
    fn a_write_that_is_too_large_stops_the_jobs() {
        let mut overdraft = Overdraft::default();
        assert!(!overdraft.admit(SIZE, 1, SIZE) && overdraft.is_stopped);
    }

    #[test]
    fn what_was_taken_can_be_put_back_by_any_connection_but_deletions_give_no_endless_credit() {
        let mut overdraft = Overdraft::default();
        overdraft.credit(SIZE, 1, 10 * SIZE);
        assert!(overdraft.admit(SIZE, 2, 10 * SIZE) && !overdraft.is_stopped);
        (0..100).for_each(|_| overdraft.credit(SIZE, 1, SIZE));
        assert!(!overdraft.admit(SIZE, 2, 2 * SIZE));
    }

    #[test]
    fn after_a_drain_the_known_producers_stay_refused_without_stopping_the_jobs() {
        let mut overdraft = Overdraft::default();
        flood(&mut overdraft, 1..5);
        assert!(overdraft.admit(SIZE, 9, 1_000));
        overdraft.drain(SIZE);
        assert_eq!(flood(&mut overdraft, 1..5), 0);
        assert!(overdraft.admit(SIZE, 9, SIZE / 4) && !overdraft.is_stopped);
    }
}
