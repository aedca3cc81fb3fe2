//! Damaged and missing logs: what a node recovers by itself, and what its peers restore.

use crate::stepped::harness::{SteppedCluster, reply};
use outboard_raft::Index;
use outboard_wal::{Disk, MemDisk};

/// Returns a cluster whose logs have several segments, its leader, and a follower.
fn filled() -> (SteppedCluster, usize, usize) {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    cluster.set(leader, "k", "v");
    cluster.fill(leader);
    cluster.until_equal_states();
    (cluster, leader, (leader + 1) % 3)
}

/// The names of the files with this ending, oldest first.
fn files(log: &MemDisk, ending: &str) -> Vec<String> {
    let mut names = log.list().expect("the disk is sound");
    names.retain(|name| name.ends_with(ending));
    names.sort();
    names
}

/// Flips a bit in the middle of the written part of a segment that is not the last one.
fn damage(log: &MemDisk, position: usize) {
    let segments = files(log, ".wal");
    assert!(position + 1 < segments.len(), "{segments:?}");
    let bytes = log.bytes_of(&segments[position]).expect("the segment exists");
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("the segment is written");
    assert!(log.flip_bit(&segments[position], end as u64 / 2, 5));
}

fn delete(log: &MemDisk) {
    for name in files(log, "") {
        assert!(log.delete_file(&name));
    }
}

/// Compacts the logs of the two other nodes.
fn compact_others(cluster: &mut SteppedCluster, victim: usize) {
    let others = [(victim + 1) % 3, (victim + 2) % 3];
    for other in others {
        cluster.nodes[other].persist().expect("nothing fails");
    }
    let is_compacted = |cluster: &SteppedCluster, other: usize| cluster.nodes[other].raft().base().index > Index(50);
    cluster.until("short logs", |cluster| others.iter().all(|other| is_compacted(cluster, *other)).then_some(()));
}

/// Checks that a repaired node has all rights again: the cluster works with only this node and one
/// other.
fn assert_counts_again(cluster: &mut SteppedCluster, repaired: usize) {
    cluster.until("the readmission", |cluster| (!cluster.nodes[repaired].raft().is_suspended()).then_some(()));
    cluster.until_equal_states();
    let log = cluster.log_disk(repaired);
    cluster.until("the end of the damaged files", |_| files(&log, ".damaged").is_empty().then_some(()));

    let leader = cluster.until_leader();
    let away = if leader == repaired { (leader + 1) % 3 } else { leader };
    cluster.disconnected = Some(away);
    cluster.until_leader_other_than(away);
    cluster.set(repaired, "after", "1");
    assert_eq!(cluster.call(repaired, &["GET", "k"]), reply("$1\r\nv\r\n"));
    cluster.disconnected = None;
    cluster.until_equal_states();

    cluster.reopen(repaired);
    assert!(!cluster.nodes[repaired].raft().is_suspended(), "a restart does not report the loss again");
}

/// Damage before acknowledged entries does not truncate the log, and the node does not vote as if
/// the entries had never existed.
#[test]
fn d2_a_node_with_a_damaged_log_is_suspended_until_the_leader_has_restored_its_entries() {
    for is_compacted in [false, true] {
        let (mut cluster, _, victim) = filled();
        if is_compacted {
            compact_others(&mut cluster, victim);
        }
        let log = cluster.log_disk(victim);
        damage(&log, usize::from(!is_compacted));
        cluster.disconnected = Some(victim);
        cluster.restart_without_tables(victim);
        cluster.tick();
        let alone = cluster.nodes[victim].status();
        assert!(alone.suspended && alone.leader.is_none() && alone.log_last == 0, "{alone:?}");
        assert!(!files(&log, ".damaged").is_empty());

        cluster.disconnected = None;
        assert_counts_again(&mut cluster, victim);
        assert_eq!(cluster.snapshots > 0, is_compacted);
    }
}

#[test]
fn damaged_entries_that_the_tables_contain_are_repaired_without_the_peers() {
    let (mut cluster, leader, victim) = filled();
    let applied = cluster.nodes[victim].status().applied;
    let log = cluster.log_disk(victim);
    for position in 0..3 {
        damage(&log, position);
    }
    cluster.reopen(victim);
    let alone = cluster.nodes[victim].status();
    assert!(!alone.suspended && alone.applied == applied, "{alone:?}");
    assert_eq!(files(&log, ".damaged"), [""; 0]);

    // The node can vote at once, so that two nodes form a quorum.
    cluster.disconnected = Some(leader);
    cluster.until_leader_other_than(leader);
    assert_eq!(cluster.call(victim, &["GET", "k"]), reply("$1\r\nv\r\n"));
    cluster.disconnected = None;
    cluster.until_equal_states();
}

/// A node that has forgotten its votes can't vote until a leader that was elected without it has
/// restored all its data.
#[test]
fn e20_m16_a_node_whose_log_is_gone_has_no_vote_until_it_is_readmitted() {
    for (has_tables, is_compacted) in [(true, false), (false, false), (false, true)] {
        let (mut cluster, leader, victim) = filled();
        if is_compacted {
            compact_others(&mut cluster, victim);
        }
        let third = (leader + 2) % 3;
        cluster.disconnected = Some(leader);
        cluster.reopen(leader);
        cluster.reopen(third);
        delete(&cluster.log_disk(victim));
        if has_tables {
            cluster.reopen(victim);
        } else {
            cluster.restart_without_tables(victim);
        }
        // The node must not mistake its new log for the original one.
        cluster.reopen(victim);
        cluster.pass_ticks(200);
        assert!(cluster.nodes[victim].raft().is_suspended());
        assert_eq!(cluster.leader(), None, "two nodes run, but one of them can't vote");

        cluster.disconnected = None;
        assert_counts_again(&mut cluster, victim);
        assert!(cluster.snapshots > 0 || !is_compacted);
    }
}
