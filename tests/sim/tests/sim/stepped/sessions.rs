//! Exactly-once execution: requests that are repeated or forwarded while the leader or the engine
//! changes.

use crate::stepped::harness::{SteppedCluster, command, command_with, ok, reply};
use outboard_node::stepped::{ListenerClient, Waiting, record};
use outboard_wire::client::{AdminRequest, Consistency, Request, RequestBody, RequestId, Response};

/// Number of requests that are pending when the leader dies.
const PENDING: usize = 20;

fn in_session(session: u64, sequence: u64, words: &[&str]) -> RequestBody {
    command_with(words, Consistency::Linearizable, Some(RequestId { session, sequence, acked_below: 0 }))
}

/// Sends a command from a connection of a listener.
fn from_listener(cluster: &mut SteppedCluster, number: usize, client: &ListenerClient, words: &[&str]) -> Waiting {
    let now = cluster.now();
    cluster.nodes[number].on_listener_request(client, Request { timeout_ms: 60_000, body: command(words) }, now)
}

/// Sets `n` to 1 through the listener of a follower. That node then gets requests from `send`, and
/// the leader dies after up to six steps. `expected` gives each of the sorted replies.
fn fail_over(send: fn(&mut SteppedCluster, usize, &[ListenerClient]) -> Vec<Waiting>, expected: fn(i64) -> i64) {
    for steps in 0..7 {
        let mut cluster = SteppedCluster::with_engine(1);
        let leader = cluster.until_leader();
        let follower = (leader + 1) % 3;
        let clients = Vec::from_iter((0..PENDING).map(ListenerClient::new));
        // The first write opens the node's session. All later ones have request IDs.
        let first = from_listener(&mut cluster, follower, &clients[0], &["INCR", "n"]);
        assert_eq!(cluster.answer(first), reply(":1\r\n"));
        cluster.until_equal_states();

        let pending = send(&mut cluster, follower, &clients);
        for _ in 0..steps {
            cluster.step();
        }
        cluster.kill(leader);
        let mut numbers = Vec::new();
        for waiting in pending {
            let response = cluster.answer(waiting);
            let Response::Reply(bytes) = &response else { panic!("after {steps} steps: {response:?}") };
            numbers.push(String::from_utf8_lossy(&bytes[1..]).trim().parse::<i64>().expect("a number"));
        }
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter((0..PENDING as i64).map(expected)), "after {steps} steps");
        cluster.revive(leader);
        cluster.until_equal_states();
    }
}

#[test]
fn d6_forwarded_writes_with_request_ids_are_applied_once_although_the_leader_fails() {
    let send = |cluster: &mut SteppedCluster, follower, _: &[ListenerClient]| {
        let session = cluster.open_session(follower);
        let increment = |sequence| cluster.request(follower, in_session(session, sequence, &["INCR", "n"]));
        (0..PENDING as u64).map(increment).collect()
    };
    fail_over(send, |position| position + 2);
}

#[test]
fn d6_the_writes_of_a_listener_are_applied_once_although_the_leader_fails() {
    let send = |cluster: &mut SteppedCluster, follower, clients: &[ListenerClient]| {
        clients.iter().map(|client| from_listener(cluster, follower, client, &["INCR", "n"])).collect()
    };
    fail_over(send, |position| position + 2);
}

#[test]
fn r8_reads_that_were_passed_on_to_a_leader_that_dies_are_answered_by_the_next_one() {
    let send = |cluster: &mut SteppedCluster, follower, clients: &[ListenerClient]| {
        clients.iter().map(|client| from_listener(cluster, follower, client, &["STRLEN", "n"])).collect()
    };
    fail_over(send, |_| 1);
}

#[test]
fn a_retry_over_an_upgrade_and_at_another_node_gets_the_first_reply() {
    let mut cluster = SteppedCluster::new();
    cluster.fetches = true;
    cluster.set(0, "k", "v");
    let session = cluster.open_session(0);
    let refused = cluster.submit(0, in_session(session, 0, &["INCR", "n"]));
    assert!(matches!(&refused, Response::Rejected(text) if text.contains("unknown command")), "{refused:?}");
    assert_eq!(cluster.submit(1, in_session(session, 1, &["SET", "n", "1"])), ok());

    cluster.stage(1, 1);
    cluster.pass_ticks(40);
    let digest = record(&cluster.engines[1]).digest.to_string();
    let upgrade = AdminRequest::EngineUpgrade { digest, change: None, switches: true };
    let upgraded = cluster.submit(2, RequestBody::Admin(upgrade));
    assert!(matches!(upgraded, Response::Upgraded(_)), "{upgraded:?}");
    assert_eq!(cluster.submit(2, in_session(session, 2, &["INCR", "n"])), reply(":2\r\n"));
    assert_eq!(cluster.submit(1, in_session(session, 0, &["INCR", "n"])), refused, "although kv has the command");
    assert_eq!(cluster.submit(2, in_session(session, 1, &["SET", "n", "1"])), ok());

    let leader = cluster.until_leader();
    cluster.kill(leader);
    let other = (leader + 1) % 3;
    assert_eq!(cluster.submit(other, in_session(session, 2, &["INCR", "n"])), reply(":2\r\n"));
    assert_eq!(cluster.call(other, &["GET", "n"]), reply("$1\r\n2\r\n"), "each write was applied once");
    cluster.revive(leader);
    cluster.until_equal_states();
}
