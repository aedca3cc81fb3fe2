//! TIME in scripts and transactions gives every request a name of its own.

use super::engine::{cluster, run};
use outboard_tests::{Redis, Reply, command};

/// Passes 100 requests a minute, which it names after the time.
const LIMITER: &str = "local t = redis.call('TIME')
    redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, t[1] - 60)
    if redis.call('ZCARD', KEYS[1]) >= 100 then return 0 end
    redis.call('ZADD', KEYS[1], t[1], t[1] .. t[2])
    return 1";

const PASSED: Reply = Reply::Integer(1);

/// Sends requests as one pipeline, and returns their replies.
fn pipeline(client: &mut Redis, key: &str, count: usize) -> Vec<Reply> {
    client.send(&command(["EVAL", LIMITER, "1", key]).repeat(count)).expect("the node listens");
    (0..count).map(|_| client.reply().expect("a reply")).collect()
}

fn passed(replies: &[Reply]) -> usize {
    replies.iter().filter(|reply| **reply == PASSED).count()
}

#[test]
fn a_sliding_window_passes_exactly_its_limit_in_pipelines_and_transactions_and_across_a_failover() {
    let mut cluster = cluster(3);
    let leader = cluster.leader();
    let mut client = cluster.redis_client(leader % 3 + 1);

    let clients = (0..9).map(|number| cluster.redis_client(number % 3 + 1));
    let threads = clients.map(|mut client| std::thread::spawn(move || passed(&pipeline(&mut client, "many", 220))));
    assert_eq!(Vec::from_iter(threads).into_iter().map(|thread| thread.join().unwrap()).sum::<usize>(), 100);

    run(&mut client, "MULTI");
    pipeline(&mut client, "together", 2_000);
    let Reply::Array(replies) = run(&mut client, "EXEC") else { panic!("the transaction has failed") };
    assert_eq!(passed(&replies), 100);

    let before = passed(&pipeline(&mut client, "failover", 50));
    cluster.kill(leader);
    cluster.leader();
    assert_eq!(before + passed(&pipeline(&mut client, "failover", 200)), 100);
}
