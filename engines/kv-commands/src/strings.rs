//! Commands on whole values. SET and similar commands are in `set.rs`.

use outboard_sdk::{Key, OneOrMore, Result, Store, Value, View, command};

use crate::keyspace::{Keyspace, is_live, live};
use crate::options::{GetexOption, Lifetime};
use crate::record::Record;

/// GET key -- the value, or nil.
#[command(read)]
pub(crate) fn get(store: &View, key: Key) -> Result<Option<Record>> {
    Ok(live(store, &key))
}

/// MGET key [key ...] -- the values in the order of the keys, nil where there is none.
#[command(read)]
pub(crate) fn mget(store: &View, keys: OneOrMore<Key>) -> Result<Vec<Option<Record>>> {
    Ok(keys.iter().map(|key| live(store, key)).collect())
}

/// MSET key value [key value ...] -- stores all values in one step.
#[command(write)]
pub(crate) fn mset(store: &mut Store, pairs: OneOrMore<(Key, Value)>) -> Result<()> {
    let mut keyspace = Keyspace::open(store);
    for (key, value) in pairs {
        let mut slot = keyspace.find_head(&key);
        keyspace.write(&mut slot, &value, None, "set")?;
    }
    Ok(())
}

/// MSETNX key value [key value ...] -- stores all values if none of the keys exists; 1 if they were
/// stored, else 0.
#[command(write)]
pub(crate) fn msetnx(store: &mut Store, pairs: OneOrMore<(Key, Value)>) -> Result<i64> {
    if pairs.iter().any(|(key, _)| is_live(store, key)) {
        return Ok(0);
    }
    mset(store, pairs)?;
    Ok(1)
}

/// CAS key expected new -- replaces the value if it is the expected one; 1 if it was replaced, 0 if
/// it differs, nil if there is none.
///
/// Redis has no such command. It keeps the time to live, like APPEND.
#[command(write)]
pub(crate) fn cas(store: &mut Store, key: Key, expected: Value, new: Value) -> Result<Option<i64>> {
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find(&key);
    let Some(record) = &slot.record else { return Ok(None) };
    if record.value() != &*expected {
        return Ok(Some(0));
    }
    keyspace.rewrite(&mut slot, &new, "set")?;
    Ok(Some(1))
}

/// GETDEL key -- removes the key and returns its value, or nil.
#[command(write, frees)]
pub(crate) fn getdel(store: &mut Store, key: Key) -> Result<Option<Record>> {
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find(&key);
    keyspace.count_read(&slot);
    Ok(keyspace.remove(&mut slot, "del"))
}

/// GETEX key [EX seconds|PX ms|EXAT unix-seconds|PXAT unix-ms|PERSIST] -- returns the value, or
/// nil, and sets or removes its time to live.
#[command(write, frees)]
pub(crate) fn getex(store: &mut Store, key: Key, option: GetexOption) -> Result<Option<Record>> {
    let mut keyspace = Keyspace::open(store);
    let now_ms = keyspace.now_ms();
    let mut slot = keyspace.find(&key);
    keyspace.count_read(&slot);
    let Some(record) = slot.record.clone() else { return Ok(None) };
    match option.0 {
        Lifetime::Keep => {}
        Lifetime::Forever if record.expires_ms().is_none() => {}
        Lifetime::Forever => keyspace.write(&mut slot, record.value(), None, "persist")?,
        Lifetime::Until(unit, number) => {
            let expires_ms = unit.positive_expires_ms(&number, now_ms, "getex")?;
            if expires_ms <= now_ms {
                keyspace.remove(&mut slot, "del");
            } else {
                keyspace.write(&mut slot, record.value(), Some(expires_ms), "expire")?;
            }
        }
    }
    Ok(Some(record))
}

/// APPEND key value -- adds to the end of the value and returns its new length.
#[command(write)]
pub(crate) fn append(store: &mut Store, key: Key, value: Value) -> Result<i64> {
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find(&key);
    let before = slot.record.as_ref().map_or(&b""[..], Record::value);
    let value = [before, &value].concat();
    keyspace.rewrite(&mut slot, &value, "append")?;
    Ok(value.len() as i64)
}

/// STRLEN key -- the length of the value; 0 if there is none.
#[command(read)]
pub(crate) fn strlen(store: &View, key: Key) -> Result<i64> {
    Ok(live(store, &key).map_or(0, |record| record.value().len() as i64))
}
