//! A node says that it catches up until it has what the leader has.

use super::harness::SteppedCluster;
use outboard_wire::client::{LocalRequest, RequestBody, Response};

/// Whether a node catches up, as the leader learns it for `status`.
fn catches_up(cluster: &mut SteppedCluster, leader: usize, number: usize) -> bool {
    let response = cluster.submit(leader, RequestBody::Local(LocalRequest::Conditions));
    let Response::Conditions(all) = response else { panic!("no conditions: {response:?}") };
    all.iter().find(|condition| condition.node == number as u64 + 1).expect("the node responds").is_catching_up
}

fn until_level(cluster: &mut SteppedCluster, leader: usize, number: usize) {
    cluster.until("the node to catch up", |cluster| (!catches_up(cluster, leader, number)).then_some(()));
}

/// A cluster with its leader, and a follower that has caught up.
fn formed() -> (SteppedCluster, usize, usize) {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    let follower = (leader + 1) % 3;
    until_level(&mut cluster, leader, follower);
    (cluster, leader, follower)
}

#[test]
fn a_node_that_restarts_in_the_middle_of_a_snapshot_catches_up_until_it_is_installed() {
    let (mut cluster, leader, away) = formed();
    cluster.begin_slow_snapshot(leader, away);
    cluster.reopen(away);
    cluster.pass_ticks(60);
    assert!(catches_up(&mut cluster, leader, away));

    cluster.slow = false;
    until_level(&mut cluster, leader, away);
    assert!(cluster.snapshots > 0);
}

#[test]
fn a_node_that_was_cut_off_for_long_catches_up_again_and_one_that_trails_does_not() {
    let (mut cluster, leader, away) = formed();
    cluster.behind = Some(away);
    cluster.set(leader, "k", "v");
    cluster.pass_ticks(60);
    assert!(!catches_up(&mut cluster, leader, away), "three seconds behind is no absence");

    cluster.disconnected = Some(away);
    cluster.pass_ticks(220);
    cluster.disconnected = None;
    cluster.pass_ticks(60);
    assert!(catches_up(&mut cluster, leader, away));

    cluster.behind = None;
    until_level(&mut cluster, leader, away);
}
