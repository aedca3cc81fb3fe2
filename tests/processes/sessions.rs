//! Exactly-once execution when nodes die during a request.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Counter};
use std::collections::BTreeSet;

const KILLS: usize = 10;

#[test]
fn increments_are_counted_exactly_once_while_the_leader_is_killed_ten_times() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let counter = Counter::start(&cluster, "counted");
    for _ in 0..KILLS {
        counter.wait_for_more(100);
        let leader = cluster.leader();
        cluster.kill(leader);
        counter.wait_for_more(100);
        cluster.start_node(leader);
    }
    let counted = counter.finish();
    assert_eq!(counted.errors, [], "every increment has an outcome");
    let different: BTreeSet<i64> = counted.numbers.iter().copied().collect();
    assert_eq!(different.len(), counted.numbers.len(), "two increments returned the same value");
    let total = counted.numbers.len().to_string();
    assert_eq!(cluster.run(["get", "counted"]).ok().text(), total, "every increment is applied exactly once");
    cluster.settled();
}

#[test]
fn a_retry_after_an_upgrade_returns_the_reply_of_the_first_attempt() {
    let mut cluster = Cluster::start_with(OUTBOARD, 3, "kv-basic");
    let counter = Counter::start(&cluster, "n");
    // kv-basic has no INCR, so each increment is refused before the switch and none after it.
    cluster.run(["engine", "upgrade", "kv"]).ok();
    counter.wait_for_more(200);
    let leader = cluster.leader();
    cluster.kill(leader);
    counter.wait_for_more(200);
    cluster.start_node(leader);
    let counted = counter.finish();
    let refused = |error: &&outboard_client::ClientError| error.to_string().contains("unknown command");
    assert_eq!(counted.errors.iter().filter(|error| !refused(error)).count(), 0, "{:?}", counted.errors.last());
    assert_eq!(cluster.run(["get", "n"]).ok().text(), counted.numbers.len().to_string());
    cluster.settled();
}
