//! Finds out whether a new engine derives something else from the stored keys.
//!
//! At each switch, the node compares a [`sample`] of both engines, and lets a trigger start again if
//! they differ. It also writes the index of the switch to a record of each trigger. A watch whose
//! progress has another index then *checks* all its keys in the background: it rehearses the call for
//! each, which must change nothing. Commands can read the tables meanwhile.

use super::blocks;
use super::call::{self, Budget};
use super::definition::Part;
use super::guard::{self, Fault};
use super::observed::{self, Record};
use super::stored::{self, Check, Progress, Queue, Stage, TABLE};
use super::watches::{self, Watched};
use super::{Event, deliver, keys};
use crate::describe::line;
use crate::error::{Error, Result};
use crate::extension::DERIVED_TABLES;
use crate::hash::stable_hash;
use crate::log;
use crate::store::{Moment, ReadAccess, Store, View};

/// Number of keys that a watch checks at once.
const PAGE_KEYS: u32 = 16;
/// Number of bytes of a function's error that a message quotes.
const ERROR_BYTES: usize = 160;
/// What each trigger may spend on a sample, during which the cluster pauses.
const SAMPLE: Budget = Budget { keys: 128, accesses: 2_000 };

/// The key of the record that has the index of the last switch in 8 bytes, little-endian, and then
/// why the trigger has started again since, as text.
fn switch_key(watch: &Watched) -> Vec<u8> {
    [b"e", watch.visit_key.as_bytes()].concat()
}

/// The index of the last switch of the engine, or 0.
pub(super) fn switch_index(view: &View<'_>, watch: &Watched) -> u64 {
    let record = view.get(TABLE, &switch_key(watch)).unwrap_or_default();
    record.first_chunk().copied().map_or(0, u64::from_le_bytes)
}

/// Whether a watch has keys to check.
pub(super) fn is_due(view: &View<'_>, watch: &Watched, progress: &Progress) -> bool {
    // The rehearsal of a call would leave its traces in a cache.
    let is_possible = watch.declared().has_block() && (watch.declared().is_function() || !watch.part.has_caches());
    is_possible
        && progress.stage == Stage::Done
        && match progress.check {
            Check::Running => true,
            Check::Done => progress.switch_index != switch_index(view, watch),
            Check::Never => false,
        }
}

/// Whether an earlier engine has made the calls that have failed. They may succeed with this one.
pub(super) fn has_inherited_failures(view: &View<'_>, watch: &Watched, progress: &Progress) -> bool {
    progress.queued(Queue::Failed) > 0
        && is_due(view, watch, progress)
        && progress.switch_index != switch_index(view, watch)
}

/// Moves the check of a watch on, and returns the keys that it has passed.
pub(super) fn next_keys(view: &View<'_>, watch: &Watched, progress: &mut Progress) -> Result<Vec<Vec<u8>>> {
    let index = switch_index(view, watch);
    if progress.switch_index != index {
        progress.switch_index = index;
        progress.cursor.clear();
        progress.retry_now();
    }
    let keys::Page { mut keys, next, .. } = keys::page(view, watch, &progress.cursor, PAGE_KEYS)?;
    progress.check = if next.is_some() { Check::Running } else { Check::Done };
    progress.cursor = next.unwrap_or_default();
    // A key that waits for a call differs for that reason.
    keys.retain(|key| watch.matches(key) && !progress.is_queued(view, key));
    Ok(keys)
}

/// Lets the trigger start again if the call for one of these keys would change its tables.
pub(super) fn check(store: &mut Store<'_>, watch: &Watched, keys: &[Vec<u8>], budget: &mut Budget) {
    let Some(Progress { block: (first_table, _), switch_index, .. }) = Progress::load(&store.view(), watch) else {
        return;
    };
    budget.spend(0, PAGE_KEYS as usize);
    let Some(cause) = keys.iter().find_map(|key| difference(store, watch, key, first_table, budget)) else { return };
    let (name, module) = (watch.declared().name, watch.part.name());
    log::warn(&format!("the trigger {name} of {module} derives something else from a stored key, and starts again"));
    store.put(TABLE, &switch_key(watch), &[&switch_index.to_le_bytes(), cause.as_bytes()].concat());
    store.delete(TABLE, watch.visit_key.as_bytes());
}

/// Says how the call for a key would differ from what the tables have.
fn difference(
    store: &mut Store<'_>,
    watch: &Watched,
    key: &[u8],
    first_table: u32,
    budget: &mut Budget,
) -> Option<String> {
    let now = store.moment();
    let mut differs_at = |moment: Moment| {
        let scope = store.scope();
        let call = |store: &mut Store<'_>| call::run(store, watch, (key, Event::Existing), first_table);
        let rehearsed = observed::rehearse(&mut store.within(scope).at(moment), call);
        budget.spend(1, rehearsed.accesses);
        match rehearsed.result {
            Ok(()) => derived(rehearsed.changes)
                .next()
                .map(|_| format!("it derives something else from {}", title(watch, key))),
            Err(fault) => Some(format!("it {}", failure(watch, key, &fault.into()))),
        }
    };
    // A function of `on_change` no longer sees a key that has expired, although its rows stay until
    // the key is deleted. At the time 0, it does.

    differs_at(now).filter(|_| watch.declared().is_function() || differs_at(Moment { time_ms: 0, ..now }).is_some())
}

fn derived(changes: Option<Vec<Record>>) -> impl Iterator<Item = Record> {
    changes.into_iter().flatten().filter(|(table, ..)| DERIVED_TABLES.contains(table))
}

fn title(watch: &Watched, key: &[u8]) -> String {
    format!("the key {} of database {}", guard::quoted(key), watch.database)
}

fn failure(watch: &Watched, key: &[u8], error: &Error) -> String {
    let text = error.text();
    format!("fails for {}: {}", title(watch, key), &text[..text.floor_char_boundary(ERROR_BYTES)])
}

/// HOUSEKEEPING-SAMPLE: says what each trigger derives from some keys, in the lines that
/// `wit/engine.wit` describes. The node discards the writes of this command.
pub(super) fn sample(store: &mut Store<'_>) -> Result<String> {
    let mut out = String::new();
    let all = watches::current(&store.view());
    for part in Part::all() {
        for (trigger, declared) in part.declared().iter().enumerate().filter(|(_, it)| it.has_block()) {
            line(&mut out, format_args!("trigger {} {}", part.tables.stored(TABLE), declared.visit_key()));
            let mut budget = SAMPLE;
            for watch in all.all.iter().filter(|it| (it.part.tables, it.trigger) == (part.tables, trigger)) {
                if budget.is_left() {
                    deliver::delivering(|| {
                        watch.enter(store, |store| sample_watch(store, watch, &mut budget, &mut out))
                    })?;
                }
            }
        }
    }
    Ok(out)
}

fn sample_watch(store: &mut Store<'_>, watch: &Watched, budget: &mut Budget, out: &mut String) -> Result<()> {
    budget.spend(0, 4);
    let mut keys = keys::sample(&store.view(), watch)?;
    // The budget may not reach the last of them.
    keys.sort_by_cached_key(|key| stable_hash(key));
    for key in keys {
        if !budget.is_left() {
            break;
        }
        let call = |store: &mut Store<'_>| call::run(store, watch, (&key, Event::Existing), blocks::FOR_COMPARISON);
        let rehearsed = observed::rehearse(store, call);
        budget.spend(1, rehearsed.accesses);
        let id = stable_hash(&stored::encode(&(watch.database, watch.name.clone(), key.clone())));
        let rows = match rehearsed.result {
            Ok(()) => stable_hash(&stored::encode(&Vec::from_iter(derived(rehearsed.changes)))),
            Err(Fault::Rejected(error)) if watch.declared().is_function() => {
                let (name, module) = (watch.declared().name, watch.part.name());
                let advice = "correct the function or the key";
                let failure = failure(watch, &key, &error);
                line(out, format_args!("fails {id:x} the trigger {name} of {module} {failure}; {advice}"));
                0
            }
            Err(Fault::Rejected(_)) => 0,
            Err(Fault::Broken(error)) => {
                line(out, format_args!("broken {}", error.text().trim_start_matches("ERR ")));
                budget.keys = 0;
                break;
            }
        };
        line(out, format_args!("key {id:x} {rows:x} {}", title(watch, &key)));
    }
    Ok(())
}
