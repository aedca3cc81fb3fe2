//! The misbehaviour of the commands. `black_box` prevents the compiler from optimizing it away.

use std::cell::Cell;
use std::hint::black_box;

use outboard_sdk::{Reply, Result, log};

/// A table for oversized records, outside of the layout.
pub(crate) const TABLE: u32 = 1_000_000;

/// A reply that is sent as it is, even if it is not valid RESP3.
pub(crate) struct RawReply(Vec<u8>);

impl Reply for RawReply {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

pub(crate) fn trap() -> ! {
    panic!("chaos was asked to trap")
}

pub(crate) fn spin() -> ! {
    let mut turns = 0u64;
    loop {
        turns = black_box(turns.wrapping_add(1));
    }
}

/// Uses the same fuel in each round. The operations are cheap, so that this takes little real time.
pub(crate) fn burn(rounds: u64) {
    let mut lanes = black_box([1_u64, 2, 3, 4]);
    for round in 0..rounds {
        lanes = lanes.map(|lane| lane.rotate_left(7) ^ round);
    }
    black_box(lanes);
}

/// The addition after the call prevents a tail call, so that the stack grows.
pub(crate) fn recurse(depth: u64) -> u64 {
    let frame = black_box([depth; 16]);
    if black_box(depth) == 0 {
        return 0;
    }
    recurse(depth + 1) + black_box(frame)[0]
}

/// Writes to the memory that it allocates, so that the operating system has to provide it.
pub(crate) fn eat() -> i64 {
    const BITE_BYTES: usize = 1 << 20;
    let mut eaten = Vec::new();
    loop {
        eaten.push(black_box(vec![0xee_u8; BITE_BYTES]));
        if black_box(eaten.len()) == usize::MAX {
            return eaten.len() as i64;
        }
    }
}

pub(crate) fn garbage(kind: &str) -> Result<RawReply> {
    Ok(RawReply(match kind {
        "text" => b"this is no reply".to_vec(),
        "empty" => Vec::new(),
        // The string is shorter than its announced length.
        "cut" => b"$100\r\nfew".to_vec(),
        "two" => b"+OK\r\n+OK\r\n".to_vec(),
        // Overflows the stack of a parser that is recursive.
        "deep" => b"*1\r\n".repeat(200_000),
        // Exhausts the memory of a parser that allocates the announced length.
        "lie" => b"*2147483647\r\n:1\r\n".to_vec(),
        _ => return Err("ERR kinds of garbage: text, empty, cut, two, deep, lie".into()),
    }))
}

pub(crate) fn flood(lines: u32, bytes: u32) {
    let line = "!".repeat(bytes as usize);
    for _ in 0..lines {
        log::info(&line);
    }
}

#[cfg(target_family = "wasm")]
pub(crate) fn write_from_read(table: u32, key: &[u8], value: &[u8]) {
    outboard_sdk::bindings::outboard::engine::tables::put(table, key, value);
}

/// A native test has no host to call, so this panics like the host would trap.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn write_from_read(_table: u32, _key: &[u8], _value: &[u8]) {
    panic!("the host would trap: a read that writes")
}

/// Returns how often it was called on this instance. This breaks two rules: the engine keeps state
/// in its memory without `caches: true`, and its replies depend on that state.
pub(crate) fn call_count() -> u64 {
    thread_local! {
        static CALLS: Cell<u64> = const { Cell::new(0) };
    }
    CALLS.with(|asked| {
        asked.set(asked.get() + 1);
        asked.get()
    })
}
