//! The Bloom module: scalable Bloom filters as a key type, with the `BF.*` commands of RedisBloom.
//! It uses only the public SDK. `host/docs/using/bloom-filters.md` is its manual.
//!
//! A filter is a list of layers, and a layer is an array of bits. An item sets a few bits of the
//! newest layer, and is present if any layer has all of its bits. When the newest layer is full,
//! the filter gets another one with half the error rate, so that the sum of the rates stays
//! bounded.
//!
//! | module | job |
//! | --- | --- |
//! | `limits` | the limits of a filter |
//! | `settings` | the parameters of a new filter, and their defaults |
//! | `hash` | hashes an item |
//! | `sizing` | computes the size of a layer |
//! | `bits` | stores the bits of a layer in the key's value or in its parts |
//! | `layer` | tests and sets the bits of an item in one layer |
//! | `filter` | the value of a key: finds and adds items, and adds layers |
//! | `chunks` | the format of `BF.SCANDUMP` and `BF.LOADCHUNK` |
//! | `rdb` | reads and writes filters as RedisBloom saves them |
//! | `commands` | the commands and their replies |
//!
//! Invariants: the same commands set the same bits as in RedisBloom, because a live migration runs
//! them on both sides. A command checks a filter before it uses one, because any client can RESTORE
//! a made-up value.

mod bits;
mod chunks;
mod commands;
mod filter;
mod hash;
mod layer;
mod limits;
mod rdb;
mod settings;
mod sizing;

use outboard_sdk::{Command, concat_commands};
use redis_commands::{self as redis, KeyType};

use filter::Filter;

/// A filter, under the name of RedisBloom's type.
const FILTER: KeyType<Filter> = KeyType::new("MBbloom--", 1).with_rdb_steps::<rdb::Saver, rdb::Loader>(rdb::VERSION);

outboard_sdk::module! {
    name: "bloom",
    version: "0.1.0",
    extends: redis::ENGINE,
    listed_as: ("bf", 80800),
    reports_keys: true,
    key_types: [FILTER],
    settings: [settings::ERROR_RATE, settings::CAPACITY, settings::EXPANSION],
    commands: COMMANDS,
    // As in RedisBloom, none of them is in `slow`.
    categories: {
        "BF.RESERVE": [fast], "BF.ADD": [write], "BF.MADD": [write], "BF.INSERT": [write],
        "BF.EXISTS": [read], "BF.MEXISTS": [read], "BF.CARD": [fast], "BF.INFO": [fast], "BF.DEBUG": [read],
        "BF.SCANDUMP": [read], "BF.LOADCHUNK": [write],
    },
}

const COMMANDS: &[Command] = concat_commands![
    commands::reserve::COMMANDS,
    commands::add::COMMANDS,
    commands::exists::COMMANDS,
    commands::inspect::COMMANDS,
    commands::transfer::COMMANDS,
];
