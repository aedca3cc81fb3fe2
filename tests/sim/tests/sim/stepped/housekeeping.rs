//! The pace at which the leader lets the engine remove expired keys.

use crate::stepped::harness::{SteppedCluster, ok, reply};
use outboard_wire::client::{RequestBody, Response, TransactionRequest};

/// `kv` removes 500 keys in one step.
const KEYS: usize = 2_000;

/// Stores keys that expire together. Returns the leader, which has just proposed the first step.
fn at_first_step() -> (SteppedCluster, usize) {
    let mut cluster = SteppedCluster::with_engine(1);
    cluster.set(0, "stays", "x");
    let leader = cluster.leader().expect("a leader has answered");
    let set = |key: usize| vec!["SET".into(), key.to_string().into(), "x".into(), "EX".into(), "3".into()];
    let transaction = TransactionRequest { commands: (0..KEYS).map(set).collect(), watcher: None, id: None };
    assert!(matches!(cluster.submit(leader, RequestBody::Transaction(transaction)), Response::Replies(_)));
    cluster.pass_ticks(40);
    let last = cluster.nodes[leader].raft().last();
    cluster.behind = Some(leader);
    cluster.until("the first step", |cluster| (cluster.nodes[leader].raft().last() != last).then_some(()));
    (cluster, leader)
}

/// The number of stored keys, after all that can happen without any time passing.
fn stored_keys(cluster: &mut SteppedCluster, leader: usize) -> usize {
    cluster.behind = None;
    while cluster.step() {}
    let mut read = cluster.ask(leader, &["DBSIZE"]);
    while cluster.step() {}
    let Ok(Some(Response::Reply(reply))) = read.poll() else { panic!("a read needs no tick") };
    String::from_utf8_lossy(&reply[1..]).trim().parse().expect("a number")
}

#[test]
fn a_backlog_goes_without_pauses_unless_clients_write() {
    let (mut cluster, leader) = at_first_step();
    cluster.tick();
    assert_eq!(stored_keys(&mut cluster, leader), 1);

    let (mut cluster, leader) = at_first_step();
    let written = cluster.ask(leader, &["SET", "stays", "y"]);
    cluster.tick();
    assert!(stored_keys(&mut cluster, leader) > KEYS / 2, "the second step waits as long as the first one took");
    assert_eq!(cluster.answer(written), ok());
    cluster.tick();
    assert_eq!(stored_keys(&mut cluster, leader), 1);
}

#[test]
fn expired_keys_are_removed_without_client_writes_and_an_idle_cluster_writes_nothing() {
    let mut cluster = SteppedCluster::with_engine(1);
    for key in ["a", "b", "c"] {
        assert_eq!(cluster.call(0, &["SET", key, "v", "PX", "200"]), ok());
    }
    assert_eq!(cluster.call(0, &["SET", "stays", "v", "EX", "1000"]), ok());
    cluster.until("the removal", |cluster| (cluster.call(0, &["DBSIZE"]) == reply(":1\r\n")).then_some(()));
    cluster.until_equal_states();
    let last = cluster.nodes[0].raft().last();
    // Meanwhile, the leader calls the engine's housekeeping several times.
    cluster.pass_ticks(100);
    assert_eq!(cluster.nodes[0].raft().last(), last);
}
