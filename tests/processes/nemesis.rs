//! Runs whole clusters under faults and checks the history of all operations for linearizability. A
//! short run is part of the normal tests. These are started by hand: the long run, the measurement
//! of failover times, and a run with hostile clients only.
//!
//! ```text
//!   NEMESIS_SEED=7 NEMESIS_NODES=5 NEMESIS_MINUTES=60 \
//!     cargo test --release -p outboard --test processes -- --ignored --nocapture nemesis::nemesis
//!   cargo test --release -p outboard --test processes -- --ignored --nocapture takeover
//!   cargo test --release -p outboard --test processes -- --ignored --nocapture hostile_clients
//! ```

use crate::OUTBOARD;
use outboard_client::{Client, Options};
use outboard_sim::linear::Linearizability;
use outboard_tests::{
    Cluster, Fault, HistoryCheck, Hostile, MemoryWatch, Nemesis, Registers, TEST_TIMEOUT, runtime, utf8,
};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Number of leaders that are killed to measure the failover time.
const TAKEOVERS: usize = 20;

#[test]
fn a_history_under_kills_partitions_and_packet_loss_is_linearizable_and_all_nodes_end_equal() {
    let mut cluster = Cluster::create_behind_proxy(OUTBOARD, 3).started();
    let registers = Registers::start(&cluster, 1);
    registers.wait_for_more(100);
    let mut nemesis = Nemesis::new(1);
    for fault in [
        Fault::KillLeader,
        Fault::IsolateLeader,
        Fault::FreezeLeader,
        Fault::OutboundBlocked,
        Fault::InboundBlocked,
        Fault::Storm,
        Fault::Bridge,
        Fault::KillAll,
    ] {
        nemesis.run_fault(&mut cluster, fault);
        registers.wait_for_more(20);
    }
    check_history(&cluster, registers, &nemesis);
}

#[test]
#[ignore = "runs for an hour, or for NEMESIS_MINUTES"]
fn nemesis_manually() {
    let [seed, nodes, minutes] = [("SEED", 1), ("NODES", 5), ("MINUTES", 60)].map(|(name, default)| {
        let value = std::env::var(format!("NEMESIS_{name}")).ok();
        value.map_or(default, |text| text.parse().expect("the variable is a number"))
    });
    println!("NEMESIS_SEED={seed} NEMESIS_NODES={nodes} NEMESIS_MINUTES={minutes}");
    let cluster = Cluster::create_behind_proxy(OUTBOARD, nodes as usize).with_redis().with_engine("redis");
    let mut cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    let memory = watch_memory(&cluster);
    let registers = Registers::start(&cluster, seed);
    let mut nemesis = Nemesis::new(seed);
    let mut hostile = Hostile::start(&cluster, seed);
    for minute in 1..=minutes {
        // Every second minute has hostile clients but no faults. The leader must not change then.
        if minute % 2 == 1 {
            cluster.leader();
            let term = cluster.status().term();
            sleep(Duration::from_secs(60));
            assert_eq!(cluster.status().term(), term, "hostile clients caused a new term");
        } else {
            nemesis.run_faults(&mut cluster, Duration::from_secs(60));
        }
        registers.wait_for_more(20);
        println!("minute {minute}: {nemesis}; {}", memory.peaks());
        if minute % 10 == 0 {
            println!("{}", hostile.finish());
            hostile = Hostile::start(&cluster, seed + minute);
        }
    }
    println!("{}", hostile.finish());
    println!("{}\n{nemesis}", check_history(&cluster, registers, &nemesis));
    let peaks = memory.finish();
    println!("{peaks}");
    assert!(peaks.highest() <= MEMORY, "a node exceeded its memory limit: {peaks}");
}

/// Maximum memory of a node in the long run, in bytes.
const MEMORY: u64 = 1 << 30;

pub(crate) fn watch_memory(cluster: &Cluster) -> MemoryWatch {
    let folder = |n| utf8(cluster.dir(n)).to_owned();
    MemoryWatch::start(cluster.all().into_iter().map(folder).collect())
}

#[test]
#[ignore = "requires a release build and an otherwise idle machine"]
fn hostile_clients_neither_change_the_leader_nor_exceed_a_node_s_memory_manually() {
    let cluster = Cluster::create(OUTBOARD, 3).with_redis().with_engine("redis");
    let cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    let memory = watch_memory(&cluster);
    let term = cluster.status().term();
    let registers = Registers::start(&cluster, 1);
    let hostile = Hostile::start(&cluster, 1);
    sleep(HOSTILE_TIME);
    registers.wait_for_more(20);
    println!("{}", hostile.finish());
    let peaks = memory.finish();
    assert!(peaks.highest() <= MEMORY, "a node exceeded its memory limit: {peaks}");
    assert_eq!(cluster.caught_up().term(), term, "hostile clients caused a new term");
    assert_eq!(registers.finish().result, Linearizability::Linearizable);
}

/// Long enough for several attacks of each kind.
const HOSTILE_TIME: Duration = Duration::from_secs(90);

fn check_history(cluster: &Cluster, registers: Registers, nemesis: &Nemesis) -> HistoryCheck {
    cluster.caught_up();
    let history = registers.finish();
    assert_eq!(history.result, Linearizability::Linearizable, "{history}\n{nemesis}");
    assert!(history.answered > 200, "too few operations completed: {history}");
    cluster.settled();
    history
}

#[test]
#[ignore = "a measurement: how long a write takes when the leader is killed"]
fn takeover_manually() {
    let mut cluster = Cluster::start(OUTBOARD, 3);
    let runtime = runtime();
    let mut waited: Vec<Duration> = (0..TAKEOVERS)
        .map(|trial| {
            cluster.settled();
            let options = Options { timeout: TEST_TIMEOUT, ..cluster.client_options() };
            let client = Client::new(&cluster.client_context(), options).expect("the context is valid");
            runtime.block_on(client.set("k", "before")).expect("the write succeeds");
            let leader = cluster.leader();
            cluster.kill(leader);
            let killed = Instant::now();
            runtime.block_on(client.set("k", trial.to_string())).expect("the write succeeds");
            let waited = killed.elapsed();
            cluster.start_node(leader);
            waited
        })
        .collect();
    waited.sort_unstable();
    let median = waited[TAKEOVERS / 2];
    println!("first write after kill -9 of the leader: median {median:?} of {TAKEOVERS}, all: {waited:?}");
}
