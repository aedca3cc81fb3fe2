//! A node that does not run, and whose tables have got all entries of its log, committed or not.
//!
//! A new history must not use the indexes of entries that only the lost nodes had
//! ([`crate::history`]), and a log has no gaps. So the tables get the new membership at a much
//! higher index. From then on they are ahead of the log, as after a snapshot, and every start knows
//! how to continue.

use super::{RecoveredNode, Recovery, migration, not_applied};
use crate::data_dir::folder::DataFolder;
use crate::error::StartError;
use outboard_raft::{Entry, HardState, NodeId, Payload, Position};
use outboard_sandbox::{Limits, Sandbox};
use outboard_state::component_store::ComponentStore;
use outboard_state::state_machine::StateMachine;
use outboard_store::{DiskStore, Store};
use outboard_wal::{Inspection, IntactLog, Wal};
use outboard_wire::command::EngineRecord;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Size of the entries that are read and applied together, in bytes.
const BATCH_BYTES: usize = 4 << 20;

pub(crate) struct ReplayedNode {
    pub(crate) machine: StateMachine,
    node: NodeId,
    dir: PathBuf,
    wal: Wal,
    store: Arc<DiskStore>,
    /// The directories of other nodes, which may have components that this one lacks.
    others: Vec<PathBuf>,
}

impl ReplayedNode {
    /// Opens the tables, and applies the rest of the log.
    pub(crate) fn open(folder: &DataFolder, log: IntactLog, others: Vec<PathBuf>) -> Result<ReplayedNode, StartError> {
        let dir = &folder.dir;
        let log = Inspection::Intact(log);
        let options = outboard_store::Options::default();
        let sandbox = Sandbox::new(Limits::default(), Some(dir.join("compiled")))?;
        migration::migrate(folder, &log, &options, &sandbox)?;

        let store = DiskStore::open(dir.join("tables"), options).map_err(|error| StartError::store(error, dir))?;
        let store = Arc::new(store);
        let components = components_in(dir, sandbox)?;
        let RecoveredNode { wal, machine, .. } = Recovery::offline(folder).open_node(log, store.clone(), components)?;
        let mut node = ReplayedNode { machine, node: folder.node, dir: dir.clone(), wal, store, others };

        let last = node.wal.last().index;
        while node.position().index < last {
            let entries = node.wal.read(node.position().index.next(), last, BATCH_BYTES);
            node.apply(entries.map_err(|error| StartError::wal(error, dir))?)?;
        }
        Ok(node)
    }

    /// The last entry that the tables have got.
    pub(crate) fn position(&self) -> Position {
        self.machine.applied_state().position
    }

    /// Begins a new history with these entries, of which the first is at `first`.
    pub(crate) fn continue_with(mut self, first: Position, payloads: Vec<Payload>) -> Result<(), StartError> {
        let dir = self.dir.clone();
        let in_log = |error| StartError::wal(error, &dir);

        // The term of the tables must never be above that of the log.
        self.wal.append(Some(&HardState { term: first.term, vote: Some(self.node) }), &[]).map_err(in_log)?;
        self.wal.sync().map_err(in_log)?;

        let entry = |(index, payload)| Entry { index: outboard_raft::Index(index), term: first.term, payload };
        self.machine.continue_at(first.index);
        self.apply((first.index.0..).zip(payloads).map(entry).collect())?;
        self.store.persist().map_err(|error| StartError::store(error, &dir))?;

        self.wal.reset(self.position()).map_err(in_log)?;
        self.wal.close().map_err(in_log)
    }

    fn apply(&mut self, entries: Vec<Entry>) -> Result<(), StartError> {
        let mut entries = VecDeque::from(entries);
        while !entries.is_empty() {
            if let Some(engine) = self.machine.apply(&mut entries, BATCH_BYTES).map_err(not_applied)?.missing_engine {
                self.copy_component(&engine)?;
            }
        }
        Ok(())
    }

    /// Copies a component that this node lacks from another directory.
    fn copy_component(&self, engine: &EngineRecord) -> Result<(), StartError> {
        let own = self.machine.component_store();
        for other in &self.others {
            let bytes = components_in(other, own.sandbox().clone())?.bytes(&engine.digest);
            if bytes.is_some_and(|bytes| own.insert(&bytes).is_ok()) {
                return Ok(());
            }
        }
        Err(StartError::Storage(format!(
            "the log needs the engine {} ({}), which no remaining node has: start this node with --engine FILE, stop \
             it, and recover again",
            engine.title(),
            engine.digest.short()
        )))
    }
}

fn components_in(dir: &Path, sandbox: Sandbox) -> Result<ComponentStore, StartError> {
    let path = dir.join("engines");
    ComponentStore::open(path.clone(), sandbox).map_err(|source| StartError::Folder { path, source })
}
