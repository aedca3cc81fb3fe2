//! A cluster of three nodes that run step by step in one thread.

use bytes::Bytes;
use outboard_node::ELECTION_TIMEOUT;
use outboard_node::stepped::{LeaseSetting, Now, Settings, SteppedNode, Waiting, record};
use outboard_raft::{NodeId, RoleKind, SnapshotMeta, SnapshotRequest};
use outboard_sandbox::{Component, Sandbox};
use outboard_store::{Batch, MemoryStore, Store, Table};
use outboard_wal::MemDisk;
use outboard_wire::access::MemberChange;
use outboard_wire::client::{
    AdminRequest, CommandRequest, Consistency, Owner, Request, RequestBody, RequestId, Response, UpdateRequest,
};
use outboard_wire::peer::PeerMessage;
use outboard_wire::status::Divergence;
use outboard_wire::succession::SuccessionMessage;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Logs are compacted when they exceed this size, in bytes.
const LOG_KEEP_BYTES: u64 = 8 << 10;
/// Pause between two comparisons of the content of the tables: 400 ticks.
const COMPARE_PAUSE: Duration = Duration::from_secs(20);
/// Maximum number of ticks to wait for something; no test needs nearly as many.
const TICKS_MAX: u32 = 600;

pub(crate) struct SteppedCluster {
    pub(crate) nodes: Vec<SteppedNode>,
    disks: Vec<(MemDisk, Arc<MemoryStore>)>,
    sandbox: Sandbox,
    ticks: u64,
    election_timeout: Duration,
    /// The setting with which nodes start.
    pub(crate) read_lease: LeaseSetting,
    /// Varies the random timeouts of the nodes.
    seed: u64,
    /// A node that writes to its log, but whose disk never completes a sync.
    pub(crate) stalled: Option<usize>,
    /// A node that does not apply entries.
    pub(crate) behind: Option<usize>,
    /// A node that is disconnected from all others.
    pub(crate) disconnected: Option<usize>,
    /// Selects the messages that the network loses.
    pub(crate) loses: fn(&PeerMessage) -> bool,
    /// Whether snapshots are held back.
    pub(crate) slow: bool,
    pub(crate) streams: Vec<Stream>,
    /// Number of snapshots that were received.
    pub(crate) snapshots: usize,
    /// Whether nodes get missing components immediately.
    pub(crate) fetches: bool,
    /// `kv-basic`, `kv`, `chaos` and `chaos-2`.
    pub(crate) engines: [Arc<Component>; 4],
    /// Index in `engines` of the first engine of the cluster.
    first: usize,
    /// Nodes that have requested a component.
    pub(crate) wanted: BTreeSet<usize>,
    /// Nodes that have discarded their state, with the reason.
    pub(crate) discarded: Vec<(usize, Divergence)>,
    /// Nodes that were asked to stop and have ended.
    pub(crate) stopped: BTreeSet<usize>,
    /// How far all wall clocks are ahead, in milliseconds.
    pub(crate) walls_ahead_ms: u64,
}

/// A snapshot that is being sent.
pub(crate) struct Stream {
    from: usize,
    request: SnapshotRequest,
    pub(crate) meta: SnapshotMeta,
    frames: Vec<Bytes>,
}

impl SteppedCluster {
    /// A cluster with the engine `kv-basic`.
    pub(crate) fn new() -> SteppedCluster {
        SteppedCluster::with_engine(0)
    }

    /// A cluster with the engine at this index of `engines`.
    pub(crate) fn with_engine(first: usize) -> SteppedCluster {
        SteppedCluster::create(first, ELECTION_TIMEOUT, LeaseSetting::NeverOn, 0)
    }

    /// A cluster with the engine `kv-basic` and another election timeout.
    pub(crate) fn with_election_timeout(timeout: Duration, seed: u64) -> SteppedCluster {
        SteppedCluster::create(0, timeout, LeaseSetting::NeverOn, seed)
    }

    /// A cluster with the engine `kv` whose nodes are ready to use read leases.
    pub(crate) fn with_read_lease() -> SteppedCluster {
        let mut cluster = SteppedCluster::create(1, ELECTION_TIMEOUT, LeaseSetting::On, 0);
        cluster.set(0, "k", "v");
        let leader = cluster.until_leader();
        cluster.pass_ticks(4);
        assert!(!cluster.nodes[leader].has_read_lease(cluster.now()), "the format level is not durable yet");
        cluster.persist();
        cluster
    }

    fn create(first: usize, election_timeout: Duration, read_lease: LeaseSetting, seed: u64) -> SteppedCluster {
        let sandbox = outboard_test_engines::sandbox();
        let admit = |component| outboard_test_engines::admit(&sandbox, component).expect("an engine");
        let engines = [
            outboard_embedded::KV_BASIC,
            outboard_embedded::KV,
            outboard_test_engines::CHAOS,
            outboard_test_engines::CHAOS_2,
        ];
        let engines = engines.map(admit);
        let mut cluster = SteppedCluster {
            nodes: Vec::new(),
            disks: (0..3).map(|_| (MemDisk::new(), Arc::new(MemoryStore::new()))).collect(),
            sandbox,
            ticks: 0,
            election_timeout,
            read_lease,
            seed,
            stalled: None,
            behind: None,
            disconnected: None,
            loses: |_| false,
            slow: false,
            streams: Vec::new(),
            snapshots: 0,
            fetches: false,
            engines,
            first,
            wanted: BTreeSet::new(),
            discarded: Vec::new(),
            stopped: BTreeSet::new(),
            walls_ahead_ms: 0,
        };
        for number in 0..3 {
            let node = cluster.open(number, false, false);
            cluster.nodes.push(node);
        }
        cluster
    }

    fn open(&self, number: usize, begun: bool, diverged: bool) -> SteppedNode {
        let (disk, store) = self.disks[number].clone();
        let id = number as u64 + 1;
        let settings = Settings {
            begun,
            diverged,
            election_timeout: self.election_timeout,
            read_lease: self.read_lease,
            seed: self.seed * 3 + id,
            ..settings(id, &self.sandbox, &self.engines[self.first])
        };
        let mut node = SteppedNode::open(settings, Box::new(disk), store, self.now()).expect("sound disks");
        (1..=3).filter(|peer| *peer != id).for_each(|peer| node.on_peer_up(NodeId(peer), self.now()));
        node
    }

    /// Restarts a node with its log, but with empty tables. It then has to apply the log again.
    pub(crate) fn restart_without_tables(&mut self, number: usize) {
        self.restart(number, false);
    }

    /// Restarts a node with its log and its tables.
    pub(crate) fn reopen(&mut self, number: usize) {
        drop(self.nodes.remove(number));
        let node = self.open(number, true, false);
        self.nodes.insert(number, node);
    }

    /// Restarts a node with its log and its tables, but with no other component than `kv-basic`.
    pub(crate) fn restart_without_components(&mut self, number: usize) {
        self.first = 0;
        self.reopen(number);
    }

    /// Disconnects a node, and tells the others that its process has ended.
    pub(crate) fn kill(&mut self, number: usize) {
        self.disconnected = Some(number);
        let now = self.now();
        let id = NodeId(number as u64 + 1);
        for other in [(number + 1) % 3, (number + 2) % 3] {
            self.nodes[other].on_peer_down(id, now);
            self.nodes[other].on_peer_stopped(id, now);
        }
    }

    /// Restarts a node that was killed, and connects it again.
    pub(crate) fn revive(&mut self, number: usize) {
        self.disconnected = None;
        self.reopen(number);
        let now = self.now();
        for other in [(number + 1) % 3, (number + 2) % 3] {
            self.nodes[other].on_peer_up(NodeId(number as u64 + 1), now);
        }
    }

    /// The disk with the log of a node.
    pub(crate) fn log_disk(&self, number: usize) -> MemDisk {
        self.disks[number].0.clone()
    }

    /// Removes and returns a running node. An empty, disconnected one takes its place.
    pub(crate) fn take_out(&mut self, number: usize) -> SteppedNode {
        self.disconnected = Some(number);
        self.disks[number] = (MemDisk::new(), Arc::new(MemoryStore::new()));
        let empty = self.open(number, false, false);
        std::mem::replace(&mut self.nodes[number], empty)
    }

    fn restart(&mut self, number: usize, diverged: bool) {
        drop(self.nodes.remove(number));
        self.disks[number].1 = Arc::new(MemoryStore::new());
        let node = self.open(number, true, diverged);
        self.nodes.insert(number, node);
    }

    /// Changes a value in the tables of a node. No checksum detects this.
    pub(crate) fn corrupt(&self, number: usize, key: &str, value: &str) {
        let store = &self.disks[number].1;
        let records = store.view().records().map(|record| record.expect("readable"));
        let is_value =
            |record: &(Table, Bytes, Bytes)| record.0.generation() > 0 && record.1 == key && !record.2.is_empty();
        let (table, key, old) = records.into_iter().find(is_value).expect("the key is there");
        let mut batch = Batch::new(store.applied());
        batch.put(table, &key, [&old[..1], value.as_bytes()].concat()).expect("a key that was there");
        store.commit(batch).expect("memory takes everything");
    }

    /// The generations of the tables that a node has.
    pub(crate) fn generations(&self, number: usize) -> BTreeSet<u32> {
        let records = self.disks[number].1.view().records();
        records.map(|record| record.expect("readable").0.generation()).collect()
    }

    /// The version of the sandbox in which nodes check engines.
    pub(crate) fn environment(&self) -> u32 {
        self.sandbox.environment()
    }

    /// Stages an engine.
    pub(crate) fn stage(&mut self, number: usize, engine: usize) {
        let record = record(&self.engines[engine]);
        assert_eq!(self.submit(number, RequestBody::Update(UpdateRequest::EngineStage(record))), Response::Done);
    }

    pub(crate) fn now(&self) -> Now {
        Now { wall_ms: self.ticks * 50 + self.walls_ahead_ms, mono_us: self.ticks * 50_000 }
    }

    /// Advances the clocks of all nodes by one tick, and runs all resulting steps.
    pub(crate) fn tick(&mut self) {
        self.ticks += 1;
        let now = self.now();
        self.nodes.iter_mut().for_each(|node| node.tick(now));
        while self.step() {}
    }

    pub(crate) fn step(&mut self) -> bool {
        let now = self.now();
        let mut moved = false;
        for number in 0..self.nodes.len() {
            self.flush(number);
            let node = &mut self.nodes[number];
            if self.stalled != Some(number) && node.has_log_work() {
                node.log_begin().and_then(|()| node.log_end()).expect("nothing fails");
                moved = true;
            }
            if self.behind != Some(number) && node.has_table_work() {
                node.tables_step().expect("nothing fails");
                moved = true;
            }
            if node.has_queries() {
                node.queries_step(now).expect("nothing fails");
                moved = true;
            }
            self.flush(number);
            let from = NodeId(number as u64 + 1);
            for frame in self.nodes[number].take_frames() {
                moved = true;
                let to = frame.to.0 as usize - 1;
                if self.disconnected.is_some_and(|away| away == number || away == to) {
                    continue;
                }
                if PeerMessage::decode(&frame.bytes, from, frame.to).is_ok_and(|message| (self.loses)(&message)) {
                    continue;
                }
                let Some(to) = self.nodes.get_mut(to) else { continue };
                assert!(to.on_frame(from, &frame.bytes, now), "the frame is valid");
            }
        }
        moved
    }

    fn flush(&mut self, number: usize) {
        let now = self.now();
        let wants = self.nodes[number].flush(now).expect("nothing fails");
        if wants.stopped {
            self.stopped.insert(number);
        }
        if let Some(found) = wants.diverged {
            self.discarded.push((number, found));
            return self.restart(number, true);
        }
        for engine in wants.engines {
            self.wanted.insert(number);
            let component = self.engines.iter().find(|component| component.digest().0 == engine.digest.0);
            if self.fetches {
                self.nodes[number].on_component(engine.digest, component, now);
            }
        }
        for request in wants.snapshots {
            let (meta, frames) = self.nodes[number].snapshot().expect("readable");
            self.streams.push(Stream { from: number, request, meta, frames });
        }
        if !self.slow {
            std::mem::take(&mut self.streams).into_iter().for_each(|stream| self.deliver_snapshot(stream));
        }
    }

    pub(crate) fn deliver_snapshot(&mut self, Stream { from, request, meta, frames }: Stream) {
        let now = self.now();
        let at = meta.position;
        let to = request.to.0 as usize - 1;
        let ok = ![Some(from), Some(to)].contains(&self.disconnected);
        if ok {
            self.nodes[to].on_snapshot(NodeId(from as u64 + 1), request.term, meta, frames, now).expect("whole");
            self.snapshots += 1;
        }
        self.nodes[from].on_snapshot_sent(request.to, at, ok, now);
    }

    /// Makes the tables of all nodes durable, so that logs can be compacted.
    pub(crate) fn persist(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.persist().expect("nothing fails"));
        while self.step() {}
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        let leads = |node: &SteppedNode| node.raft().role() == RoleKind::Leader;
        let newest = |number: &usize| self.nodes[*number].raft().term();
        (0..self.nodes.len()).filter(|number| leads(&self.nodes[*number])).max_by_key(newest)
    }

    pub(crate) fn until<T>(&mut self, what: &str, mut check: impl FnMut(&mut SteppedCluster) -> Option<T>) -> T {
        for _ in 0..TICKS_MAX {
            if let Some(found) = check(self) {
                return found;
            }
            self.tick();
        }
        panic!("timed out waiting for {what}");
    }

    pub(crate) fn until_leader(&mut self) -> usize {
        self.until("a leader", |cluster| cluster.leader())
    }

    pub(crate) fn until_leader_other_than(&mut self, old: usize) -> usize {
        self.until("another leader", |cluster| cluster.leader().filter(|number| *number != old))
    }

    /// Waits until all nodes have applied the leader's log, and compares their hash chains.
    pub(crate) fn until_equal_states(&mut self) {
        let hashes = self.until("all nodes to apply the log", |cluster| {
            let last = cluster.nodes[cluster.leader()?].raft().last().index;
            let hash = |node: &SteppedNode| node.status().state_hashes.into_iter().find(|hash| hash.index == last.0);
            cluster.nodes.iter().map(hash).collect::<Option<Vec<_>>>()
        });
        assert!(hashes.iter().all(|hash| *hash == hashes[0]), "the states differ: {hashes:?}");
    }

    pub(crate) fn pass_ticks(&mut self, count: u64) {
        (0..count).for_each(|_| self.tick());
    }

    pub(crate) fn is_member(&self, number: usize, node: NodeId) -> bool {
        self.nodes[number].raft().membership().members().contains(&node)
    }

    pub(crate) fn ask(&mut self, number: usize, arguments: &[&str]) -> Waiting {
        self.request(number, command(arguments))
    }

    /// Sends a command and waits for its response.
    pub(crate) fn call(&mut self, number: usize, arguments: &[&str]) -> Response {
        self.submit(number, command(arguments))
    }

    /// Sends a request and waits for its response.
    pub(crate) fn submit(&mut self, number: usize, body: RequestBody) -> Response {
        let waiting = self.request(number, body);
        self.answer(waiting)
    }

    pub(crate) fn open_session(&mut self, number: usize) -> u64 {
        let opened = self.submit(number, RequestBody::Update(UpdateRequest::SessionOpen));
        let Response::SessionOpened { session } = opened else { panic!("no session: {opened:?}") };
        session
    }

    #[track_caller]
    pub(crate) fn set(&mut self, number: usize, key: &str, value: &str) {
        assert_eq!(self.call(number, &["SET", key, value]), ok());
    }

    /// Lets a node miss more than the logs keep, and waits until a snapshot is on its way to it.
    pub(crate) fn begin_slow_snapshot(&mut self, leader: usize, away: usize) {
        self.disconnected = Some(away);
        self.fill(leader);
        self.persist();
        self.slow = true;
        self.disconnected = None;
        self.until("a snapshot on its way", |cluster| (!cluster.streams.is_empty()).then_some(()));
    }

    /// Writes more data than a log may have after a compaction.
    pub(crate) fn fill(&mut self, number: usize) {
        for _ in 0..200 {
            self.set(number, "filler", "a value that is long enough to fill a log of some thousand bytes");
        }
    }

    pub(crate) fn request(&mut self, number: usize, body: RequestBody) -> Waiting {
        let now = self.now();
        self.nodes[number].on_request(Owner::Client("admin".into()), Request { timeout_ms: 60_000, body }, now)
    }

    /// Begins a transfer to a node as if that had just said that it is ready.
    pub(crate) fn force_transfer(&mut self, leader: usize, to: usize) -> Waiting {
        let (to, now) = (NodeId(to as u64 + 1), self.now());
        let waiting = self.request(leader, RequestBody::Admin(AdminRequest::LeaderTransfer { to: Some(to.0) }));
        self.flush(leader);
        let ready = PeerMessage::Succession(SuccessionMessage::Answer { obstacle: None, has_clients: false });
        assert!(self.nodes[leader].on_frame(to, &ready.encode(), now));
        self.flush(leader);
        waiting
    }

    pub(crate) fn answer(&mut self, mut waiting: Waiting) -> Response {
        self.until("an answer", |_| waiting.poll().expect("every request is answered"))
    }
}

pub(crate) fn settings(id: u64, sandbox: &Sandbox, engine: &Arc<Component>) -> Settings {
    let settings = Settings::new(id, 3, sandbox, engine);
    Settings { compare_pause: COMPARE_PAUSE, log_keep_bytes: LOG_KEEP_BYTES, entry_fuel: 800_000_000, ..settings }
}

pub(crate) fn id(number: usize) -> NodeId {
    NodeId(number as u64 + 1)
}

pub(crate) fn ok() -> Response {
    reply("+OK\r\n")
}

pub(crate) fn reply(text: &'static str) -> Response {
    Response::Reply(Bytes::from_static(text.as_bytes()))
}

pub(crate) fn removal(node: u64) -> RequestBody {
    let change = MemberChange::Remove { node };
    RequestBody::Admin(AdminRequest::MemberChange { change, forced: false, dry_run: false })
}

/// A linearizable command outside a session.
pub(crate) fn command(words: &[&str]) -> RequestBody {
    command_with(words, Consistency::Linearizable, None)
}

pub(crate) fn command_with(words: &[&str], consistency: Consistency, id: Option<RequestId>) -> RequestBody {
    let arguments = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    RequestBody::Command(CommandRequest { arguments, consistency, id })
}
