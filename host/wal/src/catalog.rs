//! The in-memory index of the log: the hard state, the base, and the term and location of every
//! entry.
//!
//! Recovery and the running log change it with the same four operations (append, truncate, compact,
//! reset), so they cannot disagree. It uses eight bytes per entry; the payloads stay on disk.
//! Truncating removes an entry immediately, so an overwritten entry is never returned. This module
//! does no I/O. Tests: `tests/wal/history.rs`.

use std::collections::VecDeque;

use outboard_raft::{HardState, Index, Position, Terms};

/// Segment and offset at which an entry begins.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Location {
    pub(crate) segment: u32,
    pub(crate) offset: u32,
}

#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) hard_state: HardState,
    base: Position,
    /// The terms of the entries that have a location. In a running log they begin after `base`.
    /// During recovery they can begin later: the segments of compacted entries are gone, and the
    /// batch that records the compaction has not been read yet.
    terms: Terms,
    locations: VecDeque<Location>,
}

impl Catalog {
    /// Creates the catalog of a log that is empty after `floor`.
    pub(crate) fn starting_after(floor: Position, base: Position, hard_state: HardState) -> Catalog {
        Catalog { hard_state, base, terms: Terms::starting_after(floor), locations: VecDeque::new() }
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

    pub(crate) fn location(&self, index: Index) -> Option<Location> {
        let at = index.0.checked_sub(self.floor().index.0 + 1)?;
        self.locations.get(usize::try_from(at).ok()?).copied()
    }

    /// Returns the last index whose entry is in this segment or an earlier one, or the floor if
    /// there is none.
    pub(crate) fn last_up_to(&self, segment: u32) -> Index {
        let held = self.locations.partition_point(|location| location.segment <= segment);
        Index(self.floor().index.0 + held as u64)
    }

    /// Appends an entry to the end of the log.
    pub(crate) fn append(&mut self, position: Position, location: Location) {
        self.terms.append(position);
        self.locations.push_back(location);
    }

    /// Removes all entries after `last`.
    pub(crate) fn truncate(&mut self, last: Index) {
        self.terms.truncate_after(last);
        self.locations.truncate(self.entries_up_to(last));
    }

    /// Makes the log start after `base`, which is in the log or, during recovery, before its first
    /// known entry.
    pub(crate) fn compact(&mut self, base: Position) {
        assert!(base.index >= self.base.index, "the base must not go back");
        self.base = base;
        if base.index > self.floor().index {
            assert!(self.position(base.index) == Some(base), "the base must be a position in the log");
            self.locations.drain(..self.entries_up_to(base.index));
            self.terms.compact(base.index);
        }
    }

    /// Empties the log, which then starts after `base`.
    pub(crate) fn reset(&mut self, base: Position) {
        *self = Catalog::starting_after(base, base, self.hard_state);
    }

    /// The number of entries from the floor to `index`.
    fn entries_up_to(&self, index: Index) -> usize {
        usize::try_from(index.0 - self.floor().index.0).expect("the number of entries in memory fits usize")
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
            catalog.append(at(index, term), Location { segment: 1, offset: index as u32 });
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
            assert_eq!(catalog.location(base.index), None);
            let next = base.index.next();
            assert_eq!(catalog.position(next), six().position(next));
            assert_eq!(catalog.location(next).map(|found| found.offset), (next.0 <= 6).then_some(next.0 as u32));
        }
    }

    #[test]
    fn a_truncated_entry_is_not_there_any_more() {
        let mut catalog = six();
        catalog.truncate(Index(3));
        assert_eq!(catalog.last(), at(3, 2));
        assert_eq!(catalog.location(Index(4)), None);
        catalog.append(at(4, 5), Location { segment: 2, offset: 8 });
        assert_eq!(catalog.location(Index(4)), Some(Location { segment: 2, offset: 8 }));
        assert_eq!(catalog.last(), at(4, 5));
    }
}
