//! Timers, and housekeeping that fails, in a plain engine and in an extension of an extension.

use crate::engine_changes::cluster_with;
use crate::monitoring::get;
use outboard_test_engines::{CHORES, CHORES_KV};
use outboard_tests::{Cluster, Redis, Reply, free_addresses, wait_for};
use serde_json::Value;
use std::time::Duration;

fn connect(cluster: &Cluster, n: usize) -> Redis {
    let mut redis = wait_for("the Redis listener", || Redis::connect(cluster.redis(n)).ok());
    wait_for("a node with an engine and a leader", || (!redis.call(["TICKS"]).is_error()).then_some(()));
    redis
}

fn call(cluster: &Cluster, line: &str) -> String {
    cluster.run(["call", "--timeout", "60s"].into_iter().chain(line.split(' '))).ok().text().to_owned()
}

fn await_reply(cluster: &Cluster, line: &str, expected: &str) {
    wait_for(&format!("{line} to return {expected}"), || (call(cluster, line) == expected).then_some(()));
}

fn faults(cluster: &Cluster) -> Option<Vec<Value>> {
    cluster.try_status()?.0["housekeeping_faults"].as_array().cloned()
}

/// Waits until the only fault has this in its reason.
fn await_fault(cluster: &Cluster, reason: &str) -> Value {
    let is_it = |fault: &Value| fault["reason"].as_str().is_some_and(|text| text.contains(reason));
    wait_for(reason, || faults(cluster).filter(|faults| faults.len() == 1)?.pop().filter(is_it))
}

fn await_no_fault(cluster: &Cluster) {
    wait_for("the end of the warning", || faults(cluster).filter(Vec::is_empty));
}

/// Lets the housekeeping of `chores` fail in each of these ways, and calls `meanwhile` each time.
fn break_and_mend(cluster: &Cluster, ways: &[(&str, &str)], meanwhile: impl Fn()) {
    for (how, reason) in ways {
        call(cluster, &format!("FAULT {how}"));
        call(cluster, "PILE 1");
        let fault = await_fault(cluster, reason);
        assert_eq!((&fault["engine"], &fault["work"]), (&"chores".into(), &"housekeeping".into()));
        let status = cluster.run(["status"]).ok();
        assert!(status.text().contains("the housekeeping of chores is stuck: housekeeping."), "{}", status.text());
        meanwhile();
        call(cluster, "FAULT none");
        await_reply(cluster, "PILED", "0");
        await_no_fault(cluster);
    }
}

#[test]
fn the_base_goes_on_while_the_housekeeping_of_an_extension_is_stuck() {
    let cluster = cluster_with(1, CHORES_KV).started();
    cluster.run(["limits", "set", "fuel", "100000000"]).ok();
    let ways = [
        ("panics", "dropped the broom"),
        ("idles", "does not advance"),
        ("spins", "housekeeping.run fails: ENGINE"),
        ("due-panics", "housekeeping.due fails: ENGINE trapped"),
        ("due-spins", "housekeeping.due fails: ENGINE"),
    ];
    break_and_mend(&cluster, &ways, || {
        for line in ["SET brief x PX 1", "LITTER", "LATER t 0 SET timer x PX 1"] {
            call(&cluster, line);
        }
        await_reply(&cluster, "LITTERED", "0");
        await_reply(&cluster, "DBSIZE", "0");
    });
}

#[test]
fn a_trigger_catches_up_after_an_absence_and_its_panic_does_not_stop_expiry() {
    let mut cluster = cluster_with(1, CHORES_KV).started();
    let mut client = connect(&cluster, 1);
    let pairs = (0..700).flat_map(|number| [format!("k{number}"), String::new()]);
    assert_eq!(client.call(["MSET".to_owned()].into_iter().chain(pairs)), Reply::ok());
    call(&cluster, "TALLY k");
    cluster.crash_and_restart_all();
    await_reply(&cluster, "TALLIED", "keys=700 resets=1 failed=0");
    let next = cluster.engine_file("next", &[CHORES_KV, b"\0\x02\x01x"].concat());
    cluster.run(["engine", "upgrade", &next, "--trial", "0s"]).ok();
    assert_eq!(call(&cluster, "TALLIED"), "keys=700 resets=1 failed=0");

    cluster.run(["engine", "upgrade", "kv", "--trial", "0s", "--yes", "--allow-removed", "TALLY,TALLIED,TICKS"]).ok();
    call(&cluster, "DEL k1 k2");
    cluster.run(["engine", "rollback", "--yes"]).ok();
    assert!(!call(&cluster, "TALLIED").contains("resets=1"));
    await_reply(&cluster, "TALLIED", "keys=698 resets=2 failed=0");

    let mut client = connect(&cluster, 1);
    for line in ["MULTI", "PEXPIRE k3 50", "PEXPIRE k4 50", "JINX k3", "EXEC"] {
        assert!(!client.call(line.split(' ')).is_error());
    }
    await_reply(&cluster, "DBSIZE", "696");
    await_reply(&cluster, "TALLIED", "keys=697 resets=2 failed=1");
    call(&cluster, "JINX none");
    await_reply(&cluster, "TALLIED", "keys=696 resets=2 failed=0");
}

#[test]
fn faulty_housekeeping_of_a_plain_engine_is_reported_and_a_backlog_is_not() {
    let http = free_addresses(1)[0];
    let cluster = cluster_with(1, CHORES).with_arguments(["--http", &http.to_string()]).started();
    let await_metric = |line: &str| wait_for(line, || get(http, "/metrics").filter(|(_, page)| page.contains(line)));
    // More steps than make idle work stuck, all with the same time.
    call(&cluster, "PILE 45");
    await_reply(&cluster, "PILED", "0");
    assert!(!cluster.log(1).contains("is stuck"), "{}", cluster.log(1));

    let ways = [
        ("errs", "housekeeping.run returns an error: ERR no broom"),
        ("due-errs", "housekeeping.due returns an error: ERR no broom"),
        ("due-babbles", "returns neither a time nor nil: +soon"),
    ];
    break_and_mend(&cluster, &ways, || drop(await_metric("\noutboard_housekeeping_faults 1\n")));
    await_metric("\noutboard_housekeeping_faults 0\n");
}

#[test]
fn idle_housekeeping_backs_off_and_a_new_leader_warns_too() {
    let cluster = cluster_with(3, CHORES).started();
    call(&cluster, "FAULT idles");
    call(&cluster, "PILE 1");
    await_fault(&cluster, "does not advance");
    cluster.make_leader(cluster.leader() % 3 + 1);
    await_fault(&cluster, "does not advance");
    // A slow machine only lowers the number of entries.
    wait_for("a second without an entry", || {
        let before = cluster.status().commit();
        std::thread::sleep(Duration::from_secs(1));
        (cluster.status().commit() == before).then_some(())
    });
}

#[test]
fn a_timer_changes_the_keys_of_its_database_and_clients_cannot_run_timers() {
    let cluster = cluster_with(1, CHORES).started();
    let (mut client, mut watcher) = (connect(&cluster, 1), connect(&cluster, 1));
    for connection in [&mut client, &mut watcher] {
        assert_eq!(connection.call(["SELECT", "1"]), Reply::ok());
    }
    assert_eq!(client.call(["LATER", "t", "1000", "NOTE", "k"]), Reply::ok());
    watcher.call(["WATCH", "k"]);
    let has_seen_timer = watcher.call(["NOTES"]) == Reply::bulk("k1,");
    await_reply(&cluster, "NOTES", "k1,");
    watcher.call(["MULTI"]);
    watcher.call(["TICKS"]);
    assert!(watcher.call(["EXEC"]) == Reply::Nil || has_seen_timer);

    let refused = client.call(["HOUSEKEEPING-TIMERS", "PENDING", "1", "1"]);
    assert!(matches!(refused, Reply::Error(text) if text.starts_with("ERR unknown command")));
    let Reply::Array(listed) = client.call(["COMMAND", "LIST"]) else { panic!("a list of commands") };
    let is_listed = |name| listed.contains(&Reply::bulk(name));
    assert!(is_listed("later") && !is_listed("housekeeping-due") && !is_listed("housekeeping-timers"));
}

#[test]
fn a_backlog_of_timers_drains_in_bounded_steps() {
    let cluster = cluster_with(1, CHORES).started();
    let before = cluster.status().commit();
    for first in (0..100_000).step_by(20_000) {
        call(&cluster, &format!("MANY {first} 20000"));
    }
    await_reply(&cluster, "TICKS", "100000");
    let entries = cluster.status().commit() - before;
    assert!((100_000 / 512..5_000).contains(&entries), "{entries} entries");
    await_no_fault(&cluster);
}
