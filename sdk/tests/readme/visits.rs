//! The first engine in `host/docs/engines/first-engine.md`.

use outboard_sdk::{Key, OneOrMore, Result, Row, Rows, Store, View, command};

outboard_sdk::engine! {
    name: "visits", version: "0.1.0", layout: "visits/1",
    tables: { PAGES: Rows<Page> = 0 },
    commands: [visit, visits, forget],
}

#[derive(Row)]
struct Page {
    #[key]
    path: Key,
    total: i64,
}

/// VISIT page [count] -- counts visits and returns the new total.
#[command(write)]
fn visit(store: &mut Store, path: Key, count: Option<i64>) -> Result<i64> {
    let total = PAGES.get(store, &path).map_or(0, |page| page.total) + count.unwrap_or(1);
    PAGES.put(store, &Page { path, total })?;
    Ok(total)
}

/// VISITS page -- the total so far, or nil.
#[command(read)]
fn visits(store: &View, path: Key) -> Result<Option<i64>> {
    Ok(PAGES.get(store, path).map(|page| page.total))
}

/// FORGET page [page ...] -- removes pages and returns how many there were.
#[command(write)]
fn forget(store: &mut Store, paths: OneOrMore<Key>) -> Result<usize> {
    Ok(paths.iter().filter_map(|path| PAGES.remove(store, path)).count())
}
