//! MONITOR, CLIENT KILL, CLIENT PAUSE, LASTSAVE and MEMORY STATS.

use crate::by_hand::until;
use crate::fake::Order;
use crate::harness::{Client, Server, array};
use outboard_test_support::{RedisServer, Value};
use std::io::{Read, Write};
use std::net::TcpStream;

const OK: &str = "+OK\r\n";

/// Returns the next line of MONITOR as its database and its words.
pub(crate) fn shown<S: Read + Write>(monitor: &mut Client<S>) -> String {
    let line = monitor.text();
    let (time, rest) = line.split_once(" [").unwrap_or_else(|| panic!("{line:?}"));
    assert!(time.len() == "+1700000000.000000".len() && time.parse::<f64>().is_ok(), "{line}");
    format!("{} {}", rest.split(' ').next().expect("a database"), rest.split_once("] ").expect("words").1.trim_end())
}

pub(crate) fn id(client: &mut Client<TcpStream>) -> String {
    client.ask("CLIENT ID")[1..].trim_end().to_owned()
}

fn address(client: &Client<TcpStream>) -> String {
    client.get_ref().local_addr().expect("a socket").to_string()
}

#[test]
fn a_monitor_sees_the_commands_of_all_threads_in_order_and_no_password() {
    let server = Server::plain(Order::AsTheyCome);
    let mut clients: Vec<_> = (0..3).map(|_| server.client()).collect();
    let mut monitor = server.client();
    clients[0].ask("SET before 1");
    assert_eq!(monitor.ask("MONITOR"), OK);
    clients[1].ask("PING");
    assert!(monitor.text().ends_with(&format!(" [0 {}] \"PING\"\r\n", address(&clients[1]))));
    for (place, (line, expected)) in [
        (r#"set k "a\r\n\"b""#, r#""set" "k" "a\r\n\"b""#),
        ("AUTH default secret", r#""AUTH" "(redacted)" "(redacted)""#),
        ("HELLO 2 AUTH default secret", r#""HELLO" "2" "(redacted)" "(redacted)" "(redacted)""#),
        ("HELLO secret", r#""HELLO" "(redacted)""#),
        ("CONFIG SET requirepass secret", r#""CONFIG" "SET" "(redacted)" "(redacted)""#),
    ]
    .into_iter()
    .enumerate()
    {
        assert!(clients[place % 3].ask("AUHT secret").starts_with("-ERR unknown command"));
        clients[place % 3].ask(line);
        assert_eq!(shown(&mut monitor), format!("0 {expected}"));
    }
    assert!(monitor.ask("GET k").contains("can't use keys"));
    assert_eq!(clients[0].ask("CLIENT LIST").matches(" flags=O ").count(), 1);
    assert_eq!(shown(&mut monitor), r#"0 "CLIENT" "LIST""#);
    assert_eq!(monitor.ask("RESET"), "+RESET\r\n");
    clients[0].ask("SET after 1");
    assert_eq!(monitor.ask("GET after"), "$1\r\n1\r\n");
}

#[test]
fn a_monitor_that_does_not_read_is_disconnected_and_delays_nobody() {
    let server = Server::plain(Order::AsTheyCome);
    let (mut monitor, mut client) = (server.client(), server.client());
    assert_eq!(monitor.ask("MONITOR"), OK);
    let command = array(&[&b"MGET"[..], &[0; 1_000], &[0; 1_000], &[0; 1_000], &[0; 1_000]]);
    until(|| {
        client.send(command.repeat(100));
        (0..100).for_each(|_| assert!(client.text().starts_with("*4")));
        !client.ask("CLIENT LIST").contains(" flags=O ")
    });
    assert!(!monitor.rest().is_empty());
    assert!(client.ask("INFO stats").contains("client_output_buffer_limit_disconnections:1\r\n"));
    until(|| client.ask("INFO memory").contains("used_memory_clients:0\r\n"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_lines_of_monitor_and_the_fields_of_memory_stats_are_those_of_redis() {
    let redis = RedisServer::of_version("7.2", &[]);
    let connect = || Client::new(TcpStream::connect(redis.address()).expect("it listens"));
    let server = Server::plain(Order::AsTheyCome);
    let every_byte: Vec<u8> = (0..=u8::MAX).collect();
    let [ours, theirs] =
        [(server.client(), server.client()), (connect(), connect())].map(|(mut monitor, mut client)| {
            let stats = Value::parse(client.ask("MEMORY STATS").as_bytes());
            assert_eq!(monitor.ask("MONITOR"), OK);
            client.send(
                [array(&[b"set", b"k", &every_byte]), b"AUTH default x\r\nMULTI\r\nGET k\r\nEXEC\r\n".to_vec()]
                    .concat(),
            );
            ((0..5).map(|_| shown(&mut monitor)).collect::<Vec<_>>(), stats)
        });
    assert_eq!(ours.0, theirs.0);
    assert!(ours.1.elements().iter().step_by(2).all(|name| theirs.1.elements().contains(name)), "{:?}", ours.1);
}

#[test]
fn client_kill_closes_the_selected_connections_of_all_threads() {
    let server = Server::plain(Order::AsTheyCome);
    let mut admin = server.client();
    let [mut by_address, mut by_id, mut subscriber, mut one, mut other] = [(); 5].map(|()| server.client());
    subscriber.ask("SUBSCRIBE news");
    assert_eq!([one.ask("PING"), other.ask("PING")], ["+PONG\r\n"; 2]);
    assert_eq!(admin.ask("CLIENT LIST TYPE pubsub").matches(" addr=").count(), 1);
    assert_eq!(admin.ask("CLIENT LIST TYPE normal").matches(" addr=").count(), 5);
    let old_form = format!("CLIENT KILL {}", address(&by_address));
    assert_eq!([admin.ask(&old_form), admin.ask(&old_form)], [OK, "-ERR No such client\r\n"]);
    let id = id(&mut by_id);
    assert_eq!(
        admin.ask(&format!("CLIENT KILL ID {id} ADDR {}", address(&one))),
        ":0\r\n",
        "all filters have to match"
    );
    assert_eq!(admin.ask(&format!("CLIENT KILL ID {id}")), ":1\r\n");
    assert_eq!(admin.ask("CLIENT KILL TYPE pubsub"), ":1\r\n");
    assert_eq!(admin.ask(&format!("CLIENT KILL LADDR {} USER default", server.address)), ":2\r\n");
    for client in [&mut by_address, &mut by_id, &mut subscriber, &mut one, &mut other] {
        assert_eq!(client.rest(), b"");
    }
    admin.send("CLIENT KILL SKIPME no\r\nPING\r\n");
    assert_eq!(admin.rest(), b":1\r\n");
}

#[test]
fn client_kill_maxage_closes_only_the_connections_that_are_so_old() {
    let server = Server::plain(Order::AsTheyCome);
    let (mut admin, mut old) = (server.client(), server.client());
    until(|| !old.ask("CLIENT INFO").contains(" age=0 "));
    for seconds in ["0", "-1"] {
        assert_eq!(admin.ask(&format!("CLIENT KILL MAXAGE {seconds}")), "-ERR maxage should be greater than 0\r\n");
    }
    assert_eq!(admin.ask("CLIENT KILL MAXAGE 1.5"), "-ERR maxage is not an integer or out of range\r\n");
    for filters in ["MAXAGE 3600", "MAXAGE 9223372036854775807", "MAXAGE 1 TYPE pubsub"] {
        assert_eq!(admin.ask(&format!("CLIENT KILL {filters}")), ":0\r\n", "{filters}");
    }
    assert_eq!(admin.ask("CLIENT KILL maxage 1"), ":1\r\n");
    assert_eq!(old.rest(), b"");
}

#[test]
fn info_counts_the_clients_that_watch_or_subscribe_until_they_stop_in_any_way() {
    let server = Server::plain(Order::AsTheyCome);
    let mut admin = server.client();
    let mut has = |[subscribers, watchers, keys]: [u32; 3]| {
        let lines =
            format!("pubsub_clients:{subscribers}\r\nwatching_clients:{watchers}\r\ntotal_watched_keys:{keys}\r\n");
        admin.ask("INFO clients").contains(&lines)
    };
    let [mut one, mut other] = [(); 2].map(|()| server.client());
    assert_eq!(other.ask("WATCH b c"), OK);
    for end in [&["UNWATCH"][..], &["MULTI", "EXEC"], &["MULTI", "SET k v", "EXEC"], &["MULTI", "DISCARD"], &["RESET"]]
    {
        assert_eq!([one.ask("WATCH a b a"), one.ask("WATCH b")], [OK; 2]);
        assert!(one.ask("CLIENT INFO").contains(" multi=-1 watch=2 qbuf=") && has([0, 2, 3]));
        end.iter().for_each(|line| _ = one.ask(line));
        assert!(one.ask("CLIENT INFO").contains(" watch=0 ") && has([0, 1, 2]), "{end:?}");
    }
    for (line, subscribers) in [
        ("SUBSCRIBE a", 1),
        ("SSUBSCRIBE a", 1),
        ("UNSUBSCRIBE", 1),
        ("SUNSUBSCRIBE", 0),
        ("PSUBSCRIBE *", 1),
        ("RESET", 0),
        ("SUBSCRIBE a", 1),
    ] {
        one.ask(line);
        assert!(has([subscribers, 1, 2]), "{line}");
    }
    drop((one, other));
    until(|| has([0, 0, 0]));
}

#[test]
fn a_pause_of_writes_holds_back_writes_and_what_follows_them_until_it_is_ended() {
    let server = Server::plain(Order::AsTheyCome);
    let [mut admin, mut writer, mut queued] = [(); 3].map(|()| server.client());
    assert_eq!([queued.ask("MULTI"), queued.ask("INCR n")], [OK, "+QUEUED\r\n"]);
    assert_eq!([admin.ask("CLIENT PAUSE 600000 WRITE"), admin.ask("CLIENT PAUSE 0 WRITE")], [OK; 2]);
    queued.send("EXEC\r\n");
    let mut gone = server.client();
    gone.send("PING\r\nSET gone 1\r\n");
    writer.send("PING\r\nSET k v\r\nGET k\r\n");
    assert_eq!([gone.text(), writer.text()], ["+PONG\r\n"; 2]);
    drop(gone);
    until(|| admin.ask("CLIENT LIST").matches(" addr=").count() == 3);
    assert_eq!(admin.ask("MGET k n"), "*2\r\n$-1\r\n$-1\r\n");
    assert_eq!(admin.ask("CLIENT UNPAUSE"), OK);
    assert_eq!([writer.text(), writer.text(), queued.text()], [OK, "$1\r\nv\r\n", "*1\r\n:1\r\n"]);
    assert_eq!(admin.ask("GET gone"), "$-1\r\n");
}

#[test]
fn a_pause_of_all_commands_ends_by_itself_or_by_unpause() {
    let server = Server::plain(Order::AsTheyCome);
    let [mut admin, mut client] = [(); 2].map(|()| server.client());
    let began = std::time::Instant::now();
    assert_eq!(admin.ask("CLIENT PAUSE 200"), OK);
    assert_eq!(client.ask("GET k"), "$-1\r\n");
    assert!(began.elapsed().as_millis() >= 200);
    assert_eq!(admin.ask("CLIENT PAUSE 600000 ALL"), OK);
    client.send("PING\r\n");
    assert!(admin.ask("SENTINEL MASTERS").starts_with('*'));
    assert_eq!([admin.ask("CLIENT UNPAUSE"), client.text()], [OK, "+PONG\r\n"]);
}

#[test]
fn lastsave_memory_stats_and_acl_list_describe_the_node() {
    let server = Server::plain(Order::AsTheyCome);
    let mut client = server.client();
    let seconds = Value::parse(client.ask("TIME").as_bytes()).elements()[0].number().expect("seconds");
    assert!(Value::parse(client.ask("LASTSAVE").as_bytes()).number().expect("seconds") >= seconds);
    client.ask("MSET a 1 b 2");
    until(|| client.ask("MEMORY STATS").ends_with("$10\r\nkeys.count\r\n:2\r\n"));
    client.ask("HELLO 3");
    assert!(client.ask("MEMORY STATS").starts_with("%4\r\n$14\r\npeak.allocated\r\n:"));
    assert_eq!(client.ask("ACL LIST"), "*1\r\n$34\r\nuser default on nopass ~* &* +@all\r\n");
}
