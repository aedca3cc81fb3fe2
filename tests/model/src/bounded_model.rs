//! A small model: a few nodes, an unreliable network and a limited number of events. The search
//! visits all reachable states and checks the properties below in each.
//!
//! The network is a set: a message that was sent may arrive at any later time, in any order, any
//! number of times, or never. (A read request arrives at most once.) So loss, duplication,
//! reordering and pauses need no actions of their own. A message is removed only when it can't
//! affect its receiver any more; this merges states that differ only in such messages
//! ([`is_dead`]).
//!
//! Bounds: `terms_max` limits the terms, and the [`Budget`] limits everything else. Together they
//! also limit the length of the log. Within these bounds, the search is exhaustive.

use crate::hashed::{Hashed, fingerprint};
use crate::node::{Input, Kind, Node, Outcome};
use outboard_raft::{Envelope, Index, MembershipChange, Message, NodeId, ReadId, RoleKind, Term};
use stateright::{Model, Property};
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

/// Name of the property that some state reaches the situation that the model is about.
pub const SITUATION_REACHED: &str = "the situation of the model is reached";

/// A model and its bounds.
pub struct BoundedModel {
    /// Configuration of the nodes.
    pub kind: Kind,
    /// Number of nodes, including nonmembers.
    pub nodes: u64,
    /// The initial leader, if any. Its first entry is committed.
    pub leader: Option<NodeId>,
    /// Nodes that may start an election.
    pub candidates: Vec<NodeId>,
    /// Maximum term of an election.
    pub terms_max: u64,
    /// Maximum number of each other event.
    pub budget: Budget,
    /// Membership changes that a leader may propose.
    pub changes: Vec<MembershipChange>,
    /// Nodes that may lose data.
    pub may_lose_disk: Vec<NodeId>,
    /// Nodes that receive read requests.
    pub readers: Vec<NodeId>,
    /// Leaders may send heartbeats at any time.
    pub heartbeats: bool,
    /// Minimum number of disks that must keep every acknowledged entry.
    pub copies_min: usize,
    /// Returns whether a state reaches the situation that the model is about. The search fails if
    /// no state does.
    pub reached: fn(&State) -> bool,
    /// Results of earlier steps, for reuse.
    pub transition_cache: TransitionCache,
}

/// Remaining number of events of each kind.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug, Default)]
pub struct Budget {
    /// Proposed commands.
    pub commands: u8,
    /// Proposed membership changes.
    pub changes: u8,
    /// Reads.
    pub reads: u8,
    /// Crashes after which the node restarts with its disk.
    pub restarts: u8,
    /// Lost disks.
    pub wipes: u8,
    /// Truncated logs.
    pub damages: u8,
}

/// The complete state of the model.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub struct State {
    /// The nodes, starting with node 1.
    pub nodes: Vec<Hashed<Node>>,
    /// Messages that may arrive, ordered by hash.
    pub network: Vec<Hashed<Input>>,
    /// Observations about the past.
    pub history: History,
}

/// Observations that the properties need.
#[derive(Clone, Eq, PartialEq, Hash, Debug, Default)]
pub struct History {
    /// The leader of each term.
    pub elected: BTreeMap<Term, NodeId>,
    /// For each index from 1 on: the term of the entry, and the term in which it was first known to
    /// be committed.
    pub committed: Vec<(Term, Term)>,
    /// For each read, the node that received it and the commit index at that time.
    pub reads: BTreeMap<ReadId, (NodeId, Index)>,
    /// Events that may still occur.
    pub left: Budget,
    /// Number of reads that were answered.
    pub reads_answered: u8,
    /// Violated properties.
    pub violations: Violations,
}

/// Violated properties.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug, Default)]
pub struct Violations {
    two_leaders: bool,
    commits_differ: bool,
    stale_read: bool,
    assertion_failed: bool,
}

/// An event: an input for a node.
#[derive(Clone, PartialEq)]
pub struct Action {
    node: usize,
    input: Hashed<Input>,
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let input = self.input.value();
        let Input::Message(envelope) = input else { return write!(f, "n{} {input:?}", self.node + 1) };
        write!(f, "{envelope}")
    }
}

impl Model for BoundedModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let nodes = (1..=self.nodes).map(|id| Hashed::new(Node::new(NodeId(id), &self.kind))).collect();
        let history = History { left: self.budget, ..History::default() };
        let mut state = State { nodes, network: Vec::new(), history };
        if let Some(leader) = self.leader {
            state = self.next(&state, leader, Input::Campaign).expect("the first leader can campaign");
            while let Some(next) = self.any_delivery(&state) {
                state = next;
            }
            state.network.clear();
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend(state.network.iter().filter_map(|message| {
            let Input::Message(envelope) = message.value() else { return None };
            Some(Action { node: place(envelope.to), input: message.clone() })
        }));
        for node in 0..state.nodes.len() {
            let inputs = self.own_inputs(state, node);
            actions.extend(inputs.into_iter().map(|input| Action { node, input: Hashed::new(input) }));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        self.take(state, action.node, &action.input)
    }

    fn properties(&self) -> Vec<Property<BoundedModel>> {
        vec![
            Property::<BoundedModel>::always("election safety", |_, state| !state.history.violations.two_leaders),
            Property::<BoundedModel>::always("log matching", |_, state| state.logs_match()),
            Property::<BoundedModel>::always("leader completeness", |_, state| state.leaders_have_committed_entries()),
            Property::<BoundedModel>::always("state machine safety", |_, state| {
                !state.history.violations.commits_differ
            }),
            Property::<BoundedModel>::always("no acknowledged entry is lost", |model, state| {
                state.copies() >= model.copies_min
            }),
            Property::<BoundedModel>::always("reads are linearizable", |_, state| !state.history.violations.stale_read),
            Property::<BoundedModel>::always("no assertion of the core fails", |_, state| {
                !state.history.violations.assertion_failed
            }),
            Property::<BoundedModel>::sometimes(SITUATION_REACHED, |model, state| (model.reached)(state)),
        ]
    }
}

impl BoundedModel {
    fn own_inputs(&self, state: &State, place: usize) -> Vec<Input> {
        let node = state.nodes[place].value();
        let id = node.raft.id();
        let left = state.history.left;
        let leads = node.raft.role() == RoleKind::Leader;
        let mut inputs = Vec::new();
        if self.candidates.contains(&id) && !leads && node.raft.term().0 < self.terms_max {
            inputs.push(Input::Campaign);
        }
        if leads && left.commands > 0 {
            inputs.push(Input::Propose(left.commands));
        }
        if leads && left.changes > 0 {
            inputs.extend(self.changes.iter().cloned().map(Input::Change));
        }
        if left.reads > 0 && self.readers.contains(&id) {
            inputs.push(Input::Read(ReadId(u64::from(left.reads))));
        }
        if leads && self.heartbeats {
            inputs.push(Input::Heartbeat);
        }
        if !node.writing.is_empty() {
            inputs.push(Input::Sync);
        }
        if left.restarts > 0 {
            inputs.push(Input::Restart);
        }
        if self.may_lose_disk.contains(&id) {
            if left.wipes > 0 {
                inputs.push(Input::Wipe);
            }
            if left.damages > 0 {
                inputs.extend(node.disk.entries.iter().map(|entry| Input::Damage(entry.index)));
            }
        }
        inputs
    }

    fn next(&self, state: &State, id: NodeId, input: Input) -> Option<State> {
        self.take(state, place(id), &Hashed::new(input))
    }

    fn any_delivery(&self, state: &State) -> Option<State> {
        let mut actions = Vec::new();
        self.actions(state, &mut actions);
        let mut messages = actions.into_iter().filter(|action| matches!(action.input.value(), Input::Message(_)));
        messages.find_map(|action| self.next_state(state, action))
    }

    /// Applies an input to a node. Returns `None` if the state does not change.
    fn take(&self, state: &State, place: usize, input: &Hashed<Input>) -> Option<State> {
        let before = &state.nodes[place];
        let reaction = self.transition_cache.get_or_compute(before, input, &self.kind);
        let outcome = match &*reaction {
            Reaction::None => return None,
            Reaction::Panic => {
                let mut next = state.clone();
                next.history.violations.assertion_failed = true;
                return Some(next);
            }
            Reaction::Outcome(outcome, sent) => {
                let is_new = sent.iter().any(|message| state.network.binary_search(message).is_err());
                if outcome.node == *before && !is_new && outcome.barriers.is_empty() {
                    return None;
                }
                let mut next = state.clone();
                next.nodes[place] = outcome.node.clone();
                next.network.extend(sent.iter().cloned());
                next.network.sort();
                next.network.dedup();
                self.observe(&mut next, place, input.value(), outcome);
                if is_read_request(input.value()) {
                    next.network.retain(|message| message != input);
                }
                let State { nodes, network, history } = &mut next;
                network.retain(|message| !self.is_dead(message.value(), nodes, history));
                next
            }
        };
        (outcome != *state).then_some(outcome)
    }

    fn observe(&self, state: &mut State, place: usize, input: &Input, outcome: &Outcome) {
        let State { nodes, history, .. } = state;
        let node = nodes[place].value();
        let id = node.raft.id();
        let commit = Index(history.committed.len() as u64);
        match input {
            Input::Propose(_) => history.left.commands -= 1,
            Input::Change(_) => history.left.changes -= 1,
            Input::Read(read) => {
                history.left.reads -= 1;
                history.reads.insert(*read, (id, commit));
            }
            Input::Restart => history.left.restarts -= 1,
            Input::Wipe => history.left.wipes -= 1,
            Input::Damage(_) => history.left.damages -= 1,
            Input::Message(_) | Input::Campaign | Input::Heartbeat | Input::Sync => {}
        }
        if matches!(input, Input::Restart | Input::Wipe | Input::Damage(_)) {
            history.reads.retain(|_, (receiver, _)| *receiver != id);
        }
        if node.raft.role() == RoleKind::Leader {
            let leader = *history.elected.entry(node.raft.term()).or_insert(id);
            history.violations.two_leaders |= leader != id;
        }
        for index in 1..=node.raft.commit().0 {
            let term = node.raft.term_at(Index(index)).unwrap_or_default();
            match history.committed.get(index as usize - 1) {
                Some((known, _)) => history.violations.commits_differ |= *known != term,
                None => history.committed.push((term, node.raft.term())),
            }
        }
        for (read, index) in &outcome.barriers {
            if let Some((_, commit)) = history.reads.remove(read) {
                history.violations.stale_read |= *index < commit;
                history.reads_answered += 1;
            }
        }
        for read in &outcome.lost {
            history.reads.remove(read);
        }
    }

    /// Returns whether a message can't affect its receiver any more, because the receiver has
    /// persisted a newer term, or because the message is for a role that the receiver no longer has
    /// in this term.
    fn is_dead(&self, message: &Input, nodes: &[Hashed<Node>], history: &History) -> bool {
        let Input::Message(Envelope { to, from, term, message }) = message else { return false };
        let node = nodes[place(*to)].value();
        if history.left.wipes > 0 && self.may_lose_disk.contains(to) {
            return false;
        }
        let durable = node.disk.hard_state;
        if *term != durable.term {
            return *term < durable.term;
        }
        let is = |role| node.raft.role() == role && node.raft.term() == *term;
        match message {
            Message::Vote { .. } => durable.vote.is_some(),
            Message::VoteReply { .. } => !is(RoleKind::Candidate),
            Message::AppendAccept { matched } => {
                let known = || node.raft.progress().iter().any(|peer| peer.id == *from && peer.matched >= *matched);
                !is(RoleKind::Leader) || (self.may_lose_disk.is_empty() && known())
            }
            Message::AppendReject { .. }
            | Message::HeartbeatReply { .. }
            | Message::Suspended { .. }
            | Message::ReadIndex { .. } => !is(RoleKind::Leader),
            Message::Readmitted { .. } => node.suspended.is_none() && history.left.damages == 0,
            Message::PreVote { .. }
            | Message::PreVoteReply { .. }
            | Message::Append { .. }
            | Message::Heartbeat { .. }
            | Message::Commit { .. }
            | Message::StaleTerm
            | Message::TimeoutNow
            | Message::Removed { .. }
            | Message::ReadIndexReply { .. } => false,
        }
    }
}

impl State {
    /// Checks that two logs with an entry of the same term at the same index are equal up to that
    /// index.
    fn logs_match(&self) -> bool {
        let logs = || self.nodes.iter().map(|node| &node.value().disk.entries);
        logs().enumerate().all(|(place, one)| {
            logs().skip(place + 1).all(|other| {
                let pairs = || one.iter().zip(other);
                let same_terms = pairs().filter(|(first, second)| first.term == second.term).count();
                let last = pairs().rposition(|(first, second)| first.term == second.term).map_or(0, |last| last + 1);
                same_terms == last && pairs().take(last).all(|(first, second)| first == second)
            })
        })
    }

    fn leaders_have_committed_entries(&self) -> bool {
        self.nodes.iter().map(|node| &node.value().raft).filter(|raft| raft.role() == RoleKind::Leader).all(|raft| {
            (1..).zip(&self.history.committed).all(|(index, (term, committed_in))| {
                raft.term() < *committed_in || raft.term_at(Index(index)) == Some(*term)
            })
        })
    }

    /// Returns the smallest number of disks that hold a committed entry.
    fn copies(&self) -> usize {
        let copies = |(index, (term, _)): (u64, &(Term, Term))| {
            self.nodes.iter().filter(|node| node.value().disk.holds(Index(index), *term)).count()
        };
        (1..).zip(&self.history.committed).map(copies).min().unwrap_or(usize::MAX)
    }
}

/// Returns whether the message is a read request. Each arrival starts a new round, so it may arrive
/// only once; otherwise the number of states would be infinite.
fn is_read_request(input: &Input) -> bool {
    matches!(input, Input::Message(Envelope { message: Message::ReadIndex { .. }, .. }))
}

fn place(id: NodeId) -> usize {
    id.0 as usize - 1
}

/// Caches the result of each node and input. The core is deterministic, and most steps of a search
/// repeat a step of one node while the others differ.
#[derive(Default)]
pub struct TransitionCache {
    shards: [Mutex<Reactions>; 32],
}

/// Results by the hashes of a node and an input.
type Reactions = HashMap<(u64, u64), Arc<Reaction>>;

/// The result of an input.
enum Reaction {
    /// The input is not possible in this state.
    None,
    /// An assertion of the core failed.
    Panic,
    /// The new state of the node, and its messages ordered by hash.
    Outcome(Outcome, Vec<Hashed<Input>>),
}

impl TransitionCache {
    fn get_or_compute(&self, node: &Hashed<Node>, input: &Hashed<Input>, kind: &Kind) -> Arc<Reaction> {
        let key = (node.fingerprint(), input.fingerprint());
        let shard = &self.shards[(fingerprint(&key) % self.shards.len() as u64) as usize];
        if let Some(known) = shard.lock().expect("no thread panics while it holds the lock").get(&key) {
            return Arc::clone(known);
        }
        let reaction = match catch_unwind(AssertUnwindSafe(|| node.value().after(input.value(), kind))) {
            Ok(None) => Reaction::None,
            Ok(Some(outcome)) => {
                let mut sent: Vec<_> = outcome.sent.iter().cloned().map(Input::Message).map(Hashed::new).collect();
                sent.sort();
                Reaction::Outcome(outcome, sent)
            }
            Err(_) => Reaction::Panic,
        };
        let reaction = Arc::new(reaction);
        shard.lock().expect("no thread panics while it holds the lock").insert(key, Arc::clone(&reaction));
        reaction
    }
}
