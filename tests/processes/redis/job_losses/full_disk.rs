//! Workers begin a backlog on a full disk, and another client uses up the remaining space while
//! they hold jobs. Their retries, scheduled jobs and results must still be stored.

use super::ledger::{Jobs, Ledger};
use super::queue::Queue;
use super::sentinel::ReplicatedRedis;
use super::{BULLMQ, CELERY, HUEY, MANY_JOBS, RQ, SIDEKIQ};
use crate::OUTBOARD;
use crate::disks::{fill, occupy};
use crate::redis::engine::run;
use crate::redis::recipes::Recipe;
use outboard_tests::{Cluster, Redis, Reply, Tmpfs, temp_dir, utf8, wait_for};
use std::time::Duration;

/// Number of jobs in a short run.
const JOBS: usize = 400;
/// Number of jobs that add children at the same time.
const PARENTS: usize = 3;
/// The operator steps in when no job has completed for this time. Delayed jobs fall due meanwhile.
const STALL_TIME: Duration = Duration::from_secs(3);

/// One node on a small disk.
struct Site {
    // Must be the first field, so that it is unmounted before the cluster's directory is deleted.
    disk: Tmpfs,
    cluster: Cluster,
}

impl Site {
    fn start() -> Site {
        let mut cluster = Cluster::create(OUTBOARD, 1).with_redis().with_engine("redis");
        let disk = Tmpfs::mount(&cluster.folder().join("disk"), 512);
        cluster.move_dir(1, &disk.path().join("n1"));
        cluster.start_all();
        cluster.redis_client(1);
        Site { disk, cluster }
    }

    fn fill_disk(&self) {
        occupy(&self.disk);
        wait_for("a full disk", || self.cluster.run(["status"]).stderr.contains("is almost full").then_some(()));
    }

    /// Writes to an empty database until the node refuses that.
    fn flood(&self, database: u8) {
        self.fill_disk();

        let mut client = self.cluster.redis_client(1);
        assert_eq!(run(&mut client, &format!("SELECT {database}")), Reply::ok());
        fill(&mut client, 60_000);
    }

    fn drain_queues(&self) {
        occupy(&self.disk);
        self.cluster.run(["queues", "drain"]).ok();
    }
}

fn test_full_disk(library: &Recipe, jobs: usize) -> Ledger {
    let site = Site::start();
    let mut queue = Queue::start(library, site.cluster.folder(), [site.cluster.redis(1); 3]);
    queue.add(jobs);
    queue.wait_for_producer();

    site.flood(1);
    site.drain_queues();
    queue.start_workers();
    queue.wait_for_completions(jobs / 10);

    // Pops stop in the middle of the work.
    site.flood(2);
    queue.wait_for_pause(STALL_TIME);

    // The workers' own writes can stop the pops again, so the operator repeats the command.
    loop {
        let before = queue.completed();
        site.drain_queues();
        // A worker that exits after an error can leave jobs in a registry, but most jobs must run.
        if before < jobs * 3 / 4 {
            queue.wait_for_completions(before + 1);
        }
        queue.wait_for_pause(STALL_TIME);
        if queue.completed() == before {
            break;
        }
    }

    let ledger = queue.finish();
    assert_eq!(ledger.lost(), Jobs::new(), "{ledger}");
    ledger
}

/// Jobs add children until the node refuses that, and then need their retries. They begin before the disk is full.
fn test_parents(library: &Recipe) {
    let site = Site::start();
    let mut queue = Queue::start(library, site.cluster.folder(), [site.cluster.redis(1); 3]);
    queue.run_parents(PARENTS, || site.fill_disk());

    let ledger = queue.finish();
    assert_eq!(ledger.lost(), Jobs::new(), "{ledger}");
}

fn test_huey(jobs: usize) {
    let ledger = test_full_disk(&HUEY, jobs);
    assert_eq!(&ledger.completed - &ledger.results, Jobs::new(), "completed jobs have no result");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_worker_can_retry_its_job_beside_a_producer_that_connects_again_after_each_error() {
    let (site, job) = (Site::start(), "j".repeat(100_000));
    let mut worker = site.cluster.redis_client(1);
    site.cluster.redis_client(1).call(["LPUSH", "jobs", &job]);
    assert!(!run(&mut worker, "BRPOP jobs 0").is_error());
    site.flood(1);
    // The node learns at its next tick that the jobs have stopped.
    std::thread::sleep(Duration::from_secs(1));
    let push = |client: &mut Redis| !client.call(["LPUSH", "more", &job[..20_000]]).is_error();
    let connections = std::iter::repeat_with(|| site.cluster.redis_client(1));
    let pushes = connections.map(|mut client| (0..).take_while(|_| push(&mut client)).count());
    assert!(pushes.take_while(|count| *count > 0).count() > 1);
    assert_eq!(worker.call(["ZADD", "retries", "1", &job]), Reply::Integer(1));

    let mut late_worker = site.cluster.redis_client(1);
    assert_eq!(late_worker.call(["ZADD", "retries", "2", &job[..50_000]]), Reply::Integer(1));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_sidekiq_loses_no_job_on_a_full_disk() {
    test_full_disk(&SIDEKIQ, JOBS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_celery_loses_no_job_on_a_full_disk() {
    test_full_disk(&CELERY, JOBS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_rq_loses_no_job_on_a_full_disk() {
    test_full_disk(&RQ, JOBS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_huey_loses_no_job_and_no_result_on_a_full_disk() {
    test_huey(JOBS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_loses_no_job_on_a_full_disk() {
    test_full_disk(&BULLMQ, JOBS);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_sidekiq_retries_a_job_whose_children_have_filled_the_disk() {
    test_parents(&SIDEKIQ);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_celery_retries_a_job_whose_children_have_filled_the_disk() {
    test_parents(&CELERY);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_huey_retries_a_job_whose_children_have_filled_the_disk() {
    test_parents(&HUEY);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_celery_retries_its_jobs_on_new_connections_after_a_producer_has_flooded_their_queue() {
    let site = Site::start();
    let mut queue = Queue::start(&CELERY, site.cluster.folder(), [site.cluster.redis(1); 3]);
    queue.run_bystanders(4, || site.fill_disk());

    let ledger = queue.finish();
    assert_eq!(ledger.lost(), Jobs::new(), "{ledger}");
}

/// Only prints what Redis loses when children fill its disk.
#[test]
#[ignore = "a measurement"]
fn parents_on_redis_manually() {
    for library in [&SIDEKIQ, &CELERY, &HUEY] {
        let folder = temp_dir();
        let disk = Tmpfs::mount(&folder.path().join("disk"), 2);
        let redis = ReplicatedRedis::start_alone(folder.path(), &["--enable-protected-configs", "yes"]);
        assert_eq!(redis.master().call(["CONFIG", "SET", "dir", utf8(disk.path()), "appendonly", "yes"]), Reply::ok());

        let mut queue = Queue::start(library, folder.path(), [redis.sentinel(); 3]);
        queue.run_parents(PARENTS, || {});
        queue.wait_for_pause(STALL_TIME);

        // Until it can write again, it answers no PING, and its Sentinel names no master.
        assert_eq!(run(&mut redis.master(), "CONFIG SET appendonly no"), Reply::ok());
        queue.finish();
    }
}

#[test]
#[ignore = "takes minutes"]
fn sidekiq_with_20_000_jobs_manually() {
    test_full_disk(&SIDEKIQ, MANY_JOBS);
}

#[test]
#[ignore = "takes minutes"]
fn celery_with_20_000_jobs_manually() {
    test_full_disk(&CELERY, MANY_JOBS);
}

#[test]
#[ignore = "takes minutes"]
fn rq_with_20_000_jobs_manually() {
    test_full_disk(&RQ, MANY_JOBS);
}

#[test]
#[ignore = "takes minutes"]
fn huey_with_20_000_jobs_manually() {
    test_huey(MANY_JOBS);
}

#[test]
#[ignore = "takes minutes"]
fn bullmq_with_20_000_jobs_manually() {
    test_full_disk(&BULLMQ, MANY_JOBS);
}
