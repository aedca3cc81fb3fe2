//! An extension with declared tables and an undeclared one. `kv` has a `Table::new(1)` of its own.

outboard_sdk::engine! {
    name: "extension", version: "7.0.0", extends: kv_commands::ENGINE,
    tables: { PAGES: Rows<Page> = 0, IDS: Counter = 1 },
    commands: [visit, decode, smash],
}

include!("commands.rs");
