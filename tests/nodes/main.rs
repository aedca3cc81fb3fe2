//! Tests of whole clusters in this process, with real QUIC connections and real disks.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "a test matches the response that it expects; all others are failures"
)]

mod damage;
mod disks;
mod divergence;
mod enrolment;
mod gateway;
mod harness;
mod heavy;
mod reads;
mod sessions;
mod tables;

use harness::{TEST_TIMEOUT, TestCluster};
use outboard_wire::client::Response;
use std::time::Duration;

#[tokio::test]
async fn a_write_on_any_node_is_read_on_every_other() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    for (number, key) in [(1, "a"), (2, "b"), (3, "c")] {
        assert_eq!(cluster.ask(number, &["SET", key, "1"]).await, reply("+OK\r\n"));
    }
    for number in 1..=3 {
        for key in ["a", "b", "c"] {
            assert_eq!(cluster.ask(number, &["GET", key]).await, reply("$1\r\n1\r\n"));
        }
    }
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn follower_reads_are_linearizable_and_fail_without_a_leader() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    cluster.ask(1, &["SET", "n", "0"]).await;
    let leader = cluster.leader().await;
    let followers: Vec<u64> = (1..=3).filter(|number| *number != leader).collect();
    // Until a follower knows the log's time, which the leader sends every second, it forwards reads.
    tokio::time::sleep(Duration::from_secs(2)).await;
    for number in 1..=50 {
        assert_eq!(cluster.ask(leader, &["INCR", "n"]).await, reply(&format!(":{number}\r\n")));
        for follower in [followers[0], followers[1], leader] {
            let text = number.to_string();
            let length = number.to_string().len();
            assert_eq!(
                cluster.ask_follower(follower, &["GET", "n"], TEST_TIMEOUT).await,
                reply(&format!("${length}\r\n{text}\r\n"))
            );
        }
    }
    // A write with this consistency is an ordinary write.
    assert_eq!(cluster.ask_follower(followers[0], &["INCR", "n"], TEST_TIMEOUT).await, reply(":51\r\n"));
    assert_eq!(cluster.ask_follower(followers[0], &["GET", "n"], TEST_TIMEOUT).await, reply("$2\r\n51\r\n"));
    // On a busy machine, the follower may still have forwarded that read.
    let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
    while cluster.ask_stale(followers[0], &["GET", "n"]).await != reply("$2\r\n51\r\n") {
        assert!(tokio::time::Instant::now() < deadline, "the follower applies the write");
    }
    cluster.kill(leader);
    cluster.kill(followers[1]);
    let alone = cluster.ask_follower(followers[0], &["GET", "n"], Duration::from_secs(1)).await;
    assert!(matches!(alone, Response::NotDone(_)), "{alone:?}");
    assert_eq!(cluster.ask_stale(followers[0], &["GET", "n"]).await, reply("$2\r\n51\r\n"));
    cluster.restart(leader).await;
    assert_eq!(cluster.ask(followers[0], &["INCR", "n"]).await, reply(":52\r\n"));
    assert_eq!(cluster.ask_follower(leader, &["GET", "n"], TEST_TIMEOUT).await, reply("$2\r\n52\r\n"));
}

#[tokio::test]
async fn what_was_acknowledged_survives_the_leaders_death_and_its_return() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    assert_eq!(cluster.ask(1, &["SET", "k", "before"]).await, reply("+OK\r\n"));
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let other = cluster.running()[0];
    assert_eq!(cluster.ask(other, &["GET", "k"]).await, reply("$6\r\nbefore\r\n"));
    assert_eq!(cluster.ask(other, &["SET", "k", "after"]).await, reply("+OK\r\n"));
    cluster.restart(leader).await;
    assert_eq!(cluster.ask(leader, &["GET", "k"]).await, reply("$5\r\nafter\r\n"));
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn all_nodes_killed_at_once_come_back_with_everything() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    for number in 0..100 {
        assert_eq!(cluster.ask(1, &["SET", &format!("k{number}"), "v"]).await, reply("+OK\r\n"));
    }
    for number in 1..=3 {
        cluster.kill(number);
    }
    for number in 1..=3 {
        cluster.restart(number).await;
    }
    assert_eq!(cluster.ask(2, &["DBSIZE"]).await, reply(":100\r\n"));
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_engine_is_replaced_while_it_runs_and_stays_replaced() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV_BASIC).await;
    assert_eq!(cluster.ask(1, &["SET", "n", "41"]).await, reply("+OK\r\n"));
    assert!(
        matches!(cluster.ask(1, &["INCR", "n"]).await, Response::Rejected(text) if text.contains("unknown command"))
    );
    let digest = cluster.push(2, outboard_embedded::KV).await.expect("kv is an engine");
    let upgraded = cluster.upgrade(3, &digest).await;
    let Response::Upgraded(upgraded) = upgraded else { panic!("refused: {upgraded:?}") };
    assert_eq!((&*upgraded.from.name, &*upgraded.to.name), ("kv-basic", "kv"));
    assert_eq!(cluster.ask(1, &["INCR", "n"]).await, reply(":42\r\n"));
    for number in 1..=3 {
        cluster.kill(number);
    }
    // The nodes start with another `--engine`, but the log determines which engine is active.
    for number in 1..=3 {
        cluster.restart(number).await;
    }
    assert_eq!(cluster.ask(3, &["INCR", "n"]).await, reply(":43\r\n"));
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_upgrade_is_refused_until_every_voter_has_the_engine_and_a_late_node_fetches_it() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV_BASIC).await;
    assert_eq!(cluster.ask(1, &["SET", "k", "v"]).await, reply("+OK\r\n"));
    let absent = (1..=3).find(|number| Some(*number) != Some(1)).expect("one of three");
    cluster.kill(absent);
    let digest = cluster.push_to_some(1, outboard_embedded::KV).await;
    let refused = cluster.upgrade(1, &digest).await;
    assert!(
        matches!(&refused, Response::UpgradeRefused(reason) if reason.contains("does not have the engine ready")),
        "{refused:?}"
    );
    cluster.restart(absent).await;
    let upgraded = cluster.upgrade_when_ready(1, &digest).await;
    assert!(matches!(upgraded, Response::Upgraded(_)), "{upgraded:?}");
    assert_eq!(cluster.ask(absent, &["APPEND", "k", "w"]).await, reply(":2\r\n"));
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_node_that_lacks_the_running_engine_fetches_it_and_goes_on() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    assert_eq!(cluster.ask(1, &["SET", "k", "v"]).await, reply("+OK\r\n"));
    cluster.kill(3);
    cluster.delete_engines(3);
    // It starts with another engine, so it does not have the active one.
    cluster.restart_with(3, outboard_embedded::KV_BASIC).await;
    assert_eq!(cluster.ask_stale(3, &["STRLEN", "k"]).await, reply(":1\r\n"));
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_follower_behind_the_compacted_log_gets_a_snapshot() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    assert_eq!(cluster.ask(1, &["SET", "k", "v"]).await, reply("+OK\r\n"));
    let leader = cluster.leader().await;
    let behind = (1..=3).find(|number| *number != leader).expect("two others");
    // A majority must still have all data after this node has lost its disk.
    cluster.assert_equal_states().await;
    cluster.kill(behind);
    cluster.lose_data(behind);
    for number in (1..=3).filter(|number| *number != behind) {
        // After the compaction, the logs of the others begin at the state of their tables.
        cluster.stop(number);
        cluster.compact_log(number);
    }
    for number in 1..=3 {
        cluster.restart(number).await;
    }
    assert_eq!(cluster.ask_stale(behind, &["GET", "k"]).await, reply("$1\r\nv\r\n"));
    cluster.assert_equal_states().await;
}

#[tokio::test]
async fn limits_are_checked_before_the_log_and_say_what_they_are() {
    let mut cluster = TestCluster::start(1, outboard_embedded::KV).await;
    let key = "k".repeat(65_537);
    let value = "v".repeat((1 << 20) + 1);
    // The node's first report on its engine is in the log, so no more entries are appended
    // without a request.
    assert_eq!(cluster.ask(1, &["GET", "k"]).await, reply("_\r\n"));
    cluster.until_engines_are_ready(1).await;
    let before = cluster.status(1).await.log_last;
    for (arguments, word) in [
        (vec!["SET", &key, "v"], "a key is longer"),
        (vec!["SET", "k", &value], "a value is longer"),
        (vec!["NOSUCH", "x"], "unknown command"),
        (vec!["SET", "k"], "wrong number of arguments"),
    ] {
        let response = cluster.ask(1, &arguments).await;
        assert!(matches!(&response, Response::Rejected(text) if text.contains(word)), "{response:?}");
    }
    assert_eq!(cluster.status(1).await.log_last, before, "none of the requests reached the log");
}

#[tokio::test]
async fn no_engine_failure_stops_the_nodes_or_makes_them_diverge() {
    let mut cluster = TestCluster::start(3, outboard_test_engines::CHAOS).await;
    assert_eq!(cluster.ask(1, &["SET", "k", "v"]).await, reply("+OK\r\n"));
    for mode in ["TRAP", "SPIN", "RECURSE", "EAT", "GARBAGE", "HUGE", "BIGVALUE", "REJECT"] {
        let response = cluster.ask(2, &[mode]).await;
        assert!(matches!(response, Response::Failed(_) | Response::Rejected(_)), "{mode}: {response:?}");
        assert_eq!(cluster.ask(3, &["GET", "k"]).await, reply("$1\r\nv\r\n"), "after {mode}");
    }
    cluster.assert_equal_states().await;
}

#[tokio::test]
async fn leadership_moves_when_asked_and_a_node_that_stops_hands_it_over() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let leader = cluster.leader().await;
    let next = (1..=3).find(|number| *number != leader).expect("two others");
    assert!(matches!(cluster.transfer(leader, next).await, Response::Transferred { to, .. } if to == next));
    assert_eq!(cluster.leader().await, next);
    assert_eq!(cluster.ask(leader, &["SET", "k", "v"]).await, reply("+OK\r\n"));
    cluster.stop(next);
    assert_eq!(cluster.ask(leader, &["GET", "k"]).await, reply("$1\r\nv\r\n"));
}

fn reply(text: &str) -> Response {
    Response::Reply(text.to_owned().into())
}
