//! Requests that manage the cluster. The leader processes them.

use super::reads::Reads;
use super::{members, time_step, upgrades};
use crate::action::Action;
use crate::audit;
use crate::core::duties::Duties;
use crate::core::duties::health::Health;
use crate::core::node::NodeState;
use crate::core::planned::{self, RequestedTransfer, TransferGoal};
use crate::core::server::Server;
use crate::pending::{PendingRequest, RequestContext};
use crate::reply::Replies;
use outboard_raft::NodeId;
use outboard_wire::client::{AdminRequest, RequestBody, Response};
use outboard_wire::command::Command;

/// Answers a request, or proposes its entry. Any answer without an entry is an `Err` here.
pub(crate) fn process(
    server: &mut Server,
    duties: &mut Duties,
    (reads, transfer): (&mut Reads, &mut RequestedTransfer),
    mut request: AdminRequest,
    context: RequestContext,
    out: &mut Vec<Action>,
) {
    if depends_on_the_state(&request) && !server.node.has_applied_earlier_terms() {
        return server.parked.postpone(PendingRequest { body: RequestBody::Admin(request), context });
    }
    let node = &mut server.node;
    let decision = match request {
        AdminRequest::MemberChange { change, forced, dry_run } => {
            let succession = &mut duties.succession;
            return members::change_members(server, succession, transfer, change, (forced, dry_run), context, out);
        }
        AdminRequest::LeaderTransfer { to } => {
            return transfer_leadership(node, &duties.health, transfer, to.map(NodeId), context, &mut server.replies);
        }
        AdminRequest::MemberList => Err(Response::Members(members::members(node))),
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
            reads.await_read_index(
                node,
                u32::try_from(timeout_ms).unwrap_or(u32::MAX),
                context.reply,
                &mut server.replies,
            );
            return node.raft.hurry_reads();
        }
        AdminRequest::RedisUsers { .. } => Err(Response::RedisUsers(Box::new((*node.control.redis_users).clone()))),
        AdminRequest::CommitIndex => return reads.tell_commit_index(node, context, &mut server.replies),
        AdminRequest::LogTime => Err(time_step::report(node)),
        AdminRequest::StepTimeBack => time_step::step_back(node),
    };
    let action = audit::of_admin(&request, &server.node.control);
    let command = match decision {
        Ok(command) => command,
        Err(answer) => return server.answer(action, answer, context),
    };
    match (server.propose(command, action.as_ref(), context), request) {
        (Ok(position), AdminRequest::EngineReadiness(report)) => duties.engines.on_proposed(position, report),
        (Ok(_), _) => {}
        (Err((error, context)), request) => server.on_refused(error, RequestBody::Admin(request), context),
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

/// Lets a request for a leadership transfer wait for its outcome, unless that is known already.
fn transfer_leadership(
    node: &mut NodeState,
    health: &Health,
    transfer: &mut RequestedTransfer,
    to: Option<NodeId>,
    context: RequestContext,
    replies: &mut Replies,
) {
    let own = node.raft.id();
    let refused = |reason| Response::ChangeRefused { reason, can_be_forced: false };
    let response = if to == Some(own) && node.lifecycle.is_stopping() {
        Response::NotDone("the node is stopping".into())
    } else if to == Some(own) {
        node.raft.transfer(to).expect("a leader can end its transfer");
        transfer.cancel(replies);
        Response::Transferred { to: own.0, term: node.raft.term().0 }
    } else if let Some(fault) = to.and_then(|to| health.objection_to(to)) {
        refused(format!("{} cannot lead: {}", node.name_of(NodeId(fault.node)), fault.text))
    } else if planned::candidates(node).any(|peer| to.is_none_or(|to| to == peer.id)) {
        return transfer.request(to.map_or(TransferGoal::AnyVoter, TransferGoal::Voter), context, replies);
    } else {
        refused("leadership can only be transferred to another voter".to_owned())
    };
    replies.push(context.reply, response);
}
