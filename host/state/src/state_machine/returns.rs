//! Keeps the [returns](outboard_wire::returns) that commands declare, and runs those whose replies were
//! never confirmed.

use super::batch::{Batch, Decided, outcome};
use super::commands::CommandEntry;
use super::full_disks;
use super::replicated::Replicated;
use crate::command_costs::title;
use crate::control::returns::{Id, Undo, set_exempt};
use crate::halt::Halt;
use bytes::Bytes;
use outboard_sandbox::{Call, TransactionOutcome};
use outboard_wire::client::Response;
use outboard_wire::context::Context;
use outboard_wire::glob;
use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::packed::unpack;
use outboard_wire::returns::{QueueChange, ReturnCounts};
use std::sync::Arc;

/// Maximum length of a key in a message, in bytes.
const SHOWN_KEY_BYTES_MAX: usize = 200;

/// Runs a return. It holds the only copy of what it puts back, so nothing refuses or defers it, and it stays
/// open if it fails.
pub(super) fn run(entry: &mut CommandEntry<'_>, id: Id) -> Result<Decided, Halt> {
    let done = (outcome::CONTROL, Response::Done);
    let Some(body) = entry.returns.body(id, &entry.batch.txn)? else { return Ok(done) };
    let has_ended = match Undo::decode(&body).and_then(|undo| Some((undo, unpack(undo.command)?))) {
        Some((undo, _)) if is_exempt(entry.state, undo.key) => {
            entry.batch.returns.exempt += 1;
            true
        }
        Some((undo, words)) => put_back(entry, id, undo, words)?,
        None => {
            entry.batch.returns.failed += 1;
            tracing::error!(entry = id.0, "dropped a return that cannot be decoded");
            true
        }
    };
    if has_ended {
        entry.returns.end(id, &mut entry.batch.txn)?;
    }
    Ok(done)
}

fn is_exempt(state: &Replicated, key: &[u8]) -> bool {
    state.control.exempt.iter().any(|pattern| glob::fits_exactly(pattern, key))
}

/// Runs the command of a return. Returns whether it has taken effect.
fn put_back(entry: &mut CommandEntry<'_>, id: Id, undo: Undo<'_>, words: Vec<&[u8]>) -> Result<bool, Halt> {
    let context = Context { database: undo.database, ..Context::default() };
    let command = OwnedInvocation::new(context, words.into_iter().map(Bytes::copy_from_slice).collect());
    let mut slices = Vec::new();
    let call = Call { at: entry.at, command: command.view().as_slices(&mut slices) };
    let error = match entry.run_with_whole_fuel(call)? {
        Some(TransactionOutcome::Done(all)) => {
            entry.on_done(0, &call, &all[0]);
            entry.batch.returns.returned += 1;
            return Ok(true);
        }
        Some(TransactionOutcome::Rejected(_, text)) => text,
        Some(TransactionOutcome::Failed(_, failure)) => failure.to_string(),
        None => "no engine is active".to_owned(),
    };
    entry.batch.returns.failed += 1;
    if entry.returns.note_failure(id) {
        entry.batch.has_failed_return = true;
        // Keys and errors are data, so they go to the log of the engine, which only admins can read.
        let key = String::from_utf8_lossy(&undo.key[..undo.key.len().min(SHOWN_KEY_BYTES_MAX)]);
        let text = format!("cannot put back what was taken from {key:?} in database {}: {error}", undo.database);
        if let Some(engine) = entry.engines.active() {
            engine.log_error(title(call.command), text);
        }
    }
    Ok(false)
}

/// Logs what the returns of a batch have done.
pub(super) fn log(ReturnCounts { returned, exempt, failed }: ReturnCounts, has_new_failure: bool) {
    if returned > 0 {
        tracing::warn!(returns = returned, "put back what was taken for replies that may not have arrived");
    }
    if exempt > 0 {
        tracing::warn!(returns = exempt, "replies may not have arrived, but their keys are exempt from returns");
    }
    if has_new_failure {
        tracing::error!(returns = failed, "cannot put back what lost replies have taken; see: outboard queues show");
    }
}

/// Applies what an operator has asked for.
pub(super) fn change(state: &mut Replicated, change: &QueueChange, batch: &mut Batch) -> Result<Decided, Halt> {
    let (pattern, is_exempt) = match change {
        QueueChange::Exempt(pattern) => (pattern, true),
        QueueChange::Unexempt(pattern) => (pattern, false),
        QueueChange::Drain => return Ok(full_disks::drain(state, batch)),
    };
    let response = set_exempt(Arc::make_mut(&mut state.control.exempt), pattern, is_exempt, &mut batch.txn)?;
    Ok(batch.changes_control(response))
}
