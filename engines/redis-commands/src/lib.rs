//! The commands of the engine `redis`: the data commands of Redis 7.4, and many of Redis 8 and
//! Valkey 9. Their tables have the layout `redis/1`, or `redis/2` once they hold a field's
//! expiry, a library of functions, or an element of more than 1 MiB, `redis/3` once a stream
//! uses XNACK or XADD IDMP, or a key has the type of a module, and `redis/4` once a module has
//! deleted keys in the background (`keyspace/layout.rs`).
//!
//! Your engine can [extend](outboard_sdk::extension) [`ENGINE`](static@ENGINE). The functions of this
//! crate run the common commands, and [`Engine::call`](outboard_sdk::Engine::call) runs any:
//!
//! ```
//! use outboard_sdk::{Result, Store, command};
//! use redis_commands as redis;
//!
//! outboard_sdk::engine! { name: "views", version: "0.1.0", extends: redis::ENGINE, commands: [view] }
//!
//! /// VIEW page user -- counts a view, and returns the number of views and that of users.
//! #[command(write)]
//! fn view(store: &mut Store, page: String, user: String) -> Result<(i64, u64)> {
//!     let users = format!("users:{page}");
//!     redis::ENGINE.call::<()>(store, ("PFADD", &users, user))?;
//!     Ok((redis::hincr_by(store, "views", page, 1)?, redis::ENGINE.call(store, ("PFCOUNT", users))?))
//! }
//! # fn main() {
//! # let mut engine = outboard_sdk::testing::TestEngine::new(&ENGINE);
//! # assert_eq!(engine.run("VIEW index.html ana"), "1) (integer) 1\n2) (integer) 1");
//! # }
//! ```
//!
//! Replies, errors and events are those of Redis. `host/docs/reference/redis-differences.md` lists
//! the exceptions, and `engines/redis/tests` compares random commands with a real server.
//!
//! - `keyspace` finds, writes and removes keys, and frees what expired and deleted keys leave.
//! - [`key_types`] lets a module define a type of key, and [`deletions`] lets it delete many keys.
//! - `limits` keeps a limited user away from other keys, channels and commands.
//! - `tree` holds the elements of a collection, however many there are.
//! - `undelivered` puts back what a pop has taken for a reply that never arrives.
//! - Each data type has a module with its encoding and its commands.
//!
//! Invariant: a command checks all arguments and types before it writes, because a script may
//! continue after its error.

mod bitmap;
mod compare;
mod conversion;
pub mod deletions;
mod elements;
mod expiry;
mod functions;
mod geo;
mod grisu;
mod hash;
mod housekeeping;
mod hyperloglog;
pub mod key_types;
mod keys;
mod keyspace;
mod limits;
mod list;
mod long_double;
mod long_string;
mod numbers;
mod output;
mod rest;
mod scripts;
mod set;
mod settings;
mod sort;
mod sorted_set;
mod stream;
mod string;
mod transfer;
mod tree;
mod undelivered;

use outboard_sdk::{Command, concat_commands};

pub use conversion::{EXPIRY_TABLES, SETTINGS_TABLE, TABLES_THAT_KV_LACKS, from_kv, to_kv};
pub use expiry::{Expiries, expiries};
pub use functions::*;
pub use key_types::{KeyType, OldEncoding, Raw, rdb};
pub use keys::count_keys;
pub use keyspace::DATABASES;
pub use limits::{may_change_prefix, may_read_key, may_use_prefix};

outboard_sdk::engine! {
    name: "redis",
    version: "0.5.0",
    layout: "redis/1",
    reads: ["redis/2", "redis/3", "redis/4"],
    converts: [
        "kv/1" => {
            forward: { _ => from_kv },
            back: { EXPIRY_TABLES => rebuilt, TABLES_THAT_KV_LACKS => dropped, SETTINGS_TABLE => dropped, _ => to_kv },
        },
        "kv-basic/1" => {
            forward: { _ => from_kv },
            back: { EXPIRY_TABLES => rebuilt, TABLES_THAT_KV_LACKS => dropped, SETTINGS_TABLE => dropped, _ => to_kv },
        },
    ],
    databases: DATABASES,
    reports_keys: true,
    key_table: |database| keyspace::DatabaseTables::of(database).keys,
    long_arguments: true,
    open: keyspace::deleted::check_modules,
    commands: COMMANDS,
    library: true,
    // Extensions of version 0.2.0 may have their own commands with these names.
    replaceable: [
        "DELEX", "DELIFEQ", "DIGEST", "IMPORT.ABORT", "IMPORT.ADD", "IMPORT.COMMIT", "INCREX", "MSETEX", "RDB.EQUALS",
        "RDB.LOAD", "RDB.TYPES", "XACKDEL", "XCFGSET", "XDELEX", "XIDMPRECORD", "XNACK",
    ],
}

/// All commands.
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
    limits::COMMANDS,
    scripts::libraries::COMMANDS,
    settings::COMMANDS,
];
