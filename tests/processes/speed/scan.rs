//! The cost of iterating over all keys.

use super::{Load, SETS, await_idle, median, program, read_files, setting};
use outboard_tests::{Cluster, Reply, ThreadTimes};
use std::time::Instant;

/// The node with ten times the keys has them in files, the other one in write buffers. They are
/// measured in turn. A third of the keys has an expiry.
#[test]
#[ignore = "a measurement: the cost of a full SCAN with SCAN_KEYS keys and with a tenth of them"]
fn scan_manually() {
    let many = setting("SCAN_KEYS", 1_000_000);
    let rounds = setting("SCAN_ROUNDS", 3);
    for engine in ["redis", "kv"] {
        let nodes = [many / 10, many].map(|keys| (filled(engine, keys), keys));
        for (name, options) in [("default COUNT", &[][..]), ("COUNT 1000", &["COUNT", "1000"])] {
            let round = |_| nodes.each_ref().map(|(cluster, keys)| full_scan(cluster, *keys, options));
            let all: Vec<[[f64; 2]; 2]> = (0..rounds).map(round).collect();
            for (kind, what) in ["elapsed", "processor time"].into_iter().enumerate() {
                let [few, many] = [0, 1].map(|node| median(all.iter().map(|round| round[node][kind]).collect()));
                println!("{engine}, {name}, {what}: {few:.3} s and {many:.3} s, {:.1} times as much", many / few);
            }
        }
    }
}

fn filled(engine: &str, keys: u64) -> Cluster {
    let cluster = Cluster::create(&program(), 1).with_engine(engine).with_redis();
    let cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
    let line = |key, _: &mut _| format!("SET key:{key:012} {key:016x}{}", if key % 3 == 0 { " EX 86400" } else { "" });
    Load { from_key: Some(0), pipeline: 50, line: Some(line), ..SETS }.run(&cluster, 1, keys);
    await_idle(&cluster);
    cluster
}

/// Returns the elapsed time and the processor time of the node, in seconds.
fn full_scan(cluster: &Cluster, keys: u64, options: &[&str]) -> [f64; 2] {
    read_files(&cluster.dir(1).join("tables"));
    let mut redis = cluster.redis_client(1);
    let (before, began) = (ThreadTimes::of(cluster.pid(1)), Instant::now());
    let (mut cursor, mut found) = ("0".to_owned(), 0);
    loop {
        let reply = redis.call(["SCAN", &cursor].iter().chain(options));
        let Reply::Array(parts) = &reply else { panic!("{reply:?}") };
        let [Reply::Bulk(next), Reply::Array(page)] = &parts[..] else { panic!("{reply:?}") };
        found += page.len() as u64;
        cursor = String::from_utf8_lossy(next).into_owned();
        if cursor == "0" {
            break;
        }
    }
    assert!(found >= keys, "the scan has returned {found} of {keys} keys");
    [began.elapsed().as_secs_f64(), ThreadTimes::of(cluster.pid(1)).per_operation(&before, 1_000_000).total()]
}
