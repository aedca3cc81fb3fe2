//! A module that copies a digest of each watched key, and whose trigger fails on command.

use outboard_sdk::triggers::{self, Change, Event, Watch};
use outboard_sdk::{Key, ReadAccess, Result, Store, Table, Value, View, command, stable_hash};
use outboard_sdk::{OneOrMore, hook};
use redis_commands as redis;

outboard_sdk::module! {
    name: "mirror", version: "0.1.0", extends: redis::ENGINE,
    tables: {
        // Database and watch -> the generation of its copies.
        GENERATIONS: Table<u64> = 0,
        // Generation and key -> digest.
        COPIES: Table<String> = 1,
        // Key -> ERR or PANIC.
        POISONS: Table<String> = 2,
        // The calls of the trigger since the last CALLS, and the next generation.
        NOTES: Table<String> = 3,
        COUNTS: Table<u64> = 4,
    },
    on_change: { "f:*[02468]" => copy, watches => copy },
    commands: [follow, skip, unfollow, poison, calls, copies, digest, lag, later, chore, sweep, sweep_due],
}

fn name(database: u32, watch: &[u8]) -> Vec<u8> {
    [&[database as u8], watch].concat()
}

fn copy(store: &mut Store, &Change { watch, database, key, event, .. }: &Change) -> Result<()> {
    assert_eq!(store.context().database, database);
    if let Some(calls) = NOTES.get(store, b"calls")? {
        let call = format!("{database} {} {} {event:?}", watch.escape_ascii(), key.escape_ascii()).replace('"', "");
        NOTES.put(store, b"calls", &format!("{calls}{}{call}", if calls.is_empty() { "" } else { ", " }));
    }
    if !event.is_about_key() {
        let generation = COUNTS.get(store, b"")?.unwrap_or(0) + 1;
        COUNTS.put(store, b"", &generation);
        GENERATIONS.put(store, &name(database, watch), &generation);
    }
    let generation = GENERATIONS.get(store, &name(database, watch))?.unwrap_or(0).to_be_bytes();
    if let Some(poison) = POISONS.get(store, key)? {
        COPIES.put(store, &[&generation, &b"partial"[..]].concat(), &format!("{}/0", u64::MAX));
        store.publish("partial", key);
        assert!(poison == "ERR", "the key is poisoned");
        return Err("ERR poisoned".into());
    }
    if event == Event::Flushed && watch == b"brief" {
        triggers::remove(store, watch);
    }
    let place = [&generation, key].concat();
    match digest_of(store, key)?.filter(|_| event.is_about_key()) {
        Some(digest) => COPIES.put(store, &place, &digest),
        None => drop(COPIES.delete(store, &place)),
    }
    Ok(())
}

/// The first expiry of a key or of its fields `x` and `y`, and a hash of all that it holds.
fn digest_of(store: &impl ReadAccess, key: &[u8]) -> Result<Option<String>> {
    let Some(value) = redis::ENGINE.read::<Option<Vec<u8>>>(store, ("DUMP", key))? else { return Ok(None) };
    let mut times: Vec<i64> =
        redis::ENGINE.read(store, ("HPEXPIRETIME", key, "FIELDS", 2, "x", "y")).unwrap_or_default();
    times.push(redis::ENGINE.read(store, ("PEXPIRETIME", key))?);
    let first_ms = times.iter().filter_map(|time| u64::try_from(*time).ok()).min().unwrap_or(u64::MAX);
    Ok(Some(format!("{first_ms}/{}", stable_hash(&[value, format!("{times:?}").into()].concat()))))
}

/// FOLLOW watch prefix [prefix ...] -- adds a watch.
#[command(write)]
fn follow(store: &mut Store, watch: Value, prefixes: OneOrMore<Value>) -> Result<()> {
    triggers::add(store, Watch::new(&*watch, prefixes.iter().map(|prefix| &prefix[..])))
}

/// SKIP watch prefix -- adds a watch without the keys that exist.
#[command(write)]
fn skip(store: &mut Store, watch: Value, prefix: Value) -> Result<()> {
    triggers::add(store, Watch::new(&*watch, [&*prefix]).without_existing())
}

/// UNFOLLOW watch -- removes a watch.
#[command(write)]
fn unfollow(store: &mut Store, watch: Value) -> Result<bool> {
    Ok(triggers::remove(store, &*watch))
}

/// POISON key ERR|PANIC|NONE -- lets the trigger fail for a key.
#[command(write)]
fn poison(store: &mut Store, key: Value, how: String) -> Result<()> {
    POISONS.delete(store, &key);
    if how != "NONE" {
        POISONS.put(store, &key, &how);
    }
    Ok(())
}

/// CALLS -- the calls of the trigger since the last CALLS.
#[command(write)]
fn calls(store: &mut Store) -> Result<String> {
    let calls = NOTES.get(store, b"calls")?.unwrap_or_default();
    NOTES.put(store, b"calls", &String::new());
    Ok(calls)
}

/// COPIES watch -- all keys with their digests.
#[command(read)]
fn copies(store: &View, watch: Value) -> Result<String> {
    let generation = GENERATIONS.get(store, &name(store.context().database, &watch))?.unwrap_or(0);
    let show = |(key, digest): (Vec<u8>, Vec<u8>)| format!("{}={}", key[8..].escape_ascii(), digest.escape_ascii());
    Ok(store.prefixed(1, &generation.to_be_bytes()).map(show).collect::<Vec<_>>().join(" "))
}

/// DIGESTS -- all keys of the database with their digests.
#[command(read, name = "DIGESTS")]
fn digest(store: &View) -> Result<String> {
    let mut all = Vec::new();
    for key in redis::ENGINE.read::<Vec<String>>(store, ("KEYS", "*"))? {
        all.extend(digest_of(store, key.as_bytes())?.map(|digest| format!("{key}={digest}")));
    }
    Ok(all.join(" "))
}

/// LAG watch -- how far a watch is; waits for its catch-up.
#[command(read, waits)]
fn lag(store: &View, watch: Value) -> Result<Option<String>> {
    let Some(status) = triggers::status(store, &*watch) else { return Ok(None) };
    Ok(Some(if status.is_catching_up() {
        store.wait(status.wait(60_000));
        format!("{:.0} %", 100.0 * status.fraction())
    } else if status.is_caught_up() {
        "none".to_owned()
    } else {
        format!("{} failed: {}", status.failed, status.error.unwrap_or_default())
    }))
}

/// LATER key value -- sets a key after 10 ms.
#[command(write)]
fn later(store: &mut Store, key: Key, value: Value) -> Result<()> {
    store.schedule(store.now_ms() + 10, ("SET", &key, &value))
}

/// CHORE -- leaves work for the module's own housekeeping; true if the last one is done.
#[command(write)]
fn chore(store: &mut Store) -> Result<bool> {
    let is_done = COUNTS.get(store, b"chore")?.is_none();
    COUNTS.put(store, b"chore", &store.now_ms());
    Ok(is_done)
}

#[hook(housekeeping)]
fn sweep(store: &mut Store) -> Result<Option<u64>> {
    COUNTS.delete(store, b"chore");
    Ok(None)
}

#[hook(housekeeping_due)]
fn sweep_due(store: &View) -> Result<Option<u64>> {
    COUNTS.get(store, b"chore")
}
