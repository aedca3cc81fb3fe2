//! Checks that the engine `kv` keeps within the limits of an entry, and gets no command with key
//! patterns.

use crate::common::{admitted, at, reply};
use outboard_sandbox::{Applier, Call, TransactionOutcome};
use outboard_store::{MemoryStore, Store, Transaction};
use outboard_wire::invocation::Invocation;

/// The maximum number of keys that FLUSHALL removes (`engines/kv-commands/src/keyspace.rs`).
const FLUSHED_KEYS_MAX: usize = 15_000;

#[test]
fn the_largest_flush_fits_into_an_entry() {
    let sandbox = outboard_test_engines::sandbox();
    let kv = admitted(&sandbox, outboard_embedded::KV);
    let mut applier = Applier::new(&sandbox, kv, 1);
    let store = MemoryStore::new();
    let mut index = 0;
    let mut run = |words: &[&[u8]]| {
        index += 1;
        let mut txn = Transaction::new(store.view());
        let outcome = applier.apply(&mut txn, at(index), words).expect("no fault");
        txn.commit_command();
        store.commit(txn.into_batch(index)).expect("memory takes it");
        outcome
    };
    for key in 0..FLUSHED_KEYS_MAX {
        // All names together have 8 MiB, which is the other limit.
        run(&[b"SET", format!("{key:0540}").as_bytes(), b"v", b"EX", b"1000"]);
    }
    assert_eq!(run(&[b"FLUSHALL"]), reply("+OK\r\n"));
}

#[test]
fn a_command_with_key_patterns_is_rejected_because_the_engine_would_ignore_them() {
    let sandbox = outboard_test_engines::sandbox();
    let mut applier = Applier::new(&sandbox, admitted(&sandbox, outboard_embedded::KV), 1);
    let mut txn = Transaction::new(MemoryStore::new().view());
    let command: Invocation<'_> = Invocation::decode(&[b"\0\0\0~a:*", b"FLUSHALL"]);
    let outcome = applier.transaction(&mut txn, &[Call { at: at(1), command }]).expect("no fault");
    assert!(matches!(outcome, TransactionOutcome::Rejected(_, error) if error.contains("does not check key patterns")));
}
