//! The running program of a library, with its producer and its workers.

use super::ledger::Ledger;
use crate::redis::recipes::Recipe;
use outboard_tests::{Running, wait_for};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

/// Workers count as idle if they complete no job for this time. It exceeds the time until a job
/// returns, and the delay of Sidekiq's retries. If it is too short, more jobs count as stored.
const IDLE_TIME: Duration = Duration::from_secs(15);

pub(super) struct Queue {
    name: &'static str,
    program: Running,
    /// Number of jobs that the producer has been told to add.
    jobs: usize,
    ledger: Ledger,
}

impl Queue {
    /// Starts the program, without workers.
    pub(super) fn start(library: &Recipe, folder: &Path, sentinels: [SocketAddr; 3]) -> Queue {
        let ledger = Ledger::create(&folder.join("jobs.ledger"));
        Queue { name: library.program, program: library.spawn_at(folder, sentinels, "jobs"), jobs: 0, ledger }
    }

    pub(super) fn start_workers(&mut self) {
        self.program.type_line("work");
    }

    /// Tells the producer to add jobs, and returns at once.
    pub(super) fn add(&mut self, jobs: usize) {
        self.jobs += jobs;
        self.program.type_line(&format!("add {jobs}"));
    }

    /// Runs jobs that add children until that fails, and waits until all have failed. It calls `meanwhile` when
    /// all have begun.
    pub(super) fn run_parents(&mut self, jobs: usize, meanwhile: impl FnOnce()) {
        self.program.type_line("parents");
        self.add(jobs);
        self.wait_for_producer();

        self.start_workers();
        self.wait_for_count("held", jobs, |ledger| ledger.held.len());
        meanwhile();
        self.wait_for_count("failed", jobs, |ledger| ledger.failed.len());
    }

    /// Runs jobs that fail after the producer has flooded their queue, and waits until all have failed. It calls
    /// `before_flood` when all have begun.
    pub(super) fn run_bystanders(&mut self, jobs: usize, before_flood: impl FnOnce()) {
        self.program.type_line("bystanders");
        self.add(jobs);
        self.start_workers();
        self.wait_for_count("held", jobs, |ledger| ledger.held.len());

        before_flood();
        self.program.type_line("flood");
        self.wait_for_count("failed", jobs, |ledger| ledger.failed.len());
    }

    /// Returns the number of jobs that have completed.
    pub(super) fn completed(&mut self) -> usize {
        self.refresh().completed.len()
    }

    pub(super) fn wait_for_producer(&mut self) {
        self.wait_for_count("added", self.jobs, |ledger| ledger.added.len());
    }

    /// Waits until this many jobs have completed since the start.
    pub(super) fn wait_for_completions(&mut self, jobs: usize) {
        self.wait_for_count("completed", jobs, |ledger| ledger.completed.len());
    }

    /// Waits until all added jobs have completed, or until none has completed for `idle_time`.
    pub(super) fn wait_for_pause(&mut self, idle_time: Duration) {
        while !self.ledger.unfinished().is_empty() {
            let before = self.ledger.completed.len();
            let began = Instant::now();
            wait_for("a job or a pause", || (self.completed() > before || began.elapsed() > idle_time).then_some(()));
            if self.ledger.completed.len() == before {
                return;
            }
        }
    }

    /// Lets the workers complete what they can, and the program record what is still stored.
    pub(super) fn finish(mut self) -> Ledger {
        self.wait_for_producer();
        self.wait_for_pause(IDLE_TIME);

        self.program.finish().ok();
        self.ledger.refresh();
        println!("{}: {}", self.name, self.ledger);
        self.ledger
    }

    /// The timeout applies to each step, not to the whole.
    fn wait_for_count(&mut self, what: &str, goal: usize, count: fn(&Ledger) -> usize) {
        while count(&self.ledger) < goal {
            let before = count(&self.ledger);
            wait_for(&format!("more than {before} {what} jobs"), || (count(self.refresh()) > before).then_some(()));
        }
    }

    fn refresh(&mut self) -> &Ledger {
        assert!(self.program.is_running(), "{} has exited", self.name);
        self.ledger.refresh();
        &self.ledger
    }
}
