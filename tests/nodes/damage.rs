//! Damaged and missing logs: what a node recovers by itself, and what its peers restore.

use super::reply;
use crate::harness::TestCluster;
use outboard_node::{LogOptions, RecoverError, RecoveryPlan, StartError};
use outboard_tests::{read, read_bytes, write_file};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

/// Enough writes for several segments of [`small`].
const WRITES: usize = 60;

/// Small segments that a few writes fill, and a scrubber without long pauses.
fn small() -> LogOptions {
    LogOptions {
        segment_bytes: 4 << 10,
        scrub_bytes_per_second: 1 << 30,
        scrub_pause: Duration::from_millis(20),
        ..LogOptions::default()
    }
}

async fn filled(nodes: u64) -> TestCluster {
    let mut cluster = TestCluster::start_with_log(nodes, outboard_embedded::KV, small()).await;
    for number in 0..WRITES {
        assert_eq!(cluster.ask(1, &["SET", &format!("k{number}"), &"v".repeat(200)]).await, reply("+OK\r\n"));
    }
    if nodes > 1 {
        cluster.assert_equal_states().await;
    }
    cluster
}

/// Flips a bit in the middle of the written part of a segment. It writes in place, because a
/// running node that reads a truncated file would see an error of the disk instead.
fn damage(segment: &Path) {
    let bytes = read_bytes(segment);
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("it is written");
    let file = std::fs::File::options().write(true).open(segment).expect("a segment can be opened");
    file.write_all_at(&[bytes[end / 2] ^ 0x20], (end / 2) as u64).expect("a segment can be written");
}

/// Checks that a repaired node has all rights again: the cluster works with only this node and one
/// other.
async fn counts_again(cluster: &mut TestCluster, repaired: u64) {
    cluster.until(repaired, "whole", |status| !status.suspended).await;
    cluster.assert_equal_states().await;
    cluster.until_no_damaged_files(repaired).await;
    let other = (1..=3).find(|number| *number != repaired).expect("two others");
    cluster.kill(other);
    // Requests that were sent to the killed node have an unknown outcome. A read can be repeated.
    assert_eq!(cluster.ask(repaired, &["GET", "nothing"]).await, reply("_\r\n"));
    assert_eq!(cluster.ask(repaired, &["SET", "after", "1"]).await, reply("+OK\r\n"));
    cluster.restart(other).await;
    cluster.assert_equal_states().await;
    // The loss is not reported again after a restart.
    cluster.kill(repaired);
    cluster.restart(repaired).await;
    assert!(!cluster.status(repaired).await.suspended);
}

/// REGRESSIONS D2: damage before acknowledged entries does not truncate the log, and the node does
/// not vote as if the entries had never existed. It gets them again from its peers.
#[tokio::test]
#[ignore = "slow"]
async fn d2_a_node_with_a_damaged_log_is_suspended_until_the_leader_has_restored_its_entries() {
    let mut cluster = filled(3).await;
    (1..=3).for_each(|number| cluster.kill(number));
    cluster.lose_tables(3);
    let segments = cluster.segments(3);
    assert!(segments.len() >= 3);
    damage(&segments[1]);
    cluster.restart(3).await;
    let alone = cluster.status(3).await;
    assert!(alone.suspended && alone.leader.is_none() && alone.log_last == 0, "{alone:?}");
    assert!(cluster.keeps_damaged_files(3));
    for number in 1..=2 {
        cluster.restart(number).await;
    }
    counts_again(&mut cluster, 3).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_damaged_range_that_the_others_have_compacted_comes_as_a_snapshot() {
    let mut cluster = filled(3).await;
    (1..=3).for_each(|number| cluster.stop(number));
    cluster.lose_tables(3);
    damage(&cluster.segments(3)[0]);
    for number in 1..=2 {
        cluster.compact_log(number);
        cluster.restart(number).await;
    }
    cluster.restart(3).await;
    counts_again(&mut cluster, 3).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn damaged_log_entries_that_the_tables_contain_are_repaired_without_the_peers() {
    let mut cluster = filled(3).await;
    (1..=3).for_each(|number| cluster.stop(number));
    for segment in cluster.segments(3).iter().take(3) {
        damage(segment);
    }
    cluster.restart(3).await;
    let alone = cluster.status(3).await;
    assert!(!alone.suspended && alone.applied > WRITES as u64, "{alone:?}");
    assert!(!cluster.keeps_damaged_files(3));
    // The node can vote immediately, so that two nodes form a quorum.
    cluster.restart(2).await;
    assert_eq!(cluster.ask(3, &["GET", "k7"]).await, reply(&format!("$200\r\n{}\r\n", "v".repeat(200))));
    cluster.restart(1).await;
    cluster.assert_equal_states().await;
}

/// Two of three nodes are running, but one of them can't vote. No leader can be elected until the
/// third node starts.
async fn counts_for_nothing_until_the_third_comes(cluster: &mut TestCluster, forgetful: u64) {
    cluster.restart(1).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(cluster.status(forgetful).await.suspended);
    assert_eq!((cluster.status(forgetful).await.leader, cluster.status(1).await.leader), (None, None));
    cluster.restart(2).await;
    counts_again(cluster, forgetful).await;
}

/// REGRESSIONS E20, M16: a node that has forgotten its votes can't vote until a leader that was
/// elected without it has restored all its data.
#[tokio::test]
#[ignore = "slow"]
async fn e20_a_node_whose_log_is_gone_while_its_tables_are_not_has_no_vote_until_it_is_readmitted() {
    let mut cluster = filled(3).await;
    (1..=3).for_each(|number| cluster.kill(number));
    cluster.lose_log(3);
    cluster.restart(3).await;
    counts_for_nothing_until_the_third_comes(&mut cluster, 3).await;
}

/// REGRESSIONS E20, M16: only `node.toml` shows that the node has been part of the cluster.
#[tokio::test]
#[ignore = "slow"]
async fn e20_a_node_whose_log_and_tables_are_gone_has_no_vote_until_it_is_readmitted() {
    let mut cluster = filled(3).await;
    (1..=3).for_each(|number| cluster.kill(number));
    cluster.lose_tables(3);
    cluster.lose_log(3);
    cluster.restart(3).await;
    // Restart the node once more before a peer can restore anything. It must not mistake its new
    // log for the original one.
    cluster.kill(3);
    cluster.restart(3).await;
    counts_for_nothing_until_the_third_comes(&mut cluster, 3).await;
}

/// A copy from before the first entry does not know that data is missing. The leader notices it,
/// because the node has acknowledged later entries.
#[tokio::test]
#[ignore = "slow"]
async fn a_node_that_starts_from_an_older_copy_of_its_directory_halts_and_is_restored_after_a_restart() {
    let mut cluster = filled(3).await;
    let victim = if cluster.leader().await == 3 { 2 } else { 3 };
    cluster.kill(victim);
    cluster.lose_tables(victim);
    cluster.lose_log(victim);
    let file = cluster.dir(victim).join("node.toml");
    let text = read(&file);
    write_file(&file, text.replace("begun = true\n", ""));
    cluster.restart(victim).await;
    let halt = cluster.until_ended(victim).await;
    assert!(halt.kind == outboard_node::HaltKind::Corruption && halt.reason.contains("older copy"), "{halt}");
    cluster.restart(victim).await;
    counts_again(&mut cluster, victim).await;
}

#[tokio::test]
async fn a_single_node_refuses_to_start_with_a_missing_or_truncated_log() {
    let mut cluster = filled(1).await;
    cluster.kill(1);
    cluster.lose_tables(1);
    let last = cluster.segments(1).pop().expect("a segment");
    let whole = read_bytes(&last);
    write_file(&last, &whole[..300]);
    let refusal = cluster.try_restart(1).expect_err("starting would lose acknowledged writes").to_string();
    assert!(refusal.contains("no other voter"), "{refusal}");
    cluster.lose_log(1);
    for _ in 0..2 {
        let refusal = cluster.try_restart(1).expect_err("starting would lose acknowledged writes").to_string();
        assert!(refusal.contains("the log in") && refusal.contains("is missing"), "{refusal}");
    }
}

#[tokio::test]
async fn a_single_node_reports_a_damaged_log_and_does_not_modify_it() {
    let mut cluster = filled(1).await;
    cluster.kill(1);
    cluster.lose_tables(1);
    let segments = cluster.segments(1);
    damage(&segments[1]);
    let bytes = |cluster: &TestCluster| cluster.segments(1).iter().map(read_bytes).collect::<Vec<_>>();
    let before = bytes(&cluster);
    for _ in 0..2 {
        let refusal = cluster.try_restart(1).expect_err("starting would lose acknowledged writes");
        assert!(matches!(refusal, StartError::Corrupt(_)), "{refusal}");
        let file = segments[1].file_name().and_then(|name| name.to_str()).expect("text");
        assert!(refusal.to_string().contains(file) && refusal.to_string().contains("no other voter"), "{refusal}");
    }
    assert_eq!(bytes(&cluster), before);
    assert!(!cluster.keeps_damaged_files(1));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_running_node_detects_and_removes_a_damaged_log_segment() {
    let mut cluster = filled(3).await;
    let victim = cluster.leader().await;
    let damaged = cluster.segments(victim).remove(0);
    damage(&damaged);
    cluster
        .until(victim, "free of the damaged segment", |status| status.log_first > 1 && status.damage.is_none())
        .await;
    cluster.until_gone(&damaged).await;
    assert_eq!(cluster.ask(victim, &["SET", "after", "1"]).await, reply("+OK\r\n"));
    cluster.assert_equal_states().await;
    // The damage has no effect on the next start.
    cluster.kill(victim);
    cluster.restart(victim).await;
    assert!(!cluster.status(victim).await.suspended);
    cluster.assert_equal_states().await;
}

#[tokio::test]
async fn a_node_that_was_recovered_alone_is_not_affected_by_an_old_node_that_returns() {
    let mut cluster = filled(3).await;
    (1..=3).for_each(|number| cluster.kill(number));
    let refused = RecoveryPlan::of(&[cluster.dir(1).to_path_buf(), cluster.dir(2).to_path_buf()])
        .expect_err("two of three can elect a leader");
    assert!(matches!(refused, RecoverError::NotNeeded(_)), "{refused}");
    let plan = RecoveryPlan::of(&[cluster.dir(1).to_path_buf()]).expect("a plan");
    assert_eq!((plan.voters, plan.missing_voters.len(), plan.incarnation), (3, 2, 1));
    plan.apply().expect("applied");
    cluster.restart(1).await;
    assert_eq!(cluster.ask(1, &["SET", "after", "1"]).await, reply("+OK\r\n"));
    let term = cluster.status(1).await.term;
    cluster.restart(3).await;
    assert_eq!(cluster.until_ended(3).await.kind, outboard_node::HaltKind::Fenced);
    assert_eq!(cluster.ask(1, &["GET", "after"]).await, reply("$1\r\n1\r\n"));
    assert_eq!(cluster.status(1).await.term, term);
}
