//! An engine with declared tables and an undeclared one.

outboard_sdk::engine! {
    name: "plain", version: "7.0.0", layout: "plain/1",
    tables: { PAGES: Rows<Page> = 0, IDS: Counter = 1 },
    commands: [visit, decode, smash],
}

include!("commands.rs");
