//! The Sentinel and cluster clients of real libraries, while the node that they use is killed. The
//! programs are in `tests/clients/`, and the README.md there describes them.

use super::engine;
use super::finding::{wait_for_master, wait_for_members, without};
use super::installation::{self, Client};
use super::libraries::{wait_for_acknowledged, wait_for_further};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Program, Reply, wait_for};

/// Number of writes that must be acknowledged before each kill, and after the last one.
const ACKNOWLEDGED: u64 = 100;

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_py_keeps_writing_through_sentinel() {
    let python = installation::python();
    test_failover(sentinels(), &python, &["failover.py"], "sentinel");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_redis_py_keeps_writing_in_cluster_mode() {
    let python = installation::python();
    test_failover(one_shard(), &python, &["failover.py"], "cluster");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_ioredis_keeps_writing_through_sentinel() {
    let node = installation::node();
    test_failover(sentinels(), &node, &["failover.mjs"], "sentinel");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_ioredis_keeps_writing_in_cluster_mode() {
    let node = installation::node();
    test_failover(one_shard(), &node, &["failover.mjs"], "cluster");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_subscriber_of_node_redis_moves_to_each_new_master() {
    let node = installation::node();
    let mut cluster = sentinels();
    wait_for_members(&cluster, &cluster.all());
    let leader = wait_for_master(&cluster, &cluster.all());
    // The library asks its first Sentinel, and would also notice if that one failed.
    let (sentinel, last) = (without(&cluster, leader)[0], without(&cluster, leader)[1]);
    let addresses = [sentinel, last, leader].map(|n| cluster.redis(n).to_string().into());
    let arguments = [node.folder.join("subscriber.mjs").into_os_string(), "sentinel".into()];
    let mut subscriber = Program::new(&node.program, cluster.folder()).spawn(arguments.into_iter().chain(addresses));
    let mut wait_for_message = |cluster: &Cluster, text: &str| {
        wait_for(&format!("the message {text}"), || {
            assert!(subscriber.is_running(), "{}", subscriber.stderr_text());
            cluster.redis_client(sentinel).call(["PUBLISH", "news", text]);
            subscriber.stdout_text().contains(text).then_some(())
        });
    };
    wait_for_message(&cluster, "before");
    cluster.kill(leader);
    wait_for_message(&cluster, "after");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_go_redis_keeps_writing_through_sentinel() {
    let go = installation::go();
    test_failover(sentinels(), &go, &[], "sentinel");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_go_redis_keeps_writing_in_cluster_mode() {
    let go = installation::go();
    test_failover(one_shard(), &go, &[], "cluster");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_completes_every_acknowledged_job_through_sentinel() {
    let node = installation::node();
    test_failover(engine::cluster(3), &node, &["bullmq_failover.mjs"], "sentinel");
}

fn sentinels() -> Cluster {
    Cluster::start_with_redis(OUTBOARD, 3)
}

fn one_shard() -> Cluster {
    Cluster::create(OUTBOARD, 3).with_redis().with_arguments(["--redis-cluster"]).started()
}

/// Kills the node that the program uses. Then restarts it, and does the same with the next node.
fn test_failover(mut cluster: Cluster, client: &Client, script: &[&str], mode: &str) {
    wait_for_members(&cluster, &cluster.all());
    wait_for_master(&cluster, &cluster.all());
    let scripts = script.iter().map(|name| client.folder.join(name).into_os_string());
    let addresses = cluster.all().into_iter().map(|n| cluster.redis(n).to_string().into());
    let arguments = scripts.chain([mode.into()]).chain(addresses);
    let mut load = Program::new(&client.program, cluster.folder()).spawn(arguments);
    wait_for_acknowledged(&mut load, ACKNOWLEDGED);
    let mut killed = None;
    for _ in 0..2 {
        if let Some(n) = killed {
            cluster.start_node(n);
            wait_for_members(&cluster, &cluster.all());
        }
        let used = used_node(&cluster);
        cluster.kill(used);
        killed = Some(used);
        wait_for_further(&mut load, ACKNOWLEDGED);
    }
    load.type_line("stop");
    let result = load.finish().ok();
    assert!(result.text().lines().any(|line| line.starts_with("verified ")), "{result}");
}

/// Returns a node through which a client writes. It is the leader if possible.
fn used_node(cluster: &Cluster) -> usize {
    let has_writer = |n: &usize| {
        let Reply::Bulk(list) = cluster.redis_client(*n).call(["CLIENT", "LIST"]) else { panic!("a text") };
        String::from_utf8_lossy(&list).split(' ').any(|field| ["cmd=set", "cmd=evalsha"].contains(&field))
    };
    wait_for("a node with a client that writes", || {
        [cluster.leader()].into_iter().chain(cluster.all()).find(has_writer)
    })
}
