//! What a node does before its first tick.

use crate::stepped::harness::settings;
use outboard_node::stepped::{Now, Settings, SteppedNode};
use outboard_raft::{NodeId, RoleKind};
use outboard_store::MemoryStore;
use outboard_wal::MemDisk;
use std::sync::Arc;

#[test]
fn a_node_campaigns_at_once_if_it_is_the_only_voter() {
    let sandbox = outboard_test_engines::sandbox();
    let engine = sandbox.admit(outboard_embedded::KV_BASIC).expect("an engine");
    for (voters, role) in [(1, RoleKind::Candidate), (3, RoleKind::Follower)] {
        let settings = Settings { voters: (1..=voters).map(NodeId).collect(), ..settings(1, &sandbox, &engine) };
        let now = Now { wall_ms: 1_000, mono_us: 0 };
        let node = SteppedNode::open(settings, Box::new(MemDisk::new()), Arc::new(MemoryStore::new()), now);
        assert_eq!(node.expect("sound disks").raft().role(), role);
    }
}
