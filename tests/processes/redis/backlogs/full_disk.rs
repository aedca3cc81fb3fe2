//! Workers start when the disk is full, and empty their queues. Producers are soon refused.

use super::super::engine::run;
use super::{BULLMQ, CELERY, LARAVEL, RQ, SIDEKIQ, Scenario, row};
use crate::OUTBOARD;
use crate::disks::fill;
use outboard_tests::{Cluster, Reply, TEST_TIMEOUT, Tmpfs, wait_for, write_file};

const JOBS: usize = 200;

/// What the workers of a library need before they can take jobs on a full disk.
#[derive(Clone, Copy, PartialEq)]
enum Needs {
    /// A taken job stays in the store.
    Nothing,
    /// They pop their jobs, so the operator runs `queues drain`.
    Drain,
}

fn work_off(libraries: &[(Scenario, Needs)]) {
    let mut cluster = Cluster::create(OUTBOARD, 1).with_redis().with_engine("redis").with_default_disk_reserve();
    let disk = Tmpfs::mount(&cluster.folder().join("disk"), 256);
    cluster.move_dir(1, &disk.path().join("n1"));
    cluster.start_all();
    let mut client = cluster.redis_client(1);
    for (database, (library, _)) in (1..).zip(libraries) {
        row("library-enqueue", *library, JOBS, JOBS).run(cluster.redis(1), database, JOBS, TEST_TIMEOUT);
    }
    // Another file takes most of the disk, so that the node cannot make room by compacting its log.
    write_file(disk.path().join("other"), vec![1; 178 << 20]);
    fill(&mut client, 60_000);
    assert_eq!(run(&mut client, "SCRIPT FLUSH"), Reply::ok());

    for (database, (library, needs)) in (1..).zip(libraries) {
        if *needs == Needs::Drain {
            cluster.run(["queues", "drain"]).ok();
        }
        row("library-work-off", *library, JOBS, JOBS).run(cluster.redis(1), database, JOBS, TEST_TIMEOUT);
    }

    // In each of these commands, `*` stands for a new value.
    for producer in ["SET * 1", "LPUSH list *", "HSET hash * 1", "ZADD sorted 1 *"] {
        let mut commands = (0..10_000).map(|number| producer.replace('*', &format!("{number:01000}")));
        let refusal = commands.find_map(|command| Some(run(&mut client, &command)).filter(Reply::is_error));
        assert!(refusal.is_some_and(|reply| reply.is_error_of("DISKFULL")), "{producer}");
    }

    std::fs::remove_file(disk.path().join("other")).expect("the file exists");
    wait_for("a successful write", || (!run(&mut client, "LPUSH new 1").is_error()).then_some(()));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_completes_its_jobs_on_a_full_disk() {
    work_off(&[(BULLMQ, Needs::Nothing)]);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_rq_sidekiq_celery_and_laravel_complete_their_jobs_on_a_full_disk() {
    work_off(&[(RQ, Needs::Nothing), (LARAVEL, Needs::Nothing), (SIDEKIQ, Needs::Drain), (CELERY, Needs::Drain)]);
}
