//! The in-memory index of the log: the hard state, the base, the term of every entry, and the
//! locations of some entries, from which `reader` finds the others.
//!
//! Recovery and the running log change it with the same four operations (append, truncate, compact,
//! reset), so they cannot disagree. It uses 16 bytes per [`MARK_EVERY_BYTES`] of log, however small
//! the entries are. Truncating removes an entry immediately, so an overwritten entry is never
//! returned. This module does no I/O. Tests: `tests/wal/history.rs`.

use std::collections::VecDeque;

use outboard_raft::{HardState, Index, Position, Terms};

use crate::record::{ALIGN, BATCH_HEADER_BYTES};

/// An entry gets a mark if it begins this many bytes after the last mark.
const MARK_EVERY_BYTES: u32 = 128 << 10;

/// Segment and offset at which an entry begins.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Location {
    pub(crate) segment: u32,
    pub(crate) offset: u32,
}

impl Location {
    /// The location this many bytes further on.
    pub(crate) fn after(self, bytes: usize) -> Location {
        Location { offset: self.offset.saturating_add(u32::try_from(bytes).unwrap_or(u32::MAX)), ..self }
    }

    /// Where the entries of the next batch begin, if those of a batch end here.
    pub(crate) fn in_next_batch(self) -> Location {
        self.after((self.offset.wrapping_neg() % ALIGN + BATCH_HEADER_BYTES) as usize)
    }
}

/// The location of an entry. Each entry up to the next mark begins where the entry before it ends,
/// or is the first of the batch that follows directly in the same segment.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Mark {
    pub(crate) index: Index,
    pub(crate) location: Location,
}

#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) hard_state: HardState,
    base: Position,
    /// The terms of the entries that have a location. In a running log they begin after `base`.
    /// During recovery they can begin later: the segments of compacted entries are gone, and the
    /// batch that records the compaction has not been read yet.
    terms: Terms,
    /// In ascending order. The first can belong to a compacted entry.
    marks: VecDeque<Mark>,
    /// Where the last entry ends. `None` if the next entry needs a mark in any case.
    end: Option<Location>,
}

impl Catalog {
    /// Creates the catalog of a log that is empty after `floor`.
    pub(crate) fn starting_after(floor: Position, base: Position, hard_state: HardState) -> Catalog {
        Catalog { hard_state, base, terms: Terms::starting_after(floor), marks: VecDeque::new(), end: None }
    }

    pub(crate) fn base(&self) -> Position {
        self.base
    }

    /// Returns the position directly before the first entry that has a location.
    pub(crate) fn floor(&self) -> Position {
        self.terms.base()
    }

    pub(crate) fn terms(&self) -> &Terms {
        &self.terms
    }

    pub(crate) fn last(&self) -> Position {
        self.terms.last()
    }

    /// Returns the position of an entry or of the floor, and `None` for any other index.
    pub(crate) fn position(&self, index: Index) -> Option<Position> {
        self.terms.at(index).map(|term| Position { index, term })
    }

    /// Returns the mark from which an entry is found, or `None` if the entry is not in the log.
    pub(crate) fn mark(&self, index: Index) -> Option<Mark> {
        let is_in_log = self.floor().index < index && index <= self.last().index;
        is_in_log.then(|| self.marks[self.marks_up_to(index) - 1])
    }

    /// Returns the number of the segment that holds an entry.
    pub(crate) fn segment_of(&self, index: Index) -> Option<u32> {
        self.mark(index).map(|mark| mark.location.segment)
    }

    /// Returns the last index whose entry is in this segment or an earlier one, or the floor if
    /// there is none.
    pub(crate) fn last_up_to(&self, segment: u32) -> Index {
        let later = self.marks.get(self.marks.partition_point(|mark| mark.location.segment <= segment));
        later.map_or(self.last().index, |mark| mark.index.previous().max(self.floor().index))
    }

    /// Appends an entry that takes `bytes` on disk to the end of the log.
    pub(crate) fn append(&mut self, position: Position, location: Location, bytes: usize) {
        self.terms.append(position);
        let follows = self.end.is_some_and(|end| location == end || location == end.in_next_batch());
        if !follows || self.marks.back().is_none_or(|mark| location.offset - mark.location.offset >= MARK_EVERY_BYTES) {
            self.marks.push_back(Mark { index: position.index, location });
        }
        self.end = Some(location.after(bytes));
    }

    /// Removes all entries after `last`.
    pub(crate) fn truncate(&mut self, last: Index) {
        if last != self.last().index {
            self.terms.truncate_after(last);
            self.marks.truncate(self.marks_up_to(last));
            self.end = None;
        }
    }

    /// Makes the log start after `base`, which is in the log or, during recovery, before its first
    /// known entry.
    pub(crate) fn compact(&mut self, base: Position) {
        assert!(base.index >= self.base.index, "the base must not go back");
        self.base = base;
        if base.index > self.floor().index {
            assert!(self.position(base.index) == Some(base), "the base must be a position in the log");
            self.marks.drain(..self.marks_up_to(base.index.next()) - 1);
            self.marks.shrink_to(4 * self.marks.len());
            self.terms.compact(base.index);
        }
    }

    /// Empties the log, which then starts after `base`.
    pub(crate) fn reset(&mut self, base: Position) {
        *self = Catalog::starting_after(base, base, self.hard_state);
    }

    /// The number of marks of entries up to `index`.
    fn marks_up_to(&self, index: Index) -> usize {
        self.marks.partition_point(|mark| mark.index <= index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_raft::Term;

    fn at(index: u64, term: u64) -> Position {
        Position { index: Index(index), term: Term(term) }
    }

    /// Entries 1 to 6 with the terms 1 1 2 2 2 4.
    fn six() -> Catalog {
        let mut catalog =
            Catalog::starting_after(Position::ZERO, Position::ZERO, HardState { term: Term(4), vote: None });
        for (index, term) in [(1, 1), (2, 1), (3, 2), (4, 2), (5, 2), (6, 4)] {
            catalog.append(at(index, term), Location { segment: 1, offset: index as u32 }, 0);
        }
        catalog
    }

    #[test]
    fn every_position_is_known_by_its_term() {
        let catalog = six();
        let terms: Vec<_> = (0..=7).map(|index| catalog.position(Index(index)).map(|at| at.term.0)).collect();
        assert_eq!(terms, [Some(0), Some(1), Some(1), Some(2), Some(2), Some(2), Some(4), None]);
    }

    #[test]
    fn compaction_keeps_the_entries_after_the_base() {
        for base in [at(1, 1), at(2, 1), at(4, 2), at(5, 2), at(6, 4)] {
            let mut catalog = six();
            catalog.compact(base);
            assert_eq!((catalog.floor(), catalog.last()), (base, at(6, 4)));
            assert_eq!(catalog.position(base.index.previous()), None);
            assert_eq!(catalog.mark(base.index), None);
            let next = base.index.next();
            assert_eq!(catalog.position(next), six().position(next));
            assert_eq!(catalog.mark(next).map(|found| found.location.offset), (next.0 <= 6).then_some(next.0 as u32));
        }
    }

    #[test]
    fn memory_does_not_grow_with_the_number_of_entries_or_batches() {
        let mut catalog = six();
        let mut location = Location { segment: 2, offset: 160 };
        for index in 7..100_000 {
            catalog.truncate(Index(index - 1));
            catalog.append(at(index, 4), location, 31);
            location = if index % 3 == 0 { location.after(31).in_next_batch() } else { location.after(31) };
        }
        assert_eq!(catalog.marks.len() - 6, location.offset.div_ceil(MARK_EVERY_BYTES) as usize);
        catalog.compact(at(99_990, 4));
        assert!(catalog.marks.capacity() < 10);
    }

    #[test]
    fn a_truncated_entry_is_not_there_any_more() {
        let mut catalog = six();
        catalog.truncate(Index(3));
        assert_eq!(catalog.last(), at(3, 2));
        assert_eq!(catalog.mark(Index(4)), None);
        catalog.append(at(4, 5), Location { segment: 2, offset: 8 }, 0);
        assert_eq!(catalog.segment_of(Index(4)), Some(2));
        assert_eq!(catalog.last(), at(4, 5));
    }
}
