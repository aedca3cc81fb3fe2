//! Compares the CPU time of pipelined commands with that of the program `BASELINE_PROGRAM`. Build
//! both without `CARGO_INCREMENTAL`, which prevents inlining between crates. Each start compiles
//! the engine, unless `bin/outboard precompile --out lib/outboard` has put it beside the program.

use super::{Load, SETS, median, program, setting};
use outboard_tests::{Cluster, ThreadTimes};

/// The speed of a shared machine changes within seconds, so the rounds are many and short.
const ROUNDS: usize = 15;
const OPERATIONS: u64 = 24_000;
const PIPELINES: Load = Load { clients: 50, pipeline: 16, ..SETS };

/// Returns the CPU time of all nodes for one operation, in microseconds.
fn cost(cluster: &Cluster, load: Load, is_forwarded: bool) -> f64 {
    let total = || cluster.all().into_iter().map(|n| ThreadTimes::of(cluster.pid(n)).total()).sum::<f64>();
    let node = if is_forwarded { cluster.leader() % 3 + 1 } else { cluster.leader() };
    let before = total();
    load.run(cluster, node, OPERATIONS);
    cluster.settled();
    (total() - before) / OPERATIONS as f64
}

/// Starts a cluster of each program, and returns the median cost of each row on either one.
fn measure(programs: [&str; 2], nodes: usize, rows: &[(&str, Load, bool)]) -> Vec<[f64; 2]> {
    let clusters = programs.map(|program| {
        let cluster = Cluster::create(program, nodes).with_redis().with_engine("redis");
        let cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
        PIPELINES.run(&cluster, cluster.leader(), 10 * OPERATIONS);
        cluster
    });
    let medians = |&(_, load, is_forwarded): &(&str, Load, bool)| {
        let rounds = [(); ROUNDS].map(|()| clusters.each_ref().map(|cluster| cost(cluster, load, is_forwarded)));
        [0, 1].map(|side| median(rounds.map(|costs| costs[side]).into()))
    };
    rows.iter().map(medians).collect()
}

/// Two processes of the same program can differ by a tenth for as long as they run. So the result
/// is the median of `SPEED_STARTS` pairs of clusters.
#[test]
#[ignore = "measures"]
fn pipelines_against_another_program_manually() {
    let baseline = std::env::var("BASELINE_PROGRAM").expect("BASELINE_PROGRAM is the path of a program");
    let replicated = [
        ("SET at the leader of three", PIPELINES, false),
        ("SET at a follower", PIPELINES, true),
        ("GET at the leader of three", Load { write_percent: 0, ..PIPELINES }, false),
    ];
    for (nodes, rows) in [(1, &[("SET, one node", PIPELINES, false)][..]), (3, &replicated)] {
        let start = |_| measure([&baseline, &program()], nodes, rows);
        let starts = Vec::from_iter((0..setting("SPEED_STARTS", 11)).map(start));
        for (row, (name, ..)) in rows.iter().enumerate() {
            let [old, new] = [0, 1].map(|side| median(starts.iter().map(|start| start[row][side]).collect()));
            let ratios = Vec::from_iter(starts.iter().map(|start| start[row][1] / start[row][0]));
            println!("{name}: {new:.2} µs against {old:.2} µs, ratio {:.3} of {ratios:.3?}", median(ratios.clone()));
        }
    }
}
