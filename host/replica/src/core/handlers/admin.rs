//! Requests that manage the cluster. The leader processes them.

use super::{members, reads, time_step, upgrades};
use crate::core::duties::Duties;
use crate::core::duties::health::Health;
use crate::core::server::Server;
use crate::pending::{PendingRequest, RequestContext, Transfer};
use outboard_raft::{NodeId, RaftError};
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::command::Command;

/// Answers a request, or proposes its entry. Any answer without an entry is an `Err` here.
pub(crate) fn process(server: &mut Server, duties: &mut Duties, mut request: AdminRequest, context: RequestContext) {
    if depends_on_the_state(&request) && !server.node.has_applied_earlier_terms() {
        return server.postpone(PendingRequest { body: RequestBody::Admin(request), context });
    }
    let node = &mut server.node;
    let decision = match request {
        AdminRequest::MemberChange { change, forced, dry_run } => {
            return members::change_members(server, change, (forced, dry_run), context);
        }
        AdminRequest::LeaderTransfer { to } => {
            return transfer_leadership(server, &duties.health, to.map(NodeId), context);
        }
        AdminRequest::MemberList => Err(Response::Members(members::members(server))),
        AdminRequest::AccessLists => {
            let now_ms = node.log_time_ms();
            Err(Response::AccessLists(Box::new(node.control.access_state.lists(now_ms))))
        }
        AdminRequest::BackupLists => {
            let now_ms = node.log_time_ms();
            Err(Response::AccessLists(Box::new(node.control.access_state.backup_lists(now_ms))))
        }
        AdminRequest::EngineUpgrade { ref digest, change, switches } => {
            upgrades::upgrade(node, &duties.disks, digest, change, switches)
        }
        AdminRequest::EngineChangeEnd { keeps_new, ref reason } => upgrades::end(node, keeps_new, reason),
        AdminRequest::EngineReturn(ref mut request) => upgrades::roll_back(node, request),
        AdminRequest::EngineAllowLoss { change, is_rollback, ref tables } => {
            upgrades::allow_loss(node, change, is_rollback, tables)
        }
        AdminRequest::EngineRemove { ref digest } => upgrades::remove(node, digest),
        AdminRequest::EngineFailed { change, ref reason } => upgrades::on_failure(node, change, reason.clone()),
        AdminRequest::EngineReadiness(ref report) if duties.engines.is_logged(node, report) => Err(Response::Done),
        AdminRequest::EngineReadiness(ref report) => Ok(Command::EngineReadiness(report.clone())),
        AdminRequest::SetLimit { limit, value, dry_run: true } => {
            duties.limits.set(node, limit, value).and(Err(Response::Done))
        }
        AdminRequest::SetLimit { limit, value, dry_run: false } => duties.limits.set(node, limit, value),
        AdminRequest::HousekeepingFaults { with_details } => Err(duties.housekeeping.report(with_details)),
        // A later leader may have other users.
        AdminRequest::RedisUsers { known } if known >= node.control.redis_users.revision => {
            let timeout_ms = context.deadline_us.saturating_sub(node.now.mono_us) / 1_000;
            reads::await_read_index(server, u32::try_from(timeout_ms).unwrap_or(u32::MAX), context.reply);
            return server.node.raft.hurry_reads();
        }
        AdminRequest::RedisUsers { .. } => Err(Response::RedisUsers(Box::new((*node.control.redis_users).clone()))),
        AdminRequest::LogTime => Err(time_step::report(node)),
        AdminRequest::StepTimeBack => time_step::step_back(node),
    };
    let command = match decision {
        Ok(command) => command,
        Err(answer) => return server.replies.push(context.reply, answer),
    };
    match (server.propose(command, context), request) {
        (Ok(position), AdminRequest::EngineReadiness(report)) => duties.engines.on_proposed(position, report),
        (Ok(_), _) => {}
        (Err((error, context)), request) => {
            server.on_refused(error, PendingRequest { body: RequestBody::Admin(request), context })
        }
    }
}

/// Whether the answer depends on the replicated state. A new or restarted leader knows that state
/// only when it has applied the entries of earlier leaders.
fn depends_on_the_state(request: &AdminRequest) -> bool {
    !matches!(
        request,
        AdminRequest::LeaderTransfer { .. }
            | AdminRequest::HousekeepingFaults { .. }
            | AdminRequest::LogTime
            | AdminRequest::StepTimeBack
    )
}

/// Starts a leadership transfer. `finish_transfer` answers it.
fn transfer_leadership(server: &mut Server, health: &Health, to: Option<NodeId>, context: RequestContext) {
    let RequestContext { reply, deadline_us, .. } = context;
    if to == Some(server.node.raft.id()) && server.node.lifecycle.is_stopping() {
        return server.replies.push(reply, Response::NotDone("the node is stopping".into()));
    }
    if let Some(fault) = to.and_then(|to| health.objection_to(to)) {
        let reason = format!("{} cannot lead: {}", server.node.name_of(NodeId(fault.node)), fault.text);
        return server.replies.push(reply, Response::ChangeRefused { reason, can_be_forced: false });
    }
    match server.node.raft.transfer(to) {
        // A transfer in progress has ended.
        Ok(to) if to == server.node.raft.id() => {
            server.replies.push(reply, Response::Transferred { to: to.0, term: server.node.raft.term().0 });
        }
        Ok(to) => {
            if let Some(before) = server.pending.transfer.replace(Transfer { to, reply, deadline_us }) {
                server
                    .replies
                    .push(before.reply, Response::NotDone("another leadership transfer was requested".into()));
            }
        }
        // Another attempt would fail, too.
        Err(RaftError::Rejected(reason)) => {
            server.replies.push(reply, Response::ChangeRefused { reason: reason.to_owned(), can_be_forced: false });
        }
        Err(error) => server.replies.push(reply, Response::NotDone(error.to_string())),
    }
}

/// Answers a pending request for a leadership transfer once its outcome is known.
pub(crate) fn finish_transfer(server: &mut Server) {
    let Some(transfer) = &server.pending.transfer else { return };
    let to = transfer.to;
    let leader = server.node.raft.leader();
    let term = server.node.raft.term();
    let response = if leader == Some(to) {
        Response::Transferred { to: to.0, term: term.0 }
    } else if leader.is_some() && !server.node.raft.is_transferring() {
        Response::NotDone(format!("{} did not take over leadership", server.node.name_of(to)))
    } else {
        return;
    };
    if let Some(transfer) = server.pending.transfer.take() {
        server.replies.push(transfer.reply, response);
    }
}
