//! Staged engines. Every node tests each staged engine and reports the result in the log: ready, or
//! refused with a reason.
//!
//! Invariant: the log holds one report for each node, engine and result. The control state shows a
//! report only when its entry is applied. Until then, a node remembers which reports it has sent,
//! and a leader which reports it has proposed. A report that is lost is sent again after a timeout,
//! which doubles each time.

use super::Core;
use crate::action::{Action, OwnerAction};
use crate::event::{EngineCheck, Event, Now};
use crate::jobs::ApplyJob;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::ReplyHandle;
use outboard_raft::{Index, NodeId, Position, Term};
use outboard_wire::client::{AdminRequest, Request, RequestBody, Response};
use outboard_wire::command::{Command, Digest, EngineReadiness, EngineRecord};
use std::collections::{BTreeMap, BTreeSet};

/// This node's engine, and its progress with the staged engines.
pub(super) struct Engines {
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
    pub(super) fn new(own: EngineRecord, missing: Option<EngineRecord>, environment: u32) -> Engines {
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
    pub(super) fn prepare(&mut self, engine: &EngineRecord, out: &mut Vec<Action>) {
        if self.preparing.insert(engine.digest) {
            out.push(Action::Owner(OwnerAction::PrepareEngine(engine.clone())));
        }
    }

    /// The active engine, if this node does not have its component. Entries cannot be applied until
    /// it does.
    pub(super) fn missing(&self) -> Option<&EngineRecord> {
        self.missing.as_ref()
    }

    /// Entries were applied. `missing` is the engine whose missing component stops this node from
    /// applying more.
    pub(super) fn on_applied(&mut self, missing: Option<EngineRecord>, out: &mut Vec<Action>) {
        if let Some(engine) = &missing {
            tracing::warn!(digest = %engine.digest, "apply is paused: the engine component is missing; fetching it");
            self.prepare(engine, out);
        }
        self.missing = missing;
    }

    /// Remembers a report that this node has proposed as the leader.
    pub(super) fn on_proposed(&mut self, position: Position, readiness: EngineReadiness) {
        self.proposed.push((position, readiness));
    }
}

impl Core {
    /// On a new cluster's leader: proposes the first engine.
    pub(super) fn propose_first_engine(&mut self) {
        let may_propose = self.is_leader() && self.clock.is_leading();
        if self.control.active.is_some() || !may_propose || self.engines.own_proposed == self.raft.term() {
            return;
        }
        let command = Command::InitEngine(self.engines.own.clone());
        if self.propose_own(command, ReplyHandle::Discard) {
            self.engines.own_proposed = self.raft.term();
        }
    }

    /// Tests the staged engines that this node has not tested yet, and sends its reports on the
    /// others.
    pub(super) fn check_engines(&mut self, out: &mut Vec<Action>) {
        let me = self.raft.id();
        let environment = self.engines.environment;
        let control = self.control.clone();
        let mut unseen = BTreeMap::new();
        self.engines.results.retain(|digest, _| control.engine(digest).is_some());
        self.engines.retests.retain(|digest, _| self.engines.results.get(digest).is_some_and(Option::is_some));
        for engine in control.engines() {
            if self.engines.retests.get(&engine.digest).is_some_and(|(due_us, _)| *due_us <= self.now.mono_us) {
                self.engines.prepare(engine, out);
            }
            let reported = control.readiness_of(&engine.digest, me);
            let reported = reported.filter(|readiness| readiness.environment == environment);
            let refused = reported.map(|readiness| readiness.refusal.is_some());
            match self.engines.results.get(&engine.digest).map(Option::is_some) {
                Some(result) if refused == Some(result) => {}
                Some(_) => {
                    let report = self.engines.unapplied.remove(&engine.digest).unwrap_or_default();
                    unseen.insert(engine.digest, report);
                }
                None if refused == Some(false) => {}
                // A refused engine is tested again after each start, because the node may have more
                // memory.
                None => self.engines.prepare(engine, out),
            }
        }
        self.engines.unapplied = unseen;
        if let Some(engine) = self.engines.missing.clone() {
            self.engines.prepare(&engine, out);
        }
        self.send_readiness(out);
    }

    /// Sends this node's reports that the control state does not show, unless an earlier attempt
    /// may still succeed.
    pub(super) fn send_readiness(&mut self, out: &mut Vec<Action>) {
        let now = self.now;
        let applied = self.raft.applied();
        let last = self.raft.last().index;
        let due = self
            .engines
            .unapplied
            .iter_mut()
            .filter_map(|(digest, readiness)| readiness.is_due(now, applied, last).then_some(*digest));
        for digest in due.collect::<Vec<_>>() {
            let refusal = self.engines.results.get(&digest).cloned().flatten();
            let readiness =
                EngineReadiness { node: self.raft.id().0, digest, environment: self.engines.environment, refusal };
            self.submit(readiness, out);
        }
    }

    /// Proposes a node's report, unless this leader's log already holds it.
    pub(super) fn propose_readiness(&mut self, readiness: EngineReadiness, context: RequestContext) {
        let request = AdminRequest::EngineReadiness(readiness.clone());
        if !self.has_applied_earlier_terms() {
            // Entries of earlier leaders may hold the report. This node knows their content only
            // when they are applied.
            return self.postpone(PendingRequest { body: RequestBody::Admin(request), context });
        }
        let applied = self.raft.applied();
        let term = self.raft.term();
        self.engines.proposed.retain(|(position, _)| position.index > applied && position.term == term);
        let unapplied = self.engines.proposed.iter().map(|(_, known)| known);
        let known = unapplied.chain(self.control.readiness_of(&readiness.digest, NodeId(readiness.node)));
        if known.into_iter().any(|known| is_same_result(known, &readiness)) {
            return self.replies.push(context.reply, Response::Done);
        }
        self.propose_admin(Command::EngineReadiness(readiness), request, context);
    }

    /// An engine was tested. Reports the result, and continues to apply entries if they were
    /// waiting for the engine.
    pub(super) fn on_engine_prepared(&mut self, digest: Digest, check: EngineCheck, out: &mut Vec<Action>) {
        self.engines.preparing.remove(&digest);
        match check {
            EngineCheck::Ready => {
                self.engines.results.insert(digest, None);
                if self.engines.missing.as_ref().is_some_and(|engine| engine.digest == digest) {
                    out.push(Action::Tables(ApplyJob::Resume));
                }
            }
            EngineCheck::Refused(reason) => {
                tracing::warn!(%digest, reason, "this node cannot run a staged engine");
                self.engines.results.insert(digest, Some(reason));
                let (due_us, pause_us) = self.engines.retests.entry(digest).or_default();
                *pause_us = (2 * *pause_us).clamp(RETEST_US_MIN, RETEST_US_MAX);
                *due_us = self.now.mono_us + *pause_us;
            }
            // `check_engines` tries again within a second.
            EngineCheck::NotFetched(reason) => {
                tracing::warn!(%digest, reason, "could not fetch a staged engine; trying again in a second");
                return;
            }
        }
        self.check_engines(out);
    }

    /// Sends a report of this node to the leader, which appends it to the log. The reply is
    /// ignored.
    fn submit(&mut self, readiness: EngineReadiness, out: &mut Vec<Action>) {
        let body = RequestBody::Admin(AdminRequest::EngineReadiness(readiness));
        let request = Request { timeout_ms: READINESS_TIMEOUT_MS, body };
        let now = self.now;
        let owner = self.as_owner();
        self.on_event(Event::Request { request, encoded: None, owner, reply: ReplyHandle::Discard }, now, out);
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
