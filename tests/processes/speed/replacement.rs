//! The replacement of one node of three while a client writes 5 MB/s. The temporary directory needs
//! three times the size of the data. The sizes alternate, and every round of a size begins with the
//! same files.
//!
//! The client adds keys. With `OVERWRITES=1` it overwrites random keys instead. Each node then reads
//! the old records, so the latency of its disk can limit the rate.
#![allow(clippy::print_stdout, reason = "a measurement prints its figures")]

use super::{await_idle, documents, median, program, setting};
use crate::space::bytes_in;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Redis, Reply, read, resident_kib, utf8, wait_for};
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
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
        let mut new_keys = keys..;
        let overwrites = setting("OVERWRITES", 0) == 1;
        let mut key = |_| if overwrites { random.below(keys) } else { new_keys.next().expect("endless") };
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
    cluster.make_leader(1);
    cluster.kill(3);
    let folder = cluster.folder().to_owned();
    let saved = |keys: u64, n: usize| folder.join(format!("saved-{keys}-{n}"));
    let (mut loaded, mut sizes) = (0, Vec::new());
    for megabytes in std::env::var("DATA_MB").unwrap_or_else(|_| "1000,10000".into()).split(',') {
        let keys = megabytes.parse::<u64>().expect("a number") * KEYS_PER_MB;
        std::thread::scope(|scope| {
            for client in 0..4 {
                let mut redis = cluster.redis_client(1);
                let mut load = move |from| assert_eq!(values.set(&mut redis, from..from + 250), 0);
                scope.spawn(move || (loaded + 250 * client..keys).step_by(1_000).for_each(&mut load));
            }
        });
        loaded = keys;
        await_idle(&cluster);
        println!("{megabytes} MB in tables of {} MB", bytes_in(&cluster.dir(1).join("tables")) / 1_000_000);
        restart_two(&mut cluster, |n, dir| copy_node(dir, &saved(keys, n)).expect("the disk has room"));
        sizes.push((keys, Vec::new()));
    }
    for _ in 0..setting("ROUNDS", 3) {
        for (keys, seconds) in &mut sizes {
            restart_two(&mut cluster, |n, dir| {
                std::fs::remove_dir_all(dir)
                    .and_then(|()| copy_node(&saved(*keys, n), dir))
                    .expect("the disk has room");
            });
            print!("{} MB:", *keys / KEYS_PER_MB);
            seconds.push(replace(&mut cluster, values, *keys));
            cluster.kill(3);
        }
    }
    let mut first = None;
    for (keys, seconds) in sizes {
        let (megabytes, seconds) = (keys / KEYS_PER_MB, median(seconds));
        println!(
            "{megabytes} MB: {seconds:.1} s of CPU time, {:.1} times the first",
            seconds / *first.get_or_insert(seconds)
        );
    }
}

/// Calls `work` with the directories of n1 and n2 while both are stopped. Afterwards n1 leads.
fn restart_two(cluster: &mut Cluster, work: impl Fn(usize, &Path)) {
    for n in [2, 1] {
        cluster.terminate(n);
        work(n, cluster.dir(n));
    }
    (1..=2).for_each(|n| cluster.start_node(n));
    cluster.make_leader(1);
}

/// Copies a data directory. The sorted files and the ballast never change, so links are enough.
fn copy_node(from: &Path, to: &Path) -> std::io::Result<()> {
    if from.is_dir() {
        std::fs::create_dir(to)?;
        from.read_dir()?.flatten().try_for_each(|entry| copy_node(&entry.path(), &to.join(entry.file_name())))?;
        std::fs::set_permissions(to, from.metadata()?.permissions())
    } else if from.ends_with("ballast") || from.parent().is_some_and(|dir| dir.ends_with("tree/tables")) {
        std::fs::hard_link(from, to)
    } else {
        std::fs::copy(from, to).map(drop)
    }
}

/// Replaces n3, which is dead. Returns the CPU time of all nodes until it has caught up, in seconds.
fn replace(cluster: &mut Cluster, values: &Values, keys: u64) -> f64 {
    std::fs::remove_dir_all(cluster.dir(3)).expect("the directory exists");
    cluster.run(["member", "replace", "n3", "--out", utf8(cluster.dir(3))]).ok();
    await_idle(cluster);
    let count = |cluster: &Cluster, n, text| cluster.log(n).matches(text).count();
    let sent = |cluster: &Cluster| count(cluster, 1, "sending a snapshot") + count(cluster, 2, "sending a snapshot");
    let (sent_before, caught_up_before) = (sent(cluster), count(cluster, 3, "caught up with"));
    let (before, began) = ([cpu_seconds(cluster, 1), cpu_seconds(cluster, 2), 0.0], Instant::now());
    let (redis, is_done) = (cluster.redis_client(1), &AtomicBool::new(false));
    // The new node first compiles its engine, which takes equally long at every size.
    let mut start = (Duration::ZERO, 0.0);
    let (failed, latencies) = std::thread::scope(|scope| {
        let client = scope.spawn(move || values.write_steadily(redis, keys, is_done));
        cluster.start_node(3);
        wait_for("the snapshot", || (sent(cluster) > sent_before).then_some(()));
        start = (began.elapsed(), (1..=3).map(|n| cpu_seconds(cluster, n) - before[n - 1]).sum());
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
    println!("    before the snapshot: {:.1?} and {:.1} s of CPU time", start.0, start.1);
    assert_eq!((snapshots, failed), (1, 0));
    wait_for("the vote of n3", || (cluster.settled().0["nodes"][2]["voter"] == true).then_some(()));
    seconds.iter().sum()
}

/// The CPU time of a node, including that of threads that have ended.
fn cpu_seconds(cluster: &Cluster, n: usize) -> f64 {
    let stat = read(format!("/proc/{}/stat", cluster.pid(n)));
    let (_, fields) = stat.rsplit_once(") ").expect("the name is in parentheses");
    fields.split(' ').skip(11).take(2).flat_map(str::parse::<f64>).sum::<f64>() / 100.0
}
