//! Runs workloads on one cluster under shuffled faults, and reports what their checkers find.

use super::faults::{Fault, Injector};
use super::run::{Run, Shared, Violations, Workload};
use outboard_sim::random::Random;
use outboard_tests::{Cluster, wait_for};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Number of violations that are printed for each kind.
const VIOLATIONS_SHOWN: usize = 3;
/// How much the progress of every workload has to rise between two faults.
const PROGRESS_MIN: u64 = 3;

/// The running workloads. Dropping them ends their clients and prints their counters.
struct Runs(Vec<Arc<Run>>);

/// A cluster with running workloads, which gets one fault at a time.
pub(super) struct Schedule {
    // The first field, so that the clients end before the nodes.
    runs: Runs,
    threads: Vec<JoinHandle<Violations>>,
    shared: Arc<Shared>,
    injector: Injector,
    random: Random,
    /// For each injection of a fault, whether the leader has changed.
    leader_changes: BTreeMap<Fault, Vec<bool>>,
}

/// Injects each fault `rounds` times into each of `clusters`, which have consecutive seeds. Panics
/// if a checker finds a violation.
pub(super) fn check(workloads: &[Workload], faults: &[Fault], clusters: u64, rounds: u64) {
    let first_seed = number("SEED", 1);
    for seed in first_seed..first_seed + clusters {
        let injector = Injector::start(seed, faults);
        let long_steps = injector.find_long_steps();
        let mut schedule = Schedule::start_with(injector, long_steps, workloads, seed);
        schedule.run_rounds(faults, rounds);
        schedule.finish();
    }
}

impl Schedule {
    /// Starts workloads without long scripts, on a cluster whose limits stay as they are.
    pub(super) fn start(cluster: Cluster, workloads: &[Workload], seed: u64) -> Schedule {
        Schedule::start_with(Injector::new(cluster, seed), 0, workloads, seed)
    }

    fn start_with(injector: Injector, long_steps: u64, workloads: &[Workload], seed: u64) -> Schedule {
        println!("GUARANTEES_SEED={seed}");
        let shared = Arc::new(Shared {
            seed,
            listeners: injector.cluster.all().into_iter().map(|n| injector.cluster.redis(n)).collect(),
            context: injector.cluster.client_context(),
            long_steps,
            long_script_turn: 0.into(),
            faults: 0.into(),
            failures: Vec::new().into(),
            began: Instant::now(),
            is_over: false.into(),
        });
        let names = setting("WORKLOADS");
        let is_chosen = |it: &&Workload| names.as_ref().is_none_or(|all| all.split(',').any(|name| name == it.name));
        let runs = Runs(workloads.iter().filter(is_chosen).map(|it| Arc::new(Run::new(shared.clone(), *it))).collect());
        assert!(!runs.0.is_empty(), "GUARANTEES_WORKLOADS names no workload of this test");
        // These threads are not scoped, so that a failing test does not wait for blocked clients.
        let spawn = |run: Arc<Run>| std::thread::spawn(move || (run.workload.run)(&run));
        let threads = runs.0.iter().cloned().map(spawn).collect();
        runs.await_progress();
        let random = Random::of(seed, "schedule");
        Schedule { runs, threads, shared, injector, random, leader_changes: BTreeMap::new() }
    }

    pub(super) fn cluster(&self) -> &Cluster {
        &self.injector.cluster
    }

    /// Injects each fault once per round, in a random order. `GUARANTEES_ROUNDS` replaces `rounds`.
    pub(super) fn run_rounds(&mut self, faults: &[Fault], rounds: u64) {
        let rounds = number("ROUNDS", rounds);
        println!("GUARANTEES_ROUNDS={rounds}");
        for _ in 0..rounds {
            let mut order = faults.to_vec();
            order.sort_by_cached_key(|_| self.random.number());
            for fault in order {
                self.inject(fault, Injector::await_serving);
            }
        }
    }

    /// Injects random faults until this time has passed. Between two faults, only the workloads
    /// must get on, because a node refuses reads while it runs a hostile client's long command.
    pub(super) fn run_for(&mut self, faults: &[Fault], time: Duration) {
        let began = Instant::now();
        while began.elapsed() < time {
            let fault = *self.random.pick(faults);
            self.inject(fault, |_| {});
        }
    }

    /// Lets the workloads run for this time without faults, and checks that they still get on.
    pub(super) fn rest(&self, time: Duration) {
        std::thread::sleep(time);
        self.runs.await_progress();
    }

    fn inject(&mut self, fault: Fault, await_recovery: impl FnOnce(&Injector)) {
        let (leader, term) = self.injector.leader();
        println!("{:.3?}: {fault:?}, while n{leader} leads in term {term}", self.shared.began.elapsed());
        let began = self.shared.began.elapsed();
        self.injector.inject(fault, leader, &self.shared);
        await_recovery(&self.injector);
        self.shared.failures().extend((!fault.is_planned()).then(|| began..self.shared.began.elapsed()));
        self.runs.await_progress();
        self.leader_changes.entry(fault).or_default().push(self.injector.leader().1 > term);
    }

    /// Ends the workloads. Panics if a checker finds a violation, or if the nodes end up different.
    pub(super) fn finish(self) {
        self.runs.await_required(&self.shared);
        self.injector.cluster.caught_up();
        self.shared.is_over.store(true, Ordering::SeqCst);
        for (fault, changes) in &self.leader_changes {
            let count = changes.iter().filter(|has_changed| **has_changed).count();
            println!("{fault:?} has changed the leader {count} of {} times", changes.len());
        }

        let results = self.threads.into_iter().map(|thread| thread.join().expect("the workload does not panic"));
        let report: String =
            self.runs.0.iter().zip(results).map(|(run, found)| describe(run.workload.name, &found)).collect();
        assert!(report.is_empty(), "guarantees are broken with GUARANTEES_SEED={}\n{report}", self.shared.seed);
        for (fault, changes) in &self.leader_changes {
            assert!(!(fault.changes_leader() && changes.contains(&false)), "a leader has outlasted {fault:?}");
        }
        self.injector.cluster.settled();
    }
}

/// Returns the number in the variable `GUARANTEES_{name}`, if it is set.
pub(super) fn number(name: &str, default: u64) -> u64 {
    setting(name).map_or(default, |text| text.parse().expect("the variable is a number"))
}

fn setting(name: &str) -> Option<String> {
    std::env::var(format!("GUARANTEES_{name}")).ok()
}

/// Counts the violations by the text before their colon, and shows the first of each kind.
fn describe(workload: &str, violations: &Violations) -> String {
    let mut by_kind: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for violation in violations {
        let (kind, history) = violation.split_once(": ").unwrap_or((violation, ""));
        by_kind.entry(kind).or_default().push(history);
    }
    let describe = |(kind, all): (&str, Vec<&str>)| {
        format!("{workload}: {kind} ({} times)\n  {}\n", all.len(), all[..all.len().min(VIOLATIONS_SHOWN)].join("\n  "))
    };
    by_kind.into_iter().map(describe).collect()
}

impl Runs {
    fn await_progress(&self) {
        let goals: Vec<u64> = self.0.iter().map(|run| run.counted(run.workload.progress) + PROGRESS_MIN).collect();
        for (run, goal) in self.0.iter().zip(goals) {
            let Workload { name, progress, .. } = run.workload;
            wait_for(&format!("more {progress:?} in {name}"), || (run.counted(progress) >= goal).then_some(()));
        }
    }

    fn await_required(&self, shared: &Shared) {
        for run in &self.0 {
            for counter in run.workload.required {
                wait_for(&format!("{counter:?} in {}", run.workload.name), || {
                    shared.long_script_turn.fetch_add(u64::from(*counter == "long scripts"), Ordering::Relaxed);
                    (run.counted(counter) > 0).then_some(())
                });
            }
        }
    }
}

impl Drop for Runs {
    fn drop(&mut self) {
        for run in &self.0 {
            run.shared.is_over.store(true, Ordering::SeqCst);
            println!("{}: {:?}", run.workload.name, run.counters());
        }
    }
}
