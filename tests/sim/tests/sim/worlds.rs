//! Simulations: a fixed set of seeds, every seed that has found a bug, and
//! mutations that the checks must find.
//!
//! A seed reproduces a bug only in the version of the simulator that found it. So each of these
//! bugs also has a test in the crate that it belongs to, which is named beside the seed.

use outboard_sim::campaign::{Campaign, Outcome};
use outboard_sim::engines::Engines;
use outboard_sim::mutation::Mutation;
use outboard_sim::plan::{Fault, Plan, Rate};
use outboard_sim::{shrink, simulation};
use outboard_test_support::by_tier;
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

#[test]
fn further_seeds_violate_no_invariant() {
    (140..by_tier(145, 640)).for_each(assert_holds);
}

#[test]
fn the_others_keep_serving_while_a_minority_has_slow_hung_or_full_disks() {
    let Outcome { failures, figures, .. } = campaign(0..by_tier(2, 40), 1, Plan::with_sick_minority);
    let failures: Vec<_> = failures.iter().map(|(plan, failure)| (plan.line(), failure)).collect();
    assert!(failures.is_empty(), "{failures:#?}");
    assert_eq!(figures.of(Fault::SickDisk), figures.schedules);
}

#[test]
#[ignore = "slow"]
fn a_sick_disk_that_its_node_does_not_notice_stops_the_others() {
    let outcome = campaign(0..40, 1, |seed| Plan { watches_disks: false, ..Plan::with_sick_minority(seed) });
    assert_eq!(outcome.failures.first().map(|(_, failure)| failure.violation.check), Some("service"));
}

/// A schedule with many pipelines, and only these faults.
fn with_pipelines(seed: u64, faults: &[Fault]) -> Plan {
    let rate = |fault| if fault == Fault::Trap { Rate::PerMillion(50_000) } else { Rate::EveryUs(700_000) };
    let rates = faults.iter().map(|fault| (*fault, rate(*fault))).collect();
    Plan { nodes: 3, clients: 0, queues: false, pipelines: 4, faults_us: 5_000_000, rates, ..Plan::of(seed) }
}

#[test]
fn pipelines_keep_their_order_while_the_leader_keeps_changing() {
    let faults = [Fault::Transfer, Fault::Stop, Fault::Kill, Fault::Pause, Fault::Partition, Fault::LinkFlap];
    let plan = |seed| with_pipelines(seed, &[faults[seed as usize % faults.len()], Fault::Trap]);
    let Outcome { failures, figures, .. } = campaign(0..by_tier(3, 60), 1, plan);
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(figures.pipelined > 50 * figures.schedules && figures.terms > figures.schedules, "{figures}");
}

/// As during a rolling upgrade.
#[test]
fn retries_alone_keep_the_order_across_planned_changes_of_the_leader() {
    let planned = [Fault::Transfer, Fault::Stop];
    let plan = |seed| Plan { mutation: Some(Mutation::OrderIgnored), ..with_pipelines(seed, &planned) };
    let Outcome { failures, figures, .. } = campaign(0..by_tier(2, 30), 1, plan);
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(figures.pipelined > 50 * figures.schedules && figures.terms > figures.schedules, "{figures}");
}

#[test]
fn reads_with_a_lease_are_linearizable_while_clocks_drift_and_the_leader_keeps_changing() {
    use Fault::{ClockPace, Kill, Membership, PartialPartition, Partition, Pause, Sleep, Stop, Transfer};
    let faults = [ClockPace, Kill, Membership, PartialPartition, Partition, Pause, Sleep, Stop, Transfer];
    let plan = |seed| {
        let mut rates = faults.map(|fault| (fault, Rate::EveryUs(4_000_000))).to_vec();
        rates.push((Fault::Delay, Rate::PerMillion(20_000)));
        let drawn = Plan { nodes: 3, engine: 0, queues: false, pipelines: 0, pause_us: 100_000, ..Plan::of(seed) };
        Plan { read_leases: true, faults_us: 8_000_000, rates, ..drawn }
    };
    let Outcome { failures, figures, .. } = campaign(0..by_tier(2, 12), 1, plan);
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(figures.lease_reads > 10 * figures.schedules && figures.terms > figures.schedules, "{figures}");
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

#[test]
fn two_runs_of_a_seed_are_identical_and_runs_of_two_seeds_differ() {
    let mut hashes = BTreeSet::new();
    let count = by_tier(2, 12);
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

/// REGRESSIONS D1. Test in the log:
/// `d1_entries_that_recovery_reports_after_a_failed_sync_are_durable`.
#[test]
#[ignore = "slow"]
fn seed_5_data_that_is_read_after_a_failed_sync_is_written_again() {
    assert_holds(5);
}

/// Test in the Raft core: `tickets_are_not_reused_after_a_restart`.
#[test]
#[ignore = "slow"]
fn seed_220_a_response_to_an_earlier_run_of_a_process_is_ignored() {
    assert_holds(220);
}

/// Test in the append worker:
/// `a_snapshot_is_installed_only_after_earlier_log_writes_are_durable`.
#[test]
#[ignore = "slow"]
fn seed_9402_tables_are_never_ahead_of_the_terms_in_the_log() {
    assert_holds(9402);
}

/// Test in the state machine: `a_granted_write_behind_a_deferred_one_is_still_known_to_be_long`.
#[test]
#[ignore = "slow"]
fn seed_82_two_long_writes_do_not_defer_each_other_for_ever() {
    assert_holds(82);
}

/// A granted write outlasts a short timeout, also if the leader then loses its majority.
#[test]
#[ignore = "slow"]
fn seed_2538_a_granted_write_that_does_not_commit_gets_a_response() {
    assert_holds(2_538);
}

#[test]
#[ignore = "slow"]
fn seeds_305_and_3804_a_lost_message_about_a_format_level_is_repeated() {
    assert_holds(305);
    assert_holds(3804);
}

/// Test in the network crate:
/// `a_node_connects_back_to_an_unlisted_peer_as_long_as_that_peer_connects_to_it`.
#[test]
#[ignore = "slow"]
fn seed_92_a_restarted_node_responds_to_a_leader_that_joined_in_the_meantime() {
    assert_holds(92);
}

/// Test in the state machine:
/// `an_engine_switch_waits_for_its_component_even_if_the_running_one_has_just_arrived`.
#[test]
#[ignore = "slow"]
fn seed_10327_a_new_node_pauses_at_an_engine_switch_until_it_has_the_component() {
    assert_holds(10_327);
}

/// Test in the log:
/// `an_unused_new_segment_is_counted_as_one_spare_when_its_number_is_reused`.
#[test]
#[ignore = "slow"]
fn seed_28309_a_spare_segment_is_counted_once() {
    assert_holds(28_309);
}

/// REGRESSIONS D5. Test in the Raft core: the script
/// `a_leader_that_cannot_read_its_log_leaves_the_lead`.
#[test]
#[ignore = "slow"]
fn seed_28466_a_leader_that_cannot_read_entries_that_others_lack_steps_down() {
    assert_holds(28_466);
}

/// Test in the node: `a_leader_with_outdated_tables_does_not_add_a_removed_node_again`.
#[test]
#[ignore = "slow"]
fn seed_127767_a_leader_with_old_tables_does_not_add_a_removed_node_again() {
    assert_holds(127_767);
}

/// Test in the node:
/// `writes_that_wait_for_slow_tables_get_a_response_after_a_snapshot`.
#[test]
#[ignore = "slow"]
fn seed_315991_a_request_that_waits_for_slow_tables_gets_a_response_after_a_snapshot() {
    assert_holds(315_991);
}

/// Test in the log:
/// `a_crash_while_a_lost_log_is_replaced_leaves_no_log_or_one_with_the_loss_recorded`.
#[test]
#[ignore = "slow"]
fn seed_600172_an_interrupted_attempt_to_record_a_loss_does_not_prevent_a_start() {
    assert_holds(600_172);
}

/// Test in the log: `a_log_that_replaces_a_lost_one_reuses_no_epoch`.
#[test]
#[ignore = "slow"]
fn seed_604356_a_node_that_lost_its_log_ignores_responses_to_its_earlier_runs() {
    assert_holds(604_356);
}

/// Test in the node:
/// `a_data_loss_gets_a_higher_id_than_the_last_one_even_if_the_clock_went_back`.
#[test]
#[ignore = "slow"]
fn seed_759742_two_data_losses_have_different_ids_even_if_the_clock_went_back() {
    assert_holds(759_742);
}

/// Test in the node: `a_leader_asks_a_reconnected_peer_whether_its_snapshot_is_installed`.
#[test]
#[ignore = "slow"]
fn seed_702411_a_leader_does_not_wait_for_a_snapshot_that_is_installed() {
    assert_holds(702_411);
}

/// A component arrived after the installation of a snapshot and before the log was reset to start
/// after that snapshot.
#[test]
#[ignore = "slow"]
fn seed_841505_an_installed_snapshot_is_reported_before_the_entries_after_it() {
    assert_holds(841_505);
}

/// One of five voters was permanently lost, and a leader with a wrong state sent it to another node
/// in a snapshot. Two nodes had one state and two nodes another.
#[test]
#[ignore = "slow"]
fn seeds_1169_1791_and_4888_the_operator_decides_if_no_majority_has_the_same_state() {
    [1_169, 1_791, 4_888].into_iter().for_each(assert_holds);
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
            Mutation::OrderIgnored => &["order"],
            Mutation::WaitersPoll => &["waiting"],
            Mutation::LossesAllowed => &["linearizability", "queues", "stale reads", "expiry"],
        };
        // Few schedules show these two, and the first ones that do not would take minutes.
        let rare = [(Mutation::VotesForgotten, 360), (Mutation::LossesAllowed, 302)];
        let first = rare.into_iter().find(|(it, _)| *it == mutation).map_or(0, |(_, seed)| seed);
        let outcome = campaign(first..first + 500, 1, |seed| Plan { mutation: Some(mutation), ..Plan::of(seed) });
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
