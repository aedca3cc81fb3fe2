//! Many timers are imported and cancelled while the leader changes.

use super::run;
use crate::engine_changes::cluster_with;
use outboard_test_engines::CHORES_KV;
use outboard_tests::{Cluster, wait_for, write_file};
use serde_json::json;

/// In the year 2100.
const LATE_MS: u64 = 4_102_444_800_000;

fn line(at_ms: u64, command: &str) -> String {
    let command: Vec<&str> = command.split(' ').collect();
    format!("{}\n", json!({ "$type": "timer", "at_ms": at_ms, "command": command }))
}

fn text(cluster: &Cluster, line: &str) -> String {
    run(cluster, line).ok().text().to_owned()
}

fn await_text(cluster: &Cluster, line: &str, is_it: impl Fn(&str) -> bool) {
    wait_for(line, || is_it(run(cluster, line).text()).then_some(()));
}

#[test]
#[ignore = "slow"]
fn many_timers_are_imported_and_cancelled_once_despite_lost_leaders() {
    let mut cluster = cluster_with(3, CHORES_KV).started();
    let pair = |number| line(1, &format!("TICK {number}")) + &line(LATE_MS, "NOTE a");
    let (file, leader) = (cluster.folder().join("timers.jsonl"), cluster.leader());
    write_file(&file, (0..30_000).map(pair).collect::<String>());
    let importing = cluster.spawn(["import", &file.display().to_string(), "--allow-loss", "repeated-timers"]);
    await_text(&cluster, "call TICKS", |ticks| !["", "0"].contains(&ticks));
    cluster.kill(leader);
    importing.finish().ok();
    await_text(&cluster, "call TICKS", |ticks| ticks == "30000");
    cluster.start_node(leader);
    let (first, leader) = (text(&cluster, "timer list --limit 1"), cluster.leader());
    let cancelling = cluster.spawn("timer cancel --command NOTE --yes --timeout 1m".split(' '));
    await_text(&cluster, "timer list --limit 1", |listed| listed != first);
    cluster.kill(leader);
    assert_eq!(cancelling.finish().ok().text(), "cancelled 30,000 timers");
    assert_eq!(text(&cluster, "timer list"), "");
}
