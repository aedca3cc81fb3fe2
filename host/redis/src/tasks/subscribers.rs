//! Keeps the cluster's list of this node's subscribers up to date (`outboard_wire::subscribers`),
//! so that scripts and the other nodes count them.
//!
//! One report is in progress at a time. It has all changes since the last one, and each of its
//! updates is repeated until it has an outcome.

use crate::features::subscriptions::Subscriptions;
use crate::features::subscriptions::Topic;
use crate::features::subscriptions::unreported::Waiting;
use crate::replies::inbox::Completion;
use crate::state::shared::ThreadHandle;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::level::Feature;
use outboard_wire::subscribers::{ListUpdate, OwnList, Subject, UPDATE_COUNTS_MAX};
use std::cell::RefCell;
use std::convert::Infallible;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Interval at which the listener looks whether the leader has closed its list.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// Time for which a report holds confirmations back. One may wait for two reports.
const PATIENCE: Duration = Duration::from_millis(500);
/// Pause after a report, unless a confirmation waits for the next one.
const REPORT_PAUSE: Duration = Duration::from_millis(10);
/// Pause after an update that has no outcome.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The list that this listener has opened.
struct List {
    number: u64,
    /// The sequence of its next update.
    sequence: u64,
    /// Whether it has the names of the channels.
    has_names: bool,
}

/// Reports the changes of the subscriptions of all threads.
pub(crate) async fn report_subscribers(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let unreported = listener.recipients.subscriptions.unreported();
    let mut list = None;
    loop {
        let waiting = RefCell::new(Vec::new());
        let mut report = pin!(report(&worker, &mut list, &waiting));
        if timeout(PATIENCE, &mut report).await.is_err() {
            confirm(&listener.shared.threads, waiting.take().into_iter().chain(unreported.set_late(true)));
            report.await;
            unreported.set_late(false);
        }
        confirm(&listener.shared.threads, waiting.take());
        _ = timeout(REPORT_PAUSE, unreported.until_awaited()).await;
        _ = timeout(CHECK_EVERY, unreported.until_news()).await;
    }
}

fn confirm(threads: &[ThreadHandle], waiting: impl IntoIterator<Item = Waiting>) {
    for (thread, ticket) in waiting {
        threads[thread].inbox.push(ticket, Completion::Answer(Response::Done));
    }
}

/// Brings the list up to date, and adds the confirmations that have waited for that to `waiting`.
async fn report(worker: &Worker, list: &mut Option<List>, waiting: &RefCell<Vec<Waiting>>) {
    let (subscriptions, summary) = (&worker.listener.recipients.subscriptions, worker.listener.backend.summary());
    let has_subscribers = || Topic::OF_MESSAGES.into_iter().any(|topic| subscriptions.count(topic) > 0);
    let has_names = Feature::ClusterCounts.is_in(summary.format_level);
    // The list of an earlier run of this node has to go, even if there are no subscribers now.
    let mut is_stale = false;
    if let Some(OwnList { number, applied }) = summary.subscribers {
        list.take_if(|list| applied >= list.number && number != Some(list.number));
        is_stale = number.is_some();
    }
    if let Some(list) = list.as_mut().filter(|list| has_names && !list.has_names) {
        list.has_names = true;
        report_all_again(subscriptions).await;
    }
    loop {
        if list.is_none() && summary.subscribers.is_some() && (is_stale || has_subscribers()) {
            *list = Some(open(worker, summary.node, has_names).await);
        }
        let (counts, more) = subscriptions.unreported().take();
        waiting.borrow_mut().extend(more);
        let stored = |subject| if has_names { subject } else { without_name(subject) };
        let mut counts = counts.into_iter().map(|(subject, count)| (stored(subject), count.now)).peekable();
        while let (Some(List { number, sequence, .. }), Some(_)) = (list.as_mut(), counts.peek()) {
            let counts = counts.by_ref().take(UPDATE_COUNTS_MAX).collect();
            let update = ListUpdate::Counts { list: *number, sequence: *sequence, counts };
            *sequence += 1;
            if send(worker, summary.node, update).await == Response::SessionExpired {
                *list = None;
            }
        }
        if list.is_some() || summary.subscribers.is_none() || !has_subscribers() {
            return;
        }
    }
}

fn without_name(subject: Subject) -> Subject {
    if let Subject::NamedChannel(name) = &subject { Subject::Channel(blake3::hash(name).into()) } else { subject }
}

/// Opens an empty list, and notes all subscribers as unreported.
async fn open(worker: &Worker, node: u64, has_names: bool) -> List {
    let number = loop {
        if let Response::SessionOpened { session } = send(worker, node, ListUpdate::Open).await {
            break session;
        }
    };
    report_all_again(&worker.listener.recipients.subscriptions).await;
    List { number, sequence: 0, has_names }
}

async fn report_all_again(subscriptions: &Subscriptions) {
    subscriptions.unreported().start_over();
    for topic in Topic::OF_MESSAGES {
        let mut start = Bytes::new();
        while let Some(next) = subscriptions.report_again(topic, &start) {
            start = next;
            tokio::task::yield_now().await;
        }
    }
}

/// Repeats an update until it is applied.
async fn send(worker: &Worker, node: u64, update: ListUpdate) -> Response {
    loop {
        let body = RequestBody::Update(UpdateRequest::Subscribers { node, update: update.clone() });
        let response = worker.listener.requests.ask(body, worker.listener.options.timeout_ms).await;
        if matches!(response, Response::Done | Response::SessionOpened { .. } | Response::SessionExpired) {
            return response;
        }
        sleep(RETRY_PAUSE).await;
    }
}
