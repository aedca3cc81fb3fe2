//! A running node: it is opened from its data directory, runs on its own threads, and is stopped or
//! killed by its owner.

mod open;
mod startup;
mod threads;

use crate::archiver::successor;
use crate::backup::keeper::Plan;
use crate::clock::{Clock, RealTime};
use crate::data_dir::folder::DataFolder;
use crate::data_dir::{addresses, fence};
use crate::error::StartError;
use crate::gateway::{Gateway, GatewayReceiver};
use crate::loop_sender::{LoopMessage, LoopSender};
use crate::orders;
use crate::settings::NodeSettings;
use crate::threads::thread;
use open::NodeParts;
use outboard_identity::ClusterId;
use outboard_net::{Counters, Net};
use outboard_raft::NodeId;
use outboard_replica::event::Event;
use outboard_state::{Halt, HaltKind};
use startup::{NetInputs, Next, bind};
use std::net::SocketAddr;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::runtime::Builder;
use tokio::sync::{mpsc, watch};

/// A running node. Dropping it without [`Node::stop`] kills it, as [`Node::kill`] does.
pub struct Node {
    id: NodeId,
    name: String,
    address: SocketAddr,
    cluster: ClusterId,
    loop_sender: LoopSender,
    gateway: Gateway,
    net: Arc<Mutex<Weak<Net>>>,
    thread: Option<JoinHandle<Result<(), Halt>>>,
    /// Closed when the node has ended: the node's thread drops the sender last.
    ended: watch::Receiver<()>,
    /// The threads started by [`Node::spawn`].
    listeners: Mutex<Vec<JoinHandle<()>>>,
}

impl Node {
    /// Opens the data directory and starts the node. Returns when the node accepts connections.
    /// This blocks while the end of the log is read.
    pub fn start(settings: NodeSettings) -> Result<Node, StartError> {
        Node::start_with_archive(settings, None)
    }

    /// Like [`Node::start`], for a node that takes turns with the others to keep an archive.
    pub fn start_with_archive(settings: NodeSettings, archive: Option<Plan>) -> Result<Node, StartError> {
        let folder = DataFolder::open(&settings.data_dir)?;
        fence::check(&folder.dir)?;
        archive.iter().try_for_each(|plan| successor::check(plan, folder.cluster, &folder.dir))?;
        let folder = orders::carry_out(folder)?;
        let listen = addresses::listen_address(&folder.own.address, &settings)?;
        let parts = NodeParts::open(&folder, &settings)?;
        let id = folder.node;
        let cluster = folder.cluster;
        let name = folder.own.name.clone();
        let (loop_sender, from_workers) = mpsc::unbounded_channel();
        let loop_sender = LoopSender(loop_sender);
        let (start_result, started) = channel();
        let (gateway, receiver) = crate::gateway::open();
        let (running, ended) = watch::channel(());
        let net = Arc::new(Mutex::new(Weak::new()));
        let inputs = LoopInputs { loop_sender: loop_sender.clone(), from_workers, gateway: receiver };
        let lives = NodeRunner { settings, archive, listen, inlets: inputs, net: net.clone(), restarts: false };
        let thread = thread(&format!("{name}-loop"), move || {
            let _running = running;
            lives.run(folder, parts, &start_result)
        });
        match started.recv() {
            Ok(Ok(address)) => {
                let thread = Some(thread);
                let listeners = Mutex::default();
                Ok(Node { id, name, address, cluster, loop_sender, gateway, net, thread, ended, listeners })
            }
            Ok(Err(error)) => {
                // The thread has sent its error.
                drop(thread.join());
                Err(error)
            }
            Err(_) => Err(StartError::Net("the node's thread ended during startup; see the log above".into())),
        }
    }

    /// The node's number.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// The name that the operator gave it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The address on which the node accepts connections.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The id of the node's cluster.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Traffic and rejected connections since the node started. All counters are zero once the node
    /// has ended.
    pub fn counters(&self) -> Counters {
        lock(&self.net).upgrade().map_or_else(Counters::default, |net| net.counters())
    }

    /// Lets the node look for a member at this address, which it may not know.
    pub fn introduce(&self, address: SocketAddr) {
        if let Some(net) = lock(&self.net).upgrade() {
            net.add_contact(address);
        }
    }

    /// A handle through which a listener for another protocol sends requests to the cluster.
    pub fn gateway(&self) -> Gateway {
        self.gateway.clone()
    }

    /// Runs a listener for another protocol on its own thread and async runtime, so that its work
    /// cannot delay the node's event loop.
    ///
    /// The future is dropped when the node has ended and has answered all requests. [`Node::stop`]
    /// and [`Node::kill`] wait for that. If the listener panics, the node halts.
    pub fn spawn<F>(&self, listener: &str, make: impl FnOnce() -> F + Send + 'static) -> std::io::Result<()>
    where
        F: Future<Output = ()>,
    {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let mut ended = self.ended.clone();
        let guard = self.loop_sender.halt_on_panic(&format!("the {listener} listener"));
        let thread = thread(&format!("{}-{listener}", self.name), move || {
            let _guard = guard;
            runtime.block_on(async {
                tokio::select! {
                    () = make() => {}
                    // Nothing is ever sent on this channel, so it changes only when the sender is
                    // dropped.
                    _ = ended.changed() => {}
                }
            });
            // Blocking tasks that are still running are abandoned: nothing can use their results.
            runtime.shutdown_background();
        });
        lock(&self.listeners).push(thread);
        Ok(())
    }

    /// Whether the node has ended by itself. [`Node::stop`] then returns the reason.
    pub fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Stops the node: transfers leadership, finishes pending requests and makes the tables
    /// durable. This takes a few seconds at most.
    pub fn stop(mut self) -> Result<(), Halt> {
        self.loop_sender.event(Event::Stop);
        self.join()
    }

    /// Ends the node abruptly, like `kill -9`: it does not transfer leadership, make anything
    /// durable or notify other nodes.
    pub fn kill(mut self) {
        self.loop_sender.send(LoopMessage::Kill);
        drop(self.join());
    }

    fn join(&mut self) -> Result<(), Halt> {
        let ended = self.thread.take().map(JoinHandle::join);
        for listener in self.listeners.get_mut().unwrap_or_else(PoisonError::into_inner).drain(..) {
            // A panic of a listener was already logged.
            drop(listener.join());
        }
        match ended {
            Some(Ok(ended)) => ended,
            Some(Err(_)) => Err(Halt {
                kind: HaltKind::Machine,
                reason: "the event loop panicked; the reason is in the log above".into(),
            }),
            None => Ok(()),
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.loop_sender.send(LoopMessage::Kill);
        // Nobody is left to ask why the node has ended.
        drop(self.join());
    }
}

/// The event loop's inputs, except for the network. They survive a restart of the node within this
/// process.
struct LoopInputs {
    loop_sender: LoopSender,
    from_workers: mpsc::UnboundedReceiver<LoopMessage>,
    gateway: GatewayReceiver,
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code panics while it holds this lock.
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The state that outlives a restart within this process. A node restarts this way if its data was
/// wrong or outdated. Listeners of other protocols keep running meanwhile.
struct NodeRunner {
    settings: NodeSettings,
    archive: Option<Plan>,
    listen: SocketAddr,
    inlets: LoopInputs,
    net: Arc<Mutex<Weak<Net>>>,
    /// The node has already run in this process.
    restarts: bool,
}

/// How long a restarted node waits for its port to become free.
const PORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between two attempts to bind the port.
const PORT_RETRY: Duration = Duration::from_millis(50);

impl NodeRunner {
    /// Runs the node, with restarts, until it ends. Reports on `told` whether the first start
    /// succeeded.
    fn run(
        mut self,
        mut folder: DataFolder,
        mut parts: NodeParts,
        started: &Sender<Result<SocketAddr, StartError>>,
    ) -> Result<(), Halt> {
        loop {
            let next = match self.run_once(&folder, parts, started) {
                Ok(next) => next?,
                Err(error) if !self.restarts => {
                    // Sending fails only if nobody waits for the start.
                    started.send(Err(error)).ok();
                    return Ok(());
                }
                Err(error) => return Err(not_restarted(error)),
            };
            if let Next::Ended = next {
                return Ok(());
            }
            self.restarts = true;
            self.discard_stale_messages();
            folder = DataFolder::open(&self.settings.data_dir).and_then(orders::carry_out).map_err(not_restarted)?;
            parts = NodeParts::open(&folder, &self.settings).map_err(not_restarted)?;
        }
    }

    /// Runs the node once, from binding its port to the end of its event loop. The outer error
    /// means that the node did not start.
    fn run_once(
        &mut self,
        folder: &DataFolder,
        parts: NodeParts,
        started: &Sender<Result<SocketAddr, StartError>>,
    ) -> Result<Result<Next, Halt>, StartError> {
        let built = Builder::new_current_thread().enable_all().build();
        let runtime = built.map_err(|error| StartError::Net(error.to_string()))?;
        let ended = runtime.block_on(async {
            let clock = if self.settings.read_lease { Clock::start_counting_suspend() } else { Clock::start() };
            let real_time = RealTime::new(clock);
            let bound = self.bind(folder, &real_time).await?;
            self.listen = bound.0.local_addr();
            *lock(&self.net) = Arc::downgrade(&bound.0);
            // After a restart, the receiver is gone, and the error is ignored.
            started.send(Ok(self.listen)).ok();
            Ok(parts
                .run(folder, &self.settings, self.archive.as_ref(), (clock, real_time), bound, &mut self.inlets)
                .await)
        });
        // Transfers may be blocked in disk I/O or in the compiler. Their results are not needed any
        // more.
        runtime.shutdown_background();
        ended
    }

    /// Binds the node's port. After a restart, the previous run may have released it only a moment
    /// ago.
    async fn bind(&self, folder: &DataFolder, real_time: &RealTime) -> Result<(Arc<Net>, NetInputs), StartError> {
        let deadline = Instant::now() + if self.restarts { PORT_TIMEOUT } else { Duration::ZERO };
        loop {
            match bind(folder, self.listen, self.settings.memory, real_time.clone(), self.inlets.gateway.notes()).await
            {
                Err(StartError::AddressInUse(_)) if Instant::now() < deadline => {
                    tokio::time::sleep(PORT_RETRY).await;
                }
                bound => return bound,
            }
        }
    }

    /// Discards messages from the workers of the previous run. Panics, and requests of the owner to
    /// stop or kill the node, are kept.
    fn discard_stale_messages(&mut self) {
        let loop_sender = std::iter::from_fn(|| self.inlets.from_workers.try_recv().ok());
        let kept: Vec<LoopMessage> = loop_sender
            .filter(|message| {
                matches!(message, LoopMessage::Panicked(_) | LoopMessage::Kill | LoopMessage::Event(Event::Stop))
            })
            .collect();
        kept.into_iter().for_each(|message| self.inlets.loop_sender.send(message));
    }
}

/// The reason to halt if a node cannot restart.
fn not_restarted(error: StartError) -> Halt {
    let kind = match &error {
        StartError::Corrupt(_) => HaltKind::Corruption,
        StartError::DamagedTables(_) => HaltKind::DamagedTables,
        StartError::NewerFormat(_) => HaltKind::NewerFormat,
        StartError::Full(_) => HaltKind::Full,
        StartError::Fenced(_) => HaltKind::Fenced,
        StartError::Locked { .. }
        | StartError::NotANode { .. }
        | StartError::OtherCluster { .. }
        | StartError::Removed { .. }
        | StartError::Folder { .. }
        | StartError::AddressInUse(_)
        | StartError::Identity(_)
        | StartError::Engine(_)
        | StartError::Sandbox(_)
        | StartError::TooLittleMemory(_)
        | StartError::Unresolved(_)
        | StartError::Net(_)
        | StartError::Storage(_) => HaltKind::Machine,
    };
    Halt { kind, reason: format!("the node had to restart with other data, and could not: {error}") }
}
