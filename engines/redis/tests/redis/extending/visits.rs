//! The example of the READMEs.

use outboard_sdk::{Key, Result, Store, Table, command};
use redis_commands as redis;

outboard_sdk::engine! {
    name: "visits", version: "0.1.0", extends: redis::ENGINE,
    tables: { TOTALS: Table<i64> = 0 },
    commands: [visit],
}

/// VISIT page -- counts a visit, ranks the page in the sorted set `popular`, and returns its total.
#[command(write)]
fn visit(store: &mut Store, page: Key) -> Result<i64> {
    let total = TOTALS.get(store, &page)?.unwrap_or(0) + 1;
    TOTALS.put(store, &page, &total);
    redis::zincr_by(store, "popular", 1.0, &page)?;
    Ok(total)
}
