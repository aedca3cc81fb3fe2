//! Commands about connections while a node is dead, hung or cut off from another one, or while two
//! clients have the same address.

use super::{id_of, listed};
use crate::OUTBOARD;
use crate::redis::acl::ok;
use crate::redis::engine::{cluster, run};
use outboard_tests::{Cluster, LinkConditions, Redis, Reply, wait_for};
use rustix::net::{self, AddressFamily, SocketType, sockopt};
use std::net::{Ipv4Addr, SocketAddr};

fn names(client: &mut Redis) -> Vec<String> {
    let mut names =
        Vec::from_iter(listed(&run(client, "CLIENT LIST")).into_iter().filter_map(|mut it| it.remove("name")));
    names.retain(|name| !name.is_empty());
    names.sort();
    names
}

fn named(cluster: &Cluster, node: usize, name: &str) -> Redis {
    let mut client = cluster.redis_client(node);
    ok(&mut client, &format!("CLIENT SETNAME {name}"));
    client
}

/// Returns a connection that reads, and the connection on another node that gets its invalidations.
fn redirected(cluster: &Cluster, reader_node: usize, target_node: usize) -> (Redis, Redis) {
    let [mut reader, mut target] = [reader_node, target_node].map(|node| cluster.redis_client(node));
    run(&mut reader, "HELLO 3");
    run(&mut target, "HELLO 3");
    let line = format!("CLIENT TRACKING ON REDIRECT {}", id_of(&mut target));
    wait_for("the other node", || (run(&mut reader, &line) == Reply::ok()).then_some(()));
    (reader, target)
}

fn flush() -> Reply {
    Reply::Push(vec![Reply::bulk("invalidate"), Reply::Nil])
}

#[test]
fn lists_and_kills_go_on_without_a_hung_or_dead_node_and_its_old_ids_name_nobody() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let leader = cluster.leader();
    let [hung, dead] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let mut admin = named(&cluster, leader, "admin");
    let mut on_hung = named(&cluster, hung, "hung");
    let mut on_dead = named(&cluster, dead, "dead");
    let old_id = id_of(&mut on_dead);
    wait_for("all clients", || (names(&mut admin) == ["admin", "dead", "hung"]).then_some(()));

    cluster.freeze(hung);
    wait_for("the list without the hung node", || (names(&mut admin) == ["admin", "dead"]).then_some(()));
    cluster.thaw(hung);
    wait_for("all clients", || (names(&mut admin) == ["admin", "dead", "hung"]).then_some(()));

    cluster.kill(dead);
    wait_for("the list without the dead node", || (names(&mut admin) == ["admin", "hung"]).then_some(()));
    assert_eq!(run(&mut admin, &format!("CLIENT KILL ID {old_id}")), Reply::Integer(0));
    cluster.start_node(dead);
    let mut newcomers = Vec::from_iter((0..20).map(|_| named(&cluster, dead, "new")));
    wait_for("the restarted node", || (names(&mut admin).len() == 22).then_some(()));
    assert_eq!(run(&mut admin, &format!("CLIENT KILL ID {old_id}")), Reply::Integer(0));
    assert!(run(&mut admin, &format!("CLIENT TRACKING ON REDIRECT {old_id}")).is_error());
    assert_eq!(run(&mut newcomers[0], &format!("CLIENT KILL ID {}", id_of(&mut on_hung))), Reply::Integer(1));
    assert_eq!(on_hung.rest(), b"");
}

/// Connects from an address that another connection may have too.
fn connect_from(address: SocketAddr, to: SocketAddr) -> Redis {
    let socket = net::socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
    sockopt::set_socket_reuseaddr(&socket, true).expect("the option exists");
    net::bind(&socket, &address).and_then(|()| net::connect(&socket, &to)).expect("a connection");
    Redis::over(socket.into()).expect("a connection")
}

#[test]
fn an_address_names_the_client_of_the_own_node_and_only_then_that_of_another() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let mut admin = cluster.redis_client(1);
    let mut own = connect_from((Ipv4Addr::LOCALHOST, 0).into(), cluster.redis(1));
    let address = own.socket().local_addr().expect("it is bound");
    let mut stranger = connect_from(address, cluster.redis(2));
    ok(&mut own, "CLIENT SETNAME own");
    ok(&mut stranger, "CLIENT SETNAME stranger");
    wait_for("both clients", || (names(&mut admin) == ["own", "stranger"]).then_some(()));

    let kill = format!("CLIENT KILL ADDR {address}");
    assert_eq!(run(&mut admin, &kill), Reply::Integer(1));
    assert_eq!(own.rest(), b"");
    wait_for("one client", || (names(&mut admin) == ["stranger"]).then_some(()));
    assert_eq!(run(&mut admin, &kill), Reply::Integer(1));
    assert_eq!(stranger.rest(), b"");
}

#[test]
fn a_cache_is_emptied_when_the_node_of_its_reader_hangs() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    let (mut reader, mut target) = redirected(&cluster, follower, leader);
    run(&mut reader, "GET k");
    cluster.freeze(follower);
    assert_eq!(target.reply().expect("an invalidation"), flush());
}

#[test]
fn a_cache_is_emptied_when_the_node_of_its_reader_restarts_at_once() {
    let mut cluster = Cluster::start_with_redis(OUTBOARD, 3);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    for _ in 0..3 {
        let (_reader, mut target) = redirected(&cluster, follower, leader);
        cluster.kill(follower);
        cluster.start_node(follower);
        assert_eq!(target.reply().expect("an invalidation"), flush());
    }
}

#[test]
fn a_reader_whose_invalidations_cannot_arrive_is_closed_and_its_cache_is_emptied() {
    let cluster = Cluster::create_behind_proxy(OUTBOARD, 3).with_redis().started();
    let leader = cluster.leader();
    let [near, far] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let (mut reader, mut target) = redirected(&cluster, near, far);
    cluster.proxy().set_both(near, far, LinkConditions { is_cut: true, ..LinkConditions::default() });
    assert_eq!(target.reply().expect("an invalidation"), flush());

    // The client fills its cache again, and then the key changes.
    let is_closed = reader.try_call(["GET", "k"]).is_err();
    wait_for("the write", || (run(&mut cluster.redis_client(leader), "SET k v") == Reply::ok()).then_some(()));
    let last_words = reader.rest();
    assert!(
        is_closed || String::from_utf8_lossy(&last_words).contains("tracking-redir-broken") || last_words.is_empty()
    );
    cluster.wait_for_log(near, "the node that gets its invalidations does not answer");
    cluster.proxy().heal();
    assert_eq!(target.reply().expect("an invalidation"), flush());
}

#[test]
fn many_invalidations_and_many_lists_at_once_all_arrive() {
    const KEYS: usize = 5_000;
    let cluster = Cluster::start_with_redis(OUTBOARD, 2);
    let (mut reader, mut target) = redirected(&cluster, 1, 2);
    let keys = Vec::from_iter((0..KEYS).map(|number| format!("k{number}")));
    reader.call(["MGET"].into_iter().chain(keys.iter().map(String::as_str)));
    let mut clients = Vec::from_iter((0..100).map(|number| named(&cluster, number % 2 + 1, "many")));
    let ids = Vec::from_iter(clients.iter_mut().map(id_of));
    for (client, id) in clients.iter_mut().zip(ids.iter().rev()) {
        client.send(format!("CLIENT LIST ID {id}\r\nCLIENT UNBLOCK {id}\r\n").as_bytes()).expect("it is connected");
    }
    cluster.redis_client(2).call(["MSET"].into_iter().chain(keys.iter().flat_map(|key| [key.as_str(), "v"])));
    for (client, id) in clients.iter_mut().zip(ids.iter().rev()) {
        assert_eq!(listed(&client.reply().expect("a list"))[0]["id"], id.to_string());
        assert_eq!(client.reply().expect("a count"), Reply::Integer(0));
    }
    let mut invalidated = std::collections::BTreeSet::new();
    while invalidated.len() < KEYS {
        let Reply::Push(message) = target.reply().expect("an invalidation") else { panic!("a message") };
        let Reply::Array(keys) = &message[1] else { panic!("{message:?} names no key") };
        invalidated.extend(keys.iter().map(|key| format!("{key:?}")));
    }
}

#[test]
fn a_restarted_node_gives_out_higher_ids_even_after_a_burst_of_connections() {
    let mut cluster = cluster(1);
    let mut last = 0;
    for burst in [8_000, 1, 1] {
        // Far more than one connection per millisecond.
        for _ in 0..burst {
            drop(Redis::connect(cluster.redis(1)).expect("the node listens"));
        }
        let id = id_of(&mut cluster.redis_client(1));
        assert!(id > last && id < 1 << 53, "{id} follows {last}");
        last = id;
        cluster.crash_and_restart_all();
        cluster.leader();
    }
}
