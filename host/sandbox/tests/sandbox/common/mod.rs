//! Shared helpers of the tests: sandboxes, tables and hand-written components.
#![allow(dead_code, unreachable_pub, reason = "two test programs share this module, and each uses a part")]

pub mod component_builder;

use outboard_wire::invocation::Invocation;
use std::sync::Arc;

use outboard_sandbox::{Call, Component, Limits, Moment, Outcome, Sandbox};
use outboard_store::{MemoryStore, Store, Transaction};

/// Limits that tests can reach quickly.
pub fn limits() -> Limits {
    Limits { apply_fuel: 20_000_000, memory_bytes_max: 32 << 20, reply_bytes_max: 2 << 20, ..Limits::default() }
}

pub fn sandbox() -> Sandbox {
    outboard_test_engines::sandbox_with(limits())
}

pub fn admitted(sandbox: &Sandbox, bytes: &[u8]) -> Arc<Component> {
    outboard_test_engines::admit(sandbox, bytes).unwrap_or_else(|refusal| panic!("{refusal}"))
}

pub fn at(index: u64) -> Moment {
    Moment { index, time_ms: 1_700_000_000_000 + index, seed: index.wrapping_mul(0x9E37_79B9_7F4A_7C15) }
}

pub fn words(line: &str) -> Vec<&[u8]> {
    line.split(' ').map(str::as_bytes).collect()
}

/// Such a line as a command in the default context, at the first index.
pub fn call(line: &str) -> Call<'_> {
    Call { at: at(1), command: Invocation::plain(words(line).leak()) }
}

/// A transaction on empty tables in memory.
pub fn transaction() -> Transaction {
    Transaction::new(MemoryStore::new().view())
}

/// A table, a key, and a value or a deletion.
pub type Write = (u64, Vec<u8>, Option<Vec<u8>>);

/// All writes of a command, for comparison.
pub fn writes(txn: &Transaction) -> Vec<Write> {
    txn.command_writes().map(|(table, key, value)| (table.0, key.to_vec(), value.map(<[u8]>::to_vec))).collect()
}

pub fn reply(text: &str) -> Outcome {
    Outcome::Reply(text.as_bytes().to_vec())
}
