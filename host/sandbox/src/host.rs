//! The host's state for a running instance: accessible tables, log and memory limits, and the
//! reason why it was ended.

use std::sync::Arc;

use bytes::Bytes;
use outboard_store::{Change, Hashed, Table, Transaction, View};
use outboard_wire::command::Layout;
use outboard_wire::context::Context;
use outboard_wire::waiting::Blocked;
use wasmtime::ResourceLimiter;

use crate::contract::KnownCaller;
use crate::contract::buffer::Buffer;
use crate::diagnosis::Incident;
use crate::effects::Effects;
use crate::large_turns::LargeTurn;
use crate::limits::{CORE_INSTANCES_MAX, FUNCTION_TABLES_MAX, Limits, MEMORIES_MAX, TABLE_ELEMENTS_MAX};
use crate::outcome::NodeFault;
use crate::prefetch::FirstLookups;
use crate::reason::{Cause, Reason};
use crate::table_map::TableMap;

/// The data of a wasmtime store. Each instance has its own.
pub(crate) struct Host {
    /// Name of the engine, for log lines.
    pub(crate) engine: Arc<str>,
    pub(crate) generation: u32,
    /// Whether the prices and limits of format level 0 apply (`level_zero.rs`).
    pub(crate) is_level_zero: bool,
    /// Whether a wait has the limits of the format levels before 8.
    pub(crate) has_few_keys: bool,
    pub(crate) limits: Limits,
    pub(crate) phase: Phase,
    pub(crate) tables: Tables,
    map: CachedMap,
    /// The number of databases of the engine.
    pub(crate) databases: u32,
    /// The layouts that the engine may report.
    pub(crate) later_layouts: Vec<Layout>,
    /// The context of the current command.
    pub(crate) context: Context,
    /// The caller of the current command, if the engine can ask for it.
    pub(crate) caller: Option<KnownCaller>,
    /// What the current command has reported.
    pub(crate) effects: Effects,
    /// What the current command waits for.
    pub(crate) blocked: Option<Box<Blocked>>,
    pub(crate) entry: EntryUsage,
    pub(crate) memory: Memory,
    pub(crate) log: Log,
    /// The keys that the current command has reported as changed.
    pub(crate) changed: ChangedKeys,
    /// The changes of records that the current transaction has reported in the layout that the
    /// engine publishes. `None` if it publishes none.
    pub(crate) reported: Option<Reported>,
    /// The indexed table in which the running command has last looked up a key, and whether that
    /// key exists.
    pub(crate) looked_up: Option<(Table, bool)>,
    /// That key. The buffer is reused.
    pub(crate) looked_up_key: Vec<u8>,
    /// The buffer in which the last value or page went to the guest, for the next one.
    pub(crate) transfer: Option<Arc<Vec<u8>>>,
    pub(crate) buffer: Buffer,
    pub(crate) first_lookups: FirstLookups,
    /// The reason why a host function has ended the guest. The caller of the guest takes it.
    pub(crate) error: Option<Cause>,
    /// Why and where the guest has failed.
    pub(crate) incident: Option<Box<Incident>>,
}

const NO_TABLES: Reason = Reason::Contract("it read a table while it started or described itself");

/// What the commands of the current entry have used of its limits.
#[derive(Default)]
pub(crate) struct EntryUsage {
    pub(crate) event_bytes: usize,
    pub(crate) message_bytes: usize,
    pub(crate) return_bytes: usize,
    pub(crate) cleared_records: usize,
}

/// The map of the tables, which is read once for all calls on the same view.
#[derive(Default)]
struct CachedMap {
    map: Option<TableMap>,
    /// The applied index of that view.
    applied: u64,
    /// Whether this instance has changed the map since. That may have been discarded.
    is_changed: bool,
}

/// Keys that a command has reported as changed.
#[derive(Default)]
pub(crate) struct ChangedKeys {
    /// Incomplete if the keys are too large.
    pub(crate) keys: Vec<Bytes>,
    /// Total size of all reported keys.
    pub(crate) bytes: usize,
}

/// Maximum size of the keys that a command reports as changed, in bytes, with [`KEY_OVERHEAD`] for
/// each. Beyond it, the command counts as one that may have changed any key.
pub(crate) const CHANGED_BYTES_MAX: usize = 4 << 20;
/// Memory that a reported key needs in addition to its bytes.
pub(crate) const KEY_OVERHEAD: usize = 64;

/// Reported changes of records.
#[derive(Default)]
pub(crate) struct Reported {
    /// Empty if the changes are too large to be converted.
    pub(crate) changes: Vec<Change>,
    /// Total size of all reported changes.
    pub(crate) bytes: usize,
}

/// Maximum size of the reported changes of a transaction that are kept, in bytes.
pub(crate) const REPORTED_BYTES_MAX: usize = 64 << 20;

/// The export that is running. Only `Apply` can write.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Phase {
    Describe,
    Open,
    Apply,
    Query,
}

/// The tables that the guest can access. A transaction is moved in before a call and out after it,
/// so that the store needs no lifetime.
#[derive(Default)]
pub(crate) enum Tables {
    #[default]
    Closed,
    View(Arc<dyn View>),
    Transaction(Transaction),
}

impl Tables {
    /// The value of a key.
    pub(crate) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, Cause> {
        let found = match self {
            Tables::Closed => return Err(NO_TABLES.into()),
            Tables::View(view) => view.get(table, key),
            Tables::Transaction(transaction) => transaction.get(table, key),
        };
        found.map_err(Cause::from)
    }

    /// Lends the value of a key to `read`, if there is one. Returns whether the current entry has
    /// written or removed the key.
    #[inline(always)]
    pub(crate) fn read(&self, table: Table, key: &[u8], read: &mut dyn FnMut(&[u8])) -> Result<bool, Cause> {
        let found = match self {
            Tables::Closed => return Err(NO_TABLES.into()),
            Tables::View(view) => view.read(table, key, read).map(|()| false),
            Tables::Transaction(transaction) => transaction.read(table, key, read),
        };
        found.map_err(Cause::from)
    }

    /// Works like [`Tables::read`], but lends only the length of the value and its first bytes.
    #[inline(always)]
    pub(crate) fn read_head(
        &self,
        table: Table,
        key: &[u8],
        read: &mut dyn FnMut(usize, &[u8]),
    ) -> Result<bool, Cause> {
        let found = match self {
            Tables::Closed => return Err(NO_TABLES.into()),
            Tables::View(view) => view.read_head(Hashed::new(table, key), read).map(|()| false),
            Tables::Transaction(transaction) => transaction.read_head(table, key, read),
        };
        found.map_err(Cause::from)
    }

    /// The records of a range, and the number of removed records that were skipped.
    pub(crate) fn scan(
        &self,
        table: Table,
        start: &[u8],
        end: Option<&[u8]>,
        limit: usize,
        reverse: bool,
    ) -> Result<(Vec<(Bytes, Bytes)>, usize), Cause> {
        let found = match self {
            Tables::Closed => return Err(NO_TABLES.into()),
            Tables::View(view) => view.scan(table, start, end, limit, reverse).map(|page| (page, 0)),
            Tables::Transaction(transaction) => transaction.scan(table, start, end, limit, reverse),
        };
        found.map_err(Cause::from)
    }
}

/// The linear memory of an instance, all memories together.
pub(crate) struct Memory {
    pub(crate) bytes: usize,
    /// Whether an allocation over the limit was refused in this call. The guest can observe this,
    /// and on a warm instance it depends on earlier commands.
    pub(crate) refused: bool,
    /// Whether the last refusal was that of a function table with too many elements.
    pub(crate) refused_elements: bool,
    /// The instance waits for this before it uses much memory.
    pub(crate) turn: Option<Arc<LargeTurn>>,
}

/// The log lines that the current call can still write.
pub(crate) struct Log {
    pub(crate) lines_left: u32,
    pub(crate) lines_dropped: u32,
    /// What it has written.
    pub(crate) lines: crate::engine_log::Lines,
    /// The last error that the current call has logged, which is usually the message of a panic. In
    /// `describe`, the last line of any level.
    pub(crate) last_line: Option<String>,
}

impl Host {
    pub(crate) fn new(engine: Arc<str>, generation: u32, limits: &Limits) -> Host {
        Host {
            engine,
            generation,
            is_level_zero: false,
            has_few_keys: false,
            limits: limits.clone(),
            phase: Phase::Describe,
            tables: Tables::Closed,
            map: CachedMap::default(),
            databases: 1,
            later_layouts: Vec::new(),
            context: Context::default(),
            caller: None,
            effects: Effects::default(),
            blocked: None,
            entry: EntryUsage::default(),
            memory: Memory { bytes: 0, refused: false, refused_elements: false, turn: None },
            log: Log { lines_left: 1, lines_dropped: 0, lines: Vec::new(), last_line: None },
            changed: ChangedKeys::default(),
            reported: None,
            looked_up: None,
            looked_up_key: Vec::new(),
            transfer: None,
            buffer: Buffer::default(),
            first_lookups: FirstLookups::default(),
            error: None,
            incident: None,
        }
    }

    /// Gives the guest its tables for a call.
    pub(crate) fn set_tables(&mut self, tables: Tables) {
        let applied = match &tables {
            Tables::Closed => 0,
            Tables::View(view) => view.applied(),
            Tables::Transaction(transaction) => transaction.base().applied(),
        };
        if applied != self.map.applied {
            self.map = CachedMap { map: None, applied, is_changed: false };
        } else if self.map.is_changed {
            self.map.map = None;
        }
        self.tables = tables;
    }

    /// The map of the tables. Reading it costs no fuel.
    #[inline(always)]
    pub(crate) fn table_map(&mut self) -> Result<&TableMap, Cause> {
        match self.map.map {
            Some(ref map) => Ok(map),
            None => self.load_table_map(),
        }
    }

    #[cold]
    fn load_table_map(&mut self) -> Result<&TableMap, Cause> {
        let get = |table, key: &[u8]| match &self.tables {
            // The access that follows fails.
            Tables::Closed => Ok(None),
            tables @ (Tables::View(_) | Tables::Transaction(_)) => tables.get(table, key),
        };
        Ok(self.map.map.insert(TableMap::load(self.generation, get)?))
    }

    /// The current call has written this map.
    pub(crate) fn set_table_map(&mut self, map: TableMap) {
        self.map.map = Some(map);
        self.map.is_changed = true;
    }
}

/// Hash of a key, which is the same on every node. Written and watched keys are compared by this
/// hash.
pub fn key_hash(key: &[u8]) -> u64 {
    let hash = blake3::hash(key);
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

impl Log {
    pub(crate) fn admits_a_line(&mut self) -> bool {
        match self.lines_left.checked_sub(1) {
            Some(left) => self.lines_left = left,
            None => self.lines_dropped = self.lines_dropped.saturating_add(1),
        }
        self.lines_dropped == 0
    }
}

/// Wasmtime's error if a memory would exceed the maximum of its type. It is the only failure that
/// wasmtime reports without calling `memory_growing` first. A test checks this text.
const TYPE_LIMIT: &str = "memory growth exceeds memory type's limits";

impl ResourceLimiter for Host {
    fn memory_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> wasmtime::Result<bool> {
        let bytes = (self.memory.bytes - current).saturating_add(desired);
        if bytes > self.limits.memory_bytes_max || maximum.is_some_and(|maximum| desired > maximum) {
            (self.memory.refused, self.memory.refused_elements) = (true, false);
            return Ok(false);
        }
        if let Some(turn) = &self.memory.turn {
            turn.grow_to(bytes, self.limits.memory_bytes_max);
        }
        self.memory.bytes = bytes;
        Ok(true)
    }

    /// Called if the operating system refuses memory that `memory_growing` has allowed. This is a
    /// problem of this machine that the guest must not observe, so it ends the guest.
    fn memory_grow_failed(&mut self, error: wasmtime::Error) -> wasmtime::Result<()> {
        if error.to_string() == TYPE_LIMIT {
            self.memory.refused = true;
            return Ok(());
        }
        self.error = Some(NodeFault::Memory(format!("{error:#}")).into());
        Err(error)
    }

    fn table_growing(&mut self, _: usize, desired: usize, maximum: Option<usize>) -> wasmtime::Result<bool> {
        let allowed = desired <= TABLE_ELEMENTS_MAX && maximum.is_none_or(|maximum| desired <= maximum);
        if !allowed {
            (self.memory.refused, self.memory.refused_elements) = (true, true);
        }
        Ok(allowed)
    }

    fn instances(&self) -> usize {
        CORE_INSTANCES_MAX
    }

    fn tables(&self) -> usize {
        FUNCTION_TABLES_MAX
    }

    fn memories(&self) -> usize {
        MEMORIES_MAX
    }
}
