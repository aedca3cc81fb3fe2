//! Elections and writes among nodes with sick disks.

use super::harness::SteppedCluster;
use outboard_node::ELECTION_TIMEOUT;
use outboard_node::stepped::DiskWait;
use outboard_test_support::{Tier, both_tiers};
use outboard_wire::client::Response;
use outboard_wire::status::DiskSpace;

fn formed(seed: u64) -> (SteppedCluster, usize) {
    let mut cluster = SteppedCluster::with_election_timeout(ELECTION_TIMEOUT, seed);
    cluster.set(0, "k", "v");
    cluster.pass_ticks(40);
    let leader = cluster.leader().expect("it has answered");
    (cluster, leader)
}

fn a_sick_node_gets_the_lead_neither_by_an_election_nor_from_a_leader_that_stops(tier: Tier) {
    for seed in 0..tier.pick(4, 16) {
        let (mut cluster, leader) = formed(seed);
        let (sick, now) = ((leader + 1 + seed as usize % 2) % 3, cluster.now());
        cluster.nodes[sick].on_disk_space(DiskSpace { total: 1_000, free: 99, reserve: 100 }, now);
        cluster.pass_ticks(3);
        if seed % 4 < 2 {
            cluster.disconnected = Some(leader);
        } else {
            let now = cluster.now();
            cluster.nodes[leader].stop(now);
        }
        let next = cluster.until_leader_other_than(leader);
        assert_ne!(next, sick, "seed {seed}");
    }
}
both_tiers!(a_sick_node_gets_the_lead_neither_by_an_election_nor_from_a_leader_that_stops);

#[test]
fn a_leader_is_elected_although_a_vote_takes_longer_than_the_election_timeout() {
    let (mut cluster, leader) = formed(0);
    let slow = (leader + 1) % 3;
    cluster.disconnected = Some(leader);
    cluster.stalled = Some(slow);
    for other in [slow, (leader + 2) % 3] {
        let (lost, now) = (cluster.nodes[leader].raft().id(), cluster.now());
        cluster.nodes[other].on_peer_down(lost, now);
    }
    let mut waited_ms = 0;
    cluster.until("another leader", |cluster| {
        let now = cluster.now();
        let node = &mut cluster.nodes[slow];
        node.on_disk_wait(DiskWait { what: "writing the log", ms: waited_ms }, now);
        if waited_ms == 0 {
            node.log_end().and_then(|()| node.log_begin()).expect("nothing fails");
        }
        waited_ms = (waited_ms + 50) % 2_000;
        cluster.leader().filter(|next| *next != leader)
    });
}

#[test]
fn a_full_disk_blocks_writes_only_while_the_majority_needs_its_node() {
    let (mut cluster, leader) = formed(0);
    let full = (leader + 1) % 3;
    let healthy = (leader + 2) % 3;
    let now = cluster.now();
    // Writes may use a part of the free space, so there is next to none.
    cluster.nodes[full].on_disk_space(DiskSpace { total: 1 << 40, free: 8, reserve: 1 << 31 }, now);
    cluster.pass_ticks(40);
    cluster.set(leader, "first", "1");

    cluster.kill(healthy);
    cluster.pass_ticks(100);
    let refused = cluster.call(leader, &["SET", "second", "1"]);
    assert!(matches!(&refused, Response::Rejected(text) if text.contains("almost full")), "{refused:?}");

    cluster.revive(healthy);
    cluster.pass_ticks(100);
    cluster.set(leader, "second", "1");
}
