//! Commands on keys of any type, and on whole databases.

mod copy;
mod databases;
mod object;
mod usage;

use std::cell::LazyCell;

use kv_commands::ExpiredBacklog;
use outboard_sdk::glob::Glob;
use outboard_sdk::reply::{Encoded, LongArray};
use outboard_sdk::{
    Command, Error, Key, OneOrMore, Pair, Random, ReadAccess, Result, Store, Value, View, command, commands,
    concat_commands,
};

use crate::elements::Cursor;
use crate::keyspace::{self, Database, DatabaseTables, Record, deleted};
use crate::limits;
use crate::rest::Rest;

pub(crate) const COMMANDS: &[Command] = concat_commands![
    commands![del, unlink, exists, touch, r#type, scan, keys, randomkey, dbsize],
    copy::COMMANDS,
    databases::COMMANDS,
    object::COMMANDS,
];

/// The number of positions that the keys of an indexed table can have.
const POSITIONS: u64 = 1 << 53;
/// Maximum number of keys that a page of SCAN examines, whatever COUNT says.
const SCAN_COUNT_MAX: i64 = 10_000;
/// A random key is one of this many after a random position. The first alone would be as likely as
/// the gap before it is wide.
const SAMPLE_WINDOW: u32 = 16;

fn keys_table(view: &View) -> u32 {
    DatabaseTables::of(view.context().database).keys
}

/// DEL key [key ...] -- removes the keys and returns how many existed.
#[command(write, frees)]
fn del(store: &mut Store, keys: OneOrMore<Key>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut removed = 0;
    for key in keys.iter() {
        // The last element of a missing key may be on its way to a client.
        database.store.cancel_returns(key);
        let mut slot = database.find_existing_head(key);
        if database.remove(&mut slot).is_some() {
            database.notify("del", key);
            removed += 1;
        }
    }
    Ok(removed)
}

/// UNLINK key [key ...] -- the same as DEL, which also frees large values in the background.
#[command(write, frees)]
fn unlink(store: &mut Store, keys: OneOrMore<Key>) -> Result<u64> {
    del(store, keys)
}

/// EXISTS key [key ...] -- how many of the keys exist; a key that is given twice counts twice.
#[command(read)]
fn exists(store: &View, keys: OneOrMore<Key>) -> Result<u64> {
    Ok(keys.iter().filter_map(|key| keyspace::live_head(store, key)).count() as u64)
}

/// TOUCH key [key ...] -- the same as EXISTS, since keys have no access time.
#[command(read)]
fn touch(store: &View, keys: OneOrMore<Key>) -> Result<u64> {
    exists(store, keys)
}

/// TYPE key -- the type of the value, or `none`.
#[command(read)]
fn r#type(store: &View, key: Key) -> Result<Encoded> {
    let record = keyspace::live_head(store, &key);
    Ok(Encoded([b"+", record.as_ref().map_or("none", Record::type_name).as_bytes(), b"\r\n"].concat()))
}

/// DBSIZE -- how many keys there are, including expired keys that are not removed yet.
#[command(read)]
fn dbsize(store: &View) -> Result<u64> {
    if limits::has_patterns() {
        return Ok(limits::databases::records(*store, b"").count() as u64);
    }
    let Some(hidden) = deleted::count(store) else {
        let records = store.pages(keys_table(store), b"", None).map(|(key, bytes)| (key, Record::decode(bytes)));
        return Ok(records.filter(|(key, record)| !deleted::hides(store, key, record)).count() as u64);
    };
    Ok(store.count(keys_table(store)).saturating_sub(hidden))
}

/// Counts the stored keys of the selected database that begin with a prefix, up to a limit. It includes
/// keys that have expired and keys that the user may not read, so it tells what a walk over them costs.
pub fn count_keys(store: &impl ReadAccess, prefix: &[u8], limit: usize) -> usize {
    let view = crate::ENGINE.view(store);
    view.prefixed(keys_table(&view), prefix).take(limit).count()
}

/// KEYS pattern -- all keys that match the pattern, in the order of their bytes.
#[command(read)]
fn keys(store: &View, pattern: Value) -> Result<LongArray> {
    let pattern = Glob::new(&pattern);
    let found = |(key, bytes): Pair| {
        (pattern.matches(&key) && keyspace::is_visible(store, &key, &Record::decode(bytes))).then_some(key)
    };
    if limits::has_patterns() {
        return Ok(limits::databases::records(*store, pattern.literal_prefix()).filter_map(found).collect());
    }
    Ok(store.prefixed(keys_table(store), pattern.literal_prefix()).filter_map(found).collect())
}

/// SCAN cursor [MATCH pattern] [COUNT number] [TYPE type] -- a page of keys, and the cursor of the
/// next page or 0.
///
/// The cursor is a position in the order of the keys' hashes, so any node can return the next page.
/// A key that exists from the first page to the last is returned exactly once.
#[command(read)]
fn scan(store: &View, cursor: Cursor, options: Rest<0>) -> Result<(String, LongArray)> {
    let Rest(mut args) = options;
    let (mut pattern, mut count, mut kind) = (None, 10, None);
    while let Some(word) = args.keyword() {
        match &word[..] {
            b"MATCH" => pattern = Some(Glob::new(&args.option::<Value>()?)),
            b"COUNT" => count = Some(args.option::<i64>()?).filter(|count| *count > 0).ok_or(Error::SYNTAX)?,
            b"TYPE" => kind = Some(args.keyword().ok_or(Error::SYNTAX)?),
            _ => return Err(Error::SYNTAX),
        }
    }
    if cursor.0 >= POSITIONS {
        return Ok(("0".to_owned(), LongArray::default()));
    }
    let count = count.min(SCAN_COUNT_MAX) as u32;
    let (keys, next) = if limits::has_patterns() {
        limits::databases::list_keys(store, cursor.0, count)
    } else {
        store.list_keys(keys_table(store), cursor.0, count)
    };
    let fits =
        |record: Record| kind.as_ref().is_none_or(|kind| kind.eq_ignore_ascii_case(record.type_name().as_bytes()));
    let matching = keys.iter().filter(|key| pattern.as_ref().is_none_or(|pattern| pattern.matches(key)));
    let expired = LazyCell::new(|| keyspace::sweep::expired_keys(store, keys.len()));
    let needs_record = |key: &[u8]| kind.is_some() || expired.as_ref().is_none_or(|expired| expired.may_contain(key));
    let found = matching.filter(|key| !needs_record(key) || keyspace::peek_head(store, key).is_some_and(fits));
    Ok((next.unwrap_or(0).to_string(), found.collect()))
}

/// RANDOMKEY -- a random key, or nil if there is none.
#[command(read)]
fn randomkey(store: &View) -> Result<Option<Vec<u8>>> {
    if limits::has_patterns() {
        return Ok(limits::databases::random_key(store));
    }
    // The seed of a read changes only when something is written.
    let mut random = Random::new(store.random().next_u64() ^ store.now_ms());
    let mut position = random.below(POSITIONS);
    let mut unseen = if dbsize(store)? == 0 { 0 } else { store.count(keys_table(store)) };
    let (mut window, mut tried) = (Vec::new(), 0);
    while unseen > 0 {
        let (keys, next) = store.list_keys(keys_table(store), position, SAMPLE_WINDOW);
        let new = unseen.min(keys.len() as u64);
        window.extend(keys.into_iter().take(new as usize));
        unseen -= new;
        position = next.unwrap_or(0);
        if window.len() < SAMPLE_WINDOW as usize && unseen > 0 {
            continue;
        }
        while !window.is_empty() {
            let key = window.swap_remove(random.below(window.len() as u64) as usize);
            tried += 1;
            if keyspace::peek_head(store, &key).is_some() {
                return Ok(Some(key));
            } else if tried == ExpiredBacklog::TRIES {
                return Ok(key_among_gone(store, key, &mut random));
            }
        }
    }
    Ok(None)
}

/// Searches for a key in a database where most stored keys have expired or are hidden, like this one.
fn key_among_gone(view: &View, gone: Vec<u8>, random: &mut Random) -> Option<Vec<u8>> {
    let is_visible = |key: &[u8], bytes| keyspace::is_visible(view, key, &Record::decode(bytes));
    let key = keyspace::sweep::backlog(view).any_key(gone, random, is_visible)?;
    // The search gives up with the key that it was given.
    let record = Record::decode(view.get(keys_table(view), &key)?);
    (!deleted::hides(view, &key, &record)).then_some(key)
}
