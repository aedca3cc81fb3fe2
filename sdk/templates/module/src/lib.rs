//! A module for Outboard that adds commands to the engine `redis`.

use outboard_sdk::{Result, Row, Rows, Store, View, command};
use redis_commands as redis;

outboard_sdk::module! {
    name: "my-engine",
    version: "0.1.0",
    extends: redis::ENGINE,
    tables: { LAST_VISITS: Rows<LastVisit> = 0 },
    commands: [hit, since],
}

/// A row in a table of this module, which the commands of `redis` cannot see.
#[derive(Row)]
struct LastVisit {
    #[key]
    page: String,
    time_ms: u64,
}

/// HIT page -- counts a visit in the hash `visits` and returns the new total.
#[command(write)]
fn hit(store: &mut Store, page: String) -> Result<i64> {
    let total = redis::hincr_by(store, "visits", &page, 1)?;
    let time_ms = store.now_ms();
    LAST_VISITS.put(store, &LastVisit { page, time_ms })?;
    Ok(total)
}

/// SINCE page -- the seconds since its last visit, or nil.
#[command(read)]
fn since(store: &View, page: String) -> Result<Option<u64>> {
    let last = LAST_VISITS.get(store, &page);
    Ok(last.map(|last| store.now_ms().saturating_sub(last.time_ms) / 1000))
}

#[test]
fn the_commands_reply_as_the_scripts_say() {
    outboard_sdk::testing::run_scripts(&ENGINE, "tests");
}
