//! Generated histories in which two old copies are a majority of their voters, and acknowledge writes
//! while they are cut off. When the two sides meet, each keeps its writes, and at most one goes on.
//!
//! Restarts give both sides the same terms at the same indexes, and short logs leave no entries to compare.

use crate::stepped::growing::{GrowingCluster, LONG_LOG_BYTES};
use crate::stepped::harness::{ok, reply};
use outboard_sim::random::Random;
use outboard_wire::access::NodeRole;
use std::collections::BTreeSet;

const COPIES: [u64; 2] = [1, 2];

/// Lets these nodes write and restart a few times, or not at all.
fn live(cluster: &mut GrowingCluster, random: &mut Random, nodes: &[u64]) {
    for _ in 0..random.below(3) {
        if random.percent(50) {
            nodes.iter().for_each(|id| cluster.start(*id));
        }
        let through = *random.pick(nodes);
        (0..random.scale(1, 40)).for_each(|_| cluster.set(through, "filler", "1"));
    }
}

/// Writes a key, and waits until all of these nodes have applied that.
fn write(cluster: &mut GrowingCluster, nodes: &[u64], key: &str) {
    cluster.set(nodes[0], key, "1");
    cluster.pass_ticks(5);
}

fn fork_and_meet(seed: u64) {
    let random = &mut Random::new(seed);
    let mut cluster = GrowingCluster::keeping(*random.pick(&[1, 1, LONG_LOG_BYTES]));
    cluster.grow(2, NodeRole::Voter);
    live(&mut cluster, random, &[1, 2, 3]);
    let copies = COPIES.map(|id| cluster.copy(id));

    live(&mut cluster, random, &[1, 2, 3]);
    write(&mut cluster, &[1, 2, 3], "later");
    let has_grown = random.percent(50);
    let others: &[u64] = if has_grown { &[3, 4, 5] } else { &[3] };
    cluster.grow(others.len() - 1, NodeRole::Voter);

    cluster.cut_off.extend(COPIES);
    COPIES.into_iter().zip(copies).for_each(|(id, copy)| cluster.restore(id, copy));
    write(&mut cluster, &COPIES, "stray");
    live(&mut cluster, random, &COPIES);
    if has_grown {
        live(&mut cluster, random, others);
    }
    if random.percent(50) {
        COPIES.into_iter().for_each(|id| cluster.start(id));
    }

    cluster.cut_off.clear();
    cluster.pass_ticks(60);
    cluster.have_led.clear();
    cluster.pass_ticks(60);
    assert!(cluster.rejoined.is_empty(), "seed {seed}");
    if has_grown {
        assert_eq!(cluster.fenced, BTreeSet::from(COPIES), "seed {seed}");
        assert_eq!(cluster.call(3, &["SET", "last", "1"]), ok(), "seed {seed}");
    } else {
        assert!(cluster.fenced.is_empty() && cluster.have_led.is_empty(), "seed {seed}: {:?} lead", cluster.have_led);
    }

    // An operator separates the sides again.
    cluster.cut_off.extend(COPIES);
    COPIES.into_iter().for_each(|id| cluster.start(id));
    write(&mut cluster, &COPIES, "again");
    for (id, keys) in [(1, ["stray", "later"]), (2, ["stray", "later"]), (3, ["later", "stray"])] {
        let values = keys.map(|key| cluster.read_locally(id, key));
        assert_eq!(values, ["$1\r\n1\r\n", "_\r\n"].map(reply), "seed {seed}: {keys:?} on n{id}");
    }
}

#[test]
fn both_sides_of_a_fork_keep_their_writes_and_at_most_one_goes_on() {
    (0..16).for_each(fork_and_meet);
}

#[test]
#[ignore = "slow"]
fn slow_both_sides_of_a_fork_keep_their_writes_with_many_seeds() {
    (16..300).for_each(fork_and_meet);
}
