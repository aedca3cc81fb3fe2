//! Commands on whole databases. Without key patterns, their time is bounded, whatever the number of
//! keys.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, Command, Error, ReadAccess, Result, Store, Value, command, commands, triggers};

use crate::keyspace::{DATABASES, DatabaseTables, deleted};
use crate::limits;
use crate::numbers::integer;
use crate::rest::Rest;

pub(super) const COMMANDS: &[Command] = commands![flushdb, flushall, swapdb];

/// Parses the number of a database.
pub(super) fn parse_database(text: &[u8]) -> Result<u32> {
    const TOO_LARGE: Error =
        Error::constant("ERR value is out of range, value must between -2147483648 and 2147483647");
    existing(i32::try_from(integer(text)?).map_err(|_| TOO_LARGE)?)
}

fn existing(number: i32) -> Result<u32> {
    let database = u32::try_from(number).ok().filter(|database| *database < DATABASES);
    database.ok_or(Error::constant("ERR DB index is out of range"))
}

fn has_keys(store: &Store, database: u32) -> bool {
    store.view().count(DatabaseTables::of(database).keys) > 0
}

/// FLUSHDB [ASYNC|SYNC] -- removes all keys of the selected database.
#[command(write, frees)]
fn flushdb(store: &mut Store, mode: Rest<0>) -> Result<()> {
    check_mode(mode.0)?;
    flush(store, &mut Listing::new());
    store.audit("FLUSHDB", &[]);
    Ok(())
}

/// FLUSHALL [ASYNC|SYNC] -- removes all keys of all databases.
#[command(write, frees)]
fn flushall(store: &mut Store, mode: Rest<0>) -> Result<()> {
    check_mode(mode.0)?;
    let listing = &mut Listing::new();
    (0..DATABASES).for_each(|database| flush(&mut store.select(database), listing));
    store.audit("FLUSHALL", &[]);
    Ok(())
}

/// The mode has no effect: the keys are gone at once, and the node frees their space later.
fn check_mode(mut args: Args) -> Result<()> {
    match args.keyword().as_deref() {
        None | Some(b"ASYNC" | b"SYNC") => args.finish(),
        Some(_) => Err(Error::SYNTAX),
    }
}

/// How many keys a flush can still name for clients that follow the changes, and their size in
/// bytes.
struct Listing {
    keys: u64,
    bytes: usize,
}

impl Listing {
    /// As many keys as `kv` can flush. With what the node adds to each, they are within the 4 MiB
    /// that it keeps of an entry's changes.
    fn new() -> Listing {
        Listing { keys: 15_000, bytes: 1 << 20 }
    }

    /// Reports all keys of the selected database, or none if there are too many.
    fn report(&mut self, store: &mut Store) {
        let table = DatabaseTables::of(store.context().database).keys;
        let count = store.view().count(table);
        if count > self.keys {
            return;
        }
        let (keys, next) = store.view().list_keys(table, 0, count as u32);
        let bytes = keys.iter().map(Vec::len).sum();
        if next.is_none() && bytes <= self.bytes {
            keys.iter().for_each(|key| store.notify("flushed", key));
        }
        (self.keys, self.bytes) = (self.keys - count, self.bytes.saturating_sub(bytes));
    }
}

fn flush(store: &mut Store, listing: &mut Listing) {
    let database = store.context().database;
    if limits::has_patterns() {
        return limits::databases::flush(store);
    }
    store.cancel_all_returns();
    if has_keys(store, database) {
        listing.report(store);
        DatabaseTables::of(database).all().into_iter().for_each(|table| store.clear(table));
        deleted::change(store, |all| all.retain(|deletion| deletion.database != database));
        store.notify_all();
    }
    triggers::flushed(store);
}

/// SWAPDB index1 index2 -- exchanges the keys of two databases.
#[command(write, frees)]
fn swapdb(store: &mut Store, first: Value, second: Value) -> Result<()> {
    limits::refuse("SWAPDB")?;
    let parse = |text: &[u8]| i32::try_from(parse_i64(text)?).ok();
    let one = parse(&first).ok_or(Error::constant("ERR invalid first DB index"))?;
    let other = parse(&second).ok_or(Error::constant("ERR invalid second DB index"))?;
    let (one, other) = (existing(one)?, existing(other)?);
    if one != other && (has_keys(store, one) || has_keys(store, other)) {
        for (table, other_table) in DatabaseTables::of(one).all().into_iter().zip(DatabaseTables::of(other).all()) {
            store.swap(table, other_table);
        }
        deleted::change(store, |all| {
            for deletion in all.iter_mut().filter(|it| it.database == one || it.database == other) {
                deletion.database = if deletion.database == one { other } else { one };
            }
        });
        store.select(one).notify_all();
        store.select(other).notify_all();
    }
    store.audit("SWAPDB", &[&first, &second]);
    Ok(())
}
