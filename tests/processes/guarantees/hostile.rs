//! Long runs in which hostile clients try to exhaust the cluster, while native clients use it.
//!
//! ```text
//! GUARANTEES_SEED=7 GUARANTEES_NODES=5 GUARANTEES_MINUTES=60 \
//!   cargo test --release --test processes -- --ignored --nocapture guarantees::hostile::faults
//! cargo test --release --test processes -- --ignored --nocapture hostile_clients_neither
//! ```

use super::faults::Fault;
use super::native;
use super::schedule::{Schedule, number};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Hostile, MemoryWatch};
use std::time::Duration;

/// Maximum memory of a node, in bytes.
const MEMORY: u64 = 1 << 30;
const MINUTE: Duration = Duration::from_secs(60);
/// Long enough for several attacks of each kind.
const HOSTILE_TIME: Duration = Duration::from_secs(90);

const FAULTS: [Fault; 17] = [
    Fault::TerminateLeader,
    Fault::TerminateFollower,
    Fault::KillLeader,
    Fault::KillFollower,
    Fault::KillMinority,
    Fault::KillAll,
    Fault::Outage,
    Fault::FreezeLeader,
    Fault::FreezeAny,
    Fault::IsolateLeader,
    Fault::Partition,
    Fault::Bridge,
    Fault::CutPair,
    Fault::BlockInbound,
    Fault::BlockOutbound,
    Fault::BadNetwork,
    Fault::Storm,
];

#[test]
#[ignore = "runs for an hour, or for GUARANTEES_MINUTES"]
fn faults_and_hostile_clients_break_no_guarantee_manually() {
    let seed = number("SEED", 1);
    let (mut schedule, memory) = start(Cluster::create_behind_proxy(OUTBOARD, number("NODES", 5) as usize), seed);
    let mut hostile = Hostile::start(schedule.cluster(), seed);
    for minute in 1..=number("MINUTES", 60) {
        // Every second minute has hostile clients but no faults. The leader must not change then.
        if minute % 2 == 1 {
            schedule.cluster().leader();
            let term = schedule.cluster().status().term();
            schedule.rest(MINUTE);
            assert_eq!(schedule.cluster().status().term(), term, "hostile clients caused a new term");
        } else {
            schedule.run_for(&FAULTS, MINUTE);
        }
        println!("minute {minute}: {}", memory.peaks());
        if minute % 10 == 0 {
            println!("{}", hostile.finish());
            hostile = Hostile::start(schedule.cluster(), seed + minute);
        }
    }
    println!("{}", hostile.finish());
    finish(schedule, memory);
}

#[test]
#[ignore = "requires a release build and an otherwise idle machine"]
fn hostile_clients_neither_change_the_leader_nor_exceed_a_node_s_memory_manually() {
    let (schedule, memory) = start(Cluster::create(OUTBOARD, 3), 1);
    let term = schedule.cluster().status().term();
    let hostile = Hostile::start(schedule.cluster(), 1);
    schedule.rest(HOSTILE_TIME);
    println!("{}", hostile.finish());
    assert_eq!(schedule.cluster().caught_up().term(), term, "hostile clients caused a new term");
    finish(schedule, memory);
}

fn start(cluster: Cluster, seed: u64) -> (Schedule, MemoryWatch) {
    let cluster = cluster.with_redis().with_engine("redis").with_arguments(["--memory", "1GiB"]).started();
    let memory = MemoryWatch::start(&cluster);
    (Schedule::start(cluster, &[native::WORKLOAD], seed), memory)
}

fn finish(schedule: Schedule, memory: MemoryWatch) {
    schedule.finish();
    let peaks = memory.finish();
    println!("{peaks}");
    assert!(peaks.highest() <= MEMORY, "a node exceeded its memory limit: {peaks}");
}
