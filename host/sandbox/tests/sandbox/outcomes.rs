//! Outcomes of commands, on warm and on fresh instances.

use std::sync::Arc;

use crate::common::component_builder::{ANSWER, ComponentBuilder};
use crate::common::{admitted, at, call, limits, reply, sandbox, transaction, words, writes};
use bytes::Bytes;
use outboard_sandbox::{
    Applier, Failure, KEY_BYTES_MAX, Limits, NodeFault, Outcome, Part, Sandbox, TransactionOutcome, VALUE_BYTES_MAX,
};
use outboard_store::{RangeIter, RecordIter, StoreError, Table, Transaction, View};
use outboard_wire::limits::ENTRY_WRITE_BYTES_MAX;

const TABLES: &str = r#"
    (import "outboard:engine/tables@0.1.0" "put" (func $put (param i32 i32 i32 i32 i32)))
    (import "outboard:engine/tables@0.1.0" "get" (func $get (param i32 i32 i32 i32)))
    (import "outboard:engine/tables@0.1.0" "delete" (func $delete (param i32 i32 i32) (result i32)))
    (import "outboard:engine/tables@0.1.0" "remove" (func $remove (param i32 i32 i32)))
    (import "outboard:engine/tables@0.1.0" "scan" (func $scan (param i32 i32 i32 i32 i32 i32 i32 i32 i32)))"#;
const OK: &str = "(call $ok (i32.const 64) (i32.const 5))";
const PUT: &str = "(call $put (i32.const 3) (i32.const 64) (i32.const 1) (i32.const 65) (i32.const 2))";

fn applier(sandbox: &Sandbox, builder: &ComponentBuilder) -> Applier {
    Applier::new(sandbox, admitted(sandbox, &builder.build()), 1)
}

fn with_apply(apply: &str) -> ComponentBuilder {
    ComponentBuilder { apply: apply.into(), imports: TABLES.into(), ..ComponentBuilder::default() }
}

/// The outcome of `apply` on a fresh instance. Asserts that it leaves no writes, unless it is a
/// reply.
fn outcome(apply: &str) -> Outcome {
    outcome_of(&with_apply(apply))
}

fn outcome_of(builder: &ComponentBuilder) -> Outcome {
    let sandbox = sandbox();
    let mut txn = transaction();
    let outcome = applier(&sandbox, builder).apply(&mut txn, at(1), &words("DO it")).expect("no fault of the node");
    if !matches!(outcome, Outcome::Reply(_)) {
        assert!(writes(&txn).is_empty(), "a failed command left writes");
    }
    outcome
}

#[test]
fn a_reply_leaves_the_writes_of_the_command_in_the_tables_of_the_generation() {
    let sandbox = sandbox();
    let mut applier = Applier::new(&sandbox, admitted(&sandbox, &with_apply(&format!("{PUT} {OK}")).build()), 5);
    let mut txn = transaction();
    assert_eq!(applier.apply(&mut txn, at(1), &words("DO")).unwrap(), reply("+OK\r\n"));
    assert_eq!(writes(&txn), [(Table::engine(5, 3).0, b"+".to_vec(), Some(b"OK".to_vec()))]);
}

#[test]
fn the_engine_receives_the_arguments_the_index_and_the_time_unchanged() {
    // Replies with the second argument, if the moment is that of index 7.
    let apply = "(if (i64.ne (local.get 0) (i64.const 7)) (then unreachable))
        (if (i64.ne (local.get 1) (i64.const 1700000000007)) (then unreachable))
        (if (i32.ne (local.get 4) (i32.const 3)) (then unreachable))
        (call $ok (i32.load offset=16 (local.get 3)) (i32.load offset=20 (local.get 3)))";
    let sandbox = sandbox();
    let mut applier = applier(&sandbox, &with_apply(apply));
    let command: [&[u8]; 3] = [b"DO", b"", b"+\xff\x00 any bytes\r\n"];
    let outcome = applier.apply(&mut transaction(), at(7), &command).unwrap();
    assert_eq!(outcome, Outcome::Reply(command[2].to_vec()));
}

#[test]
fn reads_see_the_writes_of_their_own_command_and_no_other_generation() {
    // Writes a value to table 3, reads it back, and replies with it.
    let apply = format!(
        "(call $put (i32.const 3) (i32.const 70) (i32.const 1) (i32.const 64) (i32.const 5))
         (call $get (i32.const 3) (i32.const 70) (i32.const 1) (i32.const {ANSWER}))
         (if (i32.ne (i32.load (i32.const {ANSWER})) (i32.const 1)) (then unreachable))
         (call $ok (i32.load offset=4 (i32.const {ANSWER})) (i32.load offset=8 (i32.const {ANSWER})))"
    );
    assert_eq!(outcome(&apply), reply("+OK\r\n"));
    let absent = format!(
        "(call $get (i32.const 3) (i32.const 70) (i32.const 1) (i32.const {ANSWER}))
         (if (i32.load8_u (i32.const {ANSWER})) (then unreachable)) {OK}"
    );
    let sandbox = sandbox();
    let mut txn = transaction();
    txn.put(Table::control(3), b"\0", Bytes::new()).unwrap();
    txn.put(Table::engine(2, 3), b"\0", Bytes::new()).unwrap();
    txn.commit_command();
    let mut applier = applier(&sandbox, &with_apply(&absent));
    assert_eq!(applier.apply(&mut txn, at(1), &words("DO")).unwrap(), reply("+OK\r\n"));
}

#[test]
fn a_rejection_is_given_word_for_word_and_leaves_nothing() {
    let text = "(data (i32.const 200) \"ERR no\")";
    let apply = format!("{PUT} (call $err (i32.const 200) (i32.const 6))");
    let builder = ComponentBuilder { fields: text.into(), ..with_apply(&apply) };
    assert_eq!(outcome_of(&builder), Outcome::Rejected("ERR no".into()));
}

#[test]
fn every_kind_of_engine_failure_rolls_back_the_writes() {
    let cases = [
        ("unreachable", Failure::Trapped),
        ("(drop (i32.load (i32.const -4))) (i32.const 16)", Failure::Trapped),
        ("(i32.div_u (i32.const 1) (i32.const 0))", Failure::Trapped),
        ("(call $deeper (i32.const 1))", Failure::Trapped),
        ("(loop (br 0)) unreachable", Failure::OutOfFuel),
        // A refused allocation is not a failure by itself. It depends on what the guest does then.
        (
            "(if (i32.eq (memory.grow (i32.const 1000)) (i32.const -1)) (then unreachable)) unreachable",
            Failure::OutOfMemory,
        ),
        // The address of the result is outside of the memory or misaligned, or the result has an
        // unknown tag.
        ("(i32.const 0x7fffffff)", Failure::Trapped),
        ("(i32.const 17)", Failure::Trapped),
        ("(i32.store8 (i32.const 16) (i32.const 9)) (i32.const 16)", Failure::Trapped),
        ("(call $ok (i32.const 100) (i32.const 0x7fffffff))", Failure::Trapped),
        // The reply is invalid.
        ("(call $ok (i32.const 64) (i32.const 0))", Failure::MalformedReply),
        ("(call $ok (i32.const 64) (i32.const 4))", Failure::MalformedReply),
        ("(call $ok (i32.const 64) (i32.const 6))", Failure::MalformedReply),
        // The rejection is empty, contains a line end, or is not valid text.
        ("(call $err (i32.const 64) (i32.const 0))", Failure::MalformedReply),
        ("(call $err (i32.const 64) (i32.const 5))", Failure::MalformedReply),
        ("(i32.store8 (i32.const 300) (i32.const 0xff)) (call $err (i32.const 300) (i32.const 1))", Failure::Trapped),
        ("(call $err (i32.const 70000) (i32.const 4097))", Failure::TooLarge(Part::Rejection)),
    ];
    let deeper = "(func $deeper (param i32) (result i32)
        (i32.add (i32.const 1) (call $deeper (i32.add (local.get 0) (i32.const 1)))))";
    for (apply, failure) in cases {
        let builder = ComponentBuilder { fields: deeper.into(), ..with_apply(&format!("{PUT} {apply}")) };
        assert_eq!(outcome_of(&builder), Outcome::Failed(failure), "{apply}");
    }
}

#[test]
fn keys_values_and_transactions_over_their_limits_are_failures() {
    let memory = "(memory (export \"memory\") 100)".to_owned();
    let put = |key: usize, value: usize| {
        let apply =
            format!("(call $put (i32.const 0) (i32.const 0) (i32.const {key}) (i32.const 0) (i32.const {value})) {OK}");
        outcome_of(&ComponentBuilder { memory: memory.clone(), ..with_apply(&apply) })
    };
    assert_eq!(put(KEY_BYTES_MAX, VALUE_BYTES_MAX), reply("+OK\r\n"));
    assert_eq!(put(KEY_BYTES_MAX + 1, 0), Outcome::Failed(Failure::TooLarge(Part::Key)));
    assert_eq!(put(1, VALUE_BYTES_MAX + 1), Outcome::Failed(Failure::TooLarge(Part::Value)));
    // This is more than can be copied from the guest at once.
    assert_eq!(put(1, 5 << 20), Outcome::Failed(Failure::TooLarge(Part::Replies)));
    // Writes a value of 1 MiB to one key after another.
    let many = |count: usize| {
        let apply = format!(
            "(loop (i32.store (i32.const 128) (local.get $n))
                (call $put (i32.const 0) (i32.const 128) (i32.const 4) (i32.const 0) (i32.const {VALUE_BYTES_MAX}))
                (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 1))) (i32.const {count})))) {OK}"
        );
        outcome_of(&ComponentBuilder { memory: memory.clone(), ..with_apply(&apply) })
    };
    let fitting = ENTRY_WRITE_BYTES_MAX / (VALUE_BYTES_MAX + 100);
    assert_eq!(many(fitting), reply("+OK\r\n"));
    assert_eq!(many(fitting + 1), Outcome::Failed(Failure::TooLarge(Part::Writes)));
}

#[test]
fn a_reply_at_the_limit_passes_and_one_over_it_does_not() {
    let max = limits().reply_bytes_max;
    let memory = "(memory (export \"memory\") 200)".to_owned();
    let fields = format!("(data (i32.const 131072) \"${}\\0d\\0a\")", max - 12);
    let blob = |bytes: usize| {
        let end = 131_072 + bytes - 2;
        let apply = format!(
            "(i32.store16 (i32.const {end}) (i32.const 0x0a0d)) (call $ok (i32.const 131072) (i32.const {bytes}))"
        );
        outcome_of(&ComponentBuilder { memory: memory.clone(), fields: fields.clone(), ..with_apply(&apply) })
    };
    assert_eq!(max - 12, 2_097_140, "the length has seven digits");
    assert!(matches!(blob(max), Outcome::Reply(reply) if reply.len() == max));
    assert_eq!(blob(max + 1), Outcome::Failed(Failure::TooLarge(Part::Replies)));
    assert_eq!(blob(5 << 20), Outcome::Failed(Failure::TooLarge(Part::Replies)));
}

#[test]
fn lookups_with_keys_over_the_limit_find_nothing() {
    let apply = format!(
        "(call $get (i32.const 0) (i32.const 0) (i32.const 70000) (i32.const {ANSWER}))
         (if (i32.load8_u (i32.const {ANSWER})) (then unreachable))
         (if (call $delete (i32.const 0) (i32.const 0) (i32.const 70000)) (then unreachable))
         (call $scan (i32.const 0) (i32.const 0) (i32.const 70000) (i32.const 1) (i32.const 0) (i32.const 70000)
            (i32.const -1) (i32.const 1) (i32.const {ANSWER}))
         (if (i32.load offset=4 (i32.const {ANSWER})) (then unreachable)) {OK}"
    );
    assert_eq!(outcome(&apply), reply("+OK\r\n"));
}

/// Counts the commands that this instance has run.
const COUNT: &str = "(global.set $runs (i32.add (global.get $runs) (i32.const 1)))";
const RUNS: &str = "(global $runs (mut i32) (i32.const 0))";

#[test]
fn a_command_that_fails_only_on_a_used_instance_succeeds_on_a_new_one() {
    let breaks = [
        "unreachable",
        "(loop (br 0))",
        "(drop (memory.grow (i32.const 70000)))",
        "(drop (memory.grow (i32.const 1000)))",
        "(call $put (i32.const 0) (i32.const 0) (i32.const 70000) (i32.const 0) (i32.const 0))",
        "(return (call $ok (i32.const 64) (i32.const 3)))",
    ];
    for broken in breaks {
        let apply = format!("{COUNT} {PUT} (if (i32.eq (global.get $runs) (i32.const 2)) (then {broken})) {OK}");
        let sandbox = sandbox();
        let mut applier = applier(&sandbox, &ComponentBuilder { fields: RUNS.into(), ..with_apply(&apply) });
        let mut txn = transaction();
        for n in 1..6 {
            assert_eq!(applier.apply(&mut txn, at(n), &words("DO")).unwrap(), reply("+OK\r\n"), "{broken} {n}");
            assert_eq!(writes(&txn).len(), 1);
            txn.commit_command();
        }
    }
}

#[test]
fn a_command_that_needs_more_fuel_than_a_warm_instance_gets_ends_the_same_warm_and_fresh() {
    let spin = |share: u64| {
        // Each round has seven instructions.
        let rounds = limits().apply_fuel / 7 * share / 100;
        format!(
            "(loop (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 1))) (i32.const {rounds}))))
             {OK}"
        )
    };
    for (share, expected) in
        [(10, reply("+OK\r\n")), (70, reply("+OK\r\n")), (120, Outcome::Failed(Failure::OutOfFuel))]
    {
        let sandbox = sandbox();
        let mut applier = applier(&sandbox, &with_apply(&spin(share)));
        for n in 1..4 {
            assert_eq!(applier.apply(&mut transaction(), at(n), &words("DO")).unwrap(), expected, "{share} {n}");
        }
    }
}

#[test]
fn host_calls_consume_fuel_for_the_bytes_that_they_copy() {
    // Reads a value of 1 MiB again and again, which takes few instructions but copies many bytes.
    let apply = format!(
        "(call $put (i32.const 0) (i32.const 64) (i32.const 1) (i32.const 0) (i32.const {VALUE_BYTES_MAX}))
         (loop (call $get (i32.const 0) (i32.const 64) (i32.const 1) (i32.const {ANSWER}))
            (global.set $next (i32.const 1100000))
            (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 1))) (i32.const 1000)))) {OK}"
    );
    let memory = "(memory (export \"memory\") 100)".to_owned();
    assert_eq!(outcome_of(&ComponentBuilder { memory, ..with_apply(&apply) }), Outcome::Failed(Failure::OutOfFuel));
}

/// Reports the key `+` as changed.
const CHANGED: &str = "(call $changed (i32.const 64) (i32.const 1))";

fn with_reports(apply: &str) -> ComponentBuilder {
    let import = r#"(import "outboard:engine/watch@0.1.0" "changed" (func $changed (param i32 i32)))"#;
    ComponentBuilder { imports: format!("{TABLES}{import}"), ..with_apply(apply) }
}

#[test]
fn changed_keys_are_reported_once() {
    let sandbox = sandbox();
    // This traps on a warm instance after it has reported the key.
    let apply = format!(
        "{CHANGED} (global.set $runs (i32.add (global.get $runs) (i32.const 1)))
         (if (i32.eq (global.get $runs) (i32.const 2)) (then unreachable)) {OK}"
    );
    let mut applier = applier(&sandbox, &ComponentBuilder { fields: RUNS.into(), ..with_reports(&apply) });
    for _ in 0..3 {
        let calls = [call("DO")];
        let TransactionOutcome::Done(done) = applier.transaction(&mut transaction(), &calls).unwrap() else {
            panic!("not done")
        };
        assert_eq!(done[0].changed.as_deref().expect("they are short"), ["+"]);
    }
    let query = ComponentBuilder { query: format!("{CHANGED} {OK}"), ..with_reports(OK) };
    let mut applier = Applier::new(&sandbox, admitted(&sandbox, &query.build()), 1);
    let refused = applier.apply(&mut transaction(), at(1), &words("ASK")).unwrap();
    assert_eq!(refused, Outcome::Failed(Failure::ReadOnly), "a read changes nothing");
}

#[test]
fn remove_is_recorded_as_a_write_even_if_the_key_does_not_exist() {
    let apply = format!("(call $remove (i32.const 3) (i32.const 64) (i32.const 1)) {OK}");
    let sandbox = sandbox();
    let mut applier = applier(&sandbox, &with_apply(&apply));
    let removed = [(Table::engine(1, 3).0, b"+".to_vec(), None)];
    for there in [false, true] {
        let mut txn = transaction();
        if there {
            txn.put(Table::engine(1, 3), b"+", Bytes::new()).unwrap();
            txn.commit_command();
        }
        assert_eq!(applier.apply(&mut txn, at(1), &words("DO")).unwrap(), reply("+OK\r\n"));
        assert_eq!(writes(&txn), removed);
    }
}

/// A client had found that a hundred of these scans in one transaction were too cheap.
#[test]
fn scans_consume_fuel_for_every_record_that_they_return_or_skip() {
    // Writes or removes 1,000 keys, then repeatedly searches for the first key after them.
    let scans = |removes: bool, rounds: usize| {
        let change = if removes {
            "(call $remove (i32.const 0) (i32.const 128) (i32.const 4))"
        } else {
            "(call $put (i32.const 0) (i32.const 128) (i32.const 4) (i32.const 0) (i32.const 0))"
        };
        let apply = format!(
            "(loop (i32.store (i32.const 128) (local.get $n)) {change}
                (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 1))) (i32.const 1000))))
             (loop (call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0)
                    (i32.const 1000) (i32.const 0) (i32.const {ANSWER}))
                (global.set $next (i32.const 32768))
                (br_if 0 (i32.lt_u (local.tee $h (i32.add (local.get $h) (i32.const 1))) (i32.const {rounds})))) {OK}"
        );
        outcome_of(&ComponentBuilder { memory: "(memory (export \"memory\") 100)".into(), ..with_apply(&apply) })
    };
    for removes in [false, true] {
        assert_eq!(scans(removes, 1), reply("+OK\r\n"));
        assert_eq!(scans(removes, 100), Outcome::Failed(Failure::OutOfFuel));
    }
}

#[test]
fn a_caching_engine_gets_a_new_instance_after_a_rejection_and_another_keeps_its_own() {
    // Rejects its second run, and replies with the number of runs of this instance.
    let apply = format!(
        "{COUNT} (if (i32.eq (global.get $runs) (i32.const 2)) (then (return (call $err (i32.const 65) (i32.const 2)))))
         (i32.store8 (i32.const 100) (i32.const 0x3a))
         (i32.store8 (i32.const 101) (i32.add (i32.const 0x30) (global.get $runs)))
         (i32.store16 (i32.const 102) (i32.const 0x0a0d)) (call $ok (i32.const 100) (i32.const 4))"
    );
    for (caches, third) in [(false, ":3\r\n"), (true, ":1\r\n")] {
        let sandbox = sandbox();
        let mut builder = ComponentBuilder { fields: RUNS.into(), ..with_apply(&apply) };
        builder.manifest.caches = caches;
        let mut applier = applier(&sandbox, &builder);
        let mut run = |n| applier.apply(&mut transaction(), at(n), &words("DO")).unwrap();
        assert_eq!((run(1), run(2), run(3)), (reply(":1\r\n"), Outcome::Rejected("OK".into()), reply(third)));
    }
}

#[test]
fn if_open_fails_every_command_fails_and_nothing_is_written() {
    let writes_in_open = [
        PUT,
        "(drop (call $delete (i32.const 0) (i32.const 0) (i32.const 1)))",
        "(call $remove (i32.const 0) (i32.const 0) (i32.const 1))",
    ];
    for open in ["unreachable", "(loop (br 0))"].into_iter().chain(writes_in_open) {
        let sandbox = outboard_test_engines::sandbox_with(Limits { open_fuel: 1_000_000, ..limits() });
        let mut applier =
            applier(&sandbox, &ComponentBuilder { open: open.into(), ..with_apply(&format!("{PUT} {OK}")) });
        let mut txn = transaction();
        for n in 1..4 {
            let outcome = applier.apply(&mut txn, at(n), &words("DO")).unwrap();
            assert_eq!(outcome, Outcome::Failed(Failure::Open), "{open}");
            assert!(writes(&txn).is_empty());
        }
    }
}

#[test]
fn open_reads_the_tables_at_the_index_of_the_first_command() {
    // Stores whether the key was found, and replies with that as a number.
    let open = format!(
        "(call $get (i32.const 0) (i32.const 64) (i32.const 1) (i32.const {ANSWER}))
         (global.set $runs (i32.load8_u (i32.const {ANSWER})))"
    );
    let apply = "(i32.store8 (i32.const 100) (i32.const 0x3a))
         (i32.store8 (i32.const 101) (i32.add (i32.const 0x30) (global.get $runs)))
         (i32.store16 (i32.const 102) (i32.const 0x0a0d)) (call $ok (i32.const 100) (i32.const 4))";
    let sandbox = sandbox();
    let mut applier = applier(&sandbox, &ComponentBuilder { open, fields: RUNS.into(), ..with_apply(apply) });
    let mut txn = transaction();
    txn.put(Table::engine(1, 0), b"+", Bytes::new()).unwrap();
    txn.commit_command();
    assert_eq!(applier.apply(&mut txn, at(1), &words("DO")).unwrap(), reply(":1\r\n"));
}

#[test]
fn texts_of_failures_never_change() {
    let all = [
        (Failure::Trapped, "ENGINE trapped"),
        (Failure::OutOfFuel, "ENGINE ran out of fuel"),
        (Failure::OutOfMemory, "ENGINE ran out of memory"),
        (Failure::TooLarge(Part::Writes), "ENGINE wrote a key, a value, a transaction or a reply over the limit"),
        (Failure::MalformedReply, "ENGINE gave a malformed reply"),
        (Failure::ReadOnly, "ENGINE tried to write where it may only read"),
        (Failure::Open, "ENGINE could not open"),
        (Failure::TimedOut, "ENGINE took too long to answer"),
    ];
    for (failure, text) in all {
        assert_eq!(failure.to_string(), text);
    }
}

/// Tables on a failing disk.
struct Failing;

impl View for Failing {
    fn get(&self, table: Table, _: &[u8]) -> Result<Option<Bytes>, StoreError> {
        // The places of the tables can be read.
        if table.number() == u32::MAX {
            return Ok(None);
        }
        Err(StoreError::Corrupt { what: "a test".into() })
    }
    fn scan(&self, _: Table, _: &[u8], _: Option<&[u8]>, _: usize, _: bool) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        Err(StoreError::Corrupt { what: "a test".into() })
    }
    fn applied(&self) -> u64 {
        0
    }
    fn range(self: Arc<Self>, _: Table, _: &[u8], _: Option<&[u8]>, _: bool) -> RangeIter {
        Box::new(std::iter::empty())
    }
    fn records_between(self: Arc<Self>, _: (Table, &[u8]), _: Table) -> RecordIter {
        Box::new(std::iter::empty())
    }
}

#[test]
fn a_disk_error_is_returned_to_the_node_and_never_becomes_an_outcome() {
    let calls = [
        format!("(call $get (i32.const 0) (i32.const 64) (i32.const 1) (i32.const {ANSWER}))"),
        "(drop (call $delete (i32.const 0) (i32.const 64) (i32.const 1)))".into(),
        format!(
            "(call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0)
                (i32.const 1) (i32.const 0) (i32.const {ANSWER}))"
        ),
    ];
    for call in calls {
        let sandbox = sandbox();
        // The second call of each kind runs on a warm instance.
        let apply = format!("{COUNT} {PUT} (if (i32.gt_u (local.get 4) (i32.const 1)) (then {call})) {OK}");
        let mut applier = applier(&sandbox, &ComponentBuilder { fields: RUNS.into(), ..with_apply(&apply) });
        let mut txn = Transaction::new(Arc::new(Failing));
        for _ in 0..2 {
            let fault = applier.apply(&mut txn, at(1), &words("DO it")).expect_err("the disk fails");
            assert!(matches!(fault, NodeFault::Store(_)), "{fault}");
            assert!(writes(&txn).is_empty(), "{call}");
            assert_eq!(applier.apply(&mut txn, at(1), &words("DO")).unwrap(), reply("+OK\r\n"));
            txn.commit_command();
        }
    }
}
