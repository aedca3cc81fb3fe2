//! The commands of `notary` as an extension of `redis`, and some that use its keys.

#[path = "../../notary/src/commands.rs"]
mod commands;

use commands::*;
use outboard_sdk::{Key, OneOrMore, Result, Store, Value, View, command};

outboard_sdk::engine! {
    name: "notary-redis",
    version: "0.1.0",
    extends: redis_commands::ENGINE,
    commands: [who, sign, signer, cosign, spare, spare_now, due, housekeeping, stamp, after, relay, sweep, forge],
}

/// STAMP key -- sets a key of `redis` to the name of the caller.
#[command(write)]
fn stamp(store: &mut Store, key: Key) -> Result<()> {
    let caller = store.caller().ok_or("ERR only clients can stamp")?;
    redis_commands::ENGINE.call(store, ("SET", &key, caller.name()))
}

/// FORGE -- panics.
#[command(read)]
fn forge(_store: &View) -> Result<()> {
    panic!("a mistake")
}

/// AFTER key ms word [word ...] -- schedules a command, with the key as its name.
#[command(write)]
fn after(store: &mut Store, key: Key, delay_ms: u64, words: OneOrMore<Value>) -> Result<()> {
    store.schedule_as(key, store.now_ms() + delay_ms, words)
}

/// SWEEP key -- schedules the removal of the key `swept`, for all users.
#[command(write)]
fn sweep(store: &mut Store, _key: Key) -> Result<()> {
    store.schedule_shared("sweep", 0, ("DEL", "swept"))
}

/// RELAY word [word ...] -- calls a command of `redis`, and declares no keys.
#[command(write)]
fn relay(store: &mut Store, words: OneOrMore<Value>) -> Result<()> {
    redis_commands::ENGINE.call(store, words)
}
