//! Compares all derived tables with a rebuild, for the tests of an engine.

use super::stored::{Check, Progress};
use super::watches::{self, Watched};
use super::{Event, blocks, call, deliver, guard, journal, keys};
use crate::Set;
use crate::call::{AnyReply, FromReply};
use crate::error::Result;
use crate::hooks::name;
use crate::housekeeping::running;
use crate::rows::{INDEX_TABLES, type_hash};
use crate::store::{ReadAccess, Store, View};

/// Number of steps of housekeeping at the same time, from which it counts as endless.
const STEPS_MAX: usize = 10_000;
/// Number of keys that the rebuild reads at once.
const PAGE_KEYS: u32 = 64;

/// HOUSEKEEPING-COMPARE: fails with the first difference, and otherwise returns the number of keys.
/// The caller discards the writes of this command.
pub(super) fn compare(store: &mut Store<'_>) -> Result<u64> {
    // A script that fails here fails at its next `.sleep` too, with a better message.
    if !settle(store).unwrap_or(false) {
        return Ok(0);
    }
    let mut count = 0;
    for watch in watches::current(&store.view()).all.iter().filter(|watch| watch.declared().has_block()) {
        count += deliver::delivering(|| watch.enter(store, |store| compare_watch(store, watch)))?;
    }
    Ok(count)
}

/// Runs the housekeeping that is due, so that expired keys are gone and triggers have caught up.
/// Returns false if it does not end.
fn settle(store: &mut Store<'_>) -> Result<bool> {
    let scope = store.scope();
    let hook = |name: &str| running(scope).command(name.as_bytes()).expect("an engine with triggers has housekeeping");
    for _ in 0..STEPS_MAX {
        let reply = hook(name::DUE).query(&store.view(), Vec::new())?;
        let due_ms = Option::<u64>::from_reply(AnyReply::parse(&reply)?).flatten();
        if due_ms.is_none_or(|due_ms| due_ms > store.now_ms()) {
            return Ok(true);
        }
        hook(name::RUN).apply(store, Vec::new())?;
        journal::deliver(store)?;
    }
    Ok(false)
}

fn compare_watch(store: &mut Store<'_>, watch: &Watched) -> Result<u64> {
    let Some(progress) = Progress::load(&store.view(), watch) else { return Ok(0) };
    let tables = watch.declared().tables;
    // The ids of a counter depend on the order of the calls.
    let has_counter = tables.iter().any(|(_, hash)| *hash == type_hash("counter", &[]));
    if progress.has_queued() || progress.check == Check::Never || has_counter {
        return Ok(0);
    }
    let count = rebuild(store, watch)?;
    for (position, (table, hash)) in (0..).zip(tables) {
        let numbers = [progress.block.0, blocks::FOR_COMPARISON].map(|first| first + position);
        // A total that has returned to 0 is as good as none.
        let is_number = ["i64", "u64", "u32", "f64"].iter().any(|number| *hash == type_hash(number, &[]));
        let indexes = numbers.map(|number| number + INDEX_TABLES);
        let Some(difference) =
            difference(&store.view(), numbers, is_number).or_else(|| difference(&store.view(), indexes, false))
        else {
            continue;
        };
        let (module, trigger) = (watch.part.name(), watch.declared().name);
        let advice = format!("{trigger} must depend only on the key as it is now, and take back all its earlier work");
        return Err(format!("ERR {table} of {module} differs from a rebuild: {difference}; {advice}").into());
    }
    blocks::clear(store, blocks::FOR_COMPARISON, watch.declared().block_tables());
    Ok(count)
}

/// Fills the block for comparisons, and returns the number of keys.
fn rebuild(store: &mut Store<'_>, watch: &Watched) -> Result<u64> {
    let (mut cursor, mut count) = (Some(Vec::new()), 0);
    while let Some(start) = cursor {
        let page = keys::page(&store.view(), watch, &start, PAGE_KEYS)?;
        for key in page.keys.iter().filter(|key| watch.matches(key)) {
            call::run(store, watch, (key, Event::Existing), blocks::FOR_COMPARISON).map_err(|fault| {
                let error = crate::Error::from(fault);
                let (module, trigger, key) = (watch.part.name(), watch.declared().name, guard::quoted(key));
                format!("ERR in a rebuild, the trigger {trigger} of {module} fails for the key {key}: {}", error.text())
            })?;
            count += 1;
        }
        cursor = page.next;
    }
    journal::take();
    Ok(count)
}

/// Describes the first record in which a derived table differs from its rebuild.
fn difference(view: &View<'_>, numbers: [u32; 2], ignores_zero: bool) -> Option<String> {
    let counts = |(_, value): &(Vec<u8>, Vec<u8>)| !ignores_zero || value.iter().any(|byte| *byte != 0);
    let [stored, rebuilt]: [Set<_>; 2] = numbers.map(|number| view.prefixed(number, b"").filter(counts).collect());
    let (key, _) = stored.symmetric_difference(&rebuilt).next()?;
    let shown = key[..key.len().min(100)].escape_ascii();
    Some(match [&stored, &rebuilt].map(|records| records.iter().any(|(own, _)| own == key)) {
        [true, true] => format!("the record \"{shown}\" has another value"),
        [true, false] => format!("a rebuild does not have the record \"{shown}\""),
        [false, _] => format!("it lacks the record \"{shown}\""),
    })
}
