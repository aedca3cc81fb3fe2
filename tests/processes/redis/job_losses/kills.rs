//! The master is killed again and again while jobs are added, taken, retried and scheduled.
//!
//! No job may vanish. But Sidekiq and Celery give up a job that they have received if their next
//! command for it fails, which no server can prevent. The ledger counts those jobs as dropped, and
//! the runs on Redis show the same. Huey's recipe repeats such a command, so Huey may drop none.

use super::ledger::{Jobs, Ledger};
use super::queue::Queue;
use super::sentinel::ReplicatedRedis;
use super::{BULLMQ, CELERY, HUEY, MANY_JOBS, RQ, SIDEKIQ};
use crate::redis::recipes::{Recipe, start_cluster, wait_until_ready};
use outboard_tests::temp_dir;

#[derive(Clone, Copy)]
struct Size {
    jobs: usize,
    kills: usize,
    arguments: &'static [&'static str],
}

/// A job returns after two election timeouts, and with that of other tests, the workers would count as idle before.
const SHORT: Size = Size { jobs: 900, kills: 3, arguments: &["--election-timeout", "3s"] };
const LONG: Size = Size { jobs: MANY_JOBS, kills: 20, arguments: &[] };

/// Adds the jobs in rounds, and calls `fail_over` while the workers are busy with each round.
fn run_rounds(mut queue: Queue, size: Size, mut fail_over: impl FnMut()) -> Ledger {
    let jobs_per_round = size.jobs / size.kills;
    queue.start_workers();

    for _ in 0..size.kills {
        let completed = queue.completed();
        queue.add(jobs_per_round);
        queue.wait_for_completions(completed + jobs_per_round / 3);
        fail_over();
    }
    queue.finish()
}

fn test_kills(library: &Recipe, size: Size) -> Ledger {
    let mut cluster = start_cluster(size.arguments);
    let queue = Queue::start(library, cluster.folder(), [1, 2, 3].map(|n| cluster.redis(n)));
    let mut leader = cluster.leader();

    let ledger = run_rounds(queue, size, || {
        cluster.kill(leader);
        cluster.leader();
        cluster.start_node(leader);
        leader = wait_until_ready(&cluster);
    });
    assert_eq!(ledger.vanished(), Jobs::new(), "{ledger}");
    cluster.settled();
    ledger
}

fn test_huey(size: Size) {
    let ledger = test_kills(&HUEY, size);
    assert_eq!(ledger.lost(), Jobs::new(), "{ledger}");
}

/// Only prints the figures, because Redis can also lose a push that it has acknowledged.
fn measure_redis(library: &Recipe) {
    let folder = temp_dir();
    let mut redis = ReplicatedRedis::start(folder.path());
    let queue = Queue::start(library, folder.path(), [redis.sentinel(); 3]);
    run_rounds(queue, LONG, || redis.fail_over());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_no_job_of_sidekiq_vanishes_when_the_leader_is_killed() {
    // Few kills seldom hit one of its pops.
    test_kills(&SIDEKIQ, Size { jobs: 2_400, kills: 8, ..SHORT });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_no_job_of_celery_vanishes_when_the_leader_is_killed() {
    test_kills(&CELERY, SHORT);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_no_job_of_rq_vanishes_when_the_leader_is_killed() {
    test_kills(&RQ, SHORT);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_no_job_of_huey_vanishes_when_the_leader_is_killed() {
    test_huey(SHORT);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_no_job_of_bullmq_vanishes_when_the_leader_is_killed() {
    test_kills(&BULLMQ, SHORT);
}

#[test]
#[ignore = "takes minutes"]
fn sidekiq_with_20_kills_manually() {
    test_kills(&SIDEKIQ, LONG);
}

#[test]
#[ignore = "takes minutes"]
fn celery_with_20_kills_manually() {
    test_kills(&CELERY, LONG);
}

#[test]
#[ignore = "takes minutes"]
fn rq_with_20_kills_manually() {
    test_kills(&RQ, LONG);
}

#[test]
#[ignore = "takes minutes"]
fn huey_with_20_kills_manually() {
    test_huey(LONG);
}

#[test]
#[ignore = "takes minutes"]
fn bullmq_with_20_kills_manually() {
    test_kills(&BULLMQ, LONG);
}

#[test]
#[ignore = "a measurement that takes minutes"]
fn sidekiq_with_20_kills_of_redis_manually() {
    measure_redis(&SIDEKIQ);
}

#[test]
#[ignore = "a measurement that takes minutes"]
fn celery_with_20_kills_of_redis_manually() {
    measure_redis(&CELERY);
}

#[test]
#[ignore = "a measurement that takes minutes"]
fn rq_with_20_kills_of_redis_manually() {
    measure_redis(&RQ);
}

#[test]
#[ignore = "a measurement that takes minutes"]
fn huey_with_20_kills_of_redis_manually() {
    measure_redis(&HUEY);
}

#[test]
#[ignore = "a measurement that takes minutes"]
fn bullmq_with_20_kills_of_redis_manually() {
    measure_redis(&BULLMQ);
}
