//! What the state machine remembers of its clients: sessions, watchers, the order of pipelines, and
//! the returns of their replies.
//!
//! Invariant: a write runs only once within its session, and only in its turn within its pipeline.
//! If it does not run, neither the engine nor its tables are used.

use super::batch::{Batch, Decided, SKIPPED, outcome};
use super::replicated::Replicated;
use crate::awaited::AwaitedReplies;
use crate::control::level_zero::LevelZero;
use crate::control::returns::{OpenReturns, Returns};
use crate::control::{Lookup, Pipelines, Sessions, Watchers};
use crate::halt::Halt;
use outboard_store::{StoreError, Transaction, View};
use outboard_wire::client::Response;
use outboard_wire::command::TimestampedCommand;
use std::sync::Arc;

/// The replicated state that belongs to clients. It is not published.
pub(super) struct Clients {
    pub(super) sessions: Sessions,
    pub(super) watchers: Watchers,
    pub(super) returns: Returns,
    /// The sessions and watchers of the first release.
    pub(super) level_zero: LevelZero,
    pipelines: Pipelines,
    awaited: Arc<AwaitedReplies>,
}

impl Clients {
    pub(super) fn load(
        view: &Arc<dyn View>,
        format_level: u8,
        awaited: Arc<AwaitedReplies>,
        open: Arc<OpenReturns>,
    ) -> Result<Clients, StoreError> {
        Ok(Clients {
            sessions: Sessions::load(&**view)?,
            watchers: Watchers::load(&**view, format_level)?,
            returns: Returns::load(view.clone(), open)?,
            pipelines: Pipelines::load(&**view)?,
            level_zero: LevelZero::load(&**view)?,
            awaited,
        })
    }

    pub(super) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        self.sessions.save(txn)?;
        self.watchers.save(txn)?;
        self.returns.save(txn)?;
        self.pipelines.save(txn)?;
        self.level_zero.save(txn)
    }

    pub(super) fn awaited(&self) -> Arc<AwaitedReplies> {
        self.awaited.clone()
    }

    /// Calls `run` if the write of this entry has to run now, and keeps its outcome in its session.
    pub(super) fn write(
        &mut self,
        stamped: &TimestampedCommand<'_>,
        state: &mut Replicated,
        batch: &mut Batch,
        run: impl FnOnce(&mut Watchers, &mut Returns, &mut Replicated, &mut Batch) -> Result<Decided, Halt>,
    ) -> Result<Decided, Halt> {
        let (request, now_ms) = (stamped.command.request_id(), state.applied.time_ms);
        let (kind, response) = match request.map(|(id, owner)| self.sessions.on_request(id, owner, now_ms)) {
            // These say nothing about earlier attempts.
            Some(Lookup::Answered(response @ (Response::SessionExpired | Response::Invalid(_)))) => {
                return Ok((outcome::ANSWERED, response));
            }
            Some(Lookup::Answered(response)) => (outcome::ANSWERED, response),
            Some(Lookup::First) | None if stamped.order.is_some_and(|order| !self.pipelines.is_due(order)) => {
                // Behind a deferred predecessor, the leader itself proposes both again.
                let is_deferring = state.applied.allowance.is_deferring;
                return Ok(if is_deferring { SKIPPED } else { (outcome::OUT_OF_TURN, Response::Overloaded) });
            }
            Some(Lookup::First) | None => {
                let (kind, response) = run(&mut self.watchers, &mut self.returns, state, batch)?;
                if state.cause_of_deferral(kind).is_some() {
                    return Ok((kind, response));
                }
                stamped.order.inspect(|order| self.pipelines.on_decided(*order, state.index()));
                request.inspect(|(id, owner)| self.sessions.store_reply(*id, owner, now_ms, &response));
                (kind, response)
            }
        };
        if let Some(awaited) = request.and_then(|(id, owner)| self.awaited.find(id, owner)) {
            batch.awaited.push((awaited, response.clone()));
        }
        Ok((kind, response))
    }
}
