//! PUBLISH in a script counts the subscribers of all nodes. The scripts have the logic of
//! Redisson's.

use super::engine::{cluster, run};
use super::subscriptions::subscriber;
use outboard_tests::{Cluster, Redis, Reply, command as encode, wait_for};
use std::time::Instant;

/// Like the eviction of a map with expiring entries: it announces them only while somebody listens.
const EVICT: &str = "
    local due, is_heard = redis.call('zrangebyscore', KEYS[2], 0, ARGV[1]), true
    for _, field in ipairs(due) do
        if is_heard then
            local value = redis.call('hget', KEYS[1], field)
            is_heard = redis.call(ARGV[2], KEYS[3], struct.pack('Lc0Lc0', #field, field, #value, value)) > 0
        end
        redis.call('hdel', KEYS[1], field)
    end
    return redis.call('zremrangebyscore', KEYS[2], 0, ARGV[1])";

/// Like a write to a JCache, whose client then waits for this many acknowledgements.
const PUT: &str = "redis.call('hset', 'cache', 'k', 'v') return redis.call(ARGV[1], KEYS[1], 'k')";

/// Waits until a script on this node counts so many subscribers. A confirmation does not wait for a
/// commit that takes very long, as it may on a busy machine.
#[track_caller]
fn await_count(cluster: &Cluster, node: usize, [command, channel]: [&str; 2], count: i64) {
    let mut client = cluster.redis_client(node);
    let what = format!("{count} subscribers of {channel}");
    wait_for(&what, || (client.call(["EVAL", PUT, "1", channel, command]) == Reply::Integer(count)).then_some(()));
}

/// Lets 50 entries expire, and checks that the subscriber hears of each.
fn evict(client: &mut Redis, command: &str, listener: &mut Redis) {
    for field in 0..50 {
        run(client, &format!("HSET map {field} value"));
        run(client, &format!("ZADD timeouts {field} {field}"));
    }
    assert_eq!(client.call(["EVAL", EVICT, "3", "map", "timeouts", "expired", "99", command]), Reply::Integer(50));
    client.call([command, "expired", "end"]);
    let texts = std::iter::repeat_with(|| {
        let Reply::Array(mut parts) = listener.reply().expect("a message") else { panic!("this is no message") };
        parts.pop().expect("a text")
    });
    assert_eq!(
        texts.filter(|text| *text != Reply::bulk("k")).take_while(|text| *text != Reply::bulk("end")).count(),
        50
    );
}

#[test]
fn scripts_count_the_subscribers_of_all_nodes_while_clients_and_nodes_come_and_go() {
    let mut cluster = cluster(3);
    let leader = cluster.leader();
    let [second, third] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let mut listeners = ["SUBSCRIBE", "SSUBSCRIBE"].map(|command| subscriber(&cluster, second, command, &["expired"]));
    for (command, listener) in ["PUBLISH", "SPUBLISH"].into_iter().zip(&mut listeners) {
        await_count(&cluster, third, [command, "expired"], 1);
        evict(&mut cluster.redis_client(third), command, listener);
    }

    let sync = ["PUBLISH", "sync"];
    let [_first, mut leaving, closing, _last] =
        [leader, second, second, third].map(|node| subscriber(&cluster, node, "SUBSCRIBE", &["sync"]));
    let _pattern = subscriber(&cluster, second, "PSUBSCRIBE", &["sy*", "other*"]);
    await_count(&cluster, leader, sync, 5);
    leaving.send(&encode(["UNSUBSCRIBE"])).expect("the node is reachable");
    drop(closing);
    await_count(&cluster, leader, sync, 3);

    // The subscribers of a silent node count again when it is back, and those of a dead one never.
    cluster.freeze(third);
    await_count(&cluster, second, sync, 2);
    cluster.thaw(third);
    await_count(&cluster, second, sync, 3);
    cluster.kill(leader);
    await_count(&cluster, third, sync, 2);
    evict(&mut cluster.redis_client(third), "PUBLISH", &mut listeners[0]);

    // Without a majority, a node cannot tell where a subscription begins. The third node forgets its own.
    let mut alone = cluster.redis_client(second);
    cluster.kill(third);
    assert!(alone.try_call(["SUBSCRIBE", "other"]).is_err(), "the connection is closed");
    [leader, third].into_iter().for_each(|node| cluster.start_node(node));
    await_count(&cluster, leader, ["PUBLISH", "other"], 1);
    await_count(&cluster, leader, sync, 1);
    cluster.settled();
}

#[test]
#[ignore = "a measurement: the rate of SUBSCRIBE and UNSUBSCRIBE on a follower, and how exact the counts are"]
#[allow(clippy::print_stdout, reason = "the measurement shows its result")]
fn subscription_rates_manually() {
    let program = std::env::var("SPEED_PROGRAM").unwrap_or_else(|_| crate::OUTBOARD.into());
    let cluster = Cluster::create(&program, 3).with_redis().with_engine("redis").started();
    let leader = cluster.leader();
    let [mut client, mut publisher] = [leader % 3 + 1, leader].map(|node| cluster.redis_client(node));
    for (rounds, publishes) in [(500, true), (1_000, false), (10_000, false)] {
        let (began, mut exact) = (Instant::now(), 0);
        for channel in (0..rounds).map(|round| format!("task:{round}")) {
            client.call(["SUBSCRIBE", &channel]);
            if publishes {
                exact += u32::from(publisher.call(["EVAL", PUT, "1", &channel, "PUBLISH"]) == Reply::Integer(1));
                client.reply().expect("a message");
            }
            client.call(["UNSUBSCRIBE", &channel]);
        }
        let counts =
            if publishes { format!(", each with a script, of which {exact} counted 1") } else { String::new() };
        println!("{rounds} rounds{counts}: {:.1?} each", began.elapsed() / rounds);
    }
}
