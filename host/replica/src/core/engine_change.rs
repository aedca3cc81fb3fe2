//! Changes of the engine: requests of operators, and what the leader does on its own. It converts
//! the tables step by step, checks them, cancels a conversion when a disk becomes full, and
//! completes a change some time after the switch.
//!
//! `state/src/state_machine/engine_change.rs` carries out the entries that are proposed here.

use super::Core;
use crate::action::Action;
use crate::event::Now;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::{OwnRequest, ReplyHandle};
use outboard_state::control::{DISK_IS_FULL, UpgradeStep};
use outboard_state::conversion::census::{Checked, Unchecked};
use outboard_wire::client::{AdminRequest, Request, RequestBody, Response};
use outboard_wire::command::{Command, Digest, Upgrade};
use outboard_wire::conversion_check::{NAMED_LOSS_LEVEL, Return, TableName};
use outboard_wire::engine_change::EngineChange;
use outboard_wire::limits::{CHECKED_TABLES_MAX, ENGINE_REFUSAL_BYTES_MAX};
use std::sync::Arc;

/// How long the cluster can return to the old engine after a switch, in microseconds: ten minutes.
const WATCH_US: u64 = 600_000_000;
/// After a step that took a certain time, the next one waits for this multiple of it. Applying is
/// only a part of that time, so about three quarters of the time for applying entries are left to
/// clients.
const PAUSE_FACTOR: u64 = 1;
/// Interval between two reports of a failed read, in microseconds.
const REPORT_US: u64 = 1_000_000;
/// How long a report of a failed read can take, in milliseconds.
const REPORT_TIMEOUT_MS: u32 = 5_000;

const NO_CHANGE: &str = "no change of the engine is in progress";

/// What this node does for the current change of the engine.
#[derive(Default)]
pub(super) struct ChangeProgress {
    /// Number of the last step that this node has proposed.
    steps: u64,
    /// When that step was proposed, until it has ended.
    step: Option<Now>,
    /// When the next step may follow.
    next_step_us: u64,
    /// The change that this leader watches after its switch, and since when.
    watched: Option<(u64, Now)>,
    /// When this node last reported a failed read.
    reported_us: Option<u64>,
    /// The change whose records this node checks, and the result once there is one.
    census: Option<(u64, Option<Box<Checked>>)>,
}

impl ChangeProgress {
    /// The step with this number was applied, or can no longer be applied here.
    pub(super) fn on_step_ended(&mut self, step: u64, now: Now) {
        if let Some(proposed) = self.step.take_if(|_| step == self.steps) {
            self.next_step_us = now.mono_us + PAUSE_FACTOR * (now.mono_us - proposed.mono_us);
        }
    }
}

impl Core {
    /// Begins, continues or completes a change to the engine whose digest begins with `prefix`.
    pub(super) fn upgrade_engine(
        &mut self,
        prefix: String,
        change: Option<u64>,
        switches: bool,
        context: RequestContext,
    ) {
        if let Some(reason) = change.and_then(|change| self.reason_for_end(change)) {
            return self.replies.push(context.reply, Response::UpgradeRefused(reason));
        }
        let upgrade = match self.control.find(&prefix) {
            Ok(engine) => {
                let from = self.control.active.as_ref().map_or(engine.digest, |active| active.engine.digest);
                Upgrade { from, to: engine.digest }
            }
            Err(reason) => return self.replies.push(context.reply, Response::UpgradeRefused(reason)),
        };
        // Entries that are not applied yet may contain the missing report of a voter. The upgrade
        // is then proposed, and checked again when its own entry is applied.
        let is_behind = self.raft.applied() < self.raft.last().index;
        let command = match self.control.plan_upgrade(&upgrade) {
            Ok((_, step @ (UpgradeStep::Wait | UpgradeStep::Switch)))
                if let Some(change) = self.control.changes.current()
                    && change.switched.is_none()
                    && (step == UpgradeStep::Wait || !switches) =>
            {
                let progress = change.progress(self.trial.records_total(change.id));
                return self.replies.push(context.reply, Response::EngineConverting(progress));
            }
            Ok((_, UpgradeStep::Convert)) if self.has_full_voter() => {
                return self.replies.push(context.reply, Response::UpgradeRefused(DISK_IS_FULL.into()));
            }
            Err(reason) if !is_behind => return self.replies.push(context.reply, Response::UpgradeRefused(reason)),
            Ok(_) | Err(_) if !switches => Command::EngineConvert(upgrade),
            Ok(_) | Err(_) => Command::Upgrade(upgrade),
        };
        self.propose_engine_command(command, AdminRequest::EngineUpgrade { digest: prefix, change, switches }, context);
    }

    /// Ends the current change as an operator has requested.
    pub(super) fn end_engine_change(&mut self, keeps_new: bool, mut reason: String, context: RequestContext) {
        let Some(change) = self.control.changes.current() else {
            return self.replies.push(context.reply, Response::UpgradeRefused(NO_CHANGE.into()));
        };
        reason.truncate(reason.floor_char_boundary(ENGINE_REFUSAL_BYTES_MAX));
        let command = Command::EngineChangeEnd { change: change.id, keeps_new, reason: reason.clone() };
        self.propose_engine_command(command, AdminRequest::EngineChangeEnd { keeps_new, reason }, context);
    }

    /// Returns to the old engine with the losses that an operator has seen.
    pub(super) fn return_to_old_engine(&mut self, mut request: Box<Return>, context: RequestContext) {
        let Some(current) = self.control.changes.current() else {
            return self.replies.push(context.reply, Response::UpgradeRefused(NO_CHANGE.into()));
        };
        if request.change == 0 {
            request.change = current.id;
        }
        request.reason.truncate(request.reason.floor_char_boundary(ENGINE_REFUSAL_BYTES_MAX));
        request.seen = request.seen.into_iter().take(CHECKED_TABLES_MAX + 1).collect();
        self.propose_engine_command(
            Command::EngineReturn(request.clone()),
            AdminRequest::EngineReturn(request),
            context,
        );
    }

    /// Sets the tables that an operator gives up.
    pub(super) fn allow_loss(
        &mut self,
        change: u64,
        is_rollback: bool,
        tables: Vec<TableName>,
        context: RequestContext,
    ) {
        if tables.len() > CHECKED_TABLES_MAX + 1 {
            return self.replies.push(
                context.reply,
                Response::Invalid(format!("at most {CHECKED_TABLES_MAX} tables can be given up")),
            );
        }
        let command = Command::EngineAllowLoss { change, is_rollback, tables: tables.clone() };
        self.propose_engine_command(command, AdminRequest::EngineAllowLoss { change, is_rollback, tables }, context);
    }

    /// Forgets the engine whose digest begins with `prefix`.
    pub(super) fn remove_engine(&mut self, prefix: String, context: RequestContext) {
        let digest: Digest = match self.control.find(&prefix) {
            Ok(engine) => engine.digest,
            Err(reason) => return self.replies.push(context.reply, Response::Invalid(reason)),
        };
        self.propose_engine_command(
            Command::EngineRemove(digest),
            AdminRequest::EngineRemove { digest: prefix },
            context,
        );
    }

    /// A node reports that the new engine has failed to answer a read. The cluster returns to the
    /// old engine, unless a write before that entry would be lost.
    pub(super) fn on_engine_failure_reported(&mut self, change: u64, reason: String, context: RequestContext) {
        if self.control.lossless_way_back().is_none_or(|current| current.id != change) {
            return self.replies.push(context.reply, Response::Done);
        }
        let command = match self.control.format_level {
            ..NAMED_LOSS_LEVEL => Command::EngineChangeEnd { change, keeps_new: false, reason: reason.clone() },
            NAMED_LOSS_LEVEL.. => {
                Command::EngineReturn(Return { change, seen: [].into(), reason: reason.clone() }.into())
            }
        };
        self.propose_engine_command(command, AdminRequest::EngineFailed { change, reason }, context);
    }

    fn propose_engine_command(&mut self, command: Command<'_>, request: AdminRequest, context: RequestContext) {
        let needed = command.format_level().max(2);
        if self.control.format_level < needed {
            // The level rises within a second after the last member has been upgraded.
            return self.replies.push(context.reply, Response::NotDone(format!(
                "the cluster has format level {}, and changes of the engine need level {needed}; upgrade all members \
                 to this version of outboard, and make sure that they are connected",
                self.control.format_level
            )));
        }
        if let Err((error, context)) = self.propose(command, context) {
            self.on_refused(error, PendingRequest { body: RequestBody::Admin(request), context });
        }
    }

    /// The reason why a change was cancelled, if it was.
    fn reason_for_end(&self, id: u64) -> Option<String> {
        let changes = self.control.changes.list();
        let ended = changes.into_iter().find(|change| change.id == id)?.ended?;
        (!ended.keeps_new).then(|| format!("the change was cancelled: {}", ended.reason))
    }

    /// The new engine has failed to answer a read on this node, and the old one has answered it.
    /// Reports that to the leader.
    pub(super) fn on_read_failed(&mut self, change: u64, reason: String, out: &mut Vec<Action>) {
        let now_us = self.now.mono_us;
        if self.change_progress.reported_us.is_some_and(|reported_us| now_us - reported_us < REPORT_US) {
            return;
        }
        self.change_progress.reported_us = Some(now_us);
        tracing::warn!(reason, "the new engine failed to answer a read; the old one has answered it");
        let body = RequestBody::Admin(AdminRequest::EngineFailed { change, reason });
        let request = Request { timeout_ms: REPORT_TIMEOUT_MS, body };
        let owner = self.as_owner();
        self.on_request(request, None, owner, ReplyHandle::Discard, out);
    }

    /// On the leader: continues the current change of the engine.
    pub(super) fn continue_engine_change(&mut self, out: &mut Vec<Action>) {
        let Some(change) = self.control.changes.current().cloned() else { return };
        self.trial.set_tries_writes(!self.is_leader() || self.control.voters.len() == 1);
        if !self.is_leader() || !self.clock.is_leading() {
            (self.change_progress.step, self.change_progress.watched) = (None, None);
            return;
        }
        if change.switched.is_some() {
            return self.watch_new_engine(&change);
        }
        if change.is_copied() && !self.control.awaits_check(&change) || self.change_progress.step.is_some() {
            return;
        }
        let command = if self.has_full_voter() && !change.shares_tables() {
            Some(cancel(change.id, "a disk is almost full".to_owned()))
        } else if change.is_copied() {
            self.continue_census(change, out)
        } else {
            // While no client writes, there is nobody to leave time to.
            let is_idle = self.pending.proposals.are_answered(self.raft.applied());
            let is_due = is_idle || self.now.mono_us >= self.change_progress.next_step_us;
            is_due.then_some(Command::EngineConvertStep { change: change.id })
        };
        if let Some(command) = command {
            self.propose_step(command);
        }
    }

    fn propose_step(&mut self, command: Command<'_>) {
        self.change_progress.steps += 1;
        let reply = ReplyHandle::Core(OwnRequest::ChangeStep(self.change_progress.steps));
        // If the proposal is refused, the next flush tries again.
        self.change_progress.step = self.propose_own(command, reply).then_some(self.now);
    }

    /// Lets the census worker check all records. Returns the entry for its result, if it has one.
    fn continue_census(&mut self, change: Arc<EngineChange>, out: &mut Vec<Action>) -> Option<Command<'static>> {
        let id = change.id;
        let own = self.change_progress.census.as_ref().filter(|(checked, _)| *checked == id);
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
                self.change_progress.census = Some((id, None));
                out.push(Action::Census(change));
                None
            }
        }
    }

    /// The census worker has ended its check of a change.
    pub(super) fn on_conversion_checked(&mut self, change: u64, result: Box<Checked>) {
        if let Some((_, known)) = self.change_progress.census.as_mut().filter(|(checked, _)| *checked == change) {
            *known = Some(result);
        }
    }

    /// Keeps the new engine for good when it has run for some time.
    fn watch_new_engine(&mut self, change: &EngineChange) {
        let now = self.now;
        let since = match self.change_progress.watched {
            Some((watched, since)) if watched == change.id => since,
            Some(_) | None => {
                self.change_progress.watched = Some((change.id, now));
                now
            }
        };
        if now.mono_us - since.mono_us >= WATCH_US && self.change_progress.step.is_none() {
            let reason = "it has run for ten minutes".to_owned();
            self.propose_step(Command::EngineChangeEnd { change: change.id, keeps_new: true, reason });
        }
    }
}

fn cancel(change: u64, mut reason: String) -> Command<'static> {
    reason.truncate(reason.floor_char_boundary(ENGINE_REFUSAL_BYTES_MAX));
    Command::EngineChangeEnd { change, keeps_new: false, reason }
}
