//! Test harness: a log on an in-memory disk, and a model that knows in which states a crash may
//! leave the log.

use std::sync::Arc;

use outboard_raft::{Entry, HardState, Index, NodeId, Payload, Position, Term};
use outboard_wal::{Disk, LockedLog, MemDisk, Options, Recovered, Wal, WalError};

pub(crate) const CLUSTER: u128 = 0xc1;

/// Segments so small that a dozen entries fill several of them.
pub(crate) const SMALL: Options = Options { segment_bytes: 1 << 10, sync: true };

/// The content of a log.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct State {
    pub(crate) hard_state: HardState,
    pub(crate) base: Position,
    pub(crate) entries: Vec<Entry>,
}

impl State {
    pub(crate) fn empty() -> State {
        State { hard_state: HardState { term: Term(0), vote: None }, base: at(0, 0), entries: Vec::new() }
    }

    /// Reads the content through the public methods of the log, and checks that they agree.
    pub(crate) fn of(wal: &mut Wal) -> State {
        let base = wal.base();
        let last = wal.last();
        let mut entries = Vec::new();
        while base.index.0 + (entries.len() as u64) < last.index.0 {
            let from = Index(base.index.0 + 1 + entries.len() as u64);
            entries.extend(wal.read(from, last.index, 700).expect("all entries of the log are readable"));
        }
        for entry in &entries {
            assert_eq!(wal.position(entry.index), Some(entry.position()));
        }
        assert_eq!(entries.last().map_or(base, Entry::position), last);
        State { hard_state: wal.hard_state(), base, entries }
    }

    pub(crate) fn last(&self) -> Position {
        self.entries.last().map_or(self.base, Entry::position)
    }

    fn position(&self, index: u64) -> Position {
        match index.checked_sub(self.base.index.0 + 1) {
            None => self.base,
            Some(entry) => self.entries[entry as usize].position(),
        }
    }
}

/// An operation on a log. Numbers that exceed what is possible are reduced, so every sequence of
/// operations is valid.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    /// Replaces the last `back` entries by `count` new ones.
    Append {
        back: usize,
        count: usize,
        bytes: usize,
    },
    /// Starts a new term with a vote.
    Vote,
    /// Votes within the current term.
    VoteLate,
    Sync,
    /// Compacts this part of the log, in sixteenths.
    Compact {
        share: usize,
    },
    /// Installs a snapshot this far after the end of the log, or before it if negative.
    Reset {
        ahead: i64,
    },
    /// Ends the process without closing the log, and starts another one. The machine continues to
    /// run.
    Restart,
    Close,
}

/// A log, and all states in which a crash at this moment may leave it. The first one is the last
/// state known to be durable.
pub(crate) struct TestLog {
    pub(crate) disk: MemDisk,
    pub(crate) options: Options,
    pub(crate) wal: Option<Wal>,
    pub(crate) possible: Vec<State>,
    written: u64,
}

impl TestLog {
    /// Creates a harness whose log has not been opened yet. See [`TestLog::start`].
    pub(crate) fn new(disk: MemDisk, options: Options) -> TestLog {
        TestLog { disk, options, wal: None, possible: vec![State::empty()], written: 0 }
    }

    pub(crate) fn start(&mut self) -> Result<(), WalError> {
        let (mut wal, recovered) = recover_with(&self.disk, &self.options)?;
        let state = State::of(&mut wal);
        check(&state, &recovered);
        assert!(
            self.possible.contains(&state),
            "recovered {state:#?}\nbut the possible states are {:#?}",
            self.possible
        );
        self.possible = vec![state];
        self.wal = Some(wal);
        Ok(())
    }

    pub(crate) fn now(&self) -> &State {
        self.possible.last().expect("there is always a possible state")
    }

    /// Opens the log if necessary and performs the operations. Stops at the first error.
    pub(crate) fn apply_all(&mut self, ops: &[Op]) -> Result<(), WalError> {
        if self.wal.is_none() {
            self.start()?;
        }
        ops.iter().try_for_each(|op| self.apply(op))
    }

    pub(crate) fn apply(&mut self, op: &Op) -> Result<(), WalError> {
        match op {
            Op::Append { back, count, bytes } => self.append(*back, *count, *bytes),
            Op::Vote => self.vote(1),
            Op::VoteLate => self.vote(0),
            Op::Sync => self.durable(None, |wal| wal.sync()),
            Op::Compact { share } => self.compact(*share),
            Op::Reset { ahead } => self.reset(*ahead),
            Op::Restart => {
                self.wal = None;
                self.start()
            }
            Op::Close => {
                let wal = self.wal.take().expect("the log is open");
                wal.close()?;
                self.possible = vec![self.now().clone()];
                self.start()
            }
        }
    }

    fn append(&mut self, back: usize, count: usize, bytes: usize) -> Result<(), WalError> {
        let mut state = self.now().clone();
        let back = back.min(state.entries.len());
        state.entries.truncate(state.entries.len() - back);
        // Only a leader of a later term overwrites entries.
        let hard_state = (back > 0).then_some(HardState { term: Term(state.hard_state.term.0 + 1), vote: None });
        state.hard_state = hard_state.unwrap_or(state.hard_state);
        let from = state.entries.len();
        for _ in 0..count.max(usize::from(back > 0)) {
            self.written += 1;
            let index = Index(state.last().index.0 + 1);
            let payload = payload(self.written, bytes);
            // When a segment is full, the batch on disk ends after any of these entries.
            self.possible.push(state.clone());
            state.entries.push(Entry { index, term: state.hard_state.term, payload });
        }
        self.possible.push(state.clone());
        self.wal().append(hard_state.as_ref(), &state.entries[from..])
    }

    fn vote(&mut self, further: u64) -> Result<(), WalError> {
        let mut state = self.now().clone();
        let term = Term(state.hard_state.term.0 + further);
        let vote = if further > 0 { Some(NodeId(term.0 % 3)) } else { state.hard_state.vote.or(Some(NodeId(2))) };
        state.hard_state = HardState { term, vote };
        self.possible.push(state.clone());
        self.wal().append(Some(&state.hard_state), &[])
    }

    fn compact(&mut self, share: usize) -> Result<(), WalError> {
        let mut state = self.now().clone();
        let count = state.entries.len() * share.min(16) / 16;
        let upto = state.position(state.base.index.0 + count as u64);
        if upto == state.base {
            return self.wal().compact(upto.index);
        }
        state.entries.drain(..count);
        state.base = upto;
        self.durable(Some(state), |wal| wal.compact(upto.index))?;
        // If there is no segment to free, the compaction does nothing.
        let base = self.wal().base();
        if base != upto {
            self.possible.pop();
            assert_eq!(base, self.now().base, "the base moves exactly to the requested index or not at all");
        }
        Ok(())
    }

    fn reset(&mut self, ahead: i64) -> Result<(), WalError> {
        let mut state = self.now().clone();
        let index = state.last().index.0.saturating_add_signed(ahead).max(state.base.index.0 + 1);
        let term = state.hard_state.term.0.max(state.base.term.0);
        state.base = at(index, term);
        state.entries.clear();
        let base = state.base;
        self.durable(Some(state), |wal| wal.reset(base))
    }

    /// Performs an operation after which everything is durable. `next` is the state after it.
    fn durable(
        &mut self,
        next: Option<State>,
        act: impl FnOnce(&mut Wal) -> Result<(), WalError>,
    ) -> Result<(), WalError> {
        let moves = next.is_some();
        self.possible.extend(next);
        act(self.wal())?;
        if !moves || State::of(self.wal()) == *self.now() {
            self.possible = vec![self.now().clone()];
        }
        Ok(())
    }

    pub(crate) fn wal(&mut self) -> &mut Wal {
        self.wal.as_mut().expect("the log is open")
    }
}

pub(crate) fn at(index: u64, term: u64) -> Position {
    Position { index: Index(index), term: Term(term) }
}

/// Returns a payload that is different for each entry, so that an overwritten entry cannot be
/// mistaken for the new one.
fn payload(number: u64, bytes: usize) -> Payload {
    if bytes == 0 {
        return Payload::Noop;
    }
    let text = format!("command {number} ").into_bytes();
    Payload::Command(text.into_iter().cycle().take(bytes + 10).collect())
}

pub(crate) fn command(index: u64, term: u64, bytes: usize) -> Entry {
    let payload = Payload::Command(Arc::from(vec![index as u8; bytes]));
    Entry { index: Index(index), term: Term(term), payload }
}

pub(crate) fn recover(disk: &MemDisk) -> Result<(Wal, Recovered), WalError> {
    recover_with(disk, &SMALL)
}

pub(crate) fn recover_with(disk: &MemDisk, options: &Options) -> Result<(Wal, Recovered), WalError> {
    LockedLog::open(Box::new(disk.clone()), CLUSTER, options.clone())?.recover()
}

/// Checks that the recovery reported the actual content of the log.
pub(crate) fn check(state: &State, recovered: &Recovered) {
    assert_eq!(recovered.hard_state, state.hard_state);
    assert_eq!(recovered.base, state.base);
    assert_eq!(recovered.last, state.last());
}

/// Returns the names of the segments, oldest first.
pub(crate) fn segments(disk: &MemDisk) -> Vec<String> {
    let mut names = disk.list().expect("an in-memory disk can be listed");
    names.retain(|name| name.ends_with(".wal"));
    names
}
