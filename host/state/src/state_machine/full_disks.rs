//! Judges the commands that make the tables larger while no majority has room on disk. The engine
//! executes every command; whether it is refused depends on what it has written and declared.

use super::batch::{Batch, Decided, Executed, outcome};
use super::engines::Engines;
use super::purposes::purpose;
use super::replicated::Replicated;
use crate::control::overdraft::Addition;
use crate::control::{FullDisks, Purpose};
use crate::halt::Halt;
use outboard_raft::NodeId;
use outboard_sandbox::{Applier, Report, TableMap};
use outboard_store::{StoreError, Transaction};
use outboard_wire::client::Response;
use outboard_wire::engine_change::LogMoment;
use outboard_wire::level::Feature;
use xxhash_rust::xxh3::xxh3_64;

/// Growth that is allowed for a command that moves tables, in bytes.
const MAP_BYTES_MAX: u64 = 4 << 10;
/// What is handed out may take this many times the size of its return in the tables, as in an index.
const STORED_BYTES_FACTOR: u64 = 2;

const REFUSED: &str = "so writes that add data are refused; delete data or free up disk space (see: outboard status)";
const USED_UP: &str =
    "and the reserve for consumers is used up; delete data or free up disk space (see: outboard status)";
const STOPPED: &str = "so no job is handed out that its worker might be unable to put back; free up disk space, or \
                       stop the producers and run: outboard queues drain";

/// Sets which disks are full, as the leader has proposed.
pub(super) fn set(state: &mut Replicated, nodes: &[u64], batch: &mut Batch) -> Result<Decided, Halt> {
    state.applied.full_disks.set(nodes);
    state.applied.full_disks.end_needless_reserve(&mut batch.txn)?;
    state.control.full_disks = state.applied.full_disks.clone();
    match names(state) {
        names if names.is_empty() => {
            tracing::info!("enough disks have free space again: all writes are accepted")
        }
        names => tracing::warn!(disks = names, "a disk is almost full: writes can add only a little more data"),
    }
    Ok(batch.changes_control(Response::Done))
}

/// Sets the size of the reserve for consumers, as the leader has proposed.
pub(super) fn set_reserve(state: &mut Replicated, bytes: u64, batch: &mut Batch) -> Decided {
    let index = state.index();
    state.applied.full_disks.set_reserve(bytes, index);
    state.control.full_disks = state.applied.full_disks.clone();
    tracing::info!(bytes, "writes can still add this much data");
    batch.changes_control(Response::Done)
}

/// Discards the writes of successful commands if they add data while a disk is full, and returns
/// the refusal in that case.
#[inline]
pub(super) fn refuse_growth(
    state: &mut Replicated,
    engines: &mut Engines,
    batch: &mut Batch,
    executed: Executed<'_>,
) -> Result<Option<Decided>, Halt> {
    if state.applied.full_disks.is_empty() { Ok(None) } else { judge(state, engines, batch, executed) }
}

/// Hands out jobs again, as an operator has asked.
pub(super) fn drain(state: &mut Replicated, batch: &mut Batch) -> Decided {
    let disks = &mut state.applied.full_disks;
    if let Some(overdraft) = &mut disks.overdraft {
        overdraft.drain();
        tracing::info!("jobs are handed out again, although a disk is almost full");
    }
    state.control.full_disks = disks.clone();
    batch.changes_control(Response::Done)
}

/// What an entry does to the size of the tables.
#[derive(Copy, Clone)]
struct Growth {
    bytes: u64,
    /// Whether it has only cleared or swapped tables. That frees their space, but writes a record.
    moves_tables: bool,
}

#[cold]
fn judge(
    state: &mut Replicated,
    engines: &mut Engines,
    batch: &mut Batch,
    executed: Executed<'_>,
) -> Result<Option<Decided>, Halt> {
    let bytes = batch.txn.command_growth()?;
    let moves_tables = TableMap::is_changed(&batch.txn, state.applied.generation) && bytes <= MAP_BYTES_MAX;
    let growth = Growth { bytes, moves_tables };
    let has_overdraft = state.applied.has(Feature::Overdraft);
    let at = LogMoment { index: state.index(), time_ms: state.applied.time_ms };
    let disks = &mut state.applied.full_disks;
    let were_stopped = disks.are_jobs_stopped();
    let refusal = if has_overdraft && is_commit_of_read(executed) {
        judge_read(disks, growth, &batch.txn)?
    } else if engines.component().is_some_and(|engine| engine.knows_returns()) {
        judge_write(disks, at, executed, growth, &batch.txn)?
    } else {
        judge_by_purpose(disks, engines.active().map(|applier| &*applier), executed, growth, &batch.txn)?
    };
    if disks.are_jobs_stopped() && !were_stopped {
        state.control.full_disks = disks.clone();
        batch.control_changed = true;
        tracing::warn!("a disk is almost full, {STOPPED}");
    }
    let Some(consequence) = refusal else { return Ok(None) };
    engines.discard_writes(&mut batch.txn);
    let text = format!("DISKFULL the disk of {} is almost full, {consequence}", names(state));
    Ok(Some((outcome::REJECTED, Response::Rejected(text))))
}

/// The end of the error, if an entry is refused.
type Verdict = Result<Option<&'static str>, StoreError>;

/// Whether the entry is the write that a read has asked for, as for the page of a cursor.
fn is_commit_of_read(executed: Executed<'_>) -> bool {
    let [call] = executed.calls else { return false };
    let context = call.command.context();
    context.has_waited && !context.may_wait && !executed.hands_out
}

fn judge_read(disks: &mut FullDisks, growth: Growth, txn: &Transaction) -> Verdict {
    let size = disks.reserve_bytes().unwrap_or(0);
    let overdraft = disks.overdraft.get_or_insert_default();
    overdraft.credit_reads(txn.command_shrinkage()?);
    Ok((growth.bytes > 0 && !overdraft.admit_read(size, growth.bytes)).then_some(REFUSED))
}

fn judge_write(
    disks: &mut FullDisks,
    at: LogMoment,
    executed: Executed<'_>,
    growth: Growth,
    txn: &Transaction,
) -> Verdict {
    if executed.hands_out && disks.are_jobs_stopped() {
        return Ok(Some(STOPPED));
    }
    let is_small = disks.admit(growth.bytes) || growth.moves_tables;
    let size = disks.reserve_bytes().unwrap_or(0);
    let overdraft = disks.overdraft.get_or_insert_default();
    if !is_small && !overdraft.admit(size, addition(at, executed, growth.bytes)) {
        return Ok(Some(REFUSED));
    }

    let freed = if is_small { txn.command_shrinkage()? } else { 0 };
    // The engine's background work removes the cursors that no client has finished.
    let freed = if executed.writer == 0 { overdraft.credit_reads(freed) } else { freed };
    overdraft.credit(size, executed.writer, freed);
    if executed.hands_out {
        // An engine may free the records only later, in the background.
        let handing_out = executed.done.iter().filter(|done| done.effects.has_returns);
        let reports = handing_out.flat_map(|done| done.effects.reports());
        let sizes = reports.map(|it| if let Report::Return { command, .. } = it { command.len() as u64 } else { 0 });
        overdraft.on_handed_out(size, executed.writer, freed.max(STORED_BYTES_FACTOR * sizes.sum::<u64>()));
    }
    Ok(None)
}

/// Describes an entry for the overdraft. A transaction counts as the last of its commands that has written,
/// and an edit of timers has no command.
fn addition(at: LogMoment, executed: Executed<'_>, bytes: u64) -> Addition {
    let writing = executed.calls.iter().zip(executed.done).rfind(|(_, done)| done.wrote);
    let words = writing.map_or(&[][..], |(call, _)| call.command.words);
    Addition {
        index: at.index,
        time_ms: at.time_ms,
        connection: executed.writer,
        command: words.first().map_or(0, |name| xxh3_64(&name.to_ascii_uppercase())),
        key: words.get(1).map_or(0, |key| xxh3_64(key)),
        job: executed.job,
        bytes,
    }
}

fn judge_by_purpose(
    disks: &mut FullDisks,
    applier: Option<&Applier>,
    executed: Executed<'_>,
    growth: Growth,
    txn: &Transaction,
) -> Verdict {
    let purpose = match applier {
        Some(applier) if disks.reserve.is_some() => purpose(applier, executed, txn, growth.bytes)?,
        Some(_) | None => Purpose::Other,
    };
    // A short job must not use up the room of counters.
    let is_small = growth.bytes == 0 || purpose != Purpose::Feeds && disks.admit(growth.bytes);
    if is_small || growth.moves_tables {
        let freed = txn.command_shrinkage()?;
        disks.reserve.iter_mut().for_each(|reserve| reserve.on_done(purpose, freed));
        if let Some(overdraft) = disks.overdraft.as_mut().filter(|_| executed.writer == 0) {
            overdraft.credit_reads(freed);
        }
        return Ok(None);
    }
    let is_admitted = disks.reserve.as_mut().is_some_and(|reserve| reserve.admit(purpose, growth.bytes));
    Ok((!is_admitted).then_some(if purpose == Purpose::Takes { USED_UP } else { REFUSED }))
}

fn names(state: &Replicated) -> String {
    let name = |node: &u64| {
        let listed = state.control.directory.get(NodeId(*node));
        listed.map_or_else(|| NodeId(*node).to_string(), |listed| listed.name.clone())
    };
    state.applied.full_disks.nodes().iter().map(name).collect::<Vec<_>>().join(", ")
}
