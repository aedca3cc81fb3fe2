//! An engine with the data of `kv/1` in a layout of its own, for testing conversions and the return
//! to the old engine. It fails for keys that begin with `trap`, and it can store values that `kv/1`
//! can't hold: those that begin with `modern`.
//!
//! A test can replace the text [`MISBEHAVIOUR`] in the component by another one of the same length.
//! The engine then misbehaves in that way, so that one component is enough for all of them:
//!
//! | text | what the engine does |
//! | --- | --- |
//! | `panics` | panics in every command |
//! | `sticks` | never opens |
//! | `spins.` | never answers a GET |
//! | `bloats` | allocates memory in every command until there is none left |
//! | `babble` | gives malformed replies |
//! | `errs..` | answers a GET with another value |
//! | `smears` | answers a SET correctly, but stores another value |
//! | `counts` | stores a count from a static with each SET |
//! | `skips.` | converts no record |
//! | `sieves` | converts only the keys that don't begin with `late` |
//! | `drops.` | converts no record back |
//! | `forget` | converts back only the keys that don't begin with `late` |
//! | `whirls` | never ends when it converts back a key that begins with `late` |
//! | `swaps.` | swaps the first two bytes of a value when it converts it back |

#[path = "../../chaos/src/queue.rs"]
mod queue;

use outboard_sdk::{
    Command, Converted, Key, Record, Reply, Result, SimpleString, Store, Value, View, command, commands,
    concat_commands, indexed, stable_hash,
};
use std::hint::black_box;
use std::sync::atomic::{AtomicU8, Ordering};

outboard_sdk::engine! {
    name: "chaos-2",
    version: "0.1.0",
    layout: "chaos/2",
    converts: ["kv/1" => (from_kv, to_kv)],
    open: open,
    commands: COMMANDS,
}

const COMMANDS: &[Command] = concat_commands![commands![set, get, del, dbsize, psetex], queue::COMMANDS];

/// Key -> the record of `kv/1`: a byte for its type, then the content. The host counts the records.
const RECORDS: u32 = indexed(0);

/// The tables of `kv/1`, which `engines/kv-commands/src/record.rs` explains.
const KV_RECORDS: u32 = 0;
const KV_COUNT: u32 = 1;
const KV_EXPIRY: u32 = 2;
const KV_ORDER: u32 = 3;
const PLAIN: u8 = 0;
const EXPIRING: u8 = 1;

fn from_kv(record: Record, converted: &mut Converted) -> Result<()> {
    // The other tables only help to find the records.
    if record.table == KV_RECORDS && !is_left_out(&record.key, b"skips.", b"sieves") {
        converted.put(RECORDS, record.key, record.value);
    }
    Ok(())
}

fn to_kv(record: Record, converted: &mut Converted) -> Result<()> {
    let Record { key, mut value, .. } = record;
    if is_left_out(&key, b"drops.", b"forget") {
        return Ok(());
    }
    if misbehaviour() == b"whirls" && key.starts_with(b"late") {
        spin();
    }
    if let (b"swaps.", [PLAIN, first, second, ..]) = (misbehaviour(), &mut value[..]) {
        std::mem::swap(first, second);
    }
    if value[1..].starts_with(b"modern") {
        return Err("ERR kv/1 cannot hold a modern value".into());
    }
    if let [EXPIRING, content @ ..] = &value[..]
        && let Some((expires_ms, _)) = content.split_first_chunk()
    {
        converted.put(KV_EXPIRY, [&u64::from_le_bytes(*expires_ms).to_be_bytes(), &key[..]].concat(), "");
    }
    converted.put(KV_ORDER, [&(stable_hash(&key) >> 11).to_be_bytes()[1..], &key].concat(), "");
    converted.count(KV_COUNT, "", 1);
    converted.put(KV_RECORDS, key, value);
    Ok(())
}

/// Whether a conversion ignores a key: all with one misbehaviour, and late ones with the other.
fn is_left_out(key: &[u8], all: &[u8], late: &[u8]) -> bool {
    misbehaviour() == all || misbehaviour() == late && key.starts_with(b"late")
}

/// SET key value -- stores the value.
#[command(write)]
fn set(store: &mut Store, key: Key, value: Value) -> Result<Answer<SimpleString>> {
    check(&key);
    put(store, &key, &value)?;
    answer(SimpleString("OK"))
}

/// GET key -- the value, or nil.
#[command(read)]
fn get(store: &View, key: Key) -> Result<Answer<Option<Vec<u8>>>> {
    check(&key);
    let value_of = |record: Vec<u8>| record[if record[0] == PLAIN { 1 } else { 9 }..].to_vec();
    match misbehaviour() {
        b"spins." => spin(),
        b"errs.." => answer(Some(b"another value".to_vec())),
        _ => answer(store.get(RECORDS, &key).map(value_of)),
    }
}

/// DEL key -- removes the key; 1 if it existed, else 0.
#[command(write)]
fn del(store: &mut Store, key: Key) -> Result<Answer<i64>> {
    answer(store.delete(RECORDS, &key).into())
}

/// PSETEX key milliseconds value -- stores the value until a time, which is rounded up to a second.
#[command(write)]
fn psetex(store: &mut Store, key: Key, ms: u64, value: Value) -> Result<()> {
    let expires_ms = (store.now_ms() + ms).next_multiple_of(1_000);
    store.put(RECORDS, &key, &[&[EXPIRING], &expires_ms.to_le_bytes()[..], &value].concat());
    Ok(())
}

/// DBSIZE -- the number of keys.
#[command(read)]
fn dbsize(store: &View) -> Result<Answer<u64>> {
    answer(store.count(RECORDS))
}

fn put(store: &mut Store, key: &[u8], value: &[u8]) -> Result<()> {
    static COUNT: AtomicU8 = AtomicU8::new(0);
    let suffix: &[u8] = match misbehaviour() {
        b"smears" => b"!",
        b"counts" => &[COUNT.fetch_add(1, Ordering::Relaxed)],
        _ => b"",
    };
    store.put(RECORDS, key, &[&[PLAIN], value, suffix].concat());
    Ok(())
}

fn check(key: &[u8]) {
    assert!(!key.starts_with(b"trap"), "this engine fails for such keys");
}

/// The end of this text is how the engine misbehaves.
static MISBEHAVIOUR: [u8; 20] = *b"misbehaviour: none..";

/// The compiler must not know the text, because a test can replace it in the component.
fn misbehaviour() -> &'static [u8] {
    &black_box(&MISBEHAVIOUR)[14..]
}

fn open(_store: &View) {
    if misbehaviour() == b"sticks" {
        spin();
    }
}

fn spin() -> ! {
    loop {
        black_box(());
    }
}

/// A reply that may be malformed.
struct Answer<T>(T);

impl<T: Reply> Reply for Answer<T> {
    fn write(&self, out: &mut Vec<u8>) {
        if misbehaviour() == b"babble" {
            out.extend_from_slice(b"this is no reply");
        } else {
            self.0.write(out);
        }
    }
}

fn answer<T>(reply: T) -> Result<Answer<T>> {
    match misbehaviour() {
        b"panics" => panic!("this engine panics in every command"),
        b"bloats" => {
            let mut memory = Vec::new();
            loop {
                memory.push(black_box(vec![1_u8; 1 << 20]));
            }
        }
        _ => Ok(Answer(reply)),
    }
}
