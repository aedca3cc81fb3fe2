//! The module in `host/docs/engines/modules.md`, on a small base in the place of `redis`.

use crate::modules::engines::base as redis;
use outboard_sdk::{Key, Result, Table, View, command};

outboard_sdk::module! {
    name: "pages", version: "0.1.0", extends: redis::ENGINE,
    tables: { VISITS: Table<i64> = 0 },
    commands: [title],
}

/// TITLE key -- the title of a JSON document, or nil if the engine has no JSON module.
#[command(read)]
fn title(view: &View, key: Key) -> Result<Option<String>> {
    if view.has_command("JSON.GET") { view.call(("JSON.GET", &key, "$.title")) } else { Ok(None) }
}
