//! The entry that steps the log's time back: the only exception to the rule that it never
//! decreases.
//!
//! The times in the control state move with it. Sessions, watchers, tokens and a pause therefore keep
//! the time that they have left, and those that have expired stay so. The engine's tables do not
//! change, because only the engine knows which of its numbers are times.

use super::batch::Batch;
use super::clients::Clients;
use super::replicated::Replicated;
use crate::control::pause;
use crate::halt::Halt;
use outboard_wire::client::Response;
use outboard_wire::status::LogTime;
use std::sync::Arc;

/// Sets the log's time to `to_ms`, unless that is later. Returns the times before the step.
pub(super) fn step_back(
    state: &mut Replicated,
    clients: &mut Clients,
    to_ms: u64,
    batch: &mut Batch,
) -> Result<Response, Halt> {
    let before = LogTime { log_ms: state.applied.time_ms, real_ms: to_ms };
    let by_ms = before.ahead_ms();
    state.applied.time_ms -= by_ms;
    clients.sessions.step_back(by_ms);
    clients.watchers.step_back(by_ms);
    Arc::make_mut(&mut state.control.access_state).step_back(by_ms, &mut batch.txn)?;
    state.control.changes.step_back(before, &mut batch.txn)?;
    if state.control.pause.until_ms > 0 {
        state.control.pause.until_ms = state.control.pause.until_ms.saturating_sub(by_ms);
        pause::save(&state.control.pause, &mut batch.txn)?;
    }
    batch.has_stepped_back = true;
    tracing::info!(by_ms, "the log's time was stepped back");
    Ok(Response::LogTime(before))
}
