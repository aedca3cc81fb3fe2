//! Each command has its own transaction, fuel and outcome, however a node has cut its batches.

use crate::stepped::harness::{SteppedCluster, command, command_with, ok};
use outboard_raft::SplitMix64;
use outboard_wire::client::{Consistency, Response};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

#[test]
fn nodes_with_different_batches_keep_only_the_writes_of_commands_that_succeed() {
    let (mut cluster, mut random) = (SteppedCluster::with_engine(2), SplitMix64::new(1));
    let leader = cluster.until_leader();
    KEYS.into_iter().for_each(|key| cluster.set(leader, key, key));
    let mut values = KEYS.map(str::to_owned);
    for round in 0..20 {
        // The leader applies each entry alone, and this follower applies the whole round at once.
        let late = (leader + 1 + random.below(2) as usize) % 3;
        cluster.behind = Some(late);
        for number in 0..=random.below(15) {
            let index = random.below(KEYS.len() as u64) as usize;
            // The longer values are at the limit of what passes through the engine's buffer.
            let length = (random.below(2) * 4_060 + random.below(50)) as usize;
            let (key, value) = (KEYS[index], format!("{:x<length$}", random.number()));
            // Each of these writes to its key, and all but SET then fail.
            let words: &[&str] = match random.below(8) {
                _ if (round, number) == (10, 0) => &["SPIN", key],
                0 => &["TRAP", key],
                1 => &["GARBAGE", key, "cut"],
                2 | 3 => &["REJECT", key, "ERR no"],
                _ => &["SET", key, &value],
            };
            let (waiting, succeeds) = (cluster.request(leader, command(words)), words[0] == "SET");
            assert_eq!(cluster.answer(waiting) == ok(), succeeds, "{} in round {round}", words[0]);
            if succeeds {
                values[index] = value;
            }
        }
        cluster.behind = None;
        cluster.pass_ticks(4);
        for (node, index) in (0..3).flat_map(|node| (0..KEYS.len()).map(move |index| (node, index))) {
            let waiting = cluster.request(node, command_with(&["GET", KEYS[index]], Consistency::Stale, None));
            let expected = Response::Reply(format!("${}\r\n{}\r\n", values[index].len(), values[index]).into());
            assert!(cluster.answer(waiting) == expected, "key {index} of node {node} after round {round}");
        }
    }
    cluster.pass_ticks(100);
    assert_eq!((cluster.discarded.len(), cluster.snapshots), (0, 0), "the hashes of all outcomes are equal");
}
