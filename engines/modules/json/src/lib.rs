//! The JSON module: documents as a key type, with the `JSON.*` commands of RedisJSON. It uses only
//! the public SDK. `host/docs/using/json.md` is its manual.
//!
//! A document is stored as compact text, and no command builds a tree of it. A command reads the
//! text, finds the offsets of the matches, and copies the text with its changes.
//!
//! | module | job |
//! | --- | --- |
//! | `limits` | the limits of documents and paths |
//! | `text` | checks, scans and formats text |
//! | `path` | parses paths and finds their matches |
//! | `edit` | builds the new text of a document |
//! | `rdb` | reads and writes documents as RedisJSON saves them |
//! | `commands` | the commands and their replies |
//! | `fuzz` | fuzz targets for `text`, `path` and `rdb` |
//!
//! Invariant: a command checks everything before it writes, because a script may continue after its
//! error.

mod commands;
mod edit;
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub mod fuzz;
mod limits;
mod path;
mod rdb;
mod text;

use outboard_sdk::{Command, concat_commands};
use redis_commands::{self as redis, KeyType, Raw};

pub use text::Document;

/// The compact text of a document, under the name of RedisJSON's type.
const DOCUMENT: KeyType<Raw> = KeyType::new("ReJSON-RL", 1).with_rdb(rdb::VERSION, rdb::save, rdb::load);

outboard_sdk::module! {
    name: "json",
    version: "0.1.2",
    extends: redis::ENGINE,
    listed_as: ("ReJSON", 20809),
    reports_keys: true,
    key_types: [DOCUMENT],
    commands: COMMANDS,
}

const COMMANDS: &[Command] = concat_commands![
    commands::read::COMMANDS,
    commands::write::COMMANDS,
    commands::scalars::COMMANDS,
    commands::arrays::COMMANDS,
    commands::inspect::COMMANDS,
];
