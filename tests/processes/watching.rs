//! Clients that follow the changes of the data.

use crate::OUTBOARD;
use bytes::Bytes;
use outboard_client::{ChangeFilter, ChangeStream, Client, Effect, KeyFilter};
use outboard_tests::{Cluster, resident_kib, runtime, wait_for};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::channel;

/// How often the leader is killed.
const KILLS: usize = 10;

fn user_keys() -> ChangeFilter {
    ChangeFilter { keys: KeyFilter::Prefix("user/".into()), messages: false }
}

#[test]
fn a_watcher_sees_every_change_once_while_leaders_are_killed_and_the_engine_changes() {
    let mut cluster = Cluster::start_with(OUTBOARD, 3, "kv-basic");
    let new_client = || Client::new(&cluster.client_context(), cluster.client_options()).expect("the context is valid");
    let written = Arc::new(AtomicU64::new(0));
    let is_stopped = Arc::new(AtomicBool::new(false));
    let (begin, has_begun) = channel();
    let watching = std::thread::spawn({
        let mut changes = new_client().changes(user_keys(), None);
        move || {
            runtime().block_on(async {
                changes.started().await.expect("a node responds");
                begin.send(()).expect("the test waits for this");
                keys_until_last(changes).await
            })
        }
    });
    has_begun.recv().expect("the watcher begins");
    let writing = std::thread::spawn({
        let client = new_client();
        let written = written.clone();
        let is_stopped = is_stopped.clone();
        move || runtime().block_on(write(&client, &written, &is_stopped))
    });
    let wait_for_more = || {
        let before = written.load(Ordering::Relaxed);
        wait_for("more writes", || (written.load(Ordering::Relaxed) >= before + 50).then_some(()));
    };
    for round in 0..KILLS {
        wait_for_more();
        let leader = cluster.leader();
        cluster.kill(leader);
        wait_for_more();
        cluster.start_node(leader);
        if round % 5 == 1 {
            let engine = if round == 1 { "kv" } else { "kv-basic" };
            cluster.run(["engine", "upgrade", "--trial", "0s", engine]).ok();
        }
    }
    is_stopped.store(true, Ordering::Relaxed);
    writing.join().expect("the writer does not panic");
    let seen = watching.join().expect("the watcher does not panic");
    let expected: Vec<String> = (0..written.load(Ordering::Relaxed)).map(|number| format!("user/{number}")).collect();
    assert!(seen == expected, "{} changes were seen, and {} were made", seen.len(), expected.len());
    cluster.settled();
}

/// Writes `user/0`, `other/0`, `user/1` and so on, and in the end `user/last`.
async fn write(client: &Client, written: &AtomicU64, is_stopped: &AtomicBool) {
    while !is_stopped.load(Ordering::Relaxed) {
        let number = written.load(Ordering::Relaxed);
        for key in [format!("user/{number}"), format!("other/{number}")] {
            client.set(key, "x").await.expect("a write succeeds while a node is down");
        }
        written.store(number + 1, Ordering::Relaxed);
    }
    client.set("user/last", "x").await.expect("the last write succeeds");
}

/// Returns the changed keys before `user/last`, and checks their order in the log.
async fn keys_until_last(mut changes: ChangeStream) -> Vec<Bytes> {
    let mut seen = Vec::new();
    let mut index = 0;
    loop {
        let change = changes.next().await.expect("some node knows all changes");
        assert!(change.index > index, "a change was repeated or came late: {change:?} after {index}");
        index = change.index;
        let Effect::Keys(keys) = change.effect else { panic!("the command names its key") };
        assert_eq!(keys.len(), 1);
        if keys[0] == "user/last" {
            return seen;
        }
        seen.push(keys[0].clone());
    }
}

/// Measures the memory that waiting watchers need on a node.
///
/// ```text
/// cargo test --release -p outboard --test processes -- --ignored --nocapture ten_thousand_watchers
/// ```
#[test]
#[ignore = "a measurement"]
#[allow(clippy::print_stdout, reason = "the measurement shows its result")]
fn ten_thousand_watchers_need_little_memory_and_each_sees_its_key_manually() {
    const WATCHERS: usize = 10_000;
    let cluster = Cluster::start(OUTBOARD, 1);
    let client = || Client::new(&cluster.client_context(), cluster.client_options()).expect("the context is valid");
    runtime().block_on(async {
        // One connection has at most 8,192 requests in flight.
        let watchers = [(); 4].map(|()| client());
        let writer = client();
        writer.set("first", "x").await.expect("the node responds");
        let before = resident_bytes(cluster.pid(1));
        let watch = |number: usize| {
            let keys = KeyFilter::Key(format!("user/{number}").into());
            let mut changes = watchers[number % watchers.len()].changes(ChangeFilter { keys, messages: false }, None);
            tokio::spawn(async move {
                changes.started().await.expect("the node responds");
                changes.next().await.expect("the node knows all changes")
            })
        };
        let watching: Vec<_> = (0..WATCHERS).map(watch).collect();
        tokio::time::sleep(std::time::Duration::from_secs(5)).await;
        let after = resident_bytes(cluster.pid(1));
        for first in (0..WATCHERS).step_by(1_000) {
            let records = (first..first + 1_000).flat_map(|number| [format!("user/{number}"), "x".to_owned()]);
            writer.command(["MSET".to_owned()].into_iter().chain(records)).await.expect("the node responds");
        }
        for (number, watching) in watching.into_iter().enumerate() {
            let change = watching.await.expect("the watcher does not panic");
            assert_eq!(change.effect, Effect::Keys(vec![format!("user/{number}").into()]));
        }
        let each = after.saturating_sub(before) / WATCHERS as u64;
        println!("{WATCHERS} watchers need {each} bytes each");
        assert!(each <= 4_096, "a watcher needs {each} bytes");
    });
}

/// Returns the resident memory of a process, in bytes.
fn resident_bytes(pid: u32) -> u64 {
    resident_kib(pid, "VmRSS") * 1_024
}
