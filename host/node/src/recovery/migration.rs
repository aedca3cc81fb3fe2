//! Migrates the data directory of the first release, whose formats had no levels, when a node
//! starts.
//!
//! Only the tables are rewritten: the engine's records as they are, and the control records in
//! their current encodings (`state/src/control/level_zero.rs`). The log keeps its files, and its
//! entries are applied as entries of format level 0. Certificates, contexts and engines stay as
//! they are.
//!
//! | step | after a crash |
//! | --- | --- |
//! | check the old tables, the log and the engine | either release starts |
//! | write the new tables beside the old ones | either release starts, and deletes the new tables |
//! | raise the format of `node.toml` | older releases refuse to start; this one begins again |
//! | give the new tables their name | this release deletes the old tables when it opens the new |
//!
//! Invariant: an error in the first two steps leaves the directory as it was.

#[cfg(test)]
mod tests;

use crate::data_dir::folder::DataFolder;
use crate::error::StartError;
use outboard_raft::Index;
use outboard_sandbox::Sandbox;
use outboard_state::component_store::ComponentStore;
use outboard_state::control::{AppliedState, level_zero};
use outboard_store::{FjallTables, Options, StoreError, View};
use outboard_wal::Inspection;
use std::path::Path;
use std::sync::Arc;

/// How far a migration is.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Step {
    Checked,
    /// So many records are on their way to the new tables.
    Copying(u64),
    Written,
    Marked,
    Switched,
}

/// Progress is logged after every so many records.
const PROGRESS_RECORDS: u64 = 1_000_000;

/// Migrates the tables if the first release has written them. `log` holds the lock of the
/// directory.
pub(crate) fn migrate(
    folder: &DataFolder,
    log: &Inspection,
    options: &Options,
    sandbox: &Sandbox,
) -> Result<(), StartError> {
    let dir = folder.dir.display();
    migrate_in_steps(folder, log, options, sandbox, &mut |step| match step {
        Step::Checked => tracing::warn!(%dir, "migrating the tables from the format of the first release"),
        Step::Copying(records) if records % PROGRESS_RECORDS == 0 => tracing::info!(records, "migrating the tables"),
        Step::Copying(_) | Step::Written | Step::Marked => {}
        Step::Switched => tracing::warn!(%dir, "migrated the tables; older versions cannot start this node any more"),
    })
}

/// The control records of tables that are not migrated yet, in their current encodings. Changes
/// nothing. The log has the entries after `log_base`.
pub(crate) fn unmigrated_control(folder: &DataFolder, log_base: Index) -> Result<Option<Arc<dyn View>>, StoreError> {
    let old = FjallTables::open(&folder.dir.join("tables"), log_base.0)?;
    old.map(|old| control_of(&old, folder)).transpose()
}

fn migrate_in_steps(
    folder: &DataFolder,
    log: &Inspection,
    options: &Options,
    sandbox: &Sandbox,
    after: &mut dyn FnMut(Step),
) -> Result<(), StartError> {
    let failed = |error| not_migrated(error, &folder.dir);
    // The index after which the log has all entries, if it has its end at all.
    let log_base = match log {
        Inspection::Intact(log) if folder.begun && log.is_new() => None,
        Inspection::Intact(log) => Some(log.base().index.0),
        Inspection::Damaged(log) => log.tail().map(|tail| tail.after.index.0),
    };
    let old = FjallTables::open(&folder.dir.join("tables"), log_base.unwrap_or(u64::MAX)).map_err(failed)?;
    let Some(old) = old else { return Ok(()) };
    let control = control_of(&old, folder).map_err(failed)?;
    let state = AppliedState::load(&*control).map_err(failed)?;
    if log_base.is_none_or(|base| base > old.applied()) {
        check_gap(folder, log, old.applied(), state.as_ref()).map_err(failed)?;
    }
    check_engine(folder, state.as_ref(), sandbox)?;
    after(Step::Checked);

    let data = old.records().filter(|record| !is_control(record));
    let mut records = (1..).zip(control.records().chain(data)).map(|(number, record)| {
        after(Step::Copying(number));
        record
    });
    let new = old.prepare_replacement(options, &mut records).map_err(failed)?;
    drop(records);
    after(Step::Written);
    folder.mark_migrated()?;
    after(Step::Marked);
    new.switch().map_err(|error| StartError::store(error, &folder.dir))?;
    after(Step::Switched);
    Ok(())
}

fn control_of(old: &FjallTables, folder: &DataFolder) -> Result<Arc<dyn View>, StoreError> {
    let records = old.records().take_while(|record| record.is_err() || is_control(record));
    level_zero::convert(records, old.applied(), &folder.initial_members)
}

fn is_control<K, V>(record: &Result<(outboard_store::Table, K, V), StoreError>) -> bool {
    record.as_ref().is_ok_and(|(table, ..)| table.generation() == 0)
}

/// Entries after the tables are missing. The start continues only if the log is to blame, and other
/// voters can restore it.
fn check_gap(
    folder: &DataFolder,
    log: &Inspection,
    applied: u64,
    state: Option<&AppliedState>,
) -> Result<(), StoreError> {
    let voters = state.map_or_else(|| folder.initial_members.keys().copied().collect(), AppliedState::voters);
    let why = match log {
        Inspection::Intact(log) if !log.is_new() => format!("the log begins after entry {}", log.base().index),
        Inspection::Intact(_) | Inspection::Damaged(_) if voters.iter().any(|voter| *voter != folder.node) => {
            return Ok(());
        }
        Inspection::Intact(_) => "the log is missing".to_owned(),
        Inspection::Damaged(log) => log.error().to_string(),
    };
    Err(StoreError::Corrupt { what: format!("they end at entry {applied}, and {why}") })
}

/// Checks that this release can run the active engine, while the operator can still go back. A
/// missing component is fetched from a peer later.
fn check_engine(folder: &DataFolder, state: Option<&AppliedState>, sandbox: &Sandbox) -> Result<(), StartError> {
    let Some(engine) = state.and_then(|state| state.active.as_ref()).map(|active| &active.engine) else {
        return Ok(());
    };
    let path = folder.dir.join("engines");
    let components = ComponentStore::open(path.clone(), sandbox.clone());
    let components = components.map_err(|source| StartError::Folder { path, source })?;
    match components.bytes(&engine.digest).map(|bytes| sandbox.admit(&bytes)) {
        Some(Err(refusal)) => Err(StartError::NewerFormat(format!(
            "the data of the first release was not migrated, because its engine {} is refused: {refusal}",
            engine.title()
        ))),
        Some(Ok(_)) | None => Ok(()),
    }
}

fn not_migrated(error: StoreError, dir: &Path) -> StartError {
    let explain = |text| format!("cannot migrate the data of the first release, which is unchanged: {text}");
    let error = StartError::store(error, dir);
    // The tables are not set aside, so that the operator can still go back to the first release.
    if let StartError::DamagedTables(text) = error {
        StartError::Corrupt(explain(text))
    } else if let StartError::Full(text) = error {
        StartError::Full(explain(text) + "; the migration needs space for a second copy of the tables")
    } else {
        error
    }
}
