//! An engine for Outboard that counts the visits of pages.

use outboard_sdk::{OneOrMore, Reply, Result, Row, Rows, Store, View, command};

outboard_sdk::engine! {
    name: "my-engine",
    version: "0.1.0",
    // Raise this number if stored rows need a conversion. New optional fields and indexes need none.
    layout: "my-engine/1",
    tables: { PAGES: Rows<Page> = 0 },
    commands: [visit, visits, top, forget],
}

#[derive(Row, Reply)]
struct Page {
    #[key]
    name: String,
    #[index]
    visits: i64,
}

/// VISIT page [count] -- counts visits and returns the new total.
#[command(write)]
fn visit(store: &mut Store, name: String, count: Option<i64>) -> Result<i64> {
    let count = count.unwrap_or(1);
    if count < 1 {
        return Err("ERR the count must be positive".into());
    }
    let visits = PAGES.get(store, &name).map_or(0, |page| page.visits) + count;
    PAGES.put(store, &Page { name, visits })?;
    Ok(visits)
}

/// VISITS page -- the total so far, or nil.
#[command(read)]
fn visits(store: &View, name: String) -> Result<Option<i64>> {
    Ok(PAGES.get(store, &name).map(|page| page.visits))
}

/// TOP -- the page with the most visits, or nil.
#[command(read)]
fn top(store: &View) -> Result<Option<Page>> {
    Ok(PAGES.by_visits(store, ..).rev().first())
}

/// FORGET page [page ...] -- removes pages and returns how many there were.
#[command(write)]
fn forget(store: &mut Store, names: OneOrMore<String>) -> Result<i64> {
    Ok(names.iter().filter_map(|name| PAGES.remove(store, name)).count() as i64)
}

#[test]
fn the_commands_reply_as_the_scripts_say() {
    outboard_sdk::testing::run_scripts(&ENGINE, "tests");
}
