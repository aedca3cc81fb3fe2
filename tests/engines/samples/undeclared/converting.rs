//! An engine whose conversion describes the old layout with the number of a declared table.

use outboard_sdk::{Converted, Record};

outboard_sdk::engine! {
    name: "converting", version: "7.0.0", layout: "plain/2",
    tables: { PAGES: Rows<Page> = 0, IDS: Counter = 1 },
    converts: ["plain/1" => { forward: { OLD => to_page } }],
    commands: [visit, decode, smash],
}

fn to_page(record: Record, converted: &mut Converted) -> Result<()> {
    let id = std::hint::black_box(&OLD).unpack(record.value)?.unsigned_abs();
    converted.put_row(PAGES, &Page { path: record.key.into(), id })
}

include!("commands.rs");
