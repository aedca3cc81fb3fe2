//! Compares the CPU time of pipelined commands with that of the program `BASELINE_PROGRAM`. Build
//! both without `CARGO_INCREMENTAL`, which prevents inlining between crates.

use super::{Load, SETS, program};
use outboard_tests::{Cluster, ThreadTimes};

/// The speed of a shared machine changes within seconds, so the rounds are many and short.
const ROUNDS: usize = 75;
const OPERATIONS: u64 = 24_000;

/// Returns the CPU time of all nodes for one operation, in microseconds.
fn cost(cluster: &Cluster, load: Load, is_forwarded: bool) -> f64 {
    let total = || cluster.all().into_iter().map(|n| ThreadTimes::of(cluster.pid(n)).total()).sum::<f64>();
    let node = if is_forwarded { cluster.leader() % 3 + 1 } else { cluster.leader() };
    let before = total();
    load.run(cluster, node, OPERATIONS);
    cluster.settled();
    (total() - before) / OPERATIONS as f64
}

#[test]
#[ignore = "measures"]
fn pipelines_against_another_program_manually() {
    let baseline = std::env::var("BASELINE_PROGRAM").expect("BASELINE_PROGRAM is the path of a program");
    let sets = Load { clients: 50, pipeline: 16, ..SETS };
    for (name, nodes, load, is_forwarded) in [
        ("SET, one node", 1, sets, false),
        ("SET at the leader of three", 3, sets, false),
        ("SET at a follower", 3, sets, true),
        ("GET at the leader of three", 3, Load { write_percent: 0, ..sets }, false),
    ] {
        let mut sides = [&baseline, &program()].map(|program| {
            let cluster = Cluster::create(program, nodes).with_redis().with_engine("redis");
            let cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
            sets.run(&cluster, cluster.leader(), 10 * OPERATIONS);
            (cluster, Vec::new())
        });
        for _ in 0..ROUNDS {
            sides.iter_mut().for_each(|(cluster, costs)| costs.push(cost(cluster, load, is_forwarded)));
        }
        let [old, new] = sides.map(|(_, mut costs)| *costs.select_nth_unstable_by(ROUNDS / 2, f64::total_cmp).1);
        println!("{name}: {new:.2} µs against {old:.2} µs, ratio {:.3}", new / old);
    }
}
