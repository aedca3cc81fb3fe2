//! Requests that manage the cluster. The leader processes them. Membership changes are in
//! `members.rs`, reports on engines in `engines.rs`.

use super::Core;
use crate::pending::{PendingRequest, RequestContext, Transfer};
use outboard_raft::{NodeId, RaftError};
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::command::Command;

impl Core {
    /// On the leader: processes a request to manage the cluster.
    pub(super) fn process_admin(&mut self, request: AdminRequest, context: RequestContext) {
        let needs_engines = matches!(
            request,
            AdminRequest::EngineUpgrade { .. }
                | AdminRequest::EngineChangeEnd { .. }
                | AdminRequest::EngineReturn(_)
                | AdminRequest::EngineRemove { .. }
        );
        if needs_engines && !self.has_applied_earlier_terms() {
            // Entries of earlier leaders may have registered engines or begun a change. This node
            // knows that only when they are applied.
            return self.postpone(PendingRequest { body: RequestBody::Admin(request), context });
        }
        match request {
            AdminRequest::MemberList => self.replies.push(context.reply, Response::Members(self.members())),
            AdminRequest::MemberChange { change, forced, dry_run } => {
                self.change_members(change, (forced, dry_run), context);
            }
            AdminRequest::AccessLists => {
                let now_ms = self.log_time_ms();
                self.replies
                    .push(context.reply, Response::AccessLists(Box::new(self.control.access_state.lists(now_ms))));
            }
            AdminRequest::BackupLists => {
                let now_ms = self.log_time_ms();
                let lists = self.control.access_state.backup_lists(now_ms);
                self.replies.push(context.reply, Response::AccessLists(Box::new(lists)));
            }
            AdminRequest::LeaderTransfer { to } => self.transfer_leadership(to.map(NodeId), context),
            AdminRequest::EngineUpgrade { digest, change, switches } => {
                self.upgrade_engine(digest, change, switches, context);
            }
            AdminRequest::EngineChangeEnd { keeps_new, reason } => self.end_engine_change(keeps_new, reason, context),
            AdminRequest::EngineReturn(request) => self.return_to_old_engine(request, context),
            AdminRequest::EngineAllowLoss { change, is_rollback, tables } => {
                self.allow_loss(change, is_rollback, tables, context);
            }
            AdminRequest::EngineRemove { digest } => self.remove_engine(digest, context),
            AdminRequest::EngineFailed { change, reason } => self.on_engine_failure_reported(change, reason, context),
            AdminRequest::EngineReadiness(readiness) => self.propose_readiness(readiness, context),
            AdminRequest::SetLimit { limit, value, dry_run } => self.set_limit(limit, value, dry_run, context),
            AdminRequest::HousekeepingFaults { with_details } => {
                self.replies.push(context.reply, self.housekeeping.report(with_details));
            }
            AdminRequest::LogTime => self.report_log_time(context),
            AdminRequest::StepTimeBack => self.step_time_back(context),
        }
    }

    /// Proposes the entry of an administrative request. The request is processed again later if
    /// Raft refuses the entry now.
    pub(super) fn propose_admin(&mut self, command: Command<'_>, request: AdminRequest, context: RequestContext) {
        if let Err((error, context)) = self.propose(command, context) {
            self.on_refused(error, PendingRequest { body: RequestBody::Admin(request), context });
        }
    }

    /// Starts a leadership transfer. `finish_transfer` answers it.
    fn transfer_leadership(&mut self, to: Option<NodeId>, context: RequestContext) {
        let RequestContext { reply, deadline_us, .. } = context;
        if to == Some(self.raft.id()) && self.lifecycle.is_stopping() {
            return self.replies.push(reply, Response::NotDone("the node is stopping".into()));
        }
        if let Some(fault) = to.and_then(|to| self.health.objection_to(to)) {
            let reason = format!("{} cannot lead: {}", self.name_of(NodeId(fault.node)), fault.text);
            return self.replies.push(reply, Response::ChangeRefused { reason, can_be_forced: false });
        }
        match self.raft.transfer(to) {
            // A transfer in progress has ended.
            Ok(to) if to == self.raft.id() => {
                self.replies.push(reply, Response::Transferred { to: to.0, term: self.raft.term().0 });
            }
            Ok(to) => {
                if let Some(before) = self.pending.transfer.replace(Transfer { to, reply, deadline_us }) {
                    self.replies
                        .push(before.reply, Response::NotDone("another leadership transfer was requested".into()));
                }
            }
            // Another attempt would fail, too.
            Err(RaftError::Rejected(reason)) => {
                self.replies.push(reply, Response::ChangeRefused { reason: reason.to_owned(), can_be_forced: false });
            }
            Err(error) => self.replies.push(reply, Response::NotDone(error.to_string())),
        }
    }

    /// Answers a pending request for a leadership transfer once its outcome is known.
    pub(super) fn finish_transfer(&mut self) {
        let Some(transfer) = &self.pending.transfer else { return };
        let to = transfer.to;
        let leader = self.raft.leader();
        let term = self.raft.term();
        let response = if leader == Some(to) {
            Response::Transferred { to: to.0, term: term.0 }
        } else if leader.is_some() && !self.raft.is_transferring() {
            Response::NotDone(format!("{} did not take over leadership", self.name_of(to)))
        } else {
            return;
        };
        if let Some(transfer) = self.pending.transfer.take() {
            self.replies.push(transfer.reply, response);
        }
    }
}
