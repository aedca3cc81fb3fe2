//! Simulations: a fixed set of seeds, and mutations that the checks must find.
//!
//! A seed reproduces a bug only in the version of the simulator that found it. So a bug gets a test
//! of its mechanism, in `stepped` or in the crate that it belongs to.

use outboard_sim::campaign::{Campaign, Outcome};
use outboard_sim::engines::Engines;
use outboard_sim::mutation::Mutation;
use outboard_sim::plan::{Fault, Plan, Rate};
use outboard_sim::report::Figures;
use outboard_sim::{shrink, simulation};
use outboard_test_support::{Tier, both_tiers};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

static ENGINES: LazyLock<Engines> = LazyLock::new(|| Engines::compile().expect("the engines are valid"));

fn campaign(seeds: Range<u64>, failures_max: usize, plan: impl Fn(u64) -> Plan + Sync) -> Outcome {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    Campaign { seeds, limit: None, threads, failures_max }.run(&ENGINES, plan, |_| {})
}

fn assert_holds(seed: u64) {
    let plan = Plan::of(seed);
    let report = simulation::run(&plan, &ENGINES, false);
    assert_eq!(report.failure, None, "to repeat it: {}", plan.line());
}

#[test]
#[ignore = "slow"]
fn a_fixed_set_of_seeds_violates_no_invariant() {
    let outcome = campaign(0..140, 1, Plan::of);
    let failures: Vec<_> = outcome.failures.iter().map(|(plan, failure)| (plan.line(), failure)).collect();
    assert!(failures.is_empty(), "{failures:#?}");
    let figures = outcome.figures;
    assert_eq!((figures.schedules, figures.undecided), (140, 0));
    assert!(figures.answered > 10_000 && figures.upgrades > 20 && figures.snapshots > 40, "too few events: {figures}");
    assert!(figures.of(Fault::SnapshotCut) > 15, "too few interrupted snapshots: {figures}");
    assert!(
        figures.joined > 20 && figures.changes > 20 && figures.removal_notices > 10,
        "too few membership changes: {figures}"
    );
    assert!(figures.taken > 500 && figures.turns > 200 && figures.left > 50, "too few waiting clients: {figures}");
    assert!(figures.pipelined > 3_000 && figures.pipelined_errors > 300, "too few pipelined commands: {figures}");
    assert!(figures.lease_reads > 1_000, "too few reads with a lease: {figures}");
    assert!(figures.losses_prevented > 2, "too few faulty conversions: {figures}");
    assert!(figures.of(Fault::Wipe) > 5, "too few lost disks: {figures}");
    assert!(figures.set_aside > 5 && figures.restored > 2, "too few repaired tables: {figures}");
}

fn further_seeds_violate_no_invariant(tier: Tier) {
    (140..tier.pick(145, 640)).for_each(assert_holds);
}
both_tiers!(further_seeds_violate_no_invariant);

fn the_others_keep_serving_while_a_minority_has_slow_hung_or_full_disks(tier: Tier) {
    let Outcome { failures, figures, .. } = campaign(0..tier.pick(2, 40), 1, Plan::with_sick_minority);
    let failures: Vec<_> = failures.iter().map(|(plan, failure)| (plan.line(), failure)).collect();
    assert!(failures.is_empty(), "{failures:#?}");
    assert_eq!(figures.of(Fault::SickDisk), figures.schedules);
}
both_tiers!(the_others_keep_serving_while_a_minority_has_slow_hung_or_full_disks);

#[test]
#[ignore = "slow"]
fn a_sick_disk_that_its_node_does_not_notice_stops_the_others() {
    let outcome = campaign(0..40, 1, |seed| Plan { watches_disks: false, ..Plan::with_sick_minority(seed) });
    assert_eq!(outcome.failures.first().map(|(_, failure)| failure.violation.check), Some("service"));
}

fn no_client_notices_planned_changes_and_no_node_that_is_behind_gets_the_lead(tier: Tier) {
    let Outcome { failures, figures, .. } = campaign(0..tier.pick(2, 24), 1, Plan::with_maintenance);
    let failures: Vec<_> = failures.iter().map(|(plan, failure)| (plan.line(), failure)).collect();
    assert!(failures.is_empty(), "{failures:#?}");
    let each = |count: u64| count / figures.schedules;
    assert!(each(figures.answered) > 400 && each(figures.terms) > 3 && each(figures.changes) > 0, "{figures}");
}
both_tiers!(no_client_notices_planned_changes_and_no_node_that_is_behind_gets_the_lead);

#[test]
#[ignore = "slow"]
fn a_hand_over_that_looks_only_at_the_logs_goes_to_a_node_that_is_behind() {
    let outcome = campaign(0..24, 1, |seed| Plan { feigns_readiness: true, ..Plan::with_maintenance(seed) });
    let found = outcome.failures.first().map(|(_, failure)| failure.violation.check);
    assert!(matches!(found, Some("hand-over" | "service")), "{found:?}");
}

/// A schedule with many pipelines, and only these faults.
fn with_pipelines(seed: u64, faults: &[Fault]) -> Plan {
    let rate = |fault| if fault == Fault::Trap { Rate::PerMillion(50_000) } else { Rate::EveryUs(700_000) };
    let rates = faults.iter().map(|fault| (*fault, rate(*fault))).collect();
    Plan { nodes: 3, clients: 0, queues: false, pipelines: 4, faults_us: 5_000_000, rates, ..Plan::of(seed) }
}

fn pipelines_keep_their_order_while_the_leader_keeps_changing(tier: Tier) {
    let faults = [Fault::Transfer, Fault::Stop, Fault::Kill, Fault::Pause, Fault::Partition, Fault::LinkFlap];
    let plan = |seed| with_pipelines(seed, &[faults[seed as usize % faults.len()], Fault::Trap]);
    let Outcome { failures, figures, .. } = campaign(0..tier.pick(3, 60), 1, plan);
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(figures.pipelined > 50 * figures.schedules && figures.terms > figures.schedules, "{figures}");
}
both_tiers!(pipelines_keep_their_order_while_the_leader_keeps_changing);

/// As during a rolling upgrade.
fn retries_alone_keep_the_order_across_planned_changes_of_the_leader(tier: Tier) {
    let planned = [Fault::Transfer, Fault::Stop];
    let plan = |seed| Plan { mutation: Some(Mutation::OrderIgnored), ..with_pipelines(seed, &planned) };
    let Outcome { failures, figures, .. } = campaign(0..tier.pick(2, 30), 1, plan);
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(figures.pipelined > 50 * figures.schedules && figures.terms > figures.schedules, "{figures}");
}
both_tiers!(retries_alone_keep_the_order_across_planned_changes_of_the_leader);

fn reads_with_a_lease_are_linearizable_while_clocks_drift_and_the_leader_keeps_changing(tier: Tier) {
    use Fault::{ClockPace, Kill, Membership, PartialPartition, Partition, Pause, Sleep, Stop, Transfer};
    let faults = [ClockPace, Kill, Membership, PartialPartition, Partition, Pause, Sleep, Stop, Transfer];
    let plan = |seed| {
        let mut rates = faults.map(|fault| (fault, Rate::EveryUs(4_000_000))).to_vec();
        rates.push((Fault::Delay, Rate::PerMillion(20_000)));
        let drawn = Plan { nodes: 3, engine: 0, queues: false, pipelines: 0, pause_us: 100_000, ..Plan::of(seed) };
        Plan { read_leases: true, faults_us: 8_000_000, rates, ..drawn }
    };
    let Outcome { failures, figures, .. } = campaign(0..tier.pick(2, 12), 1, plan);
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(figures.lease_reads > 10 * figures.schedules && figures.terms > figures.schedules, "{figures}");
}
both_tiers!(reads_with_a_lease_are_linearizable_while_clocks_drift_and_the_leader_keeps_changing);

/// A schedule with queues, and only these faults, each at this mean interval in microseconds.
fn with_queues(seed: u64, faults: &[Fault], every_us: u64) -> Plan {
    let rates = faults.iter().map(|fault| (*fault, Rate::EveryUs(every_us))).collect();
    Plan { nodes: 3, clients: 0, engine: 2, queues: true, pipelines: 0, faults_us: 12_000_000, rates, ..Plan::of(seed) }
}

fn assert_all_hold(outcome: Outcome) -> Figures {
    let failures: Vec<_> = outcome.failures.iter().map(|(plan, failure)| (plan.seed, failure)).collect();
    assert!(failures.is_empty(), "{failures:#?}");
    outcome.figures
}

fn no_job_is_lost_and_few_are_repeated_while_nodes_are_killed(tier: Tier) {
    let plan = |seed| with_queues(seed, &[Fault::Kill], 700_000);
    let figures = assert_all_hold(campaign(0..tier.pick(8, 40), 1, plan));
    assert!(figures.repeated > 0 && figures.returned > figures.repeated, "{figures}");
}
both_tiers!(no_job_is_lost_and_few_are_repeated_while_nodes_are_killed);

fn no_job_is_lost_while_the_disks_have_no_room_and_nodes_fail(tier: Tier) {
    let plan = |seed| with_queues(seed, &[Fault::NoRoom, Fault::PowerLoss, Fault::Partition], 3_000_000);
    let figures = assert_all_hold(campaign(0..tier.pick(2, 30), 1, plan));
    assert!(figures.stopped_takes > 0 && figures.taken > 10 * figures.schedules, "{figures}");
}
both_tiers!(no_job_is_lost_while_the_disks_have_no_room_and_nodes_fail);

/// A node is back before the next one stops, as in a rolling restart.
fn no_job_is_repeated_after_a_planned_restart(tier: Tier) {
    let plan = |seed| Plan { faults_us: 30_000_000, ..with_queues(seed, &[Fault::Stop, Fault::Transfer], 7_000_000) };
    let figures = assert_all_hold(campaign(0..tier.pick(1, 16), 1, plan));
    assert!(figures.of(Fault::Stop) > 2 * figures.schedules && figures.taken > 10 * figures.schedules, "{figures}");
    assert_eq!(figures.repeated, 0);
}
both_tiers!(no_job_is_repeated_after_a_planned_restart);

fn no_client_waits_long_beside_connections_that_pipeline_expensive_writes(tier: Tier) {
    let figures = assert_all_hold(campaign(0..tier.pick(1, 6), 1, Plan::with_greedy_clients));
    assert!(figures.greedy_writes > 20 * figures.schedules && figures.answered > 20 * figures.schedules, "{figures}");
}
both_tiers!(no_client_waits_long_beside_connections_that_pipeline_expensive_writes);

fn an_old_copy_never_acknowledges_a_write_while_it_can_reach_the_cluster(tier: Tier) {
    let figures = assert_all_hold(campaign(3..tier.pick(12, 100), 1, Plan::with_old_copies));
    assert!(figures.copies_caught_up > figures.schedules / 2, "too few old copies: {figures}");
    assert!(figures.rejoined > figures.schedules / 8 && figures.stray_writes > 0, "too few only voters: {figures}");
}
both_tiers!(an_old_copy_never_acknowledges_a_write_while_it_can_reach_the_cluster);

/// In this schedule, a new node has the cluster's log, but has not applied it when it notices the fork.
#[test]
fn a_new_node_does_not_give_way_to_an_old_copy_while_it_catches_up() {
    assert_all_hold(campaign(2282..2283, 1, Plan::with_old_copies));
}

#[test]
fn an_old_copy_that_does_not_wait_for_calls_is_a_second_cluster() {
    let outcome = campaign(3..40, 1, |seed| Plan::with_mutation(seed, Mutation::CallsNotAwaited));
    assert_eq!(outcome.failures.first().map(|(_, failure)| failure.violation.check), Some("two clusters"));
}

/// Among all faults, a rollback succeeds too rarely for a fixed set of seeds to have one.
#[test]
#[ignore = "slow"]
fn a_rollback_succeeds_in_a_schedule_whose_only_faults_are_upgrades() {
    let others = Fault::ALL.into_iter().filter(|fault| *fault != Fault::Upgrade).collect();
    let plans = (0..3_000).map(|seed| Plan::of(seed).without(&others));
    assert!(plans.filter(|plan| plan.faulty_conversions && !plan.rates.is_empty()).any(|plan| {
        let report = simulation::run(&plan, &ENGINES, false);
        assert_eq!(report.failure, None, "to repeat it: {}", plan.line());
        report.figures.rollbacks > 0
    }));
}

fn two_runs_of_a_seed_are_identical_and_runs_of_two_seeds_differ(tier: Tier) {
    let mut hashes = BTreeSet::new();
    let count = tier.pick(2, 12);
    for seed in (200..).take(count) {
        let plan = Plan::of(seed);
        let first = simulation::run(&plan, &ENGINES, false);
        let recorded = simulation::run(&plan, &ENGINES, true);
        assert_eq!(first.trace_hash, recorded.trace_hash, "seed {seed}");
        assert_eq!(first.figures, recorded.figures, "seed {seed}");
        assert!(first.lines.is_empty() && !recorded.lines.is_empty());
        hashes.insert(first.trace_hash);
    }
    assert_eq!(hashes.len(), count);
}
both_tiers!(two_runs_of_a_seed_are_identical_and_runs_of_two_seeds_differ);

#[test]
#[ignore = "slow"]
fn parallel_simulations_do_not_affect_each_other() {
    let single = simulation::run(&Plan::of(300), &ENGINES, false);
    let parallel: Vec<_> = std::thread::scope(|scope| {
        let runs: Vec<_> = (0..4).map(|_| scope.spawn(|| simulation::run(&Plan::of(300), &ENGINES, false))).collect();
        runs.into_iter().map(|run| run.join().expect("a simulation does not panic").trace_hash).collect()
    });
    assert!(parallel.iter().all(|hash| *hash == single.trace_hash));
}

/// The checks must find every mutation within a limited number of seeds, with a check that is
/// related to it.
#[test]
#[ignore = "slow"]
fn the_checks_find_every_mutation() {
    for mutation in Mutation::ALL {
        let checks: &[&str] = match mutation {
            // A node that detects its data loss is suspended, and too few others may remain for the
            // cluster to recover. The node also halts if a message of the leader reveals the loss.
            Mutation::SyncsDropped | Mutation::AckBeforeSync => {
                &["start", "leader completeness", "votes", "durability", "recovery", "halts"]
            }
            Mutation::DiskGoesBack => {
                &["halts", "leader completeness", "votes", "state machine safety", "linearizability", "election safety"]
            }
            Mutation::VotesForgotten => &["votes", "election safety", "start"],
            Mutation::TablesForgotten => &["start"],
            Mutation::StaleReads | Mutation::WritesInvented => &["linearizability"],
            Mutation::EntriesAltered => &["log matching", "hash chains", "state machine safety"],
            Mutation::TableWritesLost => &["hash chains", "linearizability", "tables"],
            Mutation::WakesDropped => &["wake-ups"],
            Mutation::ElementsOvertake | Mutation::IdsRenewed | Mutation::LeftWaitersTake => &["queues"],
            Mutation::ReturnsOmitted => &["queues"],
            Mutation::ReceiptsDropped => &["repeats"],
            Mutation::OverrunsIgnored => &["fair turns"],
            Mutation::CallsNotAwaited | Mutation::ReportsDropped => &["two clusters"],
            Mutation::OrderIgnored => &["order"],
            Mutation::WaitersPoll => &["waiting"],
            Mutation::LossesAllowed => &["linearizability", "queues", "stale reads", "expiry"],
        };
        // Few schedules show these two, and the first ones that do not would take minutes.
        let rare = [(Mutation::VotesForgotten, 407), (Mutation::LossesAllowed, 351)];
        let first = rare.into_iter().find(|(it, _)| *it == mutation).map_or(0, |(_, seed)| seed);
        let outcome = campaign(first..first + 500, 1, |seed| Plan::with_mutation(seed, mutation));
        let Some((plan, failure)) = outcome.failures.first() else { panic!("no check found {}", mutation.name()) };
        let check = failure.violation.check;
        assert!(checks.contains(&check), "{} was found by {check}: {}", mutation.name(), plan.line());
    }
}

#[test]
#[ignore = "slow"]
fn a_failing_plan_shrinks_and_fails_in_the_same_way() {
    let outcome = campaign(0..50, 5, |seed| Plan { mutation: Some(Mutation::WritesInvented), ..Plan::of(seed) });
    // The earliest failure needs the least time to shrink.
    let earliest = outcome.failures.iter().min_by_key(|(_, failure)| failure.at_us);
    let (plan, failure) = earliest.expect("the checks find the mutation");
    let (small, report) = shrink::shrink(plan, &ENGINES);
    let again = simulation::run(&small, &ENGINES, false);
    assert_eq!(again.failure, report.failure);
    assert_eq!(again.failure.expect("the smaller plan fails").violation.check, failure.violation.check);
    let shorter = small.faults_us < plan.faults_us || small.operations_max < plan.operations_max;
    assert!(small.rates.len() < plan.rates.len() && shorter, "{}", small.line());
}
