//! OBJECT and MEMORY, which describe how a value is stored.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Error, Key, Result, SimpleString, View, command, commands, concat_commands};

use super::usage::usage;
use crate::hash::Hash;
use crate::keyspace::{self, Collection, Kind};
use outboard_lua::codec::Reader;

pub(super) const COMMANDS: &[Command] = concat_commands![OBJECT, MEMORY];
const OBJECT: &[Command] = commands![encoding, refcount, idletime, freq, object_help];
const MEMORY: &[Command] = commands![usage, memory_help];

/// Redis calls the encoding of a string up to this length `embstr`.
const EMBEDDED_BYTES_MAX: usize = 44;

/// OBJECT ENCODING key -- the name that Redis has for the most similar form of storage, or nil.
#[command(read, name = "OBJECT|ENCODING")]
fn encoding(store: &View, key: Key) -> Result<Option<&'static str>> {
    let Some(record) = keyspace::live(store, &key) else { return Ok(None) };
    let body = record.body();
    // The body of a set or sorted set begins with the number of its form.
    Ok(Some(match record.kind {
        Kind::String if parse_i64(body).is_some() => "int",
        Kind::String if body.len() <= EMBEDDED_BYTES_MAX => "embstr",
        Kind::String | Kind::LongString | Kind::Custom => "raw",
        Kind::List if record.owner.number == 0 => "listpack",
        Kind::List => "quicklist",
        Kind::Set => ["intset", "listpack", "hashtable"][usize::from(body[0])],
        Kind::SortedSet => ["listpack", "skiplist"][usize::from(body[0])],
        Kind::Hash => match Hash::decode(&mut Reader(body)) {
            hash if hash.is_large() => "hashtable",
            hash if hash.stored_expiries() > 0 => "listpackex",
            _ => "listpack",
        },
        Kind::Stream => "stream",
    }))
}

/// OBJECT REFCOUNT key -- 1, since keys do not share values; nil if there is no such key.
#[command(read, name = "OBJECT|REFCOUNT")]
fn refcount(store: &View, key: Key) -> Result<Option<i64>> {
    Ok(keyspace::live(store, &key).map(|_| 1))
}

/// OBJECT IDLETIME key -- an error, since keys have no access time; nil if there is no such key.
#[command(read, name = "OBJECT|IDLETIME")]
fn idletime(store: &View, key: Key) -> Result<Option<i64>> {
    const NOT_TRACKED: Error =
        Error::constant("ERR Outboard keeps no access times, idle time not tracked. Give unused keys a TTL instead.");
    keyspace::live(store, &key).map_or(Ok(None), |_| Err(NOT_TRACKED))
}

/// OBJECT FREQ key -- an error, since accesses are not counted; nil if there is no such key.
#[command(read, name = "OBJECT|FREQ")]
fn freq(store: &View, key: Key) -> Result<Option<i64>> {
    const NOT_TRACKED: Error = Error::constant(
        "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching \
         between policies at runtime LRU and LFU data will take some time to adjust.",
    );
    keyspace::live(store, &key).map_or(Ok(None), |_| Err(NOT_TRACKED))
}

/// OBJECT HELP -- describes the subcommands of OBJECT.
#[command(read, name = "OBJECT|HELP")]
fn object_help(_store: &View) -> Result<Vec<SimpleString>> {
    Ok(help("OBJECT <subcommand> [<arg> ...]. Subcommands are:", OBJECT))
}

/// MEMORY HELP -- describes the subcommands of MEMORY.
#[command(read, name = "MEMORY|HELP")]
fn memory_help(_store: &View) -> Result<Vec<SimpleString>> {
    let mut lines = help("MEMORY <subcommand> [<arg> ...]. Subcommands are:", MEMORY);
    lines.push(SimpleString("MEMORY STATS -- the memory of the node, which its Redis listener reports."));
    Ok(lines)
}

fn help(title: &'static str, subcommands: &[Command]) -> Vec<SimpleString> {
    std::iter::once(title).chain(subcommands.iter().map(|command| command.summary)).map(SimpleString).collect()
}
