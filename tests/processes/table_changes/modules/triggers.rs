//! What a trigger derives equals a rebuild from the keys, or says that it is behind.

use super::App;
use crate::OUTBOARD;
use outboard_test_engines::module_versions;
use outboard_tests::{Cluster, CommandResult, wait_for};

impl App {
    #[track_caller]
    fn assert_derived(&mut self, total: &str, sizes: &str) {
        assert_eq!([self.settled("TOTAL"), self.settled("SIZES")], [total, sizes]);
    }

    fn await_degraded(&self) -> CommandResult {
        wait_for("a finding", || Some(self.run("status")).filter(|status| status.text().contains("degraded")))
    }

    fn await_healthy(&self) {
        wait_for("health", || (self.run("status").code == Some(0)).then_some(()));
    }
}

#[test]
fn a_function_that_gains_a_pattern_counts_the_keys_of_both() {
    let mut app = App::start("v111");
    app.call("HSET user:1 city Oslo; HSET admin:2 city Oslo; HSET admin:3 city Rome");
    app.assert_derived("1", "Oslo=1");
    app.upgrade("v221", "--strict").ok();
    app.assert_derived("3", "Oslo=2 Rome=1");
    app.run("engine rollback --strict").ok();
    app.assert_derived("1", "Oslo=1");
}

#[test]
fn a_new_table_is_filled_also_after_a_rollback_and_a_write() {
    let mut app = App::start("v111");
    app.call("HSET user:1 city Oslo");
    app.assert_derived("1", "Oslo=1");
    let upgraded = app.upgrade("v331", "--strict").ok();
    app.assert_derived("1 Oslo", "Oslo=1");
    upgraded.assert_stderr(["the trigger locate of cities catches up", "the trigger count of totals catches up"]);
    app.run("engine rollback --strict").ok();
    app.call("HSET user:1 city Rome");
    app.upgrade("v331", "--strict").ok();
    app.assert_derived("1 Rome", "Rome=1");
}

#[test]
fn an_import_beside_other_keys_counts_all_of_them() {
    let mut app = App::start("v111");
    app.call("HSET user:1 city Oslo");
    app.assert_derived("1", "Oslo=1");
    let export = app.run("export -").ok();
    app.call("FLUSHALL; HSET user:2 city Oslo; HSET user:3 city Rome");
    app.import(export.text()).ok();
    app.assert_derived("3", "Oslo=2 Rome=1");
    assert!(!export.stderr.contains("left out") && !export.text().contains("SIZES"), "{export}");
}

#[test]
fn a_large_rebuild_survives_a_lost_leader_and_a_conversion_stays_reversible() {
    let mut app = App::with_engine(Cluster::create(OUTBOARD, 3), &module_versions("v020"));
    app.cluster.make_leader(2);
    app.call("BUY 1 hat");
    for part in 0..10 {
        let script = format!("for n = 1, 1000 do redis.call('hset', 'user:{part}-' .. n, 'city', 'Oslo') end");
        assert!(!app.redis.call(["EVAL", &script, "0"]).is_error());
    }
    app.upgrade("v038", "--strict").ok();
    app.call("HSET user:new city Rome");
    app.cluster.kill(2);
    app.cluster.leader();
    assert_eq!(app.settled("SIZES"), "Oslo=10000 Rome=1");
    app.cluster.start_node(2);
    app.run("engine rollback --strict").ok();
    assert_eq!(app.settled("SIZES"), "Oslo=10000 Rome=1");
    app.cluster.settled();
}

#[test]
fn the_trial_names_a_forgotten_revision_and_the_switch_rebuilds() {
    const LOAD: &str = "HSET user:# city Oslo; DEL user:#; SIZES; TOTAL";
    let mut app = App::start("v111");
    app.call("HSET user:0 city Rome");
    app.assert_derived("1", "Rome=1");
    let strictly =
        |app: &mut App, to| app.run_under_load(&format!("{} --trial 2s --strict", app.upgrade_line(to)), LOAD);
    let advice = "the trigger locate of cities derives other rows in CITIES; raise its `revision`";
    strictly(&mut app, "v151").assert_exit(7).assert_stderr([advice]);
    let reason = "the trigger locate of cities is rebuilt, because it derives something else from the key 'user:0'";
    app.upgrade("v151", "").ok().assert_stderr([reason]);
    app.assert_derived("1", "ROME=1");
    strictly(&mut app, "v331").ok();
    app.assert_derived("1 Rome", "Rome=1");
}

#[test]
fn an_operator_can_rebuild() {
    let mut app = App::start("v111");
    app.call("HSET user:1 city Rome; HSET user:2 city Rome");
    app.run("trigger rebuild cities").ok();
    app.assert_derived("2", "Rome=2");
    app.call("DEL user:2");
    let scanned = |app: &App| app.run("trigger list -o json").ok().document()["triggers"][0]["scanned"].take();
    app.run("trigger rebuild cities nothing").assert_exit(2).assert_stderr(["outboard trigger list"]);
    app.run("trigger rebuild cities --dry-run").ok();
    assert_eq!((app.call("SIZES"), scanned(&app)), ("Rome=1".to_owned(), 2.into()));
    app.run("trigger rebuild cities locate").ok();
    app.assert_derived("1", "Rome=1");
    assert_eq!(scanned(&app), 1);
}

#[test]
fn status_names_a_trigger_that_keeps_failing() {
    let mut app = App::start("v100");
    app.call("HSET user:1 city ; HSET user:2 city Oslo");
    app.upgrade("v111", "").ok();
    let reason = "key 'user:1': ERR a city needs a name";
    app.await_degraded().assert_stderr(["the trigger locate of cities fails for 1 key", reason]);
    assert_eq!(app.settled("SIZES"), format!("ERR SIZES of cities is wrong for 1 key: {reason}"));
    let listed = || app.run("trigger list -o json").ok().document()["triggers"][0].take();
    let listed = wait_for("all databases", || Some(listed()).filter(|it| it["state"] == "failing"));
    assert!(listed["module"] == "cities" && listed["scanned"] == 2 && listed["failed"] == 1, "{listed}");
    app.call("DEL user:1");
    app.await_healthy();
    app.assert_derived("1", "Oslo=1");
}

#[test]
fn modules_that_trigger_each_other_stop_and_are_named() {
    let mut app = App::start("both");
    app.call("SET ping 0");
    app.await_degraded().assert_stderr(["the triggers of ping and pong still cause each other"]);
    assert!(app.call("GET ping").parse::<u32>().expect("a count") < 50);
    app.upgrade("ping", "").ok();
    app.await_healthy();
}
