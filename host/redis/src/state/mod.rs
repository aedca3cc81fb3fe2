//! The state that commands, connections and tasks work on: [`ListenerState`] is the listener as one
//! thread sees it, and `shared` is what all threads have in common.

pub(crate) mod clients;
pub(crate) mod jobs;
pub(crate) mod log_throttle;
pub(crate) mod shared;

use crate::backend::{Backend, DynBackend, Erased};
use crate::features::blocking::BlockingCommand;
use crate::features::counters::Counters;
use crate::features::discovery::{Answers, seen_from};
use crate::features::guards::{LastCount, Refusal};
use crate::features::monitor::Monitors;
use crate::features::pause::PausedClients;
use crate::features::subscriptions::Subscriptions;
use crate::features::subscriptions::survey::Surveys;
use crate::features::tracking::Tracking;
use crate::memory::MemoryQuota;
use crate::options::Options;
use crate::protocol::stream::Address;
use crate::replies::inbox::{Inbox, Ticket};
use bytes::BytesMut;
use clients::{KillReply, Wanted};
use jobs::{AclJob, Jobs, LoginJob};
use log_throttle::LogTopic;
use outboard_wire::audit::Actor;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::gateway::{ReplyTo, Submission};
use outboard_wire::limits::redis::READ_BYTES;
use outboard_wire::listeners::{Endpoint, Port};
use shared::SharedState;
use std::cell::RefCell;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, oneshot};

/// Maximum number of requests for which a new batch has room from the start.
const BATCH_CAPACITY_MAX: usize = 1_024;

/// Interval at which a thread looks whether the node has started.
const START_CHECK_EVERY: Duration = Duration::from_millis(10);

/// The state of one thread.
pub(crate) struct ListenerState {
    pub(crate) shared: Arc<SharedState>,
    /// The index of this thread in [`SharedState::threads`].
    pub(crate) thread: usize,
    pub(crate) backend: Box<dyn DynBackend>,
    pub(crate) options: Options,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) counters: Arc<Counters>,
    /// Buffer into which all connections read.
    pub(crate) scratch: RefCell<BytesMut>,
    /// Buffer for replies that the listener writes itself.
    pub(crate) reply_buffer: RefCell<Vec<u8>>,
    /// Whether the node can store users.
    pub(crate) has_stored_users: bool,
    /// The commands that wait until a leader has confirmed the users, with their deadlines: those that
    /// go on without an answer, and those that would fail.
    pub(crate) unconfirmed: [Jobs<(Ticket, Instant)>; 2],
    pub(crate) logins: Jobs<LoginJob>,
    pub(crate) acl_jobs: Jobs<AclJob>,
    pub(crate) client_lists: Jobs<(Ticket, Wanted)>,
    pub(crate) client_kills: Jobs<(Ticket, Wanted, KillReply)>,
    pub(crate) paused: PausedClients,
    replicas: LastCount,
    /// The clients of MONITOR, and those of MONITOR CLUSTER.
    pub(crate) command_monitors: Monitors,
    pub(crate) change_monitors: Monitors,
    pub(crate) surveys: Jobs<(Ticket, Surveys)>,
    /// The SYNC commands whose files have not begun.
    pub(crate) rdb_files: Jobs<(Ticket, Arc<Actor>)>,
    /// The INFO commands that wait for the numbers of keys.
    pub(crate) key_counts: Jobs<Ticket>,
    /// The connections that wait for the messages up to an index, before they unsubscribe.
    pub(crate) awaited_messages: Jobs<(Ticket, u64)>,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) tracking: Tracking,
    /// Which master the connections were told lately.
    pub(crate) answers: Answers,
    /// The blocking commands that have no task yet.
    pub(crate) blocking: Jobs<BlockingCommand>,
    /// Requests of this turn, which are submitted together.
    submitted: RefCell<Vec<Submission>>,
    has_submitted: Notify,
}

impl ListenerState {
    pub(crate) fn new(shared: Arc<SharedState>, thread: usize, backend: impl Backend) -> ListenerState {
        let handle = &shared.threads[thread];
        backend.bound_stored_bytes(shared.guards.stored_bytes_max());
        let has_stored_users = backend.users().is_some();
        if !has_stored_users {
            shared.credentials.confirm();
        }
        ListenerState {
            thread,
            has_stored_users,
            unconfirmed: [Jobs::new(), Jobs::new()],
            logins: Jobs::new(),
            acl_jobs: Jobs::new(),
            backend: Box::new(Erased(backend)),
            options: shared.options.clone(),
            inbox: handle.inbox.clone(),
            counters: handle.counters.clone(),
            scratch: RefCell::new(BytesMut::with_capacity(READ_BYTES)),
            reply_buffer: RefCell::default(),
            client_lists: Jobs::new(),
            client_kills: Jobs::new(),
            paused: PausedClients::default(),
            replicas: LastCount::default(),
            command_monitors: Monitors::default(),
            change_monitors: Monitors::default(),
            surveys: Jobs::new(),
            rdb_files: Jobs::new(),
            key_counts: Jobs::new(),
            awaited_messages: Jobs::new(),
            subscriptions: Subscriptions::new(shared.subscriptions.clone(), thread),
            tracking: Tracking::new(shared.tracking.clone(), thread),
            answers: Answers::default(),
            blocking: Jobs::new(),
            submitted: RefCell::default(),
            has_submitted: Notify::new(),
            shared,
        }
    }

    // ---- Requests

    /// Lets `make` append requests to the queue. They are handed to the node after all connections
    /// that are ready now have had their turn. `make` must not queue requests in another way.
    pub(crate) fn submit<T>(&self, make: impl FnOnce(&mut Vec<Submission>) -> T) -> T {
        let mut requests = self.submitted.borrow_mut();
        let was_empty = requests.is_empty();
        let result = make(&mut requests);
        if was_empty && !requests.is_empty() {
            self.has_submitted.notify_one();
        }
        result
    }

    /// Queues a request that belongs to no connection, and returns its future response.
    pub(crate) fn ask(&self, body: RequestBody, timeout_ms: u32) -> impl Future<Output = Response> + use<> {
        self.ask_as(None, body, timeout_ms)
    }

    /// Like [`Self::ask`], on behalf of somebody whom the audit trail names.
    pub(crate) fn ask_as(
        &self,
        actor: Option<Arc<Actor>>,
        body: RequestBody,
        timeout_ms: u32,
    ) -> impl Future<Output = Response> + use<> {
        let (sender, response) = oneshot::channel();
        // An error means that the listener has ended.
        let reply = ReplyTo::callback(Box::new(|response| drop(sender.send(response))));
        self.submit(|requests| requests.push(Submission { actor, body, timeout_ms, client: Weak::new(), reply }));
        async { response.await.unwrap_or_else(|_| Response::Unknown("the node did not respond".into())) }
    }

    /// Waits until requests are queued.
    pub(crate) async fn wait_for_submitted(&self) {
        self.has_submitted.notified().await;
    }

    /// Submits the queued requests together, so that the node is woken once and can put them into
    /// the log together.
    pub(crate) fn flush_submitted(&self) {
        let count = self.submitted.borrow().len();
        if count > 0 {
            // The next batch is probably as large.
            let next = Vec::with_capacity(count.min(BATCH_CAPACITY_MAX).next_power_of_two());
            self.backend.submit(self.submitted.replace(next));
        }
    }

    /// Returns the master, as the clients of this port reach it, if this node appears as its replica.
    pub(crate) fn followed_master(&self, port: Port) -> Option<Endpoint> {
        let summary = self.options.has_replicas.then(|| seen_from(port, self.backend.summary()))?;
        summary.listeners.master().filter(|master| master.node != summary.node).map(|master| master.endpoint.clone())
    }

    /// Waits until the node takes commands.
    pub(crate) async fn until_started(&self) {
        while self.backend.is_starting() {
            tokio::time::sleep(START_CHECK_EVERY).await;
        }
    }

    /// Ends a watch that is no longer needed. If this request is lost, the watch expires.
    pub(crate) fn unwatch(&self, watcher: u64, requests: &mut Vec<Submission>) {
        let body = RequestBody::Update(UpdateRequest::Unwatch { watcher });
        requests.push(Submission {
            actor: None,
            body,
            timeout_ms: self.options.timeout_ms,
            client: Weak::new(),
            reply: ReplyTo::callback(Box::new(|_| ())),
        });
    }

    // ---- The whole listener

    /// Returns why `maxmemory` or `min-replicas-to-write` refuses writes now.
    #[inline]
    pub(crate) fn refusal(&self, now: Instant) -> Option<Refusal> {
        self.shared.guards.refusal(&*self.backend, &self.replicas, now)
    }

    /// Returns the memory budget for replies, which counts them until they are read.
    pub(crate) fn reply_memory(&self) -> &MemoryQuota {
        &self.inbox.quota
    }

    /// Returns the memory that the connections of all threads hold, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.shared.request_memory.used()
            + self.reply_memory().used()
            + self.subscriptions.memory().used()
            + self.tracking.held_bytes()
    }

    /// Logs a warning about a client, unless there was one on the same topic a moment ago.
    pub(crate) fn log_event(&self, topic: LogTopic, peer: Address, what: fmt::Arguments<'_>) {
        let allowed = self.shared.log_throttle.lock().allow(topic, Instant::now());
        if let Some(unsaid) = allowed {
            tracing::warn!(%peer, suppressed = unsaid, "Redis client: {what}");
        }
    }
}
