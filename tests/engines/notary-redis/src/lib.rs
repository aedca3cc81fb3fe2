//! The commands of `notary` as an extension of `redis`.

#[path = "../../notary/src/commands.rs"]
mod commands;

use commands::*;
use outboard_sdk::{Key, Result, Store, View, command};

outboard_sdk::engine! {
    name: "notary-redis",
    version: "0.1.0",
    extends: redis_commands::ENGINE,
    commands: [who, sign, signer, cosign, spare, spare_now, due, housekeeping, stamp, forge],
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
