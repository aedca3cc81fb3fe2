//! The requests that one thread makes to the node in a turn, and submits together.

use crate::backend::DynBackend;
use crate::lock::Lock;
use outboard_wire::audit::Actor;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::engine_change::LogMoment;
use outboard_wire::gateway::{ReplySink, ReplyTo, Submission};
use std::cell::RefCell;
use std::sync::{Arc, Weak};
use tokio::sync::{Notify, oneshot};

/// Maximum number of requests for which a new batch has room from the start.
const BATCH_CAPACITY_MAX: usize = 1_024;

/// The requests of this turn.
pub(crate) struct Requests {
    queued: RefCell<Vec<Submission>>,
    has_queued: Notify,
    /// Time that the node gets for a request whose response nobody awaits, in milliseconds.
    timeout_ms: u32,
}

impl Requests {
    pub(super) fn new(timeout_ms: u32) -> Requests {
        Requests { queued: RefCell::default(), has_queued: Notify::new(), timeout_ms }
    }

    /// Lets `make` append requests to the queue. They are handed to the node after all connections
    /// that are ready now have had their turn. `make` must not queue requests in another way.
    pub(crate) fn submit<T>(&self, make: impl FnOnce(&mut Vec<Submission>) -> T) -> T {
        let mut requests = self.queued.borrow_mut();
        let was_empty = requests.is_empty();
        let result = make(&mut requests);
        if was_empty && !requests.is_empty() {
            self.has_queued.notify_one();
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

    /// Queues an update, and returns the future index of its entry; 0 if the cluster is too old to tell it.
    pub(crate) fn ask_index(
        &self,
        update: UpdateRequest,
        timeout_ms: u32,
    ) -> impl Future<Output = Option<u64>> + use<> {
        let (sender, index) = oneshot::channel();
        let (body, reply) =
            (RequestBody::Update(update), ReplyTo::sink(Arc::new(IndexSink(Lock::new(Some(sender)))), 0));
        self.submit(|requests| requests.push(Submission { actor: None, body, timeout_ms, client: Weak::new(), reply }));
        async { index.await.ok() }
    }

    /// Waits until requests are queued.
    pub(crate) async fn until_queued(&self) {
        self.has_queued.notified().await;
    }

    /// Submits the queued requests together, so that the node is woken once and can put them into
    /// the log together.
    pub(crate) fn flush(&self, backend: &dyn DynBackend) {
        let count = self.queued.borrow().len();
        if count > 0 {
            // The next batch is probably as large.
            let next = Vec::with_capacity(count.min(BATCH_CAPACITY_MAX).next_power_of_two());
            backend.submit(self.queued.replace(next));
        }
    }

    /// Ends a watch that is no longer needed. If this request is lost, the watch expires.
    pub(crate) fn unwatch(&self, watcher: u64, requests: &mut Vec<Submission>) {
        let body = RequestBody::Update(UpdateRequest::Unwatch { watcher });
        requests.push(Submission {
            actor: None,
            body,
            timeout_ms: self.timeout_ms,
            client: Weak::new(),
            reply: ReplyTo::callback(Box::new(|_| ())),
        });
    }
}

/// Takes the response for [`Requests::ask_index`].
struct IndexSink(Lock<Option<oneshot::Sender<u64>>>);

impl ReplySink for IndexSink {
    fn take(&self, _: u64, response: Response, seen: Option<LogMoment>) {
        if let Some(sender) = self.0.lock().take().filter(|_| response == Response::Done) {
            // An error means that the listener has ended.
            sender.send(seen.map_or(0, |seen| seen.index)).ok();
        }
    }
}
