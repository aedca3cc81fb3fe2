//! Opens a node from its disks: recovers the log, opens the state machine on its tables, reconciles
//! the two, and creates the Raft instance. Every start takes this path, the first one as well as
//! one after a crash, and so do the nodes of the simulator.
//!
//! Invariants: the log begins at or before the last applied entry and ends at or after it. If a
//! node has lost acknowledged data, it starts suspended: its votes and acknowledgements do not
//! count until its peers have restored the data. If no peer could restore it, the node does not
//! start. See `damage`.

mod damage;
pub(crate) mod migration;
pub(crate) mod offline;
pub(crate) mod replayed;

use crate::data_dir::folder::DataFolder;
use crate::data_dir::replaced_writes::ReplacedWrites;
use crate::data_dir::sightings;
use crate::error::StartError;
use crate::settings::{APPLIED_ENTRIES_BYTES_MAX, START_TAIL_BYTES};
use outboard_raft::{Config, Entry, Index, NodeId, Payload, Position, Raft, Suspension};
use outboard_replica::settings::{ELECTION_TIMEOUT, HEARTBEAT_TICKS, ticks};
use outboard_state::component_store::ComponentStore;
use outboard_state::control::InitialMembers;
use outboard_state::state_machine::{StateMachine, Stopwatch};
use outboard_state::{Halt, HaltKind};
use outboard_store::Store;
use outboard_wal::{DataLoss, Disk, Inspection, LockedLog, Recovered, Wal, WalError};
use outboard_wire::limits::{MEMBERS_MAX, MemoryBudget};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// A node that was opened from its disks. Log, tables and Raft state are consistent.
pub(crate) struct RecoveredNode {
    pub(crate) wal: Wal,
    pub(crate) machine: StateMachine,
    pub(crate) raft: Raft,
    pub(crate) replaced: ReplacedWrites,
}

/// Identity and configuration of the node to recover.
pub(crate) struct Recovery<'a> {
    /// Data directory, for error messages.
    pub(crate) dir: &'a Path,
    pub(crate) replaced: ReplacedWrites,
    /// The cluster may lack the writes after this index.
    pub(crate) safe: Option<Index>,
    pub(crate) node: NodeId,
    pub(crate) cluster: u128,
    /// The founding nodes.
    pub(crate) members: InitialMembers,
    /// Whether the node has started before, so that a log must exist.
    pub(crate) begun: bool,
    /// Whether the tables were removed because they were damaged, or differed from those of a
    /// majority. They are restored from a snapshot.
    pub(crate) tables_removed: bool,
    /// The highest format level that this node supports.
    pub(crate) format_level_max: u8,
    /// Configuration of Raft.
    pub(crate) config: Config,
    /// Number for a data loss that is discovered now. It is based on the time, and higher than
    /// those of earlier losses.
    pub(crate) loss_name: u64,
    pub(crate) stopwatch: Stopwatch,
}

impl<'a> Recovery<'a> {
    /// Recovery of the node in this data directory.
    pub(crate) fn of(
        folder: &'a DataFolder,
        format_level_max: u8,
        config: Config,
        loss_name: u64,
        stopwatch: Stopwatch,
    ) -> Recovery<'a> {
        Recovery {
            dir: &folder.dir,
            replaced: ReplacedWrites::in_dir(Some(&folder.dir)),
            safe: sightings::load(&folder.dir, folder.incarnation).safe,
            node: folder.node,
            cluster: folder.cluster.0,
            members: folder.initial_members.clone(),
            begun: folder.begun,
            tables_removed: folder.diverged.is_some(),
            format_level_max,
            config,
            loss_name,
            stopwatch,
        }
    }

    /// Recovery that only looks at the log in this data directory.
    pub(crate) fn offline(folder: &'a DataFolder) -> Recovery<'a> {
        let config = raft_config(0, MemoryBudget::default(), ELECTION_TIMEOUT);
        Recovery::of(folder, outboard_wire::FORMAT_LEVEL, config, 0, || 0)
    }
}

/// The Raft configuration of a node: its timeouts, and the memory limits for entries. The Raft core
/// gets half of the entries' share of the budget; the other half is for entries on their way to the
/// tables and to the peers. `seed` randomizes the election timeouts.
pub(crate) fn raft_config(seed: u64, memory: MemoryBudget, election_timeout: Duration) -> Config {
    let entries = usize::try_from(memory.entries()).unwrap_or(usize::MAX);
    Config {
        election_timeout_ticks: ticks(election_timeout),
        // A stalled disk deposes a leader no sooner than a stalled process does.
        stall_ticks_max: Config::default().stall_ticks_max.max(ticks(election_timeout)),
        heartbeat_ticks: HEARTBEAT_TICKS,
        // The longest command fits beside a few others.
        uncommitted_bytes_max: entries / 2,
        cache_bytes_max: (entries / 4).min(APPLIED_ENTRIES_BYTES_MAX),
        // Up to four batches of this size wait to be applied, and one more is read from the disk.
        apply_bytes_max: entries / 64,
        inflight_bytes_max: entries / 4 / (MEMBERS_MAX - 1),
        seed,
        ..Config::default()
    }
}

impl Recovery<'_> {
    /// Opens and checks the log without changing anything.
    pub(crate) fn log(&self, disk: Box<dyn Disk>, options: outboard_wal::Options) -> Result<Inspection, StartError> {
        let locked = LockedLog::open(disk, self.cluster, options).map_err(|error| self.wrong(error))?;
        locked.inspect().map_err(|error| self.wrong(error))
    }

    /// Repairs the log, opens the state machine on its tables, and reconciles the two.
    pub(crate) fn open_node(
        &self,
        log: Inspection,
        store: Arc<dyn Store>,
        component_store: ComponentStore,
    ) -> Result<RecoveredNode, StartError> {
        let salt = salt(self.cluster);
        let founders = self.members.clone();
        let level_max = self.format_level_max;
        let machine = StateMachine::open(store.clone(), component_store, founders, salt, level_max, self.stopwatch)
            .map_err(|error| StartError::store(error, self.dir))?;
        let (mut wal, recovered) = match log {
            // The entries of the log can't be applied to tables that were discarded.
            Inspection::Intact(sound) if self.lacks_tables(&machine) && sound.last().index > Index(0) => {
                self.discard_log(sound)?
            }
            Inspection::Intact(sound) if sound.base().index > machine.applied_state().position.index => {
                let (dir, applied, base) = (self.dir.display(), machine.applied_state().position, sound.base());
                return Err(StartError::DamagedTables(format!(
                    "the tables in {dir} are at {applied}, but the log begins after {base}: the tables are older \
                     than the log"
                )));
            }
            Inspection::Intact(mut sound) => {
                if self.begun && sound.is_new() {
                    self.missing(&mut sound, &machine)?;
                }
                sound.resume().map_err(|error| self.wrong(error))?
            }
            Inspection::Damaged(damaged) => self.repair_log(damaged, &machine, &*store)?,
        };
        if recovered.torn_bytes > 0 {
            tracing::warn!(
                bytes = recovered.torn_bytes,
                "removed a torn tail from the log; its entries were never acknowledged"
            );
        }
        let raft = self.raft(&mut wal, recovered, &machine)?;
        Ok(RecoveredNode { wal, machine, raft, replaced: self.replaced.clone() })
    }

    /// Reconciles the log with the tables, and creates the Raft instance.
    fn raft(&self, wal: &mut Wal, recovered: Recovered, machine: &StateMachine) -> Result<Raft, StartError> {
        let head = machine.applied_state();
        let applied = head.position;
        let mut loss = self.known_loss(wal, recovered.loss)?;
        if recovered.hard_state.term < applied.term {
            loss = Some(self.replace_lost_log(wal, machine)?);
        }
        if wal.position(applied.index) != Some(applied) {
            // A snapshot was installed, but the node crashed before the log was reset.
            tracing::info!(at = %applied, "the log restarts after the installed snapshot");
            wal.reset(applied).map_err(|error| self.wrong(error))?;
        }
        let tail = Tail::read(wal, applied.index).map_err(|error| self.wrong(error))?;
        let suspended = loss.map(|DataLoss { loss_id, last_durable }| {
            let known = last_durable.is_some();
            tracing::warn!(
                loss_id,
                votes = known,
                "this node lost data; its acknowledgements do not count until peers restore it"
            );
            Suspension { loss_id, last_durable, needs_snapshot: self.lacks_tables(machine) }
        });
        let raft = Raft::new(outboard_raft::InitialState {
            id: self.node,
            config: self.config,
            hard_state: wal.hard_state(),
            terms: wal.terms().clone(),
            membership: head.membership.clone(),
            applied: applied.index,
            memberships: tail.memberships,
            entries: tail.entries.into(),
            suspended,
        });
        raft.map_err(|error| StartError::Corrupt(format!("the data in {}: {error}", self.dir.display())))
    }

    /// Whether the tables were discarded and not replaced by a snapshot yet.
    fn lacks_tables(&self, machine: &StateMachine) -> bool {
        self.tables_removed && machine.applied_state().position.index == Index(0)
    }

    fn wrong(&self, error: WalError) -> StartError {
        StartError::wal(error, self.dir)
    }
}

/// The entries at the end of the log that are kept in memory, and older membership changes that are
/// not applied yet.
#[derive(Default)]
struct Tail {
    memberships: Vec<Entry>,
    entries: VecDeque<Entry>,
}

impl Tail {
    fn read(wal: &mut Wal, applied: Index) -> Result<Tail, WalError> {
        let mut tail = Tail::default();
        let mut bytes = 0;
        let Position { index: last, .. } = wal.last();
        let mut next = applied.next();
        while next <= last {
            for entry in wal.read(next, last, START_TAIL_BYTES)? {
                next = entry.index.next();
                bytes += entry.bytes();
                tail.entries.push_back(entry);
            }
            while bytes > START_TAIL_BYTES
                && let Some(oldest) = tail.entries.pop_front()
            {
                bytes -= oldest.bytes();
                if matches!(oldest.payload, Payload::Membership(_)) {
                    tail.memberships.push(oldest);
                }
            }
        }
        Ok(tail)
    }
}

/// What makes the random seeds of a cluster's entries differ from those of other clusters.
pub(crate) fn salt(cluster: u128) -> u64 {
    u64::from_le_bytes(cluster.to_le_bytes()[..8].try_into().expect("a u128 has 16 bytes"))
}

/// The error for entries that are applied outside a running node.
pub(crate) fn not_applied(halt: Halt) -> StartError {
    let reason = format!("the rest of the log cannot be applied: {}", halt.reason);
    if halt.kind == HaltKind::Corruption {
        StartError::Corrupt(reason)
    } else if halt.kind == HaltKind::NewerFormat {
        StartError::NewerFormat(reason)
    } else {
        StartError::Storage(reason)
    }
}
