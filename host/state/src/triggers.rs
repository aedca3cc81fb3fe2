//! Reads how far the triggers of modules are, and lets them start again. It does not run the engine:
//! see `trigger` in `wit/engine.wit`.

use bytes::Bytes;
use outboard_sandbox::{Component, TableMap};
use outboard_store::{StoreError, Table, Transaction};
use outboard_tables::{INDEX_TABLES, LastSwitch, Trigger, TriggerKind, WatchProgress};
use outboard_wire::modules::{Rebuild, TriggerCheck, TriggerReport};

/// More records of progress than the SDK writes for one module.
const WATCHES_MAX: usize = 16_384;

/// What is stored about one trigger.
struct Stored {
    table: Table,
    /// Its named watches, or its watch in each database that has begun. Each has the key of its
    /// record, and true unless the trigger has missed writes since the record was written.
    watches: Vec<(Bytes, WatchProgress, bool)>,
}

fn table_of(txn: &Transaction, generation: u32, trigger: &Trigger) -> Result<Table, StoreError> {
    Ok(TableMap::load(generation, |table, key| txn.get(table, key))?.table_of(trigger.table))
}

impl Stored {
    fn load(txn: &Transaction, generation: u32, trigger: &Trigger) -> Result<Stored, StoreError> {
        let table = table_of(txn, generation, trigger)?;
        let visit = txn.get(table, trigger.key.as_bytes())?;
        let (mut start, mut watches, mut left) = (WatchProgress::KEYS.start.to_vec(), Vec::new(), WATCHES_MAX);
        while left > 0
            && let (page, _) = txn.scan(table, &start, Some(WatchProgress::KEYS.end), left, false)?
            && let Some((last, _)) = page.last()
        {
            (start, left) = ([last, &[0][..]].concat(), left - page.len());
            watches.extend(page.iter().filter_map(|(key, value)| {
                let watch = WatchProgress::decode(key, value)?;
                let is_current = visit.as_deref() == Some(&watch.visit);
                (is_current || watch.is_named && trigger.has_named_watches()).then(|| (key.clone(), watch, is_current))
            }));
        }
        Ok(Stored { table, watches })
    }

    /// One report for each named watch, in their order, or one for all databases.
    fn reports(&self, trigger: &Trigger, databases: u32) -> Vec<TriggerReport> {
        let name = match self.watches.first().filter(|_| trigger.name == trigger.key) {
            Some((_, watch, _)) if !watch.is_named => watch.name.escape_ascii().to_string(),
            Some(_) | None => trigger.name.trim_start_matches('@').to_owned(),
        };
        let sum = |watches: &[(Bytes, WatchProgress, bool)], expected: usize| {
            let current = || watches.iter().filter(|(.., is_current)| *is_current).map(|(_, watch, _)| watch);
            let named = watches.first().filter(|(_, watch, _)| watch.is_named);
            TriggerReport {
                module: trigger.module.clone(),
                name: name.clone(),
                watch: named.map(|(_, watch, _)| (watch.database, watch.name.clone().into())),
                tables: trigger.tables.clone(),
                is_catching_up: trigger.kind != TriggerKind::Writes
                    && current().filter(|watch| !watch.is_catching_up).count() < expected,
                scanned: current().map(|watch| watch.scanned).fold(0, u64::saturating_add),
                failed: current().map(|watch| watch.failed).fold(0, u64::saturating_add),
                error: current()
                    .find(|watch| watch.failed > 0)
                    .map(|it| format!("database {}, {}", it.database, it.error)),
            }
        };
        match trigger.has_named_watches() {
            true => self.watches.chunks(1).map(|watch| sum(watch, 1)).collect(),
            false => vec![sum(&self.watches, databases as usize)],
        }
    }
}

/// How far the triggers of a running engine are.
pub(crate) fn reports(
    txn: &Transaction,
    engine: &Component,
    generation: u32,
) -> Result<Vec<TriggerReport>, StoreError> {
    let mut reports = Vec::new();
    for trigger in engine.triggers() {
        reports.extend(Stored::load(txn, generation, trigger)?.reports(trigger, engine.manifest().databases));
    }
    Ok(reports)
}

/// How far the triggers of a running engine have checked their tables since its switch.
pub(crate) fn checks(txn: &Transaction, engine: &Component, generation: u32) -> Result<Vec<TriggerCheck>, StoreError> {
    let mut checks = Vec::new();
    for trigger in engine.triggers().iter().filter(|trigger| trigger.is_checked()) {
        let LastSwitch { index, cause } = last_switch(txn, generation, trigger)?;
        let Stored { watches, .. } = Stored::load(txn, generation, trigger)?;
        // A function that applies differences cannot be rehearsed if it may change a cache.
        let can_check = trigger.kind == TriggerKind::Function || !engine.manifest().caches;
        let is_checking =
            can_check && watches.iter().any(|(_, watch, is_current)| *is_current && watch.is_checking(index));
        checks.push(TriggerCheck { module: trigger.module.clone(), name: trigger.name.clone(), is_checking, cause });
    }
    Ok(checks)
}

/// What the record of a trigger says about the last switch.
pub(crate) fn last_switch(txn: &Transaction, generation: u32, trigger: &Trigger) -> Result<LastSwitch, StoreError> {
    let record = txn.get(table_of(txn, generation, trigger)?, &trigger.switch_key())?;
    Ok(record.and_then(|record| LastSwitch::decode(&record)).unwrap_or_default())
}

/// Writes or removes that record.
pub(crate) fn set_last_switch(
    txn: &mut Transaction,
    generation: u32,
    trigger: &Trigger,
    switch: Option<LastSwitch>,
) -> Result<(), StoreError> {
    let (table, key) = (table_of(txn, generation, trigger)?, trigger.switch_key());
    match switch {
        Some(switch) => txn.put(table, &key, switch.encode()),
        None if txn.get(table, &key)?.is_some() => txn.remove(table, &key),
        None => Ok(()),
    }
}

/// Lets the selected triggers and watches of a running engine start again.
pub(crate) fn rebuild(
    txn: &mut Transaction,
    engine: &Component,
    generation: u32,
    selection: &Rebuild,
) -> Result<(), StoreError> {
    for trigger in engine.triggers().iter().filter(|trigger| trigger.module == selection.module) {
        let stored = Stored::load(txn, generation, trigger)?;
        let reports = stored.reports(trigger, engine.manifest().databases);
        if reports.iter().all(|report| selection.selects(report)) {
            interrupt(txn, generation, trigger)?;
            continue;
        }
        for ((key, watch, _), _) in stored.watches.iter().zip(&reports).filter(|(_, it)| selection.selects(it)) {
            let mut record = txn.get(stored.table, key)?.expect("it has just been read").to_vec();
            record[..watch.visit.len()].fill(0);
            txn.put(stored.table, key, record)?;
        }
    }
    Ok(())
}

/// Tells a trigger that it has missed writes.
pub(crate) fn interrupt(txn: &mut Transaction, generation: u32, trigger: &Trigger) -> Result<(), StoreError> {
    let (table, key) = (table_of(txn, generation, trigger)?, trigger.key.as_bytes());
    if txn.get(table, key)?.is_some() { txn.remove(table, key) } else { Ok(()) }
}

/// The records that an instance of this engine may remember although it declares no caches.
pub(crate) fn remembered(
    txn: &Transaction,
    engine: &Component,
    generation: u32,
) -> Result<Vec<Option<Bytes>>, StoreError> {
    engine.triggers().iter().map(|trigger| txn.get(table_of(txn, generation, trigger)?, b"")).collect()
}

/// The name of a table that a trigger derives, if it has this number or its indexes have.
pub(crate) fn derived_name<'a>(
    txn: &Transaction,
    generation: u32,
    trigger: &'a Trigger,
    table: u32,
) -> Result<Option<&'a str>, StoreError> {
    if trigger.tables.is_empty() {
        return Ok(trigger.own_tables.contains(&table).then_some("its tables"));
    }
    let rows = table - table / INDEX_TABLES % 2 * INDEX_TABLES;
    let mut blocks = Stored::load(txn, generation, trigger)?.watches.into_iter().map(|(_, watch, _)| watch.tables);
    let position = blocks.find(|block| block.contains(&rows)).map(|block| (rows - block.start) as usize);
    Ok(position.and_then(|position| trigger.tables.get(position)).map(String::as_str))
}
