//! A node whose tables were changed silently replaces them by those of the majority, without an
//! operator and without a restart of the process.

use super::reply;
use crate::harness::TestCluster;
use outboard_node::LogOptions;
use outboard_wire::access::{NodeRole, TokenPurpose};
use outboard_wire::client::Response;
use outboard_wire::status::DivergenceStage;
use std::time::Duration;

/// A cluster that does not compare its content, so that a difference stays hidden until a command
/// meets it.
async fn start(nodes: u64) -> TestCluster {
    let options = LogOptions { compare_pause: Duration::MAX, ..LogOptions::default() };
    TestCluster::start_with_log(nodes, outboard_embedded::KV, options).await
}

/// Sets the counter `n` to 7, and changes it to 5 in the tables of this node.
async fn corrupt(cluster: &mut TestCluster, victim: u64) {
    let asked = cluster.running()[0];
    assert_eq!(cluster.ask(asked, &["SET", "n", "7"]).await, reply("+OK\r\n"));
    cluster.assert_equal_states().await;
    cluster.stop(victim);
    cluster.corrupt(victim, "n", "5");
    cluster.restart(victim).await;
    cluster.assert_equal_states().await;
}

/// Increments the counter, and waits until this node has noticed the difference and replaced its
/// state.
async fn heals(cluster: &mut TestCluster, victim: u64) {
    let other = cluster.running().into_iter().find(|number| *number != victim).expect("there are others");
    cluster.ask(other, &["INCR", "n"]).await;
    let first = cluster.status(other).await.log_last;
    let is_restored = |stage| stage == Some(DivergenceStage::Restored);
    cluster.until(victim, "restored", |status| is_restored(status.diverged.as_ref().map(|found| found.stage))).await;
    let status = cluster.status(victim).await;
    let found = status.diverged.expect("the status has the difference");
    assert!(
        found.equal_at < found.differs_at && found.differs_at <= first && found.engine.starts_with("kv "),
        "{found:?}"
    );
    assert!(!status.suspended);
    cluster.assert_equal_states().await;
    assert_eq!(cluster.ask_stale(victim, &["GET", "n"]).await, reply("$1\r\n8\r\n"));
    for number in cluster.running().into_iter().filter(|number| *number != victim) {
        let found = cluster.status(number).await.diverged;
        assert_eq!(found, None, "n{number} has the right state");
    }
    // The next start does not report it again.
    cluster.stop(victim);
    cluster.restart(victim).await;
    assert_eq!(cluster.status(victim).await.diverged, None);
    cluster.assert_equal_states().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_follower_replaces_a_state_that_was_changed_silently() {
    let mut cluster = start(3).await;
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    corrupt(&mut cluster, follower).await;
    let gateway = cluster.node(follower).gateway();
    heals(&mut cluster, follower).await;
    drop(gateway);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_leader_replaces_a_state_that_was_changed_silently() {
    let mut cluster = start(3).await;
    let victim = cluster.leader().await;
    corrupt(&mut cluster, victim).await;
    let other = victim % 3 + 1;
    assert!(matches!(cluster.transfer(other, victim).await, Response::Transferred { to, .. } if to == victim));
    heals(&mut cluster, victim).await;
}

/// The directory of this node lists only itself. It knows the other nodes only from its tables.
#[tokio::test]
#[ignore = "slow"]
async fn the_first_node_of_a_grown_cluster_replaces_a_diverged_state() {
    let mut cluster = start(1).await;
    let token = cluster.token(TokenPurpose::Node(NodeRole::Voter), 2).await;
    for number in 2..=3 {
        assert_eq!(cluster.join(1, &token).await.expect("let in"), number);
    }
    cluster.until_voters(&[1, 2, 3]).await;
    corrupt(&mut cluster, 1).await;
    heals(&mut cluster, 1).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn if_two_nodes_have_diverged_neither_discards_its_state() {
    let mut cluster = start(2).await;
    corrupt(&mut cluster, 2).await;
    // The write is answered with the state of the leader.
    assert!(matches!(cluster.transfer(2, 1).await, Response::Transferred { to: 1, .. }));
    assert_eq!(cluster.ask(1, &["INCR", "n"]).await, reply(":8\r\n"));
    for number in 1..=2 {
        let is_undecided = |stage| stage == Some(DivergenceStage::Undecided);
        cluster
            .until(number, "undecided", |status| is_undecided(status.diverged.as_ref().map(|found| found.stage)))
            .await;
    }
    assert_eq!(cluster.ask_stale(1, &["GET", "n"]).await, reply("$1\r\n8\r\n"));
    assert_eq!(cluster.ask_stale(2, &["GET", "n"]).await, reply("$1\r\n6\r\n"));
}
