//! What the leader does on its own during a change of the engine. It converts the tables step by
//! step, checks them, cancels a conversion when a disk becomes full, and completes a change some
//! time after the switch.
//!
//! `state/src/state_machine/engines` carries out the entries that are returned here.

use super::disks::Disks;
use crate::action::Action;
use crate::core::node::{NodeState, Tracked};
use crate::event::Now;
use crate::reply::{OwnRequest, ReplyHandle};
use outboard_raft::Position;
use outboard_state::conversion::census::{Checked, Unchecked};
use outboard_wire::client::{AdminRequest, Request, RequestBody};
use outboard_wire::command::Command;
use outboard_wire::engine_change::EngineChange;
use outboard_wire::limits::ENGINE_REFUSAL_BYTES_MAX;
use std::sync::Arc;

/// How long the cluster can return to the old engine after a switch, in microseconds: ten minutes.
const WATCH_US: u64 = 600_000_000;
/// A rollback that converts keys repeats its request, and may have given up values already. So the
/// change does not end until this long after the last request, in microseconds.
const RETURN_US: u64 = 30_000_000;
/// After a step that took a certain time, the next one waits for this multiple of it. Applying is
/// only a part of that time, so about three quarters of the time for applying entries are left to
/// clients.
const PAUSE_FACTOR: u64 = 1;
/// Interval between two reports of a failed read during the same change, in microseconds.
const REPORT_US: u64 = 1_000_000;
/// How long a report of a failed read can take, in milliseconds.
const REPORT_TIMEOUT_MS: u32 = 5_000;

/// What this node does for the current change of the engine.
#[derive(Default)]
pub(crate) struct ChangeProgress {
    /// Number of the last step that this node has proposed.
    steps: u64,
    /// When that step was proposed, until it has ended.
    step: Option<Now>,
    /// When the next step may follow.
    next_step_us: u64,
    /// The change that this leader watches after its switch, and since when.
    watched: Option<(u64, Now)>,
    /// The last request for a rollback, and when this leader has noticed it.
    returning: Option<(Position, Now)>,
    /// The change for which this node last reported a failed read, and when.
    reported: Option<(u64, u64)>,
    /// The change whose records this node checks, and the result once there is one.
    census: Option<(u64, Option<Box<Checked>>)>,
}

impl ChangeProgress {
    /// The step with this number was applied, or can no longer be applied here.
    pub(crate) fn on_step_ended(&mut self, step: u64, now: Now) {
        if let Some(proposed) = self.step.take_if(|_| step == self.steps) {
            self.next_step_us = now.mono_us + PAUSE_FACTOR * (now.mono_us - proposed.mono_us);
        }
    }

    /// The new engine has failed to answer a read on this node, and the old one has answered it.
    /// Returns the report for the leader.
    pub(crate) fn on_read_failed(&mut self, node: &NodeState, change: u64, reason: String) -> Option<Request> {
        let now_us = node.now.mono_us;
        if self.reported.is_some_and(|(reported, at_us)| reported == change && now_us - at_us < REPORT_US) {
            return None;
        }
        self.reported = Some((change, now_us));
        tracing::warn!(reason, "the new engine failed to answer a read; the old one has answered it");
        let body = RequestBody::Admin(AdminRequest::EngineFailed { change, reason });
        Some(Request { timeout_ms: REPORT_TIMEOUT_MS, body })
    }

    /// On the leader: returns the next step of the current change. `is_idle` is set while no client
    /// writes, so that there is nobody to leave time to.
    pub(crate) fn next_step(
        &mut self,
        node: &NodeState,
        disks: &Disks,
        is_idle: bool,
        out: &mut Vec<Action>,
    ) -> Option<Command<'static>> {
        let change = node.control.changes.current().cloned()?;
        node.trial.set_tries_writes(!node.is_leader() || node.control.voters.len() == 1);
        if !node.is_ready_leader() {
            (self.step, self.watched) = (None, None);
            return None;
        }
        if change.switched.is_some() {
            return self.watch_new_engine(node, &change);
        }
        if change.is_copied() && !node.control.awaits_check(&change) || self.step.is_some() {
            return None;
        }
        if disks.has_full_voter(node) && !change.shares_tables() {
            Some(cancel(change.id, "a disk is almost full".to_owned()))
        } else if change.is_copied() {
            self.continue_census(change, out)
        } else {
            let is_due = is_idle || node.now.mono_us >= self.next_step_us;
            is_due.then_some(Command::EngineConvertStep { change: change.id })
        }
    }

    /// Returns the handle for the outcome of the step that the core is about to propose.
    pub(crate) fn number_step(&mut self) -> ReplyHandle {
        self.steps += 1;
        ReplyHandle::Core(OwnRequest::ChangeStep(self.steps))
    }

    /// Raft has accepted that step. Otherwise the next flush tries again.
    pub(crate) fn on_step_proposed(&mut self, now: Now) {
        self.step = Some(now);
    }

    /// Keeps the new engine for good when it has run for some time.
    fn watch_new_engine(&mut self, node: &NodeState, change: &EngineChange) -> Option<Command<'static>> {
        self.watched.take_if(|(watched, _)| *watched != change.id);
        let (_, since) = self.watched.get_or_insert((change.id, node.now));
        let last_return = node.last_proposed(Tracked::Return);
        if last_return != self.returning.map(|(position, _)| position) {
            self.returning = last_return.map(|position| (position, node.now));
        }
        let is_returning = self.returning.is_some_and(|(_, at)| node.now.mono_us - at.mono_us < RETURN_US);
        let is_due = node.now.mono_us - since.mono_us >= WATCH_US && !is_returning && self.step.is_none();
        let reason = "it has run for ten minutes";
        is_due.then(|| Command::EngineChangeEnd { change: change.id, keeps_new: true, reason: reason.to_owned() })
    }

    /// Lets the census worker check all records. Returns the entry for its result, if it has one.
    fn continue_census(&mut self, change: Arc<EngineChange>, out: &mut Vec<Action>) -> Option<Command<'static>> {
        let id = change.id;
        let own = self.census.as_ref().filter(|(checked, _)| *checked == id);
        match own.map(|(_, result)| result.as_deref()) {
            Some(None) => None,
            Some(Some(Ok((census, losses)))) => Some(Command::EngineChecked {
                change: id,
                census: census.clone().into(),
                losses: losses.clone().into(),
            }),
            Some(Some(Err(Unchecked::Failed(reason)))) => {
                Some(cancel(id, format!("the converted records cannot be checked: {reason}")))
            }
            Some(Some(Err(Unchecked::Abandoned))) | None => {
                self.census = Some((id, None));
                out.push(Action::Census(change));
                None
            }
        }
    }

    /// The census worker has ended its check of a change.
    pub(crate) fn on_conversion_checked(&mut self, change: u64, result: Box<Checked>) {
        if let Some((_, known)) = self.census.as_mut().filter(|(checked, _)| *checked == change) {
            *known = Some(result);
        }
    }
}

fn cancel(change: u64, mut reason: String) -> Command<'static> {
    reason.truncate(reason.floor_char_boundary(ENGINE_REFUSAL_BYTES_MAX));
    Command::EngineChangeEnd { change, keeps_new: false, reason }
}
