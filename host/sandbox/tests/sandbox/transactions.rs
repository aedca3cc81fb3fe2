//! Transactions: several commands that run atomically.

use crate::common::component_builder::{ANSWER, ComponentBuilder};
use crate::common::{admitted, at, limits, reply, sandbox, transaction, words, writes};
use outboard_sandbox::{Applier, Call, Failure, Limits, Part, Sandbox, TransactionOutcome};
use outboard_store::Transaction;
use outboard_wire::invocation::Invocation;
use outboard_wire::limits::ENTRY_REPLY_BYTES_MAX;

const TABLES: &str = r#"
    (import "outboard:engine/tables@0.1.0" "put" (func $put (param i32 i32 i32 i32 i32)))
    (import "outboard:engine/tables@0.1.0" "get" (func $get (param i32 i32 i32 i32)))"#;
const PUT: &str = "(call $put (i32.const 3) (i32.const 64) (i32.const 1) (i32.const 65) (i32.const 2))";
/// Counts the commands that this instance has run.
const COUNT: &str = "(global.set $runs (i32.add (global.get $runs) (i32.const 1)))";
const RUNS: &str = "(global $runs (mut i32) (i32.const 0))";

/// Looks up the key that [`PUT`] writes.
fn look() -> String {
    format!(
        "(call $get (i32.const 3) (i32.const 64) (i32.const 1) (i32.const {ANSWER})) (i32.load8_u (i32.const {ANSWER}))"
    )
}

/// Replies with one digit.
fn digit(value: &str) -> String {
    format!(
        "(i32.store8 (i32.const 101) (i32.add (i32.const 0x30) {value})) (i32.store8 (i32.const 100) (i32.const 0x3a))
         (i32.store16 (i32.const 102) (i32.const 0x0a0d)) (call $ok (i32.const 100) (i32.const 4))"
    )
}

fn applier(sandbox: &Sandbox, builder: ComponentBuilder) -> Applier {
    let builder = ComponentBuilder { imports: TABLES.into(), fields: RUNS.into(), ..builder };
    Applier::new(sandbox, admitted(sandbox, &builder.build()), 1)
}

/// Runs these commands as one transaction.
fn run(applier: &mut Applier, txn: &mut Transaction, lines: &[&str]) -> TransactionOutcome {
    let commands: Vec<Vec<&[u8]>> = lines.iter().map(|line| words(line)).collect();
    let calls: Vec<Call<'_>> =
        commands.iter().map(|command| Call { at: at(1), command: Invocation::plain(command) }).collect();
    applier.transaction(txn, &calls).expect("no fault of the node")
}

/// The replies of a successful transaction.
fn replies(outcome: TransactionOutcome) -> Vec<String> {
    let TransactionOutcome::Done(done) = outcome else { panic!("not done: {outcome:?}") };
    done.into_iter().map(|done| String::from_utf8(done.reply).expect("text")).collect()
}

#[test]
fn a_transaction_that_breaks_on_a_warm_instance_runs_again_from_its_beginning() {
    let sandbox = sandbox();
    // The fourth run of an instance traps after it has written.
    let breaks = "(if (i32.eq (global.get $runs) (i32.const 4)) (then unreachable))";
    let apply = format!("{COUNT} (local.set $h {}) {PUT} {breaks} {}", look(), digit("(local.get $h)"));
    let mut applier = applier(&sandbox, ComponentBuilder { apply, ..ComponentBuilder::default() });
    for _ in 0..2 {
        assert_eq!(applier.apply(&mut transaction(), at(1), &words("DO")).unwrap(), reply(":0\r\n"));
    }
    let mut txn = transaction();
    assert_eq!(replies(run(&mut applier, &mut txn, &["DO", "DO", "DO"])), [":0\r\n", ":1\r\n", ":1\r\n"]);
    assert_eq!(writes(&txn).len(), 1);
    txn.rollback_command();
    assert_eq!(run(&mut applier, &mut txn, &["DO"; 4]), TransactionOutcome::Failed(3, Failure::Trapped));
    assert!(writes(&txn).is_empty(), "the writes of the commands before it are discarded too");
}

#[test]
fn a_read_in_a_transaction_sees_the_writes_before_it_and_can_t_write() {
    let sandbox = sandbox();
    let query = format!(
        "(if (i32.gt_u (local.get 4) (i32.const 1)) (then {PUT})) (local.set $h {}) {}",
        look(),
        digit("(local.get $h)")
    );
    let apply = format!("{PUT} {}", digit("(i32.const 7)"));
    let mut applier = applier(&sandbox, ComponentBuilder { apply, query, ..ComponentBuilder::default() });
    let mut txn = transaction();
    let outcome = run(&mut applier, &mut txn, &["ASK", "DO", "ASK"]);
    let TransactionOutcome::Done(done) = &outcome else { panic!("not done: {outcome:?}") };
    assert_eq!(done.iter().map(|done| done.wrote).collect::<Vec<_>>(), [false, true, false]);
    assert_eq!(replies(outcome), [":0\r\n", ":7\r\n", ":1\r\n"]);
    txn.rollback_command();
    assert_eq!(run(&mut applier, &mut txn, &["DO", "ASK it"]), TransactionOutcome::Failed(1, Failure::ReadOnly));
    assert!(writes(&txn).is_empty());
}

#[test]
fn all_commands_of_a_transaction_share_one_budget_of_fuel_on_a_warm_instance_and_on_a_fresh_one() {
    let sandbox = sandbox();
    // Each round has seven instructions; in total, this is 40 % of the fuel.
    let rounds = limits().apply_fuel / 7 * 2 / 5;
    let spin = format!(
        "(loop (br_if 0 (i32.lt_u (local.tee $n (i32.add (local.get $n) (i32.const 1))) (i32.const {rounds}))))
         (call $ok (i32.const 64) (i32.const 5))"
    );
    for (apply, query) in [(spin.clone(), String::new()), (String::new(), spin)] {
        let or_ok = |body: String| if body.is_empty() { ComponentBuilder::default().apply } else { body };
        let line = if query.is_empty() { "DO" } else { "ASK" };
        let builder = ComponentBuilder { apply: or_ok(apply), query: or_ok(query), ..ComponentBuilder::default() };
        let mut applier = applier(&sandbox, builder);
        for _ in 0..2 {
            let txn = &mut transaction();
            assert_eq!(run(&mut applier, txn, &[line; 3]), TransactionOutcome::Failed(2, Failure::OutOfFuel));
            assert_eq!(replies(run(&mut applier, txn, &[line; 2])), ["+OK\r\n"; 2]);
        }
    }
}

#[test]
fn what_a_transaction_writes_and_answers_together_is_bounded() {
    let sandbox = outboard_test_engines::sandbox_with(Limits { apply_fuel: 1 << 40, ..limits() });
    // Writes 1 MiB to the key in the argument, and replies with the same data.
    let megabyte: usize = 1 << 20;
    let apply = format!(
        "(call $put (i32.const 3) (i32.load offset=8 (local.get 3)) (i32.load offset=12 (local.get 3))
            (i32.const 131072) (i32.const {megabyte}))
         (i32.store16 (i32.const {}) (i32.const 0x0a0d)) (call $ok (i32.const 131072) (i32.const {megabyte}))",
        131_072 + megabyte - 2,
    );
    let fields = format!("{RUNS} (data (i32.const 131072) \"${}\\0d\\0a\")", megabyte - 12);
    let memory = "(memory (export \"memory\") 40)".to_owned();
    let builder = ComponentBuilder { apply, memory, fields, imports: TABLES.into(), ..ComponentBuilder::default() };
    let mut applier = Applier::new(&sandbox, admitted(&sandbox, &builder.build()), 1);
    let mut txn = transaction();
    let fitting = ENTRY_REPLY_BYTES_MAX / megabyte;
    let lines: Vec<String> = (0..=fitting).map(|n| format!("DO {n}")).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    assert_eq!(replies(run(&mut applier, &mut txn, &lines[..fitting])).len(), fitting);
    txn.rollback_command();
    assert_eq!(
        run(&mut applier, &mut txn, &lines),
        TransactionOutcome::Failed(fitting, Failure::TooLarge(Part::Replies))
    );
    assert!(writes(&txn).is_empty());
}

#[test]
fn after_a_rejection_in_a_transaction_a_caching_engine_gets_a_new_instance_and_another_keeps_its_own() {
    let reject = "(if (i32.gt_u (local.get 4) (i32.const 1)) (then (return (call $err (i32.const 65) (i32.const 2)))))";
    for (caches, then) in [(false, ":3\r\n"), (true, ":1\r\n")] {
        let sandbox = sandbox();
        let mut builder = ComponentBuilder {
            apply: format!("{COUNT} {reject} {}", digit("(global.get $runs)")),
            ..ComponentBuilder::default()
        };
        builder.manifest.caches = caches;
        let mut applier = applier(&sandbox, builder);
        let mut txn = transaction();
        assert_eq!(run(&mut applier, &mut txn, &["DO", "DO it"]), TransactionOutcome::Rejected(1, "OK".into()));
        assert_eq!(applier.apply(&mut txn, at(3), &words("DO")).unwrap(), reply(then));
    }
}

#[test]
fn an_instance_that_has_grown_large_is_replaced_unless_it_keeps_caches() {
    // With an argument, the command allocates 20 MiB.
    let grow = "(if (i32.gt_u (local.get 4) (i32.const 1)) (then (drop (memory.grow (i32.const 320)))))";
    for (caches, then) in [(false, ":1\r\n"), (true, ":3\r\n")] {
        let sandbox = sandbox();
        let mut builder = ComponentBuilder {
            apply: format!("{COUNT} {grow} {}", digit("(global.get $runs)")),
            ..ComponentBuilder::default()
        };
        builder.manifest.caches = caches;
        let mut applier = applier(&sandbox, builder);
        let mut run = |line| applier.apply(&mut transaction(), at(1), &words(line)).unwrap();
        assert_eq!((run("DO"), run("DO it"), run("DO")), (reply(":1\r\n"), reply(":2\r\n"), reply(then)));
    }
}
