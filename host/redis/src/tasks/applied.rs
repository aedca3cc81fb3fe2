//! Waits a short time for the node to apply entries that others have applied already.

use crate::replies::inbox::Completion;
use crate::worker::Worker;
use outboard_wire::client::Response;
use outboard_wire::gateway::NodeSummary;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

const POLL_EVERY: Duration = Duration::from_millis(1);
/// It is shorter than the time for which another listener waits for an answer.
const PATIENCE: Duration = Duration::from_millis(800);

/// Waits until the condition holds, or the node turns out to be far behind.
pub(super) async fn until(worker: &Worker, condition: impl Fn(&NodeSummary) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    let is_over = |summary: NodeSummary| condition(&summary) || summary.is_withdrawn || Instant::now() >= deadline;
    while !is_over(worker.listener.backend.summary()) {
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// Lets connections go on when the entries up to their indexes are applied.
pub(crate) async fn await_entries(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let waiting = listener.jobs.awaited_entries.take().await;
        until(&worker, |summary| waiting.iter().all(|(_, index)| summary.applied >= *index)).await;
        waiting.into_iter().for_each(|(ticket, _)| listener.inbox.push(ticket, Completion::Answer(Response::Done)));
    }
}
