//! A listener with several threads is one server. Each test puts its clients on different threads.

use crate::by_hand::{self, RESP2, changes, reply, until};
use crate::fake::{Fake, Order};
use crate::harness::{Client, Server, array};
use crate::security::HASH;
use bytes::Bytes;
use outboard_redis::{Options, Users};
use outboard_wire::changes::{Effect, KeyEvent};
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::context::Context;
use outboard_wire::gateway::GatewayRequest;
use outboard_wire::limits::{COMMAND_BYTES_MAX, MemoryBudget, VALUE_BYTES_MAX};
use outboard_wire::listeners::{Endpoint, Listener, Listeners};
use outboard_wire::waiting::{Blocked, Queues, WaitRequest};
use std::collections::BTreeSet;
use std::net::TcpStream;

const THREADS: usize = 3;
const OK: &str = "+OK\r\n";

fn server(order: Order, options: Options) -> Server {
    Server::on_threads(Fake::start(order), options, THREADS)
}

fn by_hand(options: Options) -> Server {
    Server::on_threads(by_hand::fake(), options, THREADS)
}

/// Connects the first clients of a listener, which get one thread after the other and the IDs from
/// 1.
fn spread<const N: usize>(server: &Server) -> [Client<TcpStream>; N] {
    let mut clients = [(); N].map(|()| server.client());
    for (id, client) in (1..).zip(&mut clients) {
        assert_eq!(client.ask("CLIENT ID"), format!(":{id}\r\n"));
    }
    clients
}

/// Returns a value from a section of INFO, or an empty text.
fn field(client: &mut Client<TcpStream>, section: &str, name: &str) -> String {
    let text = client.ask(&format!("INFO {section}"));
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap_or_default().to_owned()
}

pub(crate) fn number(client: &mut Client<TcpStream>, section: &str, name: &str) -> usize {
    field(client, section, name).parse().expect("INFO has the number")
}

/// Takes the requests of this many threads that follow the changes.
fn followers(server: &Server, count: usize) -> Vec<GatewayRequest> {
    let requests: Vec<_> = (0..count).map(|_| server.fake.next()).collect();
    assert!(requests.iter().all(|it| matches!(it.body, RequestBody::Local(LocalRequest::Events { .. }))));
    requests
}

fn apply(followers: Vec<GatewayRequest>, effects: &[Effect]) {
    followers.into_iter().for_each(|request| (request.reply)(changes(5, "SET", effects)));
}

fn set_event(key: &'static str) -> Effect {
    Effect::Events { database: 0, events: vec![KeyEvent { event: "set".into(), key: key.into() }] }
}

#[test]
fn connections_go_to_the_thread_with_the_fewest_and_all_are_listed() {
    let server = server(Order::AsTheyCome, Options::default());
    let [mut first, second, _third, _fourth, fifth, _sixth] = spread(&server);
    assert_eq!(field(&mut first, "outboard", "redis_thread_clients"), "2 2 2");
    drop((second, fifth));
    until(|| field(&mut first, "outboard", "redis_thread_clients") == "2 0 2");
    let [_seventh, mut eighth] = [(); 2].map(|()| server.client());
    assert_eq!(eighth.ask("CLIENT SETNAME last"), OK);
    assert_eq!(field(&mut first, "outboard", "redis_thread_clients"), "2 2 2");
    let list = first.ask("CLIENT LIST");
    let ids: Vec<&str> = list.lines().filter_map(|line| line.strip_prefix("id=")?.split(' ').next()).collect();
    assert_eq!(ids, ["1", "3", "4", "6", "7", "8"]);
    assert!(first.ask("CLIENT LIST ID 8").contains(" name=last "));
}

#[test]
fn counters_settings_and_the_slow_log_are_those_of_all_threads() {
    let server = server(Order::AsTheyCome, Options::default());
    let mut clients: [_; THREADS] = spread(&server);
    assert_eq!(clients[1].ask("CONFIG SET slowlog-log-slower-than 0 lua-time-limit 7"), OK);
    assert_eq!(clients[1].ask("CONFIG RESETSTAT"), OK);
    for (number, client) in clients.iter_mut().enumerate() {
        assert!(client.ask("CONFIG GET lua-time-limit").ends_with("$1\r\n7\r\n"));
        assert_eq!(client.ask(&format!("SET key{number} v")), OK);
        assert!(client.ask("EXEC").starts_with("-ERR"));
    }
    let [first, second, third] = &mut clients;
    assert_eq!(number(first, "stats", "total_commands_processed"), 3 * THREADS + 1);
    assert_eq!(number(second, "stats", "total_error_replies"), THREADS);
    assert_eq!(field(third, "errorstats", "errorstat_ERR"), "count=3");
    assert!(field(first, "commandstats", "cmdstat_set").starts_with("calls=3,"));
    assert!(field(second, "commandstats", "cmdstat_exec").starts_with("calls=3,"));
    let log = first.ask("SLOWLOG GET");
    let keys: Vec<&str> = log.lines().filter(|line| line.starts_with("key")).collect();
    assert_eq!(keys, ["key2", "key1", "key0"]);
    assert!(log.starts_with("*3\r\n*6\r\n:2\r\n"), "{log}");
    assert_eq!([second.ask("SLOWLOG RESET"), third.ask("SLOWLOG LEN")], [OK, ":0\r\n"]);
    assert_eq!(third.ask("CONFIG RESETSTAT"), OK);
    assert_eq!([field(first, "commandstats", "cmdstat_set"), field(first, "errorstats", "errorstat_ERR")], ["", ""]);
}

#[test]
fn no_command_is_lost_in_the_counts_of_busy_threads_and_a_list_is_made_meanwhile() {
    let server = server(Order::AsTheyCome, Options::default());
    let [mut watcher, mut busy @ ..]: [_; 7] = spread(&server);
    std::thread::scope(|scope| {
        for client in &mut busy {
            scope.spawn(|| {
                client.send("INCR n\r\n".repeat(2_000));
                (0..2_000).for_each(|_| assert!(client.text().starts_with(':')));
            });
        }
        (0..20).for_each(|_| assert_eq!(watcher.ask("CLIENT LIST").matches(" addr=").count(), 7));
    });
    assert_eq!(watcher.ask("GET n"), "$5\r\n12000\r\n");
    assert!(field(&mut watcher, "commandstats", "cmdstat_incr").starts_with("calls=12000,"));
}

#[test]
fn publish_counts_the_subscribers_of_all_threads_and_each_gets_every_message_once() {
    let server = by_hand(Options::default());
    let [mut publisher, mut subscribers @ ..]: [_; 5] = spread(&server);
    for subscriber in &mut subscribers {
        assert!(subscriber.ask("SUBSCRIBE news").ends_with(":1\r\n"));
        assert!(subscriber.ask("PSUBSCRIBE n*").ends_with(":2\r\n"));
    }
    let followers = followers(&server, THREADS);
    assert_eq!(publisher.ask("PUBSUB NUMSUB news"), "*2\r\n$4\r\nnews\r\n:4\r\n");
    assert_eq!(publisher.ask("PUBSUB NUMPAT"), ":1\r\n");
    assert_eq!(publisher.ask("PUBSUB CHANNELS"), "*1\r\n$4\r\nnews\r\n");
    publisher.send("PUBLISH news 1\r\n");
    server.answer(reply(":0\r\n"));
    assert_eq!(publisher.text(), ":8\r\n");
    // Threads share the bytes of the long one among their connections.
    let texts = [Bytes::from("1"), Bytes::from(vec![b'2'; 100_000])];
    apply(followers, &texts.clone().map(|text| Effect::Message { channel: "news".into(), text }));
    for subscriber in &mut subscribers {
        for text in &texts {
            assert_eq!(subscriber.reply(), array(&[b"message", b"news", text]));
            assert_eq!(subscriber.reply(), array(&[b"pmessage", b"n*", b"news", text]));
        }
        assert!(subscriber.ask("PING").contains("pong"));
    }
    drop(subscribers);
    until(|| number(&mut publisher, "memory", "used_memory_clients") == 0);
    assert_eq!(publisher.ask("PUBSUB CHANNELS"), "*0\r\n");
}

#[test]
fn a_message_that_nearly_fills_the_memory_reaches_the_subscribers_of_all_threads() {
    let server = by_hand(Options { reply_bytes_max: 1 << 20, ..Options::default() });
    let mut subscribers: [_; THREADS] = spread(&server);
    for subscriber in &mut subscribers {
        assert!(subscriber.ask("SUBSCRIBE news").ends_with(":1\r\n"));
    }
    let text = Bytes::from(vec![b'x'; 900 << 10]);
    apply(followers(&server, THREADS), &[Effect::Message { channel: "news".into(), text: text.clone() }]);
    for subscriber in &mut subscribers {
        assert_eq!(subscriber.reply(), array(&[b"message", b"news", &text]));
    }
}

#[test]
#[ignore = "slow"]
fn subscribers_that_do_not_read_cannot_each_keep_a_long_message_beyond_the_budget() {
    // No socket takes a whole message, and the budget has room for two.
    let server = by_hand(Options { reply_bytes_max: 40 << 20, ..Options::default() });
    let text = Bytes::from(vec![b'x'; 16 << 20]);
    let mut subscribers: [_; 2 * THREADS] = spread(&server);
    let mut messages = Vec::new();
    for (channel, subscriber) in subscribers.iter_mut().enumerate() {
        assert!(subscriber.ask(&format!("SUBSCRIBE {channel}")).ends_with(":1\r\n"));
        messages.push(Effect::Message { channel: channel.to_string().into(), text: text.clone() });
    }
    apply(followers(&server, THREADS), &messages);
    let mut other = server.client();
    until(|| number(&mut other, "stats", "cut_off_connections") >= subscribers.len() - 2);
}

#[test]
fn a_mask_for_events_applies_to_the_subscribers_of_other_threads() {
    let server = by_hand(Options::default());
    let [mut admin, mut subscriber] = spread(&server);
    assert!(subscriber.ask("PSUBSCRIBE *").ends_with(":1\r\n"));
    assert_eq!(admin.ask("CONFIG SET notify-keyspace-events E$"), OK);
    apply(followers(&server, 1), &[set_event("k")]);
    assert_eq!(subscriber.reply(), array(&[b"pmessage", b"*", b"__keyevent@0__:set", b"k"]));
}

#[test]
fn invalidations_are_redirected_to_another_thread_until_that_connection_ends() {
    let server = by_hand(Options::default());
    let [mut reader, mut target] = spread(&server);
    assert!(target.ask("SUBSCRIBE __redis__:invalidate").ends_with(":1\r\n"));
    reader.ask("HELLO 3");
    assert_eq!(reader.ask("CLIENT TRACKING ON REDIRECT 2"), OK);
    let first = followers(&server, 2);
    for key in ["a", "b"] {
        reader.send(format!("GET {key}\r\n"));
        server.answer(reply("_\r\n"));
        assert_eq!(reader.text(), "_\r\n");
    }
    apply(first, &[set_event("a")]);
    assert_eq!(target.text(), "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\na\r\n");
    let second = followers(&server, 2);
    drop(target);
    until(|| reader.ask("CLIENT LIST ID 2") == "=4\r\ntxt:\r\n");
    apply(second, &[set_event("b")]);
    assert_eq!(reader.text(), ">2\r\n$21\r\ntracking-redir-broken\r\n:2\r\n");
    assert!(reader.ask("CLIENT TRACKINGINFO").contains("broken_redirect"));
}

#[test]
fn the_largest_cache_is_emptied_when_a_client_of_another_thread_needs_the_memory() {
    let server = server(Order::AsTheyCome, Options { tracking_bytes_max: 10 * 80, ..Options::default() });
    // This node knows no changes, so each client is told once to empty its cache.
    let flush = ">2\r\n$10\r\ninvalidate\r\n_\r\n";
    let [mut large, mut small] = spread(&server);
    for (client, keys) in [(&mut large, 8), (&mut small, 5)] {
        client.ask("HELLO 3");
        assert_eq!([client.ask("CLIENT TRACKING ON"), client.text()], [OK, flush]);
        (0..keys).for_each(|key| assert_eq!(client.ask(&format!("GET {key}")), "_\r\n"));
    }
    assert_eq!(large.text(), flush);
    until(|| number(&mut small, "stats", "tracking_total_items") == 5);
}

#[test]
fn blocked_clients_share_a_session_have_distinct_places_and_are_unblocked_from_another_thread() {
    let server = by_hand(Options::default());
    let [mut admin, mut waiters @ ..]: [_; 4] = spread(&server);
    let (mut turns, mut sequences) = (Vec::new(), Vec::new());
    for waiter in &mut waiters {
        waiter.send("BLPOP q 0\r\n");
        if turns.is_empty() {
            server.answer(Response::SessionOpened { session: 7 });
        }
        let queues = Queues { database: 0, keys: vec![1], class: Some(2) };
        let blocked = Blocked { reply: "*-1\r\n".into(), index: 10, timeout_ms: 0, retry: Vec::new(), queues };
        let context = Context { may_wait: true, ..RESP2 };
        let id = server.answer_command(context, "BLPOP q 0", Response::Blocked(Box::new(blocked))).expect("an id");
        sequences.push((id.session, id.sequence));
        turns.push(server.fake.next());
    }
    assert_eq!(sequences, [(7, 1), (7, 2), (7, 3)]);
    let place = |turn: &GatewayRequest| match &turn.body {
        RequestBody::Wait(WaitRequest::Turn { place, .. }) => *place,
        other => panic!("{other:?} asks for no turn"),
    };
    assert!(turns.iter().map(place).is_sorted_by(|one, other| one < other), "the longest waiting comes first");
    assert_eq!(["blocked_clients", "total_blocking_keys"].map(|name| number(&mut admin, "clients", name)), [3, 1]);
    assert_eq!(admin.ask("CLIENT LIST").matches(" flags=b ").count(), 3);
    assert_eq!([admin.ask("CLIENT UNBLOCK 2"), admin.ask("CLIENT UNBLOCK 3 ERROR")], [":1\r\n"; 2]);
    assert_eq!(waiters[0].text(), "*-1\r\n");
    assert!(waiters[1].text().starts_with("-UNBLOCKED"));
    assert_eq!(number(&mut admin, "clients", "blocked_clients"), 1);
}

#[test]
fn the_limit_on_connections_counts_all_threads_and_a_newcomer_on_any_gives_way() {
    let server = server(Order::AsTheyCome, Options { connections_max: THREADS, ..Options::default() });
    let [mut first, _second] = spread(&server);
    let mut idle = server.client();
    let mut last = server.client();
    assert_eq!(last.ask("PING"), "+PONG\r\n");
    assert!(idle.rest().is_empty());
    assert_eq!(server.client().rest(), b"-ERR max number of clients reached\r\n");
    drop(last);
    until(|| number(&mut first, "clients", "connected_clients") == THREADS - 1);
    assert_eq!(server.client().ask("PING"), "+PONG\r\n");
    assert_eq!(number(&mut first, "stats", "rejected_connections"), 1);
}

#[test]
fn threads_that_subscribe_at_the_same_time_share_one_budget() {
    let server = server(Order::Held, Options { subscription_bytes_max: 1 << 20, ..Options::default() });
    let mut clients: [_; THREADS] = spread(&server);
    // Each list takes more than half of the budget.
    let names: Vec<String> = (0..1_500).map(|number| number.to_string()).collect();
    clients.iter_mut().for_each(|client| client.send(format!("SUBSCRIBE {}\r\n", names.join(" "))));
    let accepted = clients.each_mut().map(|client| client.text().starts_with('*'));
    assert_eq!(accepted.iter().filter(|is_accepted| **is_accepted).count(), 1, "{accepted:?}");
}

#[test]
fn the_largest_command_fits_on_every_thread_with_the_smallest_budget() {
    let server = server(Order::AsTheyCome, Options::within(MemoryBudget::new(MemoryBudget::MIN)));
    let key = vec![b'k'; VALUE_BYTES_MAX - 1];
    let command = array(&[&[&b"DEL"[..]][..], &[&key[..]; COMMAND_BYTES_MAX / VALUE_BYTES_MAX]].concat());
    for mut client in spread::<THREADS>(&server) {
        client.send(&command);
        assert_eq!(client.text(), ":0\r\n");
    }
}

#[test]
fn an_incomplete_request_gives_its_memory_to_a_client_of_another_thread() {
    let server = server(Order::AsTheyCome, Options { request_bytes_max: 2 << 20, ..Options::default() });
    let [mut watcher, mut slow, mut other] = spread(&server);
    let command = array(&[b"SET", b"k", &vec![b'x'; 1 << 20]]);
    let (start, end) = command.split_at(1_000_000);
    slow.send(start);
    until(|| number(&mut watcher, "memory", "used_memory_clients") > start.len());
    other.send(&command);
    assert_eq!(other.text(), OK);
    slow.send(end);
    assert!(slow.text().starts_with("-TRYAGAIN"));
}

#[test]
fn logins_reach_their_threads_and_new_users_apply_to_all() {
    let users = |text: String| Users::parse(&text).expect("well-formed");
    let options = Options { users: users(format!("ana {HASH}\nbob {HASH}")), ..Options::default() };
    let reloads = options.reloads.clone();
    let server = server(Order::AsTheyCome, options);
    let log_in = |name: &str| {
        let mut client = server.client();
        assert!(client.ask(&format!("AUTH {name} wrong")).starts_with("-WRONGPASS"));
        assert_eq!(client.ask(&format!("AUTH {name} secret")), OK);
        client
    };
    let [of_ana, of_bob] = ["ana", "bob"].map(|name| [name; THREADS].map(log_in));
    reloads.replace_users(users(format!("ana {HASH}\nbob {HASH} reader")));
    of_bob.into_iter().for_each(|mut client| assert!(client.rest().is_empty()));
    let mut readers = ["bob"; THREADS].map(log_in);
    readers.iter_mut().for_each(|client| assert!(client.ask("SET k v").starts_with("-NOPERM")));
    of_ana.into_iter().for_each(|mut client| assert_eq!(client.ask("SET k v"), OK));
}

#[test]
fn every_thread_reports_a_new_master_under_a_name_that_another_was_asked_for() {
    let with_master = |node: u64| {
        let live = vec![Listener { node, endpoint: Endpoint { host: format!("db{node}"), port: 6379 } }];
        Listeners { live, master: Some(node), has_leader: true, has_lookups: true }
    };
    let fake = Fake::start(Order::Held);
    fake.set_listeners(with_master(1));
    let server = Server::on_threads(fake, Options { master_names: Vec::new(), ..Options::default() }, THREADS);
    let [mut asker, mut subscribers @ ..]: [_; 4] = spread(&server);
    asker.ask("SENTINEL GET-MASTER-ADDR-BY-NAME shop");
    subscribers.iter_mut().for_each(|client| assert!(client.ask("SUBSCRIBE +switch-master").ends_with(":1\r\n")));
    server.fake.set_listeners(with_master(2));
    for subscriber in &mut subscribers {
        assert_eq!(subscriber.reply(), array(&[b"message", b"+switch-master", b"shop db1 6379 db2 6379"]));
        assert!(subscriber.ask("PING").contains("pong"), "the message comes once");
    }
}

#[test]
fn every_thread_writes_its_last_replies_before_the_listener_has_stopped() {
    let mut server = server(Order::Held, Options::default());
    let mut clients: [_; THREADS] = spread(&server);
    clients.iter_mut().for_each(|client| client.send("INCR n\r\n"));
    server.fake.wait_for(THREADS);
    server.fake.release(None);
    server.stop();
    let replies: BTreeSet<Vec<u8>> = clients.iter_mut().map(Client::rest).collect();
    assert_eq!(replies, BTreeSet::from([b":1\r\n", b":2\r\n", b":3\r\n"].map(Vec::from)));
}
