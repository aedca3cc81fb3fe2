//! Runs the Redis listener and connects it to a node, because their crates do not depend on each
//! other. The listener runs first, so that it can answer PING while the node opens its log and
//! compiles its engine. Its clients keep their connections when the node has started.

use crate::units::now_ms;
use bytes::Bytes;
use outboard_node::{Gateway, Node};
use outboard_redis::{Backend, PeerAnswer};
use outboard_sandbox::Manifest;
use outboard_wire::audit::Event;
use outboard_wire::client::Response;
use outboard_wire::entry_limits::Limit;
use outboard_wire::gateway::{GatewayRequest, NodeSummary, PauseWatcher, PeerCall, RdbPart, Submission};
use outboard_wire::key_stats::KeyStats;
use outboard_wire::listeners::{Advertised, FurtherPorts};
use outboard_wire::metrics::RedisReport;
use outboard_wire::redis_users::{AclRequest, RedisUsers};
use outboard_wire::slow_runs::SlowRunWatcher;
use outboard_wire::subscribers::CurrentLists;
use outboard_wire::workload::Workload;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot, watch};

/// Interval at which the listener looks whether the node's event loop runs.
const LOOP_CHECK_EVERY: Duration = Duration::from_millis(2);
/// Maximum number of ACL commands of admins that wait for the listener.
const ACL_REQUESTS_MAX: usize = 64;
/// Maximum number of requests of other nodes' listeners that wait for this one.
const PEER_CALLS_MAX: usize = 64;

/// A listener that accepts clients until this is dropped.
pub(crate) struct Serving {
    backend: NodeBackend,
    advertised: Advertised,
    ports: FurtherPorts,
    /// The thread of the listener, and the channel whose end stops it.
    thread: Option<(JoinHandle<()>, oneshot::Sender<Infallible>)>,
    /// Gets the error with which the listener has ended. It is closed by a panic.
    failure: oneshot::Receiver<io::Error>,
}

impl Serving {
    /// Runs `listen` on a thread of its own.
    pub(super) fn start(
        advertised: Advertised,
        ports: FurtherPorts,
        listen: impl AsyncFnOnce(NodeBackend) -> io::Result<Infallible> + Send + 'static,
    ) -> Serving {
        let (acl_requests, received) = mpsc::channel(ACL_REQUESTS_MAX);
        let backend = NodeBackend(Arc::new(Link { acl_requests: Some(received).into(), ..Link::default() }));
        let users = backend.0.users.clone();
        backend.tell(move |gateway| gateway.share_users(users, acl_requests));
        let (stop, stopped) = oneshot::channel();
        let (tell, failure) = oneshot::channel();
        let own = backend.clone();
        let run = move || -> io::Result<()> {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let ended = runtime.block_on(async {
                tokio::select! {
                    ended = listen(own) => ended.map(drop),
                    _ = stopped => Ok(()),
                }
            });
            runtime.shutdown_background();
            ended
        };
        // Nobody needs the error after the start of the node has failed.
        let work = move || drop(run().map_err(|error| tell.send(error)));
        let thread = std::thread::Builder::new().name("redis".to_owned()).spawn(work);
        let thread = Some((thread.expect("the system can start a thread"), stop));
        Serving { backend, advertised, ports, thread, failure }
    }

    /// Sets whether the node waits for a cluster to admit it. It loads nothing meanwhile.
    pub(crate) fn set_joining(&self, is_joining: bool) {
        self.backend.0.is_joining.store(is_joining, Ordering::Relaxed);
    }

    /// Lets the listener report the state of the node. Commands still wait.
    pub(crate) fn attach(&self, node: &Node) {
        let mut calls = self.backend.0.early_calls.lock().unwrap_or_else(PoisonError::into_inner);
        let gateway = self.backend.0.gateway.get_or_init(|| node.gateway());
        calls.drain(..).for_each(|call| call(gateway));
    }

    /// Passes commands to the node until it stops. If the listener panics, the node halts.
    pub(crate) fn serve(mut self, node: &Node) {
        self.attach(node);
        let gateway = node.gateway();
        let not_served = |error| tracing::error!(%error, "cannot start the Redis listener");
        let started = node.spawn("redis-watch", move || async move {
            // The loop publishes the engine before its first report.
            while gateway.report().is_none() {
                tokio::time::sleep(LOOP_CHECK_EVERY).await;
            }
            self.backend.0.has_started.store(true, Ordering::Release);
            if self.failure.is_empty() {
                gateway.advertise_ports(self.ports.clone());
                gateway.advertise(self.advertised.clone());
            }
            not_served((&mut self.failure).await.expect("the Redis listener has not panicked"));
            drop(self);
        });
        started.unwrap_or_else(not_served);
    }
}

impl Drop for Serving {
    /// Waits until the listener has written the responses that it has.
    fn drop(&mut self) {
        if let Some((thread, stop)) = self.thread.take() {
            drop(stop);
            // A panic was already logged.
            drop(thread.join());
        }
    }
}

/// Implements the backend of the Redis listener with a node, which may not exist yet.
#[derive(Clone)]
pub(super) struct NodeBackend(Arc<Link>);

type GatewayCall = Box<dyn FnOnce(&Gateway) + Send>;

#[derive(Default)]
struct Link {
    gateway: OnceLock<Gateway>,
    /// What the listener has told the node before it existed.
    early_calls: Mutex<Vec<GatewayCall>>,
    is_joining: AtomicBool,
    has_started: AtomicBool,
    users: watch::Sender<Option<Arc<RedisUsers>>>,
    /// Until the listener takes it.
    acl_requests: Mutex<Option<mpsc::Receiver<AclRequest>>>,
}

impl NodeBackend {
    fn gateway(&self) -> Option<&Gateway> {
        self.0.gateway.get()
    }

    /// Makes a call now, or as soon as the node exists.
    fn tell(&self, call: impl FnOnce(&Gateway) + Send + 'static) {
        let mut calls = self.0.early_calls.lock().unwrap_or_else(PoisonError::into_inner);
        match self.gateway() {
            Some(gateway) => call(gateway),
            None => calls.push(Box::new(call)),
        }
    }
}

impl Backend for NodeBackend {
    fn submit(&self, requests: Vec<GatewayRequest>) {
        self.submit_all(requests.into_iter().map(Submission::from).collect());
    }

    fn submit_all(&self, requests: Vec<Submission>) {
        match self.gateway() {
            Some(gateway) => gateway.submit_all(requests),
            None => requests.into_iter().for_each(|it| it.reply.send(Response::NotDone("the node is starting".into()))),
        }
    }

    fn manifest_version(&self) -> Option<u64> {
        self.gateway().filter(|_| !self.is_starting()).map(Gateway::manifest_version)
    }

    fn manifest(&self) -> Option<Arc<Manifest>> {
        self.gateway()?.manifest()
    }

    fn summary(&self) -> NodeSummary {
        let without_node = || NodeSummary {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            time_us: now_ms() * 1_000,
            awaits_time: true,
            ..NodeSummary::default()
        };
        self.gateway().map_or_else(without_node, Gateway::summary)
    }

    fn is_starting(&self) -> bool {
        !self.0.has_started.load(Ordering::Acquire)
    }

    fn is_loading(&self) -> bool {
        self.gateway().map_or_else(|| !self.0.is_joining.load(Ordering::Relaxed), Gateway::is_loading)
    }

    fn key_stats(&self) -> Option<KeyStats> {
        self.gateway()?.key_stats()
    }

    fn rdb_file(&self) -> Option<mpsc::Receiver<RdbPart>> {
        self.gateway().map(Gateway::rdb_file)
    }

    fn other_subscribers(&self, timeout: Duration) -> Option<oneshot::Receiver<CurrentLists>> {
        self.gateway().map(|gateway| gateway.other_subscribers(timeout))
    }

    fn users(&self) -> Option<watch::Receiver<Option<Arc<RedisUsers>>>> {
        self.gateway().inspect(|gateway| gateway.update_users());
        Some(self.0.users.subscribe())
    }

    fn acl_requests(&self) -> Option<mpsc::Receiver<AclRequest>> {
        self.0.acl_requests.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    fn peers(&self) -> Option<BTreeMap<u64, Option<Instant>>> {
        Some(self.gateway().map_or_else(BTreeMap::new, Gateway::peers))
    }

    fn ask_peer(&self, node: u64, request: Bytes) -> PeerAnswer {
        let gateway = self.gateway().cloned();
        Box::pin(async move { gateway?.ask_peer(node, request).await })
    }

    fn peer_calls(&self) -> Option<mpsc::Receiver<PeerCall>> {
        let (calls, received) = mpsc::channel(PEER_CALLS_MAX);
        self.tell(move |gateway| gateway.take_peer_calls(calls));
        Some(received)
    }

    fn stored_bytes(&self) -> u64 {
        self.gateway().map_or(0, Gateway::stored_bytes)
    }

    fn bound_stored_bytes(&self, bound: u64) {
        self.tell(move |gateway| gateway.bound_stored_bytes(bound));
    }

    fn set_has_clients(&self, has_clients: bool) {
        self.tell(move |gateway| gateway.set_has_clients(has_clients));
    }

    fn audit(&self, event: Event) {
        if let Some(gateway) = self.gateway() {
            gateway.notes().add(event);
        }
    }

    fn on_lookup(&self) {
        self.gateway().into_iter().for_each(Gateway::on_lookup);
    }

    fn on_refusal(&self, limit: Limit) {
        if let Some(gateway) = self.gateway() {
            gateway.metrics().count_refusal(limit, "a command of a Redis client".to_owned());
        }
    }

    fn report(&self, report: RedisReport) {
        if let Some(gateway) = self.gateway() {
            gateway.metrics().set_redis(report);
        }
    }

    fn report_workload(&self, workload: Workload) {
        if let Some(gateway) = self.gateway() {
            gateway.metrics().set_workload(workload);
        }
    }

    fn client_number(&self) -> Option<u64> {
        self.gateway()?.client_number()
    }

    fn watch_pause(&self, watcher: PauseWatcher) {
        self.tell(move |gateway| gateway.watch_pause(watcher));
    }

    fn watch_slow_runs(&self, watcher: SlowRunWatcher) {
        self.tell(move |gateway| gateway.metrics().slow_runs.watch(watcher));
    }

    fn watch_unread_replies(&self, excess: Box<dyn Fn() -> usize + Send + Sync>) {
        self.tell(move |gateway| gateway.watch_unread_replies(excess));
    }
}
