//! Queues with large backlogs, and commands on large collections. Each row of [`ROWS`] is a test at a
//! size at which release e7a8f6e fails, and a part of the benchmark `full`:
//!
//! ```text
//! cargo test --release -p outboard --test processes -- --ignored --nocapture backlogs::full
//! ```
//!
//! `ROWS=bullmq-flow,rq` selects the rows whose names begin with one of these words. The programs
//! are in `tests/clients/`, and the README.md there describes them.
//!
//! - `commands.rs`: the scenarios that need no library.
//! - `full_disk.rs`: the workers of all libraries empty their queues while the disk is full.
//! - `many_keys.rs`: WATCH and blocking commands with the most keys.
//! - `recovery.rs`: BullMQ works off a backlog after its workers and the leader were killed.
//! - `sizes.rs`: measures how many elements one entry handles.

#![allow(clippy::print_stdout, reason = "the benchmarks print their figures")]

mod commands;
mod full_disk;
mod many_keys;
mod recovery;
mod sizes;

use super::installation::{self, Client};
use super::programs::follower_of;
use crate::OUTBOARD;
use Scenario::{Commands, Library};
use outboard_tests::{Cluster, CommandResult, MemoryWatch, Program, Redis, RedisServer, Reply, TEST_TIMEOUT, temp_dir};
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// The memory budget of every node, in bytes.
const MEMORY_BYTES: u64 = 1 << 30;
/// The timeout for a reply in the recipes of the manual.
const RECIPE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time after which a program counts as hanging. It gives up by itself when it makes no progress.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(1_800);

/// A scenario with its sizes.
struct Row {
    name: &'static str,
    scenario: Scenario,
    test_size: usize,
    full_size: usize,
}

#[derive(Clone, Copy)]
enum Scenario {
    /// How to install a library, and its program. The row's name, after the name of the library,
    /// selects one of the program's scenarios.
    Library(fn() -> Client, &'static str),
    Commands(commands::Scenario),
}

const BULLMQ: Scenario = Library(installation::node, "bullmq_backlog.mjs");
const CELERY: Scenario = Library(installation::python, "celery_backlog.py");
const LARAVEL: Scenario = Library(installation::laravel, "laravel_backlog.php");
const RQ: Scenario = Library(installation::python, "rq_backlog.py");
const SIDEKIQ: Scenario = Library(installation::ruby, "sidekiq_backlog.rb");

const fn row(name: &'static str, scenario: Scenario, test_size: usize, full_size: usize) -> Row {
    Row { name, scenario, test_size, full_size }
}

const ROWS: &[Row] = &[
    row("bullmq-stalled", BULLMQ, 800, 10_000),
    row("bullmq-remove-on-complete", BULLMQ, 3_500, 50_000),
    row("bullmq-drain", BULLMQ, 2_500, 50_000),
    row("bullmq-clean", BULLMQ, 2_500, 50_000),
    row("bullmq-obliterate", BULLMQ, 1_000, 50_000),
    row("bullmq-flow", BULLMQ, 500, 5_000),
    row("bullmq-get-jobs", BULLMQ, 20_000, 50_000),
    row("bullmq-remove-oldest", BULLMQ, 450_000, 1_000_000),
    row("laravel-delayed", LARAVEL, 7_000, 20_000),
    row("rq-registry", RQ, 50_000, 500_000),
    row("rq-due", RQ, 800, 2_000),
    row("rq-dependents", RQ, 2_700, 10_000),
    row("rq-dependencies", RQ, 1_025, 20_000),
    row("sidekiq-dead-set", SIDEKIQ, 30_000, 100_000),
    row("celery-argument", CELERY, 800_000, 10_000_000),
    row("celery-chord", CELERY, 800, 1_000),
    row("celery-message", CELERY, 1 << 20, 1 << 20),
    row("zremrangebyscore", Commands(commands::zremrangebyscore), 50_000, 1_000_000),
    row("zunionstore", Commands(commands::zunionstore), 15_000, 200_000),
    row("ltrim", Commands(commands::ltrim), 80_000, 500_000),
    row("lrem", Commands(commands::lrem), 30_000, 500_000),
    row("xreadgroup", Commands(commands::xreadgroup), 26_000, 200_000),
    row("del", Commands(commands::del), 16_000, 200_000),
    row("cjson", Commands(commands::cjson), 700_000, 8_000_000),
];

/// Defines a test for each group of rows. The rows of a group share a node.
macro_rules! tests {
    ($($(#[$mark:meta])* $test:ident: $rows:expr,)*) => {
        $(#[test] $(#[$mark])* fn $test() { test_rows(&$rows); })*

        #[test]
        fn every_row_has_one_test() {
            let tested = [$(&$rows[..]),*].concat();
            assert_eq!(tested, ROWS.iter().map(|row| row.name).collect::<Vec<_>>());
        }
    };
}

tests! {
    #[ignore = "needs outside programs"]
    outside_bullmq_recovers_the_jobs_of_killed_workers: ["bullmq-stalled"],
    #[ignore = "needs outside programs"]
    outside_bullmq_removes_old_jobs: ["bullmq-remove-on-complete", "bullmq-drain", "bullmq-clean", "bullmq-obliterate"],
    #[ignore = "needs outside programs"]
    outside_bullmq_runs_a_flow_with_many_children: ["bullmq-flow"],
    #[ignore = "needs outside programs"]
    outside_bullmq_lists_and_searches_a_long_queue: ["bullmq-get-jobs", "bullmq-remove-oldest"],
    #[ignore = "needs outside programs"]
    outside_laravel_runs_delayed_jobs_that_fall_due_together: ["laravel-delayed"],
    #[ignore = "needs outside programs"]
    outside_rq_cleans_a_registry_and_enqueues_large_due_jobs: ["rq-registry", "rq-due"],
    #[ignore = "needs outside programs"]
    outside_rq_enqueues_many_dependents_and_a_job_with_many_dependencies: ["rq-dependents", "rq-dependencies"],
    #[ignore = "needs outside programs"]
    outside_sidekiq_keeps_a_job_that_dies_while_the_dead_set_is_trimmed: ["sidekiq-dead-set"],
    #[ignore = "needs outside programs"]
    outside_celery_runs_tasks_with_large_messages: ["celery-argument", "celery-chord", "celery-message"],
    large_sorted_sets_are_trimmed_and_united: ["zremrangebyscore", "zunionstore"],
    lists_of_large_elements_are_trimmed_and_searched: ["ltrim", "lrem"],
    one_command_handles_many_entries_many_keys_or_a_large_document: ["xreadgroup", "del", "cjson"],
}

fn test_rows(names: &[&str]) {
    let cluster = start_cluster(1);
    for (database, row) in (0..).zip(ROWS.iter().filter(|row| names.contains(&row.name))) {
        row.run(cluster.redis(1), database, row.test_size, TEST_TIMEOUT);
    }
}

/// Runs each row on three new nodes, through a follower. A row also fails if the leader changes, or
/// if a node exceeds its memory budget.
#[test]
#[ignore = "a benchmark that takes minutes and writes gigabytes"]
fn full_manually() {
    report(|row| {
        let cluster = start_cluster(3);
        let memory = MemoryWatch::start(&cluster);
        let (follower, term) = (follower_of(cluster.leader()), cluster.status().term());
        let took = catch_unwind(AssertUnwindSafe(|| {
            let took = row.run(cluster.redis(follower), 0, row.full_size, RECIPE_TIMEOUT);
            assert_eq!(cluster.settled().term(), term, "there was an election");
            assert!(memory.peaks().highest() <= MEMORY_BYTES, "{}", memory.peaks());
            took
        }));
        (took, Some(memory.finish().highest()))
    });
}

/// Runs the rows at their full sizes on redis-server, which shows that the scenarios are right.
#[test]
#[ignore = "a benchmark that takes minutes"]
fn reference_manually() {
    let program = RedisServer::programs().pop().expect("there is one");
    report(|row| {
        let server = RedisServer::start(&program, &[]);
        let address = server.address();
        (catch_unwind(|| row.run(address, 0, row.full_size, RECIPE_TIMEOUT)), None)
    });
}

/// Prints a table of the selected rows, and fails at the end if one of them has. `measure` returns
/// the result of [`Row::run`] and the highest resident memory in bytes.
fn report(measure: impl Fn(&Row) -> (std::thread::Result<Duration>, Option<u64>)) {
    let mut table = vec!["| row | size | seconds | resident MiB |".to_owned(), "| --- | --- | --- | --- |".to_owned()];
    let mut failed = Vec::new();
    for row in selected(ROWS, |row| row.name) {
        let (took, resident) = measure(row);
        let seconds = match took {
            Ok(took) => format!("{:.2}", took.as_secs_f64()),
            Err(_) => {
                failed.push(row.name);
                "FAILED".to_owned()
            }
        };
        let resident = resident.map_or(String::new(), |bytes| (bytes >> 20).to_string());
        let line = format!("| {} | {} | {seconds} | {resident} |", row.name, row.full_size);
        println!("{line}");
        table.push(line);
    }
    println!("\n{}", table.join("\n"));
    assert!(failed.is_empty(), "these rows have failed: {failed:?}");
}

/// Returns the rows that the variable `ROWS` selects, or all of them.
fn selected<T>(rows: &[T], name: impl Fn(&T) -> &str) -> Vec<&T> {
    let words = std::env::var("ROWS").unwrap_or_default();
    let found: Vec<&T> = rows.iter().filter(|row| words.split(',').any(|word| name(row).starts_with(word))).collect();
    assert!(!found.is_empty(), "ROWS selects none of {:?}", rows.iter().map(name).collect::<Vec<_>>());
    found
}

impl Row {
    /// Runs the scenario in an empty database, and panics if it fails. Returns the time of its
    /// decisive step. A library has its own `reply_timeout`.
    fn run(&self, server: SocketAddr, database: u8, size: usize, reply_timeout: Duration) -> Duration {
        match self.scenario {
            Library(install, script) => {
                let client = install();
                let (_, scenario) = self.name.split_once('-').expect("the name begins with that of the library");
                let script = client.folder.join(script).display().to_string();
                let arguments = [script, server.port().to_string(), database.to_string(), size.to_string()];
                let home = temp_dir();
                let program = Program::new(&client.program, home.path());
                let running = program.spawn(arguments.into_iter().chain([scenario.to_owned()]));
                verified_time(running.finish_within(PROGRAM_TIMEOUT))
            }
            Commands(scenario) => {
                let mut client = Redis::connect(server).expect("the server is reachable");
                client.socket().set_read_timeout(Some(reply_timeout)).expect("the timeout can be set");
                assert_eq!(client.call(["SELECT", &database.to_string()]), Reply::ok());
                scenario(&mut client, size).unwrap_or_else(|error| panic!("{} of {size}: {error}", self.name))
            }
        }
    }
}

/// Checks that a program has succeeded, and returns the time that it has printed.
fn verified_time(result: CommandResult) -> Duration {
    let result = result.ok();
    let seconds = |line: &str| line.strip_prefix("verified in ")?.strip_suffix(" s")?.parse().ok();
    Duration::from_secs_f64(result.text().lines().find_map(seconds).unwrap_or_else(|| panic!("{result}")))
}

/// Starts nodes with the engine `redis` and default settings, and waits until they serve clients.
fn start_cluster(nodes: usize) -> Cluster {
    let memory = ["--memory".to_owned(), format!("{}MiB", MEMORY_BYTES >> 20)];
    let cluster = Cluster::create(OUTBOARD, nodes).with_redis().with_engine("redis").with_arguments(memory).started();
    for n in cluster.all() {
        cluster.redis_client(n);
    }
    cluster
}
