//! Follows the changes that the node applies, and decides which messages each of them causes.

use super::sender::Sender;
use super::users;
use crate::features::subscriptions::events::event;
use crate::features::subscriptions::{Audience, Topic};
use crate::replies::inbox::Completion;
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_wire::changes::{Change, ChangeFilter, Effect, FLUSHED, KeyEvent, KeyFilter};
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::limits::CHANGES_WAIT_MAX;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Pause after the node could not tell the changes.
const PAUSE: Duration = Duration::from_millis(50);
/// Time between two checks whether the messages of a write have been sent.
const POLL_EVERY: Duration = Duration::from_millis(1);

fn changes_from(index: u64) -> RequestBody {
    let filter = ChangeFilter { keys: KeyFilter::Prefix(Bytes::new()), messages: true };
    RequestBody::Local(LocalRequest::Events { from: Some(index), filter })
}

/// Follows the changes of the cluster while this thread has subscribers.
pub(crate) async fn follow(worker: Rc<Worker>) -> Infallible {
    let (subscriptions, mut revision) = (&worker.listener.recipients.subscriptions, None);
    loop {
        let mut next = subscriptions.until_first().await;
        let mut was_answered = true;
        while !subscriptions.is_empty() {
            subscriptions.unsent.set(next);
            let response = worker.listener.requests.ask(changes_from(next), CHANGES_WAIT_MAX.as_millis() as u32).await;
            let mut sender = Sender::new(&worker);
            let is_answered = matches!(response, Response::Changes(_));
            // Clients must not rely on their caches while they learn of no writes.
            if std::mem::replace(&mut was_answered, is_answered) && !is_answered {
                sender.invalidate_all(u64::MAX).await;
            }
            if let Response::Changes(changes) = response {
                if !changes.changes.is_empty() {
                    subscriptions.arrivals.until_known().await;
                }
                // No message that follows a change of users is sent with the old rights.
                users::catch_up(&worker, &mut revision);
                next = changes.next;
                for change in &changes.changes {
                    send_messages(&worker, &mut sender, change).await;
                    send_invalidations(&worker, &mut sender, change).await;
                }
            } else if let Response::ChangesGone { oldest } = response {
                next = oldest;
                sender.invalidate_all(u64::MAX).await;
                disconnect_subscribers(&worker);
            } else {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Lets connections go on when the messages up to their indexes are sent, or after the timeout of a
/// request.
pub(crate) async fn await_messages(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let waiting = listener.jobs.awaited_messages.take().await;
        let deadline = Instant::now() + Duration::from_millis(listener.options.timeout_ms.into());
        let Some(last) = waiting.iter().map(|(_, index)| *index).max() else { continue };
        while has_unsent(&worker, last).await && Instant::now() < deadline {
            tokio::time::sleep(POLL_EVERY).await;
        }
        waiting.into_iter().for_each(|(ticket, _)| listener.inbox.push(ticket, Completion::Answer(Response::Done)));
    }
}

/// Returns whether messages of entries up to `last` can still be expected.
async fn has_unsent(worker: &Worker, last: u64) -> bool {
    let subscriptions = &worker.listener.recipients.subscriptions;
    if subscriptions.is_empty() || subscriptions.unsent.get() > last {
        return false;
    }
    // `follow` does not learn of entries that have changed nothing.
    let Response::Changes(unsent) = worker.listener.requests.ask(changes_from(subscriptions.unsent.get()), 0).await
    else {
        return false;
    };
    unsent.changes.first().map_or(unsent.next, |change| change.index) <= last
}

/// Goes through the changes again that [`follow`] may have passed while a script ran, whose keys were tracked only
/// with its reply.
pub(crate) async fn invalidate_late_keys(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let clients = listener.jobs.late_keys.take().await;
        let Some(mut next) = clients.iter().map(|(_, from)| *from).min() else { continue };
        let (last, mut sender) = (listener.backend.summary().applied, Sender::new(&worker));
        while next <= last {
            let Response::Changes(changes) = listener.requests.ask(changes_from(next), 0).await else {
                for (id, _) in &clients {
                    sender.invalidate_all_of(*id).await;
                }
                break;
            };
            // A flush has reached these clients anyway.
            for change in &changes.changes {
                sender.invalidate_reads(change.index, &changed_keys(change).unwrap_or_default()).await;
            }
            next = changes.next.max(next + 1);
        }
    }
}

/// Subscribers notice only by this that they have missed messages.
fn disconnect_subscribers(worker: &Worker) {
    for connection in worker.connections() {
        let mut connection = connection.lock();
        if connection.session().subscribed.count() > 0 {
            connection.disconnect(
                LogTopic::SlowReader,
                "this node does not know all messages for it",
                &worker.listener.accounts,
            );
        }
    }
}

async fn send_messages(worker: &Worker, sender: &mut Sender<'_>, change: &Change) {
    let wants_keys = worker.listener.recipients.subscriptions.wants_keys();
    match &change.effect {
        Effect::Message { channel, text } => sender.publish(change.index, channel, text).await,
        Effect::Events { database, events } if wants_keys => {
            for KeyEvent { event, key } in events.iter().filter(|it| !it.event.is_empty() && it.event != FLUSHED) {
                send_event(worker, sender, change.index, *database, event, key).await;
            }
        }
        Effect::Keys(keys) if wants_keys => {
            for (place, key) in keys.iter().enumerate() {
                let Some(event) = event(&change.command, place) else { continue };
                send_event(worker, sender, change.index, 0, event.as_bytes(), key).await;
            }
        }
        Effect::Events { .. } | Effect::Keys(_) | Effect::AnyKey | Effect::Database(_) => {}
    }
}

async fn send_event(worker: &Worker, sender: &mut Sender<'_>, index: u64, database: u8, event: &[u8], key: &[u8]) {
    let mask = worker.listener.recipients.subscriptions.mask();
    for (kind, word, name, text) in [(b'K', "space", key, event), (b'E', "event", event, key)] {
        let audience = match mask.map(|mask| mask.selects(kind, event)) {
            Some(true) => Audience::All,
            Some(false) if worker.commands().is_redis() => continue,
            // The clients of other engines rely on getting the events that they subscribe to.
            Some(false) | None => Audience::AboutKeys,
        };
        let channel = [format!("__key{word}@{database}__:").as_bytes(), name].concat();
        sender.send(index, &channel, text, audience).await;
    }
}

/// As in Redis, a cached key belongs to no database.
async fn send_invalidations(worker: &Worker, sender: &mut Sender<'_>, change: &Change) {
    if !worker.listener.recipients.subscriptions.has(Topic::Flush) {
        return;
    }
    match changed_keys(change) {
        Some(keys) => {
            sender.invalidate_reads(change.index, &keys).await;
            sender.invalidate_prefixes(change.index, &keys).await;
        }
        None => sender.invalidate_all(change.index).await,
    }
}

/// Returns `None` if any key may have changed.
fn changed_keys(change: &Change) -> Option<Vec<&Bytes>> {
    let mut keys: Vec<&Bytes> = match &change.effect {
        Effect::Keys(keys) => keys.iter().collect(),
        Effect::Events { .. } if change.effect.flushed_database().is_some() => return None,
        Effect::Events { events, .. } => events.iter().map(|event| &event.key).collect(),
        Effect::AnyKey | Effect::Database(_) => return None,
        Effect::Message { .. } => Vec::new(),
    };
    keys.dedup();
    Some(keys)
}
