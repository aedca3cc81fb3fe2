//! Takes CLIENT PAUSE and UNPAUSE to the cluster, and lets the paused connections continue.

use super::applied::until;
use super::peers;
use crate::features::pause::Paused;
use crate::replies::inbox::Completion;
use crate::state::jobs::PauseJob;
use crate::state::peers::PeerRequest;
use crate::worker::Worker;
use outboard_wire::audit::Outcome;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use tokio::task::spawn_local;

/// Runs the commands of this thread. They do not wait for each other.
pub(crate) async fn change_pauses(worker: Rc<Worker>) -> Infallible {
    loop {
        for job in worker.listener.jobs.pauses.take().await {
            spawn_local(change(worker.clone(), job));
        }
    }
}

/// Replies when the listeners know of the change. Only the leader's part is certain, which is to hold back writes.
async fn change(worker: Rc<Worker>, PauseJob { ticket, change, actor, action }: PauseJob) {
    let listener = &worker.listener;
    let body = RequestBody::Update(UpdateRequest::Pause(change));
    let mut response = listener.requests.ask(body, listener.options.timeout_ms).await;
    let mut outcome = Outcome::Failed;
    if let Some(index) = response.as_index() {
        until_known(&worker, index).await;
        peers::ask(&worker, None, &PeerRequest::AwaitPause { index }).await;
        (response, outcome) = (Response::Reply("+OK\r\n".into()), Outcome::Done);
    }
    listener.backend.audit(action.by(Arc::unwrap_or_clone(actor), outcome));
    listener.inbox.push(ticket, Completion::Answer(response));
}

/// Waits a short time until this listener follows the pause of the entry with this index.
pub(super) async fn until_known(worker: &Worker, index: u64) {
    until(worker, |summary| summary.pause.index >= index).await;
}

/// Lets the connections of this thread continue when the node has started and their pause is over.
pub(crate) async fn end_pauses(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let release = || {
        for connection in listener.jobs.paused.take().into_iter().filter_map(|id| worker.connection(id)) {
            connection.lock().end_pause();
        }
    };

    // A node may start in a pause, which does not hold back all that has waited for the start.
    listener.jobs.paused.until_added().await;
    listener.backend.until_started().await;
    release();

    loop {
        listener.jobs.paused.until_added().await;
        // A pause of writes may follow one of all commands. Those who still wait come back.
        let paused = listener.shared.pause.current().unwrap_or(Paused::All);
        listener.shared.pause.until_free(paused).await;
        release();
    }
}
