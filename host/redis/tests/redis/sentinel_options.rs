//! The Sentinel port without a login, and nodes that appear as replicas.

use crate::security::HASH;
use crate::sentinel::{LOOKUP, client, server, with_master, words};
use outboard_redis::{Options, Users};
use outboard_wire::listeners::{Listeners, Port};

fn with_users(is_sentinel_public: bool) -> Options {
    let users = Users::parse(&format!("default {HASH}")).expect("well-formed");
    Options { users, is_sentinel_public, ..Options::default() }
}

#[test]
fn only_a_public_sentinel_port_names_the_master_without_a_login() {
    for is_public in [false, true] {
        let server = server(with_users(is_public));
        for port in [Port::Redis, Port::ForwardedRedis, Port::Sentinel, Port::ForwardedSentinel] {
            for line in
                [LOOKUP, "SENTINEL MASTERS", "SENTINEL SENTINELS shop", "HELLO 3", "PING", "INFO", "SUBSCRIBE a"]
            {
                let reply = client(&server, port).ask(line);
                let expected: &[char] = if is_public && port.is_sentinel() { &['*', '%', '+', '$'] } else { &['-'] };
                assert!(reply.starts_with(expected), "{port:?} {line}: {reply}");
            }
        }
    }
}

#[test]
fn a_guest_gets_nothing_but_discovery_until_it_logs_in() {
    let server = server(with_users(true));
    let mut guest = client(&server, Port::Sentinel);
    for line in ["CLIENT LIST", "CLIENT INFO", "SENTINEL FAILOVER shop"] {
        assert!(guest.ask(line).starts_with("-NOAUTH "), "{line}");
    }
    for line in ["GET k", "PUBLISH a b", "CLIENT KILL TYPE normal", "CONFIG GET *", "ACL USERS", "MONITOR", "SYNC"] {
        assert!(guest.ask(line).starts_with("-ERR unknown "), "{line}");
    }
    let info = guest.ask("INFO everything");
    let fields: Vec<&str> = info.lines().filter_map(|line| Some(line.split_once(':')?.0)).collect();
    let shown = ["redis_version", "redis_mode", "run_id", "tcp_port", "sentinel_masters", "sentinel_tilt", "master0"];
    assert_eq!(fields, shown);
    assert!(guest.ask("AUTH wrong").starts_with("-WRONGPASS "));
    assert_eq!(guest.ask("AUTH secret"), "+OK\r\n");
    assert!(guest.ask("CLIENT LIST").contains(" user=default ") && guest.ask("INFO").contains("process_id:"));
    let mut large = client(&server, Port::Sentinel);
    large.send("*2\r\n$4\r\nECHO\r\n$1000000\r\n");
    assert!(large.text().starts_with("-ERR Protocol error"));
    assert!(server.fake.state().requests.lock().expect("no panics").is_empty());
}

#[test]
fn guests_and_users_hear_of_a_new_master_only_under_their_own_names() {
    let server = server(with_users(true));
    let [mut guest, mut user] = [Port::Sentinel; 2].map(|port| client(&server, port));
    user.ask("AUTH secret");
    user.ask("SENTINEL MASTER private");
    // More names than a node remembers.
    (0..100).for_each(|number| _ = guest.ask(&format!("SENTINEL MASTER guest{number}")));
    for client in [&mut guest, &mut user] {
        client.ask("SUBSCRIBE +switch-master");
    }
    server.fake.set_listeners(with_master(Some(2)));
    for name in ["private", "shop"] {
        assert_eq!(words(user.text()), format!("message +switch-master {name} db1 6379 db2 6379"));
    }
    for name in (36..100).map(|number| format!("guest{number}")).chain(["shop".to_owned()]) {
        assert_eq!(words(guest.text()), format!("message +switch-master {name} db1 6379 db2 6379"));
    }
}

#[test]
fn a_guest_gives_way_to_a_client_that_needs_its_place() {
    let server = server(Options { connections_max: 1, ..with_users(true) });
    let mut guest = client(&server, Port::Sentinel);
    assert_eq!(words(guest.ask(LOOKUP)), "db1 6379");
    assert_eq!(server.client().ask("AUTH secret"), "+OK\r\n");
    assert_eq!(guest.rest(), b"");
}

#[test]
fn the_nodes_beside_the_master_are_replicas_only_with_the_option() {
    let usual = server(Options::default());
    assert_eq!(usual.client().ask("SENTINEL REPLICAS shop"), "*0\r\n");
    assert!(usual.client().ask("INFO replication").contains("role:master"));

    let server = server(Options { has_replicas: true, ..Options::default() });
    for (port, replicas) in [(Port::Sentinel, "db0:6379 db2:6379"), (Port::ForwardedRedis, "host:6380 host:6382")] {
        let mut client = client(&server, port);
        let listed = words(client.ask("SENTINEL SLAVES shop"));
        assert_eq!(listed.matches("flags slave role-reported slave master-link-status ok").count(), 2, "{listed}");
        let names: Vec<&str> = listed.split(' ').skip(1).step_by(18).collect();
        assert_eq!(names.join(" "), replicas);
        assert!(words(client.ask("SENTINEL MASTER shop")).contains("num-slaves 2"));
    }
    assert_eq!(words(client(&server, Port::ForwardedRedis).ask("ROLE")), "slave host :6381 connected :0");
    let mut redis = server.client();
    assert!(redis.ask("INFO replication").contains("role:slave\r\nmaster_host:db1\r\nmaster_port:6379\r\n"));
    assert!(words(redis.ask("HELLO 2")).contains("role replica"));
    assert_eq!(redis.ask("SET k v"), "+OK\r\n");
    for master in [Some(0), None] {
        server.fake.set_listeners(with_master(master));
        assert!(words(redis.ask("ROLE")).starts_with("master ") && redis.ask("INFO").contains("role:master"));
    }
    assert_eq!(redis.ask("SENTINEL REPLICAS shop"), "*0\r\n");
}

#[test]
fn subscribers_hear_of_replicas_that_go_and_come() {
    let server = server(Options { has_replicas: true, ..Options::default() });
    let mut subscriber = client(&server, Port::Sentinel);
    subscriber.ask("PSUBSCRIBE +s[dl]*");
    // The events about the first replicas may have come after the subscription.
    let mut next = || {
        let mut events = std::iter::repeat_with(|| words(subscriber.text()));
        events.find(|event| !event.ends_with("@ shop db1 6379")).expect("an event")
    };
    server.fake.set_listeners(with_master(Some(2)));
    assert_eq!(next(), "pmessage +s[dl]* +sdown master shop db1 6379");
    assert_eq!(next(), "pmessage +s[dl]* +slave slave db1:6379 db1 6379 @ shop db2 6379");
    let all = with_master(Some(2));
    server.fake.set_listeners(Listeners { live: all.live[1..].to_vec(), ..all });
    assert_eq!(next(), "pmessage +s[dl]* +sdown slave db0:6379 db0 6379 @ shop db2 6379");
}
