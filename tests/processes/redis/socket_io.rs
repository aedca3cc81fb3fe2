//! Socket.IO servers whose Redis adapters use different nodes. An adapter asks `PUBSUB NUMSUB` how
//! many servers must answer its request.

use super::finding::{text, wait_for_master, without};
use super::recipes::{self, Language, Recipe};
use outboard_tests::{Cluster, Running, wait_for};

const SERVER: Recipe =
    Recipe { heading: "ioredis and BullMQ", language: Language::Node("client, subscriber"), program: "socket_io.mjs" };

#[test]
#[ignore = "needs outside programs"]
fn outside_socket_io_finds_the_sockets_of_all_servers_after_a_leader_transfer() {
    let cluster = recipes::start_cluster(&[]);
    let old = cluster.leader();
    let mut servers = vec![start_server(&cluster, old, "first"), start_server(&cluster, old, "second")];
    assert_eq!(count_sockets(&mut servers, "before"), [2, 2]);

    let new = without(&cluster, old)[0];
    cluster.make_leader(new);
    wait_for_master(&cluster, &cluster.all());
    servers.push(start_server(&cluster, new, "third"));
    for n in [old, new] {
        let connections = text(&cluster.redis_client(n).call(["CLIENT", "LIST"]));
        assert!(connections.contains(" psub=1 "), "no adapter uses node {n}: {connections}");
    }
    assert_eq!(count_sockets(&mut servers, "after"), [3, 3, 3]);
}

fn start_server(cluster: &Cluster, sentinel: usize, name: &str) -> Running {
    let mut server = SERVER.spawn(cluster, sentinel, name);
    wait_for_line(&mut server, "ready");
    server
}

/// Calls `fetchSockets()` once on each server.
fn count_sockets(servers: &mut [Running], label: &str) -> Vec<usize> {
    let count = |server: &mut Running| {
        server.type_line(label);
        wait_for_line(server, label).parse().expect("the server prints a number")
    };
    servers.iter_mut().map(count).collect()
}

/// Returns the rest of the line that starts with `label`.
fn wait_for_line(server: &mut Running, label: &str) -> String {
    wait_for(&format!("the line `{label}`"), || {
        assert!(server.is_running(), "the server exited");
        server.stdout_text().lines().find_map(|line| Some(line.strip_prefix(label)?.trim().to_owned()))
    })
}
