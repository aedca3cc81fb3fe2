//! PUBLISH and PUBSUB cover the cluster: random subscriptions on three nodes, checked against a model
//! of one server.

use super::engine::{cluster_of, run};
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Redis, Reply, wait_for};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const CHANNELS: [&str; 5] = ["", "a", "ab", "b", "é\0"];
const PATTERNS: [&str; 4] = ["a*", "ab*", "b*", "é*"];
const CLIENTS: usize = 6;
/// A node confirms a change without the log after half a second.
const SLOW: Duration = Duration::from_millis(400);

/// The subscriptions: a client, what precedes `SUBSCRIBE` in its command, and the name.
#[derive(Default)]
struct Model(BTreeSet<(usize, &'static str, &'static str)>);

impl Model {
    fn names(&self, kind: &str) -> impl Iterator<Item = &'static str> {
        self.0.iter().filter(move |it| it.1 == kind).map(|it| it.2)
    }

    /// Returns each command about a channel and a pattern, with its reply.
    fn replies(&self, channel: &str, pattern: &str) -> [(String, Reply); 7] {
        let fits = |pattern: &str, name: &str| name.starts_with(pattern.trim_end_matches('*'));
        let count = |kind| self.names(kind).filter(|name| *name == channel).count() as i64;
        let counted = |kind| Reply::Array(vec![Reply::bulk(channel), Reply::Integer(count(kind))]);
        let listed = |kind, pattern| {
            let names = BTreeSet::from_iter(self.names(kind).filter(|name| fits(pattern, name)));
            Reply::Array(names.into_iter().map(Reply::bulk).collect())
        };
        let by_pattern = self.names("P").filter(|pattern| fits(pattern, channel)).count() as i64;
        [
            (format!("PUBSUB NUMSUB {channel}"), counted("")),
            (format!("PUBSUB SHARDNUMSUB {channel}"), counted("S")),
            ("PUBSUB NUMPAT".into(), Reply::Integer(BTreeSet::from_iter(self.names("P")).len() as i64)),
            (format!("PUBSUB CHANNELS {pattern}"), listed("", pattern)),
            ("PUBSUB SHARDCHANNELS".into(), listed("S", "*")),
            (format!("PUBLISH {channel} text"), Reply::Integer(count("") + by_pattern)),
            (format!("SPUBLISH {channel} text"), Reply::Integer(count("S"))),
        ]
    }
}

/// Sends the commands as a pipeline, and returns their replies.
fn ask(client: &mut Redis, lines: &[String], as_transaction: bool) -> Reply {
    if as_transaction {
        run(client, "MULTI");
    }
    let pipeline = Vec::from_iter(lines.iter().flat_map(|line| outboard_tests::command(line.split(' '))));
    client.send(&pipeline).expect("the node runs");
    let replies = lines.iter().map(|_| client.reply().expect("a reply")).collect();
    if as_transaction { run(client, "EXEC") } else { Reply::Array(replies) }
}

fn node_of(client: usize) -> usize {
    client % 3 + 1
}

/// Waits until every node knows all changes that the others have confirmed so far.
fn settle(cluster: &Cluster, model: &Model) {
    for (n, channel) in cluster.all().into_iter().flat_map(|n| CHANNELS.map(|channel| (n, channel))) {
        let (mut client, (lines, replies)): (_, (Vec<_>, Vec<_>)) =
            (cluster.redis_client(n), model.replies(channel, "a*").into_iter().unzip());
        let expected = Reply::Array(replies);
        wait_for(&format!("{expected:?} on n{n}"), || (ask(&mut client, &lines, false) == expected).then_some(()));
    }
}

fn check(engine: &str, seed: u64) {
    let mut cluster = cluster_of(engine, 3);
    let (mut random, mut model) = (SplitMix64::new(seed), Model::default());
    let mut below = |count: usize| random.number() as usize % count;
    let mut clients = Vec::from_iter((0..CLIENTS).map(|client| cluster.redis_client(node_of(client))));
    for step in 0..120 {
        let (client, kind, began) = (below(CLIENTS), ["", "P", "S"][below(3)], Instant::now());
        let (channel, pattern) = (CHANNELS[below(CHANNELS.len())], PATTERNS[below(PATTERNS.len())]);
        let subscription = (client, kind, if kind == "P" { pattern } else { channel });
        let subscribes = !model.0.remove(&subscription) && model.0.insert(subscription);
        let command = format!("{kind}{}subscribe", if subscribes { "" } else { "un" }).to_lowercase();
        let mut reply = clients[client].call([&command, subscription.2]);
        while !matches!(&reply, Reply::Array(parts) if parts[0] == Reply::bulk(&command)) {
            reply = clients[client].reply().expect("a message or the confirmation");
        }
        match step % 60 {
            20 => cluster.make_leader(cluster.leader() % 3 + 1),
            40 => {
                let n = node_of(client);
                if step < 60 {
                    cluster.kill(n)
                } else {
                    _ = cluster.terminate(n)
                }
                cluster = cluster.started();
                model.0.retain(|it| node_of(it.0) != n);
                (0..CLIENTS).filter(|it| node_of(*it) == n).for_each(|it| clients[it] = cluster.redis_client(n));
            }
            _ => {}
        }
        if step % 20 == 0 || began.elapsed() > SLOW {
            settle(&cluster, &model);
        }
        let (lines, replies): (Vec<_>, Vec<_>) = model.replies(channel, pattern).into_iter().unzip();
        let found = ask(&mut cluster.redis_client(node_of(below(3))), &lines, below(3) == 0);
        assert_eq!(found, Reply::Array(replies), "step {step}: {lines:?}");
    }
}

#[test]
fn every_node_counts_and_lists_the_subscribers_of_all_nodes() {
    check("redis", 1);
    check("kv", 2);
}
