//! A stepped cluster that begins with one voter and grows, and whose nodes can return from copies of
//! their disks. Nodes have their ids here, which begin at 1.

use crate::stepped::harness::{command, command_with, ok};
use outboard_node::stepped::{CALL_WAIT, Now, Settings, SteppedNode, Waiting};
use outboard_node::{Halt, HaltKind};
use outboard_raft::{Config, NodeId, Payload, RoleKind};
use outboard_sandbox::{Component, Sandbox};
use outboard_sim::store::SimStore;
use outboard_store::{Store, View};
use outboard_wal::MemDisk;
use outboard_wire::access::{AccessCommand, Enrolled, Enrolment, MemberChange, NodeRole, TokenPurpose, TokenSpec};
use outboard_wire::client::{AdminRequest, Consistency, Owner, Request, RequestBody, Response, UpdateRequest};
use outboard_wire::lineage::Sightings;
use outboard_wire::peer::PeerMessage;
use outboard_wire::standby::Rejoining;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tempfile::TempDir;

/// The size of a log that no test reaches, in bytes.
pub(crate) const LONG_LOG_BYTES: u64 = 1 << 20;
/// The ticks after a start until the other members call: one second, the longest that it takes.
const CALL_TICKS: u64 = 20;
/// Maximum number of ticks to wait for something; no test needs nearly as many.
const TICKS_MAX: u32 = 600;

static ENGINE: LazyLock<(Sandbox, Arc<Component>)> = LazyLock::new(|| {
    let sandbox = outboard_test_engines::sandbox();
    let engine = outboard_test_engines::admit(&sandbox, outboard_embedded::KV_BASIC).expect("an engine");
    (sandbox, engine)
});

/// The data directory of a node.
pub(crate) struct Disks {
    log: MemDisk,
    tables: Arc<SimStore>,
    sightings: Sightings,
    begun: bool,
    lacks_tables: bool,
}

pub(crate) struct GrowingCluster {
    disks: BTreeMap<u64, Disks>,
    running: BTreeMap<u64, SteppedNode>,
    /// The tick from which each node is called.
    called_from: BTreeMap<u64, u64>,
    connections: BTreeSet<(u64, u64)>,
    ticks: u64,
    /// Nodes that reach each other, but none of the others.
    pub(crate) cut_off: BTreeSet<u64>,
    /// A node that reaches both sides.
    pub(crate) bridge: Option<u64>,
    /// Selects the messages that the network loses.
    pub(crate) loses: fn(&PeerMessage) -> bool,
    /// How far the wall clock of a node is ahead when it gives up its data, in milliseconds.
    pub(crate) wall_ahead_ms: u64,
    /// Nodes that have connections to the others, but whose frames from the others are lost.
    pub(crate) deaf: BTreeSet<u64>,
    /// Whether the tables become durable at every tick, or only when their node asks for that.
    pub(crate) persists_always: bool,
    /// Logs are compacted when they exceed this size, in bytes.
    pub(crate) log_keep_bytes: u64,
    /// Nodes that have led since they last returned from a copy.
    pub(crate) have_led: BTreeSet<u64>,
    /// Nodes that have given up their data, in this order.
    pub(crate) rejoined: Vec<(u64, Rejoining)>,
    /// Nodes that have stopped because another history prevails.
    pub(crate) fenced: BTreeSet<u64>,
    /// Nodes that may find their state wrong. No other one does.
    pub(crate) may_diverge: BTreeSet<u64>,
    /// Nodes that have given up their tables for that reason.
    pub(crate) diverged: BTreeSet<u64>,
    /// Whether a node restarts between the installation of a snapshot and the reset of its log.
    pub(crate) restarts_after_snapshot: bool,
    /// The tables that nodes have saved before they were replaced.
    saved_tables: Vec<(u64, Arc<dyn View>)>,
    /// Has a folder for the real files of each node.
    folder: TempDir,
}

impl GrowingCluster {
    /// A cluster whose only voter is n1.
    pub(crate) fn new() -> GrowingCluster {
        GrowingCluster::keeping(LONG_LOG_BYTES)
    }

    /// The same, with logs that are compacted when they exceed this size.
    pub(crate) fn keeping(log_keep_bytes: u64) -> GrowingCluster {
        let mut cluster = GrowingCluster {
            disks: BTreeMap::new(),
            running: BTreeMap::new(),
            called_from: BTreeMap::new(),
            connections: BTreeSet::new(),
            ticks: 0,
            cut_off: BTreeSet::new(),
            bridge: None,
            loses: |_| false,
            wall_ahead_ms: 0,
            deaf: BTreeSet::new(),
            persists_always: true,
            log_keep_bytes,
            have_led: BTreeSet::new(),
            rejoined: Vec::new(),
            fenced: BTreeSet::new(),
            may_diverge: BTreeSet::new(),
            diverged: BTreeSet::new(),
            restarts_after_snapshot: false,
            saved_tables: Vec::new(),
            folder: tempfile::tempdir().expect("a directory"),
        };
        cluster.start(1);
        cluster.set(1, "first", "1");
        cluster
    }

    pub(crate) fn node(&self, id: u64) -> &SteppedNode {
        &self.running[&id]
    }

    fn now(&self) -> Now {
        Now { wall_ms: self.ticks * 50, mono_us: self.ticks * 50_000 }
    }

    fn settings(&self, id: u64) -> Settings {
        let Disks { begun, lacks_tables, .. } = self.disks[&id];
        Settings {
            begun,
            sightings: self.disks[&id].sightings.clone(),
            dir: Some(self.folder.path().join(id.to_string())),
            diverged: lacks_tables,
            call_wait: if begun { CALL_WAIT } else { Duration::ZERO },
            log_keep_bytes: self.log_keep_bytes,
            // A new node gets the log in many parts, as it does with a long one.
            limits: |config| Config { append_bytes_max: 200, ..config },
            ..Settings::new(id, 1, &ENGINE.0, &ENGINE.1)
        }
    }

    /// Starts a node, for the first time or again.
    pub(crate) fn start(&mut self, id: u64) {
        self.stop(id);
        let tables = || Arc::new(SimStore::new(None));
        let empty = || Disks {
            log: MemDisk::new(),
            tables: tables(),
            sightings: Sightings::default(),
            begun: false,
            lacks_tables: false,
        };
        let disks = self.disks.entry(id).or_insert_with(empty);
        let (log, tables, begun) = (Box::new(disks.log.clone()), disks.tables.clone(), disks.begun);

        let node = SteppedNode::open(self.settings(id), log, tables, self.now()).expect("sound disks");
        self.running.insert(id, node);
        self.called_from.insert(id, self.ticks + if begun { CALL_TICKS } else { 0 });
        self.disks.entry(id).and_modify(|disks| disks.begun = true);
    }

    pub(crate) fn stop(&mut self, id: u64) {
        self.running.remove(&id);
        self.connect();
    }

    /// Stops a node, which loses what is not durable in its tables.
    pub(crate) fn kill(&mut self, id: u64) {
        self.stop(id);
        self.disks.entry(id).and_modify(|disks| disks.tables = Arc::new(disks.tables.after_kill()));
    }

    pub(crate) fn runs(&self, id: u64) -> bool {
        self.running.contains_key(&id)
    }

    /// Whether a command in the log of a node contains these bytes.
    pub(crate) fn log_has(&mut self, id: u64, bytes: &[u8]) -> bool {
        let node = self.running.get_mut(&id).expect("the node runs");
        let entries = node.log_entries().expect("readable");
        entries.iter().any(|entry| match &entry.payload {
            Payload::Command(command) => command.windows(bytes.len()).any(|part| part == bytes),
            Payload::Noop | Payload::Membership(_) => false,
        })
    }

    /// Whether a node has saved a write with this word when its log gave it up.
    pub(crate) fn has_saved(&self, id: u64, word: &str) -> bool {
        let files = fs::read_dir(self.folder.path().join(format!("{id}/replaced"))).into_iter().flatten();
        let mut texts = files.map(|file| fs::read_to_string(file.expect("readable").path()).expect("readable"));
        texts.any(|text| text.contains(&format!(r#"{{"utf8":"{word}"}}"#)))
    }

    /// Whether a node has saved tables that have a key with this word.
    pub(crate) fn has_saved_tables(&self, id: u64, word: &str) -> bool {
        let mut saved = self.saved_tables.iter().filter(|(node, _)| *node == id);
        saved.any(|(_, tables)| {
            let mut records = tables.clone().records().map(|record| record.expect("readable"));
            records.any(|(_, key, _)| key.windows(word.len()).any(|part| part == word.as_bytes()))
        })
    }

    /// Returns a copy of the disks of a node.
    pub(crate) fn copy(&self, id: u64) -> Disks {
        let disks = &self.disks[&id];
        disks.tables.persist().expect("nothing fails");
        Disks {
            log: disks.log.fork(),
            tables: Arc::new(disks.tables.after_kill()),
            sightings: disks.sightings.clone(),
            ..*disks
        }
    }

    /// Starts a node from a copy, in place of its disks.
    pub(crate) fn restore(&mut self, id: u64, copy: Disks) {
        self.stop(id);
        self.have_led.remove(&id);
        self.disks.insert(id, copy);
        self.start(id);
    }

    /// Returns a node from a snapshot with its memory. That is the node of a twin, a cluster which has had the
    /// same history and has stood still since.
    pub(crate) fn restore_with_memory(&mut self, id: u64, twin: &mut GrowingCluster) {
        self.stop(id);
        self.disks.extend(twin.disks.remove_entry(&id));
        self.running.extend(twin.running.remove_entry(&id));
    }

    /// Suspends the process of a node, which notices nothing of that.
    pub(crate) fn freeze(&mut self, id: u64) -> SteppedNode {
        let node = self.running.remove(&id).expect("the node runs");
        self.connect();
        node
    }

    pub(crate) fn thaw(&mut self, id: u64, node: SteppedNode) {
        self.running.insert(id, node);
    }

    /// Enrols a node, but does not start it. Returns its id.
    pub(crate) fn enrol(&mut self, through: u64, role: NodeRole) -> u64 {
        let token = self.node(through).directory_nodes().map(|node| node.0).max().unwrap_or_default();
        let purpose = TokenPurpose::Node(role);
        let spec = TokenSpec { id: token, verifier: [1; 32], purpose, ttl_ms: 3_600_000, uses: 1 };
        let access = |command| RequestBody::Update(UpdateRequest::Access(command));
        assert_eq!(self.submit(through, access(AccessCommand::TokenCreate(spec))), Response::Done);

        let enrolment = Enrolment { token, key: [token as u8; 32], name: String::new(), address: format!("h:{token}") };
        let enrolled = self.submit(through, access(AccessCommand::Enrol(enrolment)));
        let Response::Enrolled(Enrolled::Node { node, .. }) = enrolled else { panic!("not enrolled: {enrolled:?}") };
        node
    }

    /// Adds nodes through n1, and waits until each has its role and the data.
    pub(crate) fn grow(&mut self, count: usize, role: NodeRole) {
        for _ in 0..count {
            let id = self.enrol(1, role);
            self.start(id);
            self.until("the new member", |cluster| {
                let membership = cluster.node(id).raft().membership();
                let nodes = if role == NodeRole::Voter { &membership.voters } else { &membership.learners };
                nodes.contains(&NodeId(id))
            });
            self.until_equal_states();
        }
    }

    pub(crate) fn change(&mut self, through: u64, change: MemberChange) {
        let request = AdminRequest::MemberChange { change, forced: false, dry_run: false };
        assert_eq!(self.submit(through, RequestBody::Admin(request)), Response::Done);
        self.until_equal_states();
    }

    pub(crate) fn transfer(&mut self, from: u64, to: u64) {
        let response = self.submit(from, RequestBody::Admin(AdminRequest::LeaderTransfer { to: Some(to) }));
        assert!(matches!(response, Response::Transferred { .. }), "{response:?}");
    }

    /// Lets a message arrive, whatever the state of the connection.
    pub(crate) fn deliver(&mut self, from: u64, to: u64, message: &PeerMessage) {
        let now = self.now();
        assert!(self.running.get_mut(&to).is_some_and(|node| node.on_frame(NodeId(from), &message.encode(), now)));
    }

    /// Advances the clocks of all nodes by one tick, and runs all resulting steps.
    pub(crate) fn tick(&mut self) {
        self.ticks += 1;
        self.connect();

        let now = self.now();
        for node in self.running.values_mut() {
            node.tick(now);
            if self.persists_always {
                node.persist().expect("nothing fails");
            }
        }
        self.settle();
    }

    fn settle(&mut self) {
        loop {
            let ids: Vec<u64> = self.running.keys().copied().collect();
            if ids.into_iter().filter(|id| self.step(*id)).count() == 0 {
                return;
            }
        }
    }

    /// Opens and closes connections. A node also calls back a peer that it has never heard of.
    fn connect(&mut self) {
        let now = self.now();
        let called = || self.running.keys().copied().filter(|id| self.called_from[id] <= self.ticks);
        let pairs = called().flat_map(|one| called().map(move |other| (one, other)));
        let is_open = |(one, other): &(u64, u64)| {
            self.cut_off.contains(one) == self.cut_off.contains(other)
                || [Some(*one), Some(*other)].contains(&self.bridge)
        };
        let connections: BTreeSet<(u64, u64)> = pairs.filter(|(one, other)| one != other).filter(is_open).collect();

        for pair @ (id, peer) in self.connections.symmetric_difference(&connections) {
            match self.running.get_mut(id) {
                Some(node) if connections.contains(pair) => node.on_peer_up(NodeId(*peer), now),
                Some(node) => node.on_peer_down(NodeId(*peer), now),
                None => {}
            }
        }
        self.connections = connections;
    }

    /// Lets a node do its work, and delivers its frames. Returns whether it had any.
    fn step(&mut self, id: u64) -> bool {
        let now = self.now();
        let Some(node) = self.running.get_mut(&id) else { return false };
        let output = match node.flush(now) {
            Ok(output) => output,
            Err(halt) => {
                self.on_halt(id, &halt);
                return true;
            }
        };
        if node.raft().role() == RoleKind::Leader {
            self.have_led.insert(id);
        }
        let has_saved_tables = output.saved_tables.is_some();
        self.saved_tables.extend(output.saved_tables.map(|tables| (id, tables)));
        if let Some(found) = output.diverged {
            assert!(self.may_diverge.contains(&id), "n{id} discards its tables: {found:?}");
            self.diverged.insert(id);
            self.start_without_tables(id);
            return true;
        }
        if let Some(sightings) = output.sightings {
            self.disks.entry(id).and_modify(|disks| disks.sightings = sightings);
        }
        if output.wants_persist {
            node.persist().expect("nothing fails");
        }
        if let Some(order) = output.rejoins {
            self.rejoin(id, order);
            return true;
        }

        let has_work = has_saved_tables || node.has_log_work() || node.has_table_work() || node.has_queries();
        if node.has_log_work() {
            node.log_begin().and_then(|()| node.log_end()).expect("nothing fails");
        }
        if node.has_table_work() {
            node.tables_step().expect("nothing fails");
        }
        if self.restarts_after_snapshot && node.running().0.index > node.raft().last().index {
            self.start(id);
            return true;
        }
        node.queries_step(now).expect("nothing fails");
        for engine in &output.engines {
            node.on_component(engine.digest, Some(&ENGINE.1), now);
        }

        let frames = node.take_frames();
        for frame in &frames {
            let is_lost = PeerMessage::decode(&frame.bytes, NodeId(id), frame.to).is_ok_and(|it| (self.loses)(&it));
            if let Some(peer) = self.receiver(id, frame.to.0).filter(|_| !is_lost) {
                assert!(peer.on_frame(NodeId(id), &frame.bytes, now), "the frame is valid");
            }
        }
        for request in &output.snapshots {
            let (meta, frames) = self.node(id).snapshot().expect("readable");
            let at = meta.position;
            let receiver = self.receiver(id, request.to.0);
            let ok = receiver.is_some_and(|peer| peer.on_snapshot(NodeId(id), request.term, meta, frames, now).is_ok());
            self.running.entry(id).and_modify(|node| node.on_snapshot_sent(request.to, at, ok, now));
        }
        has_work || !frames.is_empty()
    }

    /// Returns the node that gets what is sent in this direction, unless that is lost.
    fn receiver(&mut self, from: u64, to: u64) -> Option<&mut SteppedNode> {
        let is_lost = self.deaf.contains(&to) && !self.deaf.contains(&from);
        self.running.get_mut(&to).filter(|_| self.connections.contains(&(from, to)) && !is_lost)
    }

    fn on_halt(&mut self, id: u64, halt: &Halt) {
        if halt.kind == HaltKind::Fenced {
            self.fenced.insert(id);
            return self.stop(id);
        }
        // The node has recorded that its log lacks entries which it had acknowledged.
        assert_eq!(halt.kind, HaltKind::Corruption, "n{id} halts: {}", halt.reason);
        self.start(id);
    }

    fn rejoin(&mut self, id: u64, order: Rejoining) {
        self.stop(id);
        let log = Box::new(self.disks[&id].log.clone());
        let now = Now { wall_ms: self.now().wall_ms + self.wall_ahead_ms, ..self.now() };
        SteppedNode::give_up_log(&self.settings(id), log, &order, now).expect("sound disks");
        self.rejoined.push((id, order));
        self.start_without_tables(id);
    }

    fn start_without_tables(&mut self, id: u64) {
        self.disks.entry(id).and_modify(|disks| {
            disks.tables = Arc::new(SimStore::new(None));
            disks.lacks_tables = true;
        });
        self.start(id);
    }

    pub(crate) fn pass_ticks(&mut self, count: u64) {
        (0..count).for_each(|_| self.tick());
    }

    #[track_caller]
    pub(crate) fn until(&mut self, what: &str, mut is_done: impl FnMut(&GrowingCluster) -> bool) {
        for _ in 0..TICKS_MAX {
            if is_done(self) {
                return;
            }
            self.tick();
        }
        panic!("timed out waiting for {what}");
    }

    /// Waits until all running nodes have one leader, its whole log and the same state, and count again.
    #[track_caller]
    pub(crate) fn until_equal_states(&mut self) {
        self.until("equal states", |cluster| {
            let state = |node: &SteppedNode| {
                let raft = node.raft();
                let is_whole = !raft.is_suspended() && node.running().0 == raft.last();
                Some((raft.leader().filter(|_| is_whole)?, raft.last(), node.status().state_hashes.first().copied()))
            };
            let states: Vec<_> = cluster.running.values().map(state).collect();
            states.iter().all(|state| state.is_some() && *state == states[0])
        });
    }

    fn request(&mut self, id: u64, body: RequestBody) -> Waiting {
        let (now, request) = (self.now(), Request { timeout_ms: 5_000, body });
        self.running.get_mut(&id).expect("the node runs").on_request(Owner::Client("admin".into()), request, now)
    }

    /// Sends a command, and lets no time pass.
    pub(crate) fn send(&mut self, id: u64, arguments: &[&str]) {
        self.request(id, command(arguments));
        self.settle();
    }

    /// Sends a request and waits for its response.
    fn submit(&mut self, id: u64, body: RequestBody) -> Response {
        let mut waiting = self.request(id, body);
        self.settle();

        let mut response = None;
        self.until("an answer", |_| {
            response = waiting.poll().expect("every request is answered");
            response.is_some()
        });
        response.expect("the wait has ended")
    }

    pub(crate) fn call(&mut self, id: u64, arguments: &[&str]) -> Response {
        self.submit(id, command(arguments))
    }

    /// Reads a key from the tables of a node, with or without a leader.
    pub(crate) fn read_locally(&mut self, id: u64, key: &str) -> Response {
        self.submit(id, command_with(&["GET", key], Consistency::Stale, None))
    }

    /// Waits until a node follows a leader that runs, or leads, and writes through it.
    #[track_caller]
    pub(crate) fn set(&mut self, id: u64, key: &str, value: &str) {
        self.until("a leader", |cluster| {
            let leader = cluster.node(id).raft().leader().and_then(|leader| cluster.running.get(&leader.0));
            leader.is_some_and(|leader| leader.raft().role() == RoleKind::Leader)
        });
        assert_eq!(self.call(id, &["SET", key, value]), ok());
    }
}
