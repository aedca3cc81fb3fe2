//! Runs Raft and the read lease alone, under faults that aim at early elections. The simulator has
//! the whole node, but it meets these races far less often.

use super::*;
use crate::settings::HEARTBEAT_TICKS;
use outboard_raft::{
    Config, Entry, HardState, InitialState, Membership, MembershipChange, MembershipStep, Position, ReadId, SplitMix64,
    Suspension, Term,
};
use outboard_wire::level::Feature;

const STEP_US: u64 = 5_000;
const TICK_US: u64 = 50_000;

enum Packet {
    Raft(Envelope),
    Lease(LeaseMessage),
}

struct Node {
    raft: Raft,
    lease: ReadLease,
    hard_state: HardState,
    log: Vec<Entry>,
    now_us: u64,
    /// The speed of the clock, in percent of real time.
    pace: u64,
    next_tick_us: u64,
    /// The real time until which the process is paused.
    paused_until_us: u64,
}

struct Cluster {
    seed: u64,
    random: SplitMix64,
    first_members: Membership,
    nodes: BTreeMap<NodeId, Node>,
    now_us: u64,
    /// The time of arrival, the sender, the receiver and the content of each packet.
    packets: Vec<(u64, NodeId, NodeId, Packet)>,
    /// Until when the packets from one node to another are held up.
    blocked_until_us: BTreeMap<(NodeId, NodeId), u64>,
    /// The highest commit index of any node, now and at the start of each read.
    commit: Index,
    reads: Vec<Index>,
    /// The latest term that has had a leader.
    led: Term,
    lease_confirmations: u64,
}

fn start(id: NodeId, members: &Membership, hard_state: HardState, log: &[Entry], random: &mut SplitMix64) -> Raft {
    let election_timeout_ticks = [6, 6, 12, 20][random.below(4) as usize];
    let config =
        Config { election_timeout_ticks, heartbeat_ticks: HEARTBEAT_TICKS, seed: random.number(), ..Config::default() };
    Raft::new(InitialState::from_entries(id, config, hard_state, members.clone(), log.to_vec())).expect("a valid state")
}

impl Cluster {
    fn new(seed: u64) -> Cluster {
        let mut random = SplitMix64::new(seed);
        let count = [2, 3, 3, 5][random.below(4) as usize];
        let first_members = Membership::of_voters((1..=count).map(NodeId));
        let node = |id| Node {
            raft: start(id, &first_members, HardState::default(), &[], &mut random),
            lease: ReadLease::new(LeaseSetting::On, Feature::ReadLease.level(), 0),
            hard_state: HardState::default(),
            log: Vec::new(),
            now_us: 0,
            pace: [100, 133][random.below(2) as usize],
            next_tick_us: random.below(TICK_US),
            paused_until_us: 0,
        };
        let nodes = first_members.voters.iter().copied().zip(first_members.voters.iter().copied().map(node)).collect();
        Cluster {
            seed,
            random,
            first_members,
            nodes,
            now_us: 0,
            packets: Vec::new(),
            blocked_until_us: BTreeMap::new(),
            commit: Index(0),
            reads: Vec::new(),
            led: Term(0),
            lease_confirmations: 0,
        }
    }

    fn run(&mut self, lasts_us: u64) {
        for _ in 0..lasts_us / STEP_US {
            self.now_us += STEP_US;
            self.nodes.values_mut().for_each(|node| node.now_us += STEP_US * node.pace / 100);
            self.first_members.voters.clone().into_iter().for_each(|id| self.turn(id));
            for (id, node) in self.nodes.iter().filter(|(_, node)| node.raft.term() < self.led) {
                assert!(!node.lease.is_valid(&node.raft, node.now_us), "seed {}: {id} has a stale lease", self.seed);
            }
        }
    }

    /// One turn of the event loop of a node, which may get a read or a write.
    fn turn(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).expect("a node");
        if self.now_us < node.paused_until_us {
            return;
        }
        let mut out = Vec::new();
        if node.now_us >= node.next_tick_us {
            node.next_tick_us = node.now_us + TICK_US;
            node.raft.tick();
        }
        for (_, from, _, packet) in self.packets.extract_if(.., |(at_us, _, to, _)| *to == id && *at_us <= self.now_us)
        {
            match packet {
                Packet::Raft(envelope) => node.lease.step(&mut node.raft, envelope, node.now_us),
                Packet::Lease(message) => out.extend(node.lease.on_message(&node.raft, from, message, node.now_us)),
            }
        }
        match self.random.below(30) {
            0 => _ = node.raft.propose([].into()),
            1..=3 if node.raft.read_local(ReadId(self.reads.len() as u64)).is_ok() => self.reads.push(self.commit),
            _ => {}
        }
        loop {
            self.lease_confirmations += u64::from(node.lease.advance(&mut node.raft, node.now_us, &mut out));
            let ready = node.raft.ready();
            if ready.is_empty() {
                break;
            }
            let renewal = node.lease.renew(&node.raft, &ready.send, node.now_us);
            out.extend(ready.send.into_iter().map(Action::Send).chain(renewal));
            if let Some(batch) = ready.persist {
                node.hard_state = batch.hard_state.unwrap_or(node.hard_state);
                node.log.truncate(batch.entries.first().map_or(usize::MAX, |first| first.index.0 as usize - 1));
                node.log.extend(batch.entries);
                out.extend(batch.then_send.into_iter().map(Action::Send));
                node.raft.on_persisted(batch.id);
            }
            ready.apply.last().into_iter().for_each(|last| node.raft.on_applied(last.index));
            for barrier in ready.barriers {
                let is_fresh = barrier.ids.iter().all(|read| self.reads[read.0 as usize] <= barrier.index);
                assert!(is_fresh, "seed {}: {id} serves a stale read", self.seed);
            }
        }
        self.commit = self.commit.max(node.raft.commit());
        if node.raft.role() == RoleKind::Leader {
            self.led = self.led.max(node.raft.term());
        }
        out.into_iter().for_each(|action| self.send(id, action));
    }

    fn send(&mut self, from: NodeId, action: Action) {
        let (to, packet) = if let Action::Send(envelope) = action {
            (envelope.to, Packet::Raft(envelope))
        } else if let Action::SendPeer { to, message: PeerMessage::ReadLease(message) } = action {
            (to, Packet::Lease(message))
        } else {
            unreachable!("the lease only sends its own messages")
        };
        // The messages of a transfer are often late, and any other sometimes.
        let is_of_transfer = matches!(
            packet,
            Packet::Raft(Envelope { message: Message::TimeoutNow, .. }) | Packet::Lease(LeaseMessage::Release(_))
        );
        let is_late = self.random.below(if is_of_transfer { 2 } else { 10 }) == 0;
        let leaves_us = self.blocked_until_us.get(&(from, to)).map_or(0, |until_us| *until_us).max(self.now_us);
        self.packets.push((leaves_us + if is_late { self.random.below(300_000) } else { 0 }, from, to, packet));
    }

    fn leader(&self) -> Option<NodeId> {
        let leads = |raft: &&Raft| raft.role() == RoleKind::Leader && raft.term() == self.led;
        self.nodes.values().map(|node| &node.raft).find(leads).map(Raft::id)
    }

    fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a node")
    }

    /// Restarts a node with another election timeout, and sometimes with the lease turned off.
    fn restart(&mut self, id: NodeId) {
        let node = self.nodes.get_mut(&id).expect("a node");
        let setting = LeaseSetting::new(self.random.below(3) > 0, true);
        node.raft = start(id, &self.first_members, node.hard_state, &node.log, &mut self.random);
        (node.lease, node.now_us, node.next_tick_us) = (ReadLease::new(setting, Feature::ReadLease.level(), 0), 0, 0);
    }

    /// Disturbs the leader, and then lets the other nodes try to replace it as early as they can.
    fn disturb(&mut self, leader: NodeId) {
        let others: Vec<NodeId> = self.nodes.keys().copied().filter(|id| *id != leader).collect();
        let other = others[self.random.below(others.len() as u64) as usize];
        if self.random.below(2) == 0 {
            // These nodes will have no promise to keep.
            for &id in &others {
                let until_us = self.now_us + self.random.below(2) * 700_000;
                self.blocked_until_us.insert((leader, id), until_us);
            }
            self.run(300_000);
        }
        match self.random.below(5) {
            0 | 1 => {
                // Raft refuses a learner.
                _ = self.node(leader).raft.transfer(Some(other));
                let lasts_us = self.random.below(30_000);
                self.run(lasts_us);
                _ = self.node(leader).raft.transfer(Some(leader));
                if self.random.below(2) == 0 {
                    // The leader gets a new lease without the target, which may still campaign.
                    self.blocked_until_us.insert((leader, other), self.now_us + 300_000);
                    self.run(300_000);
                }
            }
            2 => {
                let id = if self.random.below(2) == 0 { leader } else { other };
                let raft = &mut self.node(leader).raft;
                let is_voter = raft.membership().is_voter(id);
                let step = if is_voter { MembershipStep::Demote(id) } else { MembershipStep::Promote(id) };
                // Raft refuses a change while another one is under way.
                _ = raft.force_membership(MembershipChange { steps: vec![step] });
            }
            _ => {}
        }
        let lasts_us = [STEP_US, self.random.below(150_000)][self.random.below(2) as usize];
        self.run(lasts_us);
        let until_us = self.now_us + self.random.below(600_000);
        if self.random.below(4) == 0 {
            self.node(leader).paused_until_us = until_us;
        }
        for &id in &others {
            if self.random.below(5) > 0 {
                self.blocked_until_us.extend([((leader, id), until_us), ((id, leader), until_us)]);
            }
            if self.random.below(3) == 0 {
                self.restart(id);
            }
        }
        while self.now_us < until_us {
            for &id in &others {
                let raft = &mut self.nodes.get_mut(&id).expect("a node").raft;
                raft.on_peer_stopped(leader);
                if id == other && raft.role() == RoleKind::Follower && raft.leader().is_none_or(|it| it == leader) {
                    raft.campaign();
                }
            }
            self.run(2 * STEP_US);
        }
    }
}

#[test]
fn no_read_is_stale_and_no_lease_outlasts_an_election_while_clocks_drift_within_the_margin() {
    let (mut confirmations, mut terms) = (0, 0);
    for seed in 0..100 {
        let mut cluster = Cluster::new(seed);
        for _ in 0..20 {
            let lasts_us = 100_000 + cluster.random.below(400_000);
            cluster.run(lasts_us);
            cluster.leader().into_iter().for_each(|leader| cluster.disturb(leader));
        }
        confirmations += cluster.lease_confirmations;
        terms += cluster.led.0;
    }
    assert!(confirmations > 3_000 && terms > 300, "too few events: {confirmations} confirmations, {terms} terms");
}

/// Whether a voter in term 5 answers a request of this term.
fn promises(lease: &mut ReadLease, term: u64, suspended: Option<Suspension>) -> bool {
    let (members, hard_state) = (Membership::of_voters([1, 2, 3].map(NodeId)), HardState { term: Term(5), vote: None });
    let state = InitialState::from_entries(NodeId(1), Config::default(), hard_state, members, Vec::new());
    let raft = Raft::new(InitialState { suspended, ..state }).expect("a valid state");
    lease.on_message(&raft, NodeId(2), LeaseMessage::Ask(LeaseStamp { term, asked_us: 0 }), 0).is_some()
}

#[test]
fn a_node_promises_only_with_the_lease_on_in_its_own_term_and_with_all_its_data() {
    let lease = |setting| ReadLease::new(setting, Feature::ReadLease.level(), 0);
    assert!(promises(&mut lease(LeaseSetting::On), 5, None));
    assert!(!promises(&mut lease(LeaseSetting::NeverOn), 5, None));
    assert!(!promises(&mut lease(LeaseSetting::On), 4, None));
    let loss = Suspension { loss_id: 1, last_durable: None, needs_snapshot: false };
    assert!(!promises(&mut lease(LeaseSetting::On), 5, Some(loss)));
}

#[test]
fn a_node_promises_only_when_an_older_binary_cannot_start_on_its_tables() {
    let mut lease = ReadLease::new(LeaseSetting::On, Feature::ReadLease.level() - 1, 0);
    assert!(!lease.on_format_level(Feature::ReadLease.level() - 1, Index(3)));
    lease.on_tables_durable(Index(6));
    assert!(!promises(&mut lease, 5, None));
    assert!(lease.on_format_level(Feature::ReadLease.level(), Index(7)));
    assert!(!promises(&mut lease, 5, None));
    lease.on_tables_durable(Index(7));
    assert!(promises(&mut lease, 5, None));
}

/// A cluster of two whose leader has a lease, with the stamp of its last request.
fn leased() -> (Cluster, NodeId, LeaseStamp) {
    let mut cluster = (0..).map(Cluster::new).find(|cluster| cluster.nodes.len() == 2).expect("a seed");
    loop {
        cluster.run(TICK_US);
        let Some(leader) = cluster.leader() else { continue };
        let Node { raft, lease, now_us, .. } = cluster.node(leader);
        if let Some(last) = lease.lease.as_ref().map(|it| it.last).filter(|_| lease.is_valid(raft, *now_us)) {
            return (cluster, leader, last);
        }
    }
}

#[test]
fn a_promise_that_arrives_after_its_release_gives_no_lease() {
    let (mut cluster, leader, released) = leased();
    let follower = NodeId(3 - leader.0);
    let Node { raft, lease, .. } = cluster.node(leader);
    let now_us = released.asked_us + ASK_PAUSE_US;
    raft.transfer(Some(follower)).expect("a voter");
    lease.advance(raft, now_us, &mut Vec::new());
    raft.transfer(Some(leader)).expect("a leader can end its transfer");
    let message = Message::Heartbeat { commit: Index(0), read_round: 0 };
    lease.renew(raft, &[Envelope { from: leader, to: follower, term: raft.term(), message }], now_us);
    for (stamp, is_valid) in [(released, false), (LeaseStamp { asked_us: now_us, ..released }, true)] {
        lease.on_message(raft, follower, LeaseMessage::Promise(stamp), now_us);
        assert_eq!(lease.is_valid(raft, now_us), is_valid);
    }
}

#[test]
fn a_late_release_does_not_end_a_newer_promise() {
    let (mut cluster, leader, old) = leased();
    let Node { raft, lease, now_us, .. } = cluster.node(NodeId(3 - leader.0));
    let new = LeaseStamp { asked_us: old.asked_us + ASK_PAUSE_US, ..old };
    for message in [LeaseMessage::Ask(new), LeaseMessage::Ask(old), LeaseMessage::Release(old)] {
        lease.on_message(raft, leader, message, *now_us);
    }
    assert!(lease.is_bound(*now_us));
    lease.on_message(raft, leader, LeaseMessage::Release(new), *now_us);
    assert!(!lease.is_bound(*now_us));
}

#[test]
fn a_held_request_gets_the_vote_before_a_later_one_unless_it_has_waited_for_many_promises() {
    // Heartbeats end at this time, and the second request arrives as the last promise ends.
    for (asks_until_us, winner) in [(0, 3), (100_000, 3), (10 * PROMISE_US, 2)] {
        let (members, hard_state) = (Membership::of_voters((1..=5).map(NodeId)), HardState::default());
        let mut raft = start(NodeId(1), &members, hard_state, &[], &mut SplitMix64::new(0));
        let mut lease = ReadLease::new(LeaseSetting::On, Feature::ReadLease.level(), 0);
        let message = Message::Vote { last: Position::default(), transfer: false };
        let request = |from| Envelope { from: NodeId(from), to: NodeId(1), term: Term(1), message: message.clone() };
        lease.step(&mut raft, request(3), 1);
        for asked_us in (0..=asks_until_us).step_by(100_000) {
            lease.on_message(&raft, NodeId(5), LeaseMessage::Ask(LeaseStamp { term: 0, asked_us }), asked_us + 1);
            lease.advance(&mut raft, asked_us + 1, &mut Vec::new());
        }
        lease.step(&mut raft, request(2), asks_until_us + 1 + PROMISE_US);
        let vote = raft.ready().persist.and_then(|batch| batch.hard_state?.vote);
        assert_eq!(vote, Some(NodeId(winner)), "with heartbeats until {asks_until_us}");
    }
}
