//! Entries that change members, tokens and clients. All nodes decide about them in the same way.

use super::batch::Batch;
use super::replicated::Replicated;
use crate::halt::Halt;
use outboard_raft::{Membership, NodeId};
use outboard_store::Transaction;
use outboard_wire::access::{AccessCommand, AnyRole};
use outboard_wire::client::Response;
use outboard_wire::level::Feature;
use std::sync::Arc;

/// Applies a committed membership: removes the nodes that left it from the directory, and their
/// readiness reports.
pub(super) fn on_membership(state: &mut Replicated, membership: &Membership, batch: &mut Batch) -> Result<(), Halt> {
    let directory = Arc::make_mut(&mut state.control.directory);
    directory.on_membership(&state.applied.membership, membership, &mut batch.txn)?;
    if state.applied.has(Feature::Lineage) {
        directory.count_membership(&mut batch.txn)?;
    }
    for node in state.applied.membership.members().difference(&membership.members()) {
        state.control.remove_readiness(*node, &mut batch.txn)?;
    }
    state.note_vacancy(membership, batch)?;
    state.applied.membership = membership.clone();
    state.control.membership = membership.clone();
    state.control.voters = state.applied.voters();
    batch.control_changed = true;
    Ok(())
}

pub(super) fn apply(state: &mut Replicated, command: &AccessCommand, txn: &mut Transaction) -> Result<Response, Halt> {
    let now_ms = state.applied.time_ms;
    let directory = Arc::make_mut(&mut state.control.directory);
    let permissions = Arc::make_mut(&mut state.control.access_state);
    Ok(match command {
        AccessCommand::TokenCreate(spec) => permissions.token_create(spec, now_ms, txn)?,
        AccessCommand::TokenRevoke { id } => permissions.token_revoke(*id, txn)?,
        AccessCommand::Enrol(enrolment) => permissions.enrol(enrolment, now_ms, directory, txn)?,
        AccessCommand::ClientRole { name, role } => permissions.client_role(name, (*role).into(), txn)?,
        AccessCommand::BackupToken(spec) => permissions.backup_token_create(spec, now_ms, txn)?,
        AccessCommand::BackupRole { name } => permissions.client_role(name, AnyRole::Backup, txn)?,
        AccessCommand::ClientRevoke { name } => permissions.client_revoke(name, txn)?,
        AccessCommand::MemberAddress { node, address } => match directory.set_address(NodeId(*node), address, txn)? {
            Ok(()) => Response::Done,
            Err(reason) => Response::ChangeRefused { reason, can_be_forced: false },
        },
        AccessCommand::MemberForget { node } => {
            let node = NodeId(*node);
            if state.applied.membership.members().contains(&node) {
                let reason = format!("{node} is a member of the cluster");
                return Ok(Response::ChangeRefused { reason, can_be_forced: false });
            }
            directory.remove(node, txn)?;
            Response::Done
        }
    })
}
