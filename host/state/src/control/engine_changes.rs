//! The changes of the engine: the one in progress, and the latest ones that have ended.
//! `outboard_wire::engine_change` describes a change, `state_machine/engines` carries it
//! out.

use super::{damaged, decode_record, encode_record, key_of, put_record, read_all};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::conversion_check::ConversionChecks;
use outboard_wire::engine_change::EngineChange;
use outboard_wire::limits::ENGINE_CHANGES_MAX;
use outboard_wire::status::LogTime;
use outboard_wire::table_change::ChangeTables;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) const CHANGES: Table = Table::control(8);
/// Key of the last generation that was used. The keys of changes have 8 bytes.
const GENERATION: &[u8] = b"generation";
/// Key of the checks of the latest conversion.
const CHECKS: &[u8] = b"checks";
/// Key of the tables of the latest conversion.
const TABLES: &[u8] = b"tables";
/// Key of the latest change that has [`FirstTimers`], and of these.
const TIMERS: &[u8] = b"timers";

/// By the table and the byte of a queue of timers: the lowest sequence number that was counted against
/// a rollback. It is noted only where that number does not tell the index of its entry, because it
/// wraps at the high indexes of a restored cluster.
pub(crate) type FirstTimers = BTreeMap<(u32, u8), u64>;

/// The changes of the engine.
#[derive(Clone, Debug)]
pub struct EngineChanges {
    current: Option<Arc<EngineChange>>,
    /// The latest changes that have ended, oldest first.
    ended: Arc<Vec<Arc<EngineChange>>>,
    /// The highest generation that was ever used. Generations are never reused, because a node may
    /// still have records of an old one.
    last_generation: u32,
    checks: Option<Arc<ConversionChecks>>,
    tables: Option<Arc<ChangeTables>>,
    timers: Option<(u64, FirstTimers)>,
}

impl Default for EngineChanges {
    fn default() -> EngineChanges {
        EngineChanges {
            current: None,
            ended: Arc::default(),
            last_generation: 1,
            checks: None,
            tables: None,
            timers: None,
        }
    }
}

impl EngineChanges {
    /// Loads the changes from the tables.
    pub fn load(view: &dyn View) -> Result<EngineChanges, StoreError> {
        let mut changes = EngineChanges::default();
        let mut ended = Vec::new();
        for (key, value) in read_all(view, CHANGES)? {
            if key == GENERATION {
                let bytes = (*value).try_into().map_err(|_| damaged("last generation"))?;
                changes.last_generation = u32::from_be_bytes(bytes);
                continue;
            }
            if key == CHECKS {
                changes.checks = Some(Arc::new(decode_record("checks of a conversion", &value)?));
                continue;
            }
            if key == TABLES {
                changes.tables = Some(Arc::new(decode_record("tables of a conversion", &value)?));
                continue;
            }
            if key == TIMERS {
                changes.timers = Some(decode_record("timers of a change", &value)?);
                continue;
            }
            let change: EngineChange = decode_record("list of engine changes", &value)?;
            match change.ended {
                Some(_) => ended.push(Arc::new(change)),
                None => changes.current = Some(Arc::new(change)),
            }
        }
        changes.ended = Arc::new(ended);
        Ok(changes)
    }

    /// The change in progress.
    pub fn current(&self) -> Option<&Arc<EngineChange>> {
        self.current.as_ref()
    }

    /// The tables of the latest conversion, which may have ended.
    pub fn last_tables(&self) -> Option<&ChangeTables> {
        self.tables.as_deref()
    }

    /// The tables of a change, if it converts them and has begun at a level that describes them.
    pub(crate) fn tables(&self, change: u64) -> Option<&ChangeTables> {
        self.last_tables().filter(|tables| tables.change == change)
    }

    pub(crate) fn save_tables(&mut self, tables: ChangeTables, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, CHANGES, TABLES, encode_record(self.tables.insert(Arc::new(tables)).as_ref()))
    }

    /// Reads the tables of a change from a view.
    pub(crate) fn tables_in(view: &dyn View, change: u64) -> Result<Option<ChangeTables>, StoreError> {
        let stored = view.get(CHANGES, TABLES)?.map(|value| decode_record("tables of a conversion", &value));
        Ok(stored.transpose()?.filter(|tables: &ChangeTables| tables.change == change))
    }

    /// The checks of the latest conversion, which may have ended.
    pub fn last_checks(&self) -> Option<&ConversionChecks> {
        self.checks.as_deref()
    }

    /// The checks of a change, if they have a result.
    pub(crate) fn checks(&self, change: u64) -> Option<&ConversionChecks> {
        self.last_checks().filter(|checks| checks.change == change)
    }

    /// Changes and saves the checks of a change.
    pub(crate) fn update_checks(
        &mut self,
        change: u64,
        txn: &mut Transaction,
        update: impl FnOnce(&mut ConversionChecks),
    ) -> Result<(), StoreError> {
        let known = self.checks.take().filter(|checks| checks.change == change);
        let mut checks = known.unwrap_or_else(|| Arc::new(ConversionChecks { change, ..ConversionChecks::default() }));
        update(Arc::make_mut(&mut checks));
        put_record(txn, CHANGES, CHECKS, encode_record(self.checks.insert(checks).as_ref()))
    }

    pub(crate) fn first_timers(&self, change: u64) -> Option<&FirstTimers> {
        self.timers.as_ref().filter(|(own, _)| *own == change).map(|(_, firsts)| firsts)
    }

    pub(crate) fn add_first_timers(
        &mut self,
        change: u64,
        lower: FirstTimers,
        txn: &mut Transaction,
    ) -> Result<(), StoreError> {
        let mut firsts = self.first_timers(change).cloned().unwrap_or_default();
        firsts.extend(lower);
        put_record(txn, CHANGES, TIMERS, encode_record(self.timers.insert((change, firsts))))
    }

    /// The latest change that has ended.
    pub fn last_ended(&self) -> Option<&EngineChange> {
        self.ended.last().map(Arc::as_ref)
    }

    /// All known changes, the latest last.
    pub fn list(&self) -> Vec<EngineChange> {
        self.ended.iter().chain(&self.current).map(|change| EngineChange::clone(change)).collect()
    }

    /// Returns a new generation for converted tables.
    pub(crate) fn new_generation(&mut self, txn: &mut Transaction) -> Result<u32, StoreError> {
        self.last_generation += 1;
        txn.put(CHANGES, GENERATION, self.last_generation.to_be_bytes().to_vec())?;
        Ok(self.last_generation)
    }

    /// The log's time was stepped back from `before`. Corrects the times that are now in the
    /// future.
    pub(crate) fn step_back(&mut self, before: LogTime, txn: &mut Transaction) -> Result<(), StoreError> {
        for change in Arc::make_mut(&mut self.ended).iter_mut().chain(&mut self.current).map(Arc::make_mut) {
            let moments = change.switched.iter_mut().chain(change.ended.iter_mut().map(|ended| &mut ended.at));
            for time_ms in moments.map(|moment| &mut moment.time_ms).chain([&mut change.began_ms]) {
                if *time_ms > before.real_ms {
                    *time_ms = time_ms.saturating_sub(before.ahead_ms());
                }
            }
            put_record(txn, CHANGES, &key_of(change.id), encode_record(change))?;
        }
        Ok(())
    }

    /// Saves a change after it has begun, progressed or ended.
    pub(crate) fn save(&mut self, change: EngineChange, txn: &mut Transaction) -> Result<(), StoreError> {
        put_record(txn, CHANGES, &key_of(change.id), encode_record(&change))?;
        if change.ended.is_none() {
            self.current = Some(Arc::new(change));
            return Ok(());
        }
        self.current = None;
        let ended = Arc::make_mut(&mut self.ended);
        ended.push(Arc::new(change));
        if ended.len() > ENGINE_CHANGES_MAX {
            txn.delete(CHANGES, &key_of(ended.remove(0).id))?;
        }
        Ok(())
    }
}
