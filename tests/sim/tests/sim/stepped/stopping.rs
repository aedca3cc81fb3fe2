//! A leader that hands over stays until its successor has won.

use crate::stepped::harness::{SteppedCluster, ok};
use outboard_wire::client::{AdminRequest, RequestBody, Response};

/// Returns a cluster in which one follower is away, its leader, and the other follower. That one
/// can only win with the leader's vote.
fn two_of_three() -> (SteppedCluster, usize, usize) {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    cluster.disconnected = Some((leader + 2) % 3);
    cluster.set(leader, "k", "v");
    (cluster, leader, (leader + 1) % 3)
}

#[test]
fn a_stopping_leader_stays_until_its_vote_has_elected_the_successor() {
    let (mut cluster, leader, successor) = two_of_three();
    let term = cluster.nodes[leader].raft().term();
    // A vote is sent only when it is on the disk.
    cluster.stalled = Some(leader);
    let now = cluster.now();
    cluster.nodes[leader].stop(now);
    cluster.until("the request for a vote", |cluster| (cluster.nodes[leader].raft().term() > term).then_some(()));
    cluster.tick();
    assert_eq!((cluster.leader(), cluster.stopped.len()), (None, 0));
    cluster.stalled = None;
    cluster.tick();
    assert_eq!((cluster.leader(), cluster.stopped.first()), (Some(successor), Some(&leader)));
    assert_eq!(cluster.nodes[successor].raft().term().0, term.0 + 1, "one election was enough");
}

#[test]
fn a_stopping_leader_tries_again_if_the_successor_catches_up_late() {
    let (mut cluster, leader, successor) = two_of_three();
    cluster.stalled = Some(successor);
    // The successor cannot take over before it has this entry on its disk.
    let written = cluster.ask(leader, &["SET", "k", "later"]);
    cluster.tick();
    let now = cluster.now();
    cluster.nodes[leader].stop(now);
    // This is longer than one transfer may take.
    cluster.pass_ticks(30);
    cluster.stalled = None;
    assert_eq!(cluster.answer(written), ok());
    cluster.until("the end of the leader", |cluster| cluster.stopped.first().copied());
    assert_eq!(cluster.leader(), Some(successor));
}

#[test]
fn a_transfer_that_waits_for_its_node_ends_for_good_when_another_is_requested() {
    let (mut cluster, leader, slow) = two_of_three();
    cluster.behind = Some(slow);
    cluster.set(leader, "k", "later");
    let [first, second] = [slow, leader].map(|to| {
        cluster.pass_ticks(20);
        cluster.request(leader, RequestBody::Admin(AdminRequest::LeaderTransfer { to: Some(to as u64 + 1) }))
    });
    assert!(matches!(cluster.answer(first), Response::ChangeRefused { .. }));
    assert!(matches!(cluster.answer(second), Response::Transferred { .. }));
    cluster.behind = None;
    cluster.pass_ticks(20);
    assert_eq!(cluster.leader(), Some(leader));
}
