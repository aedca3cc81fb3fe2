//! The number of keys in each database, for `INFO keyspace`. Only the engine knows it.
//!
//! An engine counts its keys with an expiry in pages. If there is more than one page, INFO shows
//! the result of the last count of all pages, and causes a new one. INFO is most needed when
//! something is wrong, so it leaves out a number that is not known in time.

use crate::commands::table::ParsedCommand;
use crate::features::expiry_counts::AGE_MAX;
use crate::replies::inbox::{Completion, KeyCount};
use crate::worker::Worker;
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use outboard_wire::context::Context;
use outboard_wire::incidental::incidental;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Instant;

const EXPIRES: Bytes = Bytes::from_static(b"HOUSEKEEPING-EXPIRES");
/// Time that INFO waits for a number, in milliseconds.
const TIMEOUT_MS: u32 = 500;
/// The pause after a count of all pages is this many times as long as the count.
const PAUSE_FACTOR: u32 = 20;

/// Counts the keys for all INFO commands that wait.
pub(crate) async fn count_keys(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let waiting = listener.key_counts.take().await;
        if waiting.is_empty() {
            continue;
        }
        let databases = (0..=u8::MAX).take(worker.commands().databases());
        let sizes: Vec<_> =
            databases.map(|database| (database, read(&worker, database, vec![incidental("DBSIZE")]))).collect();
        let mut pages = Vec::new();
        for (database, size) in sizes {
            if let Some(keys @ 1..) = size.await.as_ref().and_then(number) {
                pages.push((database, keys, read(&worker, database, vec![EXPIRES])));
            }
        }
        let mut counts = BTreeMap::new();
        for (database, keys, first) in pages {
            let expires = match first.await.and_then(page) {
                Some((count, Some(_))) => {
                    listener.shared.expiry_counts.last_total(database).map(|total| total.max(count))
                }
                first => first.map(|(count, _)| count),
            };
            counts.insert(database, KeyCount { keys, expires: expires.map(|expires| expires.min(keys)) });
        }
        waiting.into_iter().for_each(|ticket| listener.inbox.push(ticket, Completion::KeyCounts(counts.clone())));
    }
}

/// Counts all pages of the databases that have several. One thread does this for all.
pub(crate) async fn count_expiries(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let counts = &listener.shared.expiry_counts;
    loop {
        let databases = counts.wanted().await;
        let began = Instant::now();
        for database in databases {
            let (mut total, mut command) = (0u64, vec![EXPIRES]);
            while let Some((count, cursor)) = read(&worker, database, command).await.and_then(page) {
                total = total.saturating_add(count);
                let Some(cursor) = cursor.filter(|_| began.elapsed() <= AGE_MAX) else {
                    counts.set_total(database, total, began);
                    break;
                };
                command = vec![EXPIRES, cursor];
            }
        }
        tokio::time::sleep(began.elapsed() * PAUSE_FACTOR).await;
    }
}

/// Sends a read at once, if the engine has it. A prompt reply is more useful than an exact one.
fn read(worker: &Worker, database: u8, command: Vec<Bytes>) -> impl Future<Output = Option<Reply>> + use<> {
    let listener = &worker.listener;
    let response = match worker.commands().parse_command(command) {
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
