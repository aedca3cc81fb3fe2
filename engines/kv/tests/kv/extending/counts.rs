//! The first version of an extension of `kv`.

use outboard_sdk::{Key, Result, Store, Table, command};

outboard_sdk::engine! { name: "counts", version: "0.1.0", extends: kv_commands::ENGINE, commands: [visit] }

const TOTALS: Table<i64> = Table::new(0);

/// VISIT page -- counts a visit, also in the key `all`, and returns the page's total.
#[command(write)]
fn visit(store: &mut Store, page: Key) -> Result<i64> {
    let total = TOTALS.get(store, &page)?.unwrap_or(0) + 1;
    TOTALS.put(store, &page, &total);
    kv_commands::incr_by(store, "all", 1)?;
    Ok(total)
}
