//! The gateway, through which the listeners of a node send requests without a network connection.

use crate::fixture::{call, reply, request, start, take_leader, wait_for, words};
use bytes::Bytes;
use outboard_node::{Halt, Node};
use outboard_test_support::TestFolder;
use outboard_wire::client::Response;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvError, channel};

fn wait_for_halt(node: Node) -> Halt {
    wait_for("the end of the node", || node.has_ended().then_some(()));
    node.stop().expect_err("the node has ended by itself")
}

#[test]
fn a_gateway_describes_the_engine_and_the_node_and_rejects_too_many_pending_requests() {
    let folder = TestFolder::create();
    let (leader, _followers) = start(&folder, 3);
    let gateway = leader.gateway();
    assert_eq!(call(&gateway, "INCR n"), reply(":1\r\n"));
    let manifest = gateway.manifest().expect("an engine runs");
    assert!(manifest.name == "kv" && manifest.commands.iter().any(|command| command.name == "INCR" && command.writes));
    let summary = wait_for("a current summary", || Some(gateway.summary()).filter(|summary| summary.applied > 1));
    assert_eq!((summary.node, summary.voters), (leader.id().0, 3));
    assert_eq!(summary.leader.map(|hint| hint.node), Some(leader.id().0));
    assert_eq!(summary.engine.map(|engine| engine.name), Some("kv".into()));

    let (sender, responses) = channel();
    let increment = words("INCR n");
    let requests = std::iter::repeat_n(sender, 200_000)
        .map(|sender| request(increment.clone(), move |response| sender.send(response).expect("the test waits")));
    gateway.submit(requests.collect());
    assert_eq!(responses.recv(), Ok(Response::Overloaded));
    leader.kill();
    assert!(matches!(call(&gateway, "INCR n"), Response::NotDone(_)), "the node has ended");
}

#[test]
fn a_listener_that_blocks_its_thread_does_not_delay_the_node_and_ends_with_it() {
    let folder = TestFolder::create();
    let (node, _) = start(&folder, 1);
    let (report, reports) = channel();
    let (release, released) = channel();
    let listener = || async move {
        report.send(std::thread::current().name().map(str::to_owned)).expect("the test waits");
        // This simulates an overloaded listener, which blocks for as long as the test wants.
        released.recv().expect("the test releases the listener");
        report.send(None).expect("the test waits");
        std::future::pending().await
    };
    node.spawn("slow", listener).expect("a runtime can be created");
    assert_eq!(reports.recv(), Ok(Some("n1-slow".to_owned())));
    assert_eq!(call(&node.gateway(), "INCR n"), reply(":1\r\n"));
    release.send(()).expect("the listener waits");
    assert_eq!(reports.recv(), Ok(None));
    node.kill();
    assert_eq!(reports.recv(), Err(RecvError), "the listener has ended with its node");
}

#[test]
fn a_leader_whose_listener_panics_halts_and_the_others_go_on() {
    let folder = TestFolder::create();
    let (leader, mut followers) = start(&folder, 3);
    assert_eq!(call(&leader.gateway(), "INCR n"), reply(":1\r\n"));
    leader.spawn("faulty", || async { panic!("a fault") }).expect("a runtime can be created");
    let halt = wait_for_halt(leader);
    assert!(halt.reason.starts_with("the faulty listener panicked"), "{halt}");
    let successor = take_leader(&mut followers);
    assert_eq!(call(&successor.gateway(), "INCR n"), reply(":2\r\n"));
}

#[test]
fn a_node_ends_if_a_thread_that_reads_or_writes_panics() {
    for line in ["GET n", "INCR n"] {
        let folder = TestFolder::create();
        let (node, _) = start(&folder, 1);
        assert_eq!(call(&node.gateway(), "INCR n"), reply(":1\r\n"));
        // The worker that has run the command calls this function.
        node.gateway().submit(vec![request(words(line), |_| panic!("a fault"))]);
        let halt = wait_for_halt(node);
        assert!(halt.reason.contains("thread panicked"), "{halt}");
    }
}

/// A large request is the only one of its turn, so while many of them wait the event loop always
/// has something to do.
#[test]
fn the_network_keeps_running_while_many_large_requests_wait() {
    const REQUESTS: usize = 4_000;
    let folder = TestFolder::create();
    let (node, _) = start(&folder, 1);
    let tasks_run = Arc::new(AtomicUsize::new(0));
    let (sender, responses) = channel();
    let large = Bytes::from(vec![b'x'; 300 << 10]);
    let requests = std::iter::repeat_n((sender, tasks_run), REQUESTS).map(|(sender, tasks_run)| {
        request(vec!["NOSUCH".into(), large.clone()], move |response| {
            sender.send((response, tasks_run.load(Ordering::Relaxed))).expect("the test waits");
            // The event loop rejects the request, so this task shares a thread with the network.
            tokio::spawn(async move { tasks_run.fetch_add(1, Ordering::Relaxed) });
        })
    });
    node.gateway().submit(requests.collect());
    let mut turns = BTreeSet::new();
    for _ in 0..REQUESTS {
        let (response, tasks_run) = responses.recv().expect("every request is answered");
        assert!(matches!(response, Response::Rejected(_)), "{response:?}");
        turns.insert(tasks_run);
    }
    assert!(turns.len() > 10, "other tasks ran only {} times", turns.len());
}
