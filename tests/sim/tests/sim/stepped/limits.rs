//! The limits of entries: how nodes learn each other's capacities, and writes that need a grant.

use crate::stepped::harness::{SteppedCluster, command, ok, reply};
use bytes::Bytes;
use outboard_raft::{Entry, Envelope, Message, NodeId, Payload};
use outboard_wire::client::{AdminRequest, LocalRequest, Owner, Request, RequestBody, Response, TransactionRequest};
use outboard_wire::command::TimestampedCommand;
use outboard_wire::entry_limits::Limit;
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

#[test]
fn commands_that_cannot_succeed_are_rejected_before_the_log() {
    let mut cluster = SteppedCluster::with_engine(1);
    cluster.set(0, "k", "v");
    cluster.pass_ticks(60);
    let last = cluster.nodes[0].raft().last();
    let key = "k".repeat(65_537);
    let value = "v".repeat((1 << 20) + 1);
    for (words, reason) in [
        (&["SET", &key, "v"][..], "a key is longer"),
        (&["SET", "k", &value], "a value is longer"),
        (&["NOSUCH", "x"], "unknown command"),
        (&["SET", "k"], "wrong number of arguments"),
    ] {
        let response = cluster.call(0, words);
        assert!(matches!(&response, Response::Rejected(text) if text.contains(reason)), "{response:?}");
    }
    assert_eq!(cluster.nodes[0].raft().last(), last);
}

fn transact(cluster: &mut SteppedCluster, number: usize, lines: impl Iterator<Item = String>) -> Response {
    let words = |line: String| line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    let transaction = TransactionRequest { commands: lines.map(words).collect(), watcher: None, id: None };
    cluster.submit(number, RequestBody::Transaction(transaction))
}

/// These requests are small, but they write, read or return a lot of data.
#[test]
#[ignore = "slow"]
fn a_heavy_entry_ends_within_its_limits_and_again_after_a_restart() {
    let mut cluster = SteppedCluster::with_engine(1);
    let keys = Vec::from_iter((0..10_000).map(|number| format!("n{number}")));
    for keys in keys.chunks(500) {
        let words = Vec::from_iter(["MSET"].into_iter().chain(keys.iter().flat_map(|key| [key, "v"])));
        assert_eq!(cluster.call(0, &words), ok());
    }
    cluster.pass_ticks(60);
    let fuel = AdminRequest::SetLimit { limit: Limit::Fuel, value: Some(1_500_000_000), dry_run: false };
    assert_eq!(cluster.submit(0, RequestBody::Admin(fuel)), Response::Done);

    let extend = |keys| (0..keys).map(|number| format!("SETRANGE big{number} 1048570 x"));
    let list = |times| std::iter::repeat_n("KEYS *".to_owned(), times);
    for is_restarted in [false, true] {
        if is_restarted {
            for number in 0..3 {
                cluster.restart_without_tables(number);
            }
        }
        let refused = transact(&mut cluster, 0, extend(130));
        assert!(matches!(&refused, Response::Failed(text) if text.contains("the limit 'writes'")), "{refused:?}");
        let refused = transact(&mut cluster, 1, list(1_000));
        assert!(matches!(&refused, Response::Failed(text) if text.contains("out of fuel")), "{refused:?}");
        // Requests within the limits succeed.
        for _ in 0..4 {
            let done = transact(&mut cluster, 2, extend(12));
            assert!(matches!(&done, Response::Replies(replies) if replies.len() == 12), "{done:?}");
        }
        let done = transact(&mut cluster, 0, list(1));
        assert!(matches!(&done, Response::Replies(replies) if replies.len() == 1), "{done:?}");
        assert_eq!(cluster.call(1, &["DBSIZE"]), reply(":10012\r\n"));
    }
    cluster.until_equal_states();
}
