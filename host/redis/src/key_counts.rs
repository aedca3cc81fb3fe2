//! The number of keys in each database, for `INFO keyspace`. Only the engine knows it.
//!
//! An engine counts its keys with an expiry in pages. If there is more than one page, INFO shows the
//! result of the last count of all pages, and causes a new one. INFO is most needed when something
//! is wrong, so it leaves out a number that is not known in time.

use crate::commands::ParsedCommand;
use crate::completions::{Completion, Ticket};
use crate::listener_state::ListenerState;
use crate::lock::Lock;
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use outboard_wire::context::Context;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const DBSIZE: Bytes = Bytes::from_static(b"DBSIZE");
const EXPIRES: Bytes = Bytes::from_static(b"HOUSEKEEPING-EXPIRES");
/// Time that INFO waits for a number, in milliseconds.
const TIMEOUT_MS: u32 = 500;
/// Time for which a count of all pages is shown.
const AGE_MAX: Duration = Duration::from_secs(600);
/// The pause after a count of all pages is this many times as long as the count.
const PAUSE_FACTOR: u32 = 20;

/// The keys of one database.
#[derive(Copy, Clone, Debug)]
pub(crate) struct KeyCount {
    pub(crate) keys: u64,
    /// How many of them have an expiry, if that is known.
    pub(crate) expires: Option<u64>,
}

/// The INFO commands that wait for numbers on one thread.
#[derive(Default)]
pub(crate) struct KeyCounts {
    waiting: RefCell<Vec<Ticket>>,
    has_waiting: Notify,
}

/// The counts of all pages, which the threads share.
#[derive(Default)]
pub(crate) struct ExpiryCounts {
    totals: Lock<BTreeMap<u8, (u64, Instant)>>,
    to_count: Lock<BTreeSet<u8>>,
    has_to_count: Notify,
}

impl KeyCounts {
    /// Requests the numbers, which are sent to the completion queue with this ticket.
    pub(crate) fn request(&self, ticket: Ticket) {
        self.waiting.borrow_mut().push(ticket);
        self.has_waiting.notify_one();
    }
}

/// Counts the keys for all INFO commands that wait.
pub(crate) async fn count_keys(listener: Rc<ListenerState>) -> Infallible {
    let state = &listener.key_counts;
    loop {
        state.has_waiting.notified().await;
        let waiting = state.waiting.take();
        if waiting.is_empty() {
            continue;
        }
        let databases = (0..=u8::MAX).take(listener.commands().databases());
        let sizes: Vec<_> = databases.map(|database| (database, read(&listener, database, vec![DBSIZE]))).collect();
        let mut pages = Vec::new();
        for (database, size) in sizes {
            if let Some(keys @ 1..) = size.await.as_ref().and_then(number) {
                pages.push((database, keys, read(&listener, database, vec![EXPIRES])));
            }
        }
        let mut counts = BTreeMap::new();
        for (database, keys, first) in pages {
            let expires = match first.await.and_then(page) {
                Some((count, Some(_))) => {
                    last_total(&listener.shared.expiry_counts, database).map(|total| total.max(count))
                }
                first => first.map(|(count, _)| count),
            };
            counts.insert(database, KeyCount { keys, expires: expires.map(|expires| expires.min(keys)) });
        }
        waiting.into_iter().for_each(|ticket| listener.completions.push(ticket, Completion::KeyCounts(counts.clone())));
    }
}

fn last_total(state: &ExpiryCounts, database: u8) -> Option<u64> {
    state.to_count.lock().insert(database);
    state.has_to_count.notify_one();
    state.totals.lock().get(&database).filter(|(_, at)| at.elapsed() <= AGE_MAX).map(|(total, _)| *total)
}

/// Counts all pages of the databases that have several. One thread does this for all.
pub(crate) async fn count_expiries(listener: Rc<ListenerState>) -> Infallible {
    let state = &listener.shared.expiry_counts;
    loop {
        state.has_to_count.notified().await;
        let began = Instant::now();
        let databases = std::mem::take(&mut *state.to_count.lock());
        for database in databases {
            let (mut total, mut command) = (0u64, vec![EXPIRES]);
            while let Some((count, cursor)) = read(&listener, database, command).await.and_then(page) {
                total = total.saturating_add(count);
                let Some(cursor) = cursor.filter(|_| began.elapsed() <= AGE_MAX) else {
                    state.totals.lock().insert(database, (total, began));
                    break;
                };
                command = vec![EXPIRES, cursor];
            }
        }
        tokio::time::sleep(began.elapsed() * PAUSE_FACTOR).await;
    }
}

/// Sends a read at once, if the engine has it. A prompt reply is more useful than an exact one.
fn read(listener: &ListenerState, database: u8, command: Vec<Bytes>) -> impl Future<Output = Option<Reply>> + use<> {
    let response = match listener.commands().parse_command(command) {
        ParsedCommand::Engine { writes: false, arguments, .. } => {
            let arguments = Context { database, ..Context::default() }.attach(arguments);
            let request = CommandRequest { arguments, consistency: Consistency::Stale, id: None };
            Some(listener.ask(RequestBody::Command(request), listener.options.timeout_ms.min(TIMEOUT_MS)))
        }
        ParsedCommand::Engine { .. }
        | ParsedCommand::Builtin { .. }
        | ParsedCommand::Rejected { .. }
        | ParsedCommand::NoEngineYet
        | ParsedCommand::NoMemory
        | ParsedCommand::HttpRequest => None,
    };
    async {
        let Response::Reply(value) = response?.await else { return None };
        Reply::parse(&value).ok()
    }
}

fn number(reply: &Reply) -> Option<u64> {
    reply.as_integer()?.try_into().ok()
}

/// Returns the count of a page, and the cursor of the next one.
fn page(reply: Reply) -> Option<(u64, Option<Bytes>)> {
    let [count, cursor] = <[Reply; 2]>::try_from(reply.into_array()?).ok()?;
    Some((number(&count)?, cursor.into_bytes()))
}
