//! Hands the lines of MONITOR and of MONITOR CLUSTER to the clients of one thread. A client that
//! reads too slowly is disconnected like a subscriber.

use super::sender::Sender;
use crate::connection::control::Pushed;
use crate::features::monitor::{Line, Monitors};
use crate::features::subscriptions::SHARD_PREFIX;
use crate::worker::Worker;
use bytes::Bytes;
use outboard_wire::changes::{Change, ChangeFilter, Effect, KeyEvent, KeyFilter};
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::limits::CHANGES_WAIT_MAX;
use std::convert::Infallible;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

/// Pause after the node could not tell the changes.
const PAUSE: Duration = Duration::from_millis(50);

/// Shows the commands of this node's clients.
pub(crate) async fn show_commands(worker: Rc<Worker>) -> Infallible {
    let (monitors, backlog) = (&worker.listener.recipients.command_monitors, &worker.listener.shared.monitored);
    let mut next = 0;
    loop {
        next = monitors.until_first().await.max(next);
        let (first, lines) = backlog.read(next).await;
        let mut sender = Sender::new(&worker);
        if first > next {
            show_gap(&worker, &mut sender, monitors, next..first, "commands").await;
        }
        next = first;
        for line in lines {
            show(&worker, &mut sender, monitors, next, &line, false).await;
            next += 1;
        }
        drop(sender);
        tokio::task::yield_now().await;
    }
}

/// Shows the changes that the node applies.
pub(crate) async fn show_changes(worker: Rc<Worker>) -> Infallible {
    let monitors = &worker.listener.recipients.change_monitors;
    let mut next = 0;
    loop {
        next = monitors.until_first().await.max(next);
        let filter = ChangeFilter { keys: KeyFilter::Prefix(Bytes::new()), messages: true };
        let body = RequestBody::Local(LocalRequest::Events { from: Some(next), filter });
        let response = worker.listener.requests.ask(body, CHANGES_WAIT_MAX.as_millis() as u32).await;
        let mut sender = Sender::new(&worker);
        if let Response::Changes(changes) = response {
            next = changes.next;
            for change in &changes.changes {
                for line in lines(change) {
                    show(&worker, &mut sender, monitors, change.index, &line, false).await;
                }
            }
        } else if let Response::ChangesGone { oldest } = response {
            show_gap(&worker, &mut sender, monitors, next..oldest, "entries").await;
            next = oldest;
        } else {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Returns a line for each key of a change, so that a user sees just its own.
fn lines(change: &Change) -> Box<dyn Iterator<Item = Line> + '_> {
    let line = |database, words: &[&[u8]]| {
        let line = Line::new(change.time_ms * 1_000, database, format_args!("log:{}", change.index), words);
        let mut line = line.about(words.get(1..2).unwrap_or_default());
        line.has_channels = matches!(change.effect, Effect::Message { .. });
        line
    };
    let command = change.command.to_ascii_lowercase();
    let only = match &change.effect {
        Effect::Keys(keys) => return Box::new(keys.iter().map(move |key| line(0, &[&command, key]))),
        Effect::Events { database, events } => {
            let named = events.iter().filter(|it| !it.event.is_empty());
            return Box::new(named.map(move |KeyEvent { event, key }| line(*database, &[event, key])));
        }
        Effect::Message { channel, text } => match channel.strip_prefix(SHARD_PREFIX) {
            Some(channel) => line(0, &[b"spublish", channel, text]),
            None => line(0, &[b"publish", channel, text]),
        },
        Effect::AnyKey => line(0, &[&command]),
        Effect::Database(database) => line(*database, &[&command]),
    };
    Box::new(std::iter::once(only))
}

/// Tells the monitors how much they have missed.
async fn show_gap(worker: &Worker, sender: &mut Sender<'_>, monitors: &Monitors, gap: Range<u64>, unit: &str) {
    let text = format!("({} {unit} were skipped)", gap.end.saturating_sub(gap.start));
    let line = Line::new(worker.listener.backend.summary().time_us, 0, "monitor:0", &[text]);
    show(worker, sender, monitors, gap.end.saturating_sub(1), &line, true).await;
}

async fn show(
    worker: &Worker,
    sender: &mut Sender<'_>,
    monitors: &Monitors,
    number: u64,
    line: &Line,
    is_public: bool,
) {
    let mut start = 0;
    while let Some(id) = monitors.next(start, number) {
        let push = || {
            let Some(connection) = worker.connection(id) else { return Pushed::Done(None) };
            let mut connection = connection.lock();
            let may_see =
                is_public || connection.session().user.as_ref().is_some_and(|user| line.is_within(&user.rights));
            if may_see { connection.push_line(&line.text, &worker.listener.accounts) } else { Pushed::Done(None) }
        };
        start = if sender.try_push(push).await { id + 1 } else { id };
    }
}
