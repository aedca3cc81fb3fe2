//! The module `search`: indexes over hashes and JSON documents, with the commands of RediSearch.
//! `host/docs/using/search.md` describes them.
//!
//! A trigger turns each changed key into *terms*, and keeps a list of documents for each term. It
//! runs in the transaction of the write, and nothing is kept in memory. A query becomes a condition
//! on terms, which a search answers from these lists.
//!
//! - `schema`, `request` and `query` parse the commands.
//! - `document` reads a key, and `text`, `language`, `number`, `geo` and `term` make terms of it.
//! - `fuzzy` finds the terms that resemble a word.
//! - `vector` has the distances of vectors, and the codes that bound them.
//! - `catalog` and `index` have the stored form, and `dropping` removes an index.
//! - `search` finds documents, and `results`, `aggregate`, `hybrid` and `info` answer the commands.
//! - `housekeeping` runs the work in the background.
//! - `cursors` keeps an aggregation between its pages.
//!
//! Invariant: a search returns what a scan of all keys would, or an error. Only a vector field
//! with HNSW can miss a document. A write that an index cannot take fails.

mod aggregate;
mod catalog;
mod commands;
mod content;
mod cursors;
mod document;
mod dropping;
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub mod fuzz;
mod fuzzy;
mod geo;
mod housekeeping;
mod hybrid;
mod index;
mod info;
mod language;
mod number;
mod opened;
mod options;
mod query;
mod reply;
mod request;
mod results;
mod schema;
mod search;
mod term;
mod text;
mod vector;

use redis_commands as redis;

outboard_sdk::module! {
    name: "search",
    version: "0.4.0",
    extends: redis::ENGINE,
    reads: ["search/2", "search/3", "search/4"],
    // Clients check this version. It is the first with INDEXEMPTY and INDEXMISSING.
    listed_as: ("search", 21000),
    reports_keys: true,
    commands: [
        commands::create, commands::search, commands::describe, commands::list, commands::dry_run,
        commands::aggregate, commands::alter, commands::add_alias, commands::update_alias, commands::remove_alias,
        dropping::drop_index, housekeeping::run, housekeeping::due, dropping::deletion::is_deleted,
        hybrid::hybrid, cursors::read, cursors::delete, cursors::moves::apply, cursors::moves::sweep,
    ],
    // Those of Redis 8.
    categories: {
        "FT.CREATE": [write], "FT.SEARCH": [read], "FT.INFO": [read],
        "FT._LIST": [admin, slow], "FT.DROPINDEX": [slow, dangerous], "FT.AGGREGATE": [read],
        "FT.ALTER": [write], "FT.ALIASADD": [write], "FT.ALIASUPDATE": [write], "FT.ALIASDEL": [write],
        "FT.HYBRID": [read],
        "FT.CURSOR|READ": [read], "FT.CURSOR|DEL": [read],
    },
    // The layout places the table of each index, so the trigger clears it.
    on_change: {
        commands::follow: { keys: watches, definitions: catalog::INDEXES, derives: index::TABLES, revision: 1 },
    },
}
