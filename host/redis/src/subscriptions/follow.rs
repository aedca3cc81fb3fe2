//! Follows the changes that the node applies, and decides which messages each of them causes.

use super::events::event;
use super::{Audience, Sender, Topic};
use crate::listener_state::ListenerState;
use crate::log_throttle::LogTopic;
use bytes::Bytes;
use outboard_wire::changes::{Change, ChangeFilter, Effect, KeyEvent, KeyFilter};
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::limits::CHANGES_WAIT_MAX;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

/// Pause after the node could not tell the changes.
const PAUSE: Duration = Duration::from_millis(50);

/// Follows the changes of the cluster while this thread has subscribers.
pub(crate) async fn follow(state: Rc<ListenerState>) -> Infallible {
    let subscriptions = &state.subscriptions;
    loop {
        subscriptions.has_begun.notified().await;
        let mut next = subscriptions.from.get();
        let mut was_answered = true;
        while !subscriptions.is_empty() {
            let filter = ChangeFilter { keys: KeyFilter::Prefix(Bytes::new()), messages: true };
            let body = RequestBody::Local(LocalRequest::Events { from: Some(next), filter });
            let response = state.ask(body, CHANGES_WAIT_MAX.as_millis() as u32).await;
            let mut sender = Sender::new(&state);
            let is_answered = matches!(response, Response::Changes(_));
            // Clients must not rely on their caches while they learn of no writes.
            if std::mem::replace(&mut was_answered, is_answered) && !is_answered {
                sender.invalidate_all(u64::MAX).await;
            }
            if let Response::Changes(changes) = response {
                next = changes.next;
                for change in &changes.changes {
                    send_messages(&state, &mut sender, change).await;
                    send_invalidations(&state, &mut sender, change).await;
                }
            } else if let Response::ChangesGone { oldest } = response {
                next = oldest;
                sender.invalidate_all(u64::MAX).await;
                disconnect_subscribers(&state);
            } else {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Subscribers notice only by this that they have missed messages.
fn disconnect_subscribers(state: &ListenerState) {
    for connection in state.connections() {
        let mut connection = connection.lock();
        if connection.session().subscribed.count() > 0 {
            connection.disconnect(LogTopic::SlowReader, "this node does not know all messages for it", state);
        }
    }
}

async fn send_messages(state: &ListenerState, sender: &mut Sender<'_>, change: &Change) {
    let subscriptions = &state.subscriptions;
    let wants_keys =
        subscriptions.about_keys.get() > 0 || subscriptions.has(Topic::Pattern) && subscriptions.mask().is_some();
    match &change.effect {
        Effect::Message { channel, text } => sender.publish(change.index, channel, text).await,
        Effect::Events { database, events } if wants_keys => {
            for KeyEvent { event, key } in events.iter().filter(|it| !it.event.is_empty()) {
                send_event(state, sender, change.index, *database, event, key).await;
            }
        }
        Effect::Keys(keys) if wants_keys => {
            for (place, key) in keys.iter().enumerate() {
                let Some(event) = event(&change.command, place) else { continue };
                send_event(state, sender, change.index, 0, event.as_bytes(), key).await;
            }
        }
        Effect::Events { .. } | Effect::Keys(_) | Effect::AnyKey | Effect::Database(_) => {}
    }
}

async fn send_event(
    state: &ListenerState,
    sender: &mut Sender<'_>,
    index: u64,
    database: u8,
    event: &[u8],
    key: &[u8],
) {
    let mask = state.subscriptions.mask();
    for (kind, word, name, text) in [(b'K', "space", key, event), (b'E', "event", event, key)] {
        let audience = match mask.map(|mask| mask.selects(kind, event)) {
            Some(true) => Audience::All,
            Some(false) if state.commands().is_redis() => continue,
            // The clients of other engines rely on getting the events that they subscribe to.
            Some(false) | None => Audience::AboutKeys,
        };
        let channel = [format!("__key{word}@{database}__:").as_bytes(), name].concat();
        sender.send(index, &channel, text, audience).await;
    }
}

/// As in Redis, a cached key belongs to no database.
async fn send_invalidations(state: &ListenerState, sender: &mut Sender<'_>, change: &Change) {
    if !state.subscriptions.has(Topic::Flush) {
        return;
    }
    let mut keys: Vec<&Bytes> = match &change.effect {
        Effect::Keys(keys) => keys.iter().collect(),
        Effect::Events { events, .. } => events.iter().map(|event| &event.key).collect(),
        Effect::AnyKey | Effect::Database(_) => return sender.invalidate_all(change.index).await,
        Effect::Message { .. } => return,
    };
    keys.dedup();
    sender.invalidate(change.index, &keys).await;
}
