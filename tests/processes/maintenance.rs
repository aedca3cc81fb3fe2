//! Planned changes while a node is not ready, and the order in which a node stops. A hung file keeps
//! a node at the step that a test is about. The simulator checks the pauses
//! (`tests/sim/src/maintenance.rs`), and `redis/queue_maintenance.rs` runs real queues.
#![cfg(target_os = "linux")]

use crate::monitoring::get;
use crate::sick_disks::{LOG_FILES, TABLE_FILES, await_fault, start};
use outboard_sandbox::Digest;
use outboard_tests::{Cluster, Redis, Reply, SickDisks, Sickness, command, wait_for};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};

/// Keeps a node from getting an engine ready, until its disk is cured.
fn withhold(disks: &SickDisks, n: usize, engine: &[u8]) {
    disks.sicken(n, Sickness::Hung, "w", &format!("/engines/{}", Digest::of(engine)));
}

/// Starts three voters that n1 leads, and the learner n4, which has the log but not the engine.
fn with_slow_learner() -> (Cluster, SickDisks) {
    let (cluster, disks, _) = start(3);
    let mut cluster = cluster.with_engine("kv-basic");
    let new = cluster.add_learner();
    cluster.set_environment(new, disks.environment(new));
    outboard_test_engines::add_compiled(cluster.dir(new), outboard_embedded::KV);
    withhold(&disks, new, outboard_embedded::KV);
    cluster.start_node(new);
    wait_for("the log on n4", || {
        cluster
            .try_status()
            .filter(|status| status.0["nodes"][3]["status"]["log_last"].as_u64() >= Some(status.commit()))
    });
    (cluster, disks)
}

/// Checks that n1 keeps leading, and that writes succeed.
fn assert_undisturbed(cluster: &Cluster) {
    let mut client = cluster.redis_client(2);
    for count in 1..=200 {
        assert_eq!(client.call(["INCR", "undisturbed"]), Reply::Integer(count));
    }
    assert_eq!(cluster.leader(), 1);
}

#[test]
fn the_leader_is_replaced_with_one_election_once_the_new_node_is_ready() {
    let (mut cluster, disks) = with_slow_learner();
    let (term, commit) = (cluster.status().term(), cluster.status().commit());
    let replace = cluster.spawn(["member", "replace", "n1", "n4"]);
    wait_for("the request", || (cluster.status().commit() > commit).then_some(()));
    assert_undisturbed(&cluster);
    count_until_closed(&cluster, 1, || disks.cure(4));
    replace.finish().ok();
    assert_eq!(cluster.wait_for_end(1), Some(6));
    assert_eq!(cluster.settled().term(), term + 1);
}

#[test]
fn all_voters_can_be_replaced_at_once() {
    let mut cluster = Cluster::start(crate::OUTBOARD, 2);
    let replacements = [1, 2].map(|old| {
        let new = cluster.add_learner();
        cluster.spawn(["member", "replace", &format!("n{old}"), &format!("n{new}")])
    });
    cluster.start_all();
    assert_eq!(replacements.map(|replace| replace.finish().code), [Some(0); 2]);
    assert_eq!([1, 2].map(|old| cluster.wait_for_end(old)), [Some(6); 2]);
    assert_eq!(cluster.settled().nodes().len(), 2);
}

#[test]
fn a_transfer_waits_until_the_named_node_is_ready() {
    let (cluster, disks) = with_slow_learner();
    cluster.run(["member", "promote", "n4"]).ok();
    wait_for("the vote of n4", || cluster.try_status().filter(|status| status.0["nodes"][3]["voter"] == true));
    let term = cluster.status().term();
    wait_for("a refusal with the reason", || {
        let refused = cluster.run(["leader", "transfer", "n4", "--timeout", "1s"]);
        assert_ne!(refused.code, Some(0));
        refused.stderr.contains("no successor of the leader is ready; n4 ").then_some(())
    });
    let transfer = cluster.spawn(["leader", "transfer", "n4"]);
    assert_undisturbed(&cluster);
    disks.cure(4);
    transfer.finish().ok();
    assert_eq!((cluster.leader(), cluster.status().term()), (4, term + 1));
}

/// Sends pipelines of increments until the connection ends. Returns the number of replies.
fn count(address: SocketAddr, key: &str, depth: usize, progress: &AtomicI64) -> i64 {
    let mut client = Redis::connect(address).expect("the node listens");
    while client.send(&command(["INCR", key]).repeat(depth)).is_ok() {
        for _ in 0..depth {
            let Ok(reply) = client.reply() else { return progress.load(Ordering::Relaxed) };
            assert_eq!(reply, Reply::Integer(progress.fetch_add(1, Ordering::Relaxed) + 1));
        }
    }
    progress.load(Ordering::Relaxed)
}

/// Lets node `n` leave under load. Every command must get its result, or never run.
fn count_until_closed(cluster: &Cluster, n: usize, leave: impl FnOnce()) {
    let clients = [1, 2, 7, 50].map(|depth| (format!("n{n}:{depth}"), depth, AtomicI64::new(0)));
    let address = cluster.redis(n);
    std::thread::scope(|scope| {
        let threads =
            clients.each_ref().map(|(key, depth, done)| scope.spawn(move || count(address, key, *depth, done)));
        wait_for("replies", || clients.iter().all(|(.., done)| done.load(Ordering::Relaxed) > 20).then_some(()));
        leave();
        for (thread, (key, ..)) in threads.into_iter().zip(&clients) {
            let replies = thread.join().expect("the client gets no error");
            assert_eq!(cluster.redis_client(3).call(["GET", key]), Reply::bulk(replies.to_string()), "{key}");
        }
    });
}

#[test]
fn a_stopping_node_answers_what_it_has_begun_and_closes_its_port_before_the_last_flush() {
    let (mut cluster, disks, pages) = start(3);
    for n in [2, 1] {
        let [mut idle, mut subscriber] = [n; 2].map(|n| cluster.redis_client(n));
        subscriber.call(["SUBSCRIBE", "news"]);
        count_until_closed(&cluster, n, || {
            disks.sicken(n, Sickness::Hung, "s", TABLE_FILES);
            cluster.ask_to_stop(n);
        });
        assert!(idle.rest().is_empty() && subscriber.rest().is_empty() && Redis::connect(cluster.redis(n)).is_err());
        assert!(get(pages[n - 1], "/readyz").is_none_or(|(code, _)| code == 503));
        // A node that gave up its flush would exit with another code.
        disks.cure(n);
        assert_eq!(cluster.wait_for_end(n), Some(0));
        cluster.start_node(n);
        cluster.settled();
    }
}

#[test]
fn engine_commands_name_the_node_that_they_wait_for_and_honour_their_timeout() {
    let (cluster, disks, _) = start(3);
    let engine = cluster.engine_file("chaos", outboard_test_engines::CHAOS);
    let n1 = cluster.address(1).to_string();
    let run = |line: &[&str], timeout| cluster.run([&["engine"], line, &["-e", &n1, "--timeout", timeout]].concat());
    withhold(&disks, 3, outboard_test_engines::CHAOS);
    for (action, code) in [("push", 0), ("upgrade", 7)] {
        // On a busy machine, the other nodes may be late too.
        let is_named = |stderr: &str| stderr.contains("waiting up to 2.00 s for n3 to compile the engine");
        wait_for("n3 alone", || {
            Some(run(&[action, &engine], "2s")).filter(|it| is_named(&it.stderr) && it.code == Some(code))
        });
    }
    disks.cure(3);
    run(&["upgrade", &engine], "100s").ok();

    disks.sicken(3, Sickness::Hung, "s", LOG_FILES);
    cluster.run(["put", "k", "v"]).ok();
    await_fault(&cluster, 3, "disk_hung", "");
    let rollback = cluster.run(["engine", "rollback", "-e", &cluster.address(3).to_string()]);
    rollback.ok().assert_stderr(["for n3 ", "to catch up"]);
    // Waiting for a node that has withdrawn would outlast the test.
    run(&["upgrade", "kv-basic"], "10m").assert_exit(7).assert_stderr(["n3 (", "does not have the engine ready"]);
}
