//! The example of `host/docs/engines/timers.md`.

use outboard_sdk::Result;
use outboard_sdk::triggers::{KeyView, Output};
use redis_commands as redis;

outboard_sdk::module! {
    name: "holds", version: "0.1.0", extends: redis::ENGINE,
    derives: { "seat:*" => end_hold },
}

fn end_hold(key: &KeyView, out: &mut Output) -> Result<()> {
    if let Some(until_ms) = key.read(("HGET", "held_until_ms"))? {
        out.schedule(until_ms, ("HDEL", key.name(), "holder", "held_until_ms"));
    }
    Ok(())
}
