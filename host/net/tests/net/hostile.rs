//! Clients with valid certificates that try to harm a node: they do not read, do not complete their
//! requests, or open many connections. Their use of resources is bounded, and other clients are not
//! affected.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use outboard_net::{ClientConnection, Lane, Limits, Net, NetError, NetEvent, Options};
use outboard_raft::NodeId;
use outboard_wire::limits::{REQUESTS_BEFORE_LOOP_MAX, REQUESTS_PER_CONNECTION_MIN};
use quinn::{Connection, RecvStream, SendStream};
use tokio::sync::mpsc;

use crate::harness::{EchoNode, LOOPBACK, Node, UntrustedClient, addresses, any_node, authority, socket, soon, until};

const MIB: usize = 1 << 20;
const REQUESTS: u8 = 3;

/// Many connections of one client that sends arbitrary bytes and never reads.
struct NonReadingClient {
    client: UntrustedClient,
    connections: Vec<(Connection, SendStream, RecvStream)>,
}

impl NonReadingClient {
    fn new(echo: &EchoNode, name: &str) -> NonReadingClient {
        let shows = echo.authority.issue_client(name).expect("a certificate");
        NonReadingClient {
            client: UntrustedClient::new(&echo.authority, Some(&shows), b"outboard-client/1"),
            connections: Vec::new(),
        }
    }

    async fn connect(&mut self, echo: &EchoNode, writes: &[u8]) {
        let connection =
            self.client.connect(echo.address, &any_node(&echo.authority)).await.expect("the handshake succeeds");
        let (mut send, receive) = connection.open_bi().await.expect("a stream");
        send.write_all(&[REQUESTS]).await.expect("open");
        // Sends as much as the node accepts.
        tokio::time::timeout(std::time::Duration::from_millis(200), send.write_all(writes)).await.ok();
        self.connections.push((connection, send, receive));
    }
}

#[tokio::test]
async fn unread_replies_stay_within_the_memory_budget_and_do_not_affect_clients_that_read() {
    let limits = Limits { client_memory_bytes_max: 16 * MIB, ..Limits::default() };
    let echo = EchoNode::start_answering(limits, |_| Bytes::from(vec![1; MIB])).await;
    let mut reader = NonReadingClient::new(&echo, "deaf");
    let asks: Vec<u8> = (0..240).flat_map(|id| request(id, b"")).collect();
    for _ in 0..8 {
        reader.connect(&echo, &asks).await;
        let reads = echo.client_named("ana").await;
        for _ in 0..3 {
            let reply = soon(reads.request(Bytes::new())).await.expect("an answer");
            assert_eq!(reply.len(), MIB);
            let taken = echo.net.counters().client_bytes;
            assert!(taken <= 16 * MIB as u64, "{taken} bytes");
        }
    }
    // Another connection of the same client that does read is served too: the ones that do not read
    // are closed.
    let reads = echo.client_named("deaf").await;
    soon(reads.request(Bytes::new())).await.expect("an answer");
    let closed =
        |connection: &Connection| connection.close_reason().is_some_and(|why| why.to_string().contains("slowly"));
    until(|| reader.connections.iter().any(|(connection, ..)| closed(connection))).await;
    assert!(echo.net.counters().slow_clients > 0);
    drop((reader, reads));
    until(|| echo.net.counters().client_bytes == 0).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_client_on_a_slow_link_gets_its_large_reply_though_others_wait_for_the_memory() {
    let limits = Limits { client_memory_bytes_max: 16 * MIB, ..Limits::default() };
    // The reply is larger than QUIC's windows, so the node keeps all of it until the client has
    // read most.
    let echo = EchoNode::start_answering(limits, |_| Bytes::from(vec![1; 3 * MIB])).await;
    let mut slow = NonReadingClient::new(&echo, "slow");
    slow.connect(&echo, &request(0, b"")).await;
    let (connection, _send, mut receive) = slow.connections.pop().expect("one");
    let mut part = vec![0; 32 << 10];
    // Other connections of the same client never read, and wait for more memory.
    let asks: Vec<u8> = (0..20).flat_map(|id| request(id, b"")).collect();
    let parts = 3 * MIB / part.len();
    for round in 0..parts {
        if round % 10 == 0 && round < parts / 2 {
            slow.connect(&echo, &asks).await;
        }
        soon(receive.read_exact(&mut part)).await.expect("the connection is open");
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    assert!(echo.net.counters().slow_clients > 0, "those that never read are closed meanwhile");
    assert!(connection.close_reason().is_none());
}

#[tokio::test]
async fn if_replies_are_larger_than_expected_the_client_with_the_most_unread_bytes_is_disconnected() {
    let limits = Limits { client_memory_bytes_max: 16 * MIB, ..Limits::default() };
    let (answers, mut held) = mpsc::unbounded_channel();
    let authority = authority();
    let credentials = authority.issue_node(NodeId(1)).expect("a certificate");
    let Node { net, mut events, .. } = Node::start_with(credentials, socket(), &BTreeMap::new(), limits).await;
    tokio::spawn(async move {
        while let Some(event) = events.recv().await {
            let NetEvent::Client { requests, .. } = event else { continue };
            for (request, responder) in requests {
                match &request[..] {
                    b"small" => responder.send(Bytes::new()),
                    _ => answers.send(responder).expect("it is read"),
                }
            }
        }
    });
    let echo = EchoNode { address: net.local_addr(), net: Arc::new(net), authority };
    // After some small replies, the node expects small ones and accepts many requests at once.
    let modest = echo.client_named("greedy").await;
    for _ in 0..200 {
        soon(modest.request(Bytes::from_static(b"small"))).await.expect("an answer");
    }
    let mut reader = NonReadingClient::new(&echo, "greedy");
    let asks: Vec<u8> = (0..REQUESTS_PER_CONNECTION_MIN as u64).flat_map(|id| request(id, b"large")).collect();
    for _ in 0..6 {
        reader.connect(&echo, &asks).await;
    }
    let mut waiting = Vec::new();
    while waiting.len() < 6 * REQUESTS_PER_CONNECTION_MIN {
        waiting.push(soon(held.recv()).await.expect("the requests arrive"));
    }
    let modest_too = echo.client_named("ana").await;
    for responder in waiting {
        responder.send(Bytes::from(vec![1; MIB]));
        until(|| echo.net.counters().client_bytes <= 18 * MIB as u64).await;
    }
    let is_closed = |connection: &Connection| {
        connection.close_reason().is_some_and(|why| why.to_string().contains("unread replies fill this node's memory"))
    };
    until(|| reader.connections.iter().any(|(connection, ..)| is_closed(connection))).await;
    for client in [&modest, &modest_too] {
        soon(client.request(Bytes::from_static(b"small"))).await.expect("the connection is open");
    }
    until(|| echo.net.counters().client_bytes < MIB as u64).await;
}

#[tokio::test]
async fn requests_that_are_never_finished_stay_within_the_budget_and_others_have_room() {
    let echo = EchoNode::start_with(Limits { client_memory_bytes_max: 48 * MIB, ..Limits::default() }).await;
    let mut half = NonReadingClient::new(&echo, "half");
    let begun = [&(8 * MIB as u32).to_le_bytes()[..], &[7; 40_000]].concat();
    for _ in 0..24 {
        half.connect(&echo, &begun).await;
        let taken = echo.net.counters().client_bytes;
        assert!(taken <= 48 * MIB as u64, "{taken} bytes");
        echo.assert_serving().await;
    }
    let large = Bytes::from(vec![3; 8 * MIB]);
    let reply = soon(echo.client_named("ana").await.request(large.clone())).await.expect("an answer");
    assert!(reply == large);
    // Connections that delay others of the same client are closed.
    until(|| echo.net.counters().slow_clients > 0).await;
}

#[tokio::test]
async fn frames_from_peers_arrive_before_most_requests_of_a_client_that_floods_the_node() {
    let authority = authority();
    let (events, mut inbox) = mpsc::channel(2 * REQUESTS_BEFORE_LOOP_MAX);
    let credentials = authority.issue_node(NodeId(1)).expect("a certificate");
    let net = Net::bind(Options::new(LOOPBACK, credentials, BTreeMap::new()), events)
        .await
        .expect("the network layer starts");
    let echo = EchoNode { address: net.local_addr(), net: Arc::new(net), authority };
    // After some small replies, the node expects small ones and accepts many requests at once.
    let modest = echo.client_named("greedy").await;
    let asking = async {
        for _ in 0..200 {
            soon(modest.request(Bytes::new())).await.expect("an answer");
        }
    };
    let answering = async {
        while let Some(event) = inbox.recv().await {
            if let NetEvent::Client { requests, .. } = event {
                requests.into_iter().for_each(|(_, responder)| responder.send(Bytes::new()));
            }
        }
    };
    tokio::select! {
        () = asking => {}
        () = answering => {}
    }
    let mut greedy = NonReadingClient::new(&echo, "greedy");
    let asks: Vec<u8> = (0..REQUESTS_PER_CONNECTION_MIN as u64).flat_map(|id| request(id, b"")).collect();
    for _ in 0..=REQUESTS_BEFORE_LOOP_MAX / REQUESTS_PER_CONNECTION_MIN {
        greedy.connect(&echo, &asks).await;
    }
    let two = socket();
    let peers = BTreeMap::from([(NodeId(1), echo.address)]);
    let mut two = Node::start(&echo.authority, 2, two, &peers).await;
    two.up(1).await;
    two.net.sender().send(NodeId(1), Lane::Control, Bytes::from_static(b"heartbeat"));
    // The node has not handled any event so far. The frame still arrives before most of the
    // client's requests.
    let mut requests_before = 0;
    loop {
        match soon(inbox.recv()).await.expect("the network layer is running") {
            NetEvent::Client { requests, permits, .. } => {
                requests_before += requests.len();
                std::mem::forget((requests, permits));
            }
            NetEvent::Peer { frames, .. } => break assert_eq!(frames, ["heartbeat"]),
            NetEvent::PeerUp(_) | NetEvent::PeerDown(_) | NetEvent::Bulk(_) => {}
        }
    }
    let expected = REQUESTS_BEFORE_LOOP_MAX / 2..=REQUESTS_BEFORE_LOOP_MAX;
    assert!(expected.contains(&requests_before), "{requests_before} requests came first");
}

#[tokio::test]
async fn the_client_with_the_most_connections_gives_way_to_others() {
    let limits = Limits { connections_max: 6, connections_per_client_max: 4, ..Limits::default() };
    let echo = EchoNode::start_with(limits).await;
    let mut eve = Vec::new();
    for _ in 0..5 {
        eve.push(echo.client_named("eve").await);
    }
    let why = soon(eve[0].closed()).await;
    assert!(why.contains("idle for longest"), "{why}");
    let _bob = (echo.client_named("bob").await, echo.client_named("bob").await);
    let ana = echo.client_named("ana").await;
    soon(eve[1].closed()).await;
    let _ana_too = echo.client_named("ana").await;
    soon(eve[2].closed()).await;
    // Every client has two connections now, so none of them loses one for a third.
    let credentials = echo.authority.issue_client("bob").expect("a certificate");
    let third = soon(ClientConnection::connect(echo.address, &credentials)).await;
    assert!(matches!(&third, Err(NetError::Refused { what, .. }) if what.contains("too many")), "{third:?}");
    assert_eq!(echo.net.counters().refused_busy, 1);
    // A peer can connect, however many clients there are.
    let peers = BTreeMap::from([(NodeId(1), echo.address)]);
    let mut peer = Node::start(&echo.authority, 2, socket(), &peers).await;
    peer.up(1).await;
    for client in [&ana, &eve[3], &eve[4]] {
        soon(client.request(Bytes::from_static(b"here"))).await.expect("the connection is open");
    }
    drop(ana);
    soon(async { while ClientConnection::connect(echo.address, &credentials).await.is_err() {} }).await;
}

#[tokio::test]
async fn forwarded_replies_to_a_blocked_node_do_not_displace_log_entries() {
    let authority = authority();
    let one = socket();
    let two = socket();
    let peers = addresses(&[&one, &two]);
    let credentials = authority.issue_node(NodeId(1)).expect("a certificate");
    let limits = Limits { client_memory_bytes_max: 64 * MIB, ..Limits::default() };
    let mut one = Node::start_with(credentials, one, &peers, limits).await;
    let mut two = Node::start(&authority, 2, two, &peers).await;
    one.up(2).await;
    two.up(1).await;
    // From now on, node 2 handles no events.
    let sender = one.net.sender();
    let reply = Bytes::from(vec![2; MIB]);
    let mut sent = 0;
    for _ in 0..300 {
        sent += usize::from(sender.send(NodeId(2), Lane::Forward, reply.clone()));
        tokio::task::yield_now().await;
    }
    assert!((16..200).contains(&sent), "{sent} MiB were taken");
    assert!(one.net.counters().client_bytes <= 33 * MIB as u64);
    assert_eq!(one.net.counters().forward_dropped, 300 - sent as u64);
    assert!(sender.send(NodeId(2), Lane::Append, Bytes::from_static(b"entry")));
    let mut replies = 0;
    let mut has_entry = false;
    while replies < sent || !has_entry {
        let (_, frames) = two.frames().await;
        replies += frames.iter().filter(|frame| frame.len() == MIB).count();
        has_entry |= frames.iter().any(|frame| frame == "entry");
    }
    until(|| one.net.counters().client_bytes == 0).await;
}

/// Encodes a request as it is sent.
fn request(id: u64, body: &[u8]) -> Vec<u8> {
    let mut bytes = (8 + body.len() as u32).to_le_bytes().to_vec();
    bytes.extend_from_slice(&id.to_le_bytes());
    bytes.extend_from_slice(body);
    bytes
}
