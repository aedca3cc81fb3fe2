//! The gateway: the interface through which a listener for another protocol on this node, such as
//! Redis, sends requests to the cluster without a network connection.
//!
//! The event loop processes submitted requests in its next turn, together with all other input, so
//! their writes share one batch of the log. The number of waiting requests is limited: further ones
//! are answered with [`Response::Overloaded`] at once. One turn of the loop takes only a limited
//! number of requests, so that heartbeats are never late.

use crate::data_dir::client_numbers::ClientNumbers;
use crate::listener_calls::ListenerCalls;
use crate::workers::backlog::ReplyBacklog;
use crate::workers::changes::ChangeHistory;
use crate::workers::persist::StoredSize;
use bytes::Bytes;
use outboard_net::Counters;
use outboard_raft::NodeId;
use outboard_sandbox::{Component, Digest, Manifest};
use outboard_wire::audit::Notes;
use outboard_wire::client::Response;
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::gateway::{GatewayRequest, NodeSummary, PauseWatcher, PeerCall, RdbPart, Service, Submission};
use outboard_wire::key_stats::KeyStats;
use outboard_wire::limits::{BACKUPS_MAX, GATEWAY_TURN_BYTES, GATEWAY_TURN_REQUESTS, PENDING_REQUESTS_MAX};
use outboard_wire::listeners::{Advertised, FurtherPorts};
use outboard_wire::metrics::{Metrics, NodeReport};
use outboard_wire::redis_users::{AclRequest, NO_LISTENER, RedisUsers};
use outboard_wire::subscribers::CurrentLists;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{Receiver, Sender, UnboundedReceiver, UnboundedSender, channel, unbounded_channel};
use tokio::sync::{oneshot, watch};

/// Age at which a summary no longer tells which listeners are running.
const LISTENERS_AGE_MAX: Duration = Duration::from_secs(3);

/// A call of [`Gateway::other_subscribers`]: its timeout, and the way back.
pub(crate) type ListsRequest = (Duration, oneshot::Sender<CurrentLists>);

/// A handle to send requests to one node. Clones refer to the same node. When the node has ended,
/// all requests are answered with [`Response::NotDone`].
#[derive(Clone)]
pub struct Gateway {
    requests: UnboundedSender<Vec<Submission>>,
    shared: Arc<SharedState>,
}

/// State that the event loop and all gateways share.
struct SharedState {
    /// Number of requests that were submitted and not yet taken by the event loop.
    queued: AtomicUsize,
    state: Mutex<GatewayState>,
    /// Number of times that the manifest was set.
    manifest_version: AtomicU64,
    /// The node is loading until it has applied this index.
    loads_until: AtomicU64,
    started: Instant,
    metrics: Arc<Metrics>,
    notes: Arc<Notes>,
    backlog: Arc<ReplyBacklog>,
    stored: Arc<StoredSize>,
    listener_calls: Arc<ListenerCalls>,
}

/// The state that the event loop and the gateways publish to each other.
#[derive(Default)]
struct GatewayState {
    manifest: Option<Arc<Manifest>>,
    /// The component, the limits and the format level for which `manifest` was published.
    engine: (Option<Digest>, Option<EntryLimits>, u8),
    /// Whether that component can count its lookups.
    counts_lookups: bool,
    summary: Arc<NodeSummary>,
    /// When the event loop last updated `summary`.
    summary_at: Option<Instant>,
    changes: Option<Arc<ChangeHistory>>,
    report: Option<Arc<NodeReport>>,
    counters: Counters,
    /// The address of this node's Redis listener.
    advertised: Option<Advertised>,
    ports: FurtherPorts,
    /// Whether a client of that listener has asked which node to use.
    has_lookups: bool,
    /// Whether that listener admits clients, or has yet to answer some.
    has_clients: bool,
    /// Takes the way back for each RDB file that is wanted.
    rdb_requests: Option<Sender<Sender<RdbPart>>>,
    lists_requests: Option<UnboundedSender<ListsRequest>>,
    /// The Redis users that the node has applied; `None` until it has opened its tables.
    users: watch::Sender<Option<Arc<RedisUsers>>>,
    /// Takes the ACL commands of admins to the Redis listener.
    acl_requests: Option<Sender<AclRequest>>,
    pause_watcher: Option<PauseWatcher>,
    client_numbers: Option<ClientNumbers>,
}

impl Gateway {
    /// Submits requests. The event loop processes them in its next turn. This never blocks.
    pub fn submit(&self, requests: Vec<GatewayRequest>) {
        self.submit_all(requests.into_iter().map(Submission::from).collect());
    }

    /// Like [`Gateway::submit`], for a listener with many requests.
    pub fn submit_all(&self, requests: Vec<Submission>) {
        let count = requests.len();
        let queued = self.shared.queued.fetch_add(count, Ordering::Relaxed);
        if queued + count > PENDING_REQUESTS_MAX {
            self.shared.queued.fetch_sub(count, Ordering::Relaxed);
            return requests.into_iter().for_each(|request| request.reply.send(Response::Overloaded));
        }
        if let Err(refused) = self.requests.send(requests) {
            let ended = || Response::NotDone("the node has ended".into());
            refused.0.into_iter().for_each(|request| request.reply.send(ended()));
        }
    }

    /// The manifest of the active engine: its commands, which of them write, and which arguments
    /// are keys. It changes with an engine upgrade. `None` before the first leader has proposed an
    /// engine, and while this node does not have its component.
    pub fn manifest(&self) -> Option<Arc<Manifest>> {
        self.shared.state().manifest.clone()
    }

    /// A number that changes after each change of [`Gateway::manifest`], which is also replaced when
    /// the limits or the format level in [`Gateway::summary`] change. Reading it takes no lock.
    pub fn manifest_version(&self) -> u64 {
        self.shared.manifest_version.load(Ordering::Acquire)
    }

    /// A summary of the node's state. It may be a moment old, but not the applied index.
    pub fn summary(&self) -> NodeSummary {
        let uptime_ms = u64::try_from(self.shared.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        // The event loop also takes this lock, so only a pointer is copied while it is held.
        let (summary, told_at, changes) = {
            let state = self.shared.state();
            (state.summary.clone(), state.summary_at, state.changes.clone())
        };
        let applied = changes.map_or(summary.applied, |changes| changes.newest());
        let age = told_at.map_or(Duration::ZERO, |at| at.elapsed());
        let time_us = summary.time_us.saturating_add(u64::try_from(age.as_micros()).unwrap_or(u64::MAX));
        let listeners = if age <= LISTENERS_AGE_MAX { summary.listeners.clone() } else { Arc::default() };
        NodeSummary { uptime_ms, time_us, applied, listeners, ..(*summary).clone() }
    }

    /// Whether the node is loading its engine, or applying the log that it had when it started. A
    /// node that only waits for its peers is not. Afterwards, this takes no lock.
    pub fn is_loading(&self) -> bool {
        let until = self.shared.loads_until.load(Ordering::Acquire);
        // Replies to writes may leave before the event loop learns that they are applied.
        until > 0 && self.shared.state().changes.clone().is_none_or(|changes| changes.newest() < until)
    }

    /// What engines have counted on this node. `None` if the active one is too old to count.
    pub fn key_stats(&self) -> Option<KeyStats> {
        self.shared.state().counts_lookups.then(|| self.shared.metrics.key_stats.read())
    }

    /// Tells the other members where this node serves Redis clients.
    pub fn advertise(&self, address: Advertised) {
        self.shared.state().advertised = Some(address);
    }

    /// Tells the other members about the further ports of the Redis listener. Call it before
    /// [`Gateway::advertise`].
    pub fn advertise_ports(&self, ports: FurtherPorts) {
        self.shared.state().ports = ports;
    }

    /// Tells the node whether its listener admits clients, or has yet to answer some. The node waits
    /// for the end of that before it stops or is removed: see [`NodeSummary::service`].
    pub fn set_has_clients(&self, has_clients: bool) {
        self.shared.state().has_clients = has_clients;
    }

    /// Tells all members that a Redis client has asked which node to use.
    pub fn on_lookup(&self) {
        self.shared.state().has_lookups = true;
    }

    /// Tells the node how to learn by how many bytes the unread replies of a listener exceed their
    /// budget. It then applies further writes with long replies only as fast as clients read.
    pub fn watch_unread_replies(&self, excess: Box<dyn Fn() -> usize + Send + Sync>) {
        self.shared.backlog.watch(excess);
    }

    /// Passes the current summary to a function, and then those that concern a pause. The function must not use the
    /// gateway.
    pub fn watch_pause(&self, watcher: PauseWatcher) {
        let mut state = self.shared.state();
        watcher(&state.summary);
        state.pause_watcher = Some(watcher);
    }

    /// A number that no earlier connection of this node has had, not even before a restart. `None` while the node is
    /// starting.
    pub fn client_number(&self) -> Option<u64> {
        self.shared.state().client_numbers.as_mut().map(ClientNumbers::take)
    }

    /// Asks for an RDB file with every acknowledged write. The parts end at once if the node is
    /// starting, has ended, or has too many such requests. Dropping them cancels the file.
    pub fn rdb_file(&self) -> Receiver<RdbPart> {
        let (parts, received) = channel(1);
        if let Some(requests) = &self.shared.state().rdb_requests {
            requests.try_send(parts).ok();
        }
        received
    }

    /// Asks for the subscribers of the other nodes. There is no answer if the node is starting or has
    /// ended.
    pub fn other_subscribers(&self, timeout: Duration) -> oneshot::Receiver<CurrentLists> {
        let (reply, lists) = oneshot::channel();
        if let Some(requests) = &self.shared.state().lists_requests {
            // After an error, the receiver sees that there is no answer.
            drop(requests.send((timeout, reply)));
        }
        lists
    }

    /// The numbers of the other nodes, each with the time since which it is connected.
    pub fn peers(&self) -> BTreeMap<u64, Option<Instant>> {
        self.shared.listener_calls.peers()
    }

    /// Sends a request to the listener of another node. Returns `None` if there is no reply in time,
    /// which takes about a second for a dead node.
    pub async fn ask_peer(&self, node: u64, request: Bytes) -> Option<Bytes> {
        self.shared.listener_calls.ask(NodeId(node), request).await
    }

    /// From now on, passes the requests of other nodes' listeners to this one.
    pub fn take_peer_calls(&self, calls: Sender<PeerCall>) {
        self.shared.listener_calls.set_listener(calls);
    }

    /// From now on, passes the Redis users that the node has applied and the ACL commands of admins
    /// to a listener.
    pub fn share_users(&self, users: watch::Sender<Option<Arc<RedisUsers>>>, acl_requests: Sender<AclRequest>) {
        let mut state = self.shared.state();
        users.send_replace(state.users.borrow().clone());
        (state.users, state.acl_requests) = (users, Some(acl_requests));
    }

    /// Passes on the users of all changes that a listener can have got. The event loop does so a
    /// moment later.
    pub fn update_users(&self) {
        let state = self.shared.state();
        let changes = state.changes.as_deref().filter(|_| state.users.borrow().is_some());
        changes.and_then(ChangeHistory::users).inspect(|users| publish_users(&state.users, users));
    }

    /// The size of the node's tables without their dead records, in bytes. It is measured twice a
    /// second. A node that has withdrawn returns the leader's size.
    pub fn stored_bytes(&self) -> u64 {
        match self.shared.stored.leader_bytes.load(Ordering::Relaxed) {
            0 => self.shared.stored.bytes.load(Ordering::Relaxed),
            bytes => bytes,
        }
    }

    /// Tells the node above which [`Gateway::stored_bytes`] a listener refuses writes; 0 if it never
    /// does. Above it, the node empties its write buffers at once.
    pub fn bound_stored_bytes(&self, bound: u64) {
        self.shared.stored.bound.store(bound, Ordering::Relaxed);
    }

    /// Takes the events of this node for the audit trail.
    pub fn notes(&self) -> &Notes {
        &self.shared.notes
    }

    /// What the node measures about its requests and its disk.
    pub fn metrics(&self) -> &Metrics {
        &self.shared.metrics
    }

    /// The state of the node and the counters of its network layer, at the last tick of its event
    /// loop, and the time since then. `None` before the first tick.
    pub fn report(&self) -> Option<(Arc<NodeReport>, Counters, Duration)> {
        let state = self.shared.state();
        let age = state.summary_at.map_or(Duration::ZERO, |at| at.elapsed());
        Some((state.report.clone()?, state.counters.clone(), age))
    }

    /// Time since the event loop has last reported its state, which it does with every tick. It is
    /// long if the node hangs.
    pub fn silent_for(&self) -> Duration {
        self.shared.state().summary_at.map_or_else(|| self.shared.started.elapsed(), |at| at.elapsed())
    }
}

impl SharedState {
    fn state(&self) -> std::sync::MutexGuard<'_, GatewayState> {
        // A panic cannot leave this state half-written: each field is replaced as a whole.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The event loop's end of all gateways.
pub(crate) struct GatewayReceiver {
    requests: UnboundedReceiver<Vec<Submission>>,
    /// Requests that were received but left for a later turn.
    deferred: VecDeque<Submission>,
    shared: Arc<SharedState>,
}

/// Creates a gateway and the event loop's end of it.
pub(crate) fn open() -> (Gateway, GatewayReceiver) {
    let (sender, requests) = unbounded_channel();
    let shared = Arc::new(SharedState {
        queued: AtomicUsize::new(0),
        state: Mutex::default(),
        manifest_version: AtomicU64::new(0),
        loads_until: AtomicU64::new(u64::MAX),
        started: Instant::now(),
        metrics: Arc::default(),
        notes: Arc::default(),
        backlog: Arc::default(),
        stored: Arc::default(),
        listener_calls: Arc::default(),
    });
    (
        Gateway { requests: sender, shared: shared.clone() },
        GatewayReceiver { requests, deferred: VecDeque::new(), shared },
    )
}

impl GatewayReceiver {
    /// Waits for a request. Returns false once all gateways are dropped. If the future is dropped
    /// while it waits, no request is lost.
    pub(crate) async fn wait(&mut self) -> bool {
        if self.deferred.is_empty() {
            match self.requests.recv().await {
                Some(requests) => self.deferred = requests.into(),
                None => return false,
            }
        }
        true
    }

    /// Takes the requests for one turn of the event loop: up to [`GATEWAY_TURN_REQUESTS`], and no
    /// more once their arguments exceed [`GATEWAY_TURN_BYTES`].
    pub(crate) fn take(&mut self, into: &mut Vec<Submission>) {
        let before = into.len();
        let mut bytes = 0;
        while into.len() - before < GATEWAY_TURN_REQUESTS && bytes < GATEWAY_TURN_BYTES {
            let Some(request) = self.deferred.pop_front() else {
                match self.requests.try_recv() {
                    Ok(requests) => self.deferred = requests.into(),
                    Err(_) => break,
                }
                continue;
            };
            bytes += request.body.argument_bytes();
            into.push(request);
        }
        self.shared.queued.fetch_sub(into.len() - before, Ordering::Relaxed);
    }

    /// The addresses of this node's Redis listener, and whether a client has asked it which node to
    /// use.
    pub(crate) fn listener(&self) -> (Option<Advertised>, FurtherPorts, bool) {
        let state = self.shared.state();
        (state.advertised.clone(), state.ports.clone(), state.has_lookups)
    }

    pub(crate) fn has_clients(&self) -> bool {
        self.shared.state().has_clients
    }

    /// The event loop has ended for good. Tells the listeners, and answers all requests that were not
    /// processed, so that nobody waits for the last flush.
    pub(crate) fn close(&mut self) {
        {
            let mut state = self.shared.state();
            Arc::make_mut(&mut state.summary).service = Service::Closing;
            state.report.iter_mut().for_each(|report| Arc::make_mut(report).is_leaving = true);
        }
        self.requests.close();
        while let Ok(requests) = self.requests.try_recv() {
            self.deferred.extend(requests);
        }
        self.deferred.drain(..).for_each(|request| request.reply.send(Response::NotDone("the node has ended".into())));
    }

    /// Publishes the manifest and the limits, if one of them or the format level has changed.
    pub(crate) fn set_engine(&self, component: Option<&Arc<Component>>, limits: Option<EntryLimits>) {
        let mut state = self.shared.state();
        let engine = (component.map(|component| component.digest()), limits, state.summary.format_level);
        if state.engine == engine {
            return;
        }
        (state.engine, state.manifest) = (engine, component.map(|component| Arc::new(component.manifest().clone())));
        state.counts_lookups = component.is_some_and(|component| component.can_count_lookups());
        drop(state);
        self.shared.manifest_version.fetch_add(1, Ordering::Release);
    }

    /// Publishes the Redis users, if they are newer.
    pub(crate) fn set_users(&self, users: &Arc<RedisUsers>) {
        publish_users(&self.shared.state().users, users);
    }

    /// Passes an admin's ACL command to the Redis listener.
    pub(crate) fn pass_acl_request(&self, request: AclRequest) {
        let listener = self.shared.state().acl_requests.clone();
        let Some(listener) = listener else { return request.reply.send(Response::Invalid(NO_LISTENER.into())) };
        if let Err(refused) = listener.try_send(request) {
            refused.into_inner().reply.send(Response::Overloaded);
        }
    }

    pub(crate) fn set_client_numbers(&self, numbers: ClientNumbers) {
        self.shared.state().client_numbers = Some(numbers);
    }

    pub(crate) fn set_changes(&self, changes: Arc<ChangeHistory>) {
        self.shared.state().changes = Some(changes);
    }

    /// The requests of [`Gateway::rdb_file`] from now on.
    pub(crate) fn rdb_requests(&self) -> Receiver<Sender<RdbPart>> {
        let (requests, received) = channel(BACKUPS_MAX);
        self.shared.state().rdb_requests = Some(requests);
        received
    }

    /// The requests of [`Gateway::other_subscribers`] from now on.
    pub(crate) fn lists_requests(&self) -> UnboundedReceiver<ListsRequest> {
        let (requests, received) = unbounded_channel();
        self.shared.state().lists_requests = Some(requests);
        received
    }

    pub(crate) fn backlog(&self) -> Arc<ReplyBacklog> {
        self.shared.backlog.clone()
    }

    pub(crate) fn stored_size(&self) -> Arc<StoredSize> {
        self.shared.stored.clone()
    }

    pub(crate) fn listener_calls(&self) -> Arc<ListenerCalls> {
        self.shared.listener_calls.clone()
    }

    pub(crate) fn notes(&self) -> Arc<Notes> {
        self.shared.notes.clone()
    }

    pub(crate) fn metrics(&self) -> &Arc<Metrics> {
        &self.shared.metrics
    }

    pub(crate) fn set_report(&self, report: NodeReport, counters: Counters) {
        let report = Some(Arc::new(report));
        let mut state = self.shared.state();
        state.report = report;
        state.counters = counters;
    }

    pub(crate) fn set_summary(&self, summary: NodeSummary) {
        let mut state = self.shared.state();
        // The log's time does not follow the listener's clock exactly, so each summary corrects the end.
        let is_on = |it: &NodeSummary| it.pause.until_ms > it.time_us / 1_000;
        if let Some(watcher) = state.pause_watcher.as_ref().filter(|_| is_on(&summary) || is_on(&state.summary)) {
            watcher(&summary);
        }
        state.summary = Arc::new(summary);
        state.summary_at = Some(Instant::now());
    }

    pub(crate) fn set_loads_until(&self, index: Option<u64>) {
        // The listener's threads read the neighbouring fields all the time.
        if self.shared.loads_until.load(Ordering::Relaxed) != index.unwrap_or(0) {
            self.shared.loads_until.store(index.unwrap_or(0), Ordering::Release);
        }
    }

    /// Sets what [`Gateway::stored_bytes`] returns in place of the node's own size.
    pub(crate) fn set_leader_bytes(&self, bytes: Option<u64>) {
        self.shared.stored.leader_bytes.store(bytes.unwrap_or(0), Ordering::Relaxed);
    }
}

impl Drop for GatewayReceiver {
    fn drop(&mut self) {
        self.close();
    }
}

fn publish_users(to: &watch::Sender<Option<Arc<RedisUsers>>>, users: &Arc<RedisUsers>) {
    to.send_if_modified(|published| {
        let is_newer = published.as_ref().is_none_or(|before| before.revision < users.revision);
        is_newer.then(|| *published = Some(users.clone())).is_some()
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_wire::client::{CommandRequest, Consistency, RequestBody};
    use std::sync::Weak;

    fn ask(argument: &Bytes) -> GatewayRequest {
        let body = RequestBody::Command(CommandRequest {
            arguments: vec![argument.clone()],
            consistency: Consistency::Linearizable,
            id: None,
        });
        GatewayRequest { body, timeout_ms: 1, client: Weak::new(), reply: Box::new(|_| ()) }
    }

    #[tokio::test]
    async fn one_turn_of_the_loop_takes_a_bounded_share_and_the_next_turns_take_the_rest() {
        let (gateway, mut receiver) = open();
        let small = Bytes::from_static(b"x");
        let large = Bytes::from(vec![0; GATEWAY_TURN_BYTES]);
        gateway.submit((0..GATEWAY_TURN_REQUESTS + 5).map(|_| ask(&small)).collect());
        gateway.submit((0..3).map(|_| ask(&large)).collect());
        let mut turns = Vec::new();
        while turns.iter().sum::<usize>() < GATEWAY_TURN_REQUESTS + 8 {
            assert!(receiver.wait().await);
            let mut taken = Vec::new();
            receiver.take(&mut taken);
            turns.push(taken.len());
        }
        assert_eq!(turns, [GATEWAY_TURN_REQUESTS, 6, 1, 1]);
        assert_eq!(receiver.shared.queued.load(Ordering::Relaxed), 0);
        drop(gateway);
        assert!(!receiver.wait().await, "all gateways are dropped");
    }
}
