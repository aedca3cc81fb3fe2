//! Entries that change members, tokens and clients. All nodes decide about them in the same way.

use super::StateMachine;
use super::batch::Batch;
use crate::halt::Halt;
use outboard_raft::{Membership, NodeId};
use outboard_store::Transaction;
use outboard_wire::access::{AccessCommand, AnyRole};
use outboard_wire::client::Response;
use std::sync::Arc;

impl StateMachine {
    /// Applies a committed membership: removes the nodes that left it from the directory, and their
    /// readiness reports.
    pub(super) fn on_membership(&mut self, membership: &Membership, batch: &mut Batch) -> Result<(), Halt> {
        let directory = Arc::make_mut(&mut self.control.directory);
        directory.on_membership(&self.applied_state.membership, membership, &mut batch.txn)?;
        for node in self.applied_state.membership.members().difference(&membership.members()) {
            self.control.remove_readiness(*node, &mut batch.txn)?;
        }
        self.applied_state.membership = membership.clone();
        self.control.membership = membership.clone();
        self.control.voters = self.applied_state.voters();
        batch.control_changed = true;
        Ok(())
    }

    pub(super) fn access_command(&mut self, command: &AccessCommand, txn: &mut Transaction) -> Result<Response, Halt> {
        let now_ms = self.applied_state.time_ms;
        let directory = Arc::make_mut(&mut self.control.directory);
        let permissions = Arc::make_mut(&mut self.control.access_state);
        Ok(match command {
            AccessCommand::TokenCreate(spec) => permissions.token_create(spec, now_ms, txn)?,
            AccessCommand::TokenRevoke { id } => permissions.token_revoke(*id, txn)?,
            AccessCommand::Enrol(enrolment) => permissions.enrol(enrolment, now_ms, directory, txn)?,
            AccessCommand::ClientRole { name, role } => permissions.client_role(name, (*role).into(), txn)?,
            AccessCommand::BackupToken(spec) => permissions.backup_token_create(spec, now_ms, txn)?,
            AccessCommand::BackupRole { name } => permissions.client_role(name, AnyRole::Backup, txn)?,
            AccessCommand::ClientRevoke { name } => permissions.client_revoke(name, txn)?,
            AccessCommand::MemberAddress { node, address } => {
                match directory.set_address(NodeId(*node), address, txn)? {
                    Ok(()) => Response::Done,
                    Err(reason) => Response::ChangeRefused { reason, can_be_forced: false },
                }
            }
            AccessCommand::MemberForget { node } => {
                let node = NodeId(*node);
                if self.applied_state.membership.members().contains(&node) {
                    let reason = format!("{node} is a member of the cluster");
                    return Ok(Response::ChangeRefused { reason, can_be_forced: false });
                }
                directory.remove(node, txn)?;
                Response::Done
            }
        })
    }
}
