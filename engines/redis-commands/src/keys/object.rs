//! OBJECT and MEMORY USAGE, which describe how a value is stored.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Command, Error, Key, Result, SimpleString, View, command, commands, concat_commands};

use crate::hash::Hash;
use crate::keyspace::custom::Custom;
use crate::keyspace::{self, Collection, Kind, Record};
use crate::list::List;
use crate::long_string;
use crate::rest::Rest;
use crate::set::Set;
use crate::sorted_set::SortedSet;
use outboard_lua::codec::Reader;

pub(super) const COMMANDS: &[Command] = concat_commands![OBJECT, MEMORY];
const OBJECT: &[Command] = commands![encoding, refcount, idletime, freq, object_help];
const MEMORY: &[Command] = commands![usage, memory_help];

/// Redis calls the encoding of a string up to this length `embstr`.
const EMBEDDED_BYTES_MAX: usize = 44;
/// The space that MEMORY USAGE assumes for a key in addition to its record, for an element of a
/// large collection, and for a part of a stream, in bytes.
const KEY_BYTES: u64 = 32;
const ELEMENT_BYTES: u64 = 64;
const PART_BYTES: u64 = 2048;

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

/// OBJECT IDLETIME key -- 0, since keys have no access time; nil if there is no such key.
#[command(read, name = "OBJECT|IDLETIME")]
fn idletime(store: &View, key: Key) -> Result<Option<i64>> {
    Ok(keyspace::live(store, &key).map(|_| 0))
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

/// MEMORY USAGE key [SAMPLES count] -- a rough estimate of the bytes that a key and its value take,
/// or nil. SAMPLES has no effect.
#[command(read, name = "MEMORY|USAGE")]
fn usage(store: &View, key: Key, options: Rest<0>) -> Result<Option<u64>> {
    let Rest(mut args) = options;
    while let Some(word) = args.keyword() {
        if word != b"SAMPLES" || args.option::<i64>()? < 0 {
            return Err(Error::SYNTAX);
        }
    }
    let bytes = |record: Record| KEY_BYTES + (key.len() + record.bytes().len()) as u64 + bytes_of_parts(&record);
    Ok(keyspace::peek(store, &key).map(bytes))
}

/// Estimates the size of a value's parts from its record alone.
fn bytes_of_parts(record: &Record) -> u64 {
    if record.owner.number == 0 {
        return 0;
    }
    let body = &mut Reader(record.body());
    match record.kind {
        Kind::String | Kind::LongString => long_string::len(record),
        Kind::List => ELEMENT_BYTES * List::decode(body).len(),
        Kind::Set => ELEMENT_BYTES * Set::decode(body).len(),
        Kind::SortedSet => 2 * ELEMENT_BYTES * SortedSet::decode(body).len(),
        Kind::Hash => {
            let hash = Hash::decode(body);
            ELEMENT_BYTES * (hash.stored_fields() + hash.stored_expiries())
        }
        Kind::Stream => PART_BYTES * record.owner.numbered,
        Kind::Custom => Custom::of(record).bytes_of_parts(),
    }
}
