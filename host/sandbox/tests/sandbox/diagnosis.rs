//! Every failure has a reason and a backtrace, and neither affects an outcome.

use crate::common::component_builder::ComponentBuilder;
use crate::common::{admitted, at, call, limits, sandbox, transaction, words, writes};
use outboard_sandbox::{Applier, Diagnosis, Failure, Limits, Outcome, Querier, Sandbox};
use outboard_store::{MemoryStore, Store};
use outboard_test_engines::{CHAOS, sandbox_with};
use outboard_wire::engine_log::LogRequest;

/// The native tests of `chaos` expect the same reasons.
const MISTAKES: &str = include_str!("../../../../tests/engines/chaos/tests/mistakes.list");

fn applier(sandbox: &Sandbox, engine: &[u8]) -> Applier {
    Applier::new(sandbox, admitted(sandbox, engine), 1)
}

fn diagnosis(applier: &mut Applier, line: &str) -> Diagnosis {
    let mut txn = transaction();
    let outcome = applier.apply(&mut txn, at(1), &words(line)).expect("no fault");
    let diagnosis = applier.diagnosis().unwrap_or_else(|| panic!("{line}: {outcome:?}"));
    assert_eq!((outcome, writes(&txn)), (Outcome::Failed(diagnosis.failure), vec![]), "{line}");
    diagnosis.clone()
}

fn functions(diagnosis: &Diagnosis) -> Vec<&str> {
    diagnosis.frames.iter().map(|frame| frame.function.as_str()).collect()
}

#[test]
fn a_wrong_call_of_the_host_has_its_reason_and_its_function_even_if_it_was_queued() {
    let mut applier = applier(&sandbox(), CHAOS);
    for line in MISTAKES.lines() {
        let (kind, reason) = line.split_once(": ").expect("a kind and its reason");
        let found = diagnosis(&mut applier, &format!("MISTAKE {kind} secret"));
        assert_eq!(found.reason, reason);
        assert_eq!(found.backtrace(), ["at chaos::mistakes::make", "at chaos::mistakes::mistake"], "{kind}");
    }
}

#[test]
fn a_node_does_not_repeat_much_work_for_a_backtrace_and_says_that_the_place_is_unknown() {
    let line = format!("CALLS {}remove missing 0", "put key 1 get key 0 ".repeat(1_000));
    let found = diagnosis(&mut applier(&sandbox(), CHAOS), &line);
    assert!(found.is_late && found.reason.starts_with("`remove`"), "{found:?}");
    assert!(found.backtrace().last().is_some_and(|line| line.contains("queued")), "{found:?}");

    let found = diagnosis(&mut applier(&sandbox().for_author(None), CHAOS), &line);
    assert_eq!(found.backtrace(), ["at chaos::calls::calls"]);
}

#[test]
fn a_node_replays_only_a_few_failures_in_each_second() {
    let mut applier = applier(&sandbox(), CHAOS);
    for first in [0, 1_000] {
        let is_replayed = |index: &u64| {
            applier.apply(&mut transaction(), at(*index), &words("MISTAKE remove a")).expect("no fault");
            !applier.diagnosis().expect("it fails").is_late
        };
        assert_eq!((first..first + 100).filter(is_replayed).count(), 20);
    }
}

#[test]
fn a_failure_of_the_engine_s_own_code_has_its_reason_and_its_function() {
    let mut applier = applier(&sandbox_with(Limits { apply_fuel: 100_000_000, ..limits() }), CHAOS);
    for (line, reason, function) in [
        ("MISTAKE index secret", "it panicked", Some("chaos::mistakes::make")),
        ("WORK 99999999999 0", "out of fuel", Some("chaos::mistakes::compute")),
        ("RECURSE key", "stack", Some("chaos::misbehaviour::recurse")),
        ("EAT key", "more than 32 MiB of memory", Some("eat")),
        ("WRITEMANY 100 1000000", "a command that writes 34", Some("chaos::writemany")),
        ("GARBAGE key two", "one value of RESP3", None),
        ("HUGE key 2097150", "a reply of 2097162 bytes; the limit is 2097152", None),
    ] {
        let found = diagnosis(&mut applier, line);
        assert!(found.reason.contains(reason), "{line}: {found:?}");
        let innermost = functions(&found).first().copied();
        assert_eq!(
            innermost.zip(function).map(|(found, wanted)| found.ends_with(wanted)),
            function.map(|_| true),
            "{found:?}"
        );
        assert!(found.backtrace().len() <= 2, "{line}: {:?}", found.backtrace());
    }
}

#[test]
fn only_a_stack_overflow_is_called_a_recursion() {
    let sandbox = sandbox();
    for (apply, reason) in [
        ("unreachable", "aborted without a message"),
        ("(drop (i32.load (i32.const -4))) (i32.const 16)", "outside of its memory"),
        ("(i32.div_u (i32.const 1) (i32.const 0))", "a division by zero"),
        ("(i32.trunc_f32_u (f32.const nan))", "invalid conversion"),
        ("(call $deeper (i32.const 1))", "a recursion is too deep"),
        ("(i32.store8 (i32.const 16) (i32.const 9)) (i32.const 16)", "invalid data"),
    ] {
        let fields = "(func $deeper (param i32) (result i32) (i32.add (call $deeper (local.get 0)) (i32.const 1)))";
        let hand = ComponentBuilder { apply: apply.into(), fields: fields.into(), ..ComponentBuilder::default() };
        let found = diagnosis(&mut applier(&sandbox, &hand.build()), "DO");
        assert_eq!(found.failure, Failure::Trapped);
        assert!(found.reason.contains(reason), "{apply}: {found:?}");
        assert_eq!(found.reason.contains("recursion"), apply.contains("deeper"), "{apply}: {found:?}");
    }
}

#[test]
fn the_engine_s_log_has_one_message_for_each_failure_of_a_write_a_read_or_open() {
    let sandbox = sandbox();
    let log = sandbox.engine_log();
    let mut chaos = applier(&sandbox, CHAOS);
    for (index, line) in (1..).zip(["SET a b", "MISTAKE event secret", "MISTAKE index secret"]) {
        chaos.apply(&mut transaction(), at(index), &words(line)).expect("no fault");
        log.add_entry([chaos.take_messages()].into_iter().filter(|_| index > 1));
    }
    let mut querier = Querier::new(&sandbox, chaos.component().clone(), 1);
    querier.query(MemoryStore::new().view(), call("WRITEQ a b")).expect("no fault");
    log.add_read(querier.take_messages());
    let hand = ComponentBuilder { open: "unreachable".into(), ..ComponentBuilder::default() };
    applier(&sandbox, &hand.build()).open_now(&mut transaction()).expect("no fault").expect_err("it traps");

    let page = log.page(&LogRequest::default(), (1, String::new()), 0);
    let ([(_, event), (_, panic)], [read, open]) = (&page.writes[..], &page.others[..]) else { panic!("{page:?}") };
    let backtrace = "\nat chaos::mistakes::make\nat chaos::mistakes::mistake";
    assert_eq!(event.text, format!("ENGINE trapped: an event name of 65 bytes; the limit is 64{backtrace}"));
    assert!(panic.text.starts_with("panicked at ") && panic.text.ends_with(&format!("is 100{backtrace}")), "{panic:?}");
    assert!(read.text.contains("declared as a write") && read.text.contains("\nat chaos::"), "{read:?}");
    assert!(open.text.starts_with("ENGINE trapped: it aborted"), "{open:?}");
}

#[test]
fn outcomes_writes_fuel_and_replicated_texts_do_not_depend_on_the_names_of_functions() {
    let mut nameless = CHAOS.to_vec();
    for at in (0..CHAOS.len()).filter(|at| CHAOS[*at..].starts_with(b"\x04name\x01")) {
        nameless[at + 1] = b'g';
    }
    let kinds = MISTAKES.lines().filter_map(|line| line.split(':').next()).chain(["index"]);
    let lines: Vec<String> = kinds.flat_map(|kind| [format!("MISTAKE {kind} a"), format!("SET {kind} b")]).collect();
    let history = |sandbox: Sandbox, engine: &[u8]| {
        let mut applier = applier(&sandbox, engine);
        let mut txn = transaction();
        let mut history = Vec::new();
        for line in &lines {
            let outcome = applier.apply(&mut txn, at(1), &words(line)).expect("no fault");
            let text = if let Outcome::Failed(failure) = outcome { applier.describe(failure) } else { String::new() };
            assert!(!text.contains("chaos::") && !text.contains("the limit is"), "{text}");
            history.push((outcome, text, writes(&txn), applier.fuel_spent()));
            txn.commit_command();
        }
        history
    };
    let usual = history(sandbox(), CHAOS);
    assert_eq!(history(sandbox(), &nameless), usual);
    assert_eq!(history(sandbox().for_author(None), CHAOS), usual);

    let found = diagnosis(&mut applier(&sandbox(), &nameless), "MISTAKE event a");
    assert!(found.lacks_names && found.frames.is_empty(), "{found:?}");
}
