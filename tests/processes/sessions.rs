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
