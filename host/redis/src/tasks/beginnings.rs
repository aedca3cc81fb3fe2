//! Asks the leader at which entry new subscriptions begin (`features/subscriptions/arrival.rs`).

use crate::commands::handlers::pubsub::confirm_when_counted;
use crate::state::jobs::BeginningJob;
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use outboard_wire::client::{AdminRequest, RequestBody, UpdateRequest};
use outboard_wire::level::Feature;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::spawn_local;

const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Makes one request for the subscriptions of each turn. It does not wait for earlier ones, so that it reaches the
/// leader before a message that their clients cause.
pub(crate) async fn find_beginnings(worker: Rc<Worker>) -> Infallible {
    loop {
        let jobs = worker.listener.jobs.beginnings.take().await;
        if !jobs.is_empty() {
            spawn_local(begin(worker.clone(), jobs));
        }
    }
}

async fn begin(worker: Rc<Worker>, jobs: Vec<BeginningJob>) {
    let committed = committed_index(&worker).await;
    let subscriptions = &worker.listener.recipients.subscriptions;
    for BeginningJob { ticket, arrival, topic, names } in jobs {
        if let Some(index) = committed {
            names.iter().for_each(|name| subscriptions.begin_after(ticket.connection, topic, name, index));
        } else if let Some(connection) = worker.connection(ticket.connection) {
            // Libraries subscribe again after a lost connection, but not after an error.
            let why = "it has subscribed, and this node reaches no leader";
            connection.lock().disconnect(LogTopic::Moved, why, &worker.listener.accounts);
        }
        subscriptions.arrivals.close(arrival);
        confirm_when_counted(&worker.listener, ticket);
    }
}

/// Returns an index that covers all acknowledged writes, unless no leader answers within the timeout of a request.
async fn committed_index(worker: &Worker) -> Option<u64> {
    let listener = &worker.listener;
    let deadline = Instant::now() + Duration::from_millis(listener.options.timeout_ms.into());
    loop {
        let left_ms = deadline.checked_duration_since(Instant::now())?.as_millis() as u32;
        let index = if Feature::CommitIndex.is_in(listener.backend.summary().format_level) {
            listener.requests.ask(RequestBody::Admin(AdminRequest::CommitIndex), left_ms).await.as_index()
        } else {
            // The leader of a rolling upgrade may be older. An entry that changes nothing has an index too.
            listener.requests.ask_index(UpdateRequest::Unwatch { watcher: 0 }, left_ms).await
        };
        if index.is_some() {
            return index;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
