//! Commands that run any other command.

use outboard_sdk::{Key, OneOrMore, Result, Store, Value, command};

/// AFTER key ms word [word ...] -- schedules a command, with the key as its name.
#[command(write)]
pub(crate) fn after(store: &mut Store, key: Key, delay_ms: u64, words: OneOrMore<Value>) -> Result<()> {
    store.schedule_as(key, store.now_ms() + delay_ms, words)
}

/// RELAY word [word ...] -- calls a command of `redis`, and declares no keys.
#[command(write)]
pub(crate) fn relay(store: &mut Store, words: OneOrMore<Value>) -> Result<()> {
    redis_commands::ENGINE.call(store, words)
}
