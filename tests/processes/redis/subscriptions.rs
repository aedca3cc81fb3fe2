//! Publish and subscribe with Redis clients on several nodes.

use super::engine::{cluster, fields};
use super::patterns::bulks;
use super::{THREADS, on_threads};
use crate::OUTBOARD;
use outboard_sim::random::Random;
use outboard_tests::{Cluster, Redis, Reply, command as encode, wait_for};

/// Subscribes and reads the confirmations.
pub(super) fn subscriber(cluster: &Cluster, node: usize, command: &str, names: &[&str]) -> Redis {
    let mut client = cluster.redis_client(node);
    client.send(&encode([&[command], names].concat())).expect("the node is reachable");
    for (count, name) in (1..).zip(names) {
        let confirmed = client.reply().expect("a confirmation");
        let expected = [Reply::bulk(command.to_ascii_lowercase()), Reply::bulk(name), Reply::Integer(count)];
        assert_eq!(confirmed, Reply::Array(expected.into()));
    }
    client
}

/// On a busy machine, a node may confirm a subscription before the others know of it.
fn await_subscribers(client: &mut Redis, channel: &str, count: i64) {
    let expected = Reply::Array(vec![Reply::bulk(channel), Reply::Integer(count)]);
    wait_for("the subscribers", || (client.call(["PUBSUB", "NUMSUB", channel]) == expected).then_some(()));
}

#[test]
fn a_message_reaches_the_subscribers_of_every_node_in_one_order() {
    let mut cluster = on_threads(3);
    let mut subscribers: Vec<Redis> =
        cluster.all().into_iter().map(|node| subscriber(&cluster, node, "SUBSCRIBE", &["news", "results/1"])).collect();
    let [mut first, mut third] = [1, 3].map(|node| cluster.redis_client(node));
    [&mut first, &mut third].into_iter().for_each(|client| await_subscribers(client, "results/1", 3));
    assert_eq!(first.call(["PUBLISH", "nobody", "x"]), Reply::Integer(0));
    for number in 0..20 {
        let publisher = if number % 2 == 0 { &mut first } else { &mut third };
        assert_eq!(publisher.call(["PUBLISH", "news", &number.to_string()]), Reply::Integer(3));
    }
    // Task queues store a result and announce it in one transaction.
    assert_eq!(first.call(["MULTI"]), Reply::ok());
    first.call(["SET", "results/1", "done"]);
    first.call(["PUBLISH", "results/1", "done"]);
    assert_eq!(first.call(["EXEC"]), Reply::Array(vec![Reply::ok(), Reply::Integer(3)]));
    for client in &mut subscribers {
        for number in 0..20 {
            assert_eq!(client.reply().expect("a message"), bulks(&["message", "news", &number.to_string()]));
        }
        assert_eq!(client.reply().expect("a message"), bulks(&["message", "results/1", "done"]));
        let refused = client.call(["GET", "news"]);
        assert!(refused.is_error_of("ERR"), "{refused:?}");
        assert_eq!(client.call(["PING"]), bulks(&["pong", ""]));
    }
    // A subscription survives the failure of another node, even of the leader.
    let leader = cluster.leader();
    cluster.kill(leader);
    let others: Vec<usize> = cluster.all().into_iter().filter(|node| *node != leader).collect();
    wait_for("a new leader", || {
        let reply = cluster.redis_client(others[0]).call(["PUBLISH", "news", "after"]);
        (reply == Reply::Integer(2)).then_some(())
    });
    assert_eq!(subscribers[others[1] - 1].reply().expect("a message"), bulks(&["message", "news", "after"]));
}

/// A node that was killed applies the end of its log again.
#[test]
fn a_subscriber_of_a_restarted_node_gets_no_message_from_before_the_restart() {
    let mut cluster = on_threads(2);
    // Without durable tables, the node would not know the users, and would admit nobody.
    cluster.settled();
    cluster.terminate(1);
    cluster.start_all();
    cluster.settled();
    assert_eq!(cluster.redis_client(1).call(["PUBLISH", "news", "old"]), Reply::Integer(0));
    cluster.kill_all();
    cluster.start_node(1);
    let mut client = wait_for("the listener", || Redis::connect(cluster.redis(1)).ok());
    client.send(&encode(["SUBSCRIBE", "news"])).expect("the node is reachable");
    cluster.start_node(2);
    // On a busy machine, the node closes the connection before it has a leader.
    if client.reply().is_err() {
        cluster.leader();
        client = subscriber(&cluster, 1, "SUBSCRIBE", &["news"]);
    }
    assert_eq!(cluster.redis_client(1).call(["PUBLISH", "news", "new"]), Reply::Integer(1));
    assert_eq!(client.reply().expect("a message"), bulks(&["message", "news", "new"]));
}

#[test]
fn a_subscriber_of_a_slow_follower_gets_no_message_from_before_its_subscription() {
    let cluster = cluster(3);
    let (leader, mut random) = (cluster.leader(), Random::new(1));
    let (follower, mut publisher) = (leader % 3 + 1, cluster.redis_client(leader));
    let ways = [("SUBSCRIBE", "news", "PUBLISH"), ("PSUBSCRIBE", "n*", "PUBLISH"), ("SSUBSCRIBE", "news", "SPUBLISH")];
    for (command, name, publish) in ways.into_iter().cycle().take(6) {
        let mut client = cluster.redis_client(follower);
        cluster.freeze(follower);
        // The follower is still busy with this when it reads the subscription.
        publisher.call(["EVAL", "for _ = 1, ARGV[1] do end", "0", &random.between(100_000, 500_000).to_string()]);
        (0..random.between(1, 20)).for_each(|_| drop(publisher.call([publish, "news", "old"])));
        client.send(&encode([command, name])).expect("the system takes it");
        cluster.thaw(follower);
        assert!(matches!(client.reply(), Ok(Reply::Array(parts)) if parts[2] == Reply::Integer(1)));
        publisher.call([publish, "news", "new"]);
        let Ok(Reply::Array(message)) = client.reply() else { panic!("a message arrives") };
        assert_eq!(message.last(), Some(&Reply::bulk("new")), "{command}");
    }
}

fn small_node() -> Cluster {
    Cluster::create(OUTBOARD, 1).with_redis().with_arguments(["--memory", "512MiB"]).with_arguments(THREADS).started()
}

#[test]
fn long_messages_reach_many_subscribers_and_only_those_that_do_not_read_are_disconnected() {
    let cluster = small_node();
    let mut publisher = cluster.redis_client(1);
    // Together, their copies would be several times the memory for replies.
    let mut subscribers: Vec<Redis> = (0..400).map(|_| subscriber(&cluster, 1, "SUBSCRIBE", &["news"])).collect();
    let text = "x".repeat(200_000);
    (0..2).for_each(|_| assert_eq!(publisher.call(["PUBLISH", "news", &text]), Reply::Integer(400)));
    for client in &mut subscribers {
        (0..2).for_each(|_| assert!(client.reply().expect("a message") == bulks(&["message", "news", &text])));
    }
    assert_eq!(fields(&mut publisher, "stats")["cut_off_connections"], "0");

    // Each of these has other messages, and none reads them.
    let _stuck: Vec<Redis> =
        (0..8).map(|number| subscriber(&cluster, 1, "SUBSCRIBE", &[&number.to_string()])).collect();
    let long = "x".repeat(1 << 20);
    wait_for("a subscriber to be disconnected", || {
        (0..8).for_each(|number| drop(publisher.call(["PUBLISH", &number.to_string(), &long])));
        (fields(&mut publisher, "stats")["cut_off_connections"] != "0").then_some(())
    });
    wait_for("a message", || (publisher.call(["PUBLISH", "news", "end"]) == Reply::Integer(400)).then_some(()));
    assert_eq!(subscribers[399].reply().expect("a message"), bulks(&["message", "news", "end"]));
}

#[test]
fn other_clients_are_served_while_many_patterns_are_matched() {
    let cluster = small_node();
    let [mut publisher, mut other] = [1, 1].map(|node| cluster.redis_client(node));
    let run = "a".repeat(240);
    let patterns: Vec<String> = (0..200).map(|number| format!("*{run}b{number}.*")).collect();
    let mut client = subscriber(&cluster, 1, "PSUBSCRIBE", &patterns.iter().map(String::as_str).collect::<Vec<_>>());
    let channel = format!("{}b7.", "a".repeat(130_000));
    let before: u64 = fields(&mut other, "stats")["total_net_input_bytes"].parse().expect("a number");
    publisher.send(&encode(["PUBLISH", &channel, "x"])).expect("the node is reachable");
    // The command has been received, and has not started yet.
    wait_for("a reply during the search", || {
        let stats = fields(&mut other, "stats");
        (stats["total_net_input_bytes"].parse::<u64>().expect("a number") > before + 130_000).then_some(())
    });
    (0..10).for_each(|_| drop(other.call(["PING"])));
    assert!(!fields(&mut other, "commandstats").contains_key("cmdstat_publish"));
    assert_eq!(publisher.reply().expect("a reply"), Reply::Integer(1));
    assert!(client.reply().expect("a message") == bulks(&["pmessage", &patterns[7], &channel, "x"]));
}

#[test]
fn a_pipeline_gets_exactly_the_messages_that_it_publishes_while_it_is_subscribed() {
    let cluster = on_threads(3);
    for node in cluster.all() {
        let mut client = cluster.redis_client(node);
        client.call(["HELLO", "3"]);
        let mut random = Random::of(node as u64, "subscriptions");
        let (mut pipeline, mut expected, mut is_subscribed) = (Vec::new(), Vec::new(), false);
        for number in (0..150).map(|number: u32| number.to_string()) {
            let line = *random.pick(&["SUBSCRIBE own", "UNSUBSCRIBE", "DEL none", "PUBLISH own $", "PUBLISH own $"]);
            pipeline.extend(encode(line.replace('$', &number).split(' ')));
            is_subscribed = line == "SUBSCRIBE own" || is_subscribed && line != "UNSUBSCRIBE";
            expected.extend((is_subscribed && line.starts_with("PUBLISH")).then(|| Reply::bulk(number)));
        }
        // The messages of the client before this one have passed this node.
        cluster.settled();
        client.send(&[pipeline, encode(["UNSUBSCRIBE"]), encode(["ECHO", "end"])].concat()).expect("it is running");
        let mut received = Vec::new();
        while let reply = client.reply().expect("a reply")
            && reply != Reply::bulk("end")
        {
            if let Reply::Push(mut parts) = reply
                && parts[0] == Reply::bulk("message")
            {
                received.extend(parts.pop());
            }
        }
        assert_eq!(received, expected, "n{node}");
    }
}
