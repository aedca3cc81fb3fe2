//! The replacement of one node of three while a client writes 5 MB/s. The temporary directory needs
//! twice the size of the data.
//!
//! The client adds keys. With `OVERWRITES=1` it overwrites random keys instead. Each node then reads
//! the old records, so the latency of its disk can limit the rate.
#![allow(clippy::print_stdout, reason = "a measurement prints its figures")]

use super::{await_idle, documents, median, program, setting};
use crate::space::bytes_in;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Redis, Reply, resident_kib};
use std::io::Write;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

const KEYS_PER_MB: u64 = 1_000_000 / documents::VALUE_BYTES as u64;
/// The client sends this many SETs at a time, every 20 ms.
const PIPELINE: u64 = 100;
const PIPELINE_INTERVAL: Duration = Duration::from_millis(20);

/// Prepared values, so that the client leaves the processors to the nodes. They are too many to
/// repeat within a compressed block.
struct Values(Vec<String>);

impl Values {
    /// Writes these keys in one pipeline, and returns the number of failures.
    fn set(&self, redis: &mut Redis, keys: impl Iterator<Item = u64>) -> usize {
        let mut commands = Vec::new();
        let add = |number: u64| {
            let (key, value) = (documents::key(number), &self.0[number as usize % self.0.len()]);
            write!(commands, "*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${}\r\n{value}\r\n", key.len(), value.len())
        };
        let count = keys.flat_map(add).count();
        redis.send(&commands).expect("the node is running");
        (0..count).filter(|_| redis.reply().expect("the node replies") != Reply::ok()).count()
    }

    /// Writes until `is_done`. Returns the failures, and the sorted latencies.
    fn write_steadily(&self, mut redis: Redis, keys: u64, is_done: &AtomicBool) -> (usize, Vec<Duration>) {
        let (mut random, began) = (Random::of(keys, "keys"), Instant::now());
        static NEW_KEY: AtomicU64 = AtomicU64::new(1 << 40);
        let overwrites = setting("OVERWRITES", 0) == 1;
        let mut key = |_| if overwrites { random.below(keys) } else { NEW_KEY.fetch_add(1, Ordering::Relaxed) };
        let (mut failed, mut latencies) = (0, Vec::new());
        while !is_done.load(Ordering::Relaxed) {
            std::thread::sleep((PIPELINE_INTERVAL * latencies.len() as u32).saturating_sub(began.elapsed()));
            let sent = Instant::now();
            failed += self.set(&mut redis, (0..PIPELINE).map(&mut key));
            latencies.push(sent.elapsed());
        }
        latencies.sort_unstable();
        (failed, latencies)
    }
}

/// `DATA_MB` has ascending sizes, such as `1000,10000`.
#[test]
#[ignore = "a measurement: the time and the CPU time of a replacement, for each size in DATA_MB"]
fn replacement_manually() {
    let mut random = Random::of(1, "values");
    let values = &Values((0..50_021).map(|_| documents::value(&mut random)).collect());
    let cluster = Cluster::create(&program(), 3).with_engine("redis").with_redis();
    let mut cluster = cluster.with_arguments(["--memory", "2GiB"]).started();
    let (mut loaded, mut first) = (0, None);
    for megabytes in std::env::var("DATA_MB").unwrap_or_else(|_| "1000,10000".into()).split(',') {
        let keys = megabytes.parse::<u64>().expect("a number") * KEYS_PER_MB;
        cluster.make_leader(1);
        cluster.kill(3);
        std::thread::scope(|scope| {
            for client in 0..4 {
                let mut redis = cluster.redis_client(1);
                let mut load = move |from| assert_eq!(values.set(&mut redis, from..from + 250), 0);
                scope.spawn(move || (loaded + 250 * client..keys).step_by(1_000).for_each(&mut load));
            }
        });
        loaded = keys;
        println!("{megabytes} MB in tables of {} MB", bytes_in(&cluster.dir(1).join("tables")) / 1_000_000);
        let round = |round| {
            if round > 0 {
                cluster.kill(3);
            }
            replace(&mut cluster, values, keys)
        };
        let seconds = median((0..setting("ROUNDS", 3)).map(round).collect());
        println!(
            "  median: {seconds:.1} s of CPU time, {:.1} times the first",
            seconds / *first.get_or_insert(seconds)
        );
    }
}

/// Replaces n3, which is dead. Returns the CPU time of all nodes until it has caught up, in seconds.
fn replace(cluster: &mut Cluster, values: &Values, keys: u64) -> f64 {
    std::fs::remove_dir_all(cluster.dir(3)).expect("the directory exists");
    cluster.run(["member", "replace", "n3", "--out", cluster.dir(3).to_str().expect("valid UTF-8")]).ok();
    await_idle(cluster);
    let count = |cluster: &Cluster, n, text| cluster.log(n).matches(text).count();
    let sent = |cluster: &Cluster| count(cluster, 1, "sending a snapshot") + count(cluster, 2, "sending a snapshot");
    let (sent_before, caught_up_before) = (sent(cluster), count(cluster, 3, "caught up with"));
    let (before, began) = ([cpu_seconds(cluster, 1), cpu_seconds(cluster, 2), 0.0], Instant::now());
    let (redis, is_done) = (cluster.redis_client(1), &AtomicBool::new(false));
    let (failed, latencies) = std::thread::scope(|scope| {
        let client = scope.spawn(move || values.write_steadily(redis, keys, is_done));
        cluster.start_node(3);
        while count(cluster, 3, "caught up with") == caught_up_before && sent(cluster) <= sent_before + 1 {
            std::thread::sleep(Duration::from_millis(100));
        }
        is_done.store(true, Ordering::Relaxed);
        client.join().expect("the connection stays")
    });
    let (took, seconds) = (began.elapsed(), [1, 2, 3].map(|n| cpu_seconds(cluster, n) - before[n - 1]));
    let snapshots = sent(cluster) - sent_before;
    let rate = (latencies.len() as u64 * PIPELINE) as f64 / KEYS_PER_MB as f64 / took.as_secs_f64();
    let percentiles = [50, 99, 100].map(|percent| latencies[(latencies.len() - 1) * percent / 100]);
    let memory = [1, 3].map(|n| resident_kib(cluster.pid(n), "VmHWM") >> 10);
    println!("  {took:.1?}, {snapshots} snapshot, CPU seconds {seconds:.1?}, peak MiB of n1 and n3 {memory:?}");
    println!("    {rate:.1} MB/s, {failed} failed writes, median, 99th percentile and longest {percentiles:.0?}");
    assert_eq!((snapshots, failed), (1, 0));
    assert_eq!(cluster.settled().0["nodes"][2]["voter"], true);
    seconds.iter().sum()
}

/// The CPU time of a node, including that of threads that have ended.
fn cpu_seconds(cluster: &Cluster, n: usize) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", cluster.pid(n))).expect("the node is running");
    let (_, fields) = stat.rsplit_once(") ").expect("the name is in parentheses");
    fields.split(' ').skip(11).take(2).flat_map(str::parse::<f64>).sum::<f64>() / 100.0
}
