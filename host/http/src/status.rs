//! The data of the status page: this node's own state, what the other nodes report, and the
//! history.

use crate::backend::{Backend, NodeState};
use crate::health;
use crate::history::History;
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::gateway::GatewayRequest;
use outboard_wire::health::MemberFault;
use outboard_wire::limits::http::STATUS_AGE_MAX;
use outboard_wire::metrics::{Metrics, NodeReport};
use outboard_wire::status::{ClusterStatus, DivergenceStage, MemberStatus, NodeStatus};
use serde_json::{Value, json};
use std::rc::Rc;
use std::sync::Weak;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, oneshot};
use tokio::time::timeout;

/// How long to wait for the status of the cluster. A node answers after a second at the latest,
/// even if others are silent.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The last status of the cluster, which all viewers share.
#[derive(Default)]
pub(crate) struct ClusterView(Mutex<Option<(Instant, Option<Rc<ClusterStatus>>)>>);

impl ClusterView {
    /// The status of all nodes, which is at most a second old. `None` if the node does not respond.
    /// Only one request is under way at a time.
    pub(crate) async fn get(&self, backend: &impl Backend) -> Option<Rc<ClusterStatus>> {
        let mut last = self.0.lock().await;
        if let Some((at, status)) = &*last
            && at.elapsed() < STATUS_AGE_MAX
        {
            return status.clone();
        }
        let (reply, answer) = oneshot::channel();
        backend.submit(GatewayRequest {
            body: RequestBody::Local(LocalRequest::Status),
            timeout_ms: TIMEOUT.as_millis() as u32,
            client: Weak::new(),
            // An error means that the HTTP request has ended.
            reply: Box::new(|response| drop(reply.send(response))),
        });
        let status = match timeout(TIMEOUT, answer).await {
            Ok(Ok(Response::Status(status))) => Some(Rc::new(*status)),
            Ok(_) | Err(_) => None,
        };
        *last = Some((Instant::now(), status.clone()));
        status
    }
}

/// What the page shows about the nodes. Without an answer from the cluster, it has only this node.
pub(crate) fn document(
    node: &NodeState,
    cluster: Option<&ClusterStatus>,
    metrics: &Metrics,
    history: &History,
) -> Value {
    let report = &node.report;
    let own = &report.status;
    let alone = [alone(report)];
    let members = cluster.map_or(&alone[..], |cluster| &cluster.members);
    let is_ready = health::answer("readyz", &health::readiness(Some(node)), false).0 == 200;
    let worst_fault = |member: &MemberStatus| {
        let fault = report.faults.iter().find(|fault| fault.node == member.node)?;
        Some(format!("{}: {}", member.name, fault.text))
    };
    let sick: Vec<String> = members.iter().filter_map(worst_fault).collect();
    let (level, headline) = match headline(own, members, is_ready) {
        ("ok" | "warn", _) if report.condition.above_maxmemory.is_some() => {
            ("bad", "The data is above maxmemory: writes that add data are refused".into())
        }
        ("ok" | "warn", _) if !sick.is_empty() => ("warn", sick.join(". ")),
        ("ok", _) if report.log_time.is_some_and(|time| time.needs_step()) => {
            ("warn", "The log's time is ahead of the clocks: see outboard status".into())
        }
        headline => headline,
    };
    let engine = own.engine.as_ref().map(|engine| {
        let digest = engine.digest.short();
        json!({ "name": engine.name, "version": engine.own_version(), "digest": digest, "since": own.engine_since })
    });
    let trial = own
        .trial
        .as_ref()
        .map(|trial| json!({ "commands": trial.commands, "failed": trial.failed, "different": trial.different }));
    let events = metrics.events().into_iter().map(|event| json!({ "at_ms": event.at_ms, "text": event.text }));
    json!({
        "$type": "node_view",
        "at_ms": own.wall_ms,
        "cluster": node.cluster,
        "node": own.node,
        "headline": { "level": level, "text": headline },
        "leader": own.leader,
        "leader_since_ms": report.leader_since_ms,
        "term": own.term,
        "durability": own.durability,
        "version": own.version,
        "members": members.iter().map(|it| member(it, &report.faults)).collect::<Vec<Value>>(),
        "engine": engine,
        "engine_change": own.engine_change,
        "conversion": own.conversion.as_ref().map(|conversion| {
            json!({ "records": conversion.records, "percent": conversion.percent() })
        }),
        "trial": trial,
        "full_disks": own.full_disks,
        "events": events.rev().collect::<Vec<Value>>(),
        "history": history.document(),
    })
}

/// The most important fact about the cluster, and how bad it is: `ok`, `warn` or `bad`.
fn headline(own: &NodeStatus, members: &[MemberStatus], is_ready: bool) -> (&'static str, String) {
    if own.leader.is_none() {
        return ("bad", "There is no leader".into());
    }
    type Problem = (&'static str, &'static str, fn(&MemberStatus, &NodeStatus) -> bool);
    let problems: [Problem; 5] = [
        ("bad", "No space left on the disk of", |member, own| own.full_disks.contains(&member.node)),
        ("warn", "No response from", |member, _| member.status.is_none()),
        ("warn", "Trouble with the data of", |member, _| member.status.as_ref().is_some_and(has_wrong_data)),
        ("warn", "The engine is missing on", |member, _| {
            member.status.as_ref().is_some_and(|status| status.missing_engine.is_some())
        }),
        ("warn", "Wrong clock on", |member, _| member.has_wrong_clock()),
    ];
    for (level, text, concerns) in problems {
        let names: Vec<&str> =
            members.iter().filter(|member| concerns(member, own)).map(|member| member.name.as_str()).collect();
        if !names.is_empty() {
            return (level, format!("{text} {}", names.join(", ")));
        }
    }
    match members.len() {
        _ if !is_ready => ("warn", "This node is catching up".into()),
        1 => ("ok", "The node is up".into()),
        count => ("ok", format!("All {count} nodes are up")),
    }
}

fn has_wrong_data(status: &NodeStatus) -> bool {
    differs(status) || status.damage.is_some() || status.suspended
}

/// Whether the node's state differs from that of another node, and is not restored yet.
pub(crate) fn differs(status: &NodeStatus) -> bool {
    status.diverged.as_ref().is_some_and(|found| found.stage != DivergenceStage::Restored)
}

/// This node as the only known member.
fn alone(report: &NodeReport) -> MemberStatus {
    let status = report.status.clone();
    MemberStatus {
        node: status.node,
        name: status.name.clone(),
        address: status.address.clone(),
        voter: report.is_voter,
        rtt_us: None,
        clock_ahead_ms: report.clock_ahead_ms,
        status: Some(status),
    }
}

fn member(member: &MemberStatus, faults: &[MemberFault]) -> Value {
    let faults = faults.iter().filter(|fault| fault.node == member.node);
    json!({
        "node": member.node,
        "name": member.name,
        "address": member.address,
        "voter": member.voter,
        "rtt_us": member.rtt_us,
        "clock_ahead_ms": member.clock_ahead_ms,
        "has_wrong_clock": member.has_wrong_clock(),
        "faults": faults.map(|fault| json!({ "cause": fault.cause.name(), "text": fault.text })).collect::<Value>(),
        "status": member.status.as_ref().map(status),
    })
}

fn status(status: &NodeStatus) -> Value {
    json!({
        "role": status.role,
        "term": status.term,
        "log_first": status.log_first,
        "log_last": status.log_last,
        "commit": status.commit,
        "applied": status.applied,
        "uptime_ms": status.uptime_ms,
        "data_bytes": status.disk_bytes,
        "disk": status.disk.map(|disk| json!({ "total": disk.total, "free": disk.free, "is_low": disk.is_low() })),
        "missing_engine": status.missing_engine,
        "suspended": status.suspended,
        "diverged": differs(status),
        "damage": status.damage.is_some(),
        "version": status.version,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::report;

    #[test]
    fn the_headline_is_the_worst_that_there_is_to_say() {
        let mut own = report().status;
        let up = alone(&report());
        let mut down = MemberStatus { node: 2, name: "n2".into(), ..up.clone() };
        assert_eq!(headline(&own, std::slice::from_ref(&up), true), ("ok", "The node is up".into()));
        assert_eq!(headline(&own, &[up.clone(), down.clone()], true), ("ok", "All 2 nodes are up".into()));
        down.clock_ahead_ms = Some(90_000);
        assert_eq!(headline(&own, &[up.clone(), down.clone()], true), ("warn", "Wrong clock on n2".into()));
        down.status = None;
        assert_eq!(headline(&own, &[up.clone(), down.clone()], true), ("warn", "No response from n2".into()));
        own.full_disks = vec![1, 2];
        let full = ("bad", "No space left on the disk of n1, n2".into());
        assert_eq!(headline(&own, &[up.clone(), down.clone()], true), full);
        own.leader = None;
        assert_eq!(headline(&own, &[up, down], false), ("bad", "There is no leader".into()));
    }
}
