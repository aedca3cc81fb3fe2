//! The calls that a watch still needs: a reset, the keys in its queues, a scan of the base's keys, and
//! their [`check`] after a switch of the engine.
//!
//! A call is taken from the stored progress before it runs, and is queued as failed if it fails. The
//! progress is never held during a call, because the trigger may change it.

use std::collections::VecDeque;

use super::call::{self, Budget};
use super::stored::{Chain, Progress, Queue, Stage, StoredEvent};
use super::watches::Watched;
use super::{Event, check, keys};
use crate::error::{Error, Result};
use crate::log;
use crate::store::{Pair, ReadAccess, Store, View};

/// Number of keys that a scan reads at once. Their records may be long.
const PAGE_KEYS: u32 = 32;

pub(super) enum Call {
    Reset,
    Key(Vec<u8>, StoredEvent),
}

/// What a watch has for a step.
enum Next {
    Call(Call, Chain),
    /// These keys are to be checked.
    Check(Vec<Vec<u8>>),
    /// Its progress has changed without a call.
    Advanced,
    Nothing,
}

/// Keys of the base that follow a cursor.
#[derive(Default)]
struct Page {
    cursor: Vec<u8>,
    keys: VecDeque<Vec<u8>>,
    /// What was read ahead in a queue.
    queued: Vec<Pair>,
    /// The number of keys of other types that the last move of the scan has passed.
    skipped: u64,
}

/// When a watch next has work, in milliseconds since 1970.
pub(super) fn due_ms(view: &View<'_>, watch: &Watched) -> Option<u64> {
    let progress = Progress::load(view, watch)?;
    if !progress.is_current(view, watch) || check::is_due(view, watch, &progress) {
        return Some(view.now_ms());
    }
    progress.due_ms(view.now_ms())
}

/// Makes the calls of a watch that are due, as far as the budget goes.
pub(super) fn advance(store: &mut Store<'_>, watch: &Watched, budget: &mut Budget) -> Result<()> {
    let mut page = Page::default();
    while budget.is_left() {
        match take(store, watch, &mut page)? {
            Next::Call(call, cause) => attempt(store, watch, &call, &cause, budget)?,
            Next::Check(keys) => check::check(store, watch, &keys, budget),
            Next::Advanced => budget.spend(0, 4),
            Next::Nothing => break,
        }
        budget.spend(0, std::mem::take(&mut page.skipped) as usize);
    }
    Ok(())
}

/// Counts the next call of a watch as failed, without making it. Returns false if there is none.
pub(super) fn skip(store: &mut Store<'_>, watch: &Watched, reason: &str) -> Result<bool> {
    let mut page = Page::default();
    for _ in 0..Budget::STEP.accesses {
        match take(store, watch, &mut page)? {
            Next::Call(call, _) => {
                on_failure(store, watch, &call, reason);
                break;
            }
            Next::Check(keys) => {
                // One of them may be at fault. The others succeed when they are repeated.
                for key in keys {
                    on_failure(store, watch, &Call::Key(key, StoredEvent::new(Event::Existing, &[])), reason);
                }
                break;
            }
            Next::Advanced => {}
            Next::Nothing => return Ok(false),
        }
    }
    Ok(true)
}

/// Makes a call, and queues it if it fails. `cause` is the chain that has started the catch-up.
pub(super) fn attempt(
    store: &mut Store<'_>,
    watch: &Watched,
    call: &Call,
    cause: &[u32],
    budget: &mut Budget,
) -> Result<()> {
    let (key, (event, chain)) = match call {
        Call::Reset => (&b""[..], (Event::Reset, None)),
        Call::Key(key, event) => (&key[..], event.get()),
    };
    if let Some(error) = call::attempt(store, watch, (key, event), chain.as_deref().unwrap_or(cause), budget)? {
        on_failure(store, watch, call, error.text());
    }
    Ok(())
}

fn on_failure(store: &mut Store<'_>, watch: &Watched, call: &Call, reason: &str) {
    let Some(mut progress) = Progress::load(&store.view(), watch) else { return };
    if progress.queued(Queue::Failed) == 0 || matches!(call, Call::Reset) {
        let (name, module) = (watch.declared().name, watch.part.name());
        log::warn(&format!("the trigger {name} of {module} has failed, and will run again: {reason}"));
        progress.postpone(store.now_ms());
    }
    match call {
        Call::Reset => {
            progress.stage = Stage::Reset;
            progress.set_error(reason);
        }
        Call::Key(key, event) => {
            progress.push(store, Queue::Failed, key, event);
            progress.set_error(&format!("key '{}': {reason}", Error::quote(&key[..key.len().min(100)])));
        }
    }
    save(store, watch, progress);
}

/// Stores the progress, and wakes the clients who wait for its end.
pub(super) fn save(store: &mut Store<'_>, watch: &Watched, progress: Progress) {
    if !progress.is_catching_up() {
        store.wake(&watch.signal(), u64::MAX);
    }
    progress.save(store, watch);
}

fn take(store: &mut Store<'_>, watch: &Watched, page: &mut Page) -> Result<Next> {
    let Some(mut progress) = Progress::load(&store.view(), watch) else { return Ok(Next::Nothing) };
    if !progress.is_current(&store.view(), watch) {
        Progress::begin(store, watch, Stage::Reset);
        return Ok(Next::Advanced);
    }
    let now_ms = store.now_ms();
    if progress.due_ms(now_ms).is_none_or(|due_ms| due_ms > now_ms) {
        if !check::is_due(&store.view(), watch, &progress) {
            return Ok(Next::Nothing);
        }
        let keys = check::next_keys(&store.view(), watch, &mut progress)?;
        progress.save(store, watch);
        return Ok(Next::Check(keys));
    }
    let queued = [Queue::Waiting, Queue::Expired].into_iter().find(|queue| progress.queued(*queue) > 0);
    let of_key = |(key, event)| Call::Key(key, event);
    let call = match (progress.stage, queued) {
        (Stage::Reset, _) => {
            progress.stage = Stage::Scan;
            Some(Call::Reset)
        }
        (_, Some(queue)) => {
            progress.recover();
            progress.next(&store.view(), queue, &mut page.queued).map(of_key)
        }
        (Stage::Scan, None) => {
            progress.recover();
            scan(store, watch, &mut progress, page)?.map(|key| Call::Key(key, StoredEvent::new(Event::Existing, &[])))
        }
        (Stage::Done, None) => {
            let next = progress.next(&store.view(), Queue::Failed, &mut page.queued);
            if next.is_none() {
                progress.postpone(now_ms);
            }
            next.map(of_key)
        }
    };
    if let Some(Call::Key(key, _)) = &call {
        progress.forget(store, key);
    }
    let next = call.map_or(Next::Advanced, |call| Next::Call(call, progress.chain.clone()));
    if progress.due_ms(now_ms).is_none() {
        progress.chain.clear();
    }
    save(store, watch, progress);
    Ok(next)
}

/// Moves the scan on, and returns the key that it has passed if that matches.
fn scan(store: &mut Store<'_>, watch: &Watched, progress: &mut Progress, page: &mut Page) -> Result<Option<Vec<u8>>> {
    if watch.part.key_table(watch.database).is_none() {
        return scan_by_command(store, watch, progress).map(|()| None);
    }
    if page.keys.is_empty() || page.cursor != progress.cursor {
        let keys::Page { keys, skipped, next } = keys::page(&store.view(), watch, &progress.cursor, PAGE_KEYS)?;
        (page.keys, page.skipped) = (keys.into(), skipped);
        progress.scanned += skipped;
        if let Some(next) = next.filter(|_| page.keys.is_empty()) {
            progress.cursor = next;
            return Ok(None);
        }
    }
    let Some(key) = page.keys.pop_front() else {
        (progress.stage, progress.cursor) = (Stage::Done, Vec::new());
        return Ok(None);
    };
    page.cursor = keys::after(&key);
    progress.cursor.clone_from(&page.cursor);
    progress.scanned += 1;
    Ok(watch.accepts(&key).then_some(key))
}

/// Queues the matching keys of the next page of the base's SCAN.
fn scan_by_command(store: &mut Store<'_>, watch: &Watched, progress: &mut Progress) -> Result<()> {
    let keys::Page { keys, next, .. } = keys::page(&store.view(), watch, &progress.cursor, 4)?;
    progress.scanned += keys.len() as u64;
    let event = &StoredEvent::new(Event::Existing, &[]);
    keys.iter().filter(|key| watch.matches(key)).for_each(|key| progress.push(store, Queue::Waiting, key, event));
    (progress.stage, progress.cursor) = next.map_or((Stage::Done, Vec::new()), |cursor| (Stage::Scan, cursor));
    Ok(())
}
