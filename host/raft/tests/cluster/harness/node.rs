//! One simulated node: the core while it runs, and the disk and store that survive a crash.

use super::Stage;
use outboard_raft::{
    Config, Entry, HardState, Index, InitialState, LogRequest, Membership, NodeId, Payload, Persist, PersistId,
    Position, Raft, RoleKind, SnapshotMeta, Suspension, Term, Terms,
};
use std::collections::{BTreeSet, VecDeque};

/// One simulated node.
pub struct Node {
    pub id: NodeId,
    pub raft: Option<Raft>,
    pub disk: Disk,
    pub store: Store,
    pub writing: VecDeque<Persist>,
    pub reporting: VecDeque<PersistId>,
    pub applying: VecDeque<Entry>,
    pub reading: VecDeque<LogRequest>,
    pub installing: Option<SnapshotMeta>,
    pub staged: Option<Snapshot>,
    pub held: BTreeSet<Stage>,
    pub config: Config,
    pub seen: (Term, RoleKind, Option<NodeId>),
    pub seen_commit: Index,
    /// The owner's record that this node lost data.
    pub suspended: Option<Suspension>,
    losses: u64,
    starts: u64,
}

/// The part of the log that was persisted.
#[derive(Clone, Default)]
pub struct Disk {
    pub hard_state: HardState,
    pub base: Position,
    pub entries: Vec<Entry>,
    /// The positions of entries that were on the disk and are lost.
    pub lost: BTreeSet<(Index, Term)>,
}

/// The applied entries, from the first one on, so that states can be compared.
#[derive(Clone)]
pub struct Store {
    pub first: Membership,
    pub entries: Vec<Entry>,
    /// The number of entries that survive a crash.
    pub durable: usize,
}

/// The whole content of a store, and its position in the log.
#[derive(Clone)]
pub struct Snapshot {
    pub meta: SnapshotMeta,
    pub entries: Vec<Entry>,
}

impl Node {
    pub fn new(id: NodeId, config: Config, first: Membership) -> Node {
        let mut node = Node {
            id,
            raft: None,
            disk: Disk::default(),
            store: Store { first, entries: Vec::new(), durable: 0 },
            writing: VecDeque::new(),
            reporting: VecDeque::new(),
            applying: VecDeque::new(),
            reading: VecDeque::new(),
            installing: None,
            staged: None,
            held: BTreeSet::new(),
            config,
            seen: (Term(0), RoleKind::Follower, None),
            seen_commit: Index(0),
            suspended: None,
            losses: 0,
            starts: 0,
        };
        node.start(usize::MAX);
        node
    }

    /// Crashes the node: everything that was only in memory is gone.
    pub fn crash(&mut self) {
        self.raft = None;
        self.writing.clear();
        self.reporting.clear();
        self.applying.clear();
        self.reading.clear();
        self.installing = None;
        self.staged = None;
        self.held.clear();
        self.store.entries.truncate(self.store.durable);
    }

    /// Crashes the node and empties its disk.
    pub fn wipe(&mut self) {
        self.crash();
        let mut lost = std::mem::take(&mut self.disk.lost);
        lost.extend(self.disk.entries.iter().map(|entry| (entry.index, entry.term)));
        lost.extend(self.store.entries.iter().map(|entry| (entry.index, entry.term)));
        self.disk = Disk { lost, ..Disk::default() };
        self.store.entries.clear();
        self.store.durable = 0;
        self.suspend(None);
    }

    /// Crashes the node and makes its log unreadable from index `from` on. The applied entries are
    /// intact.
    pub fn damage(&mut self, from: Index) {
        self.crash();
        let end = self.disk.last();
        let (kept, lost) = self.disk.entries.drain(..).partition(|entry| entry.index < from);
        self.disk.entries = kept;
        self.disk.lost.extend(Vec::from_iter::<Vec<Entry>>(lost).iter().map(|entry| (entry.index, entry.term)));
        if self.store.applied() > self.disk.last().index {
            let applied = self.store.entries.last().map_or(Position::ZERO, Entry::position);
            self.disk.reset(applied);
        }
        let last_durable = match self.suspended {
            // The node must still account for what it lost before.
            Some(suspension) => suspension.last_durable.map(|owed| if owed.up_to_date_with(end) { owed } else { end }),
            None => Some(end),
        };
        self.suspend(last_durable);
    }

    /// Crashes the node, and discards its store and its log because the store differs from the
    /// others.
    pub fn discard(&mut self) {
        let end = self.disk.last();
        self.damage(Index(1));
        self.disk.base = Position::ZERO;
        self.disk.entries.clear();
        self.disk.lost.extend(self.store.entries.iter().map(|entry| (entry.index, entry.term)));
        self.store.entries.clear();
        self.store.durable = 0;
        let suspended = self.suspended.as_mut().expect("a node with a lost log is suspended");
        suspended.last_durable = suspended.last_durable.map(|owed| if owed.up_to_date_with(end) { owed } else { end });
        suspended.needs_snapshot = true;
    }

    fn suspend(&mut self, last_durable: Option<Position>) {
        self.losses += 1;
        self.suspended = Some(Suspension { loss_id: self.losses, last_durable, needs_snapshot: false });
    }

    /// Starts the node from disk, with at most `tail_max` of the newest entries in memory.
    pub fn start(&mut self, tail_max: usize) {
        let applied = self.store.applied();
        let skipped = self.disk.entries.len().saturating_sub(tail_max);
        let (skipped, entries) = self.disk.entries.split_at(skipped);
        let changes = skipped.iter().filter(|entry| matches!(entry.payload, Payload::Membership(_)));
        let mut terms = Terms::starting_after(self.disk.base);
        self.disk.entries.iter().for_each(|entry| terms.append(entry.position()));
        let raft = Raft::new(InitialState {
            id: self.id,
            config: Config { seed: self.config.seed.wrapping_add(self.starts << 32), ..self.config },
            hard_state: self.disk.hard_state,
            membership: self.membership_at(applied),
            applied,
            terms,
            memberships: changes.filter(|entry| entry.index > applied).cloned().collect(),
            entries: entries.to_vec(),
            suspended: self.suspended,
        });
        let raft = raft.expect("the recovered state is valid");
        self.starts += 1;
        self.seen = (raft.term(), raft.role(), raft.leader());
        self.seen_commit = raft.commit();
        self.raft = Some(raft);
    }

    pub fn snapshot(&self) -> Snapshot {
        let position = self.store.entries.last().map_or(Position::ZERO, Entry::position);
        let membership = self.membership_at(position.index);
        Snapshot { meta: SnapshotMeta { position, membership }, entries: self.store.entries.clone() }
    }

    pub fn is_held(&self, part: Stage) -> bool {
        self.held.contains(&part)
    }

    fn membership_at(&self, index: Index) -> Membership {
        let known = self.store.entries.iter().chain(&self.disk.entries);
        let newest = known.filter(|entry| entry.index <= index).rev().find_map(|entry| match &entry.payload {
            Payload::Membership(membership) => Some((**membership).clone()),
            Payload::Noop | Payload::Command(_) => None,
        });
        newest.unwrap_or(self.store.first.clone())
    }
}

impl Disk {
    pub fn last(&self) -> Position {
        self.entries.last().map_or(self.base, Entry::position)
    }

    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.entries.iter().find(|entry| entry.index == index).map(|entry| entry.term)
    }

    pub fn write(&mut self, hard_state: Option<HardState>, entries: &[Entry]) {
        self.hard_state = hard_state.unwrap_or(self.hard_state);
        let Some(first) = entries.first() else { return };
        self.entries.retain(|entry| entry.index < first.index);
        assert_eq!(first.index, self.last().index.next(), "entries on disk have no gap");
        self.entries.extend_from_slice(entries);
    }

    pub fn read(&self, from: Index, to: Index, bytes_max: usize) -> Vec<Entry> {
        let mut bytes = 0;
        let asked = self.entries.iter().filter(|entry| entry.index >= from && entry.index <= to);
        let fits = asked.take_while(|entry| {
            let fits = bytes == 0 || bytes + entry.bytes() <= bytes_max;
            bytes += entry.bytes();
            fits
        });
        fits.cloned().collect()
    }

    pub fn compact(&mut self, upto: Index) {
        self.base = Position { index: upto, term: self.term_at(upto).expect("only existing entries are compacted") };
        self.entries.retain(|entry| entry.index > upto);
    }

    pub fn reset(&mut self, base: Position) {
        self.base = base;
        self.entries.clear();
    }
}

impl Store {
    pub fn applied(&self) -> Index {
        Index(self.entries.len() as u64)
    }

    pub fn apply(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.applied().next(), "entries are applied in order");
        let all_durable = self.durable == self.entries.len();
        self.entries.push(entry);
        if all_durable {
            self.durable = self.entries.len();
        }
    }

    pub fn install(&mut self, snapshot: &Snapshot) {
        assert!(snapshot.meta.position.index > self.applied(), "a snapshot is newer than the store");
        self.entries = snapshot.entries.clone();
        self.durable = self.entries.len();
    }
}
