//! Operators restart or replace one node after the other. `status` and `/readyz` tell them when the
//! next node may go.

use crate::OUTBOARD;
use crate::monitoring::{get, with_pages};
use outboard_tests::{Cluster, LinkConditions, Redis, Reply, TEST_TIMEOUT, utf8, wait_for};
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The time that the writes take which a follower misses. It is far above the second that `status`
/// waits for a node that has started.
const BACKLOG: Duration = Duration::from_secs(6);

fn write_slowly(client: &mut Redis) {
    let reply = client.call(["EVAL", "for i = 1, 200000 do end return redis.call('incr', 'runs')", "0"]);
    assert!(!reply.is_error(), "{reply:?}");
}

#[test]
fn status_is_degraded_until_a_restarted_follower_has_applied_its_backlog_but_not_under_load() {
    let mut cluster = Cluster::create(OUTBOARD, 3).with_engine("redis").with_redis().started();
    cluster.make_leader(1);
    let mut client = cluster.redis_client(1);

    cluster.kill(3);
    let (began, mut writes) = (Instant::now(), 0);
    while writes < 100 || began.elapsed() < BACKLOG {
        write_slowly(&mut client);
        writes += 1;
    }
    let commit = cluster.status().commit();

    cluster.start_node(3);
    let mut was_named = false;
    let healthy = wait_for("a healthy cluster", || {
        let result = cluster.run(["status", "-o", "json"]);
        was_named |= result.code == Some(10) && result.text().contains("n3  catching up: ");
        (result.code == Some(0)).then(|| result.document())
    });
    assert!(healthy["nodes"][2]["status"]["applied"].as_u64() >= Some(commit), "{healthy}");
    assert!(was_named, "status has never said that n3 catches up");

    let is_over = AtomicBool::new(false);
    let results = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                write_slowly(&mut client);
            }
        });
        let results: Vec<_> = (0..8).map(|_| cluster.run(["status"])).collect();
        is_over.store(true, Ordering::Relaxed);
        results
    });
    for result in results {
        result.ok();
    }
}

#[test]
fn every_node_can_be_wiped_as_soon_as_the_last_replacement_is_ready() {
    let (mut cluster, pages) = with_pages(Cluster::create_with_room(OUTBOARD, 3, 1).with_redis());
    cluster.run(["put", "job", "kept"]).ok();

    // A replacement gets its vote a round trip after it has caught up.
    let slow = LinkConditions { delay: Duration::from_millis(25), ..LinkConditions::default() };
    for (one, other) in [(1, 2), (1, 3), (2, 3)] {
        cluster.proxy().set_both(one, other, slow);
    }

    for n in cluster.all() {
        cluster.kill(n);
        fs::remove_dir_all(cluster.dir(n)).expect("the directory can be removed");
        cluster.run(["member", "replace", &format!("n{n}"), "--out", utf8(cluster.dir(n)), "--timeout", "60s"]).ok();
        cluster.start_node(n);

        // A pause in this loop could hide that round trip.
        let deadline = Instant::now() + TEST_TIMEOUT;
        while get(pages[n - 1], "/readyz").is_none_or(|(code, _)| code != 200) {
            assert!(Instant::now() < deadline, "n{n} does not get ready: {}", cluster.log(n));
        }
        let (_, metrics) = get(pages[n - 1], "/metrics").expect("the node responds");
        assert!(!metrics.contains("outboard_role{role=\"learner\"} 1\n"), "n{n} is ready without a vote");
    }
    assert_eq!(cluster.redis_client(3).call(["GET", "job"]), Reply::bulk("kept"));

    // A node that is to stay a learner does not wait for a vote.
    let learner = cluster.add_learner();
    let page = outboard_tests::free_addresses(1)[0];
    cluster.set_environment(learner, vec![("OUTBOARD_HTTP".into(), page.to_string())]);
    cluster.start_node(learner);
    wait_for("the learner to be ready", || get(page, "/readyz").filter(|(code, _)| *code == 200));
    cluster.run(["status"]).ok();
}
