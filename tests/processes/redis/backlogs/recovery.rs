//! BullMQ completes every job of a backlog, although the workers that held some of them were killed,
//! some jobs have 10 MB, and the leader is killed midway. With 100,000 jobs:
//!
//! ```text
//! cargo test --release -p outboard --test processes -- --ignored --nocapture of_100_000_jobs
//! ```

use super::{MEMORY_BYTES, PROGRAM_TIMEOUT, start_cluster, verified_time};
use crate::redis::finding::{wait_for_master, wait_for_members};
use crate::redis::installation;
use crate::redis::programs::{wait_for_count, wait_for_progress};
use outboard_tests::{MemoryWatch, Program};

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_completes_every_job_after_its_workers_and_the_leader_are_killed() {
    test_recovery(1_000, 100, 2);
}

#[test]
#[ignore = "a benchmark that takes minutes"]
fn of_100_000_jobs_manually() {
    test_recovery(100_000, 5_000, 10);
}

/// Killed workers hold `held` of the jobs, and `large` of the jobs have 10 MB.
fn test_recovery(jobs: u64, held: u64, large: u64) {
    let node = installation::node();
    let mut cluster = start_cluster(3);
    wait_for_members(&cluster, &cluster.all());
    wait_for_master(&cluster, &cluster.all());
    let memory = MemoryWatch::start(&cluster);
    let arguments = [node.folder.join("bullmq_recovery.mjs").display().to_string(), format!("{jobs},{held},{large}")];
    let addresses = cluster.all().into_iter().map(|n| cluster.redis(n).to_string());
    let mut queue = Program::new(&node.program, cluster.folder()).spawn(arguments.into_iter().chain(addresses));

    wait_for_count(&mut queue, "added", jobs);
    wait_for_progress(&mut queue, jobs / 2);
    let leader = cluster.leader();
    cluster.kill(leader);
    // The last quarter of the jobs waits for this line.
    queue.type_line("continue");
    wait_for_progress(&mut queue, jobs - jobs / 8);
    cluster.start_node(leader);
    let took = verified_time(queue.finish_within(PROGRAM_TIMEOUT));
    cluster.settled();

    let peaks = memory.finish();
    println!("{jobs} jobs, {held} of killed workers, {large} of 10 MB: {:.1} s; {peaks}", took.as_secs_f64());
    assert_eq!(peaks.0.len(), 3, "{peaks}");
    assert!(peaks.highest() <= MEMORY_BYTES, "{peaks}");
}
