//! Nodes report whether they can run an engine: the log contains one report for each node, engine
//! and result, however slow a node or the leader is.

use crate::stepped::harness::SteppedCluster;
use outboard_raft::Payload;
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::command::{Command, Digest, EngineReadiness, TimestampedCommand};
use std::collections::BTreeMap;

/// The number of reports of each node about each engine in the log of this node.
fn reports(cluster: &mut SteppedCluster, number: usize) -> BTreeMap<(u64, Digest), usize> {
    let mut reports = BTreeMap::new();
    for entry in cluster.nodes[number].log_entries().expect("readable") {
        let Payload::Command(bytes) = &entry.payload else { continue };
        if let Command::EngineReadiness(EngineReadiness { node, digest, .. }) =
            TimestampedCommand::decode(bytes).expect("readable").command
        {
            *reports.entry((node, digest)).or_default() += 1;
        }
    }
    reports
}

/// Asserts that every node has reported exactly once about each of the three engines.
fn assert_one_each(cluster: &mut SteppedCluster, number: usize) {
    let reports = reports(cluster, number);
    assert!(reports.len() == 9 && reports.values().all(|count| *count == 1), "{reports:?}");
}

/// A cluster with three staged engines, and its leader.
fn with_engines() -> (SteppedCluster, usize) {
    let mut cluster = SteppedCluster::new();
    cluster.fetches = true;
    let leader = cluster.until_leader();
    (1..3).for_each(|engine| cluster.stage(leader, engine));
    cluster.pass_ticks(100);
    (cluster, leader)
}

#[test]
fn a_node_that_is_slow_to_apply_reports_once() {
    let mut cluster = SteppedCluster::new();
    cluster.fetches = true;
    let leader = cluster.until_leader();
    let behind = (leader + 1) % 3;
    cluster.stage(leader, 1);
    cluster.until("a request for the engine", |cluster| cluster.wanted.contains(&behind).then_some(()));
    // The node has reported, but does not apply its own report for a minute.
    cluster.behind = Some(behind);
    cluster.stage(leader, 2);
    cluster.pass_ticks(1_200);
    cluster.behind = None;
    cluster.pass_ticks(100);
    assert_one_each(&mut cluster, leader);
}

#[test]
fn a_node_that_applies_its_log_again_does_not_report_again() {
    let (mut cluster, leader) = with_engines();
    assert_one_each(&mut cluster, leader);
    cluster.restart_without_tables((leader + 1) % 3);
    cluster.pass_ticks(100);
    assert_one_each(&mut cluster, leader);
}

#[test]
fn a_leader_proposes_no_report_that_its_log_holds_already() {
    let (mut cluster, leader) = with_engines();
    let digest = Digest(cluster.engines[1].digest().0);
    let environment = cluster.environment();
    let report = |refusal| {
        RequestBody::Admin(AdminRequest::EngineReadiness(EngineReadiness { node: 3, digest, environment, refusal }))
    };
    // The leader knows the report from its tables.
    assert_eq!(cluster.submit(leader, report(None)), Response::Done);
    assert_one_each(&mut cluster, leader);
    // The leader knows the report from its own unapplied proposals. A report with another result is
    // appended once.
    cluster.behind = Some(leader);
    let refusals: Vec<_> = (0..5).map(|_| cluster.request(leader, report(Some("no memory".into())))).collect();
    cluster.pass_ticks(10);
    cluster.behind = None;
    for refusal in refusals {
        assert_eq!(cluster.answer(refusal), Response::Done);
    }
    assert_eq!(reports(&mut cluster, leader)[&(3, digest)], 2);
}

/// It may have been started with more memory than before.
#[test]
fn a_node_tests_an_engine_that_it_has_refused_again_after_a_restart() {
    let (mut cluster, leader) = with_engines();
    let digest = Digest(cluster.engines[1].digest().0);
    let environment = cluster.environment();
    let number = (leader + 1) % 3;
    let node = number as u64 + 1;
    cluster.disconnected = Some(number);
    let refusal = Some("its machine code is too large".to_owned());
    let refused = AdminRequest::EngineReadiness(EngineReadiness { node, digest, environment, refusal });
    assert_eq!(cluster.submit(leader, RequestBody::Admin(refused)), Response::Done);
    assert_eq!(reports(&mut cluster, leader)[&(node, digest)], 2);

    cluster.restart_without_tables(number);
    cluster.disconnected = None;
    cluster.until("a new report", |cluster| (reports(cluster, leader)[&(node, digest)] == 3).then_some(()));
    cluster.pass_ticks(100);
    assert_eq!(reports(&mut cluster, leader)[&(node, digest)], 3, "the new result is reported once");
}

#[test]
fn a_node_tests_an_engine_again_after_a_refusal_and_after_its_removal() {
    let (mut cluster, leader) = with_engines();
    let digest = Digest(cluster.engines[1].digest().0);
    let now = cluster.now();
    cluster.nodes[0].on_component_refused(digest, "it cannot open the tables", now);
    cluster.pass_ticks(100);
    assert_eq!(reports(&mut cluster, leader)[&(1, digest)], 2);
    cluster.until("a new report", |cluster| (reports(cluster, leader)[&(1, digest)] == 3).then_some(()));

    let removed =
        cluster.request(leader, RequestBody::Admin(AdminRequest::EngineRemove { digest: digest.to_string() }));
    assert_eq!(cluster.answer(removed), Response::Done);
    cluster.wanted.clear();
    cluster.stage(leader, 1);
    cluster.until("new tests on all nodes", |cluster| (cluster.wanted.len() == 3).then_some(()));
}
