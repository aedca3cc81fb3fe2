//! Startup of a node: opens its parts from the data directory, connects them, starts the worker
//! threads and the async tasks, and runs the event loop.

use super::LoopInputs;
use crate::assembly::{Jobs, assemble};
use crate::component_store::{ComponentStore, InsertError};
use crate::control::Member;
use crate::core::CoreSettings;
use crate::disk_space::{DiskLayout, NodeDisk};
use crate::enrolment;
use crate::error::{Halt, HaltKind, StartError};
use crate::formation::{self, DataFolder};
use crate::inspect::record;
use crate::migration;
use crate::own_address;
use crate::peer_connections;
use crate::peers::PeerTransport;
use crate::private_folder;
use crate::recovery::{RecoveredNode, Recovery, raft_config};
use crate::run::{EventLoop, LoopExit};
use crate::settings::NodeSettings;
use crate::signer::Signer;
use crate::task_context::TaskContext;
use crate::transfer::snapshot;
use crate::workers::threads::Threads;
use crate::workers::{Clock, LoopSender, RealTime, persist, scrub, space};
use outboard_net::{JoinRequest, Net, NetError, NetEvent, TimeSource};
use outboard_sandbox::{Limits, Sandbox};
use outboard_store::{DiskStore, Store};
use outboard_wal::{FileDisk, Scrubber};
use outboard_wire::command::EngineRecord;
use outboard_wire::limits::reads::SHORT_READ_FUEL_MAX;
use outboard_wire::limits::{BACKUPS_MAX, MemoryBudget, REQUESTS_BEFORE_LOOP_MAX};
use outboard_wire::status::{Divergence, DivergenceStage};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use tokio::sync::{Semaphore, mpsc, watch};

/// Maximum number of network events that may wait for the event loop. Beyond it, connections are no
/// longer read. Client requests alone never fill the queue, so there is always room for messages of
/// peers.
const NET_EVENTS_MAX: usize = 2 * REQUESTS_BEFORE_LOOP_MAX;

/// All parts of a node that are stored in its data directory, opened and checked.
pub(super) struct NodeParts {
    node: RecoveredNode,
    store: Arc<dyn Store>,
    own_engine: EngineRecord,
    incoming: PathBuf,
    disk: NodeDisk,
    layout: DiskLayout,
    /// Set if the tables were discarded and no snapshot has replaced them yet.
    restoring: Option<Divergence>,
}

/// What to do after the event loop has ended.
pub(super) enum Next {
    /// The node has ended.
    Ended,
    /// The node's state was wrong. This is recorded in the data directory. The node must restart
    /// without its tables.
    Restart,
}

impl NodeParts {
    /// Opens and repairs the log, the tables and the engines. No network connection is made yet.
    pub(super) fn open(folder: &DataFolder, settings: &NodeSettings) -> Result<NodeParts, StartError> {
        let dir = &folder.dir;
        private_folder::protect(dir)?;
        let disk = NodeDisk::new(dir, settings.disk_reserve);
        let unmeasured = |source| StartError::Folder { path: dir.clone(), source };
        if disk.release_ballast().map_err(unmeasured)? {
            tracing::warn!("the disk is full: deleted the ballast file so that the node can start");
        }
        let layout = DiskLayout::of(disk.measure(0).map_err(unmeasured)?.total);
        let seed = folder.node.0 ^ u64::from(std::process::id()) << 32 ^ (folder.cluster.0 as u64);
        let loss_name = Clock::start().now().wall_ms.max(folder.last_loss + 1);
        let memory = settings.memory;
        let mut config = raft_config(seed, memory);
        config.uncommitted_bytes_max = config.uncommitted_bytes_max.min(layout.uncommitted as usize);
        let recovery = Recovery::of(folder, settings.format_level, config, loss_name, stopwatch);
        let files = Box::new(FileDisk::new(dir.join("log")));
        let segment_bytes = settings.log.segment_bytes.min(layout.log_segment);
        let options = outboard_wal::Options { segment_bytes, sync: true };
        let log = recovery.log(files, options)?;
        let tables = dir.join("tables");
        if folder.diverged.as_ref().is_some_and(|found| found.stage == DivergenceStage::Isolated) {
            tracing::warn!("this node diverged from the majority: discarding the tables; a snapshot will replace them");
            discard(&tables)?;
        }
        let options = outboard_store::Options {
            cache_bytes: memory.table_cache(),
            write_buffer_bytes: layout.table_buffer.min(memory.table_write_buffer()),
            file_bytes: layout.table_file,
        };
        let limits = Limits { machine_code_bytes_max: memory.machine_code(), ..Limits::default() };
        let mut sandbox = Sandbox::new(limits, Some(dir.join("compiled")))?;
        if settings.compiles_apart {
            sandbox = sandbox.compile_apart();
        }
        migration::migrate(folder, &log, &options, &sandbox)?;
        let store = DiskStore::open(&tables, options).map_err(|error| StartError::store(error, dir))?;
        let store: Arc<dyn Store> = Arc::new(store);
        let engines = dir.join("engines");
        let component_store = ComponentStore::open(engines.clone(), sandbox)
            .map_err(|source| StartError::Folder { path: engines, source })?;
        let own_engine = component_store.insert(&settings.engine).map_err(|error| match error {
            InsertError::Refused(refusal) => StartError::Engine(refusal),
            InsertError::Io { path, source } => StartError::Folder { path, source },
        })?;
        let incoming = dir.join("incoming");
        snapshot::clean_up(&incoming).map_err(|source| StartError::Folder { path: incoming.clone(), source })?;
        let node = recovery.open_node(log, store.clone(), component_store)?;
        // Entries that are not applied yet may register engines.
        if node.wal.last().index == node.machine.applied_state().position.index {
            let control = node.machine.control();
            let mut digests: Vec<_> = control.engines().map(|engine| engine.digest).collect();
            // A new member may still have to apply entries with engines that were removed since.
            let base = node.raft.base().index.0;
            let changes = control.changes.list().into_iter();
            let needed = changes.filter(|change| change.ended.as_ref().is_none_or(|end| end.at.index > base));
            digests.extend(needed.flat_map(|change| [change.from.engine.digest, change.to.engine.digest]));
            digests.push(record(&own_engine).digest);
            node.machine.component_store().retain(&digests, base);
        }
        folder.mark_log_created(node.wal.data_loss().map(|loss| loss.loss_id))?;
        let restoring = folder.diverged.clone().filter(|_| node.raft.is_suspended());
        let restoring = restoring.map(|found| Divergence { stage: DivergenceStage::Restoring, ..found });
        if folder.diverged != restoring {
            folder.note_divergence(restoring.as_ref())?;
        }
        let own_engine = record(&own_engine);
        Ok(NodeParts { node, store, own_engine, incoming, disk, layout, restoring })
    }

    /// Starts the worker threads and async tasks, runs the event loop, and then shuts everything
    /// down in order.
    pub(super) async fn run(
        self,
        folder: &DataFolder,
        settings: &NodeSettings,
        (clock, real_time): (Clock, RealTime),
        (net, net_inputs): (Arc<Net>, NetInputs),
        inputs: &mut LoopInputs,
    ) -> Result<Next, Halt> {
        let transport: Arc<dyn PeerTransport> = Arc::new(net.sender());
        let loop_sender = inputs.loop_sender.clone();
        let component_store = self.node.machine.component_store().clone();
        let (control, control_seen) = watch::channel(self.node.machine.control());
        let access = peer_connections::revocations(&control.borrow());
        net.set_access(access.clone());
        let core_settings = CoreSettings {
            own: folder.own.clone(),
            cluster: folder.cluster.to_string(),
            durability: settings.durability,
            own_engine: self.own_engine,
            restoring: self.restoring,
            log_keep_bytes: self.layout.log_keep,
            log_unpersisted_bytes: self.layout.log_unpersisted,
            metrics: inputs.gateway.metrics().clone(),
            now: clock.now(),
        };
        let change_bytes = usize::try_from(settings.memory.changes()).unwrap_or(usize::MAX);
        let (core, workers, jobs, published) =
            assemble(self.node, core_settings, SHORT_READ_FUEL_MAX, change_bytes, &transport, &loop_sender);
        let (mut threads, persist_jobs) = Threads::start(&folder.own.name, workers, &jobs, clock);
        start_maintenance(&mut threads, folder, settings, &jobs, self.disk, self.store.clone(), loop_sender.clone());
        let store = self.store;
        let to_loop = loop_sender.clone();
        threads.spawn("persist", move || persist::run(&store, &to_loop, &persist_jobs));
        // A node that joined a cluster, or was created together with others, is not the only one
        // that has the authority's key.
        let alone = folder.initial_members.len() == 1 && folder.initial_members.contains_key(&folder.node);
        let context = TaskContext {
            id: folder.node,
            cluster: folder.cluster,
            incarnation: folder.incarnation,
            net: net.clone(),
            component_store,
            loop_sender,
            real_time,
            published,
            control: control_seen,
            signer: Signer::new(
                folder.authority.clone().filter(|_| !folder.credentials.is_changing_authority()),
                !alone,
            ),
            incoming: self.incoming,
            receiving: Arc::default(),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
        };
        if let Err(why) = folder.credentials.check_date(SystemTime::now()) {
            tracing::warn!("{why}; correct this machine's clock, or renew the certificate if the clock is right");
        }
        tracing::info!(node = %folder.node, address = %net.local_addr(), cluster = %folder.cluster, "listening");
        begin_tasks(&context, folder, net_inputs.joins);
        let Member { name, address } = folder.own.clone();
        let last = own_address::last_listen(&folder.dir);
        let new = own_address::new_address(&address, last, settings.listen, settings.advertise.as_deref());
        match new.or_else(|| own_address::was_moving(&folder.dir).then_some(address)) {
            Some(address) => {
                let own = Member { name, address };
                tokio::spawn(own_address::register(context.clone(), folder.dir.clone(), own, settings.listen));
            }
            None => own_address::save_listen(&folder.dir, settings.listen),
        }
        let id = folder.node;
        let signer = context.signer.clone();
        let LoopInputs { from_workers: loop_sender, gateway, .. } = inputs;
        let net_events = net_inputs.events;
        let ending = EventLoop {
            core,
            id,
            clock,
            context,
            transport,
            pacer: Default::default(),
            jobs,
            net_events,
            messages: loop_sender,
            control,
            gateway,
            access,
        }
        .run()
        .await;
        let (next, noted) = match &ending {
            LoopExit::Diverged(found) => (Next::Restart, folder.note_divergence(Some(found))),
            LoopExit::Stopped | LoopExit::Removed(_) | LoopExit::Killed | LoopExit::Halted(_) => (Next::Ended, Ok(())),
        };
        if let LoopExit::Removed(reason) = &ending {
            formation::mark_removed(&folder.dir, reason).unwrap_or_else(
                |error| tracing::warn!(%error, "cannot record in the data directory that this node was removed"),
            );
            enrolment::delete_on_removal(&signer, &folder.dir);
        }
        if let LoopExit::Stopped | LoopExit::Removed(_) | LoopExit::Diverged(_) = ending {
            net.close().await;
        }
        drop(net);
        threads.end(ending)?;
        // Without this record, the node would restart with the same wrong tables.
        noted.map(|()| next).map_err(|error| Halt {
            kind: HaltKind::Disk,
            reason: format!(
                "the node has diverged from the majority, and this cannot be recorded in the data directory: {error}"
            ),
        })
    }
}

/// Starts the threads that check old segments of the log and measure the disk.
fn start_maintenance(
    threads: &mut Threads,
    folder: &DataFolder,
    settings: &NodeSettings,
    jobs: &Jobs,
    disk: NodeDisk,
    store: Arc<dyn Store>,
    loop_sender: LoopSender,
) {
    let scrubber = Scrubber::new(Box::new(FileDisk::new(folder.dir.join("log"))), folder.cluster.0);
    let options = settings.log.clone();
    let suspects = jobs.append.clone();
    threads.spawn_task("scrub", move |end| scrub::run(scrubber, &options, &suspects, end));
    threads.spawn_task("space", move |end| space::run(&disk, &store, &loop_sender, end));
}

/// Deletes the tables.
fn discard(tables: &Path) -> Result<(), StartError> {
    match std::fs::remove_dir_all(tables) {
        Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
            Err(StartError::Folder { path: tables.to_owned(), source })
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Starts the async tasks that run beside the event loop until the node ends.
fn begin_tasks(context: &TaskContext, folder: &DataFolder, joins: mpsc::Receiver<JoinRequest>) {
    tokio::spawn(peer_connections::maintain_connections(context.clone(), folder.known.clone()));
    tokio::spawn(peer_connections::watch_for_removal(context.clone()));
    tokio::spawn(enrolment::maintain_identity(context.clone(), folder.dir.clone()));
    tokio::spawn(enrolment::serve_joins(context.clone(), folder.initial_members.clone(), joins));
}

/// The channels on which the network delivers events and join requests.
pub(super) struct NetInputs {
    events: mpsc::Receiver<NetEvent>,
    joins: mpsc::Receiver<JoinRequest>,
}

/// Binds the node's port.
pub(super) async fn bind(
    folder: &DataFolder,
    listen: SocketAddr,
    memory: MemoryBudget,
    real_time: RealTime,
) -> Result<(Arc<Net>, NetInputs), StartError> {
    let (events, net_events) = mpsc::channel(NET_EVENTS_MAX);
    let (joins, join_requests) = mpsc::channel(enrolment::JOINS_MAX);
    // `peer_connections::maintain_connections` sets the peers later.
    let peers = BTreeMap::new();
    let options = outboard_net::Options {
        joins: Some(joins),
        limits: outboard_net::Limits::within(memory),
        incarnation: folder.incarnation,
        time: TimeSource::new(move || real_time.now().unwrap_or_else(SystemTime::now)),
        ..outboard_net::Options::new(listen, folder.credentials.clone(), peers)
    };
    let net = Net::bind(options, events).await.map_err(|error| {
        if let NetError::Bind { source, .. } = &error
            && source.kind() == std::io::ErrorKind::AddrInUse
        {
            return StartError::AddressInUse(listen);
        }
        StartError::net(error)
    })?;
    Ok((Arc::new(net), NetInputs { events: net_events, joins: join_requests }))
}

/// A monotonic time in microseconds, used to measure how long engine upgrades take.
fn stopwatch() -> u64 {
    use std::sync::LazyLock;
    use std::time::Instant;
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    u64::try_from(START.elapsed().as_micros()).unwrap_or(u64::MAX)
}
