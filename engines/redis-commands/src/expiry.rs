//! Commands for the expiry of keys.

use kv_commands::options::{ExpireOptions, Unit};
use outboard_sdk::{Command, Key, ReadAccess, Result, Store, Value, View, command, commands};

use crate::keyspace::{self, Database, FieldTimes, Slot};

pub(crate) const COMMANDS: &[Command] =
    commands![expire, pexpire, expireat, pexpireat, ttl, pttl, expiretime, pexpiretime, persist];

/// When a key changes without a command. Each time is the last millisecond before that, since 1970.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub struct Expiries {
    /// The expiry of the key.
    pub key_ms: Option<u64>,
    /// The first expiry among the fields of a hash. It lies in the past until that field is swept.
    pub first_field_ms: Option<u64>,
}

/// Returns the expiries of a key, or `None` if it does not exist. Readers miss a key or a field
/// from its expiry on, but a trigger runs only when it is swept. So an index stores these times.
pub fn expiries(store: &impl ReadAccess, key: &[u8]) -> Option<Expiries> {
    let record = keyspace::peek_head(&crate::ENGINE.view(store), key)?;
    Some(Expiries { key_ms: record.expires_ms, first_field_ms: FieldTimes::of(&record).map(|times| times.first_ms) })
}

/// Sets the expiry of a key, if it exists. A time that is not in the future removes the key.
pub(crate) fn set(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, expires_ms: u64) {
    let Some(record) = slot.record() else { return };
    if expires_ms > database.store.now_ms() {
        let record = record.with(Some(expires_ms), record.owner);
        database.put(slot, record);
        database.notify("expire", slot.key);
    } else {
        database.remove(slot);
        database.notify("del", slot.key);
    }
}

/// Removes the expiry of a key. Returns whether it had one.
pub(crate) fn remove(database: &mut Database<'_, '_>, slot: &mut Slot<'_>) -> bool {
    let Some(record) = slot.record().filter(|record| record.expires_ms.is_some()) else { return false };
    let record = record.with(None, record.owner);
    database.put(slot, record);
    database.notify("persist", slot.key);
    true
}

/// EXPIRE key seconds [NX|XX|GT|LT] -- sets the time to live, in seconds; 1 if it was set, else 0.
#[command(write, frees)]
fn expire(store: &mut Store, key: Key, seconds: Value, options: ExpireOptions) -> Result<i64> {
    set_if(store, "expire", &key, Unit::Seconds, &seconds, &options)
}

/// PEXPIRE key ms [NX|XX|GT|LT] -- sets the time to live, in milliseconds; 1 if it was set, else 0.
#[command(write, frees)]
fn pexpire(store: &mut Store, key: Key, ms: Value, options: ExpireOptions) -> Result<i64> {
    set_if(store, "pexpire", &key, Unit::Ms, &ms, &options)
}

/// EXPIREAT key unix-seconds [NX|XX|GT|LT] -- sets when the key expires, in seconds since 1970; 1
/// if it was set, else 0.
#[command(write, frees)]
fn expireat(store: &mut Store, key: Key, seconds: Value, options: ExpireOptions) -> Result<i64> {
    set_if(store, "expireat", &key, Unit::UnixSeconds, &seconds, &options)
}

/// PEXPIREAT key unix-ms [NX|XX|GT|LT] -- sets when the key expires, in milliseconds since 1970; 1
/// if it was set, else 0.
#[command(write, frees)]
fn pexpireat(store: &mut Store, key: Key, ms: Value, options: ExpireOptions) -> Result<i64> {
    set_if(store, "pexpireat", &key, Unit::UnixMs, &ms, &options)
}

fn set_if(
    store: &mut Store,
    command: &str,
    key: &[u8],
    unit: Unit,
    number: &[u8],
    options: &ExpireOptions,
) -> Result<i64> {
    let expires_ms = unit.expires_ms(number, store.now_ms(), command)?;
    let mut database = Database::open(store);
    let mut slot = database.find_existing(key);
    if !slot.record().is_some_and(|record| options.allow(record.expires_ms, expires_ms)) {
        return Ok(0);
    }
    set(&mut database, &mut slot, expires_ms);
    Ok(1)
}

/// PERSIST key -- removes the time to live; 1 if the key had one, else 0.
#[command(write, frees)]
fn persist(store: &mut Store, key: Key) -> Result<i64> {
    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    Ok(remove(&mut database, &mut slot).into())
}

/// TTL key -- the seconds that the key has left; -1 if it does not expire, -2 if there is no such
/// key.
#[command(read)]
fn ttl(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::Seconds))
}

/// PTTL key -- the milliseconds that the key has left; -1 if it does not expire, -2 if there is no
/// such key.
#[command(read)]
fn pttl(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::Ms))
}

/// EXPIRETIME key -- when the key expires, in seconds since 1970; -1 if it does not expire, -2 if
/// there is no such key.
#[command(read)]
fn expiretime(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::UnixSeconds))
}

/// PEXPIRETIME key -- when the key expires, in milliseconds since 1970; -1 if it does not expire,
/// -2 if there is no such key.
#[command(read)]
fn pexpiretime(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::UnixMs))
}

fn report(view: &View, key: &[u8], unit: Unit) -> i64 {
    keyspace::live_head(view, key).map_or(-2, |record| unit.report(record.expires_ms, view.now_ms()))
}
