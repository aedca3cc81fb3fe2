//! The Redis commands for keys, strings, counters and expiry. Their tables have the layout `kv/1`.
//!
//! Two engines use them: `kv`, and `redb`, which keeps the tables in a database of its own. Yours
//! can [extend](outboard_sdk::extension) [`ENGINE`](static@ENGINE), and call them as the functions
//! of this crate.
//!
//! Replies and error texts are the same as those of Redis 7.0, in RESP3 notation. The tests in
//! `engines/redis/tests/redis/kv` compare them with a real redis-server, with random sequences of
//! commands. These differences are intended:
//!
//! | What              | Redis 7.0                | `kv`                                        |
//! |-------------------|--------------------------|---------------------------------------------|
//! | keys              | up to 512 MiB            | up to 65,280 bytes, else an error           |
//! | values            | up to 512 MiB            | up to 1 MiB, else the error of Redis        |
//! | databases         | 16                       | one, with number 0                          |
//! | FLUSHALL, FLUSHDB | any number of keys       | error if over 15,000 keys or 8 MiB of keys  |
//! | SCAN: cursor      | position in a hash table | hash of a key; returns each key once        |
//! | SCAN … TYPE none  | may return expired keys  | returns nothing                             |
//! | KEYS              | in no order              | in byte order                               |
//! | RANDOMKEY         | random                   | random, based on the log index and the time |
//! | DBSIZE            | also counts expired keys | the same; they are removed at other times   |
//! | error texts       | quote any bytes          | replace invalid UTF-8 with U+FFFD           |
//!
//! - `kv` also has CAS (compare and set).
//! - Changes of keys are reported with the events of Redis. CAS reports `set`.
//! - `kv` does not have DUMP, INCRBYFLOAT, LCS, MIGRATE, MOVE, OBJECT, RESTORE, SUBSTR, SWAPDB, bit
//!   operations and other data types. INCRBYFLOAT is missing because Redis computes it with the
//!   machine's `long double`, so its results differ between machines. The results of an engine must
//!   not.
//!
//! The leader adds the current time to each command, so it is the same on every node. Once this
//! time is past a key's expiry, no client sees the key any more. Its record is removed soon
//! afterwards, in small steps (see `keyspace.rs`). Until then DBSIZE counts it, as in Redis.
//!
//! - `record.rs` defines the layout of the tables. `keyspace.rs` makes all writes and keeps the
//!   tables consistent.
//! - Commands on values: `set.rs`, `strings.rs`, `ranges.rs`, `numbers.rs`. Commands on keys:
//!   `keys.rs`, `scan.rs`, `copy_rename.rs`, `flush.rs`. Commands on expiry: `expiry.rs`.
//!   [`options`] parses options such as `EX 10`.
//!
//! The other tests are in `engines/kv/tests`.

mod backlog;
mod copy_rename;
mod expired;
mod expiry;
mod flush;
mod functions;
mod keys;
mod keyspace;
mod numbers;
pub mod options;
mod ranges;
mod record;
mod scan;
mod set;
mod strings;

#[doc(hidden)]
pub use backlog::ExpiredBacklog;
#[doc(hidden)]
pub use expired::ExpiredKeys;
pub use keyspace::count_records;

outboard_sdk::engine! {
    name: "kv",
    version: "0.3.3",
    layout: "kv/1",
    // The first release of `kv-basic` named its layout after itself, although it is the same.
    reads: ["kv-basic/1"],
    reports_keys: true,
    commands: COMMANDS,
    library: true,
}

string_functions!();

/// All commands. They use the tables 0 to 4, so other commands in the same list must not. An engine
/// with `extends: kv_commands::ENGINE` has tables of its own.
pub const COMMANDS: &[outboard_sdk::Command] = outboard_sdk::commands![
    // The most frequent commands come first, because a lookup searches from the start.
    strings::get,
    set::set,
    numbers::incr,
    strings::mget,
    strings::mset,
    strings::append,
    strings::cas,
    strings::getdel,
    strings::getex,
    strings::msetnx,
    strings::strlen,
    ranges::getrange,
    ranges::setrange,
    set::getset,
    set::psetex,
    set::setex,
    set::setnx,
    numbers::decr,
    numbers::decrby,
    numbers::incrby,
    keys::dbsize,
    keys::del,
    keys::exists,
    keys::keys,
    keys::randomkey,
    keys::touch,
    keys::r#type,
    keys::unlink,
    scan::scan,
    copy_rename::copy,
    copy_rename::rename,
    copy_rename::renamenx,
    flush::flushall,
    flush::flushdb,
    expiry::expire,
    expiry::expireat,
    expiry::expiretime,
    expiry::housekeeping,
    expiry::housekeeping_due,
    expiry::housekeeping_expires,
    expiry::housekeeping_watch,
    expiry::persist,
    expiry::pexpire,
    expiry::pexpireat,
    expiry::pexpiretime,
    expiry::pttl,
    expiry::ttl,
];
