//! Five job queues lose no job when the leader is killed or the disk is full. Each library's
//! program keeps a ledger in a file, and the README.md in `tests/clients/` describes the programs.
//! To run 20,000 jobs in each test, and to compare with Redis:
//!
//! ```text
//! cargo test --release -p outboard --test processes -- --ignored --nocapture --test-threads 1 job_losses
//! ```
//!
//! - `ledger.rs`: reads what has happened to each job.
//! - `queue.rs`: controls the program of a library.
//! - `kills.rs`: the master is killed while jobs are added and taken.
//! - `sentinel.rs`: Redis with a replica and a Sentinel, for the same kills.
//! - `full_disk.rs`: the disk fills up while workers retry and schedule jobs and store results.

#![allow(clippy::print_stdout, reason = "the long runs print their figures")]

mod full_disk;
mod kills;
mod ledger;
mod queue;
mod sentinel;

use super::recipes::Language::{Node, Python, Ruby};
use super::recipes::Recipe;

const BULLMQ: Recipe =
    Recipe { heading: "ioredis and BullMQ", language: Node("connection"), program: "bullmq_losses.mjs" };
const CELERY: Recipe = Recipe { heading: "Celery", language: Python, program: "celery_losses.py" };
const HUEY: Recipe = Recipe { heading: "Huey", language: Python, program: "huey_losses.py" };
const RQ: Recipe = Recipe { heading: "redis-py and RQ", language: Python, program: "rq_losses.py" };
const SIDEKIQ: Recipe = Recipe { heading: "Sidekiq", language: Ruby, program: "sidekiq_losses.rb" };

/// Number of jobs in a long run.
const MANY_JOBS: usize = 20_000;
