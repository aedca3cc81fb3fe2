//! Clients on all nodes that compete with WATCH and EXEC.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply};

#[test]
fn concurrent_increments_with_watch_and_exec_are_all_counted() {
    const STEPS: i64 = 25;
    let cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let workers: Vec<_> = cluster
        .all()
        .into_iter()
        .map(|n| {
            let mut redis = cluster.redis_client(n);
            std::thread::spawn(move || (0..STEPS).map(|_| step(&mut redis)).sum::<usize>())
        })
        .collect();
    let attempts: usize = workers.into_iter().map(|worker| worker.join().expect("the thread does not panic")).sum();
    assert!(attempts >= 3 * STEPS as usize);
    let total = cluster.redis_client(1).call(["GET", "counter"]);
    assert_eq!(total, Reply::bulk((3 * STEPS).to_string()));
}

/// Increments the counter with a read and a conditional write; returns the number of attempts.
fn step(redis: &mut Redis) -> usize {
    for attempt in 1.. {
        assert_eq!(redis.call(["WATCH", "counter"]), Reply::ok());
        let now: i64 = match redis.call(["GET", "counter"]) {
            Reply::Nil => 0,
            Reply::Bulk(bytes) => String::from_utf8_lossy(&bytes).parse().expect("the counter is a number"),
            reply @ (Reply::Push(_) | Reply::Simple(_) | Reply::Error(_) | Reply::Integer(_) | Reply::Array(_)) => {
                panic!("GET returned {reply:?}")
            }
        };
        assert_eq!(redis.call(["MULTI"]), Reply::ok());
        assert_eq!(redis.call(["SET", "counter", &(now + 1).to_string()]), Reply::Simple("QUEUED".to_owned()));
        match redis.call(["EXEC"]) {
            Reply::Array(_) => return attempt,
            Reply::Nil => {}
            reply @ (Reply::Push(_) | Reply::Simple(_) | Reply::Error(_) | Reply::Integer(_) | Reply::Bulk(_)) => {
                panic!("EXEC returned {reply:?}")
            }
        }
    }
    unreachable!("the loop ends only when a transaction succeeds")
}
