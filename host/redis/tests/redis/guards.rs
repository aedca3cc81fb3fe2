//! `maxmemory` and `min-replicas-to-write`. `tests/scripts/redis/` has them on real nodes.

use crate::fake::{Fake, Order};
use crate::harness::Server;
use outboard_redis::Options;
use std::sync::atomic::Ordering;

const OK: &str = "+OK\r\n";

#[test]
fn above_maxmemory_only_the_writes_that_can_add_data_are_refused() {
    let server =
        Server::start(Fake::start(Order::AsTheyCome), Options { stored_bytes_max: 1_000, ..Options::default() });
    let (state, mut client) = (server.fake.state(), server.client());
    state.stored_bytes.store(1_000, Ordering::SeqCst);
    assert_eq!([client.ask("SET k v"), client.ask("MULTI"), client.ask("SET k w")], [OK, OK, "+QUEUED\r\n"]);
    assert_eq!(state.stored_bytes_max.load(Ordering::SeqCst), 1_000);
    state.stored_bytes.store(1_001, Ordering::SeqCst);
    assert!(client.ask("EXEC").starts_with("-EXECABORT Transaction discarded because of: OOM "));
    assert!(client.ask("SET k w").starts_with("-OOM ") && server.client().ask("INCR n").contains("CONFIG SET"));
    assert!(client.ask("MULTI") == OK && client.ask("SET k w").starts_with("-OOM "));
    assert!(client.ask("EXEC").starts_with("-EXECABORT"));
    assert_eq!([client.ask("GET k"), client.ask("DEL k")], ["$1\r\nv\r\n", ":1\r\n"]);
    assert!(client.ask("INFO memory").contains("stored_bytes:1001\r\nmaxmemory:1000\r\n"));

    for wrong in ["x", "-1", "1tb", "99999999999gb", "1kb databases 1"] {
        assert!(client.ask(&format!("CONFIG SET maxmemory {wrong}")).starts_with("-ERR CONFIG SET failed"), "{wrong}");
    }
    assert!(client.ask("SET k w").starts_with("-OOM "));
    assert_eq!([client.ask("CONFIG SET maxmemory 1KB"), server.client().ask("SET k w")], [OK, OK]);
    assert_eq!(state.stored_bytes_max.load(Ordering::SeqCst), 1_024);
}

#[test]
fn the_size_of_a_cache_never_lowers_the_bound_of_the_operator() {
    let server =
        Server::start(Fake::start(Order::AsTheyCome), Options { stored_bytes_max: 1_000, ..Options::default() });
    let mut client = server.client();
    for (settings, bound) in [
        ("maxmemory 10", 10),
        ("maxmemory-policy ALLKEYS-LRU", 1_000),
        ("maxmemory 20", 1_000),
        ("maxmemory 2000", 2_000),
        ("maxmemory 0", 0),
        ("maxmemory 30 maxmemory-policy volatile-ttl", 1_000),
        ("maxmemory-policy noeviction", 30),
    ] {
        assert_eq!(client.ask(&format!("CONFIG SET {settings}")), OK);
        assert_eq!(server.fake.state().stored_bytes_max.load(Ordering::SeqCst), bound, "{settings}");
    }
}

#[test]
fn with_too_few_replicas_every_write_is_refused() {
    let server = Server::start(Fake::start(Order::AsTheyCome), Options { replicas_min: 1, ..Options::default() });
    let mut client = server.client();
    assert_eq!([client.ask("SET k v"), server.client().ask("CONFIG SET min-replicas-to-write 2")], [OK, OK]);
    assert!(client.ask("SET k w").starts_with("-NOREPLICAS ") && client.ask("DEL k").starts_with("-NOREPLICAS "));
    assert_eq!(client.ask("GET k"), "$1\r\nv\r\n");
    assert!(client.ask("INFO replication").contains("min_slaves_good_slaves:1\r\n"));
    assert_eq!([client.ask("CONFIG SET min-slaves-to-write 0"), client.ask("SET k w")], [OK, OK]);
}
