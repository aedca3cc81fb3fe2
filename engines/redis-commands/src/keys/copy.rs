//! Commands that copy or move a value, with its expiry, to another key or database.

use outboard_sdk::{Command, Error, Key, Pair, ReadAccess, Result, Store, Value, command, commands};

use super::databases::parse_database;
use crate::keyspace::{self, Database, Kind, Owner, Parts, Record, Slot};
use crate::rest::Rest;

pub(super) const COMMANDS: &[Command] = commands![rename, renamenx, copy, r#move];

const SAME_OBJECT: Error = Error::constant("ERR source and destination objects are the same");

/// A copy holds about this many bytes of parts in memory at a time.
const BATCH_BYTES: usize = 1 << 20;

/// RENAME key newkey -- moves the value to another key and replaces the value there.
#[command(write, frees)]
fn rename(store: &mut Store, key: Key, newkey: Key) -> Result<()> {
    rename_key(store, &key, &newkey, true).map(drop)
}

/// RENAMENX key newkey -- moves the value to another key if there is no value there; 1 if it was
/// moved, else 0.
#[command(write, frees)]
fn renamenx(store: &mut Store, key: Key, newkey: Key) -> Result<i64> {
    rename_key(store, &key, &newkey, false).map(i64::from)
}

fn rename_key(store: &mut Store, key: &[u8], newkey: &[u8], replaces: bool) -> Result<bool> {
    let mut database = Database::open(store);
    let mut from = database.find_existing(key);
    if from.record().is_none() {
        return Err(Error::constant("ERR no such key"));
    }
    if key == newkey {
        return Ok(false);
    }
    let mut to = database.find(newkey)?;
    if to.record().is_some() && !replaces {
        return Ok(false);
    }
    let record = database.take(&mut from).expect("the key exists");
    put(&mut database, &mut to, record);
    database.notify("rename_from", key);
    database.notify("rename_to", newkey);
    Ok(true)
}

/// COPY source destination [DB database] [REPLACE] -- copies a value to another key; 1 if it was
/// copied, else 0.
#[command(write)]
fn copy(store: &mut Store, source: Key, destination: Key, options: Rest<0>) -> Result<i64> {
    let Rest(mut args) = options;
    let (mut target, mut replaces) = (store.context().database, false);
    while let Some(word) = args.keyword() {
        match &word[..] {
            b"REPLACE" => replaces = true,
            b"DB" => target = parse_database(&args.option::<Value>()?)?,
            _ => return Err(Error::SYNTAX),
        }
    }
    if target == store.context().database && source == destination {
        return Err(SAME_OBJECT);
    }
    let Some(record) = keyspace::live(store, &source) else { return Ok(0) };
    if !copy_to(store, &record, target, &destination, replaces)? {
        return Ok(0);
    }
    store.select(target).notify("copy_to", &destination);
    Ok(1)
}

/// MOVE key database -- moves a key to another database, unless it exists there; 1 if it was moved,
/// else 0.
#[command(write, frees)]
fn r#move(store: &mut Store, key: Key, target: Value) -> Result<i64> {
    let target = parse_database(&target)?;
    if target == store.context().database {
        return Err(SAME_OBJECT);
    }
    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    let Some(record) = slot.record() else { return Ok(0) };
    if !copy_to(database.store, record, target, &key, false)? {
        return Ok(0);
    }
    database.remove(&mut slot);
    database.notify("move_from", &key);
    store.select(target).notify("move_to", &key);
    Ok(1)
}

/// Copies a value of the selected database to a key of the database `target`. Returns false if
/// that key exists and is not to be replaced.
fn copy_to(store: &mut Store, record: &Record, target: u32, key: &[u8], replaces: bool) -> Result<bool> {
    let source = store.context();
    let mut store = store.select(target);
    let mut database = Database::open(&mut store);
    let mut slot = database.find(key)?;
    if slot.record().is_some() && !replaces {
        return Ok(false);
    }
    let mut owner = Owner { number: 0, ..record.owner };
    let mut next = (record.owner.number != 0).then(Vec::new);
    while let Some(start) = next {
        let batch = batch(Parts::new(database.view().with_context(source), record.owner), &start);
        next = batch.last().map(|(name, _)| [&name[..], &[0]].concat());
        batch.iter().for_each(|(name, value)| database.parts(&mut owner).put(name, value));
    }
    put(&mut database, &mut slot, record.with(record.expires_ms, owner));
    Ok(true)
}

/// Returns some records of a value from a name on; none only at the end.
fn batch(parts: Parts<'_>, start: &[u8]) -> Vec<Pair> {
    let (mut records, mut batch, mut bytes) = (parts.all_from(start), Vec::new(), 0);
    while bytes < BATCH_BYTES
        && let Some((name, value)) = records.next()
    {
        bytes += name.len() + value.len();
        batch.push((name, value));
    }
    batch
}

/// Stores a whole value, and wakes the clients that wait for it.
fn put(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, record: Record) {
    let is_awaited = matches!(record.kind, Kind::List | Kind::SortedSet | Kind::Stream | Kind::Custom);
    database.put(slot, record);
    if is_awaited {
        database.store.wake(slot.key, u64::MAX);
    }
}
