//! The gateway, through which the listeners of a node send requests without a network connection.

use super::harness::{TestCluster, command};
use bytes::Bytes;
use outboard_node::{Gateway, GatewayRequest};
use outboard_wire::client::{CommandRequest, Consistency, RequestBody, Response};
use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// Sends all commands at once. The responses arrive in any order.
fn ask(gateway: &Gateway, commands: &[&[&str]]) -> UnboundedReceiver<Response> {
    let (answers, answered) = unbounded_channel();
    let asks = commands.iter().map(|words| {
        let body = command(words);
        let answers = answers.clone();
        let reply = Box::new(move |response| answers.send(response).unwrap_or_default());
        GatewayRequest { body, timeout_ms: 60_000, client: Weak::new(), reply }
    });
    gateway.submit(asks.collect());
    answered
}

/// The numbers in the responses to `INCR` commands.
async fn numbers(mut answered: UnboundedReceiver<Response>) -> Vec<i64> {
    let mut numbers = Vec::new();
    while let Some(response) = answered.recv().await {
        let Response::Reply(bytes) = &response else { panic!("no number: {response:?}") };
        let text = std::str::from_utf8(&bytes[1..bytes.len() - 2]).expect("a number");
        numbers.push(text.parse().expect("a number"));
    }
    numbers
}

#[tokio::test]
#[ignore = "slow"]
async fn d6_writes_through_the_gateway_are_applied_once_although_the_leader_fails() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let leader = cluster.leader().await;
    let follower = cluster.running().into_iter().find(|number| *number != leader).expect("two others");
    let gateway = cluster.node(follower).gateway();
    let mut all = Vec::new();
    // The first requests open the node's session. All later ones have request IDs.
    for _ in 0..20 {
        all.extend(numbers(ask(&gateway, &[&["INCR", "n"]])).await);
    }
    let answered = ask(&gateway, &[&["INCR", "n"][..]; 300]);
    cluster.kill(leader);
    all.extend(numbers(answered).await);
    assert_eq!(all.len(), 320);
    assert_eq!(all.iter().copied().collect::<BTreeSet<i64>>(), (1..=320).collect(), "each was counted once");
    cluster.restart(leader).await;
    cluster.assert_equal_states().await;
}

#[tokio::test]
async fn r8_reads_that_were_passed_on_to_a_leader_that_dies_are_answered_by_the_next_one() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let leader = cluster.leader().await;
    let follower = cluster.running().into_iter().find(|number| *number != leader).expect("two others");
    let gateway = cluster.node(follower).gateway();
    assert_eq!(numbers(ask(&gateway, &[&["INCR", "n"]])).await, [1]);
    let answered = ask(&gateway, &[&["STRLEN", "n"][..]; 300]);
    cluster.kill(leader);
    assert_eq!(numbers(answered).await, [1; 300]);
}

#[tokio::test]
async fn a_gateway_describes_the_engine_and_the_node_and_rejects_too_many_pending_requests() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let leader = cluster.leader().await;
    let gateway = cluster.node(leader).gateway();
    assert_eq!(numbers(ask(&gateway, &[&["INCR", "n"]])).await, [1]);
    let manifest = gateway.manifest().expect("an engine runs");
    assert!(manifest.name == "kv" && manifest.commands.iter().any(|command| command.name == "INCR" && command.writes));
    let began = std::time::Instant::now();
    let figures = loop {
        let figures = gateway.summary();
        if figures.role == "leader" && figures.applied > 1 {
            break figures;
        }
        assert!(began.elapsed() < crate::harness::TEST_TIMEOUT, "the summary stays out of date");
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    assert_eq!((figures.node, figures.voters), (leader, 3));
    assert_eq!(figures.leader.map(|hint| hint.node), Some(leader));
    assert_eq!(figures.engine.map(|engine| engine.name), Some("kv".into()));
    let mut refused = ask(&gateway, &vec![&["INCR", "n"][..]; 200_000]);
    assert_eq!(refused.recv().await, Some(Response::Overloaded));
    cluster.kill(leader);
    assert!(matches!(ask(&gateway, &[&["INCR", "n"]]).recv().await, Some(Response::NotDone(_))), "it has ended");
}

#[tokio::test]
async fn a_listener_that_blocks_its_thread_does_not_delay_the_node_and_ends_with_it() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let leader = cluster.leader().await;
    let (told, mut tells) = unbounded_channel();
    let (go_on, wait) = std::sync::mpsc::channel::<()>();
    let listener = || async move {
        told.send(std::thread::current().name().map(str::to_owned)).expect("the test waits");
        // This simulates an overloaded listener, which blocks for as long as the test wants.
        wait.recv().expect("the test says when");
        told.send(None).expect("the test waits");
        std::future::pending().await
    };
    cluster.node(leader).spawn("slow", listener).expect("a runtime");
    assert_eq!(tells.recv().await, Some(Some(format!("n{leader}-slow"))));
    // The listener is blocked now, and the node's event loop handles the write.
    assert_eq!(numbers(ask(&cluster.node(leader).gateway(), &[&["INCR", "n"]])).await, [1]);
    go_on.send(()).expect("it waits");
    assert_eq!(tells.recv().await, Some(None));
    cluster.kill(leader);
    assert_eq!(tells.recv().await, None, "it ended with its node");
}

#[tokio::test]
async fn a_leader_whose_listener_panics_halts_and_the_others_go_on() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    let leader = cluster.leader().await;
    assert_eq!(numbers(ask(&cluster.node(leader).gateway(), &[&["INCR", "n"]])).await, [1]);
    cluster.node(leader).spawn("faulty", || async { panic!("a fault") }).expect("a runtime");
    let halt = cluster.until_ended(leader).await;
    assert!(halt.reason.starts_with("the faulty listener panicked"), "{halt}");
    let leader = cluster.leader().await;
    assert_eq!(numbers(ask(&cluster.node(leader).gateway(), &[&["INCR", "n"]])).await, [2]);
}

#[tokio::test]
async fn a_node_ends_if_a_thread_that_reads_or_writes_panics() {
    for words in [["GET", "k"], ["INCR", "k"]] {
        let mut cluster = TestCluster::start(1, outboard_embedded::KV).await;
        let leader = cluster.leader().await;
        assert_eq!(numbers(ask(&cluster.node(leader).gateway(), &[&["INCR", "k"]])).await, [1]);
        let body = command(&words);
        // The worker that has run the command calls this.
        let reply = Box::new(|_| panic!("a fault"));
        let request = GatewayRequest { body, timeout_ms: 60_000, client: Weak::new(), reply };
        cluster.node(leader).gateway().submit(vec![request]);
        let halt = cluster.until_ended(leader).await;
        assert!(halt.reason.contains("thread panicked"), "{halt}");
    }
}

/// A large request is the only one of its turn, so while many of them wait the event loop always
/// has something to do.
#[tokio::test]
async fn the_network_keeps_running_while_many_large_requests_wait() {
    let mut cluster = TestCluster::start(1, outboard_embedded::KV).await;
    let leader = cluster.leader().await;
    let (answers, mut answered) = unbounded_channel();
    let large = Bytes::from(vec![b'x'; 300 << 10]);
    let asks = (0..20_000).map(|_| {
        let arguments = vec![Bytes::from_static(b"NOSUCH"), large.clone()];
        let body = RequestBody::Command(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
        let answers = answers.clone();
        let reply = Box::new(move |response| answers.send(response).unwrap_or_default());
        GatewayRequest { body, timeout_ms: 60_000, client: Weak::new(), reply }
    });
    cluster.node(leader).gateway().submit(asks.collect());
    drop(answers);
    // This task stands for those of the network: it runs on the same thread.
    let mut turns = 0;
    let mut count = 0;
    while count < 20_000 {
        tokio::task::yield_now().await;
        turns += 1;
        while let Ok(response) = answered.try_recv() {
            assert!(matches!(response, Response::Rejected(_)), "{response:?}");
            count += 1;
        }
    }
    assert!(turns > 10, "other tasks ran only {turns} times");
}
