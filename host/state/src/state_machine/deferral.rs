//! Entries that change the [`Allowance`], and writes that exceed it.

use super::StateMachine;
use super::batch::{Batch, outcome};
use super::commands::Decided;
use crate::command_costs::title;
use crate::control::Allowance;
use crate::halt::Halt;
use outboard_sandbox::{Failure, Moment};
use outboard_wire::client::Response;
use outboard_wire::command::Exceeded;
use outboard_wire::entry_limits::Limit;
use std::sync::Arc;

/// A write that had no effect, and that has to be proposed again.
pub struct Deferred {
    /// Index of its entry.
    pub index: u64,
    /// The content of its entry.
    pub payload: Arc<[u8]>,
    /// Why it had no effect.
    pub cause: Cause,
}

/// Why a write was deferred.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Cause {
    /// It needs a grant: it has exceeded a limit, or had a grant and was behind one that has. If
    /// the second were forgotten, two long writes would defer each other for ever.
    Long,
    /// It was behind a long one.
    BehindLong,
    /// It was not its turn. Only the node that holds its connection can send it again.
    OutOfTurn,
}

/// A write that has failed at a limit.
pub struct Refused {
    /// Index of its entry.
    pub index: u64,
    /// The limit.
    pub limit: Limit,
    /// The name of the command, with the SHA of its script.
    pub command: String,
}

/// The outcome of a write behind a deferred one. If the response reaches a client, it is true.
pub(super) const SKIPPED: Decided = (outcome::SKIPPED, Response::Overloaded);

impl StateMachine {
    pub(super) fn change_allowance(
        &mut self,
        batch: &mut Batch,
        change: impl FnOnce(&mut Allowance),
    ) -> Result<Decided, Halt> {
        change(&mut self.applied_state.allowance);
        self.applied_state.allowance.save(&mut batch.txn)?;
        self.control.allowance = self.applied_state.allowance.clone();
        batch.control_changed = true;
        Ok((outcome::CONTROL, Response::Done))
    }

    /// Why the current entry, which has this outcome, is deferred, if it is.
    pub(super) fn cause_of_deferral(&self, outcome: u8) -> Option<Cause> {
        let has_grant = self.applied_state.position.index.0 == self.applied_state.allowance.granted;
        match outcome {
            outcome::SKIPPED if !has_grant => Some(Cause::BehindLong),
            outcome::SKIPPED | outcome::DEFERRED => Some(Cause::Long),
            outcome::OUT_OF_TURN => Some(Cause::OutOfTurn),
            _ => None,
        }
    }

    /// Whether this failure defers the current entry.
    pub(super) fn defers(&self, failure: Failure) -> bool {
        failure.limit().is_some() && self.applied_state.allowance.defers_at(self.applied_state.position.index.0)
    }

    /// The outcome of an entry in which the engine has failed to run `command`. `place` is the end
    /// of the error.
    pub(super) fn on_failure(
        &mut self,
        at: Moment,
        (failure, place): (Failure, &str),
        command: &[&[u8]],
        batch: &mut Batch,
    ) -> Result<Decided, Halt> {
        if self.defers(failure) {
            self.change_allowance(batch, |allowance| allowance.is_deferring = true)?;
            return Ok((outcome::DEFERRED, Response::Overloaded));
        }
        batch.refused.extend(failure.limit().map(|limit| Refused { index: at.index, limit, command: title(command) }));
        Ok((outcome::FAILED, Response::Failed(failure.error(self.applied_state.allowance.limits()) + place)))
    }
}

/// The outcome of a write that the leader has refused.
pub(super) fn refusal(at: Moment, Exceeded { limit, command, error }: &Exceeded, batch: &mut Batch) -> Decided {
    batch.refused.push(Refused { index: at.index, limit: *limit, command: command.clone() });
    (outcome::FAILED, Response::Failed(error.clone()))
}
