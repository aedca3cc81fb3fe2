//! How much of its log a node keeps.
//!
//! Entries that the durable tables contain are not needed on this node any more. It keeps the
//! newest of them for followers that lag, and more for members that catch up and for archives
//! (`log_holds.rs`).
//!
//! Entries that the tables contain but that are not durable there must be kept, so the tables are
//! made durable when there are too many.
//!
//! The sizes begin with what the log holds at the start, so restarts do not change its bound.

use super::disks::Disks;
use super::log_holds::{Bounds, LogHolds};
use crate::core::node::NodeState;
use outboard_raft::Index;
use std::collections::VecDeque;

/// The kept log is tracked in about this many parts. It can contain millions of batches.
const KEPT_PARTS: u64 = 4_096;
/// The entries that are not durable in the tables may take one in this many bytes of the free space.
const ROOM_PER_UNPERSISTED: u64 = 8;
/// On a full disk, the log may still grow to one in this many bytes of what is usually kept.
const KEPT_PART_MIN: u64 = 8;
/// The time that a node takes after its start to learn who still needs its log, in microseconds.
const LEARNING_US: u64 = 5_000_000;

/// The size of the log, and what still needs it.
pub(crate) struct LogRetention {
    pub(crate) holds: LogHolds,
    /// For parts of the applied log: the last index, and the total size of all entries up to it.
    applied: VecDeque<(Index, u64)>,
    /// Total size of the applied entries that the log held at the start, and of those that were
    /// committed since, in bytes.
    committed_bytes: u64,
    /// How much log to keep although the durable tables contain it, in bytes.
    keep_bytes: u64,
    /// The same while the disk has room.
    keep_bytes_max: u64,
    /// Size of the entries that may be applied before the tables must be made durable, in bytes.
    unpersisted_bytes_max: u64,
    /// Value of `committed_bytes` when the tables last became durable or were asked to.
    persisted_at: u64,
    /// Value of `committed_bytes` at the last entry that was dropped.
    dropped_at: u64,
    /// Free space above the reserve, in bytes.
    room_bytes: u64,
    /// Whether the last run has left more entries than a node keeps without a reason.
    was_long_at_start: bool,
    /// Index up to which the tables are durable.
    durable: Index,
    damage: Option<Damage>,
}

/// A part of the log that cannot be read any more.
pub(crate) struct Damage {
    pub(crate) what: String,
    /// The last index that may be damaged. All later entries are intact.
    pub(crate) upto: Index,
}

impl LogRetention {
    pub(crate) fn new(keep_bytes: u64, unpersisted_bytes_max: u64) -> LogRetention {
        LogRetention {
            holds: LogHolds::default(),
            applied: VecDeque::new(),
            committed_bytes: 0,
            keep_bytes,
            keep_bytes_max: keep_bytes,
            unpersisted_bytes_max,
            persisted_at: 0,
            dropped_at: 0,
            was_long_at_start: false,
            room_bytes: u64::MAX,
            durable: Index(0),
            damage: None,
        }
    }

    pub(crate) fn on_opened(&mut self, sizes: &[(Index, u64)]) {
        for (last, bytes) in sizes {
            self.committed_bytes += bytes;
            self.applied.push_back((*last, self.committed_bytes));
        }
        self.persisted_at = self.committed_bytes;
        self.was_long_at_start = self.committed_bytes / 2 > self.keep_bytes;
    }

    /// A short log does not grow to its usual size on a full disk, where that would take the workers' room.
    pub(crate) fn on_room(&mut self, bytes: u64) {
        self.room_bytes = bytes;
        let present = (self.committed_bytes - self.dropped_at).max(self.keep_bytes_max / KEPT_PART_MIN);
        self.keep_bytes = if bytes > 0 { self.keep_bytes_max } else { self.keep_bytes.min(present) };
    }

    pub(crate) fn on_committed(&mut self, bytes: usize) {
        self.committed_bytes += bytes as u64;
    }

    /// The tables have applied the log up to `index`. Returns whether to make them durable now.
    pub(crate) fn on_applied(&mut self, index: Index) -> bool {
        let kept = self.keep_bytes.max((self.committed_bytes - self.dropped_at).next_power_of_two() / 8);
        let part = |total: u64| total / (kept / KEPT_PARTS).max(1);
        self.applied.pop_back_if(|(_, total)| part(*total) == part(self.committed_bytes));
        self.applied.push_back((index, self.committed_bytes));
        // On a nearly full disk, the log is not longer than it would be anyway.
        let bytes_max = self.unpersisted_bytes_max.min(self.keep_bytes.max(self.room_bytes / ROOM_PER_UNPERSISTED));
        let is_due = self.committed_bytes - self.persisted_at >= bytes_max;
        if is_due {
            self.persisted_at = self.committed_bytes;
        }
        is_due
    }

    /// The tables are durable up to `index`.
    pub(crate) fn on_tables_durable(&mut self, index: Index) {
        self.durable = index;
        // The tables also become durable by themselves, when a write buffer is full.
        let durable_parts = self.applied.partition_point(|(end, _)| *end <= index);
        if let Some((_, total)) = self.applied.range(..durable_parts).next_back() {
            self.persisted_at = self.persisted_at.max(*total);
        }
    }

    /// Returns the size of the committed entries after `index`, in bytes.
    fn bytes_after(&self, index: Index) -> u64 {
        let before = self.applied.range(..self.applied.partition_point(|(end, _)| *end <= index)).next_back();
        self.committed_bytes - before.map_or(self.dropped_at, |(_, total)| *total)
    }

    /// The same, if the log still has all of these entries.
    pub(crate) fn kept_after(&self, node: &NodeState, index: Index) -> Option<u64> {
        (index >= node.raft.base().index).then(|| self.bytes_after(index))
    }

    /// Records damage. The damaged part is dropped as soon as the durable tables contain all of its
    /// entries. Returns false if the damage is already known.
    pub(crate) fn on_damaged(&mut self, what: String, upto: Index) -> bool {
        let is_new = self.damage.as_ref().is_none_or(|damage| damage.upto < upto);
        if is_new {
            tracing::error!(%upto, "{what}");
            self.damage = Some(Damage { what, upto });
        }
        is_new
    }

    pub(crate) fn damage(&self) -> Option<&Damage> {
        self.damage.as_ref()
    }

    /// Index up to which the tables are durable.
    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    /// Returns the last entry that can be dropped, unless it was already returned. The entries after
    /// `held` stay, unless they are damaged.
    fn droppable(&mut self, held: Option<Index>) -> Option<Index> {
        let spare = self.committed_bytes.saturating_sub(self.keep_bytes);
        let last = held.map_or(self.durable, |held| held.min(self.durable));
        let mut upto = None;
        while let Some((end, total)) = self.applied.pop_front_if(|(end, total)| *end <= last && *total <= spare) {
            (upto, self.dropped_at) = (Some(end), total);
        }
        let damaged = self.damage.take_if(|damage| damage.upto <= self.durable).map(|damage| damage.upto);
        if let Some(upto) = damaged {
            // Followers that still need the damaged entries get a snapshot instead.
            tracing::warn!(%upto, "dropped the damaged part of the log: the tables already contain it");
        }
        upto.max(damaged)
    }

    /// Returns the last of the entries that no node and no archive needs. Those after `safe` stay if they fit.
    pub(crate) fn compact(
        &mut self,
        node: &NodeState,
        disks: &Disks,
        is_witness_awaited: bool,
        safe: Option<Index>,
    ) -> Option<Index> {
        let is_new = node.uptime_us() < LEARNING_US;
        let may_be_held = is_new && self.was_long_at_start && self.room_bytes > 0;
        if self.damage().is_none() && (may_be_held || is_witness_awaited) {
            return None;
        }
        let (now_us, base) = (node.now.mono_us, node.raft.base().index);
        for peer in node.raft.progress() {
            self.holds.on_reached(peer.id, peer.matched, now_us);
        }
        self.holds.forget(|peer| node.control.directory.is_removed(peer));
        let bounds = Bounds { keep: self.keep_bytes, tables: disks.tables_bytes, room: self.room_bytes };
        let mut holds = std::mem::take(&mut self.holds);
        let held = holds.review(|index| self.kept_after(node, index), bounds, now_us);
        self.holds = holds;
        for (peer, reason) in held.released {
            let text = format!("stopped keeping the log for {}, which is catching up: {reason}", node.name_of(peer));
            tracing::warn!("{text}");
            node.add_event(text);
        }
        let archives = || node.control.archives.slots().filter_map(|slot| Some((slot, Index(slot.report.stored?))));
        let fits = |index: &Index| self.kept_after(node, *index).is_some_and(|bytes| bounds.fits_archive(bytes));
        let after = archives().map(|(_, index)| index).chain(safe).filter(fits).chain(held.after).min();
        let upto = self.droppable(after).filter(|upto| *upto > base)?;
        for (slot, _) in archives().filter(|(_, index)| (base..upto).contains(index)) {
            tracing::warn!(
                archive = slot.report.id.name,
                "stopped keeping the log for an archive, which may get a gap"
            );
        }
        Some(upto)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dropped(log: &mut LogRetention, durable: Index) -> Option<Index> {
        log.on_tables_durable(durable);
        log.droppable(None)
    }

    /// A log of ten entries of 100 bytes each, all applied, of which the last 300 bytes are kept.
    fn ten_entries() -> LogRetention {
        let mut log = LogRetention::new(300, 450);
        for index in 1..=10 {
            log.on_committed(100);
            assert_eq!(log.on_applied(Index(index)), index % 5 == 0, "the tables become durable every 450 bytes");
        }
        log
    }

    #[test]
    fn a_short_log_stays_short_until_the_disk_has_room_again() {
        let mut log = LogRetention::new(1_600, 1_600);
        let mut append = |room: u64, indexes: std::ops::RangeInclusive<u64>| {
            let bases = indexes.filter_map(|index| {
                log.on_room(room);
                log.on_committed(100);
                log.on_applied(Index(index));
                dropped(&mut log, Index(index))
            });
            bases.last()
        };
        assert_eq!([append(1, 1..=5), append(0, 6..=20), append(1, 21..=31)], [None, Some(Index(15)), None]);
    }

    #[test]
    fn tables_that_become_durable_by_themselves_are_not_asked_to_again() {
        let mut log = LogRetention::new(0, 1_000);
        let mut asked = Vec::new();
        for index in 1..=20 {
            log.on_committed(100);
            asked.extend(log.on_applied(Index(index)).then_some(index));
            if index == 9 {
                log.on_tables_durable(Index(8));
            }
        }
        assert_eq!(asked, [18]);
    }

    #[test]
    fn the_tables_become_durable_more_often_as_the_disk_fills() {
        for (room, every) in [(1 << 20, 10), (500 * ROOM_PER_UNPERSISTED, 5), (0, 1)] {
            let mut log = LogRetention::new(200, 1_000);
            log.on_room(room);
            for index in 1..=20 {
                log.on_committed(100);
                assert_eq!(log.on_applied(Index(index)), index % every == 0, "entry {index} with room for {room}");
            }
        }
    }

    #[test]
    fn the_log_of_earlier_runs_counts_towards_the_bound() {
        let mut log = LogRetention::new(300, 450);
        log.on_opened(&[(Index(2), 200), (Index(4), 200), (Index(5), 100)]);
        assert_eq!(dropped(&mut log, Index(5)), Some(Index(2)));
        log.on_committed(200);
        assert!(!log.on_applied(Index(6)), "the earlier entries are durable in the tables");
        assert_eq!(dropped(&mut log, Index(5)), Some(Index(4)));
    }

    #[test]
    fn many_small_batches_take_little_memory() {
        let mut log = LogRetention::new(KEPT_PARTS * 1_000, u64::MAX);
        for index in 1..=100_000 {
            log.on_committed(100);
            log.on_applied(Index(index));
        }
        assert_eq!(dropped(&mut log, Index(100_000)), Some(Index(59_039)), "40,960 entries fill the kept log");
        assert!(log.applied.len() as u64 <= KEPT_PARTS + 1);
    }

    #[test]
    fn the_newest_entries_and_those_that_are_not_durable_in_the_tables_are_kept() {
        let mut log = ten_entries();
        assert_eq!(dropped(&mut log, Index(0)), None);
        assert_eq!(dropped(&mut log, Index(4)), Some(Index(4)));
        assert_eq!(dropped(&mut log, Index(4)), None, "they are dropped already");
        assert_eq!(dropped(&mut log, Index(10)), Some(Index(7)));
    }

    #[test]
    fn entries_that_are_held_stay_and_are_measured() {
        let mut log = ten_entries();
        log.on_tables_durable(Index(10));
        assert_eq!(log.droppable(Some(Index(2))), Some(Index(2)));
        assert_eq!([2, 3, 10].map(|index| log.bytes_after(Index(index))), [800, 700, 0]);
        assert_eq!(log.droppable(None), Some(Index(7)));
    }

    #[test]
    fn a_damaged_part_is_dropped_once_the_tables_contain_it_even_if_it_is_new() {
        let mut log = ten_entries();
        assert!(log.on_damaged("bit rot".into(), Index(9)));
        assert!(!log.on_damaged("bit rot".into(), Index(9)));
        assert_eq!(dropped(&mut log, Index(8)), Some(Index(7)));
        assert!(log.damage().is_some());
        assert_eq!(dropped(&mut log, Index(9)), Some(Index(9)));
        assert!(log.damage().is_none());
    }
}
