//! Decides whether a write runs: only once within its session, and only in its turn within its
//! pipeline. If it does not run, neither the engine nor its tables are used.

use super::StateMachine;
use super::batch::{Batch, outcome};
use super::commands::Decided;
use super::deferral::SKIPPED;
use crate::control::Lookup;
use crate::halt::Halt;
use outboard_wire::client::Response;
use outboard_wire::command::{Owner, RequestId, TimestampedCommand};
use outboard_wire::pipeline::WriteOrder;

impl StateMachine {
    /// Calls `run` if the write of this entry has to run now.
    pub(super) fn write(
        &mut self,
        stamped: &TimestampedCommand<'_>,
        batch: &mut Batch,
        run: impl FnOnce(&mut StateMachine, &mut Batch) -> Result<Decided, Halt>,
    ) -> Result<Decided, Halt> {
        let run = |machine: &mut StateMachine, batch: &mut Batch| match stamped.order {
            Some(order) => machine.in_turn(order, batch, run),
            None => run(machine, batch),
        };
        match stamped.command.request_id() {
            Some((id, owner)) => self.once(id, owner, batch, run),
            None => run(self, batch),
        }
    }

    /// Executes a write unless that would change the order of its connection.
    fn in_turn(
        &mut self,
        order: WriteOrder,
        batch: &mut Batch,
        run: impl FnOnce(&mut StateMachine, &mut Batch) -> Result<Decided, Halt>,
    ) -> Result<Decided, Halt> {
        if !self.pipelines.is_due(order) {
            // Behind a deferred predecessor, the leader itself proposes both again.
            let is_deferring = self.applied_state.allowance.is_deferring;
            return Ok(if is_deferring { SKIPPED } else { (outcome::OUT_OF_TURN, Response::Overloaded) });
        }
        let (kind, response) = run(self, batch)?;
        if self.cause_of_deferral(kind).is_none() {
            self.pipelines.on_decided(order, self.applied_state.position.index.0);
        }
        Ok((kind, response))
    }

    /// Executes a request if its session does not know it yet, and stores the outcome in the
    /// session.
    fn once(
        &mut self,
        id: RequestId,
        owner: &Owner,
        batch: &mut Batch,
        run: impl FnOnce(&mut StateMachine, &mut Batch) -> Result<Decided, Halt>,
    ) -> Result<Decided, Halt> {
        let (kind, response) = match self.sessions.on_request(id, owner, self.applied_state.time_ms) {
            // These say nothing about earlier attempts.
            Lookup::Answered(response @ (Response::SessionExpired | Response::Invalid(_))) => {
                return Ok((outcome::ANSWERED, response));
            }
            Lookup::Answered(response) => (outcome::ANSWERED, response),
            Lookup::First => match run(self, batch)? {
                deferred if self.cause_of_deferral(deferred.0).is_some() => return Ok(deferred),
                (kind, response) => {
                    self.sessions.store_reply(id, owner, self.applied_state.time_ms, &response);
                    (kind, response)
                }
            },
        };
        batch.awaited.extend(self.awaited.find(id, owner).map(|awaited| (awaited, response.clone())));
        Ok((kind, response))
    }
}
