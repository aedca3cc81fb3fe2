//! Commands for the expiry of keys.

use outboard_sdk::{Key, OneOrMore, Result, Store, Value, View, command, hook};

use crate::keyspace::{Keyspace, count_expiries, live, next_removal_ms};
use crate::options::{ExpireOptions, Unit};

/// EXPIRE key seconds [NX|XX|GT|LT] -- sets the time to live, in seconds; 1 if it was set, else 0.
#[command(write, frees)]
pub(crate) fn expire(store: &mut Store, key: Key, seconds: Value, options: ExpireOptions) -> Result<i64> {
    set_expiry(store, "expire", &key, (Unit::Seconds, seconds), options)
}

/// PEXPIRE key ms [NX|XX|GT|LT] -- sets the time to live, in milliseconds; 1 if it was set, else 0.
#[command(write, frees)]
pub(crate) fn pexpire(store: &mut Store, key: Key, ms: Value, options: ExpireOptions) -> Result<i64> {
    set_expiry(store, "pexpire", &key, (Unit::Ms, ms), options)
}

/// EXPIREAT key unix-seconds [NX|XX|GT|LT] -- sets when the key expires, in seconds since 1970; 1
/// if it was set, else 0.
#[command(write, frees)]
pub(crate) fn expireat(store: &mut Store, key: Key, seconds: Value, options: ExpireOptions) -> Result<i64> {
    set_expiry(store, "expireat", &key, (Unit::UnixSeconds, seconds), options)
}

/// PEXPIREAT key unix-ms [NX|XX|GT|LT] -- sets when the key expires, in milliseconds since 1970; 1
/// if it was set, else 0.
#[command(write, frees)]
pub(crate) fn pexpireat(store: &mut Store, key: Key, ms: Value, options: ExpireOptions) -> Result<i64> {
    set_expiry(store, "pexpireat", &key, (Unit::UnixMs, ms), options)
}

/// TTL key -- the seconds that the key has left; -1 if it does not expire, -2 if there is no such
/// key.
#[command(read)]
pub(crate) fn ttl(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::Seconds))
}

/// PTTL key -- the milliseconds that the key has left; -1 if it does not expire, -2 if there is no
/// such key.
#[command(read)]
pub(crate) fn pttl(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::Ms))
}

/// EXPIRETIME key -- when the key expires, in seconds since 1970; -1 if it does not expire, -2 if
/// there is no such key.
#[command(read)]
pub(crate) fn expiretime(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::UnixSeconds))
}

/// PEXPIRETIME key -- when the key expires, in milliseconds since 1970; -1 if it does not expire,
/// -2 if there is no such key.
#[command(read)]
pub(crate) fn pexpiretime(store: &View, key: Key) -> Result<i64> {
    Ok(report(store, &key, Unit::UnixMs))
}

/// PERSIST key -- removes the time to live; 1 if the key had one, else 0.
#[command(write, frees)]
pub(crate) fn persist(store: &mut Store, key: Key) -> Result<i64> {
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find(&key);
    let Some(record) = slot.record.clone().filter(|record| record.expires_ms().is_some()) else { return Ok(0) };
    keyspace.write(&mut slot, record.value(), None, "persist")?;
    Ok(1)
}

/// Maximum number of expired keys that one HOUSEKEEPING removes. With tables on disk this takes
/// about 10 ms, during which other writes wait.
const HOUSEKEEPING_KEYS_MAX: u32 = 500;

/// Removes some expired keys; returns when there are more to remove, in
/// milliseconds since 1970, or nil.
#[hook(housekeeping)]
pub(crate) fn housekeeping(store: &mut Store) -> Result<Option<u64>> {
    Keyspace::open(store).remove_expired(HOUSEKEEPING_KEYS_MAX);
    Ok(next_removal_ms(store))
}

/// When there are expired keys to remove, in milliseconds since 1970, or nil.
#[hook(housekeeping_due)]
pub(crate) fn housekeeping_due(store: &View) -> Result<Option<u64>> {
    Ok(next_removal_ms(store))
}

/// Counts some keys that have an expiry; returns their number and
/// the next cursor, or nil. INFO runs it.
#[hook(count_expiries)]
pub(crate) fn housekeeping_expires(store: &View, cursor: Option<Value>) -> Result<(u64, Option<Vec<u8>>)> {
    Ok(count_expiries(store, cursor.as_deref()))
}

/// Removes the keys that have expired, and returns the first
/// expiry of the others, or nil. WATCH runs it.
#[hook(before_watch)]
pub(crate) fn housekeeping_watch(store: &mut Store, keys: OneOrMore<Key>) -> Result<Option<u64>> {
    let mut keyspace = Keyspace::open(store);
    Ok(keys.iter().filter_map(|key| keyspace.find(key).record?.expires_ms()).min())
}

fn report(store: &View, key: &[u8], unit: Unit) -> i64 {
    live(store, key).map_or(-2, |record| unit.report(record.expires_ms(), store.now_ms()))
}

/// Sets when a key expires. Parses the number here, after the options that follow it: like Redis,
/// it reports a wrong option before a wrong number.
fn set_expiry(
    store: &mut Store,
    command: &str,
    key: &[u8],
    (unit, number): (Unit, Value),
    options: ExpireOptions,
) -> Result<i64> {
    let now_ms = store.now_ms();
    let expires_ms = unit.expires_ms(&number, now_ms, command)?;
    let mut keyspace = Keyspace::open(store);
    let mut slot = keyspace.find(key);
    let Some(record) = slot.record.clone() else { return Ok(0) };
    if !options.allow(record.expires_ms(), expires_ms) {
        return Ok(0);
    }
    // A time that is not in the future removes the key at once.
    if expires_ms > now_ms {
        keyspace.write(&mut slot, record.value(), Some(expires_ms), "expire")?;
    } else {
        keyspace.remove(&mut slot, "del");
    }
    Ok(1)
}
