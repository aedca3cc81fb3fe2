//! The commands of `notary` as an extension of `redis`, and some that use its keys.

#[path = "../../notary/src/commands.rs"]
mod commands;
#[path = "../../relay/src/commands.rs"]
mod relayed;

use commands::*;
use outboard_sdk::{Key, Result, Store, View, command};
use relayed::{after, relay};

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

/// SWEEP key -- schedules the removal of the key `swept`, for all users.
#[command(write)]
fn sweep(store: &mut Store, _key: Key) -> Result<()> {
    store.schedule_shared("sweep", 0, ("DEL", "swept"))
}
