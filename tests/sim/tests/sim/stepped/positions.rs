//! Requests for changes from an index that a node has not reached.

use crate::stepped::harness::SteppedCluster;
use outboard_wire::changes::{ChangeFilter, KeyFilter};
use outboard_wire::client::{LocalRequest, RequestBody, Response};

/// Returns the response that a node gives within a second, if any.
fn changes_from(cluster: &mut SteppedCluster, node: usize, from: u64) -> Option<Response> {
    let filter = ChangeFilter { keys: KeyFilter::Key("k".into()), messages: false };
    let mut asked = cluster.request(node, RequestBody::Local(LocalRequest::Changes { from: Some(from), filter }));
    cluster.pass_ticks(20);
    cluster.nodes[node].changes_step();
    asked.poll().expect("every request is answered")
}

#[test]
fn an_index_beyond_the_log_is_refused_and_one_that_a_lagging_node_will_reach_is_not() {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    let lagging = (leader + 1) % 3;
    cluster.pass_ticks(40);
    cluster.stalled = Some(lagging);
    cluster.disconnected = Some(lagging);
    for _ in 0..3 {
        cluster.set(leader, "k", "v");
    }
    cluster.disconnected = None;
    let next = cluster.nodes[leader].raft().commit().0 + 1;
    assert!(cluster.nodes[lagging].raft().commit().0 + 1 < next);
    for node in [lagging, leader] {
        assert_eq!(changes_from(&mut cluster, node, next), None, "the client waits for the next change");
        for from in [next + 1, u64::MAX] {
            let refused = changes_from(&mut cluster, node, from);
            assert!(matches!(refused, Some(Response::ChangesGone { oldest }) if oldest <= next), "{refused:?}");
        }
    }
}
