//! The commands of the engine `redis`: the data commands of Redis 7.2. Their tables have the layout
//! `redis/1` (`keyspace/layout.rs`).
//!
//! Replies, errors and events are those of Redis. `host/redis/README.md` lists the differences, and
//! `engines/redis/tests` compares random commands with a real server.
//!
//! - `keyspace` finds, writes and removes keys, and frees what expired and deleted keys leave.
//! - `tree` holds the elements of a collection, however many there are.
//! - Each data type has a module with its encoding and its commands.
//!
//! Invariant: a command checks all arguments and types before it writes, because a script may
//! continue after its error.

mod bitmap;
mod codec;
mod conversion;
mod elements;
mod expiry;
mod geo;
mod grisu;
mod hash;
mod housekeeping;
mod hyperloglog;
mod keys;
mod keyspace;
mod list;
mod long_double;
mod long_string;
mod numbers;
mod output;
mod rest;
mod scripts;
mod set;
mod sort;
mod sorted_set;
mod stream;
mod string;
mod transfer;
mod tree;

use outboard_sdk::{Command, concat_commands};

pub use conversion::{EXPIRY_TABLES, TABLES_THAT_KV_LACKS, from_kv, to_kv};
pub use keyspace::DATABASES;

/// All commands. The most frequent ones come first, because a lookup searches from the start.
pub const COMMANDS: &[Command] = concat_commands![
    string::COMMANDS,
    list::COMMANDS,
    hash::COMMANDS,
    set::COMMANDS,
    sorted_set::COMMANDS,
    scripts::COMMANDS,
    keys::COMMANDS,
    expiry::COMMANDS,
    stream::COMMANDS,
    bitmap::COMMANDS,
    hyperloglog::COMMANDS,
    geo::COMMANDS,
    sort::COMMANDS,
    housekeeping::COMMANDS,
    transfer::COMMANDS,
];
