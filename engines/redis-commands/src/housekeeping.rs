//! The commands that the node itself runs.

use outboard_sdk::{Command, Key, OneOrMore, ReadAccess, Result, Store, Value, View, command, commands};

use crate::keyspace::{DATABASES, Database, sweep};

pub(crate) const COMMANDS: &[Command] =
    commands![housekeeping, housekeeping_due, housekeeping_expires, housekeeping_watch];

/// What one HOUSEKEEPING removes. Together they fit into the fuel that a node gives the instance
/// that it keeps between commands; beyond that, the node would run the step a second time. Writes
/// wait for a step, which takes a few milliseconds.
const STEP: sweep::Step = sweep::Step { keys: 400, parts: 1_000 };

/// HOUSEKEEPING -- frees some expired and deleted data, and returns when more is due. The leader
/// runs it.
#[command(write)]
fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
    // Each database is the first now and then, so that none waits for a busy one.
    let first = store.random().below(DATABASES.into()) as u32;
    let mut left = STEP;
    for database in (first..DATABASES).chain(0..first) {
        sweep::sweep(&mut store.select(database), &mut left);
    }
    housekeeping_due(&store.view())
}

/// HOUSEKEEPING-DUE -- when HOUSEKEEPING next has work, in milliseconds since 1970, or nil.
#[command(read, name = "HOUSEKEEPING-DUE")]
fn housekeeping_due(store: &View) -> Result<Option<u64>> {
    let mut context = store.context();
    let due_ms = |database| {
        context.database = database;
        sweep::due_ms(&store.with_context(context))
    };
    Ok((0..DATABASES).filter_map(due_ms).min())
}

/// HOUSEKEEPING-EXPIRES [cursor] -- counts some keys that have an expiry; returns their number and
/// the next cursor, or nil. INFO runs it.
#[command(read, name = "HOUSEKEEPING-EXPIRES")]
fn housekeeping_expires(store: &View, cursor: Option<Value>) -> Result<(u64, Option<Vec<u8>>)> {
    Ok(sweep::count_expiries(store, cursor.as_deref()))
}

/// HOUSEKEEPING-WATCH key [key ...] -- removes the keys that have expired, and returns the first
/// expiry of the others, or nil. WATCH runs it.
#[command(write, name = "HOUSEKEEPING-WATCH")]
fn housekeeping_watch(store: &mut Store, keys: OneOrMore<Key>) -> Result<Option<u64>> {
    let mut database = Database::open(store);
    Ok(keys.iter().filter_map(|key| database.find_existing(key).record()?.expires_ms).min())
}
