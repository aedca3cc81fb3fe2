//! Connections without valid certificates, and violations of the protocol. They are rejected and
//! counted, and a valid client is still served.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use outboard_identity::{Credentials, Principal, Validity};
use outboard_net::{ClientConnection, Counters, Limits, Net, NetError, Options, RevocationList, TimeSource};
use outboard_raft::NodeId;
use outboard_raft::SplitMix64;
use tokio::net::UdpSocket;
use tokio::sync::mpsc;

use crate::harness::{EchoNode, LOOPBACK, Node, UntrustedClient, addresses, any_node, authority, socket, soon, until};

const CLIENT: &[u8] = b"outboard-client/1";
const PEER: &[u8] = b"outboard-peer/1";

async fn assert_rejected(echo: &EchoNode, shows: Option<&Credentials>, alpn: &[u8]) {
    UntrustedClient::new(&echo.authority, shows, alpn).is_rejected(echo.address, &any_node(&echo.authority)).await;
}

#[tokio::test]
async fn a_stranger_without_a_certificate_is_refused() {
    let echo = EchoNode::start().await;
    assert_rejected(&echo, None, CLIENT).await;
    until(|| echo.net.counters().refused_certificate == 1).await;
    echo.assert_serving().await;
}

#[tokio::test]
async fn a_certificate_of_another_cluster_is_refused() {
    let echo = EchoNode::start().await;
    let foreign = authority().issue_client("ana").expect("a certificate");
    assert_rejected(&echo, Some(&foreign), CLIENT).await;
    until(|| echo.net.counters().refused_foreign == 1).await;
    echo.assert_serving().await;
}

#[tokio::test]
async fn an_expired_certificate_and_one_of_the_future_are_refused() {
    let echo = EchoNode::start().await;
    let hour = Duration::from_secs(3_600);
    let now = SystemTime::now();
    for (count, (from, until_then)) in [(1, (now - 48 * hour, now - hour)), (2, (now + 24 * hour, now + 48 * hour))] {
        let principal = Principal::Client { name: "ana".to_string() };
        let wrong = echo.authority.issue(principal, Validity { from, until: until_then }).expect("a certificate");
        let refused = soon(ClientConnection::connect(echo.address, &wrong)).await;
        assert!(matches!(&refused, Err(NetError::Refused { what, .. }) if what.contains("expired")), "{refused:?}");
        until(|| echo.net.counters().refused_certificate == count).await;
    }
    echo.assert_serving().await;
}

/// A node whose clock is behind can tell from its own certificate that the time must be later.
#[tokio::test]
async fn a_node_whose_clock_is_behind_accepts_clients_and_one_whose_clock_is_ahead_reports_a_clock_problem() {
    let day = Duration::from_secs(24 * 3_600);
    for (now, lets_in) in [(SystemTime::now() - 300 * day, true), (SystemTime::now() + 300 * day, false)] {
        let authority = authority();
        let credentials = authority.issue_node(NodeId(1)).expect("a certificate");
        let (events, _heard) = mpsc::channel(16);
        let options =
            Options { time: TimeSource::new(move || now), ..Options::new(socket(), credentials, BTreeMap::new()) };
        let net = Net::bind(options, events).await.expect("the network layer starts");
        let client = authority.issue_client("ana").expect("a certificate");
        match soon(ClientConnection::connect(net.local_addr(), &client)).await {
            Ok(_) => assert!(lets_in),
            Err(error) => assert!(!lets_in && error.to_string().contains("check both clocks"), "{error}"),
        }
    }
}

#[tokio::test]
async fn only_nodes_of_the_same_incarnation_of_a_cluster_connect() {
    let authority = authority();
    let sockets = [socket(), socket(), socket()];
    let peers = addresses(&[&sockets[0], &sockets[1], &sockets[2]]);
    let [one, two, three] = sockets;
    let mut old = Node::start_of(&authority, 1, one, &peers, 0).await;
    let mut new = Node::start_of(&authority, 2, two, &peers, 1).await;
    let mut other = Node::start_of(&authority, 3, three, &peers, 1).await;
    new.up(3).await;
    other.up(2).await;
    // Each node rejects connections from the old one, and the old one rejects theirs.
    until(|| new.net.counters().refused_protocol > 0 && other.net.counters().refused_protocol > 0).await;
    until(|| old.net.counters().refused_protocol > 0).await;
    assert_eq!(old.net.counters().peers_connected, 0);
    // While it is still a member, it learns that it is behind. Once it is removed, it learns who goes on without it.
    until(|| old.net.rivals().borrow().is_superseded).await;
    assert!(old.net.rivals().borrow().survivors.is_empty());
    for node in [&new, &other] {
        node.net.set_access(RevocationList { removed_nodes: [NodeId(1)].into(), ..RevocationList::default() });
    }
    until(|| old.net.rivals().borrow().survivors.len() == 2).await;
    assert_eq!(*new.net.rivals().borrow(), Default::default());
    assert!(old.events.try_recv().is_err() && new.events.try_recv().is_err(), "no frame from the other nodes arrives");
}

#[tokio::test]
async fn a_node_learns_that_another_cluster_calls_it_as_a_peer_whatever_its_incarnation() {
    for incarnation in [0, 1] {
        let (own, other) = (authority(), authority());
        let [one, two] = [socket(), socket()];
        let peers = addresses(&[&one, &two]);
        let called = Node::start_of(&own, 1, one, &Default::default(), 0).await;
        let caller = Node::start_of(&other, 2, two, &peers, incarnation).await;
        until(|| called.net.rivals().borrow().caller == Some(other.cluster())).await;
        assert_eq!(*caller.net.rivals().borrow(), Default::default());
    }
}

#[tokio::test]
async fn an_unknown_protocol_is_refused() {
    let echo = EchoNode::start().await;
    let shows = echo.authority.issue_client("ana").expect("a certificate");
    for (count, alpn) in [(1, &b"h3"[..]), (2, b"outboard-peer/2")] {
        assert_rejected(&echo, Some(&shows), alpn).await;
        until(|| echo.net.counters().refused_protocol == count).await;
    }
    echo.assert_serving().await;
}

#[tokio::test]
async fn the_peer_protocol_rejects_clients_and_a_node_with_the_same_id() {
    let echo = EchoNode::start().await;
    let client = echo.authority.issue_client("ana").expect("a certificate");
    let double = echo.authority.issue_node(NodeId(1)).expect("a certificate");
    for (count, shows) in [(1, client), (2, double)] {
        assert_rejected(&echo, Some(&shows), PEER).await;
        until(|| echo.net.counters().refused_role == count).await;
    }
    assert_eq!(echo.net.counters().peers_accepted, 0);
    echo.assert_serving().await;
}

#[tokio::test]
async fn garbage_datagrams_change_nothing() {
    let echo = EchoNode::start().await;
    let client = echo.client().await;
    let garbage = UdpSocket::bind(LOOPBACK).await.expect("a free port");
    let mut random = SplitMix64::new(1);
    for round in 0..2_000u32 {
        let length = (round % 1_400) as usize + 1;
        let mut bytes: Vec<u8> = (0..length).map(|_| random.number() as u8).collect();
        // Every other datagram looks like the start of a handshake, truncated or damaged.
        if round % 2 == 0 {
            bytes[0] = 0xc0 | bytes[0] & 0x0f;
            for (at, byte) in [0, 0, 0, 1, 8].into_iter().enumerate().take(length.saturating_sub(1)) {
                bytes[at + 1] = byte;
            }
        }
        garbage.send_to(&bytes, echo.address).await.expect("loopback accepts it");
    }
    assert_eq!(soon(client.request("alive".into())).await.expect("an answer"), "alive");
    echo.assert_serving().await;
}

#[tokio::test]
async fn malformed_streams_of_clients_cost_their_connection_only() {
    let echo = EchoNode::start().await;
    let shows = echo.authority.issue_client("ana").expect("a certificate");
    let client = UntrustedClient::new(&echo.authority, Some(&shows), CLIENT);
    let oversized = [&[3u8][..], &u32::MAX.to_le_bytes()].concat();
    let without_id = [&[3u8][..], &7u32.to_le_bytes(), b"1234567"].concat();
    let truncated = [&[3u8][..], &100u32.to_le_bytes(), b"12345678 and no more"].concat();
    let cases = [&[77u8][..], &[1], &[2], &oversized, &without_id, &truncated];
    for (count, bytes) in cases.into_iter().enumerate() {
        let connection =
            client.connect(echo.address, &any_node(&echo.authority)).await.expect("the handshake succeeds");
        let (mut send, _receive) = connection.open_bi().await.expect("a stream");
        send.write_all(bytes).await.expect("open");
        send.finish().expect("open");
        soon(connection.closed()).await;
        until(|| echo.net.counters().malformed == count as u64 + 1).await;
    }
    echo.assert_serving().await;
}

#[tokio::test]
async fn malformed_streams_of_peers_cost_their_connection_only() {
    let echo = EchoNode::start().await;
    let shows = echo.authority.issue_node(NodeId(2)).expect("a certificate");
    let client = UntrustedClient::new(&echo.authority, Some(&shows), PEER);
    let oversized = [&[2u8][..], &u32::MAX.to_le_bytes()].concat();
    for (count, bytes) in [&[0u8][..], &[1], &[3], &oversized, &[2, 9, 0]].into_iter().enumerate() {
        let connection =
            client.connect(echo.address, &any_node(&echo.authority)).await.expect("the handshake succeeds");
        let mut send = connection.open_uni().await.expect("a stream");
        send.write_all(bytes).await.expect("open");
        send.finish().expect("open");
        soon(connection.closed()).await;
        until(|| echo.net.counters().malformed == count as u64 + 1).await;
    }
    echo.assert_serving().await;
}

#[tokio::test]
async fn a_good_client_proves_its_address_when_handshakes_are_many() {
    let echo = EchoNode::start_with(Limits { handshakes_unproven_max: 0, ..Limits::default() }).await;
    echo.assert_serving().await;
}

#[tokio::test]
async fn a_node_needs_the_credentials_of_a_node() {
    let authority = authority();
    let client = authority.issue_client("ana").expect("a certificate");
    let (events, _inbox) = mpsc::channel(1);
    let options = Options::new(socket(), client, BTreeMap::new());
    assert!(matches!(Net::bind(options, events).await, Err(NetError::NotANode { .. })));
}

#[tokio::test]
async fn a_port_in_use_is_reported_with_its_address() {
    let authority = authority();
    let node = Node::start(&authority, 1, socket(), &BTreeMap::new()).await;
    let (events, _inbox) = mpsc::channel(1);
    let credentials = authority.issue_node(NodeId(2)).expect("a certificate");
    let taken = node.net.local_addr();
    let bound = Net::bind(Options::new(taken, credentials, BTreeMap::new()), events).await;
    assert!(matches!(bound, Err(NetError::Bind { address, .. }) if address == taken));
    assert_eq!(node.net.counters(), Counters::default());
}

#[tokio::test]
async fn a_chain_of_certificates_is_refused_before_any_of_it_is_verified() {
    let echo = EchoNode::start().await;
    let shows = echo.authority.issue_client("ana").expect("a certificate");
    // This also applies if all certificates are valid, because the authority signs without
    // intermediates.
    let ca = echo.authority.certificate_pem();
    let client = UntrustedClient::with_chain(&echo.authority, Some(&shows), &[ca], CLIENT);
    client.is_rejected(echo.address, &any_node(&echo.authority)).await;
    until(|| echo.net.counters().refused_foreign == 1).await;
    assert_eq!(echo.net.counters().clients_accepted, 0);
    echo.assert_serving().await;
}
