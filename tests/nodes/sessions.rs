//! Exactly-once execution in a whole cluster: request IDs, retries, transactions and leader
//! failures.

use super::harness::{TestCluster, command_with};
use super::reply;
use outboard_client::{Client, ClientError};
use outboard_wire::access::{Role, TokenPurpose};
use outboard_wire::client::{Consistency, RequestBody, RequestId, Response, UpdateRequest};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinSet;

const KILLS: usize = 10;
/// Number of concurrent increments.
const TASKS: usize = 8;

/// Increments a counter until it is stopped, and records the replies.
struct Counting {
    stopped: AtomicBool,
    replies: Mutex<Vec<i64>>,
}

impl Counting {
    async fn run(self: Arc<Self>, client: Client) {
        while !self.stopped.load(Ordering::Relaxed) {
            let counted = client.incr("n").await.expect("every increment has an outcome");
            self.replies.lock().expect("no panic").push(counted);
        }
    }

    fn count(&self) -> usize {
        self.replies.lock().expect("no panic").len()
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn d6_increments_through_ten_leader_kills_are_each_counted_exactly_once() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let counting = Arc::new(Counting { stopped: AtomicBool::new(false), replies: Mutex::default() });
    let client = cluster.client();
    let tasks: Vec<_> = (0..TASKS).map(|_| tokio::spawn(counting.clone().run(client.clone()))).collect();
    for _ in 0..KILLS {
        let before = counting.count();
        while counting.count() < before + 20 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let leader = cluster.leader().await;
        cluster.kill(leader);
        cluster.restart(leader).await;
    }
    counting.stopped.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await.expect("no increment failed");
    }
    let replies = counting.replies.lock().expect("no panic").clone();
    let different: BTreeSet<i64> = replies.iter().copied().collect();
    assert_eq!(different.len(), replies.len(), "two increments got the same number");
    let total = i64::try_from(replies.len()).expect("a small number");
    assert_eq!(client.get("n").await.expect("a value").as_deref(), Some(total.to_string().as_bytes()));
    assert_eq!(different.last(), Some(&total));
    cluster.assert_equal_states().await;
}

#[tokio::test]
async fn d6_forwarded_writes_with_request_ids_are_applied_once_although_the_leader_fails() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let leader = cluster.leader().await;
    let follower = cluster.running().into_iter().find(|number| *number != leader).expect("two others");
    let session = cluster.open_session(follower).await;
    let mut asked = JoinSet::new();
    for sequence in 0..200 {
        let id = Some(RequestId { session, sequence, acked_below: 0 });
        asked.spawn(cluster.once(follower, command_with(&["INCR", "n"], Consistency::Linearizable, id)).await);
    }
    let first = asked.join_next().await.expect("an answer").expect("no panic");
    cluster.kill(leader);
    let mut numbers = vec![number(&first)];
    while let Some(answer) = asked.join_next().await {
        numbers.push(number(&answer.expect("no panic")));
    }
    numbers.sort_unstable();
    assert_eq!(numbers, (1..=200).collect::<Vec<i64>>());
    cluster.restart(leader).await;
    cluster.assert_equal_states().await;
}

#[tokio::test]
async fn a_session_works_on_every_node_but_only_for_its_own_client() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let mut join = async |role, name| {
        let token = cluster.token(TokenPurpose::Client(role), 1).await;
        cluster.join_client(1, &token, name).await.expect("let in")
    };
    let writer = join(Role::Writer, "ana").await;
    let reader = join(Role::Reader, "rita").await;
    let session = cluster.open_session(1).await;
    let incr = |sequence, acked_below| {
        let id = Some(RequestId { session, sequence, acked_below });
        command_with(&["INCR", "n"], Consistency::Linearizable, id)
    };
    assert_eq!(cluster.raw(1, incr(0, 0)).await, reply(":1\r\n"));
    for node in 1..=3 {
        for foreign in [incr(0, 0), incr(1, 0), incr(900, 900)] {
            assert_eq!(cluster.ask_as(&writer, node, foreign).await, Ok(Response::SessionExpired), "through n{node}");
        }
        assert_eq!(
            cluster.ask_as(&writer, node, RequestBody::Update(UpdateRequest::SessionClose { session })).await,
            Ok(Response::Done)
        );
        let refused = cluster.ask_as(&reader, node, RequestBody::Update(UpdateRequest::SessionOpen)).await;
        assert!(matches!(&refused, Ok(Response::Forbidden(why)) if why.contains("takes a writer")), "{refused:?}");
        assert_eq!(cluster.raw(node, incr(0, 0)).await, reply(":1\r\n"), "its own client, through n{node}");
    }
    assert_eq!(cluster.raw(2, incr(1, 0)).await, reply(":2\r\n"));
    let client = cluster.client_of(reader);
    let read = client.command(["GET", "n"]).await.expect("a reader needs no session");
    assert_eq!(read.as_bytes(), Some(&b"2"[..]));
    let refused = client.command(["INCR", "n"]).await;
    assert!(matches!(refused, Err(ClientError::Forbidden(_))), "{refused:?}");
    cluster.assert_equal_states().await;
}

/// The number in the response to an `INCR`.
fn number(response: &Response) -> i64 {
    let Response::Reply(bytes) = response else { panic!("no number: {response:?}") };
    String::from_utf8_lossy(&bytes[1..bytes.len() - 2]).parse().expect("a number")
}

#[tokio::test]
#[ignore = "slow"]
async fn a_retry_over_an_upgrade_and_at_another_node_gets_the_first_reply() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV_BASIC).await;
    let session = cluster.open_session(1).await;
    let id = |sequence| RequestId { session, sequence, acked_below: 0 };
    let refused = cluster.ask_once(1, id(0), &["INCR", "n"]).await;
    assert!(matches!(&refused, Response::Rejected(text) if text.contains("unknown command")), "{refused:?}");
    assert_eq!(cluster.ask_once(2, id(1), &["SET", "n", "1"]).await, reply("+OK\r\n"));
    let digest = cluster.push(2, outboard_embedded::KV).await.expect("kv is an engine");
    assert!(matches!(cluster.upgrade(3, &digest).await, Response::Upgraded(_)));
    assert_eq!(cluster.ask_once(3, id(2), &["INCR", "n"]).await, reply(":2\r\n"));
    assert_eq!(cluster.ask_once(2, id(0), &["INCR", "n"]).await, refused, "though kv has an INCR");
    assert_eq!(cluster.ask_once(3, id(1), &["SET", "n", "1"]).await, reply("+OK\r\n"));
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let other = cluster.running()[0];
    assert_eq!(cluster.ask_once(other, id(2), &["INCR", "n"]).await, reply(":2\r\n"));
    assert_eq!(cluster.ask(other, &["GET", "n"]).await, reply("$1\r\n2\r\n"), "each was done once");
    cluster.restart(leader).await;
    cluster.assert_equal_states().await;
}

#[tokio::test]
async fn a_transaction_depends_on_what_was_watched_whichever_node_writes_it() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let client = cluster.client();
    client.set("stock", "1").await.expect("written");
    let watch = client.watch(["stock"]).await.expect("watched");
    assert_eq!(cluster.ask(2, &["SET", "other", "1"]).await, reply("+OK\r\n"));
    let sale = || client.transaction().command(["DECR", "stock"]).command(["INCR", "sold"]).command(["GET", "stock"]);
    let replies = sale().if_unchanged(watch).await.expect("nobody has written it");
    assert_eq!((replies[0].as_integer(), replies[1].as_integer()), (Some(0), Some(1)));
    assert_eq!(replies[2].as_bytes(), Some(&b"0"[..]));
    let watch = client.watch(["stock"]).await.expect("watched");
    assert_eq!(cluster.ask(3, &["SET", "stock", "5"]).await, reply("+OK\r\n"));
    assert_eq!(sale().if_unchanged(watch).await, Err(ClientError::WatchFailed));
    let wrong = client.transaction().command(["SET", "stock", "9"]).command(["INCR", "stock", "too", "many"]).await;
    assert!(matches!(&wrong, Err(ClientError::Rejected(text)) if text.contains("command 2 of")), "{wrong:?}");
    assert_eq!(client.get("stock").await.expect("a value").as_deref(), Some(&b"5"[..]));
    cluster.assert_equal_states().await;
}
