//! The state of one thread of the listener: its connections, its command table, and the requests
//! and responses on their way between these connections and the node.

use crate::backend::{Backend, DynBackend, Erased};
use crate::blocking::Blocking;
use crate::clients::ConnectionRef;
use crate::commands::Commands;
use crate::commands::client::ClientLists;
use crate::commands::pubsub::ChannelLists;
use crate::completions::{Completion, CompletionQueue, Ticket};
use crate::counters::Counters;
use crate::key_counts::KeyCounts;
use crate::limits::READ_BYTES;
use crate::log_throttle::LogTopic;
use crate::memory_quota::MemoryQuota;
use crate::options::Options;
use crate::shared::Shared;
use crate::subscriptions::{Message, Pushed, Subscriptions};
use crate::tracking::Tracking;
use bytes::BytesMut;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::entry_limits::{Oversize, RequestLimits};
use outboard_wire::gateway::{ReplyTo, Submission};
use outboard_wire::manifest::Manifest;
use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Instant;
use tokio::sync::{Notify, oneshot};

/// Maximum number of requests for which a new batch has room from the start.
const BATCH_CAPACITY_MAX: usize = 1_024;

/// The state of one thread.
pub(crate) struct ListenerState {
    pub(crate) shared: Arc<Shared>,
    /// The index of this thread in [`Shared::threads`].
    pub(crate) thread: usize,
    pub(crate) backend: Box<dyn DynBackend>,
    pub(crate) options: Options,
    pub(crate) completions: Arc<CompletionQueue>,
    pub(crate) counters: Arc<Counters>,
    /// Buffer into which all connections read.
    pub(crate) scratch: RefCell<BytesMut>,
    /// Buffer for replies that the listener writes itself.
    pub(crate) reply: RefCell<Vec<u8>>,
    pub(crate) client_lists: ClientLists,
    pub(crate) channel_lists: ChannelLists,
    pub(crate) key_counts: KeyCounts,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) tracking: Tracking,
    pub(crate) blocking: Blocking,
    /// Requests of this turn, which are submitted together.
    submitted: RefCell<Vec<Submission>>,
    has_submitted: Notify,
    commands: RefCell<Rc<Commands>>,
    /// The [`Backend::manifest_version`] for which the command table was last checked.
    manifest_version: Cell<Option<u64>>,
    /// The connections of this thread, by their IDs.
    served: RefCell<BTreeMap<u64, ConnectionRef>>,
}

/// Builds the command table for the active engine, with the cluster's limits.
fn command_table(manifest: Option<Arc<Manifest>>, backend: &dyn DynBackend, options: &Options) -> Commands {
    let long_arguments = manifest.as_ref().is_some_and(|manifest| manifest.long_arguments);
    let mut commands = Commands::new(manifest, options.upgrade_hint);
    commands.limits = RequestLimits { entry: backend.summary().limits, long_arguments };
    commands
}

impl ListenerState {
    pub(crate) fn new(shared: Arc<Shared>, thread: usize, backend: impl Backend) -> ListenerState {
        let handle = &shared.threads[thread];
        let backend = Erased(backend);
        let commands = command_table(backend.manifest(), &backend, &shared.options);
        *handle.command_stats.lock() = commands.stats.clone();
        ListenerState {
            thread,
            backend: Box::new(backend),
            options: shared.options.clone(),
            completions: handle.completions.clone(),
            counters: handle.counters.clone(),
            scratch: RefCell::new(BytesMut::with_capacity(READ_BYTES)),
            reply: RefCell::default(),
            client_lists: ClientLists::default(),
            channel_lists: ChannelLists::default(),
            key_counts: KeyCounts::default(),
            subscriptions: Subscriptions::new(shared.subscriptions.clone(), thread),
            tracking: Tracking::new(shared.tracking.clone(), thread),
            blocking: Blocking::default(),
            submitted: RefCell::default(),
            has_submitted: Notify::new(),
            commands: RefCell::new(Rc::new(commands)),
            manifest_version: Cell::new(None),
            served: RefCell::default(),
            shared,
        }
    }

    /// Returns the command table for the active engine.
    pub(crate) fn commands(&self) -> Rc<Commands> {
        let version = self.backend.manifest_version();
        let mut commands = self.commands.borrow_mut();
        if version.is_none() || self.manifest_version.replace(version) != version {
            let manifest = self.backend.manifest();
            if !commands.stats.is_for(manifest.as_ref()) {
                *commands = Rc::new(command_table(manifest, &*self.backend, &self.options));
                *self.shared.threads[self.thread].command_stats.lock() = commands.stats.clone();
            }
        }
        commands.clone()
    }

    /// Returns the command table that was last used, without asking the node for its engine.
    pub(crate) fn known_commands(&self) -> Ref<'_, Rc<Commands>> {
        self.commands.borrow()
    }

    /// Returns the error for a command that exceeds a limit, and reports it to the node.
    pub(crate) fn refusal(&self, how: Oversize) -> String {
        how.limit().into_iter().for_each(|limit| self.backend.on_refusal(limit));
        self.known_commands().limits.refusal(how)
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
        let (sender, response) = oneshot::channel();
        // An error means that the listener has ended.
        let reply = ReplyTo::callback(Box::new(|response| drop(sender.send(response))));
        self.submit(|requests| requests.push(Submission { body, timeout_ms, client: Weak::new(), reply }));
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

    /// Ends a watch that is no longer needed. If this request is lost, the watch expires.
    pub(crate) fn unwatch(&self, watcher: u64, requests: &mut Vec<Submission>) {
        let body = RequestBody::Update(UpdateRequest::Unwatch { watcher });
        requests.push(Submission {
            body,
            timeout_ms: self.options.timeout_ms,
            client: Weak::new(),
            reply: ReplyTo::callback(Box::new(|_| ())),
        });
    }

    /// Delivers responses to their connections. Each connection is written to once, and the
    /// requests that can start now are queued.
    pub(crate) fn deliver(self: &Rc<ListenerState>, completions: &mut Vec<(Ticket, Completion)>) {
        let now = Instant::now();
        let served = self.served.borrow();
        let mut touched = Vec::with_capacity(completions.len().min(served.len()));
        let mut bytes = 0;
        let mut completions = completions.drain(..).peekable();
        self.submit(|requests| {
            while let Some(id) = completions.peek().map(|(ticket, _)| ticket.connection) {
                let mut open = served.get(&id).map(|connection| (connection, connection.lock()));
                while let Some((ticket, completion)) = completions.next_if(|(ticket, _)| ticket.connection == id) {
                    bytes += completion.counted_bytes();
                    if let Some((connection, locked)) = &mut open {
                        if locked.on_completion(ticket.sequence, completion, now, self) {
                            touched.push(*connection);
                        }
                    } else if let Completion::Answer(Response::Watching { watcher }) = completion {
                        self.unwatch(watcher, requests);
                    }
                }
            }
            touched.into_iter().for_each(|connection| connection.lock().process_completions(self, requests));
        });
        // The connections count these bytes now.
        self.replies().change(bytes, 0);
    }

    // ---- Connections

    /// Begins to serve a connection that was accepted for this thread.
    pub(crate) fn adopt(&self, id: u64, connection: ConnectionRef) {
        self.served.borrow_mut().insert(id, connection);
    }

    /// Releases everything that a connection of this thread holds, and forgets it.
    pub(crate) fn remove(&self, id: u64) {
        let connection = self.served.borrow_mut().remove(&id).expect("a connection is removed once");
        self.submit(|requests| connection.lock().release(self, requests));
        self.shared.clients.remove(self.thread, id);
    }

    /// Returns the connections of this thread.
    pub(crate) fn connections(&self) -> Vec<ConnectionRef> {
        self.served.borrow().values().cloned().collect()
    }

    /// Returns a connection of this thread, if it is still open.
    pub(crate) fn connection(&self, id: u64) -> Option<ConnectionRef> {
        self.served.borrow().get(&id).cloned()
    }

    /// Sends a message that begins with these words to a subscriber on this thread.
    pub(crate) fn push_message(&self, id: u64, words: &[&[u8]], message: &Message) -> Pushed {
        self.served.borrow().get(&id).map_or(Pushed::Done(None), |it| it.lock().push_message(words, message, self))
    }

    /// Tells a client of this thread that some keys have changed or, without a message, that all
    /// may have. The connection to which it redirects may belong to any thread.
    pub(crate) fn push_invalidation(&self, id: u64, keys: Option<&Message>) -> Pushed {
        let Some(connection) = self.connection(id) else { return Pushed::Done(None) };
        let Some(options) = connection.lock().session().tracking else { return Pushed::Done(None) };
        let pushed = match options.redirect.map(|other| (other, self.shared.clients.with_id(other))) {
            None => connection.lock().push_invalidation(keys, self),
            Some((_, Some(other))) => other.lock().push_invalidation(keys, self),
            Some((other, None)) => connection.lock().push_broken_redirect(other, self),
        };
        if keys.is_none() && matches!(pushed, Pushed::Done(_)) {
            self.tracking.remove_all(id);
        }
        pushed
    }

    // ---- The whole listener

    /// Returns the memory budget for replies, which counts them until they are read.
    pub(crate) fn replies(&self) -> &MemoryQuota {
        &self.completions.quota
    }

    /// Returns the memory that the connections of all threads hold, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.shared.request_memory.used()
            + self.replies().used()
            + self.subscriptions.memory().used()
            + self.tracking.held_bytes()
    }

    /// Logs a warning about a client, unless there was one on the same topic a moment ago.
    pub(crate) fn log_event(&self, topic: LogTopic, peer: SocketAddr, what: fmt::Arguments<'_>) {
        let allowed = self.shared.log_throttle.lock().allow(topic, Instant::now());
        if let Some(unsaid) = allowed {
            tracing::warn!(%peer, suppressed = unsaid, "Redis client: {what}");
        }
    }
}
