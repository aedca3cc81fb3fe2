//! Clients that violate the Redis protocol get an error or a closed connection. The node is
//! unharmed, and its memory stays bounded.

use crate::OUTBOARD;
use outboard_tests::{Cluster, Redis, Reply, command, resident_kib};

const VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum memory that a client may cost a node by requesting a gigabyte without reading it, in
/// KiB: eight megabytes of unread replies, further replies that wait for space, and the socket
/// buffers.
const NEVER_READ_KIB_MAX: u64 = 96 << 10;

/// `host/redis/tests/redis/foreign_protocols.rs` checks what such clients receive.
#[test]
fn http_and_tls_on_the_plain_port_are_closed_and_logged() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let mut valid_client = cluster.redis_client(1);
    let hello = [&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3][..], &[7; 500]].concat();
    let request = b"OPTIONS / HTTP/1.1\r\n\r\nSET stolen 1\r\n".to_vec();
    for (bytes, reason) in [(request, "HTTP on the Redis port"), (hello, "TLS on a port without TLS")] {
        let mut client = Redis::connect(cluster.redis(1)).expect("the node accepts connections");
        client.send(&bytes).expect("the connection is open");
        assert_eq!(client.rest().starts_with(b"HTTP/1.1 400 "), reason.starts_with("HTTP"));
        cluster.wait_for_log(1, &format!("disconnected: {reason}"));
    }
    assert_eq!(valid_client.call(["EXISTS", "stolen"]), Reply::Integer(0));
}

#[test]
fn a_client_that_does_not_read_a_gigabyte_of_replies_costs_little_memory_and_delays_no_other() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let mut valid_client = cluster.redis_client(1);
    let value = vec![b'x'; VALUE_BYTES_MAX];
    assert_eq!(valid_client.call([&b"SET"[..], b"large", &value]), Reply::ok());
    assert_eq!(valid_client.call(["GET", "large"]), Reply::bulk(&value));
    let before = resident_kib(cluster.pid(1), "VmRSS");
    let mut slow_client = Redis::connect(cluster.redis(1)).expect("the node accepts connections");
    slow_client.send(&command(["GET", "large"]).repeat(1_000)).expect("the socket buffer holds all requests");
    for number in 0..200 {
        assert_eq!(valid_client.call(["INCR", "n"]), Reply::Integer(number + 1));
    }
    let grown = resident_kib(cluster.pid(1), "VmRSS").saturating_sub(before);
    assert!(grown < NEVER_READ_KIB_MAX, "the memory of the node grew by {grown} KiB");
    // The replies were not discarded: the client gets all of them once it reads.
    for _ in 0..1_000 {
        assert!(slow_client.reply().expect("the node replies") == Reply::bulk(&value));
    }
}

#[test]
#[ignore = "takes a minute: cargo test -p outboard --test processes -- --ignored for_a_minute"]
fn a_client_that_reads_no_replies_for_a_minute_is_disconnected_and_logged_manually() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let mut valid_client = cluster.redis_client(1);
    assert_eq!(valid_client.call([&b"SET"[..], b"large", &vec![b'x'; VALUE_BYTES_MAX]]), Reply::ok());
    let mut slow_client = Redis::connect(cluster.redis(1)).expect("the node accepts connections");
    slow_client.send(&command(["GET", "large"]).repeat(100)).expect("the socket buffer holds all requests");
    let mut incomplete = Redis::connect(cluster.redis(1)).expect("the node accepts connections");
    incomplete.send(b"*2\r\n$3\r\nGET\r\n$5\r\nla").expect("the connection is open");
    cluster.wait_for_log(1, "disconnected: the client has not read its replies for 60 s");
    cluster.wait_for_log(1, "disconnected: the client did not complete its command");
    assert_eq!(incomplete.rest(), b"");
    assert_eq!(valid_client.call(["PING"]), Reply::Simple("PONG".to_owned()));
}
