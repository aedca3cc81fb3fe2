//! The hooks for expired and deleted data, and for keys that another engine could not read.

use outboard_sdk::{Command, Key, OneOrMore, ReadAccess, Result, Store, Value, View, commands, hook};

use crate::hash;
use crate::key_types::orders;
use crate::keyspace::{DATABASES, Database, drafts, sweep};

pub(crate) const COMMANDS: &[Command] =
    commands![housekeeping, housekeeping_due, housekeeping_expires, housekeeping_watch];

/// What one step removes. Together they fit into the fuel that a node gives the instance
/// that it keeps between commands; beyond that, the node would run the step a second time. Writes
/// wait for a step, which takes a few milliseconds.
const STEP: sweep::Step = sweep::Step { keys: 400, parts: 1_000 };

/// Frees some expired and deleted data, and returns when more is due. The leader
/// runs it.
#[hook(housekeeping)]
fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
    // Each database is the first now and then, so that none waits for a busy one.
    let first = store.random().below(DATABASES.into()) as u32;
    // Expired fields count as keys, and neither waits for the other.
    let (mut left, has_fields_first) = (STEP, store.moment().seed.is_multiple_of(2));
    for database in (first..DATABASES).chain(0..first) {
        let store = &mut store.select(database);
        if has_fields_first {
            hash::sweep::step(store, &mut left.keys);
        }
        sweep::sweep(store, &mut left);
        if !has_fields_first {
            hash::sweep::step(store, &mut left.keys);
        }
    }
    // One database is enough for a step.
    _ = (0..DATABASES).find(|database| drafts::step(&mut store.select(*database)));
    orders::step(store);
    housekeeping_due(&store.view())
}

/// When housekeeping next has work, in milliseconds since 1970, or nil.
#[hook(housekeeping_due)]
fn housekeeping_due(store: &View) -> Result<Option<u64>> {
    if orders::are_due(*store) {
        return Ok(Some(store.now_ms()));
    }
    let mut context = store.context();
    let due_ms = |database| {
        context.database = database;
        let view = store.with_context(context);
        sweep::due_ms(&view).into_iter().chain(drafts::due_ms(view)).min()
    };
    Ok((0..DATABASES).filter_map(due_ms).min())
}

/// Counts some keys that have an expiry; returns their number and
/// the next cursor, or nil. INFO runs it.
#[hook(count_expiries)]
fn housekeeping_expires(store: &View, cursor: Option<Value>) -> Result<(u64, Option<Vec<u8>>)> {
    Ok(sweep::count_expiries(store, cursor.as_deref()))
}

/// Removes the keys and fields that have expired, and returns
/// the first expiry of the others, or nil. WATCH runs it.
#[hook(before_watch)]
fn housekeeping_watch(store: &mut Store, keys: OneOrMore<Key>) -> Result<Option<u64>> {
    let mut database = Database::open(store);
    let first_ms = |key: &Key| {
        let slot = database.find_existing(key);
        slot.record()?.expires_ms.into_iter().chain(hash::sweep::before_watch(&mut database, slot)).min()
    };
    Ok(keys.iter().filter_map(first_ms).min())
}
