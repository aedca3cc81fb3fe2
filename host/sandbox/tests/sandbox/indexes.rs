//! Indexed tables: the number of their keys, and the listing in a stable order.

use crate::common;
use crate::common::{admitted, at, sandbox};
use outboard_sandbox::{Applier, Call, Outcome, Querier};
use outboard_store::{MemoryStore, Store, Transaction};
use outboard_wire::invocation::Invocation;
use std::collections::BTreeSet;

/// Runs a command and returns the lines of its reply.
fn lines(outcome: Outcome) -> Vec<String> {
    let Outcome::Reply(reply) = outcome else { panic!("{outcome:?}") };
    String::from_utf8(reply).expect("the reply is text").split("\r\n").map(str::to_owned).collect()
}

/// Lists all keys, in pages of this size. `run` executes a command.
fn listed(limit: &str, mut run: impl FnMut(&[&[u8]]) -> Outcome) -> Vec<String> {
    let mut keys = Vec::new();
    let mut position = "0".to_owned();
    loop {
        // The reply is an array of the next position and an array of keys.
        let reply = lines(run(&[b"TAGSFROM", position.as_bytes(), limit.as_bytes()]));
        keys.extend(reply[4..].iter().skip(1).step_by(2).filter(|key| !key.is_empty()).cloned());
        if reply[2].is_empty() {
            return keys;
        }
        position.clone_from(&reply[2]);
    }
}

#[test]
fn an_index_has_every_key_once_in_an_order_that_does_not_depend_on_other_keys() {
    let sandbox = sandbox();
    let component = admitted(&sandbox, outboard_test_engines::CHAOS);
    let mut applier = Applier::new(&sandbox, component.clone(), 1);
    let store = MemoryStore::new();
    let mut expected = BTreeSet::new();
    for batch in 0..20u64 {
        let mut txn = Transaction::new(store.view());
        for step in 0..50u64 {
            let index = batch * 50 + step + 1;
            let number = index.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 57;
            let key = format!("key:{number}");
            let removes = index % 3 == 0;
            let command: [&[u8]; 2] = [if removes { b"UNTAG" } else { b"TAG" }, key.as_bytes()];
            let outcome = applier.apply(&mut txn, at(index), &command).expect("no fault");
            txn.commit_command();
            if removes {
                let existed = expected.remove(&key);
                assert_eq!(lines(outcome)[0], format!(":{}", u8::from(existed)));
            } else {
                expected.insert(key);
            }
        }
        // The transaction sees its own writes on top of those of earlier batches.
        let count = applier.apply(&mut txn, at(1), &[b"TAGS"]).expect("no fault");
        assert_eq!(lines(count)[0], format!(":{}", expected.len()));
        let mut keys = listed("7", |command| applier.apply(&mut txn, at(1), command).expect("no fault"));
        keys.sort();
        assert!(keys.iter().eq(&expected), "{keys:?}");
        store.commit(txn.into_batch(batch + 1)).expect("memory");
    }
    let mut querier = Querier::new(&sandbox, component, 1);
    let view = store.view();
    let mut all = |limit| {
        listed(limit, |command| {
            querier.query(view.clone(), Call { at: at(1), command: Invocation::plain(command) }).expect("no fault")
        })
    };
    let order = all("1000");
    assert_eq!(order.len(), expected.len());
    assert_eq!(all("1"), order, "the order does not depend on the size of the pages");
}

/// The index adds a few bytes to a key, so keys of indexed tables have a lower limit.
#[test]
fn a_key_that_does_not_fit_into_the_index_is_refused() {
    let key = [b'k'; outboard_sandbox::INDEXED_KEY_BYTES_MAX + 1];
    let sandbox = sandbox();
    let mut applier = Applier::new(&sandbox, admitted(&sandbox, outboard_test_engines::CHAOS), 1);
    let mut txn = common::transaction();
    let too_long = applier.apply(&mut txn, at(1), &[b"TAG", &key]).expect("no fault");
    assert!(matches!(too_long, Outcome::Failed(_)), "{too_long:?}");
    let longest = applier.apply(&mut txn, at(2), &[b"TAG", &key[1..]]).expect("no fault");
    assert_eq!(longest, common::reply("+OK\r\n"));
}
