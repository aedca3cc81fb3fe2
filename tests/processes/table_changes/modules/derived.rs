//! Functions in `derives` on a cluster, and triggers that break the rule of derived data.

use super::App;
use crate::OUTBOARD;
use crate::table_changes::restore_in_place;
use outboard_test_engines::module_versions;
use outboard_tests::{Cluster, Program, temp_dir, utf8, wait_for, write_file};
use std::time::{SystemTime, UNIX_EPOCH};

impl App {
    /// Adds this many users, whose city is the same in all versions.
    pub(crate) fn add_users(&mut self, count: u32) {
        let script = format!("for n = 1, {count} do redis.call('hset', 'user:' .. n, 'city', 'OSLO') end");
        assert!(!self.redis.call(["EVAL", &script, "0"]).is_error());
    }

    /// The database and the command of each timer.
    pub(crate) fn timers(&self) -> Vec<String> {
        let listed = self.run("timer list").ok();
        let row = |line: &str| {
            let cells: Vec<&str> = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
            format!("{} {}", cells[2], cells[5])
        };
        let mut rows: Vec<String> = listed.text().lines().skip(1).map(row).collect();
        rows.sort();
        rows
    }
}

#[test]
fn an_upgrade_to_a_trigger_that_breaks_the_rule_is_refused() {
    let mut app = App::start("v111");
    app.call("HSET user:1 city Oslo");
    for (engine, reason) in [("v181", "would change the key 'residents' again"), ("v191", "reads the key 'holiday'")] {
        app.upgrade(engine, "").assert_exit(7).assert_stderr(["the trigger locate of cities", reason]);
    }
    assert_eq!(app.settled("SIZES"), "Oslo=1");
    assert!(app.call("SETTLE Rome").starts_with("ERR only its trigger may write a derived table"));
    assert_eq!([app.call("SIZES"), app.call("DBSIZE")], ["Oslo=1", "1"]);
    // Only the node may run these, because it discards what they write.
    for line in ["HOUSEKEEPING-SAMPLE", "HOUSEKEEPING-COMPARE", "MULTI; HOUSEKEEPING-COMPARE"] {
        assert!(app.call(line).starts_with("ERR unknown command"), "{line}");
    }
    assert_ne!(app.run("call HOUSEKEEPING-COMPARE").code, Some(0));
}

#[test]
fn an_upgrade_finds_the_one_key_for_which_the_function_has_changed() {
    let mut app = App::with_engine(Cluster::create(OUTBOARD, 3), &module_versions("v161"));
    app.add_users(3_000);
    assert_eq!(app.settled("SIZES"), "OSLO=3000");
    let alike = app.upgrade("v171", "--strict").ok();
    assert!(!alike.stderr.contains("trigger"), "{alike}");
    assert_eq!(app.call("EVAL_RO return(redis.call('SIZES')) 0"), "OSLO=3000", "nothing is rebuilt");

    // Only a key that was written after the upgrade shows the difference.
    app.call("HSET user:1500 city Rome");
    let reason = "is rebuilt, because it derives something else from the key 'user:1500' of database 0";
    app.run("engine rollback --strict").ok().assert_stderr([reason]);
    assert_eq!(app.settled("SIZES"), "OSLO=2999 Rome=1");
    app.upgrade("v171", "--strict").ok().assert_stderr([reason]);
    assert_eq!(app.settled("SIZES"), "OSLO=2999 ROME=1");
    app.cluster.settled();
}

#[test]
fn a_timer_follows_its_key_through_a_rename_an_import_and_a_restore() {
    let mut app = App::start("v161");
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970").as_millis();
    app.call(&format!("HSET user:1 city Oslo leaves_ms {}; RENAME user:1 user:2; MOVE user:2 3", now_ms + 3_600_000));
    assert_eq!(app.timers(), ["3 DEL user:2"]);

    let export = app.run("export -").ok();
    assert!(!export.text().contains("timer"), "{export}");
    app.call("FLUSHALL");
    wait_for("the end of the timer", || app.timers().is_empty().then_some(()));
    app.import(export.text()).ok();
    restore_in_place(&mut app.cluster);
    app.redis = app.cluster.redis_client(1);
    assert_eq!(app.timers(), ["3 DEL user:2"]);

    app.call(&format!("SELECT 3; HSET user:2 leaves_ms {}; RENAME user:2 user:3", now_ms + 1_000));
    wait_for("the timer", || (app.call("DBSIZE") == "0").then_some(()));
    assert!(app.timers().is_empty());
    app.run("status").ok();
}

#[test]
fn engine_test_compares_derived_tables_with_a_rebuild() {
    let folder = temp_dir();
    let story = "HSET user:1 city Oslo => (integer) 1\n.sleep 0\nHSET user:1 city Rome => (integer) 0\nFLUSHALL => OK";
    write_file(folder.path().join("story.txt"), story);
    let test = |engine: &str| {
        let file = folder.path().join("engine.wasm");
        write_file(&file, module_versions(engine));
        Program::new(OUTBOARD, folder.path()).run(["engine", "test", utf8(&file), utf8(folder.path())])
    };
    test("v161").ok();
    let failed = test("slip").assert_exit(7);
    assert!(failed.text().contains("USERS of careless differs from a rebuild: the record \"all\""), "{failed}");
}
