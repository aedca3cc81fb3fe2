//! Runs the client against fake nodes: retries, leader hints and unresponsive nodes.

use std::time::Duration;

use crate::fake_nodes::{Behaviour, FakeCluster};
use outboard_client::ClientError;
use outboard_wire::client::Response;

#[tokio::test]
async fn a_command_is_answered() {
    let cluster = FakeCluster::new();
    let node = cluster.node(1, vec![Behaviour::Reply(":7\r\n")]).await;
    let reply = cluster.client(&[&node]).command(["INCR", "n"]).await.expect("an answer");
    assert_eq!(reply.as_integer(), Some(7));
}

#[tokio::test]
async fn a_request_that_was_not_executed_is_retried_on_another_node() {
    let cluster = FakeCluster::new();
    let first = cluster.node(1, vec![Behaviour::Respond(Response::NotDone("no leader".into()))]).await;
    let second = cluster.node(2, vec![Behaviour::Reply("+OK\r\n")]).await;
    let client = cluster.plain_client(&[&first, &second]);
    assert!(client.command(["SET", "k", "v"]).await.expect("an answer").is_ok());
    assert_eq!((first.received().len(), second.received().len()), (1, 1));
}

#[tokio::test]
async fn a_write_without_a_request_id_is_not_retried_after_the_connection_is_lost() {
    let cluster = FakeCluster::new();
    let first = cluster.node(1, vec![Behaviour::Hang]).await;
    let second = cluster.node(2, vec![Behaviour::Reply("+OK\r\n")]).await;
    let client = cluster.plain_client(&[&first, &second]);
    let error = client.command(["INCR", "n"]).await.expect_err("the outcome is unknown");
    assert!(matches!(error, ClientError::Unknown(_)), "{error:?}");
    assert!(second.received().is_empty());
    // The client itself stays usable and continues with the other node.
    assert!(client.command(["SET", "k", "v"]).await.expect("an answer").is_ok());
}

#[tokio::test]
async fn an_idempotent_command_is_retried_after_a_lost_connection_and_after_a_timeout() {
    let cluster = FakeCluster::new();
    for gone in [Behaviour::Hang, Behaviour::NoReply] {
        let first = cluster.node(1, vec![gone]).await;
        let second = cluster.node(2, vec![Behaviour::Reply("$1\r\nv\r\n")]).await;
        let client = cluster.client(&[&first, &second]);
        let reply = client.command(["GET", "k"]).idempotent(true).await.expect("an answer");
        assert_eq!(reply.as_bytes(), Some(&b"v"[..]));
        // If the second node stalls, the client tries the first one again.
        assert!(first.received().starts_with(&["GET".to_owned()]));
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_write_without_a_request_id_is_not_retried_after_a_timeout_and_the_next_one_uses_another_node() {
    let cluster = FakeCluster::new();
    let first = cluster.node(1, vec![Behaviour::NoReply]).await;
    let second = cluster.node(2, vec![Behaviour::Reply(":1\r\n")]).await;
    let client = cluster.plain_client(&[&first, &second]);
    let write = client.command(["INCR", "n"]).timeout(Duration::from_secs(3)).await;
    assert!(matches!(write, Err(ClientError::Unknown(_))), "{write:?}");
    assert!(second.received().is_empty());
    client.command(["INCR", "n"]).await.expect("an answer");
    assert_eq!((first.received().len(), second.received().len()), (1, 1));
}

#[tokio::test]
async fn a_read_that_needs_longer_than_one_attempt_gets_the_time_that_its_caller_allows() {
    let cluster = FakeCluster::new();
    let node = cluster.node(1, vec![Behaviour::TooSlow, Behaviour::Reply("$1\r\nv\r\n")]).await;
    let reply = cluster.client(&[&node]).command(["GET", "k"]).await.expect("an answer");
    assert_eq!(reply.as_bytes(), Some(&b"v"[..]));
}

#[tokio::test]
async fn a_hint_is_followed() {
    let cluster = FakeCluster::new();
    let leader = cluster.node(2, vec![Behaviour::Reply(":2\r\n")]).await;
    let follower = cluster.node(1, vec![Behaviour::Hint(leader.address, ":1\r\n")]).await;
    let client = cluster.plain_client(&[&follower]);
    client.command(["INCR", "n"]).await.expect("an answer");
    // The client connects to the leader in the background while the follower still answers.
    while leader.received().is_empty() {
        client.command(["INCR", "n"]).await.expect("an answer");
    }
    let before = follower.received().len();
    client.command(["INCR", "n"]).await.expect("an answer");
    assert_eq!(follower.received().len(), before);
}

#[tokio::test]
async fn many_tasks_share_one_connection() {
    let cluster = FakeCluster::new();
    let node = cluster.node(1, vec![Behaviour::Reply("+OK\r\n")]).await;
    let client = cluster.plain_client(&[&node]);
    let mut calls = tokio::task::JoinSet::new();
    for number in 0..256 {
        let client = client.clone();
        calls.spawn(async move { client.command(["SET", &number.to_string(), "v"]).await.map(|reply| reply.is_ok()) });
    }
    while let Some(call) = calls.join_next().await {
        assert_eq!(call.expect("no panic"), Ok(true));
    }
    assert_eq!(node.received().len(), 256);
}

#[tokio::test]
async fn a_node_of_another_cluster_causes_an_authentication_error() {
    let cluster = FakeCluster::new();
    let other = FakeCluster::new();
    let node = cluster.node(1, vec![Behaviour::Reply("+OK\r\n")]).await;
    let error = other.client(&[&node]).command(["GET", "k"]).await.expect_err("another cluster");
    assert!(matches!(error, ClientError::Auth(_)), "{error:?}");
    assert!(node.received().is_empty());
}

/// The report of one node is enough, because every node learns of a revocation sooner or later.
#[tokio::test]
async fn a_revocation_leaves_the_pending_write_unknown_and_makes_later_requests_fail_at_once() {
    let cluster = FakeCluster::new();
    let (away, _socket) = cluster.unreachable_node();
    let node = cluster.node(1, vec![Behaviour::Reply("+OK\r\n"), Behaviour::Revoke]).await;
    let client = cluster.client(&[&node, &away]);
    assert!(client.command(["SET", "k", "v"]).await.expect("an answer").is_ok());
    let error = client.command(["SET", "k", "w"]).await.expect_err("the client was disconnected");
    assert!(matches!(&error, ClientError::Unknown(why) if why.contains("revoked")), "{error:?}");
    let error = client.command(["SET", "k", "x"]).await.expect_err("revoked");
    assert!(matches!(&error, ClientError::Auth(why) if why.contains("revoked")), "{error:?}");
    assert_eq!(node.received(), ["SET", "SET"]);
}

#[tokio::test]
async fn a_disconnection_confirms_that_the_client_revoked_itself_but_not_that_it_revoked_another() {
    for (whom, done) in [("test", true), ("somebody", false)] {
        let cluster = FakeCluster::new();
        let node = cluster.node(1, vec![Behaviour::Revoke]).await;
        let answer = cluster.client(&[&node]).revoke_client(whom).await;
        assert!(
            if done { answer == Ok(()) } else { matches!(answer, Err(ClientError::Auth(_))) },
            "{whom}: {answer:?}"
        );
        assert_eq!(node.received(), ["ACCESS"]);
    }
}

#[tokio::test]
async fn each_kind_of_failure_is_returned_as_its_own_error() {
    let cluster = FakeCluster::new();
    let decisions = vec![
        Behaviour::Respond(Response::Rejected("ERR no".into())),
        Behaviour::Respond(Response::Failed("trap".into())),
        Behaviour::Respond(Response::Invalid("too long".into())),
        Behaviour::Reply("nonsense"),
    ];
    let node = cluster.node(1, decisions).await;
    let client = cluster.client(&[&node]);
    assert_eq!(client.command(["X"]).await, Err(ClientError::Rejected("ERR no".into())));
    assert_eq!(client.command(["X"]).await, Err(ClientError::Failed("trap".into())));
    assert_eq!(client.command(["X"]).await, Err(ClientError::Invalid("too long".into())));
    assert!(matches!(client.command(["X"]).await, Err(ClientError::Protocol(_))));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_command_is_retried_until_its_timeout_however_many_attempts_fail() {
    let cluster = FakeCluster::new();
    let mut answers = vec![Behaviour::Respond(Response::NotDone("no leader".into())); 50];
    answers.push(Behaviour::Reply("+OK\r\n"));
    let node = cluster.node(1, answers).await;
    assert!(cluster.client(&[&node]).command(["GET", "k"]).idempotent(true).await.expect("an answer").is_ok());
    assert_eq!(node.received().len(), 51);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_slow_request_is_not_abandoned_if_there_is_no_other_node() {
    let cluster = FakeCluster::new();
    let node = cluster.node(1, vec![Behaviour::LateReply(":1\r\n")]).await;
    assert_eq!(cluster.client(&[&node]).incr("n").await, Ok(1));
    assert_eq!(node.received().len(), 1);
}
