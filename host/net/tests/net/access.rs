//! Revoked clients and removed nodes are disconnected at once with the reason, and cannot connect
//! again. Others are not affected.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use outboard_identity::{Authority, Credentials};
use outboard_net::{ClientConnection, Lane, NetError, NetEvent, RejectReason, RequestError, RevocationList};
use outboard_raft::NodeId;

use crate::harness::{EchoNode, Node, addresses, authority, socket, soon, until};

fn revoked(name: &str) -> RevocationList {
    RevocationList { revoked_clients: BTreeSet::from([name.to_string()]), ..RevocationList::default() }
}

fn removed(node: u64) -> RevocationList {
    RevocationList { removed_nodes: BTreeSet::from([NodeId(node)]), ..RevocationList::default() }
}

fn client(authority: &Authority, name: &str) -> Credentials {
    authority.issue_client(name).expect("a certificate")
}

#[tokio::test]
async fn a_revoked_client_is_disconnected_during_a_request_and_gets_the_reason() {
    let authority = authority();
    let mut node = Node::start(&authority, 1, socket(), &BTreeMap::new()).await;
    let address = node.net.local_addr();
    let eve = soon(ClientConnection::connect(address, &client(&authority, "eve"))).await.expect("not revoked yet");
    let ana = soon(ClientConnection::connect(address, &client(&authority, "ana"))).await.expect("a valid client");
    let asking = eve.clone();
    let asking = tokio::spawn(async move { asking.request(Bytes::from_static(b"secrets")).await });
    node.request().await;

    node.net.set_access(revoked("eve"));
    let cut = soon(asking).await.expect("no panic");
    assert!(matches!(&cut, Err(RequestError::Lost(why)) if why == "this certificate was revoked"), "{cut:?}");
    assert_eq!(eve.reject_reason(), Some(RejectReason::Revoked));
    // This applies to every certificate with that name, old or new.
    for _ in 0..2 {
        let again = soon(ClientConnection::connect(address, &client(&authority, "eve"))).await;
        assert!(matches!(again, Err(NetError::Refused { cause: RejectReason::Revoked, .. })), "{again:?}");
    }
    assert_eq!(node.net.counters().refused_revoked, 3);
    assert!(!ana.is_closed());
    // The client can connect again once it is no longer listed.
    node.net.set_access(RevocationList::default());
    soon(ClientConnection::connect(address, &client(&authority, "eve"))).await.expect("accepted again");
}

#[tokio::test]
async fn one_certificate_of_a_client_can_be_revoked() {
    let echo = EchoNode::start().await;
    let lost = client(&echo.authority, "ana");
    let kept = client(&echo.authority, "ana");
    let on_lost = soon(ClientConnection::connect(echo.address, &lost)).await.expect("a valid client");
    let on_kept = soon(ClientConnection::connect(echo.address, &kept)).await.expect("a valid client");
    let access = RevocationList { revoked_serials: BTreeSet::from([lost.serial()]), ..RevocationList::default() };
    echo.net.set_access(access);
    assert_eq!(soon(on_lost.closed()).await, "this certificate was revoked");
    assert_eq!(soon(on_kept.request(Bytes::from_static(b"me"))).await.expect("an answer"), "me");
    assert_eq!(on_kept.reject_reason(), None);
}

#[tokio::test]
async fn a_removed_node_is_disconnected_by_all_others_and_gets_the_reason_from_each() {
    let authority = authority();
    let sockets = [socket(), socket(), socket()];
    let peers = addresses(&[&sockets[0], &sockets[1], &sockets[2]]);
    let [first, second, third] = sockets;
    let mut one = Node::start(&authority, 1, first, &peers).await;
    let mut two = Node::start(&authority, 2, second, &peers).await;
    let mut three = Node::start(&authority, 3, third, &peers).await;
    for node in [&mut one, &mut two, &mut three] {
        for _ in 0..2 {
            while !matches!(node.event().await, NetEvent::PeerUp(_)) {}
        }
    }
    let mut told = three.net.removal_reports();
    assert!(told.borrow().is_empty());
    one.net.set_access(removed(3));
    two.net.set_access(removed(3));
    let expected = BTreeMap::from([(NodeId(1), RejectReason::Removed), (NodeId(2), RejectReason::Removed)]);
    soon(told.wait_for(|told| *told == expected)).await.expect("the network layer is running");
    until(|| !one.net.sender().is_up(NodeId(3)) && !three.net.sender().is_up(NodeId(1))).await;

    // The removed node retries again and again. None of its frames arrive, and the others do not
    // dial it.
    let failed = three.net.counters().dials_failed;
    three.net.sender().send(NodeId(1), Lane::Control, Bytes::from_static(b"vote for me"));
    until(|| three.net.counters().dials_failed >= failed + 2).await;
    assert_eq!(three.net.counters().connections_open, 0);
    one.net.sender().send(NodeId(2), Lane::Control, Bytes::from_static(b"still there?"));
    assert_eq!(two.frames().await, (NodeId(1), vec![Bytes::from_static(b"still there?")]));
    while let Ok(event) = one.events.try_recv() {
        assert!(!matches!(event, NetEvent::Peer { from: NodeId(3), .. }), "a frame from the removed node arrived");
    }
    // It cannot connect as a client either.
    let as_client = authority.issue_node(NodeId(3)).expect("a certificate");
    let refused = soon(ClientConnection::connect(one.net.local_addr(), &as_client)).await;
    assert!(matches!(refused, Err(NetError::Refused { cause: RejectReason::Removed, .. })), "{refused:?}");

    // A peer that accepts the node again withdraws its report.
    one.net.set_access(RevocationList::default());
    soon(told.wait_for(|told| !told.contains_key(&NodeId(1)))).await.expect("the network layer is running");
    one.up(3).await;
}

#[tokio::test]
async fn a_close_with_removed_peers_does_not_wait_for_them() {
    let authority = authority();
    let here = socket();
    let absent = socket();
    let peers = addresses(&[&here, &absent]);
    let node = Node::start(&authority, 1, here, &peers).await;
    node.net.set_access(removed(2));
    until(|| node.net.links().iter().all(|link| link.round_trip.is_none())).await;
    soon(node.net.close()).await;
    assert_eq!(node.net.counters().peers_connected, 0);
}
