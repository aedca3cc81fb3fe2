//! Users learn that the program has a newer engine or base, and that an upgrade leads back.

use crate::releases::{built_kv_basic, built_redis};
use crate::{OUTBOARD, samples, title};
use outboard_tests::Cluster;
use serde_json::{Value, json};

const COMMANDS: [&[&str]; 2] = [&["status"], &["engine", "status"]];

/// Returns the notice in JSON, after checking that both commands have it, with these texts.
#[track_caller]
fn notice(cluster: &Cluster, texts: &[&str]) -> Value {
    let [first, second] = COMMANDS.map(|command| {
        let shown = cluster.run(command).ok();
        let line = shown.text().lines().find(|line| line.starts_with("update"));
        assert_eq!(line.is_some(), !texts.is_empty(), "{shown}");
        assert!(texts.iter().all(|text| line.is_some_and(|line| line.contains(text))), "{shown}");
        cluster.run([command, &["-o", "json"]].concat()).ok().document()["engine_update"].take()
    });
    assert_eq!(first, second);
    first
}

#[test]
fn an_embedded_engine_of_a_release_causes_a_warning_and_then_a_notice() {
    let cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    assert_eq!(notice(&cluster, &[]), Value::Null);
    let old = cluster.engine_file("old", &built_kv_basic("e7a8f6e"));
    let warning = format!("warning: kv-basic 0.1.0 is older than the running {}", title("kv-basic"));
    cluster.run(["engine", "upgrade", &old, "--dry-run"]).ok().assert_stderr([&*warning]);
    cluster.run(["engine", "upgrade", &old, "--trial", "0s", "--strict", "--quiet"]).ok().assert_stderr([&*warning]);

    let update = notice(&cluster, &["kv-basic 0.1.0", "outboard engine upgrade kv-basic"]);
    assert_eq!(update["available"], json!(outboard_embedded::version("kv-basic")));
    assert_eq!(update["corrects"], json!([]));
    let command = update["command"].as_str().expect("a command").split(' ').skip(1);
    let upgraded = cluster.run(command.chain(["--trial", "0s"])).ok();
    assert!(upgraded.text().starts_with(&format!("kv-basic 0.1.0 -> {}", title("kv-basic"))), "{upgraded}");
    assert!(!upgraded.stderr.contains("older than"), "{upgraded}");
    assert_eq!(notice(&cluster, &[]), Value::Null);
}

#[test]
fn the_notice_for_the_released_redis_says_that_the_update_corrects_wrong_results() {
    let cluster = Cluster::create(OUTBOARD, 1);
    let old = cluster.engine_file("old", &built_redis("7c94ccb"));
    let cluster = cluster.with_engine(&old).started();
    let update = notice(&cluster, &["redis 0.2.0", "corrects wrong results of Lua", "outboard engine upgrade redis"]);
    assert_eq!(update["corrects"], json!(["wrong results of Lua scripts and functions"]));
}

#[test]
fn an_extension_with_an_older_base_causes_a_warning_and_then_a_notice() {
    let current = &samples::sample_bytes("undeclared_extension");
    let version = outboard_embedded::version("kv").expect("it is embedded");
    // The names of interfaces and the paths of crates have versions too.
    let mut older = current.clone();
    for at in 1..current.len() {
        if current[at..].starts_with(version.as_bytes()) && !matches!(current[at - 1], b'@' | b'-') {
            older[at..][..version.len()].iter_mut().filter(|byte| **byte != b'.').for_each(|digit| *digit = b'0');
        }
    }
    let cluster = Cluster::start(OUTBOARD, 1);
    let [older, current] = [("older", &older), ("current", current)].map(|(name, it)| cluster.engine_file(name, it));
    let warning = ["warning: extension 7.0.0 contains kv 0.0", &format!("older than the running kv {version}")];
    cluster.run(["engine", "upgrade", &older, "--trial", "0s"]).ok().assert_stderr(warning);
    assert_eq!(notice(&cluster, &["extension 7.0.0 contains kv 0.0", "outboard engine build"])["is_base"], true);

    let upgraded = cluster.run(["engine", "upgrade", &current, "--trial", "0s"]).ok().assert_stderr(["replaces kv"]);
    assert!(!upgraded.stderr.contains("older than"), "{upgraded}");
    assert_eq!(notice(&cluster, &[]), Value::Null);
    let engine = cluster.run(["status", "-o", "json"]).ok().document()["engine"].take();
    assert_eq!(json!([engine["version"], engine["bases"]]), json!(["7.0.0", [{ "name": "kv", "version": version }]]));
}
