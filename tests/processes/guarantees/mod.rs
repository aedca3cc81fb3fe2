//! Checks the guarantees of `host/docs/concepts/guarantees.md` on generated histories. Redis
//! clients use all nodes of a real cluster, while a seed selects their commands and the order of
//! the faults.
//!
//! - `schedule.rs` runs workloads under the faults of `faults.rs`. `run.rs` has what they share.
//! - `client.rs` records what becomes of each command, and `ledger.rs` compares that with a list.
//! - Each of [`WORKLOADS`] is a file with clients, a checker, and wrong histories that it rejects.
//! - `native.rs` is a workload of the native client. `hostile.rs` runs it beside hostile clients.
//! - `import.rs` runs `outboard import` while the leader changes.
//!
//! A round has each fault of its test once. The seed does not determine the timing, so a failure
//! may need several rounds to occur again:
//!
//! ```text
//! GUARANTEES_SEED=7 GUARANTEES_ROUNDS=10 GUARANTEES_WORKLOADS=order,watch \
//!   cargo test --test processes -- --nocapture guarantees_hold_when_nodes_crash
//! ```

#![allow(clippy::print_stdout, reason = "a failed test shows its seed and its faults")]

mod caches;
mod client;
mod expiry;
mod faults;
mod hostile;
mod import;
mod ledger;
mod messages;
mod native;
mod order;
mod queues;
mod registers;
mod run;
mod schedule;
mod transactions;
mod watch;

use crate::OUTBOARD;
use faults::Fault;
use outboard_tests::Cluster;
use run::Workload;
use schedule::Schedule;

const WORKLOADS: [Workload; 8] = [
    order::WORKLOAD,
    registers::WORKLOAD,
    transactions::WORKLOAD,
    watch::WORKLOAD,
    expiry::WORKLOAD,
    queues::WORKLOAD,
    messages::WORKLOAD,
    caches::WORKLOAD,
];

#[test]
fn guarantees_hold_during_planned_changes() {
    let faults = [
        Fault::Transfer,
        Fault::TerminateLeader,
        Fault::TerminateFollower,
        Fault::DemoteLeader,
        Fault::RemoveLeader,
        Fault::UpgradeAndRollback,
        Fault::LowerLimit,
        Fault::LongScripts,
    ];
    schedule::check(&WORKLOADS, &faults, 2, 1);
}

#[test]
fn guarantees_hold_when_nodes_crash() {
    schedule::check(&WORKLOADS, &[Fault::KillLeader, Fault::KillFollower, Fault::KillAll], 1, 3);
}

#[test]
fn guarantees_hold_during_pauses_and_partitions() {
    let faults = [
        Fault::FreezeLeader,
        Fault::FreezeFollower,
        Fault::FreezeLeaderBeyondTimeout,
        Fault::FreezeFollowersBeyondTimeout,
        Fault::IsolateLeader,
        Fault::IsolateFollower,
        Fault::LoseRepliesBeyondTimeout,
        Fault::BadNetwork,
    ];
    schedule::check(&WORKLOADS, &faults, 1, 1);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_queues_lose_no_job_on_full_disks() {
    schedule::check(&[queues::WORKLOAD], &[Fault::FullDisks, Fault::KillLeader], 1, 2);
}

#[test]
fn native_clients_are_linearizable_during_crashes_pauses_and_partitions() {
    let faults = [
        Fault::KillLeader,
        Fault::Outage,
        Fault::FreezeLeader,
        Fault::IsolateLeader,
        Fault::Bridge,
        Fault::BlockInbound,
        Fault::BlockOutbound,
        Fault::Storm,
    ];
    let cluster = Cluster::create_behind_proxy(OUTBOARD, run::NODES).with_redis().started();
    let mut schedule = Schedule::start(cluster, &[native::WORKLOAD], schedule::number("SEED", 1));
    schedule.run_rounds(&faults, 1);
    schedule.finish();
}

#[test]
#[ignore = "changes the leader 600 times"]
fn order_holds_in_200_transfers_stops_and_kills_manually() {
    schedule::check(&[order::WORKLOAD], &[Fault::Transfer, Fault::TerminateLeader, Fault::KillLeader], 10, 20);
}

#[test]
#[ignore = "changes the leader 400 times"]
fn order_holds_in_200_pauses_and_partitions_manually() {
    schedule::check(&[order::WORKLOAD], &[Fault::FreezeLeader, Fault::IsolateLeader], 10, 20);
}

/// A new node applies the whole log, so each cluster has only a few rounds.
#[test]
#[ignore = "changes the leader 200 times"]
fn order_holds_in_200_removals_manually() {
    schedule::check(&[order::WORKLOAD], &[Fault::RemoveLeader], 40, 5);
}
