//! An extension of `redis` with timers. It never asks for its callers, so entries leave them out.

mod commands;

use outboard_sdk::{Key, Result, Store, command};

outboard_sdk::engine! {
    name: "relay",
    version: "0.1.0",
    extends: redis_commands::ENGINE,
    commands: [commands::after, commands::relay, stamp],
}

/// STAMP key -- sets a key of `redis`.
#[command(write)]
fn stamp(store: &mut Store, key: Key) -> Result<()> {
    redis_commands::ENGINE.call(store, ("SET", &key, "stamped"))
}
