//! The tables of `stock` in an extension of `kv`: with other numbers, and with one more field.

#[path = "../../stock/src/shared.rs"]
mod shared;

use outboard_sdk::{Counter, Row, Rows, Table};
use shared::{Bin, Seal, State};

outboard_sdk::engine! {
    name: "stock-kv",
    version: "1.0.0",
    extends: kv_commands::ENGINE,
    tables: {
        SEALS: Rows<Seal> = 0,
        TOTALS: Table<i64> = 1,
        BINS: Rows<Bin> = 5,
        ITEM_IDS: Counter = 6,
        ITEMS: Rows<Item> = 7,
    },
    commands: [shared::add, shared::owned, shared::fill, shared::seal],
}

#[derive(Row, Default)]
struct Item {
    #[key]
    id: u64,
    #[added(default = 3)]
    level: u8,
    #[index]
    owner: String,
    #[unique]
    code: Option<String>,
    state: State,
}
