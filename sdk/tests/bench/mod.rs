//! Scripts, limits and random tests, natively. The tests of `outboard engine test` run the same
//! scripts on the component.

#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod desk;

use std::panic::{AssertUnwindSafe, catch_unwind};

use desk::ENGINE;
use outboard_sdk::testing::{RandomTest, Step, TestEngine, continue_script, run_script, run_scripts};

/// The message with which a test fails.
fn failure<T>(test: impl FnOnce() -> T) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).err().expect("the test fails");
    *panic.downcast().expect("its message is formatted")
}

#[track_caller]
fn assert_fails(script: &str, text: &str) {
    let message = failure(|| run_script(&ENGINE, script));
    assert!(message.contains(text), "{message}");
}

#[test]
fn the_scripts_pass() {
    run_scripts(&ENGINE, "tests/bench/scripts");
}

#[test]
fn the_script_of_the_readme_passes() {
    let (_, rest) = include_str!("../../../host/docs/engines/testing.md")
        .split_once("```text\n# tests/tickets.txt")
        .expect("the example");
    let engine = run_script(&ENGINE, &format!("#{}", rest.split("```").next().expect("its end")));
    assert_eq!(engine.now_ms() - TestEngine::new(&ENGINE).now_ms(), 500);
}

#[test]
fn a_panic_has_its_message_and_its_line() {
    let line = 1 + include_str!("desk.rs").lines().position(|line| line.contains("/ parts")).expect("a division");
    for message in
        [failure(|| run_script(&ENGINE, "DIVIDE a 0 => OK")), failure(|| TestEngine::new(&ENGINE).run("DIVIDE a 0"))]
    {
        assert!(message.contains(&format!("desk.rs:{line}:")) && message.contains("divide by zero"), "{message}");
    }
}

#[test]
fn a_command_without_enough_fuel_for_its_tables_fails() {
    assert_fails("FILL 80000 => OK", "`outboard engine test` shows all fuel");
}

#[test]
fn long_keys_and_arguments_are_rejected_as_by_a_node() {
    let mut engine = TestEngine::new(&ENGINE);
    let mut left = |bytes| engine.call(&[b"LEFT".to_vec(), vec![0; bytes]]);
    assert_eq!(left(65_527), Ok(b":0\r\n".to_vec()));
    assert_eq!(left(65_528), Err("ERR a key is longer than 65527 bytes".to_owned()));
    assert_eq!(left((1 << 20) + 1), Err("ERR a value is longer than 1048576 bytes".to_owned()));
}

#[test]
fn mistakes_in_a_script_name_their_line() {
    assert_fails("\n.slep 5", "line 2: .slep 5\n  the line has no =>");
    assert_fails(".sleep 5s", "line 1: .sleep 5s\n  .sleep needs a whole number");
    assert_fails(".sleep 18446744073709551615", "the clock can't advance");
    assert_fails("LEFT \"a => 1", "a closing quote is missing");
    assert_fails("@ana TAKE a 0 => (waits)\n@ana LEFT a => 0", "line 2: @ana LEFT a\n  @ana still waits");
    assert_fails(".repeat 3 GIVE a 400", "GIVE a 400 has replied (error) ERR too many tickets");
    assert_fails(".repeat 3 GIVE a 1 => (integer) 1", "GIVE a 1 has replied (integer) 2");
    assert_fails(".repeat 3 GIVE a 1 => (integer) {n}\n.repeat 3", "line 2: .repeat 3\n  .repeat needs");
    assert_fails("LAPSE a 5 => OK\n.wait 5\nLEFT a => (integer) 1", "`.sleep` runs it");
}

#[test]
fn housekeeping_that_never_ends_fails() {
    assert_fails("LAPSE stuck 5 => OK\n.sleep 5", "HOUSEKEEPING has run 10000 times");
}

#[test]
fn methods_and_scripts_share_their_clients() {
    let mut engine = run_script(&ENGINE, "@ana TAKE a 0 => (waits)\n@bo TAKE b 0 => (waits)\nLAPSE b 5 => OK");
    assert_eq!(engine.call(&["GIVE", "a", "1"]), Ok(b":1\r\n".to_vec()));
    engine.advance_ms(5);
    continue_script(&mut engine, "@ana => (integer) 0\n@bo => (waits)");
    engine.sleep_ms(1);
    assert_eq!(engine.run("@bo"), "(integer) 0");
}

#[test]
fn a_transaction_that_keeps_going_undoes_only_the_rejected_command() {
    let mut engine = TestEngine::new(&ENGINE);
    engine.context_mut().keeps_going = true;
    let queued = "MULTI => OK\nGIVE a 1 => QUEUED\nGIVE a 1000 => QUEUED\nLEFT a => QUEUED";
    continue_script(&mut engine, queued);
    assert_eq!(engine.run("EXEC"), "1) (integer) 1\n2) (error) ERR too many tickets\n3) (integer) 1");
}

fn random_test() -> RandomTest {
    let commands = ["GIVE {a|b} {0..=90}", "@{ana|bo} TAKE {a|b} {0..100}", ".sleep {0..50}", "{MULTI|EXEC}"];
    commands.into_iter().fold(RandomTest::new(&ENGINE), RandomTest::command)
}

fn left(engine: &mut TestEngine, counter: &str) -> u64 {
    engine.run(&format!("LEFT {counter}"))["(integer) ".len()..].parse().expect("a number")
}

#[test]
fn an_invariant_that_holds_sees_every_step() {
    let steps_seen = std::cell::Cell::new(0);
    random_test().runs(20).check(|engine, steps| {
        steps_seen.set(steps_seen.get().max(steps.len()));
        let given =
            steps.iter().filter_map(|Step { command, .. }| command.strip_prefix("GIVE a ")?.parse::<u64>().ok());
        assert!(left(engine, "a") <= given.sum());
    });
    assert!(steps_seen.get() > 40);
}

#[test]
fn a_failing_sequence_shrinks_to_a_script_that_its_seed_finds_again() {
    let test = |seed, runs| {
        let test = random_test().setup("GIVE b 7 => (integer) 7").seed(seed).runs(runs);
        failure(|| test.check(|engine, _| assert!(left(engine, "b") < 50, "too many")))
    };
    let message = test(0, 200);
    let [head, script, why] = message.split("\n\n").collect::<Vec<_>>()[..] else { panic!("{message}") };
    assert!(why.contains("mod.rs:") && why.ends_with("too many"), "{why}");
    assert!(script.lines().count() <= 3, "{script}");
    assert_eq!(left(&mut run_script(&ENGINE, script), "b"), 50);
    let seed = head.split(['=', ',']).nth(1).and_then(|seed| seed.parse().ok()).expect("a seed");
    assert_eq!(test(seed, 1), message);
}

#[test]
fn a_random_test_finds_a_panic_of_the_engine() {
    let message = failure(|| random_test().command("DIVIDE {a|b} {0..9}").check(|_, _| {}));
    assert!(message.contains("\n\nDIVIDE a 0 => ?\n\nERR ENGINE trapped: panicked at "), "{message}");
}

#[test]
fn a_random_test_refuses_what_would_test_nothing() {
    assert!(failure(|| random_test().command("GIV a 1").check(|_, _| {})).contains("no command for GIV a 1"));
    assert!(failure(|| random_test().command("GIVE a {5..5}")).contains("not a range"));
    assert!(failure(|| random_test().command("GIVE a {1|2")).contains("not closed"));
}
