//! Nodes crash, stop and stall, and no acknowledged write is lost.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Log, Writer};

#[test]
fn a_leader_failure_under_load_loses_no_acknowledged_write() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let writer = Writer::start(&cluster);
    writer.wait_for_more(200);
    let leader = cluster.leader();
    cluster.kill(leader);
    writer.wait_for_more(200);
    cluster.start_node(leader);
    writer.wait_for_more(200);
    let acknowledged = writer.finish();
    cluster.settled();
    for n in cluster.all() {
        let records = cluster.records_of(n);
        let is_complete = acknowledged.iter().all(|(key, value)| records.get(key) == Some(value));
        assert!(is_complete, "n{n} lost acknowledged writes");
    }
}

#[test]
fn a_torn_tail_is_truncated_and_no_acknowledged_write_is_lost() {
    let mut cluster = Cluster::start(OUTBOARD, 1);
    for key in ["a", "b", "c"] {
        cluster.run(["put", key, "kept"]).ok();
    }
    cluster.kill(1);
    Log::of(cluster.dir(1)).leave_a_torn_tail();
    cluster.start_node(1);
    cluster.wait_for_log(1, "torn tail");
    for key in ["a", "b", "c"] {
        assert_eq!(cluster.run(["get", key]).ok().text(), "kept");
    }
    cluster.run(["put", "d", "new"]).ok();
}

#[test]
fn a_leader_transfers_leadership_at_sigterm_and_exits_0_while_clients_continue() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let writer = Writer::start(&cluster);
    writer.wait_for_more(100);
    let leader = cluster.leader();
    assert_eq!(cluster.terminate(leader), Some(0));
    let log = cluster.log(leader);
    let (_, log) = log.split_once("transferring leadership").expect("the node hands over");
    assert!(log.contains("leader changed"), "the node did not wait for its successor: {log}");
    writer.wait_for_more(100);
    assert_ne!(cluster.leader(), leader);
    cluster.start_node(leader);
    writer.finish_without_errors();
    cluster.settled();
}

#[test]
fn a_leader_stays_through_a_stall_that_is_shorter_than_the_election_timeout() {
    let cluster = Cluster::create(OUTBOARD, 3);
    for (wrong, reason) in [("100ms", "from 300ms to 1m"), ("2m", "from 300ms to 1m"), ("5", "unit is missing")] {
        cluster.try_start_with(1, ["--election-timeout", wrong]).assert_exit(2).assert_stderr([reason]);
    }
    let cluster = cluster.with_arguments(["--election-timeout", "1m"]).started();
    let (leader, term) = (cluster.leader(), cluster.status().term());
    cluster.run(["put", "k", "v"]).ok();
    cluster.freeze(leader);
    // With the default timeout, another node would lead and answer by then.
    cluster.run(["get", "k", "--timeout", "2500ms"]).assert_exit(5);
    cluster.thaw(leader);
    assert_eq!(cluster.run(["get", "k"]).ok().text(), "v");
    assert_eq!((cluster.leader(), cluster.settled().term()), (leader, term));
}
