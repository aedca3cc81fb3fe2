//! Opens the parts of a node that are stored in its data directory: the log, the tables and the
//! engines. Damaged tables are set aside if another voter can replace them.

use crate::clock::Clock;
use crate::data_dir::damaged_tables::DamagedTables;
use crate::data_dir::disk_space::{DiskLayout, NodeDisk};
use crate::data_dir::folder::{DataFolder, IDENTITY};
use crate::data_dir::incoming::Incoming;
use crate::data_dir::replaced_writes;
use crate::data_dir::{last_voters, private_folder, read_lease, repairs};
use crate::error::StartError;
use crate::recovery::{RecoveredNode, Recovery, migration, raft_config};
use crate::settings::NodeSettings;
use outboard_raft::Index;
use outboard_replica::settings::LeaseSetting;
use outboard_sandbox::{Limits, Sandbox};
use outboard_state::component_store::{ComponentStore, InsertError};
use outboard_state::conversion::scratch::Scratch;
use outboard_state::inspect::record;
use outboard_store::{DiskStore, Store};
use outboard_wal::{FileDisk, Inspection};
use outboard_wire::command::EngineRecord;
use outboard_wire::report::Repair;
use outboard_wire::status::{Divergence, DivergenceStage};
use std::path::Path;
use std::sync::Arc;

/// All parts of a node that are stored in its data directory, opened and checked.
pub(super) struct NodeParts {
    pub(super) node: RecoveredNode,
    pub(super) store: Arc<dyn Store>,
    pub(super) own_engine: EngineRecord,
    pub(super) incoming: Incoming,
    pub(super) scratch: Scratch,
    pub(super) disk: NodeDisk,
    pub(super) layout: DiskLayout,
    /// Set if the tables were discarded and no snapshot has replaced them yet.
    pub(super) restoring: Option<Divergence>,
    /// What is damaged, if the tables were set aside and the data is not restored yet.
    pub(super) table_damage: Option<String>,
    /// When the tables were discarded because they had diverged, oldest first.
    pub(super) repairs: Vec<Repair>,
    pub(super) read_lease: LeaseSetting,
}

impl NodeParts {
    /// Opens and repairs the log, the tables and the engines. No network connection is made yet.
    pub(super) fn open(folder: &DataFolder, settings: &NodeSettings) -> Result<NodeParts, StartError> {
        private_folder::protect(&folder.dir)?;
        folder.credentials.check_signatures(&folder.dir.join(IDENTITY))?;
        let what = match NodeParts::try_open(folder, settings) {
            Err(StartError::DamagedTables(what)) => what,
            opened => return opened,
        };
        let log = Recovery::offline(folder).log(log_files(folder), outboard_wal::Options::default())?;
        if folder.diverged.is_none() && !last_voters::has_other_voter(folder, &log) {
            return Err(last_copy_damaged(&what, &folder.dir, &log));
        }
        tracing::error!("{what}");
        DamagedTables::in_dir(&folder.dir).record(&what)?;
        drop(log);
        NodeParts::try_open(folder, settings)
    }

    fn try_open(folder: &DataFolder, settings: &NodeSettings) -> Result<NodeParts, StartError> {
        let dir = &folder.dir;
        let disk = NodeDisk::new(dir, settings.disk_reserve);
        let unmeasured = |source| StartError::Folder { path: dir.clone(), source };
        if disk.release_ballast().map_err(unmeasured)? {
            tracing::warn!("the disk is full: deleted the ballast file so that the node can start");
        }
        let layout = disk.layout().map_err(unmeasured)?;
        let seed = folder.node.0 ^ u64::from(std::process::id()) << 32 ^ (folder.cluster.0 as u64);
        let loss_name = Clock::start().now().wall_ms.max(folder.last_loss + 1);
        let mut config = raft_config(seed, settings.memory, settings.election_timeout);
        config.uncommitted_bytes_max = config.uncommitted_bytes_max.min(layout.uncommitted as usize);
        let mut recovery = Recovery::of(folder, settings.format_level, config, loss_name, stopwatch);
        let segment_bytes = settings.log.segment_bytes.min(layout.log_segment);
        // The lock of the log keeps other processes away from the tables, too.
        let log = recovery.log(log_files(folder), outboard_wal::Options { segment_bytes, sync: true })?;
        replaced_writes::remove_unfinished(dir);
        let damaged_tables = DamagedTables::in_dir(dir);
        let table_damage = damaged_tables.set_aside()?;
        recovery.tables_removed |= table_damage.is_some();
        discard_diverged(folder)?;
        let options = outboard_store::Options {
            cache_bytes: settings.memory.table_blocks(),
            resident_bytes: settings.memory.table_records(),
            write_buffer_bytes: layout.table_buffer.min(settings.memory.table_write_buffer()),
            file_bytes: layout.table_file,
        };
        let scratch = Scratch::in_dir(dir, &options);
        let sandbox = sandbox(dir, settings)?;
        migration::migrate(folder, &log, &options, &sandbox)?;
        let store = open_tables(dir, options, recovery.tables_removed || has_all_entries(&log))?;
        let (component_store, own_engine) = open_engines(dir, sandbox, &settings.engine)?;
        let incoming = Incoming::open(dir, store.clone(), disk.clone());
        let repairs = repairs::update(folder, &log, &component_store, Clock::start().now().wall_ms);
        let node = recovery.open_node(log, store.clone(), component_store)?;
        check_last_component(&node, dir)?;
        let needed = node.machine.applied_state().allowance.limits().map(|limits| limits.memory_needed());
        if let Some(needed) = needed.filter(|needed| *needed > settings.memory.total()) {
            return Err(StartError::TooLittleMemory(outboard_state::Halt::too_little_memory(needed).reason));
        }
        delete_unused_engines(&node, &own_engine);
        folder.mark_log_created(node.wal.data_loss().map(|loss| loss.loss_id))?;
        let restoring = folder.diverged.clone().filter(|_| node.raft.is_suspended());
        let restoring = restoring.map(|found| Divergence { stage: DivergenceStage::Restoring, ..found });
        if folder.diverged != restoring {
            folder.note_divergence(restoring.as_ref())?;
        }
        if !node.raft.is_suspended() {
            damaged_tables.delete();
        }
        let table_damage = table_damage.filter(|_| node.raft.is_suspended());
        let read_lease = read_lease::record(dir, settings.read_lease)?;
        Ok(NodeParts {
            node,
            store,
            own_engine,
            incoming,
            scratch,
            disk,
            layout,
            restoring,
            table_damage,
            repairs,
            read_lease,
        })
    }
}

fn log_files(folder: &DataFolder) -> Box<FileDisk> {
    Box::new(FileDisk::new(folder.dir.join("log")))
}

/// Whether the log was never compacted. For a damaged log, `recovery/damage.rs` finds out what is
/// lost.
fn has_all_entries(log: &Inspection) -> bool {
    match log {
        Inspection::Intact(log) => log.base().index == Index(0),
        Inspection::Damaged(_) => true,
    }
}

/// The error for the only voter, whose tables are damaged.
fn last_copy_damaged(what: &str, dir: &Path, log: &Inspection) -> StartError {
    let mut text = format!("{what}; no other voter has the data, and nothing was changed");
    if matches!(log, Inspection::Intact(log) if !log.is_new()) && has_all_entries(log) {
        let tables = dir.join("tables");
        text +=
            &format!(". The log still has all writes: move {} elsewhere, and a start rebuilds it", tables.display());
    }
    StartError::DamagedTables(text)
}

/// Deletes the tables if they differ from those of a majority, which has all data.
fn discard_diverged(folder: &DataFolder) -> Result<(), StartError> {
    if folder.diverged.as_ref().is_none_or(|found| found.stage != DivergenceStage::Isolated) {
        return Ok(());
    }
    // The directory itself stays, because it may be a link or a mount point.
    let parts = DiskStore::parts(folder.dir.join("tables")).map_err(|error| StartError::store(error, &folder.dir))?;
    parts
        .into_iter()
        .try_for_each(|path| std::fs::remove_dir_all(&path).map_err(|source| StartError::Folder { path, source }))
}

/// Opens the tables. If there are none, creates them only if they `may_be_missing`.
fn open_tables(
    dir: &Path,
    options: outboard_store::Options,
    may_be_missing: bool,
) -> Result<Arc<DiskStore>, StartError> {
    let tables = dir.join("tables");
    let failed = |error| StartError::store(error, dir);
    if !may_be_missing && !DiskStore::exists(&tables).map_err(failed)? {
        return Err(StartError::DamagedTables(format!("the tables in {} are missing", tables.display())));
    }
    Ok(Arc::new(DiskStore::open(&tables, options).map_err(failed)?))
}

fn sandbox(dir: &Path, settings: &NodeSettings) -> Result<Sandbox, StartError> {
    let limits = Limits { machine_code_bytes_max: settings.memory.machine_code(), ..Limits::default() };
    let sandbox = Sandbox::new(limits, Some(dir.join("compiled")))?;
    Ok(if settings.compiles_apart { sandbox.compile_apart() } else { sandbox })
}

/// Opens the components of the engines, and adds that of the settings.
fn open_engines(dir: &Path, sandbox: Sandbox, own: &[u8]) -> Result<(ComponentStore, EngineRecord), StartError> {
    let engines = dir.join("engines");
    let component_store = ComponentStore::open(engines.clone(), sandbox)
        .map_err(|source| StartError::Folder { path: engines, source })?;
    let own_engine = component_store.insert(own).map_err(|error| match error {
        InsertError::Refused(refusal) => StartError::Engine(refusal),
        InsertError::Io { path, source } => StartError::Folder { path, source },
    })?;
    Ok((component_store, record(&own_engine)))
}

/// Refuses to start without a component that is in use, if no other node could send it.
fn check_last_component(node: &RecoveredNode, dir: &Path) -> Result<(), StartError> {
    let is_alone = !node.raft.is_suspended() && node.raft.membership().members() == [node.raft.id()].into();
    let is_lost = |engine: &EngineRecord| is_alone && node.machine.component_store().bytes(&engine.digest).is_none();
    let Some(engine) = node.machine.missing().filter(is_lost) else { return Ok(()) };
    let file = dir.join("engines").join(format!("{}.wasm", engine.digest));
    Err(StartError::Corrupt(format!(
        "{} is missing or damaged, and no other node has it. It is the engine {}, which is in use: pass a copy of it \
         with --engine",
        file.display(),
        engine.title()
    )))
}

/// Deletes the components that neither the tables nor the log need.
fn delete_unused_engines(node: &RecoveredNode, own_engine: &EngineRecord) {
    // Entries that are not applied yet, or that peers have not restored yet, may register engines.
    if node.wal.last().index != node.machine.applied_state().position.index || node.raft.is_suspended() {
        return;
    }
    let control = node.machine.control();
    let mut digests: Vec<_> = control.engines().map(|engine| engine.digest).collect();
    // A new member may still have to apply entries with engines that were removed since.
    let base = node.raft.base().index.0;
    let changes = control.changes.list().into_iter();
    let needed = changes.filter(|change| change.ended.as_ref().is_none_or(|end| end.at.index > base));
    digests.extend(needed.flat_map(|change| [change.from.engine.digest, change.to.engine.digest]));
    digests.push(own_engine.digest);
    node.machine.component_store().retain(&digests, base);
}

/// A monotonic time in microseconds, used to measure how long entries and engine upgrades take.
fn stopwatch() -> u64 {
    use std::sync::LazyLock;
    use std::time::Instant;
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    u64::try_from(START.elapsed().as_micros()).unwrap_or(u64::MAX)
}
