//! The Sentinel port, forwarded ports, and the events of a Sentinel.

use crate::fake::{Fake, Order};
use crate::harness::{Client, Server, array};
use outboard_redis::Options;
use outboard_wire::listeners::{Endpoint, Listener, Listeners, Port};
use std::net::TcpStream;

const FURTHER: [Port; 3] = [Port::Sentinel, Port::ForwardedRedis, Port::ForwardedSentinel];
pub(crate) const LOOKUP: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME shop";

/// Returns the listeners `db0` to `db2`. The fake node is number 0.
pub(crate) fn with_master(master: Option<u64>) -> Listeners {
    let live = (0..3).map(|node| Listener { node, endpoint: Endpoint { host: format!("db{node}"), port: 6379 } });
    Listeners { live: live.collect(), master, has_leader: master.is_some(), has_lookups: true }
}

/// Starts a listener with all ports, whose master is `db1`.
pub(crate) fn server(options: Options) -> Server {
    let fake = Fake::start(Order::AsTheyCome);
    fake.set_listeners(with_master(Some(1)));
    let ports = |node: u64| {
        let addresses = [format!("db{node}:26379"), format!("host:638{node}"), format!("host:2638{node}")];
        FURTHER.into_iter().zip(addresses).map(move |(port, at)| ((node, port), Endpoint::parse(&at).expect("valid")))
    };
    // `db2` has no Sentinel port.
    fake.set_ports((0..3).flat_map(ports).filter(|(key, _)| *key != (2, Port::Sentinel)).collect());
    Server::on_ports(fake, Options { master_names: vec!["shop".to_owned()], ..options }, 3, &FURTHER)
}

pub(crate) fn client(server: &Server, port: Port) -> Client<TcpStream> {
    Client::new(server.stream_to(port))
}

/// Returns the values of a reply, with spaces between them.
pub(crate) fn words(reply: String) -> String {
    let is_header = |line: &str| line.len() > 1 && line.starts_with(['*', '$']);
    reply.lines().filter(|line| !is_header(line)).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_sentinel_port_says_that_it_is_one_and_serves_no_data() {
    let server = server(Options::default());
    let mut sentinel = client(&server, Port::Sentinel);
    assert_eq!(words(sentinel.ask("ROLE")), "sentinel shop");
    assert!(words(sentinel.ask("HELLO 2")).contains("mode sentinel"));
    let info = sentinel.ask("INFO");
    assert!(info.contains("\r\nredis_mode:sentinel\r\n") && !info.contains("role:"), "{info}");
    assert!(info.contains("\r\nmaster0:name=shop,status=ok,address=db1:6379,slaves=0,sentinels=2\r\n"), "{info}");
    assert_eq!(sentinel.ask("INFO replication"), "$0\r\n\r\n");
    for line in ["GET k", "SET k v", "PUBLISH c m", "MULTI", "SELECT 0", "CONFIG GET x", "RESET", "SSUBSCRIBE c"] {
        let error = sentinel.ask(line);
        assert!(error.starts_with("-ERR unknown command") && error.contains("Redis port"), "{error}");
    }
    assert!(sentinel.ask("CLIENT TRACKING on").starts_with("-ERR unknown subcommand"));
    assert!(sentinel.ask("SENTINEL MASTER").starts_with("-ERR wrong number"));
    assert_eq!(sentinel.ask("Host: example.com"), "", "HTTP ends the connection");

    let mut redis = server.client();
    assert!(redis.ask("INFO server").contains("redis_mode:standalone"));
    assert!(words(redis.ask("ROLE")).starts_with("master "));
}

#[test]
fn each_port_names_the_master_and_the_sentinels_that_its_clients_reach() {
    let server = server(Options { is_cluster: true, ..Options::default() });
    for (port, master, sentinels) in [
        (Port::Redis, "db1 6379", "db1:6379 db2:6379"),
        (Port::Sentinel, "db1 6379", "db1:26379"),
        (Port::ForwardedRedis, "host 6381", "host:6381 host:6382"),
        (Port::ForwardedSentinel, "host 6381", "host:26381 host:26382"),
    ] {
        let mut client = client(&server, port);
        client.ask("RESET");
        assert_eq!(words(client.ask(LOOKUP)), master);
        assert!(words(client.ask("SENTINEL MASTERS")).contains(&master.replace(' ', " port ")));
        let listed = words(client.ask("SENTINEL SENTINELS shop"));
        let listed: Vec<&str> = listed.split(' ').collect();
        let listed: Vec<String> = listed.chunks(10).map(|fields| format!("{}:{}", fields[3], fields[5])).collect();
        assert_eq!(listed.join(" "), sentinels);
        assert!(port.is_sentinel() || words(client.ask("CLUSTER SLOTS")).contains(&master.replace(' ', " :")));
    }
}

#[test]
fn the_subscribers_of_every_port_hear_of_a_new_master_with_the_addresses_that_they_reach() {
    let server = server(Options::default());
    let subscribers = [(Port::Redis, "db1 6379", "db2 6379"), (Port::ForwardedRedis, "host 6381", "host 6382")];
    let sentinels = [(Port::Sentinel, "db1 6379", "db2 6379"), (Port::ForwardedSentinel, "host 6381", "host 6382")];
    let subscribe = |(port, old, new)| {
        let mut client = client(&server, port);
        assert_eq!(words(client.ask("PSUBSCRIBE *")), "psubscribe * :1");
        assert!(client.ask("ROLE").starts_with("-ERR Can't execute"));
        (client, old, new)
    };
    let sentinels = sentinels.map(subscribe);
    assert_eq!(server.client().ask("PUBSUB NUMPAT"), ":0\r\n", "applications do not count them");
    server.client().ask(LOOKUP);
    let subscribers = subscribers.map(subscribe);
    server.fake.set_listeners(with_master(Some(2)));
    for (mut client, old, new) in subscribers.into_iter().chain(sentinels) {
        assert_eq!(words(client.text()), format!("pmessage * +sdown master shop {old}"));
        assert_eq!(words(client.text()), format!("pmessage * +odown master shop {old} #quorum 2/2"));
        assert_eq!(words(client.text()), format!("pmessage * +switch-master shop {old} {new}"));
        assert_eq!(words(client.ask("PUNSUBSCRIBE")), "punsubscribe * :0");
        assert_eq!(client.ask("PING"), "+PONG\r\n");
    }
}

#[test]
fn applications_get_no_events_while_clients_ask_only_on_the_sentinel_port() {
    let server = server(Options::default());
    let mut applications = [(); 3].map(|()| server.client());
    applications.iter_mut().for_each(|client| _ = client.ask("PSUBSCRIBE *"));
    // Each thread gets one of these too.
    let sentinels = [(); 3].map(|()| {
        let mut client = client(&server, Port::Sentinel);
        client.ask(LOOKUP);
        client.ask("SUBSCRIBE +switch-master");
        client
    });
    server.fake.set_listeners(with_master(Some(2)));
    sentinels.into_iter().for_each(|mut client| assert!(client.text().contains("+switch-master")));
    applications.into_iter().for_each(|mut client| assert!(client.ask("PING").contains("pong")));
}

#[test]
fn the_subscriptions_on_the_sentinel_port_have_limits() {
    let server = server(Options::default());
    let mut client = client(&server, Port::Sentinel);
    let many: Vec<String> = (0..65).map(|number| number.to_string()).collect();
    for line in [format!("SUBSCRIBE {}", many.join(" ")), format!("SUBSCRIBE a {}", "b".repeat(1_024))] {
        assert!(client.ask(&line).contains("the pattern * gets all events"));
    }
    assert!(client.ask(&format!("PSUBSCRIBE {}", "*".repeat(257))).starts_with("-ERR a pattern"));
    for _ in 0..100 {
        assert_eq!(words(client.ask("SUBSCRIBE a")), "subscribe a :1");
    }
}

/// Jedis asks once on each connection to a Sentinel, and then believes its messages.
#[test]
fn a_client_that_was_told_a_temporary_or_former_master_is_corrected_when_it_subscribes() {
    let server = server(Options::default());
    let switch = |text: &str| array(&[b"message", b"+switch-master", text.as_bytes()]);
    for port in [Port::Redis, Port::Sentinel] {
        let [mut early, mut late, mut other] = [port; 3].map(|port| client(&server, port));
        other.ask("SUBSCRIBE +switch-master");
        server.fake.set_listeners(Listeners { has_leader: false, ..with_master(Some(0)) });
        assert_eq!([&mut early, &mut late].map(|client| words(client.ask(LOOKUP))), ["db0 6379"; 2]);
        early.ask("SUBSCRIBE +switch-master");
        server.fake.set_listeners(with_master(Some(1)));
        assert_eq!(early.reply(), switch("shop db0 6379 db1 6379"));
        late.ask("SUBSCRIBE +switch-master");
        assert_eq!(late.reply(), switch("shop db0 6379 db1 6379"));
        for mut client in [early, late, other] {
            assert!(client.ask("PING").contains("pong"), "only those that were misled get a message, and once");
        }
    }
    let [mut late, mut other] = [server.client(), server.client()];
    other.ask("SUBSCRIBE +switch-master");
    assert_eq!(words(late.ask(LOOKUP)), "db1 6379");
    server.fake.set_listeners(with_master(Some(2)));
    assert_eq!(other.reply(), switch("shop db1 6379 db2 6379"));
    late.ask("SUBSCRIBE +switch-master");
    assert_eq!(late.reply(), switch("shop db1 6379 db2 6379"));
}

#[test]
fn a_node_that_is_cut_off_closes_the_sentinel_port_and_keeps_serving_the_redis_port() {
    let server = server(Options::default());
    let mut open = client(&server, Port::Sentinel);
    open.ask("SUBSCRIBE +sdown");
    server.fake.set_listeners(with_master(None));
    assert_eq!(words(open.text()), "message +sdown master shop db1 6379");
    assert_eq!(open.ask("PING"), "");
    assert_eq!(client(&server, Port::Sentinel).ask("HELLO 3"), "");

    let mut redis = server.client();
    assert_eq!(redis.ask("CLIENT SETINFO lib-name redis-py"), "+OK\r\n");
    assert_eq!(redis.ask(LOOKUP), "*-1\r\n");
    assert!(redis.ask("HELLO 3").starts_with('%'));
    assert!(redis.ask(LOOKUP).starts_with("-IDONTKNOW"));
    assert_eq!(redis.ask("READONLY"), "+OK\r\n");
    assert_eq!(server.client().ask("CLIENT SETINFO lib-name Lettuce(spring-data-redis_v4.0.0)"), "");
}

#[test]
fn the_ports_share_the_limit_of_connections() {
    let server = server(Options { connections_max: 2, ..Options::default() });
    let mut clients = [Port::Redis, Port::Sentinel].map(|port| client(&server, port));
    clients.iter_mut().for_each(|client| assert_eq!(client.ask("PING"), "+PONG\r\n"));
    assert_eq!(client(&server, Port::Sentinel).text(), "-ERR max number of clients reached\r\n");
}

#[test]
fn commands_that_move_applications_spare_the_clients_that_wait_for_a_new_master() {
    let server = server(Options::default());
    let (mut waiting, mut operator) = (client(&server, Port::Sentinel), server.client());
    assert_eq!(words(waiting.ask("SUBSCRIBE +switch-master")), "subscribe +switch-master :1");
    assert!(operator.ask("CLIENT LIST TYPE pubsub").contains(" flags=P db=0 sub=1 "));
    assert_eq!(operator.ask("CLIENT KILL TYPE normal"), ":0\r\n");
    assert_eq!(operator.ask("CLIENT PAUSE 600000 ALL"), "+OK\r\n");
    assert!(waiting.ask("PING").contains("pong"));
}
