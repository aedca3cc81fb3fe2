//! A long election timeout keeps a silent leader, and delays nothing else.

use crate::stepped::harness::{SteppedCluster, id, ok};
use outboard_raft::SplitMix64;
use outboard_test_support::{Tier, both_tiers};
use outboard_wire::client::Response;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(14);
const TIMEOUT_TICKS: u64 = 280;

/// Returns the leader, once a write has succeeded at each node that is connected.
fn serve(cluster: &mut SteppedCluster) -> usize {
    let away = cluster.disconnected;
    let connected = || (0..3).filter(|number| Some(*number) != away);
    let leader = cluster.until("a leader that all follow", |cluster| {
        let leader = cluster.leader().filter(|leader| Some(*leader) != away)?;
        connected().all(|number| cluster.nodes[number].raft().leader() == Some(id(leader))).then_some(leader)
    });
    for number in connected() {
        cluster.set(number, "k", "v");
    }
    leader
}

/// Returns how long it takes until the cluster serves writes.
fn outage(cluster: &mut SteppedCluster) -> Duration {
    let began_us = cluster.now().mono_us;
    serve(cluster);
    Duration::from_micros(cluster.now().mono_us - began_us)
}

fn a_leader_stays_through_every_silence_that_is_shorter_than_the_timeout(tier: Tier) {
    for seed in 0..tier.pick(2, 20) {
        let (mut cluster, mut random) = (SteppedCluster::with_election_timeout(TIMEOUT, seed), SplitMix64::new(seed));
        let leader = serve(&mut cluster);
        let term = cluster.nodes[leader].raft().term();
        for _ in 0..6 {
            let written = cluster.ask(leader, &["SET", "k", "v"]);
            match random.below(3) {
                0 => cluster.stalled = Some(leader),
                1 => cluster.disconnected = Some(leader),
                // This follower knows no leader, so it asks for votes early.
                _ => {
                    cluster.disconnected = Some(leader);
                    cluster.reopen((leader + 1) % 3);
                }
            }
            cluster.pass_ticks(random.below(TIMEOUT_TICKS - 5));
            (cluster.stalled, cluster.disconnected) = (None, None);
            assert_eq!(cluster.answer(written), ok(), "seed {seed}");
            assert_eq!((serve(&mut cluster), cluster.nodes[leader].raft().term()), (leader, term), "seed {seed}");
        }
        cluster.disconnected = Some(leader);
        assert!(outage(&mut cluster) >= TIMEOUT, "seed {seed}");
    }
}
both_tiers!(a_leader_stays_through_every_silence_that_is_shorter_than_the_timeout);

fn no_start_crash_or_failed_transfer_waits_for_the_timeout(tier: Tier) {
    for seed in 0..tier.pick(3, 60) {
        let (mut cluster, mut random) = (SteppedCluster::with_election_timeout(TIMEOUT, seed), SplitMix64::new(seed));
        for step in 0..8 {
            let outage = outage(&mut cluster);
            assert!(outage < TIMEOUT * 2 / 3, "seed {seed}, step {step}: {outage:?}");
            cluster.disconnected = None;
            let leader = serve(&mut cluster);
            let follower = (leader + 1 + random.below(2) as usize) % 3;
            match random.below(5) {
                0 => (0..3).for_each(|number| cluster.reopen(number)),
                1 => cluster.reopen(leader),
                2 => crash(&mut cluster, leader, &mut random),
                3 => lose_majority(&mut cluster, leader, follower),
                _ => {
                    cluster.disconnected = Some(follower);
                    let mut answer = cluster.force_transfer(leader, follower);
                    cluster.pass_ticks(61);
                    assert!(
                        matches!(answer.poll(), Ok(Some(Response::NotDone(_) | Response::ChangeRefused { .. }))),
                        "seed {seed}, step {step}"
                    );
                }
            }
        }
    }
}
both_tiers!(no_start_crash_or_failed_transfer_waits_for_the_timeout);

#[test]
fn a_stopping_leader_passes_over_a_follower_whose_connection_is_lost() {
    for (dead, alive) in [(1, 2), (2, 1)] {
        let mut cluster = SteppedCluster::with_election_timeout(TIMEOUT, 0);
        let leader = serve(&mut cluster);
        let [dead, alive] = [dead, alive].map(|offset| (leader + offset) % 3);
        cluster.pass_ticks(5);
        cluster.disconnected = Some(dead);
        let now = cluster.now();
        cluster.nodes[leader].on_peer_down(id(dead), now);
        cluster.nodes[leader].stop(now);
        cluster.pass_ticks(5);
        assert_eq!(cluster.leader(), Some(alive));
    }
}

/// The followers find the port of the leader closed, each at another time.
fn crash(cluster: &mut SteppedCluster, leader: usize, random: &mut SplitMix64) {
    cluster.disconnected = Some(leader);
    cluster.reopen(leader);
    for follower in [(leader + 1) % 3, (leader + 2) % 3] {
        cluster.pass_ticks(3 + random.below(5));
        let now = cluster.now();
        cluster.nodes[follower].on_peer_stopped(id(leader), now);
    }
}

/// The only node that can win asks for votes in vain for a long time, until `stale` connects.
fn lose_majority(cluster: &mut SteppedCluster, leader: usize, stale: usize) {
    let third = 3 - leader - stale;
    cluster.disconnected = Some(stale);
    serve(cluster);
    cluster.disconnected = Some(third);
    cluster.reopen(third);
    cluster.stalled = Some(leader);
    cluster.reopen(leader);
    cluster.pass_ticks(2 * TIMEOUT_TICKS);
    (cluster.stalled, cluster.disconnected) = (None, Some(leader));
    cluster.reopen(stale);
    let now = cluster.now();
    cluster.nodes[third].on_peer_up(id(stale), now);
}
