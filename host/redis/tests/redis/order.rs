//! Tests that replies have the order of their commands, and that a connection sees its own commands
//! in order.

use crate::by_hand::until;
use crate::fake::Order;
use crate::harness::{Server, array};
use bytes::Bytes;
use outboard_raft::SplitMix64;
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use std::collections::BTreeMap;

#[test]
fn a_connection_sees_its_own_commands_in_order_whatever_the_node_does_first() {
    for seed in 1..6 {
        let server = Server::plain(Order::Shuffled(seed));
        let mut clients: Vec<_> = (0..4).map(|_| server.client()).collect();
        let mut random = SplitMix64::new(seed);
        // The replies that each connection must get. Every connection uses its own keys.
        let mut expected: Vec<Vec<String>> = Vec::new();
        for (number, client) in clients.iter_mut().enumerate() {
            let mut map = BTreeMap::new();
            let mut replies = Vec::new();
            let mut stream = String::new();
            for n in 0..200 {
                let key = format!("{number}:{}", random.below(3));
                match random.below(6) {
                    0 | 1 => {
                        stream += &format!("SET {key} {n}\r\n");
                        map.insert(key, n);
                        replies.push("+OK\r\n".to_owned());
                    }
                    2 => {
                        stream += &format!("DEL {key}\r\n");
                        replies.push(format!(":{}\r\n", usize::from(map.remove(&key).is_some())));
                    }
                    // The listener has this reply at once, and must hold it back.
                    3 => {
                        stream += &format!("ECHO {n}\r\n");
                        replies.push(format!("${}\r\n{n}\r\n", n.to_string().len()));
                    }
                    _ => {
                        stream += &format!("GET {key}\r\n");
                        replies.push(match map.get(&key) {
                            Some(n) => format!("${}\r\n{n}\r\n", n.to_string().len()),
                            None => "$-1\r\n".to_owned(),
                        });
                    }
                }
            }
            client.send(stream);
            expected.push(replies);
        }
        for (client, expected) in clients.iter_mut().zip(expected) {
            for reply in expected {
                assert_eq!(client.text(), reply, "seed {seed}");
            }
        }
    }
}

#[test]
fn writes_wait_for_earlier_reads_but_reads_behind_writes_do_not_wait() {
    let server = Server::plain(Order::Held);
    let mut client = server.client();
    client.send("GET a\r\nSET a 1\r\nGET a\r\nSET a 2\r\nGET a\r\n");
    for (count, kind) in [(1, "the read"), (4, "the first write and all commands behind it")] {
        server.fake.wait_for(count);
        let waiting = server.fake.state().held.load(std::sync::atomic::Ordering::SeqCst);
        assert_eq!(waiting, count, "{kind}");
        server.fake.release(None);
    }
    let replies: Vec<String> = (0..5).map(|_| client.text()).collect();
    assert_eq!(replies, ["$-1\r\n", "+OK\r\n", "$1\r\n1\r\n", "+OK\r\n", "$1\r\n2\r\n"]);
}

#[test]
fn commands_that_arrive_together_are_submitted_in_few_batches() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    client.send("SET a 1\r\n".repeat(100));
    (0..100).for_each(|_| assert_eq!(client.text(), "+OK\r\n"));
    let batches = server.fake.state().batches.lock().expect("no panics").clone();
    assert!(batches.len() < 20, "{batches:?}");
}

#[test]
fn reads_are_linearizable_unless_the_client_wished_otherwise() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    for line in [
        "GET a",
        "READONLY",
        "GET a",
        "SET a 1",
        "WATCH a",
        "GET a",
        "UNWATCH",
        "GET a",
        "READWRITE",
        "GET a",
        "READONLY",
        "RESET",
        "GET a",
    ] {
        client.ask(line);
    }
    let requests = server.fake.state().requests.lock().expect("no panics").clone();
    let of_reads = requests.iter().filter_map(|body| match body {
        RequestBody::Command(CommandRequest { arguments, consistency, .. }) if arguments[0] == "GET" => {
            Some(*consistency)
        }
        _ => None,
    });
    use Consistency::{Linearizable, Stale};
    // While keys are watched, a stale read could return a value from before the WATCH.
    assert_eq!(Vec::from_iter(of_reads), [Linearizable, Stale, Linearizable, Stale, Linearizable, Linearizable]);
}

#[test]
fn each_ending_of_a_command_has_its_error() {
    for (response, error) in [
        (Response::Rejected("WRONGTYPE a\r\nb".into()), "-WRONGTYPE a  b\r\n"),
        (Response::Failed("the engine trapped".into()), "-ERR the engine trapped\r\n"),
        (Response::Invalid("what".into()), "-ERR what\r\n"),
        (Response::NotDone("no leader".into()), "-CLUSTERDOWN no leader\r\n"),
        (Response::Overloaded, "-TRYAGAIN "),
        (Response::Unknown("lost".into()), "-UNKNOWN "),
        (Response::Done, "-ERR "),
    ] {
        let server = Server::plain(Order::Held);
        let mut client = server.client();
        client.send("SET k v\r\nPING\r\n");
        server.fake.wait_for(1);
        server.fake.release(Some(response));
        let text = client.text();
        assert!(text.starts_with(error) && text.ends_with("\r\n"), "{text}");
        assert_eq!(client.text(), "+PONG\r\n");
    }
}

#[test]
fn a_read_and_a_watch_without_a_response_can_be_repeated() {
    for line in ["GET k", "WATCH k"] {
        let server = Server::plain(Order::Held);
        let mut client = server.client();
        client.send(format!("{line}\r\n"));
        server.fake.wait_for(1);
        server.fake.release(Some(Response::Unknown("lost".into())));
        assert_eq!(client.text(), "-TRYAGAIN the request failed and changed nothing: lost\r\n", "{line}");
    }
}

#[test]
fn without_an_engine_data_commands_get_a_loading_error_and_the_others_work() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    server.fake.set_engine(false);
    assert!(client.ask("GET k").starts_with("-LOADING "));
    assert!(client.ask("NOSUCH k").starts_with("-LOADING "));
    assert_eq!(client.ask("PING"), "+PONG\r\n");
    assert!(client.ask("INFO persistence").contains("loading:1\r\n"));
    server.fake.set_engine(true);
    assert_eq!(client.ask("GET k"), "$-1\r\n");
    assert!(client.ask("INFO persistence").contains("loading:0\r\n"));
}

#[test]
fn replies_of_an_engine_come_in_the_version_that_was_asked_for() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    assert_eq!(client.ask("MEDLEY"), "*2\r\n:1\r\n*3\r\n$3\r\n1.5\r\n$-1\r\n$30\r\n123456789012345678901234567890\r\n");
    client.ask("HELLO 3");
    assert_eq!(client.ask("MEDLEY"), "%1\r\n#t\r\n~3\r\n,1.5\r\n_\r\n(123456789012345678901234567890\r\n");
    assert_eq!(client.ask("GET none"), "_\r\n");
    client.ask("RESET");
    assert_eq!(client.ask("GET none"), "$-1\r\n");
}

#[test]
fn a_change_of_version_takes_effect_behind_the_commands_before_it() {
    let server = Server::plain(Order::Held);
    let mut client = server.client();
    client.send("GET a\r\nHELLO 3\r\nGET a\r\n");
    server.fake.wait_for(1);
    server.fake.release(None);
    assert_eq!(client.text(), "$-1\r\n");
    assert!(client.text().starts_with("%7\r\n"));
    server.fake.wait_for(1);
    server.fake.release(None);
    assert_eq!(client.text(), "_\r\n");
}

#[test]
fn a_client_that_has_closed_its_sending_side_gets_all_replies() {
    let server = Server::plain(Order::Shuffled(3));
    let mut client = server.client();
    client.send("SET a 1\r\n".repeat(50) + "GET a\r\nhalf a comm");
    client.get_ref().shutdown(std::net::Shutdown::Write).expect("open");
    (0..50).for_each(|_| assert_eq!(client.text(), "+OK\r\n"));
    assert_eq!(client.text(), "$1\r\n1\r\n");
    assert_eq!(client.rest(), b"");
}

#[test]
fn replies_for_a_closed_connection_are_not_sent_to_another_client() {
    let server = Server::plain(Order::Held);
    for _ in 0..3 {
        let mut gone = server.client();
        gone.send("SET a 1\r\nSET b 1\r\n");
        server.fake.wait_for(2);
        gone.reset();
    }
    server.fake.wait_for(6);
    let mut client = server.client();
    until(|| client.ask("INFO clients").contains("connected_clients:1\r\n"));
    client.send("INCR n\r\n");
    server.fake.wait_for(7);
    server.fake.release(None);
    assert_eq!(client.text(), ":1\r\n");
    assert_eq!(client.ask("PING"), "+PONG\r\n");
}

#[test]
fn large_values_go_through_in_both_directions_and_hold_any_bytes() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    let value: Bytes = (0..1 << 20).map(|n: u32| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    for length in [0, 1, 511, 4_096, 16_383, 16_384, 65_535, 65_536, 100_000, 700_000, 1 << 20] {
        let value = &value[..length];
        client.send([array(&[b"SET", b"k\0\r\n", value]), array(&[b"GET", b"k\0\r\n"]), b"PING\r\n".to_vec()].concat());
        assert_eq!(client.text(), "+OK\r\n");
        assert!(client.reply() == [format!("${length}\r\n").as_bytes(), value, b"\r\n"].concat(), "{length}");
        assert_eq!(client.text(), "+PONG\r\n");
    }
}
