//! Commands for the expiry of fields, and the others that name their fields after the word FIELDS.

use kv_commands::options::Unit;
use outboard_sdk::{Args, Command, Key, Result, Store, Value, View, command, commands};

use super::expiries::is_live;
use super::options::{self, Condition, Lifetime, Options};
use super::{Hash, sweep};
use crate::elements::read;
use crate::keyspace::{Collection, Database, Open, PartsMut, check_value};
use crate::rest::Rest;

pub(super) const COMMANDS: &[Command] = commands![
    hexpire,
    hpexpire,
    hexpireat,
    hpexpireat,
    httl,
    hpttl,
    hexpiretime,
    hpexpiretime,
    hpersist,
    hgetex,
    hsetex,
    hgetdel,
];

/// The replies for one field.
const NO_FIELD: i64 = -2;
const NO_EXPIRY: i64 = -1;
const NOT_ALLOWED: i64 = 0;
const CHANGED: i64 = 1;
const REMOVED: i64 = 2;

/// Opens the database for a command that may set expiries.
fn open_database<'a, 's>(store: &'a mut Store<'s>) -> Database<'a, 's> {
    sweep::now_and_then(store);
    Database::open(store)
}

/// The event that a change of one field has caused, if any.
type Event = Option<&'static str>;

/// Calls `change` for each field, and returns its replies. Saves the hash if there was an event.
fn change_each<T>(
    database: &mut Database<'_, '_>,
    open: &mut Open<'_, Hash>,
    fields: &[Vec<u8>],
    change: impl Fn(&mut Hash, &mut PartsMut<'_, '_>, &[u8]) -> (T, Event),
) -> Vec<T> {
    sweep::before_write(database, open, fields.iter().map(Vec::as_slice));
    let (hash, mut parts) = open.edit(database);
    let (mut replies, mut event) = (Vec::with_capacity(fields.len()), None);
    for field in fields {
        let (reply, caused) = change(hash, &mut parts, field);
        replies.push(reply);
        event = event.or(caused);
    }
    if let Some(event) = event {
        database.save(open, event);
    }
    replies
}

/// Sets the expiry of a field that exists. A time that is not in the future removes the field.
fn expire(hash: &mut Hash, parts: &mut PartsMut<'_, '_>, field: &[u8], expires_ms: u64) -> (i64, Event) {
    if expires_ms > parts.read().now_ms() {
        hash.set_expiry(parts, field, Some(expires_ms));
        (CHANGED, Some("hexpire"))
    } else {
        hash.remove(parts, field);
        (REMOVED, Some("hdel"))
    }
}

/// Removes the expiry of a field that exists.
fn persist(hash: &mut Hash, parts: &mut PartsMut<'_, '_>, field: &[u8]) -> (i64, Event) {
    hash.set_expiry(parts, field, None).map_or((NO_EXPIRY, None), |_| (CHANGED, Some("hpersist")))
}

/// HEXPIRE key seconds [NX|XX|GT|LT] FIELDS numfields field [field ...] -- sets the time to live of
/// fields, in seconds. For each: 1 if it was set, 2 if the field was removed, 0 if the condition
/// does not hold, -2 if there is no such field.
#[command(write, frees)]
fn hexpire(store: &mut Store, key: Key, seconds: Value, rest: Rest<3>) -> Result<Vec<i64>> {
    expire_if(store, "hexpire", &key, Unit::Seconds, &seconds, rest.0)
}

/// HPEXPIRE key ms [NX|XX|GT|LT] FIELDS numfields field [field ...] -- like HEXPIRE, in
/// milliseconds.
#[command(write, frees)]
fn hpexpire(store: &mut Store, key: Key, ms: Value, rest: Rest<3>) -> Result<Vec<i64>> {
    expire_if(store, "hpexpire", &key, Unit::Ms, &ms, rest.0)
}

/// HEXPIREAT key unix-seconds [NX|XX|GT|LT] FIELDS numfields field [field ...] -- like HEXPIRE, in
/// seconds since 1970.
#[command(write, frees)]
fn hexpireat(store: &mut Store, key: Key, seconds: Value, rest: Rest<3>) -> Result<Vec<i64>> {
    expire_if(store, "hexpireat", &key, Unit::UnixSeconds, &seconds, rest.0)
}

/// HPEXPIREAT key unix-ms [NX|XX|GT|LT] FIELDS numfields field [field ...] -- like HEXPIRE, in
/// milliseconds since 1970.
#[command(write, frees)]
fn hpexpireat(store: &mut Store, key: Key, ms: Value, rest: Rest<3>) -> Result<Vec<i64>> {
    expire_if(store, "hpexpireat", &key, Unit::UnixMs, &ms, rest.0)
}

fn expire_if(store: &mut Store, command: &str, key: &[u8], unit: Unit, number: &[u8], args: Args) -> Result<Vec<i64>> {
    let mut database = open_database(store);
    let mut open = database.collection(key)?;
    let expires_ms = options::expires_ms(unit, number, database.store.now_ms(), command)?;
    let (condition, fields) = Condition::parse(args)?;
    Ok(change_each(&mut database, &mut open, &fields, |hash, parts, field| {
        let old_ms = hash.expiry(&parts.read(), field);
        if old_ms.is_none() && !hash.contains(&parts.read(), field) {
            (NO_FIELD, None)
        } else if condition.allows(old_ms, expires_ms) {
            expire(hash, parts, field, expires_ms)
        } else {
            (NOT_ALLOWED, None)
        }
    }))
}

/// HPERSIST key FIELDS numfields field [field ...] -- removes the time to live of fields. For each:
/// 1 if it had one, -1 if not, -2 if there is no such field.
#[command(write, frees)]
fn hpersist(store: &mut Store, key: Key, rest: Rest<3>) -> Result<Vec<i64>> {
    let mut database = Database::open(store);
    let mut open = database.collection(&key)?;
    Ok(change_each(&mut database, &mut open, &options::only_fields(rest.0)?, |hash, parts, field| {
        if hash.contains(&parts.read(), field) { persist(hash, parts, field) } else { (NO_FIELD, None) }
    }))
}

/// HTTL key FIELDS numfields field [field ...] -- the seconds that each field has left; -1 if it
/// does not expire, -2 if there is no such field.
#[command(read)]
fn httl(store: &View, key: Key, rest: Rest<3>) -> Result<Vec<i64>> {
    report(*store, &key, Unit::Seconds, rest.0)
}

/// HPTTL key FIELDS numfields field [field ...] -- like HTTL, in milliseconds.
#[command(read)]
fn hpttl(store: &View, key: Key, rest: Rest<3>) -> Result<Vec<i64>> {
    report(*store, &key, Unit::Ms, rest.0)
}

/// HEXPIRETIME key FIELDS numfields field [field ...] -- when each field expires, in seconds since
/// 1970; -1 if it does not expire, -2 if there is no such field.
#[command(read)]
fn hexpiretime(store: &View, key: Key, rest: Rest<3>) -> Result<Vec<i64>> {
    report(*store, &key, Unit::UnixSeconds, rest.0)
}

/// HPEXPIRETIME key FIELDS numfields field [field ...] -- like HEXPIRETIME, in milliseconds.
#[command(read)]
fn hpexpiretime(store: &View, key: Key, rest: Rest<3>) -> Result<Vec<i64>> {
    report(*store, &key, Unit::UnixMs, rest.0)
}

/// Unlike TTL, these commands round up.
fn report(view: View<'_>, key: &[u8], unit: Unit, args: Args) -> Result<Vec<i64>> {
    let (hash, parts) = read::<Hash>(view, key)?;
    let (unit_ms, start_ms) = options::scale(unit, view.now_ms());
    let report = |field: &Vec<u8>| match hash.expiry(&parts, field) {
        Some(ms) if is_live(Some(ms), view.now_ms()) => (ms - start_ms).div_ceil(unit_ms).cast_signed(),
        None if hash.contains(&parts, field) => NO_EXPIRY,
        Some(_) | None => NO_FIELD,
    };
    Ok(options::only_fields(args)?.iter().map(report).collect())
}

/// HGETDEL key FIELDS numfields field [field ...] -- removes the fields, and returns the value of
/// each, or nil.
#[command(write, frees)]
fn hgetdel(store: &mut Store, key: Key, rest: Rest<3>) -> Result<Vec<Option<Vec<u8>>>> {
    let mut database = Database::open(store);
    let mut open = database.collection(&key)?;
    Ok(change_each(&mut database, &mut open, &options::only_fields(rest.0)?, |hash, parts, field| {
        let value = hash.get(&parts.read(), field);
        let is_removed = value.is_some() && hash.remove(parts, field);
        (value, is_removed.then_some("hdel"))
    }))
}

/// HGETEX key [EX seconds|PX ms|EXAT unix-seconds|PXAT unix-ms|PERSIST] FIELDS numfields field
/// [field ...] -- the value of each field, or nil. The option changes their expiries.
#[command(write, frees)]
fn hgetex(store: &mut Store, key: Key, rest: Rest<3>) -> Result<Vec<Option<Vec<u8>>>> {
    let mut database = open_database(store);
    let mut open = database.collection(&key)?;
    let Options { lifetime, words, .. } = Options::of_hgetex(rest.0, database.store.now_ms())?;
    Ok(change_each(&mut database, &mut open, &words, |hash, parts, field| {
        let Some(value) = hash.get(&parts.read(), field) else { return (None, None) };
        let event = match lifetime {
            Lifetime::Keep => None,
            Lifetime::Forever => persist(hash, parts, field).1,
            Lifetime::Until(expires_ms) => expire(hash, parts, field, expires_ms).1,
        };
        (Some(value), event)
    }))
}

/// HSETEX key [NX|XX] [FNX|FXX] [EX seconds|PX ms|EXAT unix-seconds|PXAT unix-ms|KEEPTTL] FIELDS
/// numfields field value [field value ...] -- sets the fields and their expiries; 1 if they were
/// set, else 0. NX requires that the key is missing, and XX that it exists. FNX and FXX require the
/// same of all fields.
#[command(write)]
fn hsetex(store: &mut Store, key: Key, rest: Rest<4>) -> Result<i64> {
    let now_ms = store.now_ms();
    let Options { lifetime, key_must_exist, must_exist, words } = Options::of_hsetex(rest.0, now_ms)?;
    words.iter().try_for_each(|word| check_value(word))?;
    let mut database = open_database(store);
    let mut open = database.collection::<Hash>(&key)?;
    if key_must_exist.is_some_and(|must_exist| must_exist != open.exists()) {
        return Ok(0);
    }
    let mut fields = words.iter().step_by(2).map(Vec::as_slice);
    sweep::before_write(&mut database, &mut open, fields.clone());
    let (hash, mut parts) = open.edit(&mut database);
    if must_exist.is_some_and(|must_exist| fields.any(|field| hash.contains(&parts.read(), field) != must_exist)) {
        return Ok(0);
    }
    for [field, value] in words.as_chunks().0 {
        match lifetime {
            Lifetime::Keep => _ = hash.insert(&mut parts, field, value),
            Lifetime::Forever => hash.put(&mut parts, field, value, None),
            Lifetime::Until(expires_ms) => hash.put(&mut parts, field, value, Some(expires_ms)),
        }
    }
    database.notify("hset", &key);
    if let Lifetime::Until(expires_ms) = lifetime {
        database.notify(if expires_ms > now_ms { "hexpire" } else { "hdel" }, &key);
    }
    database.save_silently(&mut open);
    // Redis reports this even if the key did not exist before.
    if open.value.is_gone() {
        database.notify("del", &key);
    }
    Ok(1)
}
