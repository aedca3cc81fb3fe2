//! The numbers of keys in each database and of scripts, for INFO. Only the engine knows them.
//!
//! An engine counts its scripts and its keys with an expiry in pages. If there is more than one
//! page, INFO shows the result of the last count of all pages, and causes a new one. INFO is most
//! needed when something is wrong, so it leaves out a number that is not known in time.

use crate::commands::dispatch::parse::{ParsedCommand, parse_command};
use crate::features::long_counts::{AGE_MAX, Counted};
use crate::replies::inbox::{Completion, Counts, KeyCount};
use crate::worker::Worker;
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use outboard_wire::context::Context;
use outboard_wire::hooks::HookCall;
use outboard_wire::invocation::OwnedInvocation;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Instant;

/// Time that INFO waits for a number, in milliseconds.
const TIMEOUT_MS: u32 = 500;
/// The pause after a count of all pages is this many times as long as the count.
const PAUSE_FACTOR: u32 = 20;

/// Counts the keys for all INFO commands that wait.
pub(crate) async fn count_keys(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    loop {
        let waiting = listener.jobs.key_counts.take().await;
        if waiting.is_empty() {
            continue;
        }
        let scripts = read_page(&worker, Counted::Scripts, None);
        let databases = (0..=u8::MAX).take(worker.commands().databases());
        let sizes: Vec<_> =
            databases.map(|database| (database, read(&worker, database, vec!["DBSIZE".into()]))).collect();
        let mut pages = Vec::new();
        for (database, size) in sizes {
            if let Some(keys @ 1..) = size.await.as_ref().and_then(number) {
                pages.push((database, keys, read_page(&worker, Counted::Expiries(database), None)));
            }
        }
        let mut counts = Counts { scripts: total(&worker, Counted::Scripts, scripts.await), ..Counts::default() };
        for (database, keys, first) in pages {
            let expires = total(&worker, Counted::Expiries(database), first.await);
            counts.databases.insert(database, KeyCount { keys, expires: expires.map(|expires| expires.min(keys)) });
        }
        waiting.into_iter().for_each(|ticket| listener.inbox.push(ticket, Completion::KeyCounts(counts.clone())));
    }
}

/// Returns the best number for what has this first page.
fn total(worker: &Worker, counted: Counted, first: Option<Page>) -> Option<u64> {
    match first? {
        (count, Some(_)) => worker.listener.shared.long_counts.last_total(counted).map(|total| total.max(count)),
        (count, None) => Some(count),
    }
}

/// Counts all pages of what has several. One thread does this for all.
pub(crate) async fn count_all_pages(worker: Rc<Worker>) -> Infallible {
    let listener = &worker.listener;
    let counts = &listener.shared.long_counts;
    loop {
        let wanted = counts.wanted().await;
        let began = Instant::now();
        for counted in wanted {
            let (mut total, mut next) = (0u64, None);
            while let Some((count, cursor)) = read_page(&worker, counted, next).await {
                total = total.saturating_add(count);
                let Some(cursor) = cursor.filter(|_| began.elapsed() <= AGE_MAX) else {
                    counts.set_total(counted, total, began);
                    break;
                };
                next = Some(cursor);
            }
        }
        tokio::time::sleep(began.elapsed() * PAUSE_FACTOR).await;
    }
}

/// Sends a read at once, if the engine has it. A prompt reply is more useful than an exact one.
fn read(worker: &Worker, database: u8, command: Vec<Bytes>) -> impl Future<Output = Option<Reply>> + use<> {
    let listener = &worker.listener;
    let response = if let ParsedCommand::Engine { writes: false, arguments, .. } =
        parse_command(&worker.commands(), command)
    {
        let command = OwnedInvocation::new(Context { database, ..Context::default() }, arguments);
        let request = CommandRequest::new(command, Consistency::Stale);
        Some(listener.requests.ask(RequestBody::IncidentalRead(request), listener.options.timeout_ms.min(TIMEOUT_MS)))
    } else {
        None
    };
    async {
        let Response::Reply(value) = response?.await else { return None };
        Reply::parse(&value).ok()
    }
}

fn number(reply: &Reply) -> Option<u64> {
    reply.as_integer()?.try_into().ok()
}

/// The count of a page, and the cursor of the next one.
type Page = (u64, Option<Bytes>);

/// Asks for a page at once.
fn read_page(worker: &Worker, counted: Counted, cursor: Option<Bytes>) -> impl Future<Output = Option<Page>> + use<> {
    let cursor = cursor.as_deref();
    let (database, call) = match counted {
        Counted::Expiries(database) => (database, HookCall::CountExpiries { cursor }),
        Counted::Scripts => (0, HookCall::CountScripts { cursor }),
    };
    let reply = read(worker, database, call.words());
    async {
        let [count, cursor] = <[Reply; 2]>::try_from(reply.await?.into_array()?).ok()?;
        Some((number(&count)?, cursor.into_bytes()))
    }
}
