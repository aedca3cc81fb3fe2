//! A module that would let a derived table differ from a rebuild is refused, or the table is rebuilt.

use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_sdk::Engine;
use outboard_sdk::testing::{RandomTest, TestEngine, continue_script, run_script};

use super::orders::*;

const ORDER: &str = "HSET order:1 customer ana amount 42";

/// The message with which a test fails.
pub(super) fn failure(run: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(run)).expect_err("a failure").downcast::<String>().expect("a message")
}

#[track_caller]
fn assert_refused(engine: &'static Engine, reason: &str) {
    let mut fresh = run_script(engine, ".sleep 0");
    let reply = fresh.run(ORDER);
    assert!(reply.starts_with("(error) ERR the trigger add of orders ") && reply.contains(reason), "{reply}");
    continue_script(&mut fresh, "DBSIZE => (integer) 0 \n TOTALS => \"\"");

    let mut filled = run_script(&redis_commands::ENGINE, &format!("{ORDER} => (integer) 2"));
    let refusal = failure(|| filled.upgrade(engine));
    assert!(refusal.starts_with("the upgrade is refused") && refusal.contains(reason), "{refusal}");
}

#[test]
fn a_total_outside_of_the_derived_tables_is_refused() {
    assert_refused(&total_in_key::ENGINE, "would change the key 'total' again in every rebuild; keep a total in");
    assert_refused(&total_in_table::ENGINE, "would change a table that is not derived again");
}

#[test]
fn rows_that_depend_on_more_than_the_key_are_refused() {
    assert_refused(&reads_key::ENGINE, "reads the key 'rate', so its rows would become stale");
    assert_refused(&with_rate::ENGINE, "reads the key 'rate', so its rows would become stale");
    assert_refused(&reads_table::ENGINE, "reads a table that is not derived");
}

#[test]
fn an_upgrade_is_refused_if_a_function_newly_fails_for_a_stored_key() {
    let with_bad_order = || run_script(&redis_commands::ENGINE, "HSET order:1 customer ana amount much => (integer) 2");
    let refusal = failure(|| with_bad_order().upgrade(&plain::ENGINE));
    assert!(refusal.contains("the trigger add of orders fails for the key 'order:1' of database 0: ERR"), "{refusal}");

    let mut engine = run_script(&plain::ENGINE, ".sleep 0");
    engine.upgrade(&redis_commands::ENGINE);
    engine.run("HSET order:1 customer ana amount much");
    engine.rollback();
    engine.upgrade(&plain_again::ENGINE);
}

#[test]
fn effects_that_a_rebuild_does_not_repeat_are_allowed() {
    let mut engine = run_script(&redis_commands::ENGINE, "HSET order:0 customer bo amount 1 => (integer) 2");
    engine.upgrade(&harmless::ENGINE);
    continue_script(
        &mut engine,
        r#"
        .sleep 0
        .repeat 300 SET short:{n} 1 PX 1
        .wait 10
        .messages                            => "orders" "order:0"
        HSET order:1 customer ana amount 42  => (integer) 2
        .messages                            => "orders" "order:1"
        .repeat 300 HSET order:1 amount {n}
        SWAPDB 0 1                           => OK
        SWAPDB 0 1                           => OK
        TOTALS                               => "ana=300 bo=1"
        GET writes                           => "301"
        SCARD seen                           => (integer) 2
    "#,
    );
}

#[test]
fn a_command_that_writes_a_derived_table_fails() {
    let mut engine = run_script(&old_plain::ENGINE, &format!(".sleep 0 \n {ORDER} => (integer) 2"));
    for line in ["CREDIT ana", r#"EVAL "redis.pcall('credit', 'ana') return 1" 0"#] {
        let reply = engine.run(line);
        assert!(reply.starts_with("(error) ERR only its trigger may write a derived table"), "{reply}");
    }
    assert_eq!(engine.run("TOTALS"), r#""ana=42""#);
}

#[test]
fn a_script_and_a_random_test_compare_derived_tables_with_a_rebuild() {
    let story = format!("{ORDER} => (integer) 2 \n DEL order:1 => (integer) 1 \n FLUSHALL => OK");
    run_script(&old_plain::ENGINE, &story);
    let expected = r#"TOTALS of orders differs from a rebuild: a rebuild does not have the record "ana""#;
    let message = failure(|| drop(run_script(&forgets::ENGINE, &story)));
    assert!(message.starts_with("line 2: DEL order:1") && message.contains(expected), "{message}");

    let random = RandomTest::new(&forgets::ENGINE).command(ORDER).command("DEL order:1");
    let message = failure(|| random.check(|_, _| ()));
    assert!(message.contains(expected), "{message}");
}

#[test]
fn a_switch_repeats_the_failed_calls_at_once() {
    let mut engine = run_script(&total_in_key::ENGINE, ".sleep 0");
    engine.upgrade(&redis_commands::ENGINE);
    engine.run(ORDER);
    engine.rollback();
    engine.sleep_ms(600_000);
    assert!(engine.run("TOTALS").starts_with("(error) ERR TOTALS of orders is wrong for 1 key"));
    engine.upgrade(&old_plain::ENGINE);
    assert!(engine.run("TOTALS").starts_with("(error) TRYAGAIN"));
    continue_script(&mut engine, ".sleep 0 \n TOTALS => \"ana=42\"");
}

/// 749 orders of 1, and then this one in the middle of them.
fn with_orders(engine: &'static Engine, amount: i64) -> TestEngine {
    let story = format!(
        ".sleep 0 \n .repeat 749 HSET order:{{n}} customer ana amount 1 \n .select 3 \n .repeat 749 HSET order:{{n}} customer bo amount 1 \n HSET order:500 amount {amount} => (integer) 0"
    );
    run_script(engine, &story)
}

#[test]
fn a_version_that_derives_something_else_never_reads_the_old_rows() {
    for (first, second) in [(&plain::ENGINE, &doubled::ENGINE), (&old_plain::ENGINE, &old_doubled_totals::ENGINE)] {
        let mut engine = with_orders(first, 1);
        engine.upgrade(second);
        assert!(engine.run("TOTALS").starts_with("(error) TRYAGAIN"));
        continue_script(&mut engine, ".sleep 0 \n TOTALS => \"bo=1498\"");
        engine.rollback();
        assert!(engine.run("TOTALS").starts_with("(error) TRYAGAIN"));
        continue_script(&mut engine, ".sleep 0 \n TOTALS => \"bo=749\"");
    }
}

#[test]
fn a_difference_for_one_key_of_many_is_found_in_the_background() {
    for (first, second) in [(&plain::ENGINE, &capped::ENGINE), (&old_plain::ENGINE, &old_capped::ENGINE)] {
        let mut engine = with_orders(first, 1_000);
        engine.upgrade(second);
        assert_eq!(engine.run("TOTALS"), r#""bo=1748""#, "the sample lacks the key");
        continue_script(&mut engine, ".sleep 0 \n TOTALS => \"bo=847\"");
        engine.rollback();
        assert!(engine.run("TOTALS").starts_with("(error) TRYAGAIN"), "the difference is known");
        continue_script(&mut engine, ".sleep 0 \n TOTALS => \"bo=1748\"");
    }
}

#[test]
fn the_same_function_is_not_rebuilt_while_keys_expire() {
    for (first, second) in [(&plain::ENGINE, &plain_again::ENGINE), (&old_plain::ENGINE, &old_plain_again::ENGINE)] {
        let mut engine = with_orders(first, 1);
        continue_script(&mut engine, ".repeat 300 PEXPIRE order:{n} 10 \n .wait 20");
        engine.upgrade(second);
        for _ in 0..20 {
            // The base has not deleted the keys yet.
            engine.run("HOUSEKEEPING-PART 1");
            assert_eq!(engine.run("TOTALS"), r#""bo=749""#);
        }
        assert_eq!(engine.run("HOUSEKEEPING-PART-DUE 1"), "(nil)");
        continue_script(&mut engine, ".sleep 0 \n TOTALS => \"bo=449\"");
    }
}
