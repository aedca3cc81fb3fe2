//! A node whose state differs from that of a majority repairs itself. Without a majority, no node
//! discards its state.

use crate::stepped::harness::{SteppedCluster, command_with, ok, removal, reply};
use outboard_raft::Index;
use outboard_wire::client::{Consistency, Response};
use outboard_wire::status::DivergenceStage;

/// A cluster in which the counter `n` is 7, but has another value on one node. Returns its leader
/// and that node.
fn with_wrong_counter(number: impl Fn(usize) -> usize) -> (SteppedCluster, usize, usize) {
    let mut cluster = SteppedCluster::with_engine(1);
    let leader = cluster.until_leader();
    cluster.set(leader, "n", "7");
    cluster.pass_ticks(40);
    let victim = number(leader);
    cluster.corrupt(victim, "n", "5");
    (cluster, leader, victim)
}

fn until_restored(cluster: &mut SteppedCluster, victim: usize) {
    cluster.until("a node to discard its state", |cluster| (!cluster.discarded.is_empty()).then_some(()));
    cluster.until("the node to be restored", |cluster| (!cluster.nodes[victim].raft().is_suspended()).then_some(()));
}

#[test]
fn a_follower_with_a_wrong_state_finds_the_first_difference_and_takes_a_snapshot() {
    let (mut cluster, leader, victim) = with_wrong_counter(|leader| (leader + 1) % 3);
    assert_eq!(cluster.call(leader, &["INCR", "n"]), reply(":8\r\n"));
    let first = cluster.nodes[leader].raft().last().index;
    cluster.set(leader, "other", "1");
    until_restored(&mut cluster, victim);
    let (discarded, found) = cluster.discarded.pop().expect("it has discarded its state");
    assert_eq!((discarded, cluster.discarded.len()), (victim, 0), "only this node did, and only once");
    assert_eq!((found.equal_at + 1, Index(found.differs_at)), (first.0, first), "{found:?}");
    assert!(found.engine.starts_with("kv "), "{found:?}");
    assert!(
        cluster.snapshots >= 1 && cluster.nodes[victim].raft().base().index >= first,
        "its log was not applied again"
    );
    // The node has the right state and can vote again: a write commits with only this node and the
    // leader.
    assert_eq!(cluster.call(victim, &["GET", "n"]), reply("$1\r\n8\r\n"));
    cluster.disconnected = (0..3).find(|number| ![leader, victim].contains(number));
    assert_eq!(cluster.call(victim, &["INCR", "n"]), reply(":9\r\n"));
    cluster.disconnected = None;
    cluster.pass_ticks(100);
    assert!(cluster.discarded.is_empty(), "all states are equal");
}

#[test]
fn a_leader_with_a_wrong_state_hands_over_first() {
    let (mut cluster, leader, victim) = with_wrong_counter(|leader| leader);
    let term = cluster.nodes[leader].raft().term();
    cluster.call((leader + 1) % 3, &["INCR", "n"]);
    let next = cluster.until_leader_other_than(leader);
    assert!(cluster.discarded.is_empty(), "it must keep its state until another node leads");
    assert_eq!(cluster.nodes[next].raft().term(), term.next(), "there was one election, without a timeout");
    until_restored(&mut cluster, victim);
    assert_eq!(cluster.call(victim, &["INCR", "n"]), reply(":9\r\n"));
}

#[test]
fn under_load_the_difference_is_found_as_well() {
    let (mut cluster, leader, victim) = with_wrong_counter(|leader| (leader + 2) % 3);
    cluster.call(leader, &["INCR", "n"]);
    let first = cluster.nodes[leader].raft().last().index;
    for _ in 0..200 {
        for _ in 0..30 {
            drop(cluster.ask(leader, &["SET", "filler", "x"]));
        }
        cluster.tick();
    }
    until_restored(&mut cluster, victim);
    let (_, found) = &cluster.discarded[0];
    assert_eq!(Index(found.differs_at), first, "{found:?}");
    assert_eq!(cluster.discarded.len(), 1);
}

#[test]
fn three_different_states_are_left_as_they_are_and_shown() {
    let (mut cluster, leader, _) = with_wrong_counter(|leader| (leader + 1) % 3);
    cluster.corrupt((leader + 2) % 3, "n", "3");
    assert_eq!(cluster.call(leader, &["INCR", "n"]), reply(":8\r\n"));
    cluster.pass_ticks(200);
    assert!(cluster.discarded.is_empty());
    for node in &cluster.nodes {
        let stage = node.status().diverged.map(|found| found.stage);
        assert_eq!(stage, Some(DivergenceStage::Undecided));
    }
    assert_eq!(cluster.call(leader, &["SET", "other", "1"]), ok(), "the cluster still works");
}

/// `outboard explain OB8002` gives these steps.
#[test]
fn the_operator_decides_between_two_states_by_removing_voters() {
    let (mut cluster, leader, victim) = with_wrong_counter(|leader| (leader + 1) % 3);
    let lost = (leader + 2) % 3;
    cluster.disconnected = Some(lost);
    assert_eq!(cluster.call(leader, &["INCR", "n"]), reply(":8\r\n"));
    for number in [lost, victim] {
        cluster.pass_ticks(200);
        assert_eq!(cluster.nodes[leader].status().diverged.map(|found| found.stage), Some(DivergenceStage::Undecided));
        assert_eq!(cluster.submit(leader, removal(number as u64 + 1)), Response::Done);
    }
    cluster.until("a decision", |cluster| cluster.nodes[leader].status().diverged.is_none().then_some(()));
    assert!(cluster.discarded.iter().all(|(number, _)| *number != leader));
    assert_eq!(cluster.call(leader, &["INCR", "n"]), reply(":9\r\n"));
}

#[test]
fn if_the_only_two_voters_differ_neither_discards_its_state() {
    let (mut cluster, leader, victim) = with_wrong_counter(|leader| (leader + 1) % 3);
    let third = (leader + 2) % 3;
    cluster.kill(third);
    assert_eq!(cluster.submit(leader, removal(third as u64 + 1)), Response::Done);

    assert_eq!(cluster.call(victim, &["INCR", "n"]), reply(":8\r\n"), "the leader's state gives the reply");
    cluster.pass_ticks(200);
    assert!(cluster.discarded.is_empty());
    for (number, value) in [(leader, "$1\r\n8\r\n"), (victim, "$1\r\n6\r\n")] {
        assert_eq!(cluster.nodes[number].status().diverged.map(|found| found.stage), Some(DivergenceStage::Undecided));
        assert_eq!(cluster.submit(number, command_with(&["GET", "n"], Consistency::Stale, None)), reply(value));
    }
}

#[test]
fn two_nodes_that_differ_wait_for_the_third_one() {
    let (mut cluster, leader, victim) = with_wrong_counter(|leader| (leader + 1) % 3);
    let third = (0..3).find(|number| ![leader, victim].contains(number)).expect("there are three");
    cluster.disconnected = Some(third);
    assert_eq!(cluster.call(leader, &["INCR", "n"]), reply(":8\r\n"));
    cluster.pass_ticks(200);
    assert!(cluster.discarded.is_empty());
    assert_eq!(cluster.nodes[leader].status().diverged.map(|found| found.stage), Some(DivergenceStage::Undecided));
    cluster.disconnected = None;
    until_restored(&mut cluster, victim);
    cluster.pass_ticks(100);
    assert!(cluster.nodes.iter().all(|node| node.status().diverged.is_none()));
}

#[test]
fn a_wrong_record_that_no_command_reads_is_found_by_the_hash_of_the_content() {
    for offset in 0..2 {
        let (mut cluster, _, victim) = with_wrong_counter(|leader| (leader + offset) % 3);
        until_restored(&mut cluster, victim);
        assert_eq!(cluster.discarded.iter().map(|(number, _)| *number).collect::<Vec<_>>(), [victim]);
        assert_eq!(cluster.call(victim, &["GET", "n"]), reply("$1\r\n7\r\n"));
    }
}

/// Lets a node miss so many entries that it needs a snapshot, and connects it again.
fn let_fall_behind(cluster: &mut SteppedCluster, leader: usize, behind: usize) {
    cluster.fill(leader);
    cluster.persist();
    cluster.disconnected = None;
    let last = cluster.nodes[leader].raft().last().index;
    cluster.until("the node to catch up", |cluster| (cluster.nodes[behind].raft().applied() >= last).then_some(()));
}

#[test]
fn a_wrong_state_does_not_win_a_majority_through_a_snapshot() {
    let (mut cluster, leader, _) = with_wrong_counter(|leader| leader);
    let (right, behind) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.disconnected = Some(behind);
    let_fall_behind(&mut cluster, leader, behind);
    assert_eq!(cluster.snapshots, 1, "the leader has copied its wrong record");
    // First only the content differs, then the hash chains too.
    for _ in 0..2 {
        cluster.pass_ticks(200);
        assert!(cluster.discarded.is_empty(), "{:?}", cluster.discarded);
        assert_eq!(cluster.nodes[right].status().diverged.map(|found| found.stage), Some(DivergenceStage::Undecided));
        cluster.call(leader, &["INCR", "n"]);
        // The copy remembers its source.
        cluster.reopen(behind);
    }
}

#[test]
fn a_leader_keeps_its_log_for_the_node_that_can_show_which_state_is_right() {
    let (mut cluster, leader, _) = with_wrong_counter(|leader| leader);
    let behind = (leader + 2) % 3;
    cluster.disconnected = Some(behind);
    assert_eq!(cluster.call(leader, &["INCR", "n"]), reply(":6\r\n"));
    cluster.pass_ticks(40);
    let_fall_behind(&mut cluster, leader, behind);
    until_restored(&mut cluster, leader);
    assert_eq!(cluster.discarded.iter().map(|(number, _)| *number).collect::<Vec<_>>(), [leader]);
    assert_eq!(cluster.call(leader, &["GET", "n"]), reply("$1\r\n8\r\n"));
}

#[test]
fn a_copy_counts_as_a_witness_once_all_nodes_have_had_its_content() {
    let mut cluster = SteppedCluster::with_engine(1);
    let leader = cluster.until_leader();
    cluster.set(leader, "n", "7");
    let (victim, behind) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.disconnected = Some(behind);
    let_fall_behind(&mut cluster, leader, behind);
    assert_eq!(cluster.snapshots, 1);
    // This is much less than the usual pause between two comparisons.
    cluster.pass_ticks(60);
    cluster.reopen(behind);
    cluster.corrupt(victim, "n", "5");
    assert_eq!(cluster.call(leader, &["INCR", "n"]), reply(":8\r\n"));
    until_restored(&mut cluster, victim);
}
