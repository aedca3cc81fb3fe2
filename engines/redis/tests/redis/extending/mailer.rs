//! An extension with its own commands under names that `redis` got later.

use outboard_sdk::{Key, Result, Store, View, command};
use redis_commands as redis;

outboard_sdk::engine! {
    name: "mailer", version: "0.1.0", extends: redis::ENGINE,
    commands: [digest, nack_count],
}

/// DIGEST inbox -- queues a summary of an inbox, and returns the length of the queue.
#[command(write)]
fn digest(store: &mut Store, inbox: Key) -> Result<i64> {
    redis::ENGINE.call(store, ("RPUSH", "digests", &inbox))
}

/// XNACK COUNT -- returns the length of that queue.
#[command(read, name = "XNACK|COUNT")]
fn nack_count(store: &View) -> Result<i64> {
    redis::ENGINE.read(store, ("LLEN", "digests"))
}
