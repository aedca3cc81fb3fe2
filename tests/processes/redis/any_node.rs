//! Increments through any node while the leader fails.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, wait_for};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;

/// Number of connections that increment through each surviving node.
const COUNTERS_EACH: usize = 3;

#[test]
fn acknowledged_increments_are_counted_once_when_the_leader_is_killed() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    for n in cluster.all() {
        cluster.redis_client(n);
    }
    let leader = cluster.leader();
    let shared = Arc::new(Shared::default());
    let survivors = cluster.all().into_iter().filter(|n| *n != leader);
    let targets = survivors.flat_map(|n| (0..COUNTERS_EACH).map(move |number| (n, format!("counter/{n}/{number}"))));
    let counters: Vec<(String, JoinHandle<Counted>)> = targets
        .map(|(n, key)| {
            let at = cluster.redis(n);
            let name = key.clone();
            let shared = shared.clone();
            (key, std::thread::spawn(move || count(at, &name, &shared)))
        })
        .collect();
    let wait_for_more = |more: usize| {
        let before = shared.acknowledged.load(Ordering::Relaxed);
        wait_for("more acknowledged increments", || {
            (shared.acknowledged.load(Ordering::Relaxed) >= before + more).then_some(())
        });
    };
    wait_for_more(300);
    cluster.kill(leader);
    wait_for_more(300);
    shared.is_stopped.store(true, Ordering::Relaxed);
    let counted: Vec<(String, Counted)> =
        counters.into_iter().map(|(key, thread)| (key, thread.join().expect("the thread does not panic"))).collect();
    cluster.start_node(leader);
    cluster.settled();
    for n in cluster.all() {
        let mut redis = cluster.redis_client(n);
        for (key, counted) in &counted {
            let Reply::Bulk(total) = redis.call(["GET", key]) else { panic!("{key} is missing on n{n}") };
            let total: usize = String::from_utf8_lossy(&total).parse().expect("the counter is a number");
            let min = counted.acknowledged;
            let max = min + counted.unknown;
            assert!((min..=max).contains(&total), "{key} on n{n} is {total}, not in {min}..={max}");
        }
    }
}

#[derive(Default)]
struct Shared {
    is_stopped: AtomicBool,
    acknowledged: AtomicUsize,
}

/// Results of an increment loop.
struct Counted {
    acknowledged: usize,
    /// Number of increments that may or may not have been applied.
    unknown: usize,
}

/// Increments its own key, and never repeats an increment with an unknown outcome.
fn count(at: SocketAddr, key: &str, shared: &Shared) -> Counted {
    let mut redis = Redis::connect(at).expect("the node accepts connections");
    let mut counted = Counted { acknowledged: 0, unknown: 0 };
    let mut last = 0;
    let mut unknown_since = 0;
    while !shared.is_stopped.load(Ordering::Relaxed) {
        let reply = redis.call(["INCR", key]);
        if let Reply::Integer(value) = reply {
            let skipped = value - last - 1;
            assert!(
                (0..=unknown_since).contains(&skipped),
                "INCR returned {value} after {last}, with {unknown_since} unknown increments"
            );
            last = value;
            unknown_since = 0;
            counted.acknowledged += 1;
            shared.acknowledged.fetch_add(1, Ordering::Relaxed);
        } else if reply.is_error_of("UNKNOWN") {
            unknown_since += 1;
            counted.unknown += 1;
        } else {
            // These errors guarantee that the command was not applied.
            let is_not_applied = reply.is_error_of("CLUSTERDOWN") || reply.is_error_of("TRYAGAIN");
            assert!(is_not_applied, "INCR returned {reply:?}");
        }
    }
    counted
}
