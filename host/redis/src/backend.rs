//! The interface through which the listener uses the node.

use bytes::Bytes;
use outboard_wire::audit::Event;
use outboard_wire::entry_limits::Limit;
use outboard_wire::gateway::{GatewayRequest, NodeSummary, PauseWatcher, PeerCall, RdbPart, Submission};
use outboard_wire::key_stats::KeyStats;
use outboard_wire::manifest::Manifest;
use outboard_wire::metrics::RedisReport;
use outboard_wire::redis_users::{AclRequest, RedisUsers};
use outboard_wire::slow_runs::SlowRunWatcher;
use outboard_wire::subscribers::CurrentLists;
use outboard_wire::workload::Workload;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::Receiver;
use tokio::sync::{oneshot, watch};

/// Interval at which a thread looks whether the node has started.
const START_CHECK_EVERY: Duration = Duration::from_millis(10);

/// The future reply of another node's listener; `None` if there is none in time.
pub type PeerAnswer = Pin<Box<dyn Future<Output = Option<Bytes>>>>;

/// The node, as the listener uses it. The methods are called on the listener's threads and must
/// never block.
pub trait Backend: Clone + 'static {
    /// Submits requests, in order. The node should put all requests of one call into the log
    /// together.
    fn submit(&self, requests: Vec<GatewayRequest>);
    /// Like [`Backend::submit`], which it calls by default. A node that takes these requests as
    /// they are saves an allocation for each.
    fn submit_all(&self, requests: Vec<Submission>) {
        self.submit(requests.into_iter().map(GatewayRequest::from).collect());
    }
    /// Returns the manifest of the active engine, or `None` while the node is starting or does not
    /// have the engine. This is called often: return clones of one `Arc` until the engine or
    /// the limits in [`Backend::summary`] change.
    fn manifest(&self) -> Option<Arc<Manifest>>;
    /// Returns a number that changes after each change of the manifest. The listener then asks for
    /// the manifest only when it has changed. With `None`, it asks in every turn of a connection.
    fn manifest_version(&self) -> Option<u64> {
        None
    }
    /// Returns the data about the node and its cluster that INFO, SENTINEL and CLUSTER show.
    fn summary(&self) -> NodeSummary;
    /// Returns whether the node takes no commands yet. All but PING, INFO and handshakes then wait.
    /// The end of this time is final, and changes [`Backend::manifest_version`].
    fn is_starting(&self) -> bool {
        false
    }
    /// Returns whether the node is loading its own engine or log. PING then fails.
    fn is_loading(&self) -> bool {
        false
    }
    /// Returns what the engine has counted on this node, if it counts.
    fn key_stats(&self) -> Option<KeyStats> {
        None
    }
    /// Asks for an RDB file with all keys, if the node can make one.
    fn rdb_file(&self) -> Option<Receiver<RdbPart>> {
        None
    }
    /// Asks for the subscribers of the other nodes, if there can be any.
    fn other_subscribers(&self, _timeout: Duration) -> Option<oneshot::Receiver<CurrentLists>> {
        None
    }
    /// Returns the users as the node has applied them, if it can store any. They are `None` until it
    /// has opened its tables.
    fn users(&self) -> Option<watch::Receiver<Option<Arc<RedisUsers>>>> {
        None
    }
    /// Returns the ACL commands that the cluster's admins send to this node. This is called once.
    fn acl_requests(&self) -> Option<Receiver<AclRequest>> {
        None
    }
    /// Returns the numbers of the other nodes, each with the time since which it is connected. `None`
    /// if there can never be any.
    fn peers(&self) -> Option<BTreeMap<u64, Option<Instant>>> {
        None
    }
    /// Sends a request to the listener of another node.
    fn ask_peer(&self, _node: u64, _request: Bytes) -> PeerAnswer {
        Box::pin(std::future::ready(None))
    }
    /// Returns the requests that the listeners of other nodes send. This is called once.
    fn peer_calls(&self) -> Option<Receiver<PeerCall>> {
        None
    }
    /// Returns the size of the node's data, in bytes.
    fn stored_bytes(&self) -> u64 {
        0
    }
    /// Reports the size above which the listener refuses writes that add data; 0 if there is none.
    fn bound_stored_bytes(&self, _bound: u64) {}
    /// Reports whether the listener admits clients, or has yet to answer some.
    fn set_has_clients(&self, _has_clients: bool) {}
    /// Reports an event for the audit trail that no request to the node records.
    fn audit(&self, _event: Event) {}
    /// Reports that a client has asked which node to use.
    fn on_lookup(&self) {}
    /// Reports that the listener has refused a command because it exceeds this limit.
    fn on_refusal(&self, _limit: Limit) {}
    /// Reports the numbers of clients and commands, about once a second.
    fn report(&self, _report: RedisReport) {}
    /// Reports which commands take time and which errors occur, about once a second.
    fn report_workload(&self, _workload: Workload) {}
    /// Gives the node a function that tells by how many bytes the unread replies exceed their
    /// budget. The node should then produce long replies only as fast as clients read them.
    fn watch_unread_replies(&self, _excess: Box<dyn Fn() -> usize + Send + Sync>) {}
    /// Gives the node a function to which it passes its summaries while they concern a pause.
    fn watch_pause(&self, _watcher: PauseWatcher) {}
    /// Gives the node a function to which it passes the commands that have run for long.
    fn watch_slow_runs(&self, _watcher: SlowRunWatcher) {}
    /// Returns a number that is greater than those of all earlier connections of the node, unless it is starting.
    fn client_number(&self) -> Option<u64> {
        None
    }
}

/// An object-safe version of [`Backend`].
pub(crate) trait DynBackend {
    fn submit(&self, requests: Vec<Submission>);
    fn manifest(&self) -> Option<Arc<Manifest>>;
    fn manifest_version(&self) -> Option<u64>;
    fn summary(&self) -> NodeSummary;
    fn is_starting(&self) -> bool;
    fn is_loading(&self) -> bool;
    fn key_stats(&self) -> Option<KeyStats>;
    fn rdb_file(&self) -> Option<Receiver<RdbPart>>;
    fn users(&self) -> Option<watch::Receiver<Option<Arc<RedisUsers>>>>;
    fn acl_requests(&self) -> Option<Receiver<AclRequest>>;
    fn peers(&self) -> Option<BTreeMap<u64, Option<Instant>>>;
    fn ask_peer(&self, node: u64, request: Bytes) -> PeerAnswer;
    fn peer_calls(&self) -> Option<Receiver<PeerCall>>;
    fn stored_bytes(&self) -> u64;
    fn bound_stored_bytes(&self, bound: u64);
    fn set_has_clients(&self, has_clients: bool);
    fn other_subscribers(&self, timeout: Duration) -> Option<oneshot::Receiver<CurrentLists>>;
    fn audit(&self, event: Event);
    fn on_lookup(&self);
    fn on_refusal(&self, limit: Limit);
    fn report(&self, report: RedisReport);
    fn report_workload(&self, workload: Workload);
    fn client_number(&self) -> Option<u64>;
}

impl dyn DynBackend {
    /// Waits until the node takes commands.
    pub(crate) async fn until_started(&self) {
        while self.is_starting() {
            tokio::time::sleep(START_CHECK_EVERY).await;
        }
    }
}

/// Hides the type of a backend.
pub(crate) struct Erased<B>(pub(crate) B);

impl<B: Backend> DynBackend for Erased<B> {
    fn submit(&self, requests: Vec<Submission>) {
        self.0.submit_all(requests);
    }

    fn manifest(&self) -> Option<Arc<Manifest>> {
        self.0.manifest()
    }

    fn manifest_version(&self) -> Option<u64> {
        self.0.manifest_version()
    }

    fn summary(&self) -> NodeSummary {
        self.0.summary()
    }

    fn is_starting(&self) -> bool {
        self.0.is_starting()
    }

    fn is_loading(&self) -> bool {
        self.0.is_loading()
    }

    fn key_stats(&self) -> Option<KeyStats> {
        self.0.key_stats()
    }

    fn rdb_file(&self) -> Option<Receiver<RdbPart>> {
        self.0.rdb_file()
    }

    fn users(&self) -> Option<watch::Receiver<Option<Arc<RedisUsers>>>> {
        self.0.users()
    }

    fn acl_requests(&self) -> Option<Receiver<AclRequest>> {
        self.0.acl_requests()
    }

    fn peers(&self) -> Option<BTreeMap<u64, Option<Instant>>> {
        self.0.peers()
    }

    fn ask_peer(&self, node: u64, request: Bytes) -> PeerAnswer {
        self.0.ask_peer(node, request)
    }

    fn peer_calls(&self) -> Option<Receiver<PeerCall>> {
        self.0.peer_calls()
    }

    fn stored_bytes(&self) -> u64 {
        self.0.stored_bytes()
    }

    fn bound_stored_bytes(&self, bound: u64) {
        self.0.bound_stored_bytes(bound);
    }

    fn set_has_clients(&self, has_clients: bool) {
        self.0.set_has_clients(has_clients);
    }

    fn other_subscribers(&self, timeout: Duration) -> Option<oneshot::Receiver<CurrentLists>> {
        self.0.other_subscribers(timeout)
    }

    fn audit(&self, event: Event) {
        self.0.audit(event);
    }

    fn on_lookup(&self) {
        self.0.on_lookup();
    }

    fn on_refusal(&self, limit: Limit) {
        self.0.on_refusal(limit);
    }

    fn report(&self, report: RedisReport) {
        self.0.report(report);
    }

    fn report_workload(&self, workload: Workload) {
        self.0.report_workload(workload);
    }

    fn client_number(&self) -> Option<u64> {
        self.0.client_number()
    }
}
