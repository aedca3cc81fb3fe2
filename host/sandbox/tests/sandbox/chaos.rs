//! The engine `chaos`, which misbehaves on command. Every misbehaviour has the same outcome on a
//! warm and on a fresh instance, leaves no writes, and does not affect the next command.

use std::sync::Arc;
use std::time::Duration;

use crate::common::{admitted, at, call, limits, reply, transaction, words, writes};
use outboard_sandbox::{Applier, Component, Failure, Limits, Outcome, Part, Querier, Sandbox};
use outboard_store::{MemoryStore, Store, Transaction};

fn chaos() -> (Sandbox, Arc<Component>) {
    let limits = Limits { apply_fuel: 100_000_000, query_timeout: Duration::from_millis(100), ..limits() };
    let sandbox = outboard_test_engines::sandbox_with(limits);
    let component = admitted(&sandbox, outboard_test_engines::CHAOS);
    (sandbox, component)
}

/// Every kind of misbehaviour and its outcome. `key` is a key that the command writes first.
fn misbehaviours() -> Vec<(&'static str, Outcome)> {
    use Failure::{MalformedReply, OutOfFuel, OutOfMemory, TooLarge, Trapped};
    vec![
        ("TRAP key", Outcome::Failed(Trapped)),
        ("SPIN key", Outcome::Failed(OutOfFuel)),
        ("RECURSE key", Outcome::Failed(Trapped)),
        ("EAT key", Outcome::Failed(OutOfMemory)),
        ("GARBAGE key text", Outcome::Failed(MalformedReply)),
        ("GARBAGE key empty", Outcome::Failed(MalformedReply)),
        ("GARBAGE key cut", Outcome::Failed(MalformedReply)),
        ("GARBAGE key two", Outcome::Failed(MalformedReply)),
        ("GARBAGE key deep", Outcome::Failed(MalformedReply)),
        ("GARBAGE key lie", Outcome::Failed(MalformedReply)),
        ("HUGE key 2100000", Outcome::Failed(TooLarge(Part::Replies))),
        ("HUGE key 5000000", Outcome::Failed(TooLarge(Part::Replies))),
        ("BIGKEY 65537", Outcome::Failed(TooLarge(Part::Key))),
        ("BIGVALUE key 1048833", Outcome::Failed(TooLarge(Part::Value))),
        ("WRITEMANY 100 1000000", Outcome::Failed(TooLarge(Part::Writes))),
        ("REJECT key ERR", Outcome::Rejected("ERR".into())),
        ("LOGSPAM key 2000000000 5000", Outcome::Failed(OutOfFuel)),
    ]
}

#[test]
fn every_misbehaviour_has_the_same_outcome_on_warm_and_fresh_instances_and_leaves_no_writes() {
    let (sandbox, component) = chaos();
    for (line, expected) in misbehaviours() {
        let command = words(line);
        let mut fresh = Applier::new(&sandbox, component.clone(), 1);
        let mut warm = Applier::new(&sandbox, component.clone(), 1);
        let mut txn = transaction();
        for n in 1..4 {
            assert_eq!(warm.apply(&mut txn, at(n), &words("SET before it")).unwrap(), reply("+OK\r\n"));
            txn.commit_command();
        }
        let kept = txn.batch_bytes();
        for applier in [&mut fresh, &mut warm] {
            for n in 4..6 {
                assert_eq!(applier.apply(&mut txn, at(n), &command).unwrap(), expected, "{line}");
                assert!(writes(&txn).is_empty(), "{line} left writes");
            }
        }
        assert_eq!(txn.batch_bytes(), kept);
        // The same command has the same result, whatever happened on these instances before.
        let mut results = Vec::new();
        for applier in [&mut fresh, &mut warm] {
            assert_eq!(applier.apply(&mut txn, at(6), &words("SET after it")).unwrap(), reply("+OK\r\n"), "{line}");
            results.push(writes(&txn));
            txn.rollback_command();
        }
        assert!(results[0] == results[1] && !results[0].is_empty(), "{line}");
    }
}

#[test]
fn a_misbehaving_query_fails_and_the_next_query_runs() {
    let (sandbox, component) = chaos();
    let mut applier = Applier::new(&sandbox, component.clone(), 1);
    let mut querier = Querier::new(&sandbox, component, 1);
    let store = MemoryStore::new();
    let mut txn = Transaction::new(store.view());
    applier.apply(&mut txn, at(1), &words("SET key value")).unwrap();
    txn.commit_command();
    store.commit(txn.into_batch(1)).unwrap();
    let cases = [
        ("TRAPQ", Failure::Trapped),
        ("SPINQ", Failure::TimedOut),
        ("RECURSEQ", Failure::Trapped),
        ("EATQ", Failure::OutOfMemory),
        ("GARBAGEQ deep", Failure::MalformedReply),
        ("GARBAGEQ lie", Failure::MalformedReply),
        ("HUGEQ 3000000", Failure::TooLarge(Part::Replies)),
        ("WRITEQ key other", Failure::ReadOnly),
    ];
    for (line, failure) in cases {
        let outcome = querier.query(store.view(), call(line)).unwrap();
        assert_eq!(outcome, Outcome::Failed(failure), "{line}");
        let outcome = querier.query(store.view(), call("GET key")).unwrap();
        assert_eq!(outcome, reply("$5\r\nvalue\r\n"), "after {line}");
    }
}

#[test]
fn a_failure_is_described_with_the_message_of_a_panic() {
    let (sandbox, component) = chaos();
    let mut applier = Applier::new(&sandbox, component.clone(), 1);
    let expected = [
        ("TRAP key", ": chaos was asked to trap)"),
        ("RECURSE key", "ENGINE trapped"),
        ("GARBAGE key text", "ENGINE gave a malformed reply"),
    ];
    for (line, end) in expected {
        let outcome = applier.apply(&mut transaction(), at(1), &words(line)).unwrap();
        let Outcome::Failed(failure) = outcome else { panic!("{line}: {outcome:?}") };
        let description = applier.describe(failure);
        assert!(description.starts_with(&failure.to_string()) && description.ends_with(end), "{line}: {description}");
    }
    let mut querier = Querier::new(&sandbox, component, 1);
    querier.query(MemoryStore::new().view(), call("TRAPQ")).unwrap();
    assert!(querier.describe(Failure::Trapped).ends_with(": chaos was asked to trap)"));
}
