//! Another engine in the values.

use super::bed::Kubernetes;
use super::release::Release;
use crate::{OUTBOARD, redis_stack};
use outboard_tests::Program;
use serde_json::json;

#[test]
#[ignore = "needs outside programs"]
fn outside_a_release_upgrades_the_engine_without_a_restart_and_fails_if_the_upgrade_is_refused() {
    let stack = redis_stack();
    let extracted = Program::new(OUTBOARD, std::env::temp_dir()).run(["engine", "extract", stack, "-"]).ok();
    outboard_test_engines::compiled_file(&extracted.stdout);
    let kubernetes = Kubernetes::start();
    let mut release = Release::installed(&kubernetes);
    let clients = release.clients();
    let queue = clients.start_queue();
    let before = kubernetes.incarnations();
    assert!(clients.redis("json.set order $ [1]").starts_with("ERR unknown command"));

    release.values["engine"] = json!({ "name": stack, "upgradeArgs": ["--trial=1s"] });
    release.apply();
    assert_eq!(clients.redis("json.set order $ [1]"), "OK");

    // The first engine lacks a command that clients use, and the second does not exist.
    for (engine, reason) in [("redis", "--allow-removed JSON.SET"), ("redis-stick", "redis-stick")] {
        release.values["engine"]["name"] = engine.into();
        let refusal = release.refusal();
        assert!(refusal.contains(reason), "{refusal}");
        assert_eq!(clients.redis("json.get order"), "[1]");
    }
    assert_eq!(kubernetes.incarnations(), before);
    queue.finish();
}
