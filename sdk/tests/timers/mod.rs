//! Timers, and the commands with which a leader runs background work.

#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod engines;

use engines::{ENGINE, broken, middle, second};
use outboard_sdk::guest::ExportedEngine;
use outboard_sdk::testing::{continue_script, run_script};

#[test]
fn timers_run_once_at_their_time_in_order_and_in_their_database() {
    let script = r#"
        LATER 20 NOTE c  => OK
        LATER 10 NOTE a  => OK
        .select 1
        LATER 10 NOTE b  => OK
        LATER -5 NOTE y  => OK
        LATER -9 NOTE x  => OK
        .sleep 9
        NOTES            => "x/1@0 y/1@0"
        .sleep 5000
        NOTES            => "x/1@0 y/1@0 a/0@10 b/1@10 c/0@20"
    "#;
    assert_eq!(run_script(&ENGINE, script).tables().records().count(), 1, "only the notes are left");
}

#[test]
fn a_name_cancels_and_replaces_the_timer_of_its_database() {
    let script = r#"
        NAMED n 10 NOTE old   => OK
        NAMED n 30 NOTE new   => OK
        NAMED m 20 NOTE never => OK
        CANCEL m              => (true)
        CANCEL m              => (false)
        .select 1
        CANCEL n              => (false)
        NAMED n 40 NOTE other => OK
        .sleep 100
        NOTES                 => "new/0@30 other/1@40"
        CANCEL n              => (false)
    "#;
    assert_eq!(run_script(&ENGINE, script).tables().records().count(), 1);
}

#[test]
fn a_timer_that_cannot_run_is_refused() {
    let script = "
        LATER 1 NOTE  => (error) ERR cannot schedule a timer: wrong number of arguments for 'note' command
        LATER 1 NOTES => (error) ERR cannot schedule a timer: NOTES only reads, so it would have no effect
    ";
    let mut engine = run_script(&ENGINE, script);
    assert!(engine.run("LATER 1 NOPE").contains("cannot schedule a timer: unknown command 'NOPE'"));
    assert!(engine.run("LATER 1 HOUSEKEEPING-TIMERS PENDING 1 1").contains("unknown command"));
    let long = "x".repeat(1 << 20);
    assert!(engine.call(&["LATER", "1", "NOTE", &long]).is_err_and(|error| error.contains("exceeds 1 MiB")));
    assert!(engine.call(&["NAMED", &long, "1", "AGAIN"]).is_err_and(|error| error.contains("name is too long")));
    assert_eq!(engine.tables().records().count(), 0);
}

#[test]
fn a_timer_that_schedules_itself_holds_up_no_other() {
    let script = r#"
        LATER 1 AGAIN  => OK
        LATER 2 NOTE a => OK
        .sleep 3
        NOTES          => "again/0@1 a/0@2 again/0@2 again/0@3"
    "#;
    run_script(&ENGINE, script);
}

#[test]
#[should_panic(expected = "the timer REFUSE has failed: ERR refused")]
fn a_timer_that_fails_ends_a_test() {
    run_script(&ENGINE, "LATER 1 NOTE a => OK\nLATER 1 REFUSE => OK\n.sleep 1");
}

#[test]
#[should_panic(expected = "the timer REFUSE has failed: ERR refused")]
fn so_does_one_that_fails_after_a_write() {
    run_script(&ENGINE, "LATER 1 NOTE a => OK\nLATER 1 REFUSE b => OK\n.sleep 1");
}

#[test]
#[should_panic(expected = "a pending timer would not run")]
fn a_timer_whose_command_is_gone_stops_an_upgrade() {
    run_script(&ENGINE, "LATER 1 AGAIN => OK").upgrade(&second::ENGINE);
}

#[test]
fn a_conversion_carries_timers_and_one_that_fails_is_tried_again() {
    let mut engine = run_script(&ENGINE, "LATER 1 REFUSE => OK\nLATER 2 NOTE a => OK\nNAMED n 9 NOTE b => OK");
    engine.upgrade(&second::ENGINE);
    continue_script(&mut engine, "CANCEL n => (true)\nLATER 7000 NOTE c => OK\n.wait 2");
    engine.run("HOUSEKEEPING-TIMERS PENDING 9 1");
    assert_eq!(engine.run("NOTES"), r#""a/0@2""#);
    for delay_ms in [1_000, 2_000] {
        let failed = engine.run("HOUSEKEEPING-TIMERS-DUE FAILED");
        assert!(failed.starts_with(&format!("1) (integer) {}\n2) (integer) 1\n", engine.now_ms() + delay_ms)));
        assert!(failed.contains("REFUSE") && failed.contains("ERR"), "{failed}");
        engine.advance_ms(delay_ms);
        engine.run("HOUSEKEEPING-TIMERS FAILED 9 1");
    }
    engine.rollback();
    continue_script(&mut engine, ".sleep 4000\nNOTES => \"a/0@2 c/0@7000\"");
}

#[test]
fn the_timers_of_a_base_and_an_extension_have_one_order_and_their_own_names() {
    let script = r#"
        MINE n 5 NOTE a           => OK
        NAMED n 5 NOTE b          => OK
        MINE m 5 MINE n 1 NOTE d  => OK
        NAMED m 5 NOTE c          => OK
        .sleep 9
        NOTES                     => "a/0@5 b/0@5 c/0@5 d/0@6"
    "#;
    run_script(&middle::ENGINE, script);
}

#[test]
fn the_housekeeping_of_each_engine_runs_alone_or_with_the_others() {
    let housekeepers = [<second::ENGINE>::HOUSEKEEPERS, <middle::ENGINE>::HOUSEKEEPERS, <broken::ENGINE>::HOUSEKEEPERS];
    assert_eq!(housekeepers, [0, 0b1, 0b101]);
    let script = "
        HOUSEKEEPING-DUE        => (integer) 7
        HOUSEKEEPING            => (error) ERR broken
        HOUSEKEEPING-PART-DUE 0 => (integer) 9000000000000
        HOUSEKEEPING-PART 0     => (integer) 9000000000000
        HOUSEKEEPING-PART-DUE 2 => (integer) 7
        HOUSEKEEPING-PART 2     => (error) ERR broken
        HOUSEKEEPING-PART 3     => (error) ERR the engine's housekeeping has no such part
    ";
    run_script(&broken::ENGINE, script);
}
