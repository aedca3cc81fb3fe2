//! Runs workloads on one cluster under shuffled faults, and reports what their checkers find.

use super::faults::{Fault, Injector};
use super::run::{Run, Shared, Violations, Workload};
use outboard_sim::random::Random;
use outboard_tests::wait_for;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// Number of violations that are printed for each kind.
const VIOLATIONS_SHOWN: usize = 3;
/// How much the progress of every workload has to rise between two faults.
const PROGRESS_MIN: u64 = 3;

/// The running workloads. Dropping them ends their clients and prints their counters.
struct Runs(Vec<Arc<Run>>);

/// Injects each fault `rounds` times into each of `clusters`, which have consecutive seeds. Panics
/// if a checker finds a violation.
pub(super) fn check(workloads: &[Workload], faults: &[Fault], clusters: u64, rounds: u64) {
    let number = |name| setting(name).map(|text| text.parse().expect("the variable is a number"));
    let (seed, rounds) = (number("SEED").unwrap_or(1), number("ROUNDS").unwrap_or(rounds));
    (seed..seed + clusters).for_each(|seed| check_cluster(workloads, faults, seed, rounds));
}

fn check_cluster(workloads: &[Workload], faults: &[Fault], seed: u64, rounds: u64) {
    let settings = format!("GUARANTEES_SEED={seed} GUARANTEES_ROUNDS={rounds}");
    println!("{settings}");
    let mut injector = Injector::start(seed, faults);
    let shared = Arc::new(Shared {
        seed,
        listeners: injector.cluster.all().into_iter().map(|n| injector.cluster.redis(n)).collect(),
        long_steps: injector.find_long_steps(),
        long_script_turn: 0.into(),
        faults: 0.into(),
        began: Instant::now(),
        is_over: false.into(),
    });
    let is_chosen = |it: &&Workload| setting("WORKLOADS").is_none_or(|all| all.split(',').any(|name| name == it.name));
    let runs = Runs(workloads.iter().filter(is_chosen).map(|it| Arc::new(Run::new(shared.clone(), *it))).collect());
    assert!(!runs.0.is_empty(), "GUARANTEES_WORKLOADS names no workload of this test");
    // These threads are not scoped, so that a failing test does not wait for blocked clients.
    let spawn = |run: Arc<Run>| std::thread::spawn(move || (run.workload.run)(&run));
    let threads: Vec<_> = runs.0.iter().cloned().map(spawn).collect();

    let mut leader_changes: BTreeMap<Fault, u64> = BTreeMap::new();
    let mut random = Random::of(seed, "schedule");
    runs.await_progress();
    for _ in 0..rounds {
        let mut order = faults.to_vec();
        order.sort_by_cached_key(|_| random.number());
        for fault in order {
            let (leader, term) = injector.leader();
            println!("{:.3?}: {fault:?}, while n{leader} leads in term {term}", shared.began.elapsed());
            injector.inject(fault, leader, &shared);
            runs.await_progress();
            *leader_changes.entry(fault).or_default() += u64::from(injector.leader().1 > term);
        }
    }
    runs.await_required(&shared);
    injector.cluster.caught_up();
    shared.is_over.store(true, Ordering::SeqCst);
    println!("{:.3?}: faults that have changed the leader: {leader_changes:?}", shared.began.elapsed());

    let results = threads.into_iter().map(|thread| thread.join().expect("the workload does not panic"));
    let report: String = runs.0.iter().zip(results).map(|(run, found)| describe(run.workload.name, &found)).collect();
    assert!(report.is_empty(), "guarantees are broken with {settings}\n{report}");
    assert!(leader_changes.iter().all(|(fault, count)| *count == rounds || !fault.changes_leader()));
    injector.cluster.settled();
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
