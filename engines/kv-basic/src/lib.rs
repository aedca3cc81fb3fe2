//! The smallest useful engine: five Redis commands in about a hundred lines.
//!
//! Read it from top to bottom to learn how to write an engine. `kv`, in the next directory, is the
//! complete version. It uses the same tables, so a running cluster can be upgraded from this engine
//! to `kv`.

// A command that writes receives a `Store`, one that only reads a `View`. The other types describe
// arguments and replies.
use outboard_sdk::{Key, OneOrMore, Result, Store, Table, Value, View, command, glob::Glob, stable_hash};

// This macro turns the crate into an engine. `layout` names the table layout below: engines with
// the same layout can replace each other without converting any data. (Another engine would choose
// a name of its own; this one shares the layout of `kv`.) `commands` lists functions of this file.
outboard_sdk::engine! {
    name: "kv-basic",
    version: "0.3.3",
    layout: "kv/1",
    reads: ["kv-basic/1"], // the name of the same layout in the first release
    timers: false, // no command schedules another, so the component needs no code for that
    commands: [set, get, del, exists, keys],
}

// The table layout, `kv/1`. The node stores the tables, and the engine refers to them by number.
// A table is an ordered map from bytes to bytes.
/// Key -> a byte for the type of the record, then its content.
const RECORDS: u32 = 0;
/// Empty key -> the number of records, so that they need not be counted.
const COUNT: Table<u64> = Table::new(1);
/// Hash of a key (7 bytes) and the key -> nothing. SCAN of `kv` returns the keys in this order.
const ORDER: u32 = 3;
/// Record type: the content is the value.
const PLAIN: u8 = 0;
/// Record type: the content is an expiry time of eight bytes, then the value. Only `kv` writes such
/// records. This engine finds them after a rollback from `kv`, and ignores those that have expired.
const EXPIRING: u8 = 1;
/// Maximum length of a key, in bytes. The node accepts keys of almost 64 KiB, but the store and the
/// table `ORDER` need a few bytes in addition to the key.
const KEY_BYTES_MAX: usize = (64 << 10) - 256;

/// SET key value -- stores the value under the key.
// The doc comment above is the help text that users see.
//
// `write` means that the command goes through the log: every node runs it, and all nodes run all
// commands in the same order. The parameters define the command's arguments. A client that sends
// too few or too many gets an error before this function is called. The result `()` is the reply
// `OK`.
#[command(write)]
fn set(store: &mut Store, key: Key, value: Value) -> Result<()> {
    // The client receives the text of an `Err` as an error in the style of Redis. If a command
    // returns an `Err`, none of its writes are kept.
    if key.len() > KEY_BYTES_MAX {
        return Err("ERR key is too long".into());
    }
    if store.get(RECORDS, &key).is_none() {
        let count = COUNT.get(store, b"")?.unwrap_or(0);
        COUNT.put(store, b"", &(count + 1));
        store.put(ORDER, &order_key(&key), b"");
    }
    let mut record = vec![PLAIN];
    record.extend_from_slice(&value);
    store.put(RECORDS, &key, &record);
    Ok(())
}

/// GET key -- the value under the key, or nil.
// `read` means that the command does not go through the log. It can't write, because a `View` has
// no method for it.
#[command(read)]
fn get(store: &View, key: Key) -> Result<Option<Vec<u8>>> {
    Ok(find(store, &key))
}

/// DEL key [key ...] -- removes keys and returns how many there were.
// `OneOrMore` takes one or more arguments, up to the last one. An `i64` is an integer reply.
#[command(write)]
fn del(store: &mut Store, keys: OneOrMore<Key>) -> Result<i64> {
    let mut found = 0;
    let mut removed = 0;
    for key in keys {
        found += i64::from(store.get(RECORDS, &key).is_some_and(|record| value_of(&record, store.now_ms()).is_some()));
        if store.delete(RECORDS, &key) {
            store.delete(ORDER, &order_key(&key));
            removed += 1;
        }
    }
    // A command is one transaction: no client ever sees that a record is removed but still counted.
    let count = COUNT.get(store, b"")?.unwrap_or(0);
    COUNT.put(store, b"", &(count - removed));
    Ok(found)
}

/// EXISTS key [key ...] -- returns how many of the keys exist.
#[command(read)]
fn exists(store: &View, keys: OneOrMore<Key>) -> Result<i64> {
    Ok(keys.iter().filter(|key| find(store, key).is_some()).count() as i64)
}

/// KEYS pattern -- all keys that match the pattern: * any bytes, ? one byte, [a-z] one of a set.
// The pattern is a `Value`, not a `Key`, because it does not name a record. A `Vec` is an array
// reply.
#[command(read)]
fn keys(store: &View, pattern: Value) -> Result<Vec<Vec<u8>>> {
    let pattern = Glob::new(&pattern);
    let records = store.prefixed(RECORDS, pattern.literal_prefix());
    let live = records.filter(|(_, record)| value_of(record, store.now_ms()).is_some());
    Ok(live.map(|(key, _)| key).filter(|key| pattern.matches(key)).collect())
}

/// The value of a key. Unlike `get`, `look_up` counts a hit or a miss, which INFO shows.
fn find(store: &View, key: &[u8]) -> Option<Vec<u8>> {
    store.look_up(RECORDS, key, |record| value_of(&record, store.now_ms()).map(<[u8]>::to_vec))
}

/// The value of a record, unless it has expired.
fn value_of(record: &[u8], now_ms: u64) -> Option<&[u8]> {
    match record {
        [EXPIRING, content @ ..] => {
            let (expires_ms, value) = content.split_first_chunk()?;
            (now_ms <= u64::from_le_bytes(*expires_ms)).then_some(value)
        }
        [_, value @ ..] => Some(value),
        [] => None,
    }
}

fn order_key(key: &[u8]) -> Vec<u8> {
    // Keep 53 bits of the hash. `kv` sends them to clients as a number, and some clients store
    // numbers as floats, which hold no more than 53 bits exactly.
    let hash = (stable_hash(key) >> 11).to_be_bytes();
    [&hash[1..], key].concat()
}
