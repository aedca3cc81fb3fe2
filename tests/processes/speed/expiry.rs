//! The removal of many keys that expire at once.

use super::{Load, SETS, program, setting};
use outboard_tests::{Cluster, Reply};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

/// When the keys expire, in milliseconds since 1970.
static EXPIRES_MS: AtomicU64 = AtomicU64::new(0);

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as u64
}

#[test]
#[ignore = "a measurement: how long EXPIRY_KEYS expired keys stay on EXPIRY_NODES nodes"]
fn expiry_manually() {
    let keys = setting("EXPIRY_KEYS", 1_000_000);
    for engine in ["redis", "kv"] {
        let nodes = setting("EXPIRY_NODES", 1) as usize;
        let cluster = Cluster::create(&program(), nodes).with_engine(engine).with_redis();
        let cluster = cluster.with_arguments(["--memory", "1GiB"]).started();
        let leader = cluster.leader();
        assert_eq!(cluster.redis_client(leader).call(["SET", "stays", "x"]), Reply::ok());
        for has_clients in [false, true] {
            expire_together(&cluster, leader, keys);
            let (began, is_done) = (Instant::now(), AtomicBool::new(false));
            let repeat = |command: &[&str], pause: Duration| {
                let (mut redis, mut durations) = (cluster.redis_client(leader), Vec::new());
                while has_clients && !is_done.load(Ordering::Relaxed) {
                    let sent = Instant::now();
                    let reply = redis.call(command);
                    durations.push(sent.elapsed());
                    if reply.is_error() {
                        println!("{}: {reply:?}", command[0]);
                    }
                    std::thread::sleep(pause);
                }
                durations.sort_unstable();
                if let Some(longest) = durations.last() {
                    let (count, median) = (durations.len(), durations[durations.len() / 2]);
                    println!("  {count} times {}: median {median:.1?}, longest {longest:.1?}", command[0]);
                }
            };
            std::thread::scope(|scope| {
                scope.spawn(|| repeat(&["SET", "stays", "x"], Duration::ZERO));
                scope.spawn(|| repeat(&["RANDOMKEY"], Duration::from_secs(1)));
                let mut redis = cluster.redis_client(leader);
                while redis.call(["DBSIZE"]) != Reply::Integer(1) {
                    std::thread::sleep(Duration::from_millis(50));
                }
                is_done.store(true, Ordering::Relaxed);
                let beside = if has_clients { "beside two clients" } else { "alone" };
                println!("{engine}, {beside}: {keys} keys are gone after {:.1?}", began.elapsed());
            });
        }
    }
}

/// Stores keys that expire in the same millisecond, and waits for it.
fn expire_together(cluster: &Cluster, node: usize, keys: u64) {
    let load = Load { from_key: Some(0), pipeline: 50, ..SETS };
    let began = Instant::now();
    load.run(cluster, node, keys);
    EXPIRES_MS.store(now_ms() + 3 * began.elapsed().as_millis() as u64, Ordering::Relaxed);
    let line = |key, _: &mut _| format!("PEXPIREAT key:{key:012} {}", EXPIRES_MS.load(Ordering::Relaxed));
    Load { line: Some(line), ..load }.run(cluster, node, keys);
    let left_ms = EXPIRES_MS.load(Ordering::Relaxed).checked_sub(now_ms());
    std::thread::sleep(Duration::from_millis(left_ms.expect("the keys get their expiry before it has passed")));
}
