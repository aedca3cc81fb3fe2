//! Staged engines. Every node tests each staged engine and reports the result in the log: ready, or
//! refused with a reason.
//!
//! Invariant: the log holds one report for each node, engine and result. The control state shows a
//! report only when its entry is applied. Until then, a node remembers which reports it has sent,
//! and a leader which reports it has proposed. A report that is lost is sent again after a timeout,
//! which doubles each time.

use crate::action::{Action, OwnerAction};
use crate::core::node::NodeState;
use crate::event::{EngineCheck, Now};
use crate::jobs::ApplyJob;
use outboard_raft::{Index, NodeId, Position, Term};
use outboard_wire::client::{AdminRequest, Request, RequestBody};
use outboard_wire::command::{Command, Digest, EngineReadiness, EngineRecord};
use std::collections::{BTreeMap, BTreeSet};

/// This node's engine, and its progress with the staged engines.
pub(crate) struct Engines {
    /// The engine that this node proposes if the cluster does not have one yet.
    own: EngineRecord,
    /// The last term in which this node has proposed it.
    own_proposed: Term,
    /// The active engine, if this node does not have its component.
    missing: Option<EngineRecord>,
    /// Number of the sandbox environment in which the engines were tested.
    environment: u32,
    /// Engines that are being fetched or compiled.
    preparing: BTreeSet<Digest>,
    /// Engines that were tested: `None` if the engine is ready, otherwise the reason why it is
    /// refused.
    results: BTreeMap<Digest, Option<String>>,
    /// For refused engines: when they are tested again, and the pause before that, in microseconds.
    retests: BTreeMap<Digest, (u64, u64)>,
    /// This node's reports that the control state does not show yet.
    unapplied: BTreeMap<Digest, UnappliedReport>,
    /// Readiness reports that this node has proposed as the leader and not applied yet.
    proposed: Vec<(Position, EngineReadiness)>,
}

/// When to send a report that the control state does not show.
#[derive(Default)]
struct UnappliedReport {
    /// Earliest time to send it, on the core's monotonic clock, in microseconds. An earlier attempt
    /// may still succeed until then.
    not_before_us: u64,
    /// The report is not sent before this entry is applied: this node's log may already hold the
    /// report.
    not_before: Option<Index>,
    attempts: u32,
}

/// How long to wait for a report to be accepted by the leader and applied here before it is sent
/// again, in milliseconds.
const READINESS_TIMEOUT_MS: u32 = 2_000;
/// The timeout doubles with each attempt, at most this many times: up to 64 s.
const READINESS_DOUBLINGS_MAX: u32 = 5;

/// A refused engine is tested again, because the data may have changed. The pause before that
/// doubles from the first of these times to the second, in microseconds.
const RETEST_US_MIN: u64 = 10_000_000;
const RETEST_US_MAX: u64 = 600_000_000;

impl UnappliedReport {
    /// Returns whether to send the report now. If so, it also schedules the next attempt.
    fn is_due(&mut self, now: Now, applied: Index, last: Index) -> bool {
        if now.mono_us < self.not_before_us {
            return false;
        }
        // The uncommitted end of the log may have been truncated meanwhile, so `last` can be lower
        // than before.
        if applied < (*self.not_before.get_or_insert(last)).min(last) {
            return false;
        }
        let timeout_ms = u64::from(READINESS_TIMEOUT_MS) << self.attempts.min(READINESS_DOUBLINGS_MAX);
        *self = UnappliedReport {
            not_before_us: now.mono_us + timeout_ms * 1_000,
            not_before: None,
            attempts: self.attempts.saturating_add(1),
        };
        true
    }
}

impl Engines {
    pub(crate) fn new(own: EngineRecord, missing: Option<EngineRecord>, environment: u32) -> Engines {
        Engines {
            own,
            own_proposed: Term(0),
            missing,
            environment,
            preparing: BTreeSet::new(),
            results: BTreeMap::new(),
            retests: BTreeMap::new(),
            unapplied: BTreeMap::new(),
            proposed: Vec::new(),
        }
    }

    /// Requests that an engine be fetched and tested, unless that is already in progress.
    pub(crate) fn prepare(&mut self, engine: &EngineRecord, out: &mut Vec<Action>) {
        if self.preparing.insert(engine.digest) {
            out.push(Action::Owner(OwnerAction::PrepareEngine(engine.clone())));
        }
    }

    /// The active engine, if this node does not have its component. Entries cannot be applied until
    /// it does.
    pub(crate) fn missing(&self) -> Option<&EngineRecord> {
        self.missing.as_ref()
    }

    /// Entries were applied. `missing` is the engine whose missing component stops this node from
    /// applying more.
    pub(crate) fn on_applied(&mut self, missing: Option<EngineRecord>, out: &mut Vec<Action>) {
        if let Some(engine) = &missing {
            tracing::warn!(digest = %engine.digest, "apply is paused: the engine component is missing; fetching it");
            self.prepare(engine, out);
        }
        self.missing = missing;
    }

    /// Remembers a report that this node has proposed as the leader.
    pub(crate) fn on_proposed(&mut self, position: Position, readiness: EngineReadiness) {
        self.proposed.push((position, readiness));
    }

    /// Tests the staged engines that this node has not tested yet, and notes which of its reports
    /// the log lacks.
    pub(crate) fn check(&mut self, node: &NodeState, out: &mut Vec<Action>) {
        let me = node.raft.id();
        let environment = self.environment;
        let control = &node.control;
        let mut unseen = BTreeMap::new();
        self.results.retain(|digest, _| control.engine(digest).is_some());
        self.retests.retain(|digest, _| self.results.get(digest).is_some_and(Option::is_some));
        for engine in control.engines() {
            if self.retests.get(&engine.digest).is_some_and(|(due_us, _)| *due_us <= node.now.mono_us) {
                self.prepare(engine, out);
            }
            let reported = control.readiness_of(&engine.digest, me);
            let reported = reported.filter(|readiness| readiness.environment == environment);
            let refused = reported.map(|readiness| readiness.refusal.is_some());
            match self.results.get(&engine.digest).map(Option::is_some) {
                Some(result) if refused == Some(result) => {}
                Some(_) => {
                    let report = self.unapplied.remove(&engine.digest).unwrap_or_default();
                    unseen.insert(engine.digest, report);
                }
                None if refused == Some(false) => {}
                // A refused engine is tested again after each start, because the node may have more
                // memory.
                None => self.prepare(engine, out),
            }
        }
        self.unapplied = unseen;
        if let Some(engine) = self.missing.clone() {
            self.prepare(&engine, out);
        }
    }

    /// Whether this leader's log already holds a node's report.
    pub(crate) fn is_logged(&mut self, node: &NodeState, readiness: &EngineReadiness) -> bool {
        let applied = node.raft.applied();
        let term = node.raft.term();
        self.proposed.retain(|(position, _)| position.index > applied && position.term == term);
        let unapplied = self.proposed.iter().map(|(_, known)| known);
        let mut known = unapplied.chain(node.control.readiness_of(&readiness.digest, NodeId(readiness.node)));
        known.any(|known| is_same_result(known, readiness))
    }

    /// An engine was tested. Notes the result, and continues to apply entries if they were
    /// waiting for the engine.
    pub(crate) fn on_prepared(&mut self, node: &NodeState, digest: Digest, check: EngineCheck, out: &mut Vec<Action>) {
        self.preparing.remove(&digest);
        match check {
            EngineCheck::Ready => {
                self.results.insert(digest, None);
                if self.missing.as_ref().is_some_and(|engine| engine.digest == digest) {
                    out.push(Action::Tables(ApplyJob::Resume));
                }
            }
            EngineCheck::Refused(reason) => {
                tracing::warn!(%digest, reason, "this node cannot run a staged engine");
                self.results.insert(digest, Some(reason));
                let (due_us, pause_us) = self.retests.entry(digest).or_default();
                *pause_us = (2 * *pause_us).clamp(RETEST_US_MIN, RETEST_US_MAX);
                *due_us = node.now.mono_us + *pause_us;
            }
            // `check` tries again within a second.
            EngineCheck::NotFetched(reason) => {
                tracing::warn!(%digest, reason, "could not fetch a staged engine; trying again in a second");
                return;
            }
        }
        self.check(node, out);
    }

    /// Returns this node's reports that the control state does not show, as requests to the leader,
    /// unless an earlier attempt may still succeed.
    pub(crate) fn due_reports(&mut self, node: &NodeState) -> Vec<Request> {
        let mut requests = Vec::new();
        for (&digest, report) in &mut self.unapplied {
            if report.is_due(node.now, node.raft.applied(), node.raft.last().index) {
                let refusal = self.results.get(&digest).cloned().flatten();
                let readiness =
                    EngineReadiness { node: node.raft.id().0, digest, environment: self.environment, refusal };
                let body = RequestBody::Admin(AdminRequest::EngineReadiness(readiness));
                requests.push(Request { timeout_ms: READINESS_TIMEOUT_MS, body });
            }
        }
        requests
    }

    /// On a new cluster's leader: returns the entry of the first engine.
    pub(crate) fn first(&self, node: &NodeState) -> Option<Command<'static>> {
        let is_due = node.control.active.is_none() && node.is_ready_leader() && self.own_proposed != node.raft.term();
        is_due.then(|| Command::InitEngine(self.own.clone()))
    }

    pub(crate) fn on_first_proposed(&mut self, term: Term) {
        self.own_proposed = term;
    }
}

/// Whether two reports are equal except for the text of a refusal.
fn is_same_result(one: &EngineReadiness, other: &EngineReadiness) -> bool {
    let check = |readiness: &EngineReadiness| {
        (readiness.node, readiness.digest, readiness.environment, readiness.refusal.is_some())
    };
    check(one) == check(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Now {
        Now { wall_ms: 0, mono_us: ms * 1_000 }
    }

    #[test]
    fn a_report_is_sent_once_and_again_only_after_a_timeout_that_doubles() {
        let mut readiness = UnappliedReport::default();
        let mut sent = Vec::new();
        for second in 0..300 {
            if readiness.is_due(at(second * 1_000), Index(5), Index(5)) {
                sent.push(second);
            }
        }
        assert_eq!(sent, [0, 2, 6, 14, 30, 62, 126, 190, 254]);
    }

    #[test]
    fn a_report_waits_until_the_log_is_applied_that_may_hold_it() {
        let mut readiness = UnappliedReport::default();
        assert!(!readiness.is_due(at(0), Index(5), Index(9)));
        assert!(!readiness.is_due(at(1), Index(8), Index(20)));
        assert!(readiness.is_due(at(2), Index(9), Index(30)), "later entries cannot hold the report");
        assert!(!readiness.is_due(at(2_002), Index(9), Index(30)), "the log may hold the report now");
        assert!(readiness.is_due(at(2_003), Index(12), Index(12)), "the rest of the log was truncated");
    }
}
