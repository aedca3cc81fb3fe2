//! Measurements of processor time, memory and pauses. They print figures and assert no times.
//!
//! ```text
//! cargo test --release -p outboard --test processes -- --ignored --nocapture speed::soak
//! ```
//!
//! `SPEED_PROGRAM` names another program to measure.

mod baseline;
mod collections;
mod conversions;
mod data_cost;
pub(crate) mod documents;
mod expiry;
mod follow;
mod replacement;
mod scan;

use crate::OUTBOARD;
use crate::space::bytes_in;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, ThreadTimes, files_below, free_addresses, resident_kib, wait_for};
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Redis clients that each send a pipeline of commands and wait for its replies.
#[derive(Copy, Clone)]
struct Load {
    clients: u64,
    pipeline: u64,
    /// Share of the pipelines that have SETs instead of GETs.
    write_percent: u32,
    keys: u64,
    /// If set, the keys are used in order from this one on, instead of at random.
    from_key: Option<u64>,
    /// If set, makes the command for a key instead of SET or GET.
    line: Option<fn(u64, &mut Random) -> String>,
}

const SETS: Load = Load { clients: 8, pipeline: 64, write_percent: 100, keys: 100_000, from_key: None, line: None };

impl Load {
    /// Returns the duration of each pipeline, sorted.
    fn run(self, cluster: &Cluster, node: usize, operations: u64) -> Vec<Duration> {
        static SEED: AtomicU64 = AtomicU64::new(0);
        let sent = &AtomicU64::new(0);
        let mut durations: Vec<Duration> = std::thread::scope(|scope| {
            let client = |_| {
                let mut redis = cluster.redis_client(node);
                let mut random = Random::of(SEED.fetch_add(1, Ordering::Relaxed), "keys");
                scope.spawn(move || {
                    let mut durations = Vec::new();
                    while let first = sent.fetch_add(self.pipeline, Ordering::Relaxed)
                        && first < operations
                    {
                        let commands = self.commands(first, &mut random);
                        let began = Instant::now();
                        redis.send(&commands).expect("the node is running");
                        for _ in 0..self.pipeline {
                            let reply = redis.reply().expect("the node replies");
                            assert!(!reply.is_error(), "{reply:?}");
                        }
                        durations.push(began.elapsed());
                    }
                    durations
                })
            };
            let clients: Vec<_> = (0..self.clients).map(client).collect();
            clients.into_iter().flat_map(|client| client.join().expect("no command fails")).collect()
        });
        durations.sort_unstable();
        durations
    }

    fn commands(self, first: u64, random: &mut Random) -> Vec<u8> {
        let writes = random.percent(self.write_percent);
        let mut commands = Vec::new();
        for number in first..first + self.pipeline {
            let key = self.from_key.map_or_else(|| random.below(self.keys), |from| from + number);
            let written = if let Some(line) = self.line {
                commands.write_all(&outboard_tests::command(line(key, random).split(' ')))
            } else if writes {
                let value = random.number();
                write!(commands, "*3\r\n$3\r\nSET\r\n$16\r\nkey:{key:012}\r\n$16\r\n{value:016x}\r\n")
            } else {
                write!(commands, "*2\r\n$3\r\nGET\r\n$16\r\nkey:{key:012}\r\n")
            };
            written.expect("a vector accepts all bytes");
        }
        commands
    }

    /// Returns the processor time that the node needs for one operation.
    fn cost(self, cluster: &Cluster, node: usize, operations: u64) -> ThreadTimes {
        let before = ThreadTimes::of(cluster.pid(node));
        self.run(cluster, node, operations);
        ThreadTimes::of(cluster.pid(node)).per_operation(&before, operations)
    }
}

/// Starts a cluster that has this many keys, and returns it with its leader.
fn filled(nodes: usize, keys: u64) -> (Cluster, usize) {
    filled_within("1GiB", nodes, keys)
}

fn filled_within(memory: &str, nodes: usize, keys: u64) -> (Cluster, usize) {
    let cluster = Cluster::create(&program(), nodes).with_redis().with_arguments(["--memory", memory]).started();
    let leader = cluster.leader();
    Load { from_key: Some(0), ..SETS }.run(&cluster, leader, keys);
    (cluster, leader)
}

fn program() -> String {
    std::env::var("SPEED_PROGRAM").unwrap_or_else(|_| OUTBOARD.into())
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

/// `SPEED_THREADS` has the numbers of threads for the listener and for reads, such as `1,2,4`.
#[test]
#[ignore = "a measurement: which thread of the leader is the limit if each has a core of its own"]
fn threads_manually() {
    let counts = std::env::var("SPEED_THREADS").unwrap_or_else(|_| "1,4".into());
    let operations = setting("SPEED_OPERATIONS", 100_000);
    for count in counts.split(',') {
        let mut cluster = Cluster::create(&program(), 3).with_redis().with_arguments(["--memory", "1GiB"]);
        // Releases without these settings ignore the variables, and have one thread of each kind.
        let settings = ["OUTBOARD_REDIS_THREADS", "OUTBOARD_READ_THREADS"].map(|name| (name.into(), count.into()));
        (1..=3).for_each(|n| cluster.set_environment(n, settings.to_vec()));
        let cluster = cluster.started();
        let leader = cluster.leader();
        Load { from_key: Some(0), ..SETS }.run(&cluster, leader, SETS.keys);
        println!("threads for the listener and for reads: {count} each");
        for (name, write_percent) in [("SET", 100), ("GET", 0)] {
            for (pipeline, operations) in [(1, operations), (16, 5 * operations)] {
                let load = Load { clients: 50, pipeline, write_percent, ..SETS };
                let mut cost = load.cost(&cluster, leader, operations).0;
                cost.retain(|_, us| *us >= 0.05);
                let (thread, us) = cost.iter().max_by(|one, other| one.1.total_cmp(other.1)).expect("a thread");
                let rate = 1e6 / us;
                println!("  {name}, pipelines of {pipeline}: µs {cost:.2?}; {thread} is the limit, at {rate:.0}/s");
            }
        }
    }
}

#[test]
#[ignore = "a measurement: memory, disk, pauses and elections during SOAK_OPERATIONS operations"]
fn soak_manually() {
    let operations = setting("SOAK_OPERATIONS", 100_000_000);
    // With the smallest budget, the caches are soon full, and any further growth is a leak.
    let (cluster, leader) = filled_within("512MiB", 3, SETS.keys);
    // The log grows until a node deletes its oldest file.
    let keeps_all = |n: &usize| cluster.dir(*n).join("log/00000001.wal").exists();
    for round in 0.. {
        if !cluster.all().iter().any(keeps_all) {
            break;
        }
        assert!(round < 40, "the log never stops growing");
        SETS.run(&cluster, leader, 500_000);
    }
    let term = cluster.status().term();
    let began = Instant::now();
    let (mut all, mut memory, mut disk) = (Vec::new(), Vec::new(), Vec::new());
    let tail = |sorted: &[Duration]| {
        let [p50, p99, p9999, longest] =
            [5_000, 9_900, 9_999, 10_000].map(|at| sorted[(sorted.len() - 1) * at / 10_000]);
        format!("p50 {p50:.1?}, p99 {p99:.1?}, p99.99 {p9999:.1?}, longest {longest:.1?}")
    };
    for tenth in 1..=10 {
        let durations = Load { write_percent: 10, ..SETS }.run(&cluster, leader, operations / 10);
        let resident: Vec<u64> = cluster.all().iter().map(|n| resident_kib(cluster.pid(*n), "VmRSS") >> 10).collect();
        let stored: Vec<u64> = cluster.all().iter().map(|n| bytes_in(cluster.dir(*n)) >> 20).collect();
        let sizes = format!("{resident:?} MiB resident, {stored:?} MiB on disk");
        println!("{tenth}0 % after {:.0?}: {sizes}; {}", began.elapsed(), tail(&durations));
        all.extend(durations);
        memory.push(resident);
        disk.push(stored);
    }
    all.sort_unstable();
    println!("{operations} operations: {}; {} elections", tail(&all), cluster.settled().term() - term);
    assert_stops_growing("memory", &memory, 24);
    // One file of the log.
    assert_stops_growing("disk", &disk, 64);
}

/// Compares the sizes of each node, in MiB, at the start and at the end. They rise and fall with
/// flushes and merges, so growth means that all of the last three exceed all of the first three.
fn assert_stops_growing(what: &str, tenths: &[Vec<u64>], slack_mib: u64) {
    for node in 0..tenths[0].len() {
        let sizes: Vec<u64> = tenths.iter().map(|nodes| nodes[node]).collect();
        let early = sizes.iter().take(3).max().expect("there are sizes");
        let late = sizes.iter().rev().take(3).min().expect("there are sizes");
        assert!(*late <= early + slack_mib, "the {what} of n{} keeps growing: {sizes:?} MiB", node + 1);
    }
}

/// A node with 10,000 keys is measured in turn with one that grows, because machines drift. The
/// costs are means over all rounds, so that they include the occasional flushes and merges.
#[test]
#[ignore = "a measurement: the cost of a SET by the number of keys, up to CURVE_KEYS"]
fn curve_manually() {
    const FEW: u64 = 10_000;
    const ROUNDS: u64 = 10;
    const OPERATIONS: u64 = 80_000;
    let most = setting("CURVE_KEYS", 20_000_000);
    let (small, _) = filled(1, FEW);
    let (large, _) = filled(1, FEW);
    let mut present = FEW;
    for keys in [100_000, 1_000_000, 5_000_000, 20_000_000].into_iter().filter(|keys| *keys <= most) {
        let new = Load { from_key: Some(present), ..SETS }.cost(&large, 1, keys - present).total();
        present = keys;
        println!("{keys} keys: {new:.1} µs for a new key, {} MiB resident", resident_kib(large.pid(1), "VmRSS") >> 10);
        // This displaces the new keys from the write buffers and the top level.
        Load { keys, ..SETS }.run(&large, 1, keys.min(1_000_000));
        await_idle(&large);
        for pipeline in [1, 16] {
            let nodes = [(&small, FEW), (&large, keys)];
            let before = nodes.map(|(cluster, _)| ThreadTimes::of(cluster.pid(1)));
            for _ in 0..ROUNDS {
                for (cluster, keys) in nodes {
                    read_files(&cluster.dir(1).join("tables"));
                    Load { clients: 50, pipeline, keys, ..SETS }.run(cluster, 1, OPERATIONS);
                }
            }
            await_idle(&large);
            let [few, many] = [0, 1]
                .map(|node| ThreadTimes::of(nodes[node].0.pid(1)).per_operation(&before[node], ROUNDS * OPERATIONS));
            let ratio = many.total() / few.total();
            println!("  pipelines of {pipeline}: {:.1} µs, {ratio:.2} times the cost with {FEW} keys", many.total());
            for (thread, work) in [("apply", "the engine and its lookups"), ("tables", "flushes and merges")] {
                println!("    {work} take {:.1} µs instead of {:.1} µs", many.0[thread], few.0[thread]);
            }
        }
    }
}

/// Waits until the only node uses less than a tenth of a core.
fn await_idle(cluster: &Cluster) {
    const INTERVAL_US: u64 = 500_000;
    loop {
        let before = ThreadTimes::of(cluster.pid(1));
        std::thread::sleep(Duration::from_micros(INTERVAL_US));
        if ThreadTimes::of(cluster.pid(1)).per_operation(&before, INTERVAL_US).total() < 0.1 {
            return;
        }
    }
}

/// Brings files into the page cache. Some systems evict unused pages even if memory is free.
fn read_files(path: &Path) {
    // A merge may have removed a file.
    files_below(path).iter().for_each(|file| drop(std::fs::read(file)));
}

#[test]
#[ignore = "a measurement: the time from kill -9 of a busy single node until it answers again"]
fn restart_manually() {
    for (engine, operations) in [("kv", 100_000), ("redb", 10_000)] {
        let mut cluster = Cluster::create(OUTBOARD, 1).with_redis().with_arguments(["--engine", engine]).started();
        cluster.leader();
        let restart = |round: u64| {
            SETS.run(&cluster, 1, round * operations);
            cluster.kill(1);
            let began = Instant::now();
            cluster.start_node(1);
            wait_for("a write", || (cluster.run(["put", "key", "value"]).code == Some(0)).then_some(()));
            began.elapsed()
        };
        println!("{engine}: {:.1?}", (1..=5).map(restart).collect::<Vec<_>>());
    }
}

#[test]
#[ignore = "a measurement: the cost of applying a SET while another engine stands by"]
fn mirror_manually() {
    let [(mirrored, _), (plain, _)] = [(); 2].map(|()| filled(1, SETS.keys));
    let file = plain.engine_file("chaos-2", outboard_test_engines::CHAOS_2);
    for (name, engine) in [("chaos-2", file.as_str()), ("kv", "kv")] {
        for cluster in [&plain, &mirrored] {
            cluster.run(["engine", "upgrade", engine, "--trial", "0s"]).ok();
        }
        plain.run(["engine", "finalize"]).ok();
        for (pipeline, operations) in [(1, 30_000), (16, 100_000)] {
            let cost = |cluster| Load { clients: 50, pipeline, ..SETS }.cost(cluster, 1, operations).0["apply"];
            let (without, with) = (0..5).map(|_| (cost(&plain), cost(&mirrored))).unzip();
            let [without, with] = [without, with].map(median);
            let ratio = with / without;
            println!("{name}, pipelines of {pipeline}: {without:.1} µs, with a mirror {with:.1} µs, {ratio:.2} times");
        }
    }
}

#[test]
#[ignore = "a measurement: the latency of writes during backups, and a restore of 5 million records"]
fn backup_manually() {
    // `kv` has two records for each key.
    let (cluster, leader) = filled(3, setting("BACKUP_KEYS", 2_500_000));
    let path = |name: &str| cluster.folder().join(name).display().to_string();
    let timed = |arguments: &[&str]| {
        let began = Instant::now();
        let document = cluster.program().run(arguments.iter().chain(&["-o", "json"])).ok().document();
        (document, began.elapsed())
    };
    let admin = cluster.context().display().to_string();
    let save = |context: &str| timed(&["-c", context, "--timeout", "1m", "backup", "save", &path("all.obk")]);
    let p99 = || {
        let durations = Load { clients: 64, pipeline: 1, ..SETS }.run(&cluster, leader, 50_000);
        durations[durations.len() * 99 / 100].as_secs_f64() * 1_000.0
    };
    let during_backups = || {
        let is_done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    save(&admin);
                }
            });
            let p99 = p99();
            is_done.store(true, Ordering::Relaxed);
            p99
        })
    };
    let (without, with) = (0..5).map(|_| (p99(), during_backups())).unzip();
    let [without, with] = [without, with].map(median);
    println!("p99 of 64 writers: {without:.1} ms, during a backup {with:.1} ms, {:.2} times", with / without);

    let (saved, saving) = save(&admin);
    let address = free_addresses(1)[0].to_string();
    let (_, restoring) =
        timed(&["backup", "restore", &path("all.obk"), "--data-dir", &path("new"), "--listen", &address]);
    let _node = cluster.program().spawn(["start", "--data-dir", &path("new"), "--http", "off"]);
    assert_eq!(save(&path("new/admin.toml")).0["content"], saved["content"]);
    println!("{} records: saved in {saving:.1?}, restored in {restoring:.1?} with the same hash", saved["records"]);
}
