//! Long reads beside short ones, and the sessions and transactions of native clients.

use super::{as_admin, command, enrol, reply, send, try_request, with_one_key};
use crate::OUTBOARD;
use outboard_client::ClientError;
use outboard_net::ClientConnection;
use outboard_tests::{Cluster, runtime};
use outboard_wire::client::{RequestBody, RequestId, Response, UpdateRequest};

/// Starts three nodes with more threads for short reads than a small machine has by default.
fn with_read_threads() -> Cluster {
    let cluster = Cluster::create(OUTBOARD, 3).with_arguments(["--read-threads", "3"]).started();
    cluster.run(["put", "k", "v"]).ok();
    cluster.settled();
    cluster
}

async fn connect_to_all(cluster: &Cluster) -> Vec<ClientConnection> {
    let admin = cluster.client_context().credentials;
    let mut connections = Vec::new();
    for n in cluster.all() {
        connections.push(ClientConnection::connect(cluster.address(n), &admin).await.expect("the node is running"));
    }
    connections
}

async fn call(connection: &ClientConnection, words: &[&str]) -> Response {
    send(connection, command(words, None)).await.expect("the node responds")
}

#[test]
fn a_short_read_does_not_wait_for_long_ones() {
    let cluster = with_read_threads();
    let chaos = cluster.engine_file("chaos", outboard_test_engines::CHAOS);
    cluster.run(["engine", "upgrade", &chaos]).ok();
    cluster.settled();
    runtime().block_on(async {
        let nodes = connect_to_all(&cluster).await;
        for busy in &nodes {
            let spin = |busy: ClientConnection| tokio::spawn(async move { call(&busy, &["SPINQ"]).await });
            let endless = Vec::from_iter(std::iter::repeat_n(busy.clone(), 5).map(spin));
            // The long reads must be sent first.
            tokio::task::yield_now().await;
            for node in &nodes {
                assert_eq!(call(node, &["GET", "k"]).await, reply("$1\r\nv\r\n"));
            }
            for read in endless {
                assert!(!read.is_finished(), "a long read runs for 2 s of CPU time");
                read.abort();
            }
        }
    });
}

/// A node runs the long reads of its own clients, after the leader has told it which index its
/// tables must have reached.
#[test]
fn a_long_read_on_any_node_sees_what_was_acknowledged_before() {
    let cluster = with_read_threads();
    let keys: Vec<String> = (0..10_000).map(|key| format!("key:{key:05}")).collect();
    let set_all: Vec<&str> = std::iter::once("MSET").chain(keys.iter().flat_map(|key| [&**key, "v"])).collect();
    let get_all: Vec<&str> = ["MGET", "n"].into_iter().chain(keys.iter().map(|key| &**key)).collect();
    let long = "v".repeat(1 << 20);
    runtime().block_on(async {
        let nodes = connect_to_all(&cluster).await;
        assert_eq!(call(&nodes[0], &set_all).await, reply("+OK\r\n"));
        for number in 0..10 {
            assert_eq!(call(&nodes[number % 3], &["SET", "n", &number.to_string()]).await, reply("+OK\r\n"));
            for node in &nodes {
                let Response::Reply(values) = call(node, &get_all).await else { panic!("no values") };
                assert!(values.starts_with(format!("*10001\r\n$1\r\n{number}\r\n").as_bytes()), "round {number}");
            }
        }
        assert_eq!(call(&nodes[0], &["SET", "long", &long]).await, reply("+OK\r\n"));
        for node in &nodes {
            assert!(call(node, &["GET", "long"]).await == reply(&format!("${}\r\n{long}\r\n", long.len())));
            let Response::Reply(found) = call(node, &["KEYS", "key:*"]).await else { panic!("no keys") };
            assert!(found.starts_with(b"*10000\r\n$9\r\nkey:00000\r\n") && found.ends_with(b"$9\r\nkey:09999\r\n"));
        }
    });
}

#[test]
fn a_session_works_on_every_node_but_only_for_its_own_client() {
    let cluster = with_one_key(3);
    let owner = cluster.client_context().credentials;
    let writer = enrol(&cluster, 1, "writer", "ana");
    let reader = enrol(&cluster, 1, "reader", "rita");
    cluster.settled();
    let request = |n, sender, body| try_request(&cluster, n, sender, body).expect("the node responds");
    let open = || RequestBody::Update(UpdateRequest::SessionOpen);
    let Response::SessionOpened { session } = request(1, &owner, open()) else { panic!("no session") };
    let increment = |sequence, acked_below| command(&["INCR", "n"], Some(RequestId { session, sequence, acked_below }));
    assert_eq!(request(1, &owner, increment(0, 0)), reply(":1\r\n"));
    for n in cluster.all() {
        for foreign in [increment(0, 0), increment(1, 0), increment(900, 900)] {
            assert_eq!(request(n, &writer, foreign), Response::SessionExpired, "through n{n}");
        }
        assert_eq!(request(n, &writer, RequestBody::Update(UpdateRequest::SessionClose { session })), Response::Done);
        let refused = request(n, &reader, open());
        assert!(matches!(&refused, Response::Forbidden(why) if why.contains("takes a writer")), "{refused:?}");
        assert_eq!(request(n, &owner, increment(0, 0)), reply(":1\r\n"), "its own client, through n{n}");
    }
    assert_eq!(request(2, &owner, increment(1, 0)), reply(":2\r\n"));
    cluster.settled();
}

#[test]
fn a_transaction_depends_on_what_was_watched_whichever_node_writes_it() {
    let cluster = with_one_key(3);
    as_admin(&cluster, async |client| {
        let nodes = connect_to_all(&cluster).await;
        let sale =
            || client.transaction().command(["DECR", "stock"]).command(["INCR", "sold"]).command(["GET", "stock"]);
        client.set("stock", "1").await.expect("the write succeeds");
        let watch = client.watch(["stock"]).await.expect("the key can be watched");
        assert_eq!(call(&nodes[1], &["SET", "other", "1"]).await, reply("+OK\r\n"));
        let replies = sale().if_unchanged(watch).await.expect("nobody has written the key");
        assert_eq!((replies[0].as_integer(), replies[1].as_integer()), (Some(0), Some(1)));
        assert_eq!(replies[2].as_bytes(), Some(&b"0"[..]));

        let watch = client.watch(["stock"]).await.expect("the key can be watched");
        assert_eq!(call(&nodes[2], &["SET", "stock", "5"]).await, reply("+OK\r\n"));
        assert_eq!(sale().if_unchanged(watch).await, Err(ClientError::WatchFailed));
        let wrong = client.transaction().command(["SET", "stock", "9"]).command(["INCR", "stock", "too", "many"]).await;
        assert!(matches!(&wrong, Err(ClientError::Rejected(text)) if text.contains("command 2 of")), "{wrong:?}");
        assert_eq!(client.get("stock").await.expect("the read succeeds").as_deref(), Some(&b"5"[..]));
    });
    cluster.settled();
}
