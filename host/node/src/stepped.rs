//! A node without threads, sockets and clocks. It has the same core, workers and recovery as a
//! running node, but its owner runs each step explicitly. It exists for the simulator in
//! `tests/sim`, which provides network, disks and time. The interface is not stable.
//!
//! ```text
//! tick, on_…  ─▶ core ─▶ flush ─▶ FlushOutput, frames, and jobs in the queues of the workers
//!
//! log_begin (writes), log_end (syncs, sends, notifies)    tables_step    queries_step    persist
//! ```
//!
//! The results of a step, for example that a batch is durable, reach the core with the next
//! [`SteppedNode::flush`], as they would wait in the queue of the event loop. If a step returns a
//! [`Halt`], drop the node. The transfer of snapshots and components is left to the owner.

use crate::assembly::{Jobs, WorkerSizes, Workers, assemble};
use crate::data_dir::incoming::Staged;
use crate::data_dir::replaced_writes::ReplacedWrites;
use crate::error::{StartError, log_halt};
use crate::loop_sender::{LoopMessage, LoopSender};
use crate::published::PublishedState;
use crate::recovery::{Recovery, raft_config};
use crate::transport::PeerTransport;
use crate::workers::apply::ApplyInput;
use crate::workers::persist;
use bytes::Bytes;
use outboard_raft::{Config, Entry, Index, NodeId, Position, Raft, SnapshotMeta, SnapshotRequest, Term};
use outboard_replica::action::{Action, OwnerAction, StopReason};
use outboard_replica::core::Core;
use outboard_replica::event::{EngineCheck, Event, ListenerRequest};
use outboard_replica::jobs::{AppendJob, ApplyJob};
use outboard_replica::reply::{GatewayReply, ReplyHandle};
use outboard_replica::settings::{CoreSettings, Durability};
use outboard_sandbox::{Component, Sandbox};
use outboard_state::component_store::ComponentStore;
use outboard_state::control::{InitialMembers, Member};
use outboard_state::conversion::scratch::Scratch;
use outboard_state::{Halt, HaltKind, snapshot};
use outboard_store::{Store, StoreError, View};
use outboard_wal::{Disk, Inspection, LockedLog, Wal};
use outboard_wire::Parts;
use outboard_wire::audit::{Actor, ActorKind, Record};
use outboard_wire::catch_up::ClusterState;
use outboard_wire::client::{Owner, Request, Response};
use outboard_wire::command::{Digest, EngineRecord};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::gateway::Service;
use outboard_wire::gateway::{Connected, ReplyTo};
use outboard_wire::health::MemberFault;
use outboard_wire::limits::MemoryBudget;
use outboard_wire::lineage::Sightings;
use outboard_wire::metrics::Metrics;
use outboard_wire::peer::PeerMessage;
use outboard_wire::returns::Receipt;
use outboard_wire::standby::{HistoryOrder, Rejoining};
use outboard_wire::status::{DiskSpace, Divergence, NodeStatus, StateHash};
use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

pub use crate::transfer::snapshot::receive_snapshot;
pub use outboard_net::Lane;
pub use outboard_replica::event::{DiskWait, Now};
pub use outboard_replica::offer::{Offer, OfferAnswer, Reception, Room};
pub use outboard_replica::settings::{CALL_WAIT, LeaseSetting};
pub use outboard_state::inspect::record;

/// Memory for the latest changes of the data, in bytes. None are kept here.
const CHANGE_BYTES: usize = 0;

/// Configuration and components of a node.
pub struct Settings {
    /// Node ID.
    pub node: NodeId,
    /// The voters of a new cluster.
    pub voters: Vec<NodeId>,
    /// ID of the cluster.
    pub cluster: u128,
    /// Whether the node has started before, so that its log must exist.
    pub begun: bool,
    /// How long it waits before it stands for election. A real node that has started before waits for
    /// [`CALL_WAIT`].
    pub call_wait: Duration,
    /// The last [`FlushOutput::sightings`] of its earlier runs.
    pub sightings: Sightings,
    /// A real directory in which it keeps the writes that a later leader replaces.
    pub dir: Option<PathBuf>,
    /// Whether its tables were removed because they were damaged or differed from those of a
    /// majority, and not replaced yet.
    pub diverged: bool,
    /// Pause between two comparisons of the content of the tables.
    pub compare_pause: Duration,
    /// Number of the last data loss that its log has recorded.
    pub last_loss: u64,
    /// How long the leader may be silent.
    pub election_timeout: Duration,
    /// Whether the node takes part in read leases.
    pub read_lease: LeaseSetting,
    /// Randomizes the election timeouts. It should be different for each node and each start.
    pub seed: u64,
    /// Changes the limits of the Raft configuration. The timeouts are those of a real node.
    pub limits: fn(Config) -> Config,
    /// Options of the log.
    pub wal: outboard_wal::Options,
    /// How much log is kept before the last durable entry of the tables, in bytes.
    pub log_keep_bytes: u64,
    /// The highest format level that the node supports.
    pub format_level: u8,
    /// Whether acknowledged writes are synced to the disk.
    pub durability: Durability,
    /// Fuel limit of short reads. Reads that need more are long ones.
    pub short_read_fuel: u64,
    /// The fuel of an entry, from format level 5 on.
    pub entry_fuel: u64,
    /// Runs the engines. It must have admitted all components.
    pub sandbox: Sandbox,
    /// The first engine of a new cluster.
    pub engine: Arc<Component>,
    /// The components on the node's disk.
    pub components: Vec<Arc<Component>>,
}

impl Settings {
    /// Returns the settings of the first start of `node` in a cluster of the nodes 1 to `voters`.
    /// Its log has small segments, and it never compares its tables.
    pub fn new(node: u64, voters: u64, sandbox: &Sandbox, engine: &Arc<Component>) -> Settings {
        Settings {
            node: NodeId(node),
            voters: (1..=voters).map(NodeId).collect(),
            cluster: 7,
            begun: false,
            call_wait: Duration::ZERO,
            sightings: Sightings::default(),
            dir: None,
            diverged: false,
            compare_pause: Duration::MAX,
            last_loss: 0,
            election_timeout: outboard_replica::settings::ELECTION_TIMEOUT,
            read_lease: LeaseSetting::NeverOn,
            seed: node,
            limits: |config| config,
            wal: outboard_wal::Options { segment_bytes: 4 << 10, sync: true },
            log_keep_bytes: 1 << 20,
            format_level: outboard_wire::FORMAT_LEVEL,
            durability: Durability::Sync,
            short_read_fuel: outboard_wire::limits::reads::SHORT_READ_FUEL_MAX,
            entry_fuel: 16_000_000,
            sandbox: sandbox.clone(),
            engine: engine.clone(),
            components: Vec::new(),
        }
    }
}

/// A message for a peer.
#[derive(Clone, Debug)]
pub struct Frame {
    /// The peer.
    pub to: NodeId,
    /// The stream to send it on.
    pub lane: Lane,
    /// An encoded [`PeerMessage`].
    pub bytes: Bytes,
}

/// The results of a flush, besides frames and jobs of the workers.
#[derive(Default)]
pub struct FlushOutput {
    /// Entries that were handed to the log and are not durable yet.
    pub appended: Vec<Entry>,
    /// Committed entries that were handed to the tables and are not applied yet.
    pub committed: Vec<Entry>,
    /// The hash chain values of the entries that were applied since the last flush.
    pub state_hashes: Vec<StateHash>,
    /// Snapshots to send. Report the result with [`SteppedNode::on_snapshot_sent`].
    pub snapshots: Vec<SnapshotRequest>,
    /// The answer to [`SteppedNode::on_offer`].
    pub offer_answer: Option<OfferAnswer>,
    /// Components to fetch. Report the result with [`SteppedNode::on_component`].
    pub engines: Vec<EngineRecord>,
    /// A peer that is silent. If its process has ended, call [`SteppedNode::on_peer_stopped`].
    pub probe: Option<NodeId>,
    /// What to store for the next start.
    pub sightings: Option<Sightings>,
    /// The node asks for [`SteppedNode::persist`], which the owner may also call whenever it wants.
    pub wants_persist: bool,
    /// The tables that a real node saves in a backup, because they are about to be replaced.
    pub saved_tables: Option<Arc<dyn View>>,
    /// The node was asked to stop and has finished its work.
    pub stopped: bool,
    /// The node was removed from the cluster by this entry and has finished its work.
    pub removed_at: Option<Index>,
    /// The node's state differs from that of a majority. Open the node again without its tables.
    pub diverged: Option<Divergence>,
    /// The node's tables are damaged. Open the node again without them.
    pub damaged: Option<String>,
    /// The node is an old copy. Call [`SteppedNode::give_up_log`], and open it again without its tables.
    pub rejoins: Option<Rejoining>,
}

/// A request that waits for its response. If it is dropped before that is polled, the client of a listener
/// has never received it.
pub struct Waiting(oneshot::Receiver<(Response, Option<Receipt>)>);

/// A connection of a listener. It is closed when its last clone is dropped.
#[derive(Clone, Debug)]
pub struct ListenerClient {
    id: usize,
    alive: Arc<Connected>,
}

impl ListenerClient {
    /// Opens a connection. No other one may ever have this id.
    pub fn new(id: usize) -> ListenerClient {
        ListenerClient { id, alive: Arc::default() }
    }
}

/// The node has dropped a request without a response.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Unanswered;

impl Waiting {
    /// Returns the response if it has arrived.
    pub fn poll(&mut self) -> Result<Option<Response>, Unanswered> {
        Ok(self.poll_unconfirmed()?.map(|(response, receipt)| {
            receipt.into_iter().for_each(Receipt::confirm);
            response
        }))
    }

    /// Like [`Waiting::poll`], for a listener that has yet to deliver the response.
    pub fn poll_unconfirmed(&mut self) -> Result<Option<(Response, Option<Receipt>)>, Unanswered> {
        match self.0.try_recv() {
            Ok(response) => Ok(Some(response)),
            Err(oneshot::error::TryRecvError::Empty) => Ok(None),
            Err(oneshot::error::TryRecvError::Closed) => Err(Unanswered),
        }
    }
}

/// The active engine.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct RunningEngine {
    /// Digest of the component.
    pub digest: Digest,
    /// Index of the entry that activated it.
    pub since: u64,
}

/// A node without threads.
pub struct SteppedNode {
    id: NodeId,
    core: Core,
    metrics: Arc<Metrics>,
    now: Now,
    actions: Vec<Action>,
    workers: Workers,
    jobs: Jobs,
    store: Arc<dyn Store>,
    component_store: ComponentStore,
    published: PublishedState,
    loop_sender: LoopSender,
    loop_messages: mpsc::UnboundedReceiver<LoopMessage>,
    frames: Arc<FrameQueue>,
    /// Jobs that were taken from the workers' queues.
    log_queue: VecDeque<AppendJob>,
    /// Whether batches are written but not synced.
    log_busy: bool,
    tables_queue: VecDeque<ApplyInput>,
    tables_busy: bool,
    /// Whether the apply worker has ended, because it has found damage.
    tables_ended: bool,
    /// The change whose records the census worker is to check.
    census: Option<Arc<EngineChange>>,
    queries: Vec<outboard_replica::jobs::Query>,
    has_dry_runs: bool,
    /// Complete snapshots, until they are installed or discarded.
    staged: Vec<(Position, Vec<Bytes>)>,
}

impl SteppedNode {
    /// Opens a node from its disks, as a real start does.
    pub fn open(
        settings: Settings,
        log: Box<dyn Disk>,
        store: Arc<dyn Store>,
        now: Now,
    ) -> Result<SteppedNode, StartError> {
        let dir = format!("node {}", settings.node);
        let member = |node: &NodeId| {
            let name = node.to_string();
            let address = format!("{node}:1");
            (*node, Member { name, address })
        };
        let initial_members: InitialMembers = settings.voters.iter().map(member).collect();
        let (_, own) = member(&settings.node);
        let recovery = Recovery {
            dir: Path::new(&dir),
            replaced: ReplacedWrites::in_dir(settings.dir.as_deref()),
            safe: settings.sightings.safe,
            node: settings.node,
            cluster: settings.cluster,
            members: initial_members,
            begun: settings.begun,
            tables_removed: settings.diverged,
            format_level_max: settings.format_level,
            config: (settings.limits)(raft_config(settings.seed, MemoryBudget::default(), settings.election_timeout)),
            loss_name: now.wall_ms.max(settings.last_loss + 1),
            stopwatch: || 0,
        };
        let component_store = ComponentStore::in_memory(settings.sandbox.clone());
        settings
            .components
            .iter()
            .chain([&settings.engine])
            .for_each(|component| component_store.insert_admitted(component));
        let log = recovery.log(log, settings.wal)?;
        let recovered = recovery.open_node(log, store.clone(), component_store.clone())?;
        let frames = Arc::new(FrameQueue::default());
        let transport: Arc<dyn PeerTransport> = frames.clone();
        let (loop_sender, loop_messages) = mpsc::unbounded_channel();
        let loop_sender = LoopSender(loop_sender);
        let metrics = Arc::<Metrics>::default();
        let core_settings = CoreSettings {
            own,
            cluster: format!("{:032x}", settings.cluster),
            incarnation: 0,
            is_superseded: false,
            call_wait: settings.call_wait,
            sightings: settings.sightings,
            durability: settings.durability,
            read_lease: settings.read_lease,
            own_engine: outboard_state::inspect::record(&settings.engine),
            own_archive: None,
            restoring: None,
            table_damage: None,
            repairs: Vec::new(),
            compare_pause: settings.compare_pause,
            log_keep_bytes: settings.log_keep_bytes,
            log_unpersisted_bytes: u64::MAX,
            memory: MemoryBudget::default(),
            default_fuel: settings.entry_fuel,
            metrics: metrics.clone(),
            now,
        };
        let (core, workers, jobs, published) = assemble(
            recovered,
            core_settings,
            WorkerSizes {
                short_read_fuel: settings.short_read_fuel,
                short_read_threads: 1,
                change_bytes: CHANGE_BYTES,
                backlog: Arc::default(),
            },
            Scratch::Memory,
            &transport,
            &loop_sender,
        );
        Ok(SteppedNode {
            id: settings.node,
            core,
            metrics,
            now,
            actions: Vec::new(),
            workers,
            jobs,
            store,
            component_store,
            published,
            loop_sender,
            loop_messages,
            frames,
            log_queue: VecDeque::new(),
            log_busy: false,
            tables_queue: VecDeque::new(),
            tables_busy: false,
            tables_ended: false,
            census: None,
            queries: Vec::new(),
            has_dry_runs: false,
            staged: Vec::new(),
        })
    }

    /// Empties the log of a node that rejoins its cluster, as a real start does. Returns the number of
    /// that loss.
    pub fn give_up_log(
        settings: &Settings,
        log: Box<dyn Disk>,
        order: &Rejoining,
        now: Now,
    ) -> Result<u64, StartError> {
        let wrong = |error| StartError::wal(error, Path::new(&format!("node {}", settings.node)));
        let log = match LockedLog::open(log, settings.cluster, settings.wal.clone()).and_then(LockedLog::inspect) {
            Ok(Inspection::Intact(log)) => log,
            Ok(Inspection::Damaged(damaged)) => return Err(wrong(damaged.into_error())),
            Err(error) => return Err(wrong(error)),
        };

        let loss = now.wall_ms.max(settings.last_loss + 1);
        let emptied = log.discard_all(loss, order.may_vote.then_some(Position::ZERO));
        emptied.and_then(|(wal, _)| wal.close()).map_err(wrong)?;
        Ok(loss)
    }

    /// Advances the clocks of the node.
    pub fn tick(&mut self, now: Now) {
        self.on_event(Event::Tick { refused: 0 }, now);
    }

    /// Reports, before a tick, that a worker is waiting for the disk.
    pub fn on_disk_wait(&mut self, wait: DiskWait, now: Now) {
        self.on_event(Event::DiskWait(wait), now);
    }

    /// Reports the space of the node's disk.
    pub fn on_disk_space(&mut self, space: DiskSpace, now: Now) {
        self.on_event(Event::DiskSpace(space), now);
    }

    /// The faults of all members, as this node knows them.
    pub fn member_faults(&self) -> Vec<MemberFault> {
        self.core.member_faults()
    }

    /// Whether a peer has proven that this node is an old copy, and it has not caught up yet.
    pub fn is_proven_copy(&self) -> bool {
        self.core.is_proven_copy()
    }

    /// Handles a frame from a peer. Returns false if it is invalid.
    pub fn on_frame(&mut self, from: NodeId, frame: &[u8], now: Now) -> bool {
        match PeerMessage::decode(frame, from, self.id) {
            Ok(message) => self.on_event(Event::Peer { from, message }, now),
            Err(_) => return false,
        }
        true
    }

    /// Handles a new connection to a peer.
    pub fn on_peer_up(&mut self, peer: NodeId, now: Now) {
        self.on_event(Event::PeerUp(peer), now);
    }

    /// Handles the loss of the connection to a peer.
    pub fn on_peer_down(&mut self, peer: NodeId, now: Now) {
        self.on_event(Event::PeerDown(peer), now);
    }

    /// Handles the report that the process of a peer has ended.
    pub fn on_peer_stopped(&mut self, peer: NodeId, now: Now) {
        self.on_event(Event::PeerStopped(peer), now);
    }

    /// Reports whether any member refuses this node's connections because it was removed.
    pub fn on_disowned(&mut self, is_disowned: bool, now: Now) {
        self.on_event(Event::Disowned(is_disowned), now);
    }

    /// Handles a request of a client.
    pub fn on_request(&mut self, owner: Owner, request: Request, now: Now) -> Waiting {
        let (sender, waiting) = oneshot::channel();
        // An error means that nobody waits any more.
        let reply = ReplyHandle::Local(Box::new(|response| drop(sender.send((response, None)))));
        let actor = request.body.needs_actor().then(|| Actor::of_owner(&owner).into());
        self.on_event(Event::Request { request, encoded: None, owner, actor, reply }, now);
        Waiting(waiting)
    }

    /// Handles a request from a connection of a listener on this node.
    pub fn on_listener_request(&mut self, client: &ListenerClient, request: Request, now: Now) -> Waiting {
        self.on_listener_requests(vec![(client, request)], now).remove(0)
    }

    /// Handles requests that a listener on this node submits together.
    pub fn on_listener_requests(&mut self, requests: Vec<(&ListenerClient, Request)>, now: Now) -> Vec<Waiting> {
        let with_reply = |(client, request): (&ListenerClient, Request)| {
            let (sender, waiting) = oneshot::channel();
            // An error means that nobody waits any more.
            let answer = ReplyTo::courier(Box::new(|response, receipt| drop(sender.send((response, receipt)))));
            let reply = GatewayReply::with_id(client.id, Arc::downgrade(&client.alive), answer);
            let actor = request.body.needs_actor().then(|| Actor::new(ActorKind::User, client.id.to_string()).into());
            (ListenerRequest { request, actor, reply }, Waiting(waiting))
        };
        let (requests, waiting): (Vec<_>, Vec<_>) = requests.into_iter().map(with_reply).unzip();
        self.now = now;
        self.core.on_listener_requests(requests, now, &mut self.actions);
        waiting
    }

    /// Handles a complete snapshot from a peer: checks and stages its frames, and lets the core
    /// decide whether to install it. Returns an error if the frames are invalid.
    pub fn on_snapshot(
        &mut self,
        from: NodeId,
        term: Term,
        meta: SnapshotMeta,
        frames: Vec<Bytes>,
        now: Now,
    ) -> Result<(), String> {
        snapshot::check(&frames)?;
        self.staged.push((meta.position, frames));
        self.on_event(Event::SnapshotStaged { from, term, meta }, now);
        Ok(())
    }

    /// Handles the offer of a snapshot. The next flush has the answer.
    pub fn on_offer(&mut self, offer: Offer, now: Now) {
        self.on_event(Event::SnapshotOffered(offer), now);
    }

    /// Reports that the snapshot that was accepted has advanced or stopped.
    pub fn on_reception(&mut self, reception: Reception, now: Now) {
        self.on_event(Event::SnapshotArriving(reception), now);
    }

    /// What this leader tells a peer about the cluster when it offers a snapshot.
    pub fn cluster_state(&self, receiver: NodeId) -> ClusterState {
        self.core.cluster_state(receiver)
    }

    /// Reports whether a snapshot was sent successfully.
    pub fn on_snapshot_sent(&mut self, to: NodeId, at: Position, ok: bool, now: Now) {
        self.on_event(Event::SnapshotSent { to, at, ok }, now);
    }

    /// Reports the result of fetching a component; `None` if no node has it.
    pub fn on_component(&mut self, digest: Digest, component: Option<&Arc<Component>>, now: Now) {
        let check = match component {
            Some(component) => {
                self.component_store.insert_admitted(component);
                EngineCheck::Ready
            }
            None => EngineCheck::NotFetched("no node has the component".into()),
        };
        self.on_event(Event::EnginePrepared { digest, check }, now);
    }

    /// Reports that this node cannot run a component.
    pub fn on_component_refused(&mut self, digest: Digest, reason: &str, now: Now) {
        self.on_event(Event::EnginePrepared { digest, check: EngineCheck::Refused(reason.to_owned()) }, now);
    }

    /// Stores a component on the node's disk, as a push does before the engine is staged.
    pub fn insert_component(&mut self, component: &Arc<Component>) {
        self.component_store.insert_admitted(component);
    }

    /// Reports whether a listener on this node admits clients, or has yet to answer some.
    pub fn set_has_clients(&mut self, has_clients: bool, now: Now) {
        self.on_event(Event::HasClients(has_clients), now);
    }

    /// Whether the node wants the clients of its listener.
    pub fn service(&self) -> Service {
        self.core.node_summary().service
    }

    /// Asks the node to stop.
    pub fn stop(&mut self, now: Now) {
        self.on_event(Event::Stop, now);
    }

    fn on_event(&mut self, event: Event, now: Now) {
        self.now = now;
        self.core.on_event(event, now, &mut self.actions);
    }

    /// Closes a node that has stopped: makes the tables durable and closes the log.
    pub fn close(mut self) -> Result<(), Halt> {
        self.log_begin()?;
        self.log_end()?;
        self.store.persist()?;
        self.workers.append.close();
        Ok(())
    }

    /// Passes the results of the workers to the core, and executes the actions that the core
    /// returns.
    pub fn flush(&mut self, now: Now) -> Result<FlushOutput, Halt> {
        self.now = now;
        let mut output = FlushOutput::default();
        while let Ok(message) = self.loop_messages.try_recv() {
            match message {
                LoopMessage::Event(event) => {
                    if let Event::Applied(report) | Event::SnapshotInstalled { report, .. } = &event {
                        output.state_hashes.extend_from_slice(&report.state_hashes);
                    }
                    self.on_event(event, now);
                }
                LoopMessage::Install(meta) => self.install(meta),
                LoopMessage::Halt(halt) | LoopMessage::Panicked(halt) => return Err(halt),
                LoopMessage::LostEntries(reason) => return Err(Halt { kind: HaltKind::Corruption, reason }),
                LoopMessage::Removed(_) | LoopMessage::Kill => {
                    unreachable!("these messages come from tasks that a stepped node does not have")
                }
            }
        }
        self.core.flush(now, &mut self.actions);
        for action in std::mem::take(&mut self.actions) {
            self.execute(action, &mut output)?;
        }
        self.tables_queue.extend(self.workers.apply_jobs.try_iter());
        self.census = self.workers.census_jobs.try_iter().last().or(self.census.take());
        self.queries.extend(self.workers.short_reads[0].1.try_iter().flatten());
        output.wants_persist = self.workers.persist_jobs.try_iter().count() > 0;
        Ok(output)
    }

    fn execute(&mut self, action: Action, output: &mut FlushOutput) -> Result<(), Halt> {
        if let Action::Log(AppendJob::Persist(persist)) = &action {
            output.appended.extend_from_slice(&persist.entries);
        }
        if let Action::Tables(ApplyJob::Entries { entries, .. }) = &action {
            output.committed.extend_from_slice(entries);
        }
        self.has_dry_runs |= matches!(action, Action::DryRun(_));
        match self.jobs.execute(action) {
            None | Some(OwnerAction::DeleteDamagedTables) => {}
            Some(OwnerAction::SendSnapshot(request)) => output.snapshots.push(request),
            Some(OwnerAction::AnswerOffer(answer)) => output.offer_answer = Some(answer),
            Some(OwnerAction::DiscardSnapshot(at)) => drop(self.take_staged(at)),
            Some(OwnerAction::PrepareEngine(engine)) => output.engines.push(engine),
            Some(OwnerAction::ProbePeer(peer)) => output.probe = Some(peer),
            Some(OwnerAction::SaveSightings(sightings)) => output.sightings = Some(sightings),
            Some(OwnerAction::SaveTables { .. }) => {
                let published = self.published.get();
                self.loop_sender.event(Event::TablesSaved(Some(published.state.position.index)));
                output.saved_tables = Some(published.view);
            }
            Some(OwnerAction::End(StopReason::Stopped)) => output.stopped = true,
            Some(OwnerAction::End(StopReason::Removed(at))) => output.removed_at = Some(at),
            Some(OwnerAction::End(StopReason::Diverged(found))) => output.diverged = Some(found),
            Some(OwnerAction::End(StopReason::Damaged(what))) => output.damaged = Some(what),
            Some(OwnerAction::End(StopReason::Ordered { order, .. })) => match order {
                HistoryOrder::Rejoin(rejoining) => output.rejoins = Some(rejoining),
                HistoryOrder::Promote(_) => panic!("a promotion needs a data directory"),
            },
            Some(OwnerAction::End(StopReason::Fenced(reason))) => return Err(Halt { kind: HaltKind::Fenced, reason }),
            Some(OwnerAction::End(StopReason::TooLittleMemory(needed))) => return Err(Halt::too_little_memory(needed)),
            Some(OwnerAction::End(StopReason::LastCopyDamaged(what))) => return Err(Halt::last_copy_damaged(&what)),
        }
        Ok(())
    }

    fn take_staged(&mut self, position: Position) -> Vec<Bytes> {
        let staged = self.staged.iter().rposition(|(at, _)| *at == position);
        self.staged.remove(staged.expect("the core decides once about each staged snapshot")).1
    }

    fn install(&mut self, meta: SnapshotMeta) {
        let frames = self.take_staged(meta.position);
        self.tables_queue.push_back(ApplyInput::Install { meta, staged: Staged::Frames(frames) });
    }

    /// Returns the frames that were sent since the last call, in order.
    pub fn take_frames(&mut self) -> Vec<Frame> {
        std::mem::take(&mut *self.frames.lock())
    }

    /// Whether the append worker has jobs.
    pub fn has_log_work(&mut self) -> bool {
        self.log_queue.extend(self.workers.append_jobs.try_iter());
        !self.log_busy && !self.log_queue.is_empty()
    }

    /// Lets the append worker write all waiting batches.
    pub fn log_begin(&mut self) -> Result<(), Halt> {
        self.log_busy = true;
        self.log_queue.extend(self.workers.append_jobs.try_iter());
        let jobs = std::mem::take(&mut self.log_queue);
        jobs.into_iter().try_for_each(|job| self.workers.append.on_job(job)).map_err(log_halt)
    }

    /// Lets the append worker sync, send the messages that depend on it, and notify the core.
    pub fn log_end(&mut self) -> Result<(), Halt> {
        self.log_busy = false;
        self.workers.append.flush().map_err(log_halt)?;
        self.workers.append.report_size();
        Ok(())
    }

    /// Whether the apply worker has jobs.
    pub fn has_table_work(&self) -> bool {
        !self.tables_ended && (self.tables_busy || !self.tables_queue.is_empty() || self.census.is_some())
    }

    /// Lets the apply worker take all jobs and apply one batch, the content worker hash a slice, and
    /// the census worker check a conversion.
    pub fn tables_step(&mut self) -> Result<(), Halt> {
        let apply = &mut self.workers.apply;
        let taken = std::mem::take(&mut self.tables_queue).into_iter().try_for_each(|job| apply.on_job(job));
        let stepped = taken.and_then(|()| apply.step()).map(|is_busy| self.tables_busy = is_busy);
        self.tables_ended |= stepped.is_err();
        self.workers.content.step();
        if let Some(change) = self.census.take() {
            self.workers.census.check(&change, || true);
        }
        self.unless_damaged(stepped)
    }

    /// Checks the files of the tables, as the scrub worker does.
    pub fn check_tables(&mut self) -> Result<(), Halt> {
        self.unless_damaged(self.store.check_files(&mut |_| true).map_err(Halt::from))
    }

    /// Returns the error of a worker, except that damage in the tables is reported to the core.
    fn unless_damaged(&self, result: Result<(), Halt>) -> Result<(), Halt> {
        match result {
            Err(halt) if halt.kind == HaltKind::DamagedTables => self.loop_sender.fail(halt),
            other => return other,
        }
        Ok(())
    }

    /// Whether reads or dry runs are waiting.
    pub fn has_queries(&self) -> bool {
        !self.queries.is_empty() || self.has_dry_runs
    }

    /// Runs all waiting reads and dry runs on the latest state.
    pub fn queries_step(&mut self, now: Now) -> Result<(), Halt> {
        let Workers { short_reads, long_reads, dry_runs, .. } = &mut self.workers;
        self.has_dry_runs = false;
        dry_runs.iter_mut().for_each(|worker| worker.work(None));
        let (query, _) = &mut short_reads[0];
        let short = query.answer_all(std::mem::take(&mut self.queries), || now.mono_us);
        let all = short.and_then(|()| long_reads.iter_mut().try_for_each(|worker| worker.step(now.mono_us)));
        self.unless_damaged(all)
    }

    /// Answers the requests for changes that can be answered now.
    pub fn changes_step(&mut self) {
        self.workers.changes.answer_all();
    }

    /// Makes the tables durable.
    pub fn persist(&mut self) -> Result<(), StoreError> {
        persist::persist(&self.store, &self.loop_sender).map(drop)
    }

    /// The audit trail in the current tables.
    pub fn audit_trail(&self) -> Result<Vec<Record>, StoreError> {
        outboard_state::control::audit::read(&*self.published.get().view, 0, 1 << 16)
    }

    /// Creates a snapshot of the current tables.
    pub fn snapshot(&self) -> Result<(SnapshotMeta, Vec<Bytes>), StoreError> {
        let published = self.published.get();
        let mut frames = Vec::new();
        let take = |frame| {
            frames.push(frame);
            true
        };
        snapshot::read_out(self.loop_sender.reporting_damage(published.snapshot_records(self.id)), take)?;
        Ok((published.state.snapshot_meta(), frames))
    }

    /// The Raft instance, for inspection.
    pub fn raft(&self) -> &Raft {
        self.core.raft()
    }

    /// Whether the log still records a loss of data, which suspends the node after a restart.
    pub fn records_data_loss(&self) -> bool {
        self.workers.append.wal().data_loss().is_some()
    }

    /// Reads all entries of the log.
    pub fn log_entries(&mut self) -> Result<Vec<Entry>, Halt> {
        let base = self.workers.append.wal().base().index;
        let last = self.workers.append.wal().last().index;
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let from = entries.last().map_or(base.next(), |entry| entry.index.next());
            if from > last {
                return Ok(entries);
            }
            entries.extend(self.workers.append.read_back(from, last).map_err(log_halt)?);
        }
    }

    /// The log, for inspection.
    pub fn wal(&self) -> &Wal {
        self.workers.append.wal()
    }

    /// The last applied entry, and the active engine.
    pub fn running(&self) -> (Position, Option<RunningEngine>) {
        let head = self.published.get().state;
        let running = |active: outboard_state::control::ActiveEngine| RunningEngine {
            digest: active.engine.digest,
            since: active.since,
        };
        (head.position, head.active.map(running))
    }

    /// The nodes in the node's directory. The node connects to these, and before it has a directory
    /// to the founding nodes.
    pub fn directory_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.core.control().directory.nodes()
    }

    /// Whether a node was removed according to this node's directory. It neither connects to that
    /// node nor accepts its connections.
    pub fn has_removed(&self, node: NodeId) -> bool {
        self.core.control().directory.is_removed(node)
    }

    /// The voters as of the last applied entry. If a majority of the others reports that this node
    /// was removed, this node must stop.
    pub fn voters(&self) -> &BTreeSet<NodeId> {
        &self.core.control().voters
    }

    /// Whether the node would confirm a read with its read lease at this time.
    pub fn has_read_lease(&self, now: Now) -> bool {
        self.core.has_read_lease(now)
    }

    /// The number of writes that wait at this leader before they are proposed.
    pub fn queued_writes(&self) -> usize {
        self.core.queued_writes()
    }

    /// What the node has measured since it started.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// The status that the node reports.
    pub fn status(&self) -> NodeStatus {
        self.core.node_status(true)
    }
}

/// Messages of the core and the workers that are not sent yet.
#[derive(Default)]
struct FrameQueue(Mutex<Vec<Frame>>);

impl FrameQueue {
    fn lock(&self) -> MutexGuard<'_, Vec<Frame>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PeerTransport for FrameQueue {
    fn send(&self, to: NodeId, lane: Lane, frame: Parts) -> bool {
        self.lock().push(Frame { to, lane, bytes: frame.join() });
        true
    }
}
