//! Keeps the [returns](outboard_wire::returns) that commands declare, and runs those whose replies were
//! never confirmed.

use super::batch::{Batch, Decided, outcome};
use super::commands::CommandEntry;
use super::full_disks;
use super::replicated::Replicated;
use crate::command_costs::title;
use crate::control::returns::{Undo, set_exempt};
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

/// Runs the last open return of an entry. Nothing refuses or defers it, because it holds the only copy of
/// what it puts back.
pub(super) fn run(entry: &mut CommandEntry<'_>, open: u64) -> Result<Decided, Halt> {
    let done = (outcome::CONTROL, Response::Done);
    let Some(body) = entry.returns.take_last(open, &mut entry.batch.txn)? else { return Ok(done) };
    // The command must not discard the removal.
    entry.batch.txn.commit_command();
    let Some((undo, words)) = Undo::decode(&body).and_then(|undo| Some((undo, unpack(undo.command)?))) else {
        on_failure(entry.batch, open, "a return", "it cannot be decoded");
        return Ok(done);
    };
    if entry.state.control.exempt.iter().any(|pattern| glob::fits_exactly(pattern, undo.key)) {
        entry.batch.returns.exempt += 1;
        return Ok(done);
    }
    let context = Context { database: undo.database, ..Context::default() };
    let command = OwnedInvocation::new(context, words.into_iter().map(Bytes::copy_from_slice).collect());
    let mut slices = Vec::new();
    let call = Call { at: entry.at, command: command.view().as_slices(&mut slices) };
    let error = match entry.run_with_whole_fuel(call)? {
        Some(TransactionOutcome::Done(all)) => {
            entry.on_done(0, &call, &all[0]);
            all[0].reply.strip_prefix(b"-").map(|error| String::from_utf8_lossy(error).into_owned())
        }
        Some(TransactionOutcome::Rejected(_, text)) => Some(text),
        Some(TransactionOutcome::Failed(_, failure)) => Some(failure.short().replace(' ', "-")),
        None => Some("no-engine".to_owned()),
    };
    match error {
        None => entry.batch.returns.returned += 1,
        // The rest of an error can quote data.
        Some(error) => {
            on_failure(entry.batch, open, &title(call.command), error.split_whitespace().next().unwrap_or(""))
        }
    }
    Ok(done)
}

fn on_failure(batch: &mut Batch, entry: u64, command: &str, error: &str) {
    batch.returns.failed += 1;
    tracing::error!(entry, command, error, "cannot put back what a lost reply has taken");
}

/// Logs what the returns of a batch have done.
pub(super) fn log(ReturnCounts { returned, exempt, .. }: ReturnCounts) {
    if returned > 0 {
        tracing::warn!(returns = returned, "put back what was taken for replies that may not have arrived");
    }
    if exempt > 0 {
        tracing::warn!(returns = exempt, "replies may not have arrived, but their keys are exempt from returns");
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
