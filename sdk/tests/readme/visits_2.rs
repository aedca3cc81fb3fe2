//! The second layout in `host/docs/engines/new-versions.md`.

use outboard_sdk::{Key, Result, Row, Rows, Store, View, command};

outboard_sdk::engine! {
    name: "visits", version: "0.2.0", layout: "visits/2",
    tables: { PAGES: Rows<Page> = 0 },
    converts: ["visits/1" => { forward: { PAGES => rows(add_time) }, back: { PAGES => rows(remove_time) } }],
    commands: [visit, visits, recent],
}

#[derive(Row)]
struct Page {
    #[key]
    path: Key,
    total: i64,
    #[index]
    visited_ms: Option<u64>,
}

/// The struct of `visits/1`, with its key and indexes, under another name.
#[derive(Row)]
struct OldPage {
    #[key]
    path: Key,
    total: i64,
}

fn add_time(OldPage { path, total }: OldPage) -> Page {
    Page { path, total, visited_ms: None }
}

fn remove_time(Page { path, total, .. }: Page) -> OldPage {
    OldPage { path, total }
}

/// VISIT page -- counts a visit and returns the new total.
#[command(write)]
fn visit(store: &mut Store, path: Key) -> Result<i64> {
    let total = PAGES.get(store, &path).map_or(0, |page| page.total) + 1;
    PAGES.put(store, &Page { path, total, visited_ms: Some(store.now_ms()) })?;
    Ok(total)
}

/// VISITS page -- the total so far, or nil.
#[command(read)]
fn visits(store: &View, path: Key) -> Result<Option<i64>> {
    Ok(PAGES.get(store, path).map(|page| page.total))
}

/// RECENT -- the ten pages that were visited last.
#[command(read)]
fn recent(store: &View) -> Result<Vec<Key>> {
    Ok(PAGES.by_visited_ms(store, ..).rev().take(10).map(|page| page.path).collect())
}
