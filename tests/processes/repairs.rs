//! An engine whose result depends on its memory: a restarted node diverges after each repair, and
//! `status` names the command.

use crate::OUTBOARD;
use outboard_tests::{Cluster, CommandResult, Writer, read, wait_for, write_file};
use serde_json::{Value, json};

/// Starts three nodes whose SET stores a static counter, and restarts a follower, so that its
/// counter differs. Returns that follower.
fn cluster_with_a_restarted_node() -> (Cluster, usize) {
    // With more memory the limits would rise, which gives every node a new instance.
    let cluster = Cluster::create(OUTBOARD, 3).with_arguments(["--memory", "512MiB"].map(str::to_owned));
    let file = cluster.engine_file("counts", &outboard_test_engines::misbehaving(b"counts"));
    let mut cluster = cluster.with_engine(&file).started();
    cluster.run(["put", "secret-key", "secret-value"]).ok();
    cluster.settled();
    let follower = cluster.leader() % 3 + 1;
    cluster.terminate(follower);
    cluster.start_node(follower);
    cluster.settled();
    (cluster, follower)
}

/// Waits until all nodes respond with the same state, and the node `n` remembers at least `count`
/// repairs. Returns the result of `status -o json`.
fn repaired(cluster: &Cluster, n: usize, count: usize) -> CommandResult {
    wait_for("the repair", || {
        let result = cluster.run(["status", "-o", "json"]);
        let status: Value = serde_json::from_slice(&result.stdout).ok()?;
        let is_well = |node: &Value| {
            let own = &node["status"];
            own["applied"] == status["commit"] && own["suspended"] == false && node["catch_up"].is_null()
        };
        let is_equal = status["state"] == json!({ "comparison": "equal", "index": status["commit"] });
        let has_all = status["nodes"][n - 1]["status"]["repairs"].as_array()?.len() >= count;
        (is_equal && has_all && status["nodes"].as_array()?.iter().all(is_well)).then_some(result)
    })
}

#[test]
fn repeated_repairs_make_the_cluster_unhealthy_until_it_runs_another_engine() {
    let (mut cluster, n) = cluster_with_a_restarted_node();
    let writer = Writer::start(&cluster);
    wait_for("three repairs", || (cluster.log(n).matches("discarded the tables").count() >= 3).then_some(()));
    let acknowledged = writer.finish();
    let status = repaired(&cluster, n, 3).assert_exit(10).document();
    let repairs = status["nodes"][n - 1]["status"]["repairs"].as_array().expect("a list");
    let count = repairs.len();
    assert_eq!(status["repeated_repairs"], json!({ "count": count, "nodes": [format!("n{n}")], "commands": ["SET"] }));
    let is_exact = |repair: &Value| repair["equal_at"].as_u64().map(|index| index + 1) == repair["differs_at"].as_u64();
    assert!(repairs[1..].iter().any(is_exact), "the entry is found after a snapshot too: {repairs:?}");
    // The node remembers its repairs when its process ends.
    cluster.terminate(n);
    cluster.start_node(n);
    repaired(&cluster, n, count);
    let shown = cluster.run(["status"]).assert_exit(10);
    for part in [&format!("{count} times in 24 hours (n{n}: {count})"), "result of SET", "HashMap", "engine upgrade"] {
        assert!(shown.text().contains(part), "{shown}");
    }
    let fixed = cluster.engine_file("fixed", outboard_test_engines::CHAOS_2);
    cluster.run(["engine", "upgrade", &fixed, "--trial", "0s"]).ok();
    cluster.run(["put", "secret-key", "v"]).ok();
    assert_eq!(repaired(&cluster, n, count).ok().document()["repeated_repairs"], Value::Null);
    assert_eq!(cluster.run(["call", "DBSIZE"]).ok().text(), (acknowledged.len() + 1).to_string());
}

#[test]
fn one_repair_names_the_command_and_a_damaged_list_does_not_stop_the_node() {
    let (mut cluster, n) = cluster_with_a_restarted_node();
    cluster.run(["put", "secret-key", "secret-value"]).ok();
    repaired(&cluster, n, 1).ok();
    // The leader may report the end of the snapshot a moment after the node.
    let shown = wait_for("a healthy status", || Some(cluster.run(["status"])).filter(|it| it.code == Some(0)));
    assert!(shown.text().contains(", command SET (engine chaos-2 "), "{shown}");
    let file = cluster.dir(n).join("repairs.toml");
    let (log, list) = (cluster.log(n), read(&file));
    assert!(log.contains(r#"command="SET""#) && !log.contains("secret") && !list.contains("secret"), "{log}\n{list}");
    cluster.terminate(n);
    write_file(&file, &list[..list.len() / 2]);
    cluster.start_node(n);
    cluster.wait_for_log(n, "the list of earlier repairs cannot be read");
    assert_eq!(cluster.settled().0["nodes"][n - 1]["status"]["repairs"], json!([]));
}
