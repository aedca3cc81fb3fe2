//! A change of a key type loses nothing, or the operator is told the type and a key.

use super::App;
use crate::engine_changes::refusal_of_upgrade;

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
