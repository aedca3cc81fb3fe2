//! A change of a key type loses nothing, or the operator is told the type and a key.

use super::App;
use crate::OUTBOARD;
use crate::engine_changes::refusal_of_upgrade;
use outboard_test_engines::module_versions;
use outboard_tests::Cluster;
use serde_json::json;

impl App {
    fn with_point() -> App {
        let mut app = App::start("v111");
        assert_eq!(app.call("SELECT 3; PLACE home 1000 2 0"), "OK");
        app
    }

    /// The command line refuses, also in a dry run, and so does the cluster if a program asks it.
    #[track_caller]
    fn assert_refused(&self, versions: &str, reason: &str) {
        let keys = "1 key of the type point-one of points (\"home\" in database 3)";
        for flags in ["--dry-run", ""] {
            self.upgrade(versions, flags).assert_exit(7).assert_stderr([keys, reason]);
        }
        let digest = outboard_sandbox::Digest::of(&module_versions(versions)).to_string();
        let why = refusal_of_upgrade(&self.cluster, &digest);
        assert!(why.contains(keys), "{why}");
    }
}

#[test]
fn a_type_that_is_renamed_or_not_listed_is_refused_also_after_an_absence() {
    let mut app = App::with_point();
    app.assert_refused("v213", "`.renamed_from(\"point-one\")`");
    app.assert_refused("v115", "list it in `key_types`");
    app.assert_refused("v038", "has other fields");
    app.upgrade("v038", "--dry-run --allow-loss type:point-one").assert_exit(7);
    app.upgrade("v100", "--strict").ok().assert_stderr(["until their module returns"]);
    app.assert_refused("v213", "--allow-loss type:point-one");
    app.upgrade("v213", "--allow-loss type:point-one").ok();
    assert!(app.call("POINT home").starts_with("WRONGTYPE"));
}

#[test]
fn a_new_field_passes_a_strict_trial_and_a_wrong_value_does_not() {
    // The engines write a value of their own form, one that fits the old form, and a second encoding.
    for (old, new) in [("v111", "v119"), ("old1", "v119"), ("v111", "v112"), ("old1", "old2")] {
        let mut app = App::start(old);
        let line = format!("{} --trial 1s --strict -o json", app.upgrade_line(new));
        let result = app.run_under_load(&line, "PLACE a# 1 # 3; PLACE b 1 # 0; PLACE c 1 1 3; DEL a#").ok();
        assert!(result.document()["trial"]["compared_writes"].as_u64() > Some(0), "{result}");
    }
    let mut app = App::start("v111");
    let line = format!("{} --trial 1s --strict", app.upgrade_line("skew"));
    let result = app.run_under_load(&line, "PLACE a 1 # 3");
    assert!(result.code != Some(0) && result.stderr.contains("the record \"a\""), "{result}");
}

#[test]
fn a_rollback_converts_back_and_names_the_field_also_for_a_released_engine() {
    for (old, new) in [("v111", "v119"), ("old1", "v119"), ("old1", "v112")] {
        let mut app = App::start(old);
        app.call("SELECT 3; PLACE home 1000 2 0");
        app.upgrade(new, "--strict").ok().assert_stderr(["type point-one: ", "+ z"]);
        assert_eq!(app.call("PLACE flat 4 5 0; POINT home"), "1000 2 0");
        assert!(!app.run("engine status").ok().text().contains("lose"), "nothing stops an automatic rollback");

        app.call("PLACE deep 7 8 9");
        let loss = "values of point-one.z would be lost, such as 9 in the key \"deep\" in database 3";
        for line in ["engine status", "engine rollback --dry-run"] {
            let result = app.run(line).ok();
            assert!(result.text().contains(loss), "{result}");
        }
        app.run("engine rollback --strict").assert_exit(7).assert_stderr([loss, "--allow-loss type:point-one.z"]);
        assert_eq!(app.call("POINT deep"), "7 8 9");
        app.run("engine rollback --strict --allow-loss point-one.z").ok().assert_stderr(["given up", loss]);
        assert_eq!(
            ["deep", "flat", "home"].map(|key| app.call(&format!("POINT {key}"))),
            ["7 8 0", "4 5 0", "1000 2 0"]
        );
    }
}

#[test]
fn the_cluster_rolls_back_by_itself_unless_a_key_uses_the_new_field() {
    for old in ["v111", "old1"] {
        let mut app = App::start(old);
        app.upgrade("v119", "").ok();
        app.call("PLACE flat 4 5 0; PLACE deep 7 8 9");
        assert!(app.call("PLACE bad 13131313 0 0").contains("ENGINE"));
        assert_eq!(app.call("PLACE deep 7 8 0; PLACE bad 13131313 0 0"), "OK");
        assert!(app.run("engine status").ok().text().contains("returned to app"));
        assert_eq!([app.call("POINT flat"), app.call("POINT deep")], ["4 5 0", "7 8 0"]);
    }
}

#[test]
fn keys_are_converted_for_a_released_engine_while_clients_write_more_of_them() {
    let mut app = App::with_engine(Cluster::create(OUTBOARD, 3), &module_versions("old1"));
    let fill = "for n=1,5000 do redis.call('PLACE',ARGV[1]..n,n,2,3) end";
    for line in
        ["engine rollback --yes".to_owned(), app.upgrade_line("old1") + " --trial 0s --allow-loss type:point-one.z"]
    {
        app.upgrade("v119", "").ok();
        for database in ["0", "15"] {
            app.redis.call(["SELECT", database]);
            app.redis.call(["EVAL", fill, "0", "k"]);
        }
        let result = app.run_under_load(&line, "PLACE a# 1 2 3; RENAME k# 0#").ok();
        assert!(line.contains("rollback") || result.text().contains("state equal on 3/3"), "{result}");
        assert_eq!(app.call("SELECT 15; POINT k4999"), "4999 2 0");
        assert_eq!(app.call("SELECT 0; POINT a1"), "1 2 0");
        // The old engine opens only if it reads every key.
        app.cluster.crash_and_restart_all();
        app.redis = app.cluster.redis_client(1);
        assert_eq!(app.call("POINT 01; FLUSHALL"), "OK");
    }
}

#[test]
fn an_engine_without_tables_can_reorder_the_fields_of_stored_keys() {
    let mut app = App::start("v001");
    app.call("PLACE home 1000 2 0");
    app.upgrade("v009", "--strict").ok();
    assert_eq!(app.call("POINT home"), "1000 2 0");
}

#[test]
fn a_later_upgrade_to_the_old_engine_names_the_field_and_the_older_module() {
    let mut app = App::with_point();
    app.upgrade("v119", "").ok().assert_stderr(["modules    points 1.0.0 -> 1.1.0"]);
    app.call("PLACE deep 7 8 9");
    let back = app.run("engine rollback --dry-run -o json").ok().document();
    let points = json!({ "name": "points", "from": "1.1.0", "to": "1.0.0", "is_downgrade": true });
    assert_eq!((&back["modules"], &back["lost"][0]["field"]), (&json!([points]), &json!("point-one.z")));
    app.run("engine finalize").ok();

    let older = "the module points 1.0.0 is older than the running points 1.1.0";
    let loss = "values of point-one.z would be lost, such as 9 in the key \"deep\" in database 3";
    for flags in ["--dry-run", ""] {
        app.upgrade("v111", flags).assert_exit(7).assert_stderr([older, loss, "--allow-loss type:point-one.z"]);
    }
    let digest = outboard_sandbox::Digest::of(&module_versions("v111")).to_string();
    assert!(refusal_of_upgrade(&app.cluster, &digest).contains(loss));
    for flags in ["--dry-run", ""] {
        let done = app.upgrade("v202", &format!("{flags} -o json --allow-loss type:point-one")).ok().document();
        let cities = json!({ "name": "cities", "from": done["modules"][0]["from"], "to": null, "is_downgrade": false });
        assert_eq!([&done["modules"][0], &done["modules"][1]], [&cities, &points], "{done}");
        assert!(done["warnings"].as_array().expect("a list").contains(&json!(older)), "{done}");
    }
    assert_eq!(app.call("POINT deep"), "7 8 0");
}

#[test]
fn no_value_is_given_up_for_an_engine_that_is_refused_for_another_reason() {
    let mut app = App::start("v112");
    app.call("HSET user:1 city Oslo; PLACE deep 7 8 9");
    app.upgrade("v181", "--allow-loss type:point-one.z").assert_exit(7).assert_stderr(["the trigger locate"]);
    assert_eq!(app.call("POINT deep"), "7 8 9");
}

#[test]
fn a_rollback_warns_if_the_old_engine_would_narrow_new_keys() {
    let mut app = App::start("v116");
    app.upgrade("v111", "").ok();
    app.call("PLACE wide 1000 2 0");
    app.run("engine rollback --strict").assert_exit(7).assert_stderr(["\"wide\"", "value.x changes from u32 to u8"]);
}

#[test]
fn an_upgrade_says_so_if_a_rollback_cannot_convert_keys() {
    let mut app = App::with_point();
    let warning = "a rollback has to delete that key (--allow-loss type:point-one)";
    app.upgrade("v116", "--dry-run").ok().assert_stderr([warning]);
    app.upgrade("v116", "--yes").ok().assert_stderr([warning]);
    app.call("PLACE new 1 2 0");
    app.run("engine rollback").assert_exit(7).assert_stderr(["(\"new\" in database 3) would be deleted"]);
    app.run("engine rollback --allow-loss type:point-one --yes").ok();
    assert_eq!([app.call("POINT home"), app.call("EXISTS new")], ["1000 2 0", "0"]);

    // An engine of the release cannot convert keys, but its module can once it is built again.
    app.upgrade("old2", "").ok().assert_stderr(["a rollback is refused until that key is deleted"]);
    app.call("PLACE new 1 2 0");
    app.run("engine rollback --allow-loss type:point-one").assert_exit(7);
    app.upgrade("v112", "").ok();
    app.upgrade("old1", "--allow-loss type:point-one.z").ok();
    assert_eq!(app.call("POINT new"), "1 2 0");
}
