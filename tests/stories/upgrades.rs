//! Replaces the engine while the cluster is running.

use crate::OUTBOARD;
use outboard_tests::{Cluster, NodeView, Writer, title, wait_for};
use serde_json::json;

#[test]
fn an_upgrade_under_load_fails_no_request_and_happens_at_the_same_index_on_all_nodes() {
    let cluster = Cluster::start_with(OUTBOARD, 3, "kv-basic");
    let load = ["bench", "mixed", "--clients", "32", "--read-ratio", "0.5", "--keys", "1000", "--value-size", "64"];
    let mut bench = cluster.spawn(load.into_iter().chain(["--duration", "10m", "-o", "json"]));
    let before = cluster.status().commit();
    let commit_over = |index: u64| cluster.try_status().filter(|status| status.commit() > index);
    wait_for("more writes", || commit_over(before + 500));
    let upgraded = cluster.run(["engine", "upgrade", "kv", "-o", "json"]).ok().document();
    assert_eq!((&upgraded["from"]["name"], &upgraded["to"]["name"]), (&json!("kv-basic"), &json!("kv")));
    assert_eq!(upgraded["state"], "equal", "{upgraded}");
    assert!(upgraded["pause_us"].is_u64(), "{upgraded}");
    let index = upgraded["index"].as_u64().expect("the output contains the index");
    wait_for("more writes after the upgrade", || commit_over(index + 500));
    assert!(bench.is_running(), "the load lasts longer than the upgrade");
    bench.interrupt();
    let measured = bench.finish().ok().document();
    assert_eq!(measured["errors"], json!({}), "{measured}");
    let status = cluster.settled();
    for node in status.nodes() {
        assert_eq!((node.engine_since(), node.engine().starts_with("kv 0.")), (index, true), "{}", node.name());
    }
    // Only the new engine has this command.
    assert_eq!(cluster.run(["call", "INCR", "visits"]).ok().text(), "1");
}

#[test]
fn an_engine_from_a_file_is_replaced_by_one_with_another_layout_and_rolled_back_under_load() {
    let cluster = Cluster::create(OUTBOARD, 3);
    let first = cluster.engine_file("first", outboard_embedded::KV);
    let second = cluster.engine_file("second", outboard_test_engines::CHAOS_2);
    let cluster = cluster.with_engine(&first).started();
    let runs_everywhere = |name: &str| {
        let runs = |node: &NodeView<'_>| node.engine().starts_with(name);
        wait_for(name, || cluster.status().nodes().iter().all(runs).then_some(()));
    };
    let writer = Writer::start(&cluster);
    writer.wait_for_more(200);
    cluster.run(["engine", "upgrade", &second, "--trial", "0s"]).ok().assert_stderr(["every record comes back"]);
    runs_everywhere("chaos");
    writer.wait_for_more(200);
    cluster.run(["engine", "rollback"]).ok();
    runs_everywhere(&title("kv"));
    writer.wait_for_more(200);
    let acknowledged = writer.finish_without_errors();
    cluster.settled();
    for n in cluster.all() {
        let records = cluster.records_of(n);
        assert!(acknowledged.iter().all(|(key, value)| records.get(key) == Some(value)), "n{n} lost writes");
    }
}

#[test]
fn acknowledged_writes_and_the_upgraded_engine_survive_a_kill_of_all_nodes() {
    let mut cluster = Cluster::start_with(OUTBOARD, 3, "kv-basic");
    cluster.run(["engine", "upgrade", "kv"]).ok();
    let writer = Writer::start(&cluster);
    writer.wait_for_more(500);
    cluster.kill_all();
    writer.stop();
    // The command line still says `--engine kv-basic`, but the engine in the log takes precedence.
    cluster.start_all();
    let acknowledged = writer.finish();
    let status = cluster.settled();
    for node in status.nodes() {
        assert!(node.engine().starts_with("kv 0."), "{} runs {}", node.name(), node.engine());
    }
    for n in cluster.all() {
        let records = cluster.records_of(n);
        let is_lost = |key: &&String| records.get(*key) != acknowledged.get(*key);
        let lost: Vec<&String> = acknowledged.keys().filter(is_lost).collect();
        assert!(lost.is_empty(), "n{n} lost {} of {}: {lost:?}", lost.len(), acknowledged.len());
    }
}
