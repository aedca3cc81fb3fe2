//! A change of a key type loses nothing, or the operator is told the type and a key.

use super::App;
use outboard_client::{Client, ClientError};
use outboard_tests::{Reply, runtime};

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
        let digest = outboard_sandbox::Digest::of(&outboard_test_engines::module_versions(versions)).to_string();
        let upgraded = runtime().block_on(async {
            let client = Client::new(&self.cluster.client_context(), self.cluster.client_options());
            client.expect("a valid context").upgrade(&digest, None, |_| {}).await
        });
        assert!(matches!(&upgraded, Err(ClientError::Refused(why)) if why.contains(keys)), "{upgraded:?}");
    }
}

#[test]
fn a_field_that_the_form_for_redis_lacks_travels_all_the_same() {
    let mut app = App::start("v112");
    app.call("PLACE a 1 2 3");
    let Reply::Bulk(payload) = app.redis.call(["DUMP", "a"]) else { panic!("a payload") };
    assert_eq!(app.redis.call([&b"RESTORE"[..], b"b", b"0", &payload]), Reply::ok());
    assert_eq!(app.call("POINT b"), "1 2 3");
    let export = app.run("export -").ok();
    app.call("FLUSHALL");
    app.import(export.text()).ok();
    assert_eq!(app.call("POINT a"), "1 2 3");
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
fn a_declared_rename_of_a_type_and_a_field_can_be_rolled_back() {
    let mut app = App::with_point();
    assert!(!app.upgrade("v124", "--strict").ok().stderr.contains("warning"));
    assert_eq!(["TYPE home", "SCAN 0 TYPE spot", "POINT home"].map(|it| app.call(it)), ["spot", "0 home", "1000 2 0"]);
    app.call("PLACE work 5 6 0");
    app.run("engine rollback --strict").ok();
    assert_eq!(["TYPE work", "POINT work"].map(|it| app.call(it)), ["point-one", "5 6 0"]);
}

#[test]
fn a_conversion_that_narrows_is_named_and_a_checked_one_damages_nothing() {
    let mut app = App::with_point();
    let warning = ["type point-one of points", "is not checked", "value.x changes from u32 to u8"];
    for flags in ["--strict --dry-run", "--strict"] {
        app.upgrade("v116", flags).assert_exit(7).assert_stderr(warning);
    }
    app.call("PLACE near 255 1 0");
    app.upgrade("v347", "").ok().assert_stderr(["reading a key that does not fit fails"]);
    assert_eq!(app.call("POINT near"), "255 1 0");
    assert!(app.call("POINT home").contains("would damage this point-one"));
    app.run("engine rollback --strict").ok();
    assert_eq!(app.call("POINT home"), "1000 2 0");
}

#[test]
fn a_key_in_a_new_encoding_stops_a_rollback_for_as_long_as_it_exists() {
    let mut app = App::with_point();
    assert!(!app.upgrade("v112", "--strict").ok().stderr.contains("warning"));
    for removal in ["DEL work", "SWAPDB 3 4; FLUSHALL"] {
        app.call("PLACE work 1 2 3");
        let keys = "(\"work\" in database 3) would be unreadable in encoding 2";
        for flags in ["--dry-run", "--allow-loss type:point-one"] {
            app.run(&format!("engine rollback {flags}")).assert_exit(7).assert_stderr([keys]);
        }
        assert!(app.run("engine status").ok().text().contains(keys));
        app.call(removal);
        app.run("engine rollback --strict --dry-run").ok();
    }
    app.run("engine rollback --strict").ok();
}
