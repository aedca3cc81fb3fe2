//! Runs the same schedules with this core and with TiKV's `raft` crate: elections, commands,
//! crashes, and links that are cut one by one. Both must have the same leaders, logs and commit
//! indexes after every step.
//!
//! Time does not advance in either implementation: the schedule decides which node campaigns and
//! when a heartbeat is sent, and pre-votes are always granted (`node` explains why that is safe).
//! Rejections that only report a newer term are left out, because the other implementation does not
//! send them. The membership does not change.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use outboard_raft::{
    Config, Entry, Envelope, HardState, Index, InitialState, LogAnswer, Membership, Message, NodeId, Payload, Raft,
    RoleKind,
};
use raft::eraftpb;
use raft::storage::MemStorage;
use raft::{RawNode, Storage};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

const SCHEDULES: u64 = 300;
const STEPS: usize = 60;

/// One step of a schedule. Nodes are numbered from 1.
#[derive(Copy, Clone, Debug)]
enum Step {
    Campaign(u64),
    /// Every node that considers itself the leader appends a command.
    Propose(u8),
    /// Cuts the link between two nodes in both directions.
    Cut(u64, u64),
    /// Cuts the link from the first node to the second.
    CutOneWay(u64, u64),
    Mend(u64, u64),
    MendAll,
    Restart(u64),
}

/// The observable state of a node: term, whether it leads, commit index and log.
#[derive(Clone, PartialEq, Debug)]
struct Seen {
    term: u64,
    leads: bool,
    commit: u64,
    log: Vec<(u64, Vec<u8>)>,
}

/// One of the two implementations.
trait Cluster {
    fn campaign(&mut self, id: u64);
    fn propose(&mut self, command: u8);
    fn restart(&mut self, id: u64);
    /// Makes every leader send heartbeats.
    fn heartbeat(&mut self);
    /// Delivers messages over links that are not cut until none is left, and drops the others.
    fn settle(&mut self, cut: &BTreeSet<(u64, u64)>);
    fn seen(&self) -> Vec<Seen>;
}

struct Ours {
    nodes: Vec<OurNode>,
    network: VecDeque<Envelope>,
}

struct OurNode {
    raft: Raft,
    hard_state: HardState,
    entries: Vec<Entry>,
    applied: Index,
}

impl OurNode {
    fn start(id: u64, count: u64, hard_state: HardState, entries: Vec<Entry>, applied: Index) -> OurNode {
        const NEVER: u32 = 1 << 30;
        let config = Config {
            election_timeout_ticks: NEVER,
            heartbeat_ticks: 1,
            stall_ticks_max: NEVER,
            seed: id,
            ..Config::default()
        };
        let voters = Membership::of_voters((1..=count).map(NodeId));
        let initial = InitialState::from_entries(NodeId(id), config, hard_state, voters, entries.clone());
        let raft = Raft::new(InitialState { applied, ..initial }).expect("the state is valid");
        OurNode { raft, hard_state, entries, applied }
    }
}

impl Ours {
    fn new(count: u64) -> Ours {
        let node = |id| OurNode::start(id, count, HardState::default(), Vec::new(), Index(0));
        Ours { nodes: (1..=count).map(node).collect(), network: VecDeque::new() }
    }

    /// Carries out all actions of the core that involve only this node.
    fn run_actions(&mut self, id: u64) {
        let node = &mut self.nodes[id as usize - 1];
        loop {
            let ready = node.raft.ready();
            if ready.is_empty() {
                return;
            }
            self.network.extend(ready.send);
            if let Some(batch) = ready.persist {
                node.hard_state = batch.hard_state.unwrap_or(node.hard_state);
                if let Some(first) = batch.entries.first() {
                    node.entries.truncate(first.index.0 as usize - 1);
                    node.entries.extend(batch.entries);
                }
                self.network.extend(batch.then_send);
                node.raft.on_persisted(batch.id);
            }
            if let Some(last) = ready.apply.last() {
                node.applied = last.index;
                node.raft.on_applied(last.index);
            }
            for request in ready.reads {
                let wanted = |entry: &&Entry| entry.index >= request.from && entry.index <= request.to;
                let entries = node.entries.iter().filter(wanted).cloned().collect();
                node.raft.on_log_read(LogAnswer { purpose: request.purpose, entries });
            }
        }
    }
}

impl Cluster for Ours {
    fn campaign(&mut self, id: u64) {
        let voters = self.nodes.len() as u64;
        let raft = &mut self.nodes[id as usize - 1].raft;
        raft.campaign();
        for from in (1..=voters).filter(|voter| *voter != id) {
            if raft.role() == RoleKind::PreCandidate {
                let message = Message::PreVoteReply { next_term: raft.term().next(), granted: true };
                raft.step(Envelope { from: NodeId(from), to: NodeId(id), term: raft.term(), message });
            }
        }
        self.run_actions(id);
    }

    fn propose(&mut self, command: u8) {
        for place in 0..self.nodes.len() {
            if self.nodes[place].raft.role() == RoleKind::Leader {
                self.nodes[place].raft.propose(Arc::from([command])).unwrap();
                self.run_actions(place as u64 + 1);
            }
        }
    }

    fn restart(&mut self, id: u64) {
        let count = self.nodes.len() as u64;
        let node = &mut self.nodes[id as usize - 1];
        *node = OurNode::start(id, count, node.hard_state, node.entries.clone(), node.applied);
    }

    fn heartbeat(&mut self) {
        for place in 0..self.nodes.len() {
            if self.nodes[place].raft.role() == RoleKind::Leader {
                self.nodes[place].raft.tick();
                self.run_actions(place as u64 + 1);
            }
        }
    }

    fn settle(&mut self, cut: &BTreeSet<(u64, u64)>) {
        while let Some(mut envelope) = self.network.pop_front() {
            let from = envelope.from.0;
            let to = envelope.to.0;
            let is_newer = envelope.term > self.nodes[to as usize - 1].raft.term();
            let is_rejection = matches!(envelope.message, Message::VoteReply { granted: false });
            if (is_rejection && is_newer) || is_optional(&envelope.message) {
                continue;
            }
            if let Message::Vote { transfer, .. } = &mut envelope.message {
                *transfer = true;
            }
            if !cut.contains(&(from, to)) {
                self.nodes[to as usize - 1].raft.step(envelope);
                self.run_actions(to);
            }
        }
    }

    fn seen(&self) -> Vec<Seen> {
        let bytes = |payload: &Payload| match payload {
            Payload::Command(command) => command.to_vec(),
            Payload::Noop => Vec::new(),
            Payload::Membership(_) => panic!("the schedules contain no membership change"),
        };
        let seen = |node: &OurNode| Seen {
            term: node.raft.term().0,
            leads: node.raft.role() == RoleKind::Leader,
            commit: node.raft.commit().0,
            log: node.entries.iter().map(|entry| (entry.term.0, bytes(&entry.payload))).collect(),
        };
        self.nodes.iter().map(seen).collect()
    }
}

/// Returns whether the message only improves availability.
fn is_optional(message: &Message) -> bool {
    matches!(message, Message::PreVote { .. } | Message::PreVoteReply { .. } | Message::StaleTerm)
}

struct Theirs {
    nodes: Vec<RawNode<MemStorage>>,
    network: VecDeque<eraftpb::Message>,
}

impl Theirs {
    fn new(count: u64) -> Theirs {
        let voters: Vec<u64> = (1..=count).collect();
        let storage = || MemStorage::new_with_conf_state((voters.clone(), Vec::new()));
        let nodes = (1..=count).map(|id| Theirs::start(id, storage(), 0)).collect();
        Theirs { nodes, network: VecDeque::new() }
    }

    fn start(id: u64, storage: MemStorage, applied: u64) -> RawNode<MemStorage> {
        const NEVER: usize = 1 << 30;
        let config = raft::Config {
            id,
            applied,
            election_tick: NEVER,
            heartbeat_tick: 1,
            max_inflight_msgs: 64,
            ..raft::Config::default()
        };
        RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!())).unwrap()
    }

    fn run_actions(&mut self, id: u64) {
        let node = &mut self.nodes[id as usize - 1];
        while node.has_ready() {
            let mut ready = node.ready();
            self.network.extend(ready.take_messages());
            let store = node.raft.raft_log.store.clone();
            assert!(ready.snapshot().is_empty(), "the schedules compact no log");
            store.wl().append(ready.entries()).unwrap();
            if let Some(hard_state) = ready.hs() {
                store.wl().set_hardstate(hard_state.clone());
            }
            self.network.extend(ready.take_persisted_messages());
            let mut light = node.advance(ready);
            if let Some(commit) = light.commit_index() {
                store.wl().mut_hard_state().set_commit(commit);
            }
            self.network.extend(light.take_messages());
            node.advance_apply();
        }
    }

    fn leads(node: &RawNode<MemStorage>) -> bool {
        node.raft.state == raft::StateRole::Leader
    }
}

impl Cluster for Theirs {
    fn campaign(&mut self, id: u64) {
        self.nodes[id as usize - 1].campaign().unwrap();
        self.run_actions(id);
    }

    fn propose(&mut self, command: u8) {
        for place in 0..self.nodes.len() {
            if Theirs::leads(&self.nodes[place]) {
                self.nodes[place].propose(Vec::new(), vec![command]).unwrap();
                self.run_actions(place as u64 + 1);
            }
        }
    }

    fn restart(&mut self, id: u64) {
        let node = &mut self.nodes[id as usize - 1];
        let store = node.raft.raft_log.store.clone();
        *node = Theirs::start(id, store, node.raft.raft_log.applied);
    }

    fn heartbeat(&mut self) {
        for place in 0..self.nodes.len() {
            if Theirs::leads(&self.nodes[place]) {
                self.nodes[place].tick();
                self.run_actions(place as u64 + 1);
            }
        }
    }

    fn settle(&mut self, cut: &BTreeSet<(u64, u64)>) {
        while let Some(message) = self.network.pop_front() {
            let to = message.to;
            if !cut.contains(&(message.from, to)) {
                self.nodes[to as usize - 1].step(message).unwrap();
                self.run_actions(to);
            }
        }
    }

    fn seen(&self) -> Vec<Seen> {
        let log = |node: &RawNode<MemStorage>| {
            let store = &node.raft.raft_log.store;
            let first = store.first_index().unwrap();
            let last = store.last_index().unwrap();
            assert_eq!(first, 1, "the schedules compact no log");
            if last < first {
                return Vec::new();
            }
            let entries = store.entries(first, last + 1, None, raft::GetEntriesContext::empty(false)).unwrap();
            entries.into_iter().map(|entry| (entry.term, entry.data.to_vec())).collect()
        };
        let seen = |node: &RawNode<MemStorage>| Seen {
            term: node.raft.term,
            leads: Theirs::leads(node),
            commit: node.raft.raft_log.committed,
            log: log(node),
        };
        self.nodes.iter().map(seen).collect()
    }
}

/// A small random number generator that gives the same schedules in every run.
struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }
}

/// Creates a schedule; with `one_way`, the links are cut in one direction only.
fn schedule(seed: u64, one_way: bool) -> (u64, Vec<Step>) {
    let mut random = Random(seed);
    random.below(2);
    let count = 3 + 2 * random.below(2);
    let step = |random: &mut Random, number: usize| {
        let one = 1 + random.below(count);
        let other = 1 + random.below(count);
        match random.below(20) {
            0..=3 => Step::Campaign(one),
            4..=10 => Step::Propose(number as u8),
            11..=12 if one_way => Step::CutOneWay(one, other),
            11..=14 => Step::Cut(one, other),
            15..=16 => Step::Mend(one, other),
            17 => Step::MendAll,
            18.. => Step::Restart(one),
        }
    };
    (count, (0..STEPS).map(|number| step(&mut random, number)).collect())
}

/// Returns the state after every step. Four heartbeats follow each step, so that lost messages are
/// detected.
fn play(cluster: &mut dyn Cluster, steps: &[Step]) -> Vec<Vec<Seen>> {
    let mut cut = BTreeSet::new();
    let mut states = Vec::new();
    for step in steps {
        match *step {
            Step::Campaign(id) => {
                let leads = cluster.seen()[id as usize - 1].leads;
                if !leads {
                    cluster.campaign(id);
                }
            }
            Step::Propose(command) => cluster.propose(command),
            Step::Cut(one, other) => cut.extend([(one, other), (other, one)]),
            Step::CutOneWay(one, other) => drop(cut.insert((one, other))),
            Step::Mend(one, other) => cut.retain(|link| *link != (one, other) && *link != (other, one)),
            Step::MendAll => cut.clear(),
            Step::Restart(id) => cluster.restart(id),
        }
        cluster.settle(&cut);
        for _ in 0..4 {
            cluster.heartbeat();
            cluster.settle(&cut);
        }
        states.push(cluster.seen());
    }
    states
}

/// Removes the commit indexes of followers. They may differ when only responses are lost, because
/// the two implementations send the commit index to such a follower in different messages.
fn without_follower_commits(seen: &[Seen]) -> Vec<Seen> {
    let commit = |seen: &Seen| if seen.leads { seen.commit } else { 0 };
    seen.iter().map(|seen| Seen { commit: commit(seen), ..seen.clone() }).collect()
}

#[test]
fn random_schedules_have_the_same_leaders_logs_and_commits_in_both_implementations() {
    let mut elections = 0;
    let mut committed = 0;
    let mut overwritten = 0;
    for seed in 0..SCHEDULES {
        let (count, steps) = schedule(seed, false);
        let ours = play(&mut Ours::new(count), &steps);
        let theirs = play(&mut Theirs::new(count), &steps);
        for (number, (ours, theirs)) in ours.iter().zip(&theirs).enumerate() {
            assert_eq!(ours, theirs, "seed {seed}, after step {number} of {:?}", &steps[..=number]);
        }
        let last = &ours[STEPS - 1];
        elections += last.iter().flat_map(|seen| seen.log.iter().map(|(term, _)| *term)).collect::<BTreeSet<_>>().len();
        committed += last.iter().map(|seen| seen.commit).max().unwrap_or(0);
        let shrinks = |pair: &[Vec<Seen>]| {
            let kept = |(before, after): (&Seen, &Seen)| after.log.starts_with(&before.log);
            !pair[0].iter().zip(&pair[1]).all(kept)
        };
        overwritten += ours.windows(2).filter(|pair| shrinks(pair)).count();
    }
    // Ensures that the schedules are eventful enough for a meaningful comparison.
    let busy = elections > 1_000 && committed > 3_000 && overwritten > 50;
    assert!(busy, "too few events: {elections} terms, {committed} committed entries, {overwritten} overwritten logs");
}

#[test]
fn one_way_links_lead_to_the_same_logs_and_leader_commits_in_both_implementations() {
    for seed in 0..SCHEDULES {
        let (count, steps) = schedule(seed, true);
        let ours = play(&mut Ours::new(count), &steps);
        let theirs = play(&mut Theirs::new(count), &steps);
        for (number, (ours, theirs)) in ours.iter().zip(&theirs).enumerate() {
            let ours = without_follower_commits(ours);
            let theirs = without_follower_commits(theirs);
            assert_eq!(ours, theirs, "seed {seed}, after step {number} of {:?}", &steps[..=number]);
        }
    }
}
