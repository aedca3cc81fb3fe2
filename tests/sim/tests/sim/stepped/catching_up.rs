//! A node that needs a snapshot: the log that the others keep for it, and the room on its disk.

use super::harness::{SteppedCluster, id};
use outboard_node::stepped::{Offer, OfferAnswer, Reception, Room};
use outboard_raft::SplitMix64;
use outboard_wire::client::{AdminRequest, RequestBody};

const ROOMY: Room = Room { free: 1_000, margin: 0, tables: 700, set_aside: 0 };

/// A cluster in which a snapshot is on its way, with its sender, its receiver and the third node.
fn during_a_transfer() -> (SteppedCluster, [usize; 3]) {
    let mut cluster = SteppedCluster::new();
    let leader = cluster.until_leader();
    let (away, third) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.begin_slow_snapshot(leader, away);
    (cluster, [leader, away, third])
}

/// Offers a snapshot of 700 bytes.
fn offer(cluster: &mut SteppedCluster, from: usize, to: usize, room: Room) -> OfferAnswer {
    let (sender, now) = (&cluster.nodes[from], cluster.now());
    let (term, index, state) = (sender.raft().term(), sender.raft().applied(), sender.cluster_state(id(to)));
    cluster.nodes[to]
        .on_offer(Offer { from: id(from), term, index, bytes: Some(700), cluster: Some(state), room }, now);
    cluster.nodes[to].flush(now).expect("nothing fails").offer_answer.expect("every offer is answered")
}

fn advance(cluster: &mut SteppedCluster, receiver: usize) {
    let now = cluster.now();
    cluster.nodes[receiver].on_reception(Reception::Advanced(1), now);
    cluster.tick();
}

/// Writes more than a log keeps, or changes the leader.
fn disturb(cluster: &mut SteppedCluster, random: &mut SplitMix64, healthy: [usize; 2]) {
    let leader = cluster.until_leader();
    if random.below(2) == 0 {
        cluster.fill(leader);
        return cluster.persist();
    }
    let next = healthy[usize::from(leader == healthy[0])];
    cluster.submit(leader, RequestBody::Admin(AdminRequest::LeaderTransfer { to: Some(id(next).0) }));
}

#[test]
fn one_snapshot_is_enough_whatever_is_written_and_whoever_leads_during_its_transfer_and_installation() {
    for seed in 0..6 {
        let mut random = SplitMix64::new(seed);
        let (mut cluster, [leader, away, third]) = during_a_transfer();
        let first = cluster.streams.remove(0);
        assert_eq!(offer(&mut cluster, leader, away, ROOMY), OfferAnswer::Accept);
        for _ in 0..random.below(5) {
            advance(&mut cluster, away);
            disturb(&mut cluster, &mut random, [leader, third]);
        }
        advance(&mut cluster, away);
        cluster.behind = Some(away);
        cluster.deliver_snapshot(first);
        (0..2).for_each(|_| disturb(&mut cluster, &mut random, [leader, third]));
        cluster.behind = None;
        // The snapshots of later leaders never arrive.
        let last = cluster.nodes[leader].raft().commit();
        cluster.until(&format!("seed {seed}"), |cluster| (cluster.nodes[away].raft().applied() >= last).then_some(()));
    }
}

#[test]
fn the_logs_shrink_again_if_the_receiver_hangs() {
    let (mut cluster, [leader, away, third]) = during_a_transfer();
    let first = cluster.streams.remove(0);
    let at = first.meta.position.index;
    offer(&mut cluster, leader, away, ROOMY);
    advance(&mut cluster, away);
    cluster.behind = Some(away);
    cluster.deliver_snapshot(first);
    cluster.fill(leader);
    cluster.persist();
    let are_kept = |cluster: &SteppedCluster| [leader, third].map(|node| cluster.nodes[node].raft().base().index <= at);
    assert_eq!(are_kept(&cluster), [true, true]);
    cluster.until("shorter logs", |cluster| (are_kept(cluster) == [false, false]).then_some(()));
}

#[test]
fn tables_are_given_up_for_room_only_while_a_majority_is_whole_without_them() {
    let (mut cluster, [leader, away, third]) = during_a_transfer();
    let tight = Room { free: 300, ..ROOMY };
    cluster.disconnected = Some(third);
    cluster.pass_ticks(20);
    assert_eq!(offer(&mut cluster, leader, away, tight), OfferAnswer::NoRoom(400));
    cluster.disconnected = None;
    cluster.pass_ticks(20);
    assert_eq!(offer(&mut cluster, leader, third, tight), OfferAnswer::NotNeeded);
    assert_eq!(offer(&mut cluster, leader, away, tight), OfferAnswer::SetTablesAside);
}
