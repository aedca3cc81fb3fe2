//! Runs writes with request IDs against fake nodes: every attempt carries the same ID, and the
//! client reports the outcome truthfully.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::fake_nodes::{Behaviour, FakeCluster, ReceivedCommand};
use outboard_client::{ClientError, Options};
use outboard_wire::client::{RequestId, Response};

fn id(session: u64, sequence: u64, acked_below: u64) -> Option<RequestId> {
    Some(RequestId { session, sequence, acked_below })
}

fn ids(received: Vec<ReceivedCommand>) -> Vec<Option<RequestId>> {
    received.into_iter().map(|received| received.id).collect()
}

#[tokio::test]
async fn the_first_write_opens_a_session_and_reads_need_none() {
    let cluster = FakeCluster::new();
    let node = cluster.node(1, vec![Behaviour::Reply("_\r\n"), Behaviour::Reply(":1\r\n")]).await;
    let client = cluster.client(&[&node]);
    assert_eq!(client.get("k").await, Ok(None));
    assert_eq!(cluster.opened.load(Ordering::Relaxed), 0);
    assert_eq!((client.incr("n").await, client.incr("n").await), (Ok(1), Ok(1)));
    assert_eq!(cluster.opened.load(Ordering::Relaxed), 1);
    assert_eq!(ids(node.named()), [None, id(1, 0, 0), id(1, 1, 1)]);
    client.close().await;
    assert_eq!(cluster.closed.load(Ordering::Relaxed), 1);
    assert_eq!(client.incr("n").await, Ok(1), "the client opens a new session");
    assert_eq!(cluster.opened.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn a_write_with_an_unknown_outcome_is_retried_with_the_same_request_id() {
    let cluster = FakeCluster::new();
    let unknown = Behaviour::Respond(Response::Unknown("the leader changed".into()));
    for maybe_applied in [Behaviour::Hang, Behaviour::NoReply, unknown] {
        let first = cluster.node(1, vec![maybe_applied]).await;
        let second = cluster.node(2, vec![Behaviour::Reply(":1\r\n")]).await;
        let client = cluster.client(&[&first, &second]);
        assert_eq!(client.incr("n").await, Ok(1));
        let first = first.named();
        let second = second.named();
        assert!(
            !second.is_empty() && first.iter().chain(&second).all(|received| received.id == first[0].id),
            "{first:?}, {second:?}"
        );
    }
}

#[tokio::test]
async fn concurrent_writes_share_sessions_and_have_unique_request_ids() {
    let cluster = FakeCluster::new();
    let node = cluster.node(1, vec![Behaviour::Reply(":1\r\n")]).await;
    let client = cluster.client(&[&node]);
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..3_000 {
        let client = client.clone();
        calls.spawn(async move { client.incr("n").await });
    }
    while let Some(call) = calls.join_next().await {
        assert_eq!(call.expect("no panic"), Ok(1));
    }
    let mut names: Vec<(u64, u64)> =
        ids(node.named()).into_iter().map(|id| id.expect("a name")).map(|id| (id.session, id.sequence)).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), 3_000);
    assert!(cluster.opened.load(Ordering::Relaxed) <= 3, "one session holds 1,024 unanswered writes");
    assert!(ids(node.named()).iter().flatten().all(|id| id.sequence - id.acked_below < 1_024));
}

#[tokio::test]
async fn a_client_that_may_only_read_asks_without_a_session_until_its_role_changes() {
    let cluster = FakeCluster::new();
    cluster.read_only.store(true, Ordering::Relaxed);
    let forbidden = Behaviour::Respond(Response::Forbidden("a reader".into()));
    let unknown = Behaviour::Respond(Response::Unknown("the leader changed".into()));
    let gone = Behaviour::Respond(Response::SessionExpired);
    let reply = Behaviour::Reply("$1\r\nv\r\n");
    let node = cluster.node(1, vec![unknown, reply.clone(), forbidden, gone, reply]).await;
    let client = cluster.client(&[&node]);
    let get = || async { client.command(["GET", "k"]).await.map(|reply| reply.as_bytes().map(<[u8]>::to_vec)) };
    assert_eq!(get().await, Ok(Some(b"v".to_vec())), "a read is retried even if its outcome was unknown");
    assert!(matches!(client.set("k", "v").await, Err(ClientError::Forbidden(_))));
    assert_eq!(cluster.opened.load(Ordering::Relaxed), 1, "the client tried to open a session only once");
    // A node that would execute a write reports that the session does not exist.
    cluster.read_only.store(false, Ordering::Relaxed);
    assert_eq!(get().await, Ok(Some(b"v".to_vec())));
    let read_only = Some(RequestId::READ_ONLY);
    assert_eq!(ids(node.named()), [read_only, read_only, read_only, read_only, id(2, 0, 0)]);
}

#[tokio::test]
async fn an_expired_session_is_replaced_if_no_attempt_can_have_been_applied() {
    let cluster = FakeCluster::new();
    let not_done = Behaviour::Respond(Response::NotDone("no leader".into()));
    let answers = vec![not_done, Behaviour::Respond(Response::SessionExpired), Behaviour::Reply(":1\r\n")];
    let node = cluster.node(1, answers).await;
    assert_eq!(cluster.client(&[&node]).incr("n").await, Ok(1));
    assert_eq!(ids(node.named()), [id(1, 0, 0), id(1, 0, 0), id(2, 0, 0)]);
}

#[tokio::test]
async fn a_session_that_expires_after_an_attempt_that_may_have_succeeded_leaves_the_outcome_unknown() {
    let cluster = FakeCluster::new();
    let unknown = Behaviour::Respond(Response::Unknown("the leader changed".into()));
    let node =
        cluster.node(1, vec![unknown, Behaviour::Respond(Response::SessionExpired), Behaviour::Reply(":7\r\n")]).await;
    let client = cluster.client(&[&node]);
    let error = client.incr("n").await.expect_err("the outcome is unknown");
    assert!(matches!(error, ClientError::Unknown(_)), "{error:?}");
    assert_eq!(client.incr("n").await, Ok(7), "the next write uses a new session");
    assert_eq!(node.named()[2].id, id(2, 0, 0));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_write_that_may_have_been_applied_has_an_unknown_outcome_after_its_timeout() {
    let cluster = FakeCluster::new();
    let unknown = Behaviour::Respond(Response::Unknown("the leader changed".into()));
    let node = cluster.node(1, vec![unknown, Behaviour::Respond(Response::NotDone("no leader".into()))]).await;
    let client = cluster.client_with(&[&node], Options::default());
    let error = client.command(["INCR", "n"]).timeout(Duration::from_secs(3)).await.expect_err("no leader");
    assert!(matches!(error, ClientError::Unknown(_)), "not `Unavailable`, which is safe to retry: {error:?}");
}

#[tokio::test]
async fn a_write_whose_reply_was_evicted_has_an_unknown_outcome() {
    let cluster = FakeCluster::new();
    let node = cluster.node(1, vec![Behaviour::Respond(Response::ReplyEvicted)]).await;
    let error = cluster.client(&[&node]).incr("n").await.expect_err("no reply");
    assert!(matches!(error, ClientError::Unknown(_)), "{error:?}");
}

#[tokio::test]
async fn a_transaction_brings_its_replies_and_says_when_its_watch_is_broken() {
    let cluster = FakeCluster::new();
    let replies = vec![":1\r\n".into(), "$1\r\nv\r\n".into()];
    let answers = vec![Behaviour::Respond(Response::Replies(replies)), Behaviour::Respond(Response::WatchFailed)];
    let node = cluster.node(1, answers).await;
    let client = cluster.client(&[&node]);
    let both = client.transaction().command(["INCR", "n"]).command(["GET", "k"]).await.expect("replies");
    assert_eq!((both[0].as_integer(), both[1].as_bytes()), (Some(1), Some(&b"v"[..])));
    assert_eq!(client.transaction().command(["INCR", "n"]).await, Err(ClientError::WatchFailed));
    assert_eq!(ids(node.named()), [id(1, 0, 0), id(1, 1, 1)]);
}
