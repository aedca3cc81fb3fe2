//! A node returns from an old copy of its disks. It serves nobody while a member knows better, and the
//! cluster takes nothing from it.

use crate::stepped::growing::{Disks, GrowingCluster, LONG_LOG_BYTES};
use crate::stepped::harness::{ok, reply};
use outboard_raft::{Envelope, Message, NodeId, Payload, RoleKind};
use outboard_wire::access::{MemberChange, NodeRole};
use outboard_wire::client::Response;
use outboard_wire::lineage::{Comparison, LineageReport, Milestone};
use outboard_wire::peer::PeerMessage;
use std::collections::BTreeSet;

/// A cluster with this many voters and a later write, and a copy of n1 from the time when it was alone.
fn grown_to(voters: usize) -> (GrowingCluster, Disks) {
    let mut cluster = GrowingCluster::new();
    let copy = cluster.copy(1);
    cluster.grow(voters - 1, NodeRole::Voter);
    write_later(&mut cluster);
    (cluster, copy)
}

/// A cluster of three voters with a later write, and a copy of n1 from the time when the others were
/// enrolled but had no vote yet.
fn grown_after_enrolment(log_keep_bytes: u64) -> (GrowingCluster, Disks) {
    let mut cluster = GrowingCluster::keeping(log_keep_bytes);
    let enrolled = [(); 2].map(|()| cluster.enrol(1, NodeRole::Voter));
    cluster.pass_ticks(20);
    let copy = cluster.copy(1);

    enrolled.into_iter().for_each(|id| cluster.start(id));
    cluster.until("three voters", |cluster| cluster.node(1).voters().len() == 3);
    write_later(&mut cluster);
    (cluster, copy)
}

/// A cluster of five voters with a later write, and copies of n1 and n2 from the time of three voters.
fn grown_from_three_to_five(log_keep_bytes: u64) -> (GrowingCluster, [Disks; 2]) {
    let mut cluster = GrowingCluster::keeping(log_keep_bytes);
    cluster.grow(2, NodeRole::Voter);
    let copies = [1, 2].map(|id| cluster.copy(id));
    cluster.grow(2, NodeRole::Voter);
    write_later(&mut cluster);
    (cluster, copies)
}

/// A cluster in which n2 has become the only voter, and a copy of n1 from the time when n2 was a learner.
fn handed_over() -> (GrowingCluster, Disks) {
    let mut cluster = GrowingCluster::new();
    cluster.grow(1, NodeRole::Learner);
    let copy = cluster.copy(1);
    cluster.change(1, MemberChange::Promote { node: 2 });
    cluster.until("two voters", |cluster| cluster.node(1).voters().len() == 2);
    cluster.transfer(1, 2);
    cluster.change(2, MemberChange::Demote { node: 1 });
    write_later(&mut cluster);
    (cluster, copy)
}

fn write_later(cluster: &mut GrowingCluster) {
    cluster.set(2, "later", "1");
    cluster.until_equal_states();
}

/// Returns n1 from a copy while it can reach nobody, and lets it acknowledge writes.
fn lead_alone(cluster: &mut GrowingCluster, copy: Disks, writes: usize) {
    cluster.cut_off.insert(1);
    cluster.restore(1, copy);
    (0..writes).for_each(|_| cluster.set(1, "stray", "1"));
}

/// Writes until the compacted logs of these nodes begin after the end of that of n1.
fn leave_n1_behind(cluster: &mut GrowingCluster, nodes: &[u64]) {
    (0..60).for_each(|_| cluster.set(nodes[0], "filler", "1"));
    cluster.until("compacted logs", |cluster| {
        nodes.iter().all(|id| cluster.node(*id).raft().base().index > cluster.node(1).raft().last().index)
    });
}

/// Asserts that a node serves the writes of the cluster, and none of an old copy.
#[track_caller]
fn assert_one_history(cluster: &mut GrowingCluster, id: u64) {
    cluster.until_equal_states();
    assert_eq!(cluster.call(id, &["GET", "later"]), reply("$1\r\n1\r\n"));
    assert_eq!(cluster.call(id, &["GET", "stray"]), reply("_\r\n"));
    cluster.set(id, "last", "1");
}

/// Asserts that n1 saves its data and gives way once, that nobody else does, and that it rejoins.
#[track_caller]
fn assert_n1_rejoins(cluster: &mut GrowingCluster) {
    cluster.until("the copy to give way", |cluster| !cluster.rejoined.is_empty());
    assert_one_history(cluster, 1);
    assert_eq!(cluster.fenced, BTreeSet::new());

    let [(1, order)] = &cluster.rejoined[..] else { panic!("others gave up their data: {:?}", cluster.rejoined) };
    assert!(order.saves_data);
}

#[test]
fn a_copy_of_the_only_voter_never_leads_and_rejoins_three_voters() {
    let (mut cluster, copy) = grown_to(3);
    cluster.restore(1, copy);
    assert_ne!(cluster.call(1, &["SET", "stray", "1"]), ok());
    assert!(!cluster.have_led.contains(&1));
    assert_n1_rejoins(&mut cluster);

    // It counts for the majority again.
    cluster.stop(3);
    cluster.set(1, "without", "n3");
}

#[test]
fn a_copy_of_the_only_voter_never_leads_and_rejoins_the_other_of_two_voters() {
    let (mut cluster, copy) = grown_to(2);
    cluster.restore(1, copy);
    assert_ne!(cluster.call(1, &["SET", "stray", "1"]), ok());
    assert!(!cluster.have_led.contains(&1));
    assert_n1_rejoins(&mut cluster);
}

#[test]
fn a_copy_neither_leads_nor_gives_up_its_data_if_only_a_learner_knows_better() {
    let mut cluster = GrowingCluster::new();
    let copy = cluster.copy(1);
    let last = cluster.node(1).raft().last();
    cluster.grow(1, NodeRole::Learner);
    write_later(&mut cluster);
    let learned = cluster.node(2).running().0;

    cluster.restore(1, copy);
    assert!(matches!(cluster.call(1, &["SET", "stray", "1"]), Response::NotDone(_)));
    cluster.pass_ticks(100);
    assert!(!cluster.have_led.contains(&1) && cluster.rejoined.is_empty() && cluster.fenced.is_empty());
    assert_eq!((cluster.node(1).raft().last(), cluster.node(2).running().0), (last, learned));
}

#[test]
fn a_copy_from_the_time_when_two_nodes_had_no_vote_yet_never_leads_and_rejoins() {
    let (mut cluster, copy) = grown_after_enrolment(LONG_LOG_BYTES);
    cluster.restore(1, copy);
    cluster.until("the copy to give way", |cluster| !cluster.rejoined.is_empty());
    assert!(!cluster.have_led.contains(&1));
    assert_n1_rejoins(&mut cluster);
}

#[test]
fn a_copy_from_before_its_node_gave_up_the_vote_never_leads_and_rejoins_as_a_learner() {
    let (mut cluster, copy) = handed_over();
    cluster.restore(1, copy);
    assert_n1_rejoins(&mut cluster);
    assert!(!cluster.have_led.contains(&1));
    assert_eq!(*cluster.node(1).voters(), BTreeSet::from([NodeId(2)]));
}

#[test]
fn a_copy_catches_up_through_a_later_time_in_which_its_node_was_the_only_voter() {
    let mut cluster = GrowingCluster::new();
    cluster.grow(1, NodeRole::Voter);
    let copy = cluster.copy(1);
    cluster.change(1, MemberChange::Demote { node: 2 });
    (0..20).for_each(|_| cluster.set(1, "alone", "1"));
    cluster.change(1, MemberChange::Promote { node: 2 });
    cluster.grow(1, NodeRole::Voter);
    write_later(&mut cluster);

    cluster.restore(1, copy);
    assert_one_history(&mut cluster, 1);
    assert!(cluster.rejoined.is_empty() && cluster.fenced.is_empty());
}

#[test]
fn two_copies_that_are_a_majority_of_the_old_voters_elect_nobody_and_catch_up() {
    let (mut cluster, [first, second]) = grown_from_three_to_five(LONG_LOG_BYTES);
    let term = cluster.node(1).raft().term();

    // The others have no leader that the copies could follow, but one of them can tell them better.
    [4, 5].into_iter().for_each(|id| cluster.stop(id));
    cluster.restore(1, first);
    cluster.restore(2, second);
    cluster.pass_ticks(200);
    assert!(!cluster.have_led.contains(&1) && !cluster.have_led.contains(&2));

    [4, 5].into_iter().for_each(|id| cluster.start(id));
    assert_one_history(&mut cluster, 1);
    assert!(cluster.rejoined.is_empty() && cluster.fenced.is_empty() && cluster.node(1).raft().term() > term);
}

#[test]
fn a_copy_that_has_led_alone_saves_its_data_and_gives_way() {
    // Its log is shorter than that of the cluster, or longer.
    for (voters, writes) in [(3, 1), (3, 60), (2, 1), (2, 60)] {
        let (mut cluster, copy) = grown_to(voters);
        lead_alone(&mut cluster, copy, writes);
        cluster.cut_off.clear();
        assert_n1_rejoins(&mut cluster);
    }
}

#[test]
fn a_copy_that_has_led_alone_gives_way_to_the_voter_that_was_its_learner() {
    for writes in [1, 60] {
        let (mut cluster, copy) = handed_over();
        lead_alone(&mut cluster, copy, writes);
        cluster.cut_off.clear();
        assert_n1_rejoins(&mut cluster);
    }
}

/// After a restart of the first node, both histories have entries of the same index and term.
#[test]
fn a_copy_saves_its_writes_although_it_has_restarted_and_the_cluster_has_entries_of_their_term() {
    let mut cluster = GrowingCluster::new();
    let copy = cluster.copy(1);
    cluster.start(1);
    cluster.set(1, "restarted", "1");
    cluster.grow(2, NodeRole::Voter);
    write_later(&mut cluster);

    lead_alone(&mut cluster, copy, 1);
    let last = cluster.node(1).raft().last();
    assert_eq!(cluster.node(2).raft().term_at(last.index), Some(last.term));
    cluster.start(1);
    cluster.cut_off.clear();
    assert_n1_rejoins(&mut cluster);
}

/// The logs are compacted, so they cannot show the fork.
#[test]
fn the_cluster_ignores_a_copy_that_leads_and_has_not_heard_of_it_yet() {
    for terms_ahead in [0, 2] {
        let (mut cluster, copy) = grown_after_enrolment(1);
        lead_alone(&mut cluster, copy, 1);
        leave_n1_behind(&mut cluster, &[2, 3]);
        while cluster.node(1).raft().term().0 < cluster.node(2).raft().term().0 + terms_ahead {
            cluster.start(1);
            cluster.set(1, "stray", "1");
        }
        let known =
            |cluster: &GrowingCluster| [2, 3].map(|id| cluster.node(id).raft()).map(|it| (it.term(), it.leader()));
        let before = known(&cluster);

        cluster.deaf.insert(1);
        cluster.cut_off.clear();
        cluster.pass_ticks(60);
        assert_eq!(cluster.node(1).raft().role(), RoleKind::Leader);
        assert_eq!(known(&cluster), before, "{terms_ahead} terms ahead");

        cluster.deaf.clear();
        assert_n1_rejoins(&mut cluster);
    }
}

/// A peer may send a report on a new connection before it has noticed the end of the old one.
#[test]
fn a_node_that_has_given_way_does_not_stop_for_a_late_report_about_its_old_history() {
    let (mut cluster, copy) = grown_to(3);
    lead_alone(&mut cluster, copy, 1);
    cluster.cut_off.clear();
    cluster.until("the copy to give way", |cluster| !cluster.rejoined.is_empty());

    let applied = cluster.node(2).raft().last().into();
    let (voters, yours) = (vec![1, 2, 3], Comparison::Forked);
    let milestone = Some(Milestone { index: u64::MAX, term: 9, command: None });
    let late = LineageReport {
        applied,
        milestone,
        member_changes: 7,
        voters,
        log: None,
        sighting: None,
        yours,
        is_superseded: false,
    };
    cluster.deliver(2, 1, &PeerMessage::Lineage(late));
    assert_n1_rejoins(&mut cluster);
}

/// Until the new node has the first change of the members, the copy seems to be a majority of the voters.
#[test]
fn a_new_node_keeps_its_state_although_it_differs_from_that_of_a_copy() {
    let mut cluster = GrowingCluster::new();
    let copy = cluster.copy(1);
    (0..30).for_each(|_| cluster.set(1, "early", "1"));
    cluster.grow(2, NodeRole::Voter);
    write_later(&mut cluster);
    lead_alone(&mut cluster, copy, 5);
    cluster.set(2, "meanwhile", "1");

    let new = cluster.enrol(2, NodeRole::Learner);
    cluster.pass_ticks(20);
    cluster.loses = |message| {
        let PeerMessage::Raft(Envelope { message: Message::Append { entries, .. }, .. }) = message else {
            return false;
        };
        entries.iter().any(|entry| matches!(entry.payload, Payload::Membership(_)))
    };
    cluster.bridge = Some(new);
    cluster.start(new);
    cluster.pass_ticks(100);
    assert!(cluster.node(new).running().0.index > cluster.node(1).raft().last().index);
    assert_eq!(cluster.node(new).raft().membership().voters, BTreeSet::from([NodeId(1)]));
    assert_eq!(cluster.node(new).status().diverged, None);

    cluster.loses = |_| false;
    cluster.cut_off.clear();
    assert_n1_rejoins(&mut cluster);
}

/// The two have compared their histories while the new node had none, and it leads before the next report.
#[test]
fn a_copy_takes_nothing_from_a_new_node_that_has_become_the_leader_since_they_met() {
    let (mut cluster, copy) = grown_to(3);
    lead_alone(&mut cluster, copy, 2);
    cluster.set(2, "meanwhile", "1");
    let new = cluster.enrol(2, NodeRole::Voter);
    cluster.loses = |message| matches!(message, PeerMessage::Raft(it) if it.to == NodeId(4));
    cluster.bridge = Some(new);
    cluster.start(new);
    cluster.pass_ticks(2);

    cluster.loses = |message| matches!(message, PeerMessage::Lineage(_));
    cluster.until("four voters", |cluster| cluster.node(new).voters().len() == 4);
    let leader = cluster.node(new).raft().leader().expect("it follows").0;
    let term = cluster.node(1).raft().term();
    cluster.transfer(leader, new);
    cluster.pass_ticks(10);
    assert_eq!((cluster.node(1).raft().role(), cluster.node(1).raft().term()), (RoleKind::Leader, term));

    cluster.loses = |_| false;
    cluster.cut_off.clear();
    assert_n1_rejoins(&mut cluster);
}

/// A leader ignores a loss with a lower number than the last one, and the copy does not know that number.
#[test]
fn a_copy_rejoins_although_its_node_has_lost_its_data_before_with_a_clock_that_was_ahead() {
    let mut cluster = GrowingCluster::new();
    let copies = [cluster.copy(1), cluster.copy(1)];
    cluster.grow(2, NodeRole::Voter);
    write_later(&mut cluster);

    for (copy, wall_ahead_ms) in copies.into_iter().zip([3_600_000, 0]) {
        cluster.wall_ahead_ms = wall_ahead_ms;
        cluster.rejoined.clear();
        cluster.restore(1, copy);
        assert_n1_rejoins(&mut cluster);
    }
}

/// The copy votes for a node that lacks a write, while the only one that has it is down.
#[test]
fn nobody_leads_or_gives_up_data_after_a_copy_has_forked_the_history_of_the_same_members() {
    let mut cluster = GrowingCluster::new();
    cluster.grow(2, NodeRole::Voter);
    let copy = cluster.copy(1);
    cluster.stop(3);
    write_later(&mut cluster);

    cluster.stop(2);
    cluster.restore(1, copy);
    cluster.start(3);
    cluster.set(3, "stray", "1");
    let known = cluster.node(3).raft().commit();

    cluster.start(2);
    cluster.pass_ticks(60);
    cluster.have_led.clear();
    cluster.pass_ticks(100);
    assert!(cluster.have_led.is_empty() && cluster.rejoined.is_empty() && cluster.fenced.is_empty());
    assert_ne!(cluster.node(2).raft().term_at(known), cluster.node(3).raft().term_at(known));
}

/// A cluster of five voters, beside which copies of n1 and n2 have acknowledged a write.
fn with_two_copies_that_lead(log_keep_bytes: u64) -> GrowingCluster {
    let (mut cluster, [first, second]) = grown_from_three_to_five(log_keep_bytes);
    cluster.cut_off.extend([1, 2]);
    cluster.restore(1, first);
    cluster.restore(2, second);
    cluster.set(1, "stray", "1");
    cluster.set(3, "meanwhile", "1");
    cluster
}

#[test]
fn two_copies_that_have_led_together_stop_when_they_reach_the_cluster() {
    let mut cluster = with_two_copies_that_lead(LONG_LOG_BYTES);
    // Otherwise the two histories could have the same terms at the same indexes.
    let fork = cluster.node(1).raft().last();
    assert_ne!(cluster.node(3).raft().term_at(fork.index), Some(fork.term));

    cluster.cut_off.clear();
    cluster.pass_ticks(100);
    assert_eq!(cluster.fenced, BTreeSet::from([1, 2]));
    assert_one_history(&mut cluster, 3);
}

#[test]
fn two_copies_that_have_led_together_also_stop_if_the_logs_cannot_show_the_fork() {
    let mut cluster = with_two_copies_that_lead(1);
    leave_n1_behind(&mut cluster, &[3, 4, 5]);

    cluster.cut_off.clear();
    cluster.pass_ticks(100);
    assert_eq!(cluster.fenced, BTreeSet::from([1, 2]));
    assert_one_history(&mut cluster, 3);
}

#[test]
fn a_copy_with_the_current_members_catches_up_without_giving_up_its_data() {
    // The copy is that of the leader, or that of a follower.
    for (voters, id) in [(3, 1), (3, 3), (2, 1), (2, 2)] {
        let mut cluster = GrowingCluster::new();
        cluster.grow(voters - 1, NodeRole::Voter);
        let copy = cluster.copy(id);
        write_later(&mut cluster);

        cluster.restore(id, copy);
        assert_one_history(&mut cluster, id);
        assert!(cluster.rejoined.is_empty() && cluster.fenced.is_empty());
    }
}
