//! The log as the core sees it: the term of every entry, the newest entries, and how much of the
//! log is durable.
//!
//! The entries in memory (the window) are always the last ones of the log. If older ones are
//! needed, the owner reads them from disk. Three indexes divide the log: `base` (compacted up to
//! here), `durable` (on disk) and `written` (passed to the owner to be written), with base <=
//! durable <= written <= last. Only durable entries are removed from memory.
//!
//! Tests: `src/tests/log.rs` compares this log with a simple list.

use crate::ready::PersistId;
use crate::types::{Entry, HardState, Index, Position, Term};
use std::collections::VecDeque;

/// The log of one node.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct Log {
    terms: Terms,
    window: VecDeque<Entry>,
    window_bytes: usize,
    written: Index,
    pending: PendingWrites,
}

/// Limits for the entries in memory, in bytes.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct WindowLimits {
    /// Above this size, the oldest entries are removed from memory if they are applied.
    pub(crate) applied_bytes_max: usize,
    /// Above this size, they are removed even if they are not applied yet.
    pub(crate) bytes_max: usize,
}

impl Log {
    /// Creates the log that was recovered from disk, with `tail` in memory.
    pub(crate) fn new(terms: Terms, tail: Vec<Entry>, hard_state: HardState) -> Log {
        let last = terms.last();
        let window_bytes = tail.iter().map(Entry::bytes).sum();
        let pending = PendingWrites::new(last.index, hard_state);
        Log { terms, window: tail.into(), window_bytes, written: last.index, pending }
    }

    pub(crate) fn base(&self) -> Position {
        self.terms.base()
    }

    pub(crate) fn last(&self) -> Position {
        self.terms.last()
    }

    pub(crate) fn durable(&self) -> Index {
        self.pending.durable()
    }

    pub(crate) fn durable_hard_state(&self) -> HardState {
        self.pending.hard_state()
    }

    pub(crate) fn tick(&mut self) {
        self.pending.tick();
    }

    pub(crate) fn canonicalize_time(&mut self) {
        self.pending.canonicalize_time();
    }

    /// See [`PendingWrites::waited_ticks`].
    pub(crate) fn persist_waited_ticks(&self) -> u32 {
        self.pending.waited_ticks()
    }

    /// Returns whether everything is durable: nothing is being written or has to be.
    pub(crate) fn is_settled(&self) -> bool {
        self.pending.is_empty() && !self.has_unwritten()
    }

    /// Returns whether there are entries that are not in any batch yet.
    pub(crate) fn has_unwritten(&self) -> bool {
        self.written < self.last().index
    }

    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        self.terms.at(index)
    }

    /// Returns whether the log is known to have an entry with this index and term.
    pub(crate) fn contains(&self, position: Position) -> bool {
        self.terms.at(position.index) == Some(position.term)
    }

    /// See [`Terms::last_not_above`].
    pub(crate) fn last_not_above(&self, index: Index, term: Term) -> Option<Position> {
        self.terms.last_not_above(index, term)
    }

    /// Returns the index of the first entry in memory, or the next index of the log if there is
    /// none.
    pub(crate) fn window_first(&self) -> Index {
        self.window.front().map_or(self.last().index.next(), |entry| entry.index)
    }

    pub(crate) fn window_bytes(&self) -> usize {
        self.window_bytes
    }

    /// Returns the entries from `from` to `to` (inclusive), up to `bytes_max` but at least one.
    /// Returns `None` if the first one is not in memory.
    pub(crate) fn slice(&self, from: Index, to: Index, bytes_max: usize) -> Option<Vec<Entry>> {
        assert!(from <= to && to <= self.last().index, "a slice lies within the log");
        let first = self.window_first();
        if from < first {
            return None;
        }
        let start = (from.0 - first.0) as usize;
        let end = (to.0 - first.0) as usize + 1;
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let fits = bytes == 0 || bytes + entry.bytes() <= bytes_max;
            bytes += entry.bytes();
            fits
        };
        let count = self.window.range(start..end).take_while(fits).count();
        Some(self.window.range(start..start + count).cloned().collect())
    }

    pub(crate) fn append(&mut self, entry: Entry) {
        self.terms.append(entry.position());
        self.window_bytes += entry.bytes();
        self.window.push_back(entry);
    }

    /// Removes all entries from index `from` on. The next batch overwrites them on disk.
    pub(crate) fn truncate(&mut self, from: Index) {
        self.terms.truncate_after(from.previous());
        while let Some(entry) = self.window.pop_back_if(|entry| entry.index >= from) {
            self.window_bytes -= entry.bytes();
        }
        self.written = self.written.min(from.previous());
        self.pending.on_truncate(from);
        self.check();
    }

    /// Returns everything that has to be written, as one batch. An empty batch only keeps its place
    /// in the order.
    pub(crate) fn begin_persist(&mut self, hard_state: Option<HardState>) -> (PersistId, Vec<Entry>) {
        let unwritten = (self.last().index.0 - self.written.0) as usize;
        let start = self.window.len() - unwritten;
        let entries: Vec<Entry> = self.window.range(start..).cloned().collect();
        self.written = self.last().index;
        (self.pending.begin(hard_state, entries.last().map(|entry| entry.index)), entries)
    }

    pub(crate) fn finish_persist(&mut self, id: PersistId) {
        self.pending.finish(id);
        self.check();
    }

    /// Forgets the entries up to and including `upto`, which are removed from disk.
    pub(crate) fn compact(&mut self, upto: Index) {
        assert!(upto <= self.durable(), "only durable entries are compacted");
        self.terms.compact(upto);
        while let Some(entry) = self.window.pop_front_if(|entry| entry.index <= upto) {
            self.window_bytes -= entry.bytes();
        }
        self.check();
    }

    /// Starts a new log after a durable snapshot.
    pub(crate) fn reset(&mut self, base: Position) {
        self.terms = Terms::starting_after(base);
        self.window.clear();
        self.window_bytes = 0;
        self.written = base.index;
        self.pending.reset(base.index);
        self.check();
    }

    /// Removes the oldest entries from memory until the window is within its limits.
    pub(crate) fn evict(&mut self, applied: Index, limits: WindowLimits) {
        while self.window_bytes > limits.applied_bytes_max
            && let Some(first) = self.window.front()
            && first.index <= self.durable()
            && (first.index <= applied || self.window_bytes > limits.bytes_max)
        {
            self.window_bytes -= first.bytes();
            self.window.pop_front();
        }
    }

    fn check(&self) {
        assert!(self.base().index <= self.durable(), "the base is durable");
        assert!(self.durable() <= self.written, "durable entries were passed on to be written");
        assert!(self.written <= self.last().index, "written entries are in the log");
        assert!(self.window_first() <= self.written.next(), "entries that are not written yet are in memory");
    }
}

/// The term of every entry in a log, stored as one position per term and not one value per entry.
///
/// Invariants: the indexes and terms in `runs` strictly ascend. An entry before the first run has
/// the term of the base.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub struct Terms {
    base: Position,
    last: Position,
    /// The first position of every term after that of the base.
    runs: VecDeque<Position>,
}

impl Terms {
    /// Creates the terms of an empty log that begins after `base`.
    pub fn starting_after(base: Position) -> Terms {
        Terms { base, last: base, runs: VecDeque::new() }
    }

    /// Creates the terms of a log from the first position of every term. Panics if the positions
    /// contradict each other.
    pub(crate) fn from_runs(base: Position, firsts: &[Position], last: Position) -> Terms {
        let mut terms = Terms::starting_after(base);
        for first in firsts {
            assert!(first.index > terms.last.index, "the first positions of terms ascend");
            terms.last.index = first.index.previous();
            terms.append(*first);
        }
        assert!(last.index >= terms.last.index && last.term == terms.last.term, "the log ends in its last term");
        Terms { last, ..terms }
    }

    /// Returns the position after which the log begins.
    pub fn base(&self) -> Position {
        self.base
    }

    /// Returns the position of the last entry, or the base if the log is empty.
    pub fn last(&self) -> Position {
        self.last
    }

    /// Returns the term at `index`, or `None` if it is not between the base and the last entry.
    pub fn at(&self, index: Index) -> Option<Term> {
        if index < self.base.index || index > self.last.index {
            return None;
        }
        let run = self.runs.partition_point(|first| first.index <= index);
        Some(if run == 0 { self.base.term } else { self.runs[run - 1].term })
    }

    /// Returns the last position at or before `index` whose term is at most `term`. This is the
    /// highest position at which the log could agree with another log that has `term` at `index`.
    pub(crate) fn last_not_above(&self, index: Index, term: Term) -> Option<Position> {
        let mut index = index.min(self.last.index);
        if index < self.base.index {
            return None;
        }
        for first in self.runs.iter().rev() {
            if first.index > index {
                continue;
            }
            if first.term <= term {
                return Some(Position { index, term: first.term });
            }
            index = first.index.previous();
        }
        (self.base.term <= term).then_some(Position { index, term: self.base.term })
    }

    /// Appends an entry.
    ///
    /// # Panics
    ///
    /// Panics if the entry does not follow the last one, or if its term is older.
    pub fn append(&mut self, position: Position) {
        assert!(position.index == self.last.index.next(), "entries follow each other without a gap");
        assert!(position.term >= self.last.term, "terms ascend along the log");
        if position.term > self.last.term {
            self.runs.push_back(position);
        }
        self.last = position;
    }

    /// Removes all entries after `last`.
    ///
    /// # Panics
    ///
    /// Panics if `last` is not between the base and the last entry.
    pub fn truncate_after(&mut self, last: Index) {
        self.last = Position { index: last, term: self.at(last).expect("only existing entries are truncated") };
        while self.runs.back().is_some_and(|first| first.index > last) {
            self.runs.pop_back();
        }
    }

    /// Removes everything up to `upto`, which becomes the base.
    ///
    /// # Panics
    ///
    /// Panics if `upto` is not between the base and the last entry.
    pub fn compact(&mut self, upto: Index) {
        self.base = Position { index: upto, term: self.at(upto).expect("only existing entries are compacted") };
        while self.runs.front().is_some_and(|first| first.index <= upto) {
            self.runs.pop_front();
        }
    }
}

/// Tracks the batches that are being written to disk, and what is durable.
///
/// Invariant: `durable` never includes an entry that a later batch overwrites, even while that
/// batch is still waiting. A truncation lowers `durable` at once and limits what the earlier
/// batches may report. This matters because an entry can be replaced, and appended again, while its
/// first write is still running.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub(crate) struct PendingWrites {
    next: PersistId,
    batches: VecDeque<Batch>,
    durable: Index,
    hard_state: HardState,
    /// For how many ticks batches have been waiting while the disk finished none.
    waited_ticks: u32,
}

#[derive(Clone, Eq, PartialEq, Hash, Debug)]
struct Batch {
    id: PersistId,
    hard_state: Option<HardState>,
    /// The last index that is durable when this batch and all earlier ones are.
    last: Index,
    done: bool,
}

impl PendingWrites {
    pub(crate) fn new(durable: Index, hard_state: HardState) -> PendingWrites {
        PendingWrites { next: PersistId(1), batches: VecDeque::new(), durable, hard_state, waited_ticks: 0 }
    }

    /// Returns the last index that is durable.
    pub(crate) fn durable(&self) -> Index {
        self.durable
    }

    /// Returns the hard state that would be left after a crash.
    pub(crate) fn hard_state(&self) -> HardState {
        self.hard_state
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Advances the clock by one tick.
    pub(crate) fn tick(&mut self) {
        self.waited_ticks = if self.batches.is_empty() { 0 } else { self.waited_ticks.saturating_add(1) };
    }

    /// Returns for how many ticks batches have been waiting while the disk finished none.
    pub(crate) fn waited_ticks(&self) -> u32 {
        self.waited_ticks
    }

    pub(crate) fn canonicalize_time(&mut self) {
        self.waited_ticks = 0;
        self.next = PersistId(1);
        for batch in &mut self.batches {
            batch.id = self.next;
            self.next = PersistId(self.next.0 + 1);
        }
    }

    /// Registers a new batch. `last` is the index of its last entry, if it has entries.
    pub(crate) fn begin(&mut self, hard_state: Option<HardState>, last: Option<Index>) -> PersistId {
        let id = self.next;
        self.next = PersistId(id.0 + 1);
        self.batches.push_back(Batch { id, hard_state, last: last.unwrap_or_default(), done: false });
        id
    }

    /// Records that a batch is durable. It counts when all earlier batches are durable too.
    pub(crate) fn finish(&mut self, id: PersistId) {
        if let Some(batch) = self.batches.iter_mut().find(|batch| batch.id == id) {
            batch.done = true;
        }
        while let Some(batch) = self.batches.pop_front_if(|batch| batch.done) {
            self.waited_ticks = 0;
            self.durable = self.durable.max(batch.last);
            self.hard_state = batch.hard_state.unwrap_or(self.hard_state);
        }
    }

    /// Handles the replacement of all entries from index `from` on.
    pub(crate) fn on_truncate(&mut self, from: Index) {
        let kept = from.previous();
        self.durable = self.durable.min(kept);
        for batch in &mut self.batches {
            batch.last = batch.last.min(kept);
        }
    }

    /// Starts a new log after a durable snapshot at `base`.
    pub(crate) fn reset(&mut self, base: Index) {
        self.on_truncate(Index(0));
        self.durable = base;
    }
}
