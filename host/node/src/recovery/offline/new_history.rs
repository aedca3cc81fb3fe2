//! The step of a recovery that creates the new cluster, in the data directory of its first leader.
//!
//! The new history must not use the indexes of entries that only the lost nodes had
//! ([`crate::recovery::history`]), and a log has no gaps. So the tables first get all entries of
//! the log, and then the new membership at a much higher index. From then on they are ahead of the
//! log, as after a snapshot, and every start knows how to continue.

use super::{RecoveryPlan, open};
use crate::audit;
use crate::data_dir::folder::DataFolder;
use crate::error::StartError;
use crate::recovery::{RecoveredNode, Recovery, history, migration, not_applied};
use outboard_raft::{Entry, HardState, Membership, Payload};
use outboard_sandbox::{Limits, Sandbox};
use outboard_state::component_store::ComponentStore;
use outboard_state::state_machine::StateMachine;
use outboard_store::{DiskStore, Store};
use outboard_wal::Inspection;
use outboard_wire::audit::NoteBatch;
use outboard_wire::command::{Command, EngineRecord, TimestampedCommand};
use outboard_wire::level::Feature;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

/// Size of the entries that are read and applied together, in bytes.
const BATCH_BYTES: usize = 4 << 20;

/// Applies the rest of the leader's log, and begins the new history with this membership.
pub(super) fn begin(plan: &RecoveryPlan, membership: Membership) -> Result<(), StartError> {
    let dir = &plan.leader().dir;
    let in_log = |error| StartError::wal(error, dir);
    let in_tables = |error| StartError::store(error, dir);
    let folder = DataFolder::open(dir)?;
    let log = Inspection::Intact(open(dir, &folder)?);
    let options = outboard_store::Options::default();
    let sandbox = Sandbox::new(Limits::default(), Some(dir.join("compiled")))?;
    migration::migrate(&folder, &log, &options, &sandbox)?;
    let store = Arc::new(DiskStore::open(dir.join("tables"), options).map_err(in_tables)?);
    let components = components_in(dir, sandbox)?;
    let recovery = Recovery::offline(&folder);
    let RecoveredNode { mut wal, mut machine, .. } = recovery.open_node(log, store.clone(), components)?;
    let last = wal.last().index;
    while machine.applied_state().position.index < last {
        let entries = wal.read(machine.applied_state().position.index.next(), last, BATCH_BYTES).map_err(in_log)?;
        apply(plan, &mut machine, entries)?;
    }
    // The term of the tables must never be above that of the log.
    wal.append(Some(&HardState { term: plan.term, vote: Some(folder.node) }), &[]).map_err(in_log)?;
    wal.sync().map_err(in_log)?;
    let first = Entry {
        index: history::first_index(last),
        term: plan.term,
        payload: Payload::Membership(Box::new(membership)),
    };
    machine.continue_at(first.index);
    let record =
        audit_record(plan, &machine).map(|payload| Entry { index: first.index.next(), term: plan.term, payload });
    apply(plan, &mut machine, [first].into_iter().chain(record).collect())?;
    let position = machine.applied_state().position;
    store.persist().map_err(in_tables)?;
    wal.reset(position).map_err(in_log)?;
    wal.close().map_err(in_log)
}

/// The entry that records the recovery. The log's time stands still until a leader runs.
fn audit_record(plan: &RecoveryPlan, machine: &StateMachine) -> Option<Payload> {
    let state = Some(machine.applied_state()).filter(|state| state.has(Feature::Audit))?;
    let (event, now_ms) =
        audit::offline("recover", &Vec::from_iter(plan.missing_voters.iter().flat_map(|(_, name)| ["without", name])));
    let events = vec![(event, (state.time_ms + state.behind_ms).wrapping_sub(now_ms).cast_signed())];
    let command = Command::Audit(Box::new(NoteBatch { node: plan.leader().node.0, id: None, events }));
    let stamped = TimestampedCommand {
        command,
        time_ms: state.time_ms,
        behind_ms: state.behind_ms,
        order: None,
        expected_kilofuel: 0,
        claim: &[],
    };
    Some(Payload::Command(stamped.to_payload(state.format_level)))
}

fn apply(plan: &RecoveryPlan, machine: &mut StateMachine, entries: Vec<Entry>) -> Result<(), StartError> {
    let mut entries = VecDeque::from(entries);
    while !entries.is_empty() {
        if let Some(engine) = machine.apply(&mut entries, BATCH_BYTES).map_err(not_applied)?.missing_engine {
            copy_component(plan, &engine, machine.component_store())?;
        }
    }
    Ok(())
}

/// Copies a component that the leader lacks from another survivor.
fn copy_component(plan: &RecoveryPlan, engine: &EngineRecord, own: &ComponentStore) -> Result<(), StartError> {
    for survivor in plan.survivors.iter().filter(|survivor| survivor.node != plan.leader().node) {
        let bytes = components_in(&survivor.dir, own.sandbox().clone())?.bytes(&engine.digest);
        if bytes.is_some_and(|bytes| own.insert(&bytes).is_ok()) {
            return Ok(());
        }
    }
    Err(StartError::Storage(format!(
        "the log needs the engine {} ({}), which no remaining node has: start this node with --engine FILE, stop it, \
         and recover again",
        engine.title(),
        engine.digest.short()
    )))
}

fn components_in(dir: &Path, sandbox: Sandbox) -> Result<ComponentStore, StartError> {
    let path = dir.join("engines");
    ComponentStore::open(path.clone(), sandbox).map_err(|source| StartError::Folder { path, source })
}
