//! Acknowledged data survives killed nodes. `nodes/logs.rs` and `recovery.rs` test damaged logs and
//! the loss of a majority.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Writer};

/// Number of nodes that are killed, one after another.
const ROUNDS: usize = 6;

#[test]
fn nodes_that_are_killed_in_turn_under_load_lose_no_acknowledged_write() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let writer = Writer::start(&cluster);
    for round in 0..ROUNDS {
        writer.wait_for_more(50);
        let victim = round % 3 + 1;
        cluster.kill(victim);
        cluster.start_node(victim);
    }
    writer.wait_for_more(50);
    // Kill all nodes, so that the data can only come from their disks.
    cluster.kill_all();
    writer.stop();
    cluster.start_all();
    let acknowledged = writer.finish();
    cluster.settled();
    let first = cluster.records_of(1);
    let lost: Vec<&String> = acknowledged.keys().filter(|key| first.get(*key) != acknowledged.get(*key)).collect();
    assert!(lost.is_empty(), "lost {} of {}: {lost:?}", lost.len(), acknowledged.len());
    for n in cluster.all() {
        assert!(cluster.records_of(n) == first, "n{n} has other records than n1");
    }
}
