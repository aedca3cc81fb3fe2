//! An engine with every kind of declared table, for `outboard table`, exports and imports.

mod shared;

use outboard_sdk::{Counter, Row, Rows, Table};
use shared::{Bin, Seal, State};

outboard_sdk::engine! {
    name: "stock",
    version: "1.0.0",
    layout: "stock/1",
    tables: {
        ITEMS: Rows<Item> = 0,
        ITEM_IDS: Counter = 1,
        BINS: Rows<Bin> = 2,
        TOTALS: Table<i64> = 3,
        SEALS: Rows<Seal> = 4,
    },
    commands: [shared::add, shared::owned, shared::fill, shared::seal],
}

#[derive(Row, Default)]
struct Item {
    #[key]
    id: u64,
    #[index]
    owner: String,
    #[unique]
    code: Option<String>,
    state: State,
}
