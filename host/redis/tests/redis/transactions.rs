//! Tests of MULTI, EXEC and WATCH that are not a comparison with Redis.

use crate::by_hand::until;
use crate::fake::Order;
use crate::harness::{Server, array};
use outboard_wire::client::{RequestBody, Response, TransactionRequest, UpdateRequest};

fn requests(server: &Server) -> Vec<RequestBody> {
    server.fake.state().requests.lock().expect("no panics").clone()
}

#[test]
fn a_transaction_is_one_request_and_its_own_commands_keep_their_places() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    client.send("MULTI\r\nPING\r\nSET a 1\r\nECHO x\r\nINCR a\r\nEXEC\r\nGET a\r\n");
    assert_eq!(client.text(), "+OK\r\n");
    (0..4).for_each(|_| assert_eq!(client.text(), "+QUEUED\r\n"));
    assert_eq!(client.text(), "*4\r\n+PONG\r\n+OK\r\n$1\r\nx\r\n:2\r\n");
    assert_eq!(client.text(), "$1\r\n2\r\n");
    let requests = requests(&server);
    assert_eq!(requests.len(), 2, "{requests:?}");
    let RequestBody::Transaction(TransactionRequest { commands, watcher: None, id: None }) = &requests[0] else {
        panic!("{requests:?}")
    };
    assert_eq!(commands.len(), 2);
}

#[test]
fn a_refused_command_undoes_the_whole_transaction() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    client.ask("SET text abc");
    for (line, why) in [("INCR text", "value is not an integer or out of range"), ("TRAP", "the engine trapped")] {
        client.ask("MULTI");
        client.ask("SET a 1");
        client.ask(line);
        assert_eq!(client.ask("EXEC"), format!("-EXECABORT Transaction discarded because of: {why}\r\n"));
        assert_eq!(client.ask("GET a"), "$-1\r\n");
        assert_eq!(client.ask("EXEC"), "-ERR EXEC without MULTI\r\n");
    }
}

#[test]
fn a_transaction_whose_outcome_is_unknown_is_not_called_aborted() {
    for (response, word) in [
        (Response::Unknown("lost".into()), "-UNKNOWN "),
        (Response::NotDone("no leader".into()), "-CLUSTERDOWN "),
        (Response::Overloaded, "-TRYAGAIN "),
        (Response::Rejected("ERR no".into()), "-EXECABORT "),
        (Response::WatchFailed, "*-1\r\n"),
        // One reply for two commands.
        (Response::Replies(vec!["+OK\r\n".into()]), "-UNKNOWN "),
    ] {
        let server = Server::plain(Order::Held);
        let mut client = server.client();
        for line in ["MULTI", "SET a 1", "SET b 1"] {
            client.ask(line);
        }
        client.send("EXEC\r\n");
        server.fake.wait_for(1);
        server.fake.release(Some(response));
        let text = client.text();
        assert!(text.starts_with(word), "{text}");
    }
}

#[test]
fn exec_waits_for_a_watch_and_uses_it_only_once() {
    let server = Server::plain(Order::Shuffled(9));
    let mut one = server.client();
    let mut other = server.client();
    one.send("WATCH k\r\nGET k\r\nMULTI\r\nSET k 1\r\nEXEC\r\nMULTI\r\nSET k 2\r\nEXEC\r\n");
    let replies: Vec<String> = (0..8).map(|_| one.text()).collect();
    assert_eq!(
        replies,
        ["+OK\r\n", "$-1\r\n", "+OK\r\n", "+QUEUED\r\n", "*1\r\n+OK\r\n", "+OK\r\n", "+QUEUED\r\n", "*1\r\n+OK\r\n"]
    );
    one.ask("WATCH k j");
    other.ask("SET j 7");
    one.ask("MULTI");
    one.ask("SET k 3");
    assert_eq!(one.ask("EXEC"), "*-1\r\n");
    assert_eq!(one.ask("GET k"), "$1\r\n2\r\n");
    one.ask("HELLO 3");
    one.ask("WATCH k");
    other.ask("SET k 7");
    one.ask("MULTI");
    one.ask("SET k 3");
    assert_eq!(one.ask("EXEC"), "_\r\n");
    let watchers: Vec<Option<u64>> = requests(&server)
        .iter()
        .filter_map(|body| {
            if let RequestBody::Transaction(TransactionRequest { watcher, .. }) = body { Some(*watcher) } else { None }
        })
        .collect();
    assert_eq!(watchers, [Some(1), None, Some(2), Some(3)]);
}

#[test]
fn exec_is_nil_after_a_change_of_a_watched_key_even_if_no_command_is_for_the_engine() {
    let server = Server::plain(Order::AsTheyCome);
    let mut one = server.client();
    let mut other = server.client();
    for (queued, untouched) in [("PING", "*1\r\n+PONG\r\n"), ("", "*0\r\n")] {
        for (change, expected) in [("SET k 1", "*-1\r\n"), ("SET other 1", untouched)] {
            assert_eq!(one.ask("WATCH k"), "+OK\r\n");
            assert_eq!(other.ask(change), "+OK\r\n");
            one.ask("MULTI");
            if !queued.is_empty() {
                assert_eq!(one.ask(queued), "+QUEUED\r\n");
            }
            assert_eq!(one.ask("EXEC"), expected, "{queued:?} after {change}");
        }
    }
}

#[test]
fn exec_executes_nothing_after_a_failed_watch() {
    let server = Server::plain(Order::Held);
    let mut client = server.client();
    client.send("WATCH k\r\n");
    server.fake.wait_for(1);
    server.fake.release(Some(Response::NotDone("no leader".into())));
    assert_eq!(client.text(), "-CLUSTERDOWN no leader\r\n");
    assert_eq!(client.ask("WATCH j"), "+OK\r\n");
    client.ask("MULTI");
    client.ask("SET k 1");
    assert_eq!(client.ask("EXEC"), "*-1\r\n");
    assert_eq!(requests(&server).len(), 1, "only the first WATCH reached the node");
    // The next transaction is not affected.
    client.ask("MULTI");
    client.ask("SET k 1");
    client.send("EXEC\r\n");
    server.fake.wait_for(1);
    server.fake.release(None);
    assert_eq!(client.text(), "*1\r\n+OK\r\n");
}

#[test]
fn a_watch_is_removed_when_its_transaction_or_connection_ends() {
    for ending in ["UNWATCH", "RESET", "QUIT", "MULTI | DISCARD", "MULTI | FOO | EXEC", "MULTI | EXEC x", ""] {
        let server = Server::plain(Order::AsTheyCome);
        let mut client = server.client();
        client.ask("WATCH k");
        ending.split(" | ").filter(|line| !line.is_empty()).for_each(|line| drop(client.ask(line)));
        drop(client);
        until(|| requests(&server).contains(&RequestBody::Update(UpdateRequest::Unwatch { watcher: 1 })));
        assert_eq!(requests(&server).len(), 2, "{ending}");
    }
}

#[test]
fn a_watch_is_removed_if_its_client_disconnects_before_the_response() {
    for reset in [false, true] {
        let server = Server::plain(Order::Held);
        let mut client = server.client();
        client.send("WATCH k\r\n");
        server.fake.wait_for(1);
        if reset {
            client.reset();
        } else {
            drop(client);
        }
        server.fake.release(None);
        until(|| requests(&server).contains(&RequestBody::Update(UpdateRequest::Unwatch { watcher: 1 })));
    }
}

#[test]
fn a_transaction_is_bounded() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    client.ask("MULTI");
    let value = vec![b'x'; 1 << 20];
    let mut refused = None;
    for n in 0..10 {
        client.send(array(&[b"SET", b"k", &value]));
        let text = client.text();
        if text != "+QUEUED\r\n" {
            refused = Some((n, text));
            break;
        }
    }
    assert_eq!(refused, Some((7, "-ERR a transaction is longer than 8388608 bytes\r\n".to_owned())));
    assert_eq!(client.ask("EXEC"), "-EXECABORT Transaction discarded because of previous errors.\r\n");
    client.ask("MULTI");
    for _ in 0..64 {
        client.send("GET k\r\n".repeat(1_024));
        (0..1_024).for_each(|_| assert_eq!(client.text(), "+QUEUED\r\n"));
    }
    assert_eq!(client.ask("GET k"), "-ERR a transaction has at most 65536 commands\r\n");
    client.ask("DISCARD");
    client.ask("MULTI");
    client.send("CLIENT INFO\r\n".repeat(1_025));
    (0..1_024).for_each(|_| assert_eq!(client.text(), "+QUEUED\r\n"));
    assert_eq!(client.text(), "-ERR a transaction has at most 1024 commands that describe the client\r\n");
    client.ask("DISCARD");
    client.ask("MULTI");
    client.send("COMMAND DOCS\r\n".repeat(33));
    (0..32).for_each(|_| assert_eq!(client.text(), "+QUEUED\r\n"));
    assert!(client.text().starts_with("-ERR a transaction has at most 32 commands that describe the server"));
    assert!(client.ask("EXEC").starts_with("-EXECABORT "));
}

#[test]
fn logins_and_lists_of_clients_do_not_stand_in_transactions() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    for line in ["AUTH default x", "HELLO 3", "CLIENT LIST"] {
        client.ask("MULTI");
        assert_eq!(client.ask(line), "-ERR Command not allowed inside a transaction\r\n");
        assert!(client.ask("EXEC").starts_with("-EXECABORT "));
    }
}
