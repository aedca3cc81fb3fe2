//! Publish and subscribe with Redis clients on several nodes.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, command as encode, wait_for};

fn texts(parts: &[&str]) -> Reply {
    Reply::Array(parts.iter().map(Reply::bulk).collect())
}

/// Subscribes and reads the confirmations.
fn subscriber(cluster: &Cluster, node: usize, command: &str, names: &[&str]) -> Redis {
    let mut client = cluster.redis_client(node);
    client.send(&encode([&[command], names].concat())).expect("the node is reachable");
    for (count, name) in (1..).zip(names) {
        let confirmed = client.reply().expect("a confirmation");
        let expected = [Reply::bulk(command.to_ascii_lowercase()), Reply::bulk(name), Reply::Integer(count)];
        assert_eq!(confirmed, Reply::Array(expected.into()));
    }
    client
}

#[test]
fn a_message_reaches_the_subscribers_of_every_node_in_one_order() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let mut subscribers: Vec<Redis> =
        cluster.all().into_iter().map(|node| subscriber(&cluster, node, "SUBSCRIBE", &["news", "results/1"])).collect();
    let [mut first, mut third] = [1, 3].map(|node| cluster.redis_client(node));
    assert_eq!(first.call(["PUBLISH", "nobody", "x"]), Reply::Integer(0));
    for number in 0..20 {
        let publisher = if number % 2 == 0 { &mut first } else { &mut third };
        assert_eq!(publisher.call(["PUBLISH", "news", &number.to_string()]), Reply::Integer(1));
    }
    // Task queues store a result and announce it in one transaction.
    assert_eq!(first.call(["MULTI"]), Reply::ok());
    first.call(["SET", "results/1", "done"]);
    first.call(["PUBLISH", "results/1", "done"]);
    assert_eq!(first.call(["EXEC"]), Reply::Array(vec![Reply::ok(), Reply::Integer(1)]));
    for client in &mut subscribers {
        for number in 0..20 {
            assert_eq!(client.reply().expect("a message"), texts(&["message", "news", &number.to_string()]));
        }
        assert_eq!(client.reply().expect("a message"), texts(&["message", "results/1", "done"]));
        let refused = client.call(["GET", "news"]);
        assert!(refused.is_error_of("ERR"), "{refused:?}");
        assert_eq!(client.call(["PING"]), texts(&["pong", ""]));
    }
    // A subscription survives the failure of another node, even of the leader.
    let leader = cluster.leader();
    cluster.kill(leader);
    let others: Vec<usize> = cluster.all().into_iter().filter(|node| *node != leader).collect();
    wait_for("a new leader", || {
        let reply = cluster.redis_client(others[0]).call(["PUBLISH", "news", "after"]);
        (reply == Reply::Integer(1)).then_some(())
    });
    assert_eq!(subscribers[others[1] - 1].reply().expect("a message"), texts(&["message", "news", "after"]));
}

#[test]
fn subscribers_learn_which_keys_change_and_expire() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let mut client = cluster.redis_client(1);
    assert_eq!(client.call(["CONFIG", "SET", "notify-keyspace-events", "KEA"]), Reply::ok());
    let mut events = subscriber(&cluster, 1, "PSUBSCRIBE", &["__keyevent@0__:*"]);
    client.call(["SET", "a", "1"]);
    client.call(["INCR", "a"]);
    client.call(["RENAME", "a", "b"]);
    client.call(["SET", "short", "x", "PX", "50"]);
    client.call(["DEL", "b"]);
    for (event, key) in [
        ("set", "a"),
        ("incrby", "a"),
        ("rename_from", "a"),
        ("rename_to", "b"),
        ("set", "short"),
        ("expire", "short"),
        ("del", "b"),
        ("expired", "short"),
    ] {
        let channel = format!("__keyevent@0__:{event}");
        assert_eq!(events.reply().expect("a message"), texts(&["pmessage", "__keyevent@0__:*", &channel, key]));
    }
}
