//! Steps the log's time back when it is ahead of the voters' clocks, at the request of an admin.
//!
//! The leader proposes `StepTimeBack`. Every node that applies it drops the time that it has kept,
//! and learns the new one as it does after a restart.
//!
//! Invariant: no entry after the step has a time from before it, which would undo the step. A
//! leader whose time is ahead therefore proposes nothing while its log may contain a step that it
//! has not applied: its own, or one of an earlier leader. A leader whose time is right never waits.

use super::Core;
use crate::action::Action;
use crate::pending::RequestContext;
use outboard_wire::client::{AdminRequest, Response};
use outboard_wire::command::Command;

/// The answer of a leader that has not heard from a majority for a long time.
const NO_CLOCKS: &str = "the leader does not know the clocks of a majority of the voters";

impl Core {
    /// On the leader: compares the log's time with real time.
    pub(super) fn report_log_time(&mut self, context: RequestContext) {
        let time = self.clock.compare(self.now);
        self.replies.push(context.reply, time.map_or_else(|| Response::NotDone(NO_CLOCKS.into()), Response::LogTime));
    }

    /// On the leader: proposes the step, if the log's time is ahead.
    pub(super) fn step_time_back(&mut self, context: RequestContext) {
        let Some(time) = self.clock.compare(self.now).filter(|time| time.is_ahead()) else {
            return self.report_log_time(context);
        };
        let command = Command::StepTimeBack { to_ms: time.real_ms };
        if let Err(answer) = self.check_format_level(&command, "a step of the time", "step the time back") {
            return self.replies.push(context.reply, answer);
        }
        self.propose_admin(command, AdminRequest::StepTimeBack, context);
    }

    /// Whether this leader must not use its time, because it may be from before a step.
    pub(super) fn awaits_time_step(&self) -> bool {
        let is_unapplied =
            self.step_proposed.term == self.raft.term() && self.step_proposed.index > self.raft.applied();
        self.is_leader() && (is_unapplied || !self.has_applied_earlier_terms()) && self.clock.may_be_ahead(self.now)
    }

    /// This node has applied a step, or a snapshot that may contain one.
    pub(super) fn on_time_step(&mut self, out: &mut Vec<Action>) {
        if !self.clock.may_be_ahead(self.now) {
            return;
        }
        self.clock.start_over(self.now);
        if self.is_leader() {
            self.clock.on_leader(self.now);
            out.extend(self.connected_peers.iter().map(|peer| self.send_clock(*peer)));
        }
        // These reads will see writes from after the step.
        let limit_ms = self.clock.compare(self.now).map_or(0, |time| time.real_ms);
        self.pending.reads.limit_times(limit_ms);
    }
}
