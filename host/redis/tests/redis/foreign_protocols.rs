//! Tests clients of other protocols, and malformed and random bytes.

use crate::by_hand::until;
use crate::damage::damaged;
use crate::fake::Order;
use crate::harness::{Server, array};
use outboard_raft::SplitMix64;

fn nothing_was_asked(server: &Server) {
    let requests = server.fake.state().requests.lock().expect("no panics");
    assert!(requests.is_empty(), "{requests:?}");
}

#[test]
fn http_is_answered_and_closed_and_no_command_of_it_is_executed() {
    let server = Server::plain(Order::AsTheyCome);
    for request in [
        "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        "POST /x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\nSET k evil\r\n",
        "PUT /x HTTP/1.0\n\nSET k evil\n",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        // A web page can choose the method.
        "set /k HTTP/1.1\r\n\r\nSET k evil\r\n",
        "M-SEARCH * HTTP/1.1\r\nAccept: */*\r\n\r\nSET k evil\r\n",
    ] {
        let mut client = server.client();
        client.send(request);
        let answer = String::from_utf8(client.rest()).expect("text");
        assert!(answer.starts_with("HTTP/1.1 400 Bad Request\r\n") && answer.contains("redis-cli"), "{answer}");
        assert_eq!(answer.matches("HTTP/1.1 400").count(), 1);
    }
    nothing_was_asked(&server);
    assert_eq!(server.client().ask("GET k"), "$-1\r\n");
}

#[test]
fn words_of_http_in_any_form_end_the_connection() {
    let server = Server::plain(Order::AsTheyCome);
    for stream in [array(&[b"POST", b"/"]), array(&[b"Host:", b"x"]), b"Host: x\r\nSET k evil\r\n".to_vec()] {
        let mut client = server.client();
        client.send([stream, b"SET k evil\r\n".to_vec()].concat());
        assert_eq!(client.rest(), b"");
    }
    nothing_was_asked(&server);
}

#[test]
fn a_tls_client_on_a_plain_port_is_closed() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    client.send(b"\x16\x03\x01\x00\xa5\x01\x00\x00\xa1\x03\x03");
    assert_eq!(client.rest(), b"");
    // The same byte is allowed in a value.
    let mut client = server.client();
    client.send(array(&[b"SET", b"k", b"\x16\x03"]));
    assert_eq!(client.text(), "+OK\r\n");
    client.send(array(&[b"SET", b"k", &[0x16; 2 << 20]]));
    assert_eq!(client.text(), "-ERR a value is longer than 1048576 bytes\r\n");
    assert_eq!(client.ask("PING"), "+PONG\r\n");
}

#[test]
fn malformed_input_gets_an_error_after_the_earlier_replies_and_closes_the_connection() {
    let server = Server::plain(Order::AsTheyCome);
    for (stream, error) in [
        (&b"*1000000000\r\n"[..], "invalid multibulk length"),
        (b"*2\r\n$3\r\nGET\r\n$-5\r\n", "invalid bulk length"),
        (b"*2\r\n$3\r\nGET\r\n:5\r\n", "expected '$', got ':'"),
        (b"*2\r\n$3\r\nGET\r\n$1\r\nabc\r\n", "invalid bulk length"),
        (b"GET \"k\r\n", "unbalanced quotes in request"),
    ] {
        let mut client = server.client();
        client.send([b"SET k v\r\nPING\r\n", stream, b"SET k evil\r\n"].concat());
        assert_eq!(client.text(), "+OK\r\n");
        assert_eq!(client.text(), "+PONG\r\n");
        assert_eq!(client.text(), format!("-ERR Protocol error: {error}\r\n"));
        assert_eq!(client.rest(), b"");
    }
    assert_eq!(server.client().ask("GET k"), "$1\r\nv\r\n");
}

#[test]
fn malformed_or_incomplete_input_runs_nothing_and_closes_only_its_own_connection() {
    let server = Server::plain(Order::AsTheyCome);
    let mut valid_client = server.client();
    assert_eq!(valid_client.ask("SET k before"), "+OK\r\n");
    let long_line = "x".repeat(70 << 10) + "\r\n";
    for text in [
        "*1\r\n$x\r\nPING\r\n",
        "*x\r\n",
        "*1000000000\r\n$4\r\nPING\r\n",
        "*99999999999999999999\r\n",
        "*1\r\n$-1\r\n",
        "*1\r\n$99999999999\r\n",
        "*1\r\n$2147483648\r\n",
        "*1\r\n:5\r\n",
        "*2\r\n$3\r\nGET\r\n*1\r\n",
        "SET \"unbalanced x\r\n",
        "SET k 'x'y\r\n",
        &long_line,
    ] {
        let mut client = server.client();
        client.try_send(text.as_bytes());
        let reply = client.rest();
        assert!(reply.starts_with(b"-ERR Protocol error: ") && reply.ends_with(b"\r\n"), "{text:.40}: {reply:?}");
    }
    let mut client = server.client();
    client.send_last(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nha");
    assert_eq!(client.rest(), b"");
    assert_eq!(valid_client.ask("GET k"), "$6\r\nbefore\r\n");
}

#[test]
fn a_client_can_read_a_protocol_error_while_it_is_still_sending() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    let much = [&b"*1\r\nx\r\n"[..], &vec![b'y'; 3 << 20]].concat();
    client.try_send(&much);
    assert_eq!(client.text(), "-ERR Protocol error: expected '$', got 'x'\r\n");
}

#[test]
fn garbage_of_every_kind_leaves_the_listener_unharmed() {
    let server = Server::plain(Order::AsTheyCome);
    let mut random = SplitMix64::new(1);
    for round in 0..200 {
        let garbage: Vec<u8> =
            (0..round * 7).map(|_| b"*$\r\n012 \"'GETPING\0\xff"[random.below(19) as usize]).collect();
        let mut client = server.client();
        client.send_last(&garbage);
        client.rest();
    }
    assert_eq!(server.client().ask("PING"), "+PONG\r\n");
}

#[test]
fn damage_of_every_kind_leaves_the_listener_unharmed_and_the_neighbours_served() {
    let server = Server::plain(Order::AsTheyCome);
    let mut other = server.client();
    for seed in 0..1_000 {
        let mut client = server.client();
        client.send_last(&damaged(seed));
        client.rest();
        assert_eq!(other.ask("ECHO here"), "$4\r\nhere\r\n", "after seed {seed}");
    }
    // The listener keeps nothing of all these connections.
    until(|| other.ask("INFO clients").contains("connected_clients:1\r\n"));
    assert!(other.ask("INFO memory").contains("used_memory_clients:"));
}
