//! `engine logs` shows each message of the engine once, whatever happens to the nodes.

use crate::engine_changes::cluster_with;
use outboard_test_engines::CHAOS;
use outboard_tests::{Cluster, Reply, Running, wait_for};
use serde_json::{Value, json};

fn printed(logs: &Running) -> Vec<Value> {
    let text = logs.stdout_text();
    let all = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    all.filter(|item| item["$type"] == "engine_message").collect()
}

/// Writes a message of this length, and returns all messages up to it.
fn until_length(cluster: &Cluster, logs: &Running, length: usize) -> Vec<Value> {
    cluster.run(["call", "LOGSPAM", "k", "1", &length.to_string()]).ok();
    wait_for("the message", || {
        let messages = printed(logs);
        messages.iter().any(|message| message["text"] == "!".repeat(length)).then_some(messages)
    })
}

#[test]
fn each_message_appears_once_while_the_leader_dies_and_all_nodes_restart() {
    let mut cluster = cluster_with(3, CHAOS).started();
    cluster.run(["call", "LOGSPAM", "k", "2", "1"]).ok();
    let logs = cluster.spawn(["engine", "logs", "--level", "info", "-o", "json"]);
    // Only one node has the message of a read, and a later message of another node can overtake it.
    let until_count = |count: usize| wait_for("the read", || Some(printed(&logs)).filter(|all| all.len() >= count));
    cluster.run(["call", "TRAP", "k"]).assert_exit(7);
    cluster.run(["call", "LOGSPAMQ", "1", "2"]).ok();
    let follower = cluster.address(if until_count(4)[3]["node"] == "n1" { 2 } else { 1 }).to_string();
    // Only a stale read is sure to run there: a node that has just started may forward any other.
    cluster.run(["call", "LOGSPAMQ", "1", "2", "--consistency", "stale", "--endpoint", &follower]).ok();
    until_count(5);
    cluster.run(["call", "TRAPQ"]).assert_exit(7);
    until_count(6);
    until_length(&cluster, &logs, 3);
    let leader = cluster.leader();
    cluster.kill(leader);
    until_length(&cluster, &logs, 4);
    cluster.crash_and_restart_all();
    let messages = until_length(&cluster, &logs, 5);

    let is_said = |line: &&str| !line.starts_with("at chaos::");
    let last_line = |message: &Value| message["text"].as_str()?.lines().rfind(is_said).map(str::to_owned);
    let shown: Value = messages.iter().map(|it| json!([it["command"], it["level"], last_line(it)])).collect();
    let expected = json!([
        ["LOGSPAM", "info", "!"],
        ["LOGSPAM", "info", "!"],
        ["TRAP", "error", "chaos was asked to trap"],
        ["LOGSPAMQ", "info", "!!"],
        ["LOGSPAMQ", "info", "!!"],
        ["TRAPQ", "error", "chaos was asked to trap"],
        ["LOGSPAM", "info", "!!!"],
        ["LOGSPAM", "info", "!!!!"],
        ["LOGSPAM", "info", "!!!!!"],
    ]);
    assert_eq!(shown, expected);
    assert_ne!(messages[3]["node"], messages[4]["node"]);
}

#[test]
fn a_flood_is_bounded_and_reported_and_only_an_admin_sees_it() {
    let cluster = cluster_with(1, CHAOS).started();
    let mut redis = cluster.redis_client(1);
    for _ in 0..60 {
        redis.call(["LOGSPAM", "k", "15", "4000"]);
        redis.call(["LOGSPAMQ", "15", "4000"]);
    }
    redis.call(["LOGSPAMQ", "20", "1"]);
    redis.call(["TRAP", "k"]);
    let all = cluster.run(["engine", "logs", "--no-follow"]).ok();
    let all = all.assert_stderr(["dropped messages of writes up to entry", "n1 has dropped"]);
    assert!((3 << 20..4 << 20).contains(&all.stdout.len()), "{} bytes", all.stdout.len());
    let last = cluster.run(["engine", "logs", "--no-follow", "--level", "warn", "--tail", "2"]).ok();
    let [dropped, panic, message, .., frame] = last.text().lines().collect::<Vec<_>>()[..] else { panic!("{last}") };
    assert!(dropped.ends_with("WARN   LOGSPAMQ  (4 more messages of this call were dropped)"), "{last}");
    assert!(panic.contains("ERROR  TRAP  panicked at ") && message == "  | chaos was asked to trap", "{last}");
    assert_eq!(frame, "  | at chaos::trap");

    let token = cluster.run(["token", "create", "--client", "deployer", "-o", "json"]).ok().document();
    let (node, context) = (cluster.address(1).to_string(), cluster.folder().join("ana.toml").display().to_string());
    let token = token["token"].as_str().expect("a token");
    cluster.program().run(["join", &node, token, "--name", "ana", "-c", &context]).ok();
    let refused = cluster.program().run(["engine", "logs", "-c", &context]).assert_stderr(["admin"]);
    assert!(refused.code != Some(0) && refused.stdout.is_empty(), "{refused}");
}

#[test]
fn failures_in_a_loop_give_a_short_log_with_functions_and_leave_equal_states() {
    let mut cluster = cluster_with(3, CHAOS).started();
    let mut redis = cluster.redis_client(cluster.leader());
    for round in 0..300 {
        for kind in ["remove", "index"] {
            assert_eq!(redis.call(["MISTAKE", kind, "secret"]), Reply::Error("ERR ENGINE trapped".to_owned()));
        }
        redis.call(["SET", "round", &round.to_string()]);
    }
    let errors = cluster.run(["engine", "logs", "--no-follow", "--level", "error"]).ok();
    let expected = "ENGINE trapped: `remove` of a key that table indexed(5) does not have";
    assert_eq!(errors.text().matches(expected).count(), 300);
    let log = cluster.log(1);
    assert!(log.contains("the engine trapped: `remove`") && log.contains("at chaos::mistakes::make"), "{log}");
    assert!(log.lines().count() < 300 && !log.contains("secret"), "{log}");

    // This node applies the entries again, and logs nothing.
    cluster.kill(3);
    cluster.set_environment(3, vec![("OUTBOARD_LOG".to_owned(), "off".to_owned())]);
    cluster.start_node(3);
    cluster.settled();
}
