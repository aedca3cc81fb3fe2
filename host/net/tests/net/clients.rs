//! Client requests: concurrency, limits, and what happens when a connection ends.

use std::collections::BTreeMap;

use bytes::Bytes;
use outboard_identity::Principal;
use outboard_net::{ClientConnection, Limits, NetError, REQUEST_FRAME_BYTES_MAX, RequestError};
use outboard_raft::NodeId;
use tokio::task::JoinSet;

use crate::harness::{EchoNode, Node, Request, authority, socket, soon, until};

#[tokio::test]
async fn many_requests_at_once_each_get_their_own_answer_in_any_order() {
    let echo = EchoNode::start().await;
    let client = echo.client().await;
    let mut asking = JoinSet::new();
    for at in 0u32..20_000 {
        let client = client.clone();
        let body =
            Bytes::from(vec![at as u8; (at % 700) as usize].into_iter().chain(at.to_le_bytes()).collect::<Vec<_>>());
        asking.spawn(async move { assert_eq!(client.request(body.clone()).await.expect("an answer"), body) });
    }
    soon(asking.join_all()).await;
    until(|| echo.net.counters().responses == 20_000).await;
    assert_eq!(echo.net.counters().requests, 20_000);
}

#[tokio::test]
#[ignore = "slow"]
async fn the_largest_request_and_response_pass_and_a_larger_one_is_refused_at_once() {
    let echo = EchoNode::start_with(Limits { client_memory_bytes_max: 1 << 30, ..Limits::default() }).await;
    let client = echo.client().await;
    let largest = Bytes::from(vec![5; REQUEST_FRAME_BYTES_MAX - 8]);
    assert!(soon(client.request(largest.clone())).await.expect("an answer") == largest);
    let larger = Bytes::from(vec![5; REQUEST_FRAME_BYTES_MAX - 7]);
    assert!(matches!(soon(client.request(larger)).await, Err(RequestError::TooLarge { .. })));
    assert_eq!(soon(client.request(Bytes::new())).await.expect("an answer"), Bytes::new());
}

#[tokio::test]
async fn a_pending_request_does_not_delay_others_and_fails_when_the_node_closes() {
    let authority = authority();
    let mut node = Node::start(&authority, 1, socket(), &BTreeMap::new()).await;
    let client = connect(&node, &authority.issue_client("ana").expect("a certificate")).await;
    let first = client.clone();
    let second = client.clone();
    let first = tokio::spawn(async move { first.request(Bytes::from_static(b"first")).await });
    let held = node.request().await;
    assert_eq!(held.from.principal, Principal::Client { name: "ana".to_string() });
    let second = tokio::spawn(async move { second.request(Bytes::from_static(b"second")).await });
    node.request().await.responder.send(Bytes::from_static(b"done"));
    assert_eq!(soon(second).await.expect("no panic").expect("an answer"), "done");

    node.net.close().await;
    let lost = soon(first).await.expect("no panic");
    assert!(matches!(&lost, Err(RequestError::Lost(why)) if why.contains("stopping")), "{lost:?}");
    assert!(client.is_closed());
    assert!(matches!(soon(client.request(Bytes::new())).await, Err(RequestError::NotSent(_))));
    drop(held);
}

#[tokio::test]
async fn responses_that_are_queued_go_out_before_a_close() {
    let authority = authority();
    let mut node = Node::start(&authority, 1, socket(), &BTreeMap::new()).await;
    let client = connect(&node, &authority.issue_client("ana").expect("a certificate")).await;
    let asking = tokio::spawn(async move { client.request(Bytes::from_static(b"last words")).await });
    let Request { body, responder, .. } = node.request().await;
    responder.send(body);
    node.net.close().await;
    assert_eq!(soon(asking).await.expect("no panic").expect("an answer"), "last words");
}

#[tokio::test]
async fn a_node_may_act_as_a_client_and_is_known_as_a_node() {
    let authority = authority();
    let mut node = Node::start(&authority, 1, socket(), &BTreeMap::new()).await;
    let client = connect(&node, &authority.issue_node(NodeId(2)).expect("a certificate")).await;
    assert_eq!(client.node(), &Principal::Node(NodeId(1)));
    let asking = tokio::spawn(async move { client.request(Bytes::from_static(b"x")).await });
    let Request { from, responder, .. } = node.request().await;
    assert_eq!(from.principal, Principal::Node(NodeId(2)));
    responder.send(Bytes::new());
    soon(asking).await.expect("no panic").expect("an answer");
}

#[tokio::test]
#[ignore = "slow"]
async fn an_unused_address_and_a_rejected_certificate_cause_different_errors() {
    let authority = authority();
    let silent = socket();
    let address = silent.local_addr().expect("it is bound");
    let good = authority.issue_client("ana").expect("a certificate");
    assert!(matches!(soon(ClientConnection::connect(address, &good)).await, Err(NetError::NoAnswer { .. })));
    let node = Node::start(&authority, 1, socket(), &BTreeMap::new()).await;
    let foreign = crate::harness::authority().issue_client("ana").expect("a certificate");
    let refused = soon(ClientConnection::connect(node.net.local_addr(), &foreign)).await;
    assert!(matches!(refused, Err(NetError::Refused { .. })), "{refused:?}");
}

#[tokio::test]
async fn a_request_that_is_given_up_leaves_room_for_others() {
    let authority = authority();
    let mut node = Node::start(&authority, 1, socket(), &BTreeMap::new()).await;
    let client = connect(&node, &authority.issue_client("ana").expect("a certificate")).await;
    for _ in 0..3 {
        // The client gives up when the request has arrived.
        tokio::select! {
            answer = client.request(Bytes::from_static(b"given up")) => panic!("nobody answered: {answer:?}"),
            _ = node.request() => {}
        }
    }
    let asking = tokio::spawn(async move { client.request(Bytes::from_static(b"wanted")).await });
    let Request { body, responder, .. } = node.request().await;
    responder.send(body);
    assert_eq!(soon(asking).await.expect("no panic").expect("an answer"), "wanted");
}

async fn connect(node: &Node, credentials: &outboard_identity::Credentials) -> ClientConnection {
    soon(ClientConnection::connect(node.net.local_addr(), credentials)).await.expect("the node accepts a valid client")
}
