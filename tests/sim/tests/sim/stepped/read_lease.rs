//! A read lease lasts as long as heartbeats do, delays an election by little, and a transfer not at
//! all.

use crate::stepped::harness::{SteppedCluster, command_with, id, reply};
use outboard_node::stepped::LeaseSetting;
use outboard_wire::client::{AdminRequest, Consistency, RequestBody};

/// Returns a cluster whose leader has a lease, the leader, and the two followers.
fn leased() -> (SteppedCluster, usize, [usize; 2]) {
    let mut cluster = SteppedCluster::with_read_lease();
    let leader = cluster.until_leader();
    until_lease(&mut cluster, leader);
    (cluster, leader, [(leader + 1) % 3, (leader + 2) % 3])
}

fn has_lease(cluster: &SteppedCluster, number: usize) -> bool {
    cluster.nodes[number].has_read_lease(cluster.now())
}

fn until_lease(cluster: &mut SteppedCluster, number: usize) {
    cluster.until("a lease", |cluster| has_lease(cluster, number).then_some(()));
}

/// Reads the key before the next tick.
fn read_at_once(cluster: &mut SteppedCluster, number: usize) {
    let mut read = cluster.ask(number, &["GET", "k"]);
    while cluster.step() {}
    assert_eq!(read.poll(), Ok(Some(reply("$1\r\nv\r\n"))));
}

fn transfer(cluster: &mut SteppedCluster, from: usize, to: usize) {
    let _answer = cluster.request(from, RequestBody::Admin(AdminRequest::LeaderTransfer { to: Some(id(to).0) }));
    while cluster.step() {}
}

#[test]
fn an_idle_leader_keeps_its_lease_and_confirms_its_own_reads_and_those_of_followers() {
    let (mut cluster, leader, [follower, _]) = leased();
    for _ in 0..30 {
        cluster.tick();
        assert!(has_lease(&cluster, leader));
    }
    let read = cluster.request(follower, command_with(&["GET", "k"], Consistency::Follower, None));
    assert_eq!(cluster.answer(read), reply("$1\r\nv\r\n"));
    cluster.disconnected = Some(leader);
    read_at_once(&mut cluster, leader);
    assert_eq!(cluster.nodes[leader].metrics().lease_reads(), 2);
}

#[test]
fn a_read_renews_a_lease_that_has_ended() {
    let (mut cluster, leader, _) = leased();
    cluster.disconnected = Some(leader);
    cluster.pass_ticks(5);
    assert!(!has_lease(&cluster, leader));
    cluster.disconnected = None;
    read_at_once(&mut cluster, leader);
    assert!(has_lease(&cluster, leader));
}

#[test]
fn a_transfer_does_not_wait_for_the_promises_and_the_lease_returns_if_it_fails() {
    let (mut cluster, leader, [next, away]) = leased();
    cluster.disconnected = Some(away);
    let _failed = cluster.force_transfer(leader, away);
    assert!(!has_lease(&cluster, leader));
    until_lease(&mut cluster, leader);
    transfer(&mut cluster, leader, next);
    assert_eq!(cluster.leader(), Some(next));
}

#[test]
fn a_quick_election_waits_for_the_promises_but_not_for_the_election_timeout() {
    let (mut cluster, leader, followers) = leased();
    cluster.disconnected = Some(leader);
    let began_us = cluster.now().mono_us;
    while cluster.leader() == Some(leader) {
        let now = cluster.now();
        followers.into_iter().for_each(|follower| cluster.nodes[follower].on_peer_stopped(id(leader), now));
        cluster.tick();
    }
    assert_eq!(cluster.now().mono_us - began_us, 300_000);
    assert!(cluster.leader().is_some() && !has_lease(&cluster, leader));
}

#[test]
fn nodes_that_restart_with_the_lease_turned_off_keep_their_promises_and_give_no_more() {
    let (mut cluster, leader, followers) = leased();
    cluster.read_lease = LeaseSetting::TurnedOff;
    followers.into_iter().for_each(|follower| cluster.reopen(follower));
    cluster.pass_ticks(5);
    assert!(!has_lease(&cluster, leader));
    read_at_once(&mut cluster, leader);
    assert!(!has_lease(&cluster, leader) && cluster.nodes[leader].metrics().lease_reads() == 0);

    // They cannot tell which promises a release refers to, so even a transfer waits.
    transfer(&mut cluster, leader, followers[0]);
    assert_eq!(cluster.leader(), None);
    cluster.tick();
    assert_eq!(cluster.leader(), Some(followers[0]));
}
