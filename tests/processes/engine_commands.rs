//! What the program says about the commands of a new engine: those that Redis clients cannot reach,
//! and those in use that it lacks.

use crate::OUTBOARD;
use outboard_test_engines::{NOTARY, NOTARY_REDIS, with_names_of_listener};
use outboard_tests::{Cluster, CommandResult};

/// The commands that the warnings of a document name. They must also be on stderr.
#[track_caller]
fn warned(result: CommandResult) -> Vec<String> {
    let result = result.ok();
    let warnings = result.document()["warnings"].as_array().cloned().unwrap_or_else(|| panic!("no list in {result}"));
    let name = |warning: &serde_json::Value| {
        let warning = warning.as_str().expect("a warning is text");
        let rest = warning.strip_prefix("Redis clients cannot call the engine's ")?;
        assert_eq!(result.stderr.matches(warning).count(), 1, "{result}");
        rest.split(',').next().map(str::to_owned)
    };
    warnings.iter().filter_map(name).collect()
}

fn check_warnings(base: &str, component: &[u8], others: &[&str]) {
    let cluster = Cluster::start_with(OUTBOARD, 1, base);
    let run = |line: &[&str]| cluster.run([&["engine"], line, &["-o", "json", "--timeout", "120s"]].concat());
    let file = cluster.engine_file("shadowed", &with_names_of_listener(component));
    for line in [
        &["push", &file, "--dry-run"][..],
        &["upgrade", &file, "--dry-run"],
        &["push", &file],
        &["upgrade", &file, "--strict", "--quiet", "--trial", "100ms"],
    ] {
        assert_eq!(warned(run(line)), ["RESET", "SUBSCRIBE"], "{line:?}");
    }
    for other in others {
        assert_eq!(warned(run(&["push", other])), [""; 0], "{other}");
    }
}

#[test]
fn an_engine_with_commands_of_the_redis_listener_gets_warnings() {
    check_warnings("kv", NOTARY, &["kv", "kv-basic", "redb"]);
}

#[test]
fn an_extension_gets_warnings_for_its_own_commands_only() {
    check_warnings("redis", NOTARY_REDIS, &["redis"]);
}

fn check_restarts(base: &str, component: &[u8]) {
    let mut cluster = Cluster::start_with(OUTBOARD, 3, base);
    let digest = cluster.run(["engine", "list", "-o", "json"]).ok().document()["engines"][0]["digest"].clone();
    let file = cluster.engine_file("notary", component);
    cluster.run(["engine", "upgrade", &file, "--trial", "0s", "--timeout", "120s"]).ok();
    cluster.run(["engine", "finalize"]).ok();
    cluster.run(["call", "DEED", "SIGN", "lease"]).ok();
    // Only this follower knows of the read, and it has no time left to save it.
    let follower = cluster.address(cluster.leader() % 3 + 1).to_string();
    cluster.run(["call", "WHO", "--consistency", "stale", "--endpoint", &follower]).ok();
    let upgrade = |cluster: &Cluster, flags: &[&str]| {
        let digest = digest.as_str().expect("a digest");
        cluster.run([&["engine", "upgrade", digest, "--trial", "0s", "--timeout", "120s"], flags].concat())
    };

    cluster.crash_and_restart_all();
    upgrade(&cluster, &[]).assert_exit(7).assert_stderr(["DEED|SIGN (called"]);
    for is_clean in [false, true] {
        // After a clean stop, as after a compaction of the log, no write is applied again.
        if is_clean {
            cluster.all().into_iter().for_each(|n| assert_eq!(cluster.terminate(n), Some(0)));
            cluster.start_all();
        }
        cluster.settled();
        for flags in [&[][..], &["--dry-run"]] {
            upgrade(&cluster, flags).assert_exit(7).assert_stderr(["DEED|SIGN (called", "--allow-removed DEED,WHO"]);
        }
    }
    upgrade(&cluster, &["--allow-removed", "DEED,WHO"]).ok();
}

#[test]
fn the_commands_of_an_engine_stay_in_use_when_all_nodes_restart() {
    check_restarts("kv", NOTARY);
}

#[test]
fn the_commands_of_an_extension_stay_in_use_when_all_nodes_restart() {
    check_restarts("redis", NOTARY_REDIS);
}
