//! The second example of `host/docs/engines/triggers.md`.

use outboard_sdk::triggers::{Change, Event};
use outboard_sdk::{Result, Store};
use redis_commands as redis;

outboard_sdk::module! {
    name: "audit", version: "0.1.0", extends: redis::ENGINE,
    on_write: { "order:*" => record },
}

fn record(store: &mut Store, change: &Change) -> Result<()> {
    let event = if let Event::Changed(name) = change.event { name } else { "expired" };
    store.call(("XADD", "trail", "*", "key", change.key, "event", event))
}
