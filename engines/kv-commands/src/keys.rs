//! Commands on keys, whatever their values are. SCAN is in `scan.rs`, and the commands that copy or
//! rename keys are in `copy_rename.rs`.

use outboard_sdk::reply::LongArray;
use outboard_sdk::{Key, OneOrMore, Random, Result, SimpleString, Store, Value, View, command, glob::Glob};

use crate::ExpiredBacklog;
use crate::keyspace::{Keyspace, backlog, is_live, live};
use crate::record::{COUNT, ORDER, PLACES, RECORDS, Record, place_bytes, split_order_key};

/// DEL key [key ...] -- removes keys and returns how many there were.
#[command(write, frees)]
pub(crate) fn del(store: &mut Store, keys: OneOrMore<Key>) -> Result<i64> {
    let mut keyspace = Keyspace::open(store);
    let mut removed = 0;
    for key in keys {
        let mut slot = keyspace.find_head(&key);
        removed += i64::from(keyspace.remove(&mut slot, "del").is_some());
    }
    Ok(removed)
}

/// UNLINK key [key ...] -- removes keys and returns how many there were, like DEL.
#[command(write, frees)]
pub(crate) fn unlink(store: &mut Store, keys: OneOrMore<Key>) -> Result<i64> {
    del(store, keys)
}

/// EXISTS key [key ...] -- returns how many of the keys exist; a key that is given twice counts
/// twice.
#[command(read)]
pub(crate) fn exists(store: &View, keys: OneOrMore<Key>) -> Result<i64> {
    Ok(keys.iter().filter(|key| live(store, key).is_some()).count() as i64)
}

/// TOUCH key [key ...] -- the same as EXISTS, since keys have no access time.
#[command(read)]
pub(crate) fn touch(store: &View, keys: OneOrMore<Key>) -> Result<i64> {
    exists(store, keys)
}

/// TYPE key -- the type of the value, which is always string; none if there is no such key.
#[command(read)]
pub(crate) fn r#type(store: &View, key: Key) -> Result<SimpleString> {
    Ok(SimpleString(if live(store, &key).is_some() { TYPE_OF_VALUES } else { "none" }))
}

/// The type of all values.
pub(crate) const TYPE_OF_VALUES: &str = "string";

/// DBSIZE -- how many keys there are, including expired keys that are not removed yet.
#[command(read)]
pub(crate) fn dbsize(store: &View) -> Result<u64> {
    Ok(COUNT.get(store, b"")?.unwrap_or(0))
}

/// KEYS pattern -- all keys that match the pattern, in the order of their bytes.
#[command(read)]
pub(crate) fn keys(store: &View, pattern: Value) -> Result<LongArray> {
    let pattern = Glob::new(&pattern);
    let records = store.prefixed(RECORDS, pattern.literal_prefix());
    let fitting = records.filter(|(key, _)| pattern.matches(key));
    let live = fitting.filter_map(|(key, bytes)| Record::from_table(bytes).is_live(store.now_ms()).then_some(key));
    Ok(live.collect())
}

/// RANDOMKEY -- a random key, or nil if there is none.
///
/// Starts at a random position in the order of the hashes and returns the first live key. The seed
/// of a read changes only when something is written, so the position also depends on the time. It
/// may differ between nodes, because a read runs on one node only.
#[command(read)]
pub(crate) fn randomkey(store: &View) -> Result<Option<Vec<u8>>> {
    let seed = store.random().next_u64() ^ store.now_ms();
    let mut random = Random::new(seed);
    let start = place_bytes(random.below(PLACES));
    let behind = store.pages(ORDER, &start, None);
    let before = store.pages(ORDER, b"", Some(&start));
    for (tried, (entry, _)) in (1..).zip(behind.chain(before)) {
        let key = split_order_key(&entry).1.to_vec();
        if is_live(store, &key) {
            return Ok(Some(key));
        } else if tried == ExpiredBacklog::TRIES {
            let is_live = |_: &[u8], bytes| Record::from_table(bytes).is_live(store.now_ms());
            return Ok(backlog(store)?.any_key(key, &mut random, is_live));
        }
    }
    Ok(None)
}
