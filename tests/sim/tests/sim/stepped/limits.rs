//! The limits of entries: how nodes learn each other's capacities, and writes that need a grant.

use crate::stepped::harness::{SteppedCluster, command};
use outboard_raft::{Entry, Envelope, Message, NodeId, Payload};
use outboard_wire::client::{LocalRequest, Owner, Request, RequestBody, Response};
use outboard_wire::command::TimestampedCommand;
use outboard_wire::peer::PeerMessage;

/// The number of members whose capacity a node knows, with its own.
fn known_capacities(cluster: &mut SteppedCluster, number: usize) -> usize {
    let asked = cluster.request(number, RequestBody::Local(LocalRequest::Limits));
    let Response::Limits(report) = cluster.answer(asked) else { panic!("a node reports its limits") };
    report.members.iter().filter(|(_, capacity)| capacity.is_some()).count()
}

/// A node tells its capacity only to peers whose format level it knows.
#[test]
fn a_lost_message_about_a_format_level_is_repeated() {
    let mut cluster = SteppedCluster::new();
    cluster.loses = |message| matches!(message, PeerMessage::Program(_));
    let leader = cluster.until_leader();
    cluster.pass_ticks(60);
    assert_eq!(known_capacities(&mut cluster, leader), 1);
    cluster.loses = |_| false;
    cluster.until("all capacities", |cluster| (known_capacities(cluster, leader) == 3).then_some(()));
}

#[test]
fn a_capacity_shows_the_format_level_of_a_peer_that_does_not_repeat_it() {
    let mut cluster = SteppedCluster::new();
    cluster.until_leader();
    cluster.until("all capacities", |cluster| (known_capacities(cluster, 0) == 3).then_some(()));
    reconnect(&mut cluster, 0, NodeId(2));
    cluster.loses = |message| matches!(message, PeerMessage::Program(_));
    reconnect(&mut cluster, 1, NodeId(1));
    cluster.until("the first node's capacity", |cluster| (known_capacities(cluster, 1) == 3).then_some(()));
}

/// The node forgets the format level and the capacity of the peer, which notices nothing.
fn reconnect(cluster: &mut SteppedCluster, number: usize, peer: NodeId) {
    let now = cluster.now();
    cluster.nodes[number].on_peer_down(peer, now);
    cluster.nodes[number].on_peer_up(peer, now);
    while cluster.step() {}
}

fn is_grant(entry: &Entry) -> bool {
    matches!(&entry.payload, Payload::Command(payload) if TimestampedCommand::is_grant(payload))
}

#[test]
fn a_granted_write_that_does_not_commit_outlasts_its_timeout_and_then_gets_a_response() {
    let mut cluster = SteppedCluster::with_engine(2);
    let leader = cluster.until_leader();
    cluster.pass_ticks(60);
    cluster.loses = |message| {
        matches!(message, PeerMessage::Raft(Envelope { message: Message::Append { entries, .. }, .. })
            if entries.iter().any(is_grant))
    };
    let (long, now) = (Request { timeout_ms: 300, body: command(&["WRITEMANY", "16000", "10"]) }, cluster.now());
    let mut waiting = cluster.nodes[leader].on_request(Owner::Client("admin".into()), long, now);
    cluster.until("a grant", |cluster| cluster.nodes[leader].log_entries().ok()?.into_iter().find(is_grant));
    cluster.disconnected = Some(leader);
    cluster.pass_ticks(8);
    assert_eq!(waiting.poll(), Ok(None));
    cluster.pass_ticks(120);
    let response = waiting.poll();
    assert!(matches!(response, Ok(Some(Response::Unknown(_)))), "{response:?}");
}
