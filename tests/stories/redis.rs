//! Redis clients use any node.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, command, wait_for};
use std::collections::BTreeSet;
use std::io::Write;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Weak};
use std::time::Duration;

#[test]
fn every_node_accepts_every_command() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let mut clients: Vec<Redis> = cluster.all().into_iter().map(|n| cluster.redis_client(n)).collect();
    let bulk = |text: &str| Reply::bulk(text);
    for (round, redis) in clients.iter_mut().enumerate() {
        let round = round as i64;
        assert_eq!(redis.call(["PING"]), Reply::Simple("PONG".to_owned()));
        assert_eq!(redis.call(["INCR", "counter"]), Reply::Integer(round + 1));
        assert_eq!(redis.call(["SET", "a", "1", "EX", "1000"]), Reply::ok());
        assert_eq!(redis.call(["SET", "a", "2", "NX"]), Reply::Nil);
        assert!(matches!(redis.call(["TTL", "a"]), Reply::Integer(900..=1_000)));
        assert_eq!(redis.call(["APPEND", "a", "+1"]), Reply::Integer(3));
        assert_eq!(redis.call(["MSET", "b", "2", "c", "3"]), Reply::ok());
        assert_eq!(redis.call(["MGET", "a", "b", "none"]), Reply::Array(vec![bulk("1+1"), bulk("2"), Reply::Nil]));
        assert_eq!(redis.call(["DBSIZE"]), Reply::Integer(4));
        assert_eq!(redis.call(["DEL", "a", "b", "c", "none"]), Reply::Integer(3));
        assert_eq!(redis.call(["KEYS", "*"]), Reply::Array(vec![bulk("counter")]));
        assert!(redis.call(["NOSUCH"]).is_error_of("ERR"));
    }
}

#[test]
fn waiters_lose_and_repeat_no_job_when_the_leader_is_killed() {
    const JOBS: usize = 300;
    let mut cluster = Cluster::create(OUTBOARD, 3)
        .with_arguments(["--engine", "redis", "--redis-threads", "3"])
        .with_redis()
        .started();
    let leader = cluster.leader();
    let followers: Vec<usize> = cluster.all().into_iter().filter(|node| *node != leader).collect();
    let work = |mut worker: Redis| {
        let mut jobs = Vec::new();
        loop {
            let reply = worker.call(["BRPOP", "jobs", "0"]);
            let Reply::Array(pair) = &reply else { panic!("{reply:?}") };
            let Reply::Bulk(job) = &pair[1] else { panic!("{reply:?}") };
            if job == b"end" {
                return jobs;
            }
            jobs.push(job.clone());
        }
    };
    let workers: Vec<Redis> = (0..4).map(|number| cluster.redis_client(followers[number % 2])).collect();
    let workers: Vec<_> = workers.into_iter().map(|worker| std::thread::spawn(move || work(worker))).collect();
    let mut producer = cluster.redis_client(followers[0]);
    // The script pushes a job once, however often it runs.
    let once = "if redis.call('sadd', 'pushed', ARGV[1]) == 1 then redis.call('lpush', 'jobs', ARGV[1]) end return 1";
    for job in 0..JOBS {
        if job == JOBS / 2 {
            cluster.kill(leader);
        }
        let mut pushed = || producer.call(["EVAL", once, "0", &job.to_string()]) == Reply::Integer(1);
        wait_for("a push", || pushed().then_some(()));
    }
    assert!(!producer.call(["LPUSH", "jobs", "end", "end", "end", "end"]).is_error());
    let done: Vec<Vec<u8>> = workers.into_iter().flat_map(|worker| worker.join().expect("it has jobs")).collect();
    assert_eq!((done.len(), done.iter().collect::<BTreeSet<_>>().len()), (JOBS, JOBS));
}

#[test]
fn pipelines_keep_their_order_while_leadership_is_transferred() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let running = Arc::new(());
    let start = |number: usize| {
        let (redis, running) = (cluster.redis_client(1 + number % 3), Arc::downgrade(&running));
        std::thread::spawn(move || pipeline_increments(redis, &format!("counter{number}"), running))
    };
    let clients: Vec<_> = (0..6).map(start).collect();
    (0..9).for_each(|transfer| cluster.make_leader(1 + transfer % 3));
    drop(running);
    for client in clients {
        let counts = client.join().expect("the client gets its replies");
        assert!(!counts.is_empty(), "no increment has succeeded");
        assert_eq!(counts.array_windows().find(|[first, second]| first >= second), None, "an increment is overtaken");
    }
}

/// Sends bursts of INCR without waiting for replies, until `running` is dropped. Returns the
/// results.
fn pipeline_increments(mut redis: Redis, key: &str, running: Weak<()>) -> Vec<i64> {
    const BURST: usize = 4;
    let mut socket = redis.socket().try_clone().expect("the socket can be shared");
    let (burst, (sender, sent)) = (command(["INCR", key]).repeat(BURST), sync_channel(50));
    std::thread::spawn(move || {
        while running.strong_count() > 0 && sender.send(()).is_ok() && socket.write_all(&burst).is_ok() {
            std::thread::sleep(Duration::from_millis(2));
        }
    });
    let replies = sent.iter().flat_map(|()| 0..BURST).map(|_| redis.reply().expect("the node replies"));
    replies.filter_map(|reply| if let Reply::Integer(count) = reply { Some(count) } else { None }).collect()
}
