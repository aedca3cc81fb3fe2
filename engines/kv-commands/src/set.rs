//! SET with its options, and the older commands that these options replace.

use outboard_sdk::{Key, Reply, Result, Store, Value, command, reply};

use crate::keyspace::Keyspace;
use crate::options::{Lifetime, SetOptions, Unit};
use crate::record::Record;

/// SET key value [NX|XX] [GET] [EX seconds|PX ms|EXAT unix-seconds|PXAT unix-ms|KEEPTTL] -- stores
/// the value under the key.
#[command(write)]
pub(crate) fn set(store: &mut Store, key: Key, value: Value, options: SetOptions) -> Result<Answer> {
    let mut keyspace = Keyspace::open(store);
    let expires_ms = options.expires_ms(keyspace.now_ms())?;
    let mut slot = if options.returns_old { keyspace.find(&key) } else { keyspace.find_head(&key) };
    let before = options.returns_old.then(|| {
        keyspace.count_read(&slot);
        slot.record.clone()
    });
    if options.must_exist.is_some_and(|must_exist| must_exist != slot.record.is_some()) {
        return Ok(Answer::Value(before.flatten()));
    }
    if options.lifetime == Lifetime::Keep {
        keyspace.rewrite(&mut slot, &value, "set")?;
    } else {
        keyspace.write(&mut slot, &value, expires_ms, "set")?;
    }
    if expires_ms.is_some() {
        keyspace.notify("expire", &key);
    }
    Ok(before.map_or(Answer::Done, Answer::Value))
}

/// SETEX key seconds value -- stores a value that expires.
#[command(write)]
pub(crate) fn setex(store: &mut Store, key: Key, seconds: Value, value: Value) -> Result<()> {
    let expires_ms = Unit::Seconds.positive_expires_ms(&seconds, store.now_ms(), "setex")?;
    set_expiring(store, &key, &value, expires_ms)
}

/// PSETEX key ms value -- stores a value that expires.
#[command(write)]
pub(crate) fn psetex(store: &mut Store, key: Key, ms: Value, value: Value) -> Result<()> {
    let expires_ms = Unit::Ms.positive_expires_ms(&ms, store.now_ms(), "psetex")?;
    set_expiring(store, &key, &value, expires_ms)
}

fn set_expiring(store: &mut Store, key: &[u8], value: &[u8], expires_ms: u64) -> Result<()> {
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find_head(key);
    keyspace.write(&mut slot, value, Some(expires_ms), "set")?;
    keyspace.notify("expire", key);
    Ok(())
}

/// SETNX key value -- stores the value if there is none; 1 if it was stored, else 0.
#[command(write)]
pub(crate) fn setnx(store: &mut Store, key: Key, value: Value) -> Result<i64> {
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find_head(&key);
    if slot.record.is_some() {
        return Ok(0);
    }
    keyspace.write(&mut slot, &value, None, "set")?;
    Ok(1)
}

/// GETSET key value -- stores the value and returns the previous one, or nil.
#[command(write)]
pub(crate) fn getset(store: &mut Store, key: Key, value: Value) -> Result<Option<Record>> {
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find(&key);
    keyspace.count_read(&slot);
    let before = slot.record.clone();
    keyspace.write(&mut slot, &value, None, "set")?;
    Ok(before)
}

/// The reply of SET: OK, or a value or nil. It is the latter with GET or if SET changed nothing.
pub(crate) enum Answer {
    Done,
    Value(Option<Record>),
}

impl Reply for Answer {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Answer::Done => ().write(out),
            Answer::Value(Some(record)) => record.write(out),
            Answer::Value(None) => reply::write_nil(out),
        }
    }
}
