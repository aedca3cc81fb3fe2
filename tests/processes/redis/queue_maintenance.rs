//! BullMQ and Sidekiq, with the manual's recipes, while all nodes are restarted, replaced or upgraded.
//! No attempt to add a job may fail, and every job must run once. To measure the pauses:
//!
//! ```text
//! RELEASED_PROGRAM=/path/to/outboard cargo test -p outboard --test processes -- --ignored --nocapture longest_pauses
//! ```

use super::programs::wait_for_count;
use super::recipes::{Language, Recipe, create_cluster, wait_until_ready};
use crate::OUTBOARD;
use outboard_tests::{Cluster, Running, wait_for};
use std::net::SocketAddr;

const QUEUES: [Recipe; 2] = [
    Recipe { heading: "ioredis and BullMQ", language: Language::Node("connection"), program: "bullmq_maintenance.mjs" },
    Recipe { heading: "Sidekiq", language: Language::Ruby, program: "sidekiq_maintenance.rb" },
];
/// Number of jobs that each queue must add after each step.
const JOBS_PER_STEP: u64 = 30;
/// Number of times that the benchmark runs each operation.
const RUNS: usize = 3;

struct Site {
    queues: [Running; 2],
    cluster: Cluster,
}

impl Site {
    fn start(program: &str) -> Site {
        let cluster = create_cluster(program).started();
        let master = wait_until_ready(&cluster);
        let mut site = Site { queues: QUEUES.map(|recipe| recipe.spawn(&cluster, master, "jobs")), cluster };
        site.work();
        site
    }

    fn work(&mut self) {
        self.cluster.caught_up();
        for queue in &mut self.queues {
            let added = queue.stdout_text().matches("progress").count() as u64;
            wait_for_count(queue, "progress", added + JOBS_PER_STEP);
        }
    }

    /// Takes the leader whenever its turn is still to come, which is the worst order for clients.
    fn for_each_node(&mut self, mut change: impl FnMut(&mut Cluster, usize)) {
        let mut remaining = vec![1, 2, 3];
        while !remaining.is_empty() {
            let leader = self.cluster.leader();
            change(&mut self.cluster, remaining.remove(remaining.iter().position(|n| *n == leader).unwrap_or(0)));
            self.work();
        }
    }

    fn transfer(&mut self) {
        self.for_each_node(|cluster, _| _ = cluster.run(["leader", "transfer"]).ok());
    }

    fn restart(&mut self) {
        self.for_each_node(restart);
    }

    /// Each new machine but the first gets the Redis address of the one that has left before.
    fn replace(&mut self) {
        let mut free = SocketAddr::from(([127, 0, 0, 4], self.cluster.redis(1).port()));
        self.for_each_node(|cluster, old| {
            let new = cluster.add_learner();
            cluster.set_redis(new, Some(std::mem::replace(&mut free, cluster.redis(old))));
            cluster.start_node(new);
            cluster.run(["member", "replace", &format!("n{old}"), &format!("n{new}")]).ok();
            assert_eq!(cluster.wait_for_end(old), Some(6));
        });
    }

    /// As in the manual: the leader is last.
    fn upgrade(&mut self) {
        let leader = self.cluster.leader();
        for n in [leader % 3 + 1, (leader + 1) % 3 + 1, leader] {
            restart(&mut self.cluster, n);
            self.work();
        }
        let level = outboard_wire::FORMAT_LEVEL;
        wait_for("the new format level", || (self.cluster.status().0["format_level"] == level).then_some(()));
        self.work();
    }

    /// Returns for each queue the longest times in which no job was added, and in which none ran, in
    /// milliseconds.
    fn finish(self) -> Vec<u64> {
        let pauses = self.queues.map(|mut queue| {
            queue.type_line("stop");
            let result = queue.finish().ok();
            let (_, pauses) = result.text().rsplit_once("pauses ").expect("the program has verified its jobs");
            Vec::from_iter(pauses.split(' ').map(|ms| ms.parse::<u64>().expect("a number")))
        });
        pauses.concat()
    }
}

fn restart(cluster: &mut Cluster, n: usize) {
    assert_eq!(cluster.terminate(n), Some(0));
    cluster.set_program(n, OUTBOARD);
    cluster.start_node(n);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_bullmq_and_sidekiq_run_every_job_once_while_all_nodes_are_restarted_and_replaced() {
    let mut site = Site::start(OUTBOARD);
    site.restart();
    site.replace();
    site.finish();
}

#[test]
#[ignore = "a measurement, which needs the program of the last release"]
fn longest_pauses_manually() {
    let released = std::env::var("RELEASED_PROGRAM").expect("RELEASED_PROGRAM is the path of a released program");
    let operations = [
        ("upgrade", &released[..], Site::upgrade as fn(&mut Site)),
        ("transfer", OUTBOARD, Site::transfer),
        ("restart", OUTBOARD, Site::restart),
        ("replace", OUTBOARD, Site::replace),
    ];
    println!("longest pauses in ms: BullMQ's producer and worker, Sidekiq's producer and worker");
    for (name, program, operation) in operations.repeat(RUNS) {
        let mut site = Site::start(program);
        operation(&mut site);
        println!("{name:<8} {:5?}", site.finish());
    }
}
