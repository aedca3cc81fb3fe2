//! Pipelines as libraries send them: all commands first, and again as a whole after some errors.

use crate::by_hand::{self, reply, until};
use crate::fake::{Fake, Order};
use crate::harness::{Client, Server, array};
use outboard_redis::Options;
use outboard_wire::client::Response;
use std::net::TcpStream;

const NO_LEADER: &str = "-CLUSTERDOWN no leader\r\n";

fn no_leader() -> Response {
    Response::NotDone("no leader".into())
}

/// Returns a listener whose key `k` has 1,000 bytes, and a client.
fn with_value(options: Options) -> (Server, Client<TcpStream>) {
    let server = Server::start(Fake::start(Order::AsTheyCome).forgetful(), options);
    let mut client = server.client();
    client.send(array(&[b"SET", b"k", &[b'x'; 1_000]]));
    assert_eq!(client.text(), "+OK\r\n");
    (server, client)
}

/// Returns a GET of `k` and a long INCR, so that a pipeline exceeds the buffers of the sockets.
fn pair() -> Vec<u8> {
    [array(&[b"GET", b"k"]), array(&[b"STRLEN", &[b'n'; 400]])].concat()
}

#[test]
fn a_client_may_send_a_long_pipeline_before_it_reads() {
    let (_server, mut client) = with_value(Options::default());
    client.send(pair().repeat(45_000));
    for _ in 0..45_000 {
        assert_eq!((client.reply().len(), client.text()), (1_009, ":0\r\n".into()));
    }
    assert_eq!(client.ask("PING"), "+PONG\r\n");
}

#[test]
fn the_rest_of_a_pipeline_that_exceeds_the_memory_is_refused_and_the_connection_goes_on() {
    let (server, mut client) = with_value(Options { request_bytes_max: 1 << 20, ..Options::default() });
    client.send([&pair().repeat(60_000)[..], b"MULTI\r\nINCR n\r\nEXEC\r\nINCR n\r\n"].concat());
    assert!(server.client().ask("INFO memory").contains("used_memory_clients:"));
    let refused: Vec<bool> =
        (0..120_004).map(|_| client.text().starts_with("-ERR this command was not executed")).collect();
    assert!(!refused[1_000] && refused[120_000] && refused.is_sorted(), "all commands from one on are refused");
    assert_eq!(client.ask("INCR n"), ":1\r\n");
}

#[test]
fn after_an_error_that_invites_a_retry_no_command_that_was_received_runs() {
    for (response, code) in [(no_leader(), "-CLUSTERDOWN "), (Response::Overloaded, "-TRYAGAIN ")] {
        let server = by_hand::server(Options::default());
        let mut client = server.client();
        // Most of it is still in the sockets when the first command fails.
        let pipeline = ["GET k\r\n", &"INCR n\r\n".repeat(12_000), "MULTI\r\nINCR n\r\nEXEC\r\nPING\r\n"].concat();
        client.send(pipeline);
        server.answer(response);
        (0..12_005).for_each(|_| assert!(client.text().starts_with(code)));
        assert_eq!(server.request_count(), 1);
        client.send("INCR n\r\n");
        server.answer_command(by_hand::RESP2, "INCR n", reply(":1\r\n"));
        assert_eq!(client.text(), ":1\r\n");
    }
}

#[test]
fn an_error_invites_no_retry_if_a_later_write_has_succeeded() {
    let server = by_hand::server(Options::default());
    let mut client = server.client();
    client.send("INCR a\r\nINCR b\r\nINCR c\r\nGET d e\r\nKEYS *\r\n");
    for response in [Response::Overloaded, reply(":1\r\n"), no_leader()] {
        server.answer(response);
    }
    assert!(client.text().starts_with("-ERR this command was not executed, but later ones"));
    assert_eq!([client.text(), client.text()], [":1\r\n", NO_LEADER]);
    assert!(client.text().starts_with("-ERR wrong number") && client.text().starts_with("-TRYAGAIN "));
    assert_eq!(server.request_count(), 3);
}

#[test]
fn a_refused_command_leaves_no_transaction_half_done_and_no_reply_too_many() {
    let server = by_hand::server(Options::default());
    let mut client = server.client();
    client.send("WATCH k\r\nCLIENT REPLY SKIP\r\nINCR n\r\nMULTI\r\nINCR n\r\n");
    server.answer(no_leader());
    assert_eq!([client.text(), client.text(), client.text()], [NO_LEADER; 3]);
    assert_eq!(client.ask("INCR n"), "+QUEUED\r\n");
    assert!(client.ask("EXEC").starts_with("-EXECABORT "));

    client.send("UNWATCH\r\nGET k\r\nINCR h");
    server.answer(no_leader());
    assert_eq!([client.text(), client.text(), client.ask("alf")], ["+OK\r\n", NO_LEADER, NO_LEADER]);

    for line in ["SELECT 1", "RESET", "QUIT"] {
        let mut client = server.client();
        client.send(format!("GET k\r\nKEYS\r\nSET k v\r\n{line}\r\n"));
        server.answer(no_leader());
        assert!(client.rest().ends_with(NO_LEADER.repeat(2).as_bytes()), "{line} ends the connection");
    }

    client.send("UNWATCH\r\nGET k\r\nSET k v\r\n");
    client.get_ref().shutdown(std::net::Shutdown::Write).expect("open");
    server.answer(no_leader());
    assert_eq!(String::from_utf8_lossy(&client.rest()), format!("+OK\r\n{NO_LEADER}{NO_LEADER}"));
}

#[test]
fn a_pipeline_that_begins_without_an_engine_does_not_go_on() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    server.fake.set_engine(false);
    client.send("INCR n\r\nPUBLISH news x\r\n");
    assert!(client.text().starts_with("-LOADING ") && client.text().starts_with("-LOADING "));
    server.fake.set_engine(true);
    until(|| client.ask("INCR n") == ":1\r\n");
    assert_eq!(server.request_count(), 1);
}

#[test]
fn several_long_pipelines_at_once_leave_memory_for_replies() {
    let (server, mut other) = with_value(Options { reply_bytes_max: 32 << 20, ..Options::default() });
    other.send(array(&[b"SET", b"k", &[b'x'; 10_000]]));
    other.reply();
    let mut clients: Vec<_> = (0..8).map(|_| server.client()).collect();
    clients.iter_mut().for_each(|client| client.send("GET k\r\n".repeat(2_000)));
    for client in &mut clients {
        (0..2_000).for_each(|_| assert_eq!(client.reply().len(), 10_010));
    }
}
