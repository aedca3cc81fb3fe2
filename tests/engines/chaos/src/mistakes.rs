//! The mistakes of a careless author, for the tests of reasons, backtraces and profiles. Functions
//! that these tests look for are never inlined, because this engine has no debug information.

use std::hint::black_box;

use outboard_sdk::{Command, Error, Read, Result, Store, command, commands};

use crate::{RECORDS, TAGS};

pub(crate) const COMMANDS: &[Command] = commands![mistake, work];

/// MISTAKE kind key -- makes a mistake with the key. `tests/mistakes.list` has the kinds.
#[command(write)]
fn mistake(store: &mut Store, kind: &str, key: &str) -> Result<()> {
    make(store, kind, key.as_bytes())?;
    // The host notices the mistake of a queued call only here.
    black_box(store.get(RECORDS, b"later"));
    Ok(())
}

#[inline(never)]
fn make(store: &mut Store, kind: &str, key: &[u8]) -> Result<()> {
    match kind {
        "event" => store.notify(&"e".repeat(65), key),
        "remove" => store.remove(TAGS, key),
        "count" => _ = store.view().count(RECORDS),
        "reserved" => store.put(1 << 30, key, b""),
        "swap" => store.swap(RECORDS, TAGS),
        "database" => store.select(300).notify("set", key),
        "key" => store.put(TAGS, &[0; 65_521], key),
        "value" => store.put(RECORDS, key, &vec![0; 2 << 20]),
        "index" => _ = black_box(key[black_box(100)]),
        _ => return Err(Error::SYNTAX),
    }
    Ok(())
}

/// WORK rounds writes -- computes for this many rounds, and then makes this many writes.
#[command(write)]
fn work(store: &mut Store, rounds: u64, writes: u32) -> Result<()> {
    compute(rounds);
    write(store, writes);
    Ok(())
}

#[inline(never)]
fn compute(rounds: u64) {
    for round in 0..rounds {
        black_box(round);
    }
}

#[inline(never)]
fn write(store: &mut Store, writes: u32) {
    for number in 0..writes {
        store.put(crate::misbehaviour::TABLE, &number.to_be_bytes(), b"");
    }
}
