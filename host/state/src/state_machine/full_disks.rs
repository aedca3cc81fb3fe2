//! Refuses commands that make the tables larger while no majority has room on disk. The engine
//! executes every command; whether it is refused depends on what it has written, and on the kinds of
//! writes that the engine declares.

use super::batch::{Batch, Decided, outcome};
use super::engines::Engines;
use super::replicated::Replicated;
use crate::control::Purpose;
use crate::halt::Halt;
use outboard_raft::NodeId;
use outboard_sandbox::{Applier, Call, Done, Report, TableMap, is_indexed, key_hash, queue_key};
use outboard_store::{StoreError, Transaction};
use outboard_wire::client::Response;
use outboard_wire::limits::TRACKING_COMMAND_GROWTH_MAX;
use outboard_wire::manifest::{WriteKind, runs_script};
use std::collections::BTreeSet;

/// Growth that is allowed for a command that moves tables, in bytes.
const MAP_BYTES_MAX: u64 = 4 << 10;
/// Commands with this many words or more have the same form. It tells a lock from a cached value.
const FORM_WORDS_MAX: usize = 6;

/// The commands that the engine has run for an entry.
#[derive(Copy, Clone, Default)]
pub(super) struct Executed<'a> {
    pub(super) calls: &'a [Call<'a>],
    pub(super) done: &'a [Done],
    /// Whether the client has sent a transaction. Its messages are not among the calls.
    pub(super) is_transaction: bool,
}

/// Sets which disks are full, as the leader has proposed.
pub(super) fn set(state: &mut Replicated, nodes: &[u64], batch: &mut Batch) -> Result<Decided, Halt> {
    state.applied.full_disks.set(nodes);
    state.applied.full_disks.end_needless_reserve(&mut batch.txn)?;
    state.control.full_disks = state.applied.full_disks.clone();
    match names(state) {
        names if names.is_empty() => {
            tracing::info!("enough disks have free space again: all writes are accepted")
        }
        names => tracing::warn!(disks = names, "a disk is almost full: writes that add data are refused"),
    }
    Ok(batch.changes_control(Response::Done))
}

/// Sets the size of the reserve for consumers, as the leader has proposed.
pub(super) fn set_reserve(state: &mut Replicated, bytes: u64, batch: &mut Batch) -> Decided {
    state.applied.full_disks.set_reserve(bytes);
    state.control.full_disks = state.applied.full_disks.clone();
    tracing::info!(bytes, "the consumers of queues can still add this much data");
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

#[cold]
fn judge(
    state: &mut Replicated,
    engines: &mut Engines,
    batch: &mut Batch,
    executed: Executed<'_>,
) -> Result<Option<Decided>, Halt> {
    let disks = &mut state.applied.full_disks;
    let growth = batch.txn.command_growth()?;
    let purpose = match engines.active() {
        Some(applier) if disks.reserve.is_some() => purpose(applier, executed, &batch.txn, growth)?,
        Some(_) | None => Purpose::Other,
    };
    // A short job must not use up the room of counters.
    let is_small = growth == 0 || purpose != Purpose::Feeds && disks.admit(growth);
    // Clearing a large table frees its space, but writes a record.
    if is_small || TableMap::is_changed(&batch.txn, state.applied.generation) && growth <= MAP_BYTES_MAX {
        if let Some(reserve) = &mut disks.reserve {
            reserve.on_done(purpose, batch.txn.command_shrinkage()?);
        }
        return Ok(None);
    }
    if disks.reserve.as_mut().is_some_and(|reserve| reserve.admit(purpose, growth)) {
        return Ok(None);
    }
    engines.discard_writes(&mut batch.txn);
    let consequence = match purpose {
        Purpose::Takes => "and the reserve for consumers is used up",
        Purpose::Tracks { .. } | Purpose::Feeds | Purpose::Other => "so writes that add data are refused",
    };
    let text = format!(
        "DISKFULL the disk of {} is almost full, {consequence}; delete data or free up disk space (see: outboard \
         status)",
        names(state)
    );
    Ok(Some((outcome::REJECTED, Response::Rejected(text))))
}

/// Tells from the engine's declarations what an entry does for a queue. Commands without an effect
/// do not count. An event counts as a call of the command with its name, which shows what a script
/// has done.
fn purpose(applier: &Applier, executed: Executed<'_>, txn: &Transaction, growth: u64) -> Result<Purpose, StoreError> {
    let Executed { calls, done, is_transaction } = executed;
    let manifest = applier.component().manifest();
    let mut commands = BTreeSet::new();
    let mut events = BTreeSet::new();
    let mut has_taken = false;
    for (number, (call, done)) in calls.iter().zip(done).enumerate().filter(|(_, (_, done))| done.wrote) {
        let name = applier.spec_of(number).map_or(&b""[..], |spec| spec.name.as_bytes());
        commands.insert((name, call.command.words.len().min(FORM_WORDS_MAX)));
        for report in done.effects.reports() {
            if let Report::Event { event, .. } = report {
                events.insert(event);
            }
            // This is what `Store::report_taken_job` sends.
            has_taken |= matches!(report, Report::Wake { key, count: 0 } if key == queue_key(0, b""));
        }
    }
    let calls_one = |kind| commands.iter().any(|(name, _)| manifest.declares(name, kind));
    let reports_one = |kind| events.iter().any(|event| manifest.declares(&command_of(event), kind));
    if has_taken || calls_one(WriteKind::Takes) || reports_one(WriteKind::Takes) {
        return Ok(Purpose::Takes);
    }
    if calls_one(WriteKind::Feeds) {
        return Ok(Purpose::Feeds);
    }
    let has_script = commands.iter().any(|(name, _)| runs_script(name));
    // A script without events has only stored itself, or changed the state of a consumer.
    let tracks = calls_one(WriteKind::Tracks)
        || reports_one(WriteKind::Tracks)
        || has_script && events.is_empty() && !manifest.kinds.is_empty();
    // A script that reports the progress of a job appends to a stream too, but creates no key.
    if reports_one(WriteKind::Feeds) && (!tracks || creates_key(txn)?) {
        return Ok(Purpose::Feeds);
    }
    let is_plain_value = !is_transaction && !has_script && !events.is_empty() && growth > TRACKING_COMMAND_GROWTH_MAX;
    let only_frees = !commands.is_empty() && commands.iter().all(|(name, _)| manifest.declares(name, WriteKind::Frees));
    if !only_frees && (!tracks || is_plain_value) {
        return Ok(Purpose::Other);
    }
    let mut form = Vec::new();
    for (name, words) in commands.into_iter().chain(events.into_iter().map(|event| (event, 0))) {
        form.extend_from_slice(name);
        form.push(words as u8);
    }
    Ok(Purpose::Tracks { form: key_hash(&form) })
}

/// Returns the command that an event is named after, such as `xgroup|create` for `xgroup-create`.
fn command_of(event: &[u8]) -> Vec<u8> {
    event.iter().map(|byte| if *byte == b'-' { b'|' } else { *byte }).collect()
}

/// Whether the current entry adds a record to an indexed table, where engines keep their keys.
fn creates_key(txn: &Transaction) -> Result<bool, StoreError> {
    for (table, key, value) in txn.command_writes() {
        if is_indexed(table) && value.is_some() && txn.length_before_command(table, key)?.is_none() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn names(state: &Replicated) -> String {
    let name = |node: &u64| {
        let listed = state.control.directory.get(NodeId(*node));
        listed.map_or_else(|| NodeId(*node).to_string(), |listed| listed.name.clone())
    };
    state.applied.full_disks.nodes().iter().map(name).collect::<Vec<_>>().join(", ")
}
