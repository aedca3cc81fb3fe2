//! Conversions of records between the two engines of a change, and the proof that they lose none.
//!
//! Three checks together apply one rule to every record: it must come back from a conversion there
//! and back. `outboard_wire::conversion_check` describes their results.
//!
//! | records | check | who |
//! | --- | --- | --- |
//! | all that exist when the copy is complete | `census` | the leader, outside the log |
//! | written between then and the switch | `writes::before_switch` | every node, with the entry |
//! | written after the switch | `way_back::after_switch` | every node, with the entry |
//!
//! In this module, the table of a [`Change`] has the number that its engine knows.

mod automatic;
pub mod census;
mod exceptions;
mod fields;
pub(crate) mod level_five;
mod records;
mod round_trip;
pub mod scratch;
pub(crate) mod way_back;
pub(crate) mod writes;

pub(crate) use exceptions::Exceptions;

use crate::component_store::ComponentStore;
use crate::described;
use crate::halt::Halt;
use bytes::Bytes;
use outboard_sandbox::{Converter, TableMap};
use outboard_store::{Change, Table, Transaction};
use outboard_tables::{Description, Passage, Route, first_of};
use outboard_wire::command::Conversion;
use outboard_wire::conversion_check::{TableName, quote};
use outboard_wire::engine_change::{ChangeSide, EngineChange};
use outboard_wire::limits::{CONVERT_BYTES_MAX, CONVERT_RECORDS_MAX};
use outboard_wire::table_change::ChangeTables;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Maximum size of the changes of one entry that are converted for the standby engine, in bytes. An
/// entry that changes more ends the change, or the possibility to reverse it.
pub(crate) const MIRROR_BYTES_MAX: usize = 64 << 20;
/// Maximum number of conversions for one entry. Beyond it, the same happens.
pub(crate) const MIRROR_CALLS_MAX: usize = 1024;
/// The same for a check, because one record can have become several.
const CHECK_CALLS_MAX: usize = 4 * MIRROR_CALLS_MAX;

/// The conversion of the records of one side of a change for the other side.
pub(crate) struct Direction {
    /// `None` if the cluster converts the records itself, by their descriptions.
    converter: Option<Converter>,
    /// What happens to the described tables.
    pub(crate) passage: Passage,
    /// The first table number of an extension, if both sides share all tables but its own.
    pub(crate) range: Option<u32>,
    conversion: Conversion,
    /// The generation of the converted tables.
    generation: u32,
    /// The tables of the source that need not come back.
    pub(crate) exceptions: Exceptions,
    /// Fuel that was used since [`Direction::take_fuel`].
    fuel: u64,
    /// Whether a single record has used up all fuel since [`Direction::take_stuck`].
    is_stuck: bool,
}

/// Why changes were not converted.
pub(crate) enum Unconverted {
    /// The conversion fails for the change at this position, with this error.
    Change(usize, String),
    TooMany,
}

impl Unconverted {
    pub(crate) fn into_text(self) -> String {
        match self {
            Unconverted::Change(_, error) => error,
            Unconverted::TooMany => crate::control::ChangeRefusal::TooManyRecords.to_string(),
        }
    }
}

impl Direction {
    /// Returns `None` if no engine has this conversion, or if its component is missing.
    pub(crate) fn load(
        components: &ComponentStore,
        change: &EngineChange,
        tables: Option<&ChangeTables>,
        source: &ChangeSide,
        target: &ChangeSide,
    ) -> Option<Direction> {
        let conversion = source.conversion_to(target);
        let passage = match tables {
            Some(tables) => passage(components, change, tables, source.generation == change.to.generation)?,
            None => Passage::default(),
        };
        let generation = target.generation;
        let (converter, exceptions) = if tables.is_some_and(|tables| tables.is_automatic) {
            (None, Exceptions::of_passage(&passage))
        } else {
            let component = match source.engine.publishes_as(&conversion.target) {
                true => None,
                false => Some(components.load(&change.converter(&conversion)?)?),
            };
            let exceptions = Exceptions::of(component.as_deref(), &conversion);
            (Some(Converter::new(components.sandbox(), component, generation)), exceptions)
        };
        let range = tables.and_then(|tables| tables.range);
        Some(Direction { converter, passage, range, conversion, generation, exceptions, fuel: 0, is_stuck: false })
    }

    /// Names a record of the source for a message.
    pub(crate) fn name_record(&self, table: u32, key: &[u8]) -> String {
        let in_bytes = || format!("the record {} of table {}", quote(key), TableName(table));
        self.passage.source().show_record(table, key).unwrap_or_else(in_bytes)
    }

    /// Whether a dropped table of the source has a loss of its own to report.
    fn holds_data(&self, table: u32) -> bool {
        !exceptions::is_bookkeeping(&self.conversion.source, table) && self.passage.loss(table).is_none()
    }

    /// Returns the fuel that was used since the last call.
    pub(crate) fn take_fuel(&mut self) -> u64 {
        std::mem::take(&mut self.fuel)
    }

    /// Returns whether the conversion has looped since the last call. Each such call delays all
    /// writes, so it must not be repeated.
    pub(crate) fn take_stuck(&mut self) -> bool {
        std::mem::take(&mut self.is_stuck)
    }

    /// Converts changes with one call. Its writes are the current command of `txn`.
    pub(crate) fn convert(&mut self, txn: &mut Transaction, changes: &[Change]) -> Result<Result<(), String>, Halt> {
        let Some(converter) = &mut self.converter else {
            self.fuel += automatic::fuel(changes);
            let converted = automatic::convert(txn, self.generation, &self.passage, changes)?;
            return Ok(converted.inspect_err(|_| txn.rollback_command()));
        };
        let converted = converter.convert(txn, &self.conversion, changes)?;
        self.fuel += converter.fuel_spent();
        self.is_stuck |= changes.len() == 1 && converter.is_out_of_fuel();
        if self.range.is_some() && !self.has_kept_to_range(txn)? {
            txn.rollback_command();
            return Ok(Err("the conversion of an extension may only put and remove records of its own tables".into()));
        }
        Ok(converted)
    }

    /// Whether the current command has left alone what both sides share.
    fn has_kept_to_range(&self, txn: &Transaction) -> Result<bool, Halt> {
        let map = TableMap::load(self.generation, |table, key| txn.get(table, key))?;
        let mut numbers = txn.command_writes().filter_map(|(table, ..)| map.number(table));
        Ok(!TableMap::is_changed(txn, self.generation) && numbers.all(|number| is_within(self.range, number)))
    }

    /// Converts changes with up to `calls_max` calls, and keeps the writes of each after `on_writes`
    /// has seen them.
    pub(crate) fn convert_all(
        &mut self,
        txn: &mut Transaction,
        changes: &[Change],
        calls_max: usize,
        mut on_writes: impl FnMut(&Transaction) -> Result<(), Halt>,
    ) -> Result<Result<(), Unconverted>, Halt> {
        let mut rest = changes;
        let mut length = CONVERT_RECORDS_MAX as usize;
        for _ in 0..calls_max {
            if rest.is_empty() {
                break;
            }
            let (part, others) = rest.split_at(part_length(rest).min(length));
            let converted = self.convert(txn, part)?;
            on_writes(txn)?;
            txn.commit_command();
            match (converted, part) {
                (Ok(()), _) => {
                    rest = others;
                    length = (length * 2).min(CONVERT_RECORDS_MAX as usize);
                }
                (Err(error), [_]) => return Ok(Err(Unconverted::Change(changes.len() - rest.len(), error))),
                (Err(_), _) => length = (part.len() / 8).max(1),
            }
        }
        Ok(if rest.is_empty() { Ok(()) } else { Err(Unconverted::TooMany) })
    }

    /// Converts changes, and returns what that has changed in the converted tables, or the error.
    /// Changes of tables that both sides share are returned as they are.
    pub(crate) fn effect(
        &mut self,
        txn: &mut Transaction,
        changes: &[Change],
    ) -> Result<Result<Vec<Change>, String>, Halt> {
        let (mut changes, shared): (Vec<Change>, Vec<Change>) =
            changes.iter().cloned().partition(|change| is_within(self.range, change.table.number()));
        removals_first(&mut changes);
        let mut effect = Effect { changes: Some(shared), ..self.new_effect() };
        let converted = self.convert_all(txn, &changes, CHECK_CALLS_MAX, |txn| effect.add(txn))?;
        Ok(converted.and_then(|()| effect.into_changes().ok_or(Unconverted::TooMany)).map_err(Unconverted::into_text))
    }

    /// Begins to collect what conversions change.
    pub(crate) fn new_effect(&self) -> Effect {
        Effect { generation: self.generation, changes: Some(Vec::new()), bytes: 0 }
    }
}

/// What a direction does with the described tables. Returns `None` if a component is missing.
fn passage(
    components: &ComponentStore,
    change: &EngineChange,
    tables: &ChangeTables,
    is_back: bool,
) -> Option<Passage> {
    let [old, new] = [&tables.old, &tables.new].map(|text| described::parse(text));
    let old_engine = components.load(&change.from.engine.digest)?;
    let engines: [&Description; 2] = [&new, old_engine.tables()];
    let route = |source: &ChangeSide, target: &ChangeSide| match tables.is_automatic {
        true => Route::Automatic,
        false => described::route(&source.conversion_to(target), engines),
    };
    let forward = route(&change.from, &change.to);
    Some(match is_back {
        true => Passage::back(&old, &new, &route(&change.to, &change.from), &forward),
        false => Passage::forward(&old, &new, &forward),
    })
}

/// Whether a conversion that covers only the extension with this range, if any, covers a table.
pub(crate) fn is_within(range: Option<u32>, table: u32) -> bool {
    range.is_none_or(|first| first_of(table) == first)
}

/// Collects what several calls of a conversion change.
pub(crate) struct Effect {
    generation: u32,
    /// `None` once they are too large.
    changes: Option<Vec<Change>>,
    bytes: usize,
}

impl Effect {
    /// Adds the writes of the current command.
    pub(crate) fn add(&mut self, txn: &Transaction) -> Result<(), Halt> {
        self.bytes += txn.command_bytes();
        let more = changes_of_command(txn, self.generation, |_, _, _| true)?.filter(|_| self.bytes <= MIRROR_BYTES_MAX);
        match (&mut self.changes, more) {
            (Some(changes), Some(more)) => changes.extend(more),
            (Some(_) | None, _) => self.changes = None,
        }
        Ok(())
    }

    /// One change for each record, in order; `None` if they are too large.
    pub(crate) fn into_changes(self) -> Option<Vec<Change>> {
        self.changes.map(|changes| combined(changes.into_iter()))
    }
}

/// What the current command has changed among the wanted records of a generation; `None` if that is
/// too large, or if it has cleared or swapped tables. `is_wanted` gets the stored table, the number
/// that the engine knows, and the key.
pub(crate) fn changes_of_command(
    txn: &Transaction,
    generation: u32,
    is_wanted: impl Fn(Table, u32, &[u8]) -> bool,
) -> Result<Option<Vec<Change>>, Halt> {
    if TableMap::is_changed(txn, generation) { Ok(None) } else { changed_records(txn, generation, is_wanted) }
}

/// Like [`changes_of_command`], for tables that the command has neither cleared nor swapped.
pub(crate) fn changed_records(
    txn: &Transaction,
    generation: u32,
    is_wanted: impl Fn(Table, u32, &[u8]) -> bool,
) -> Result<Option<Vec<Change>>, Halt> {
    let map = TableMap::load(generation, |table, key| txn.get(table, key))?;
    let is_wanted = |table: Table, key: &[u8]| map.number(table).is_some_and(|number| is_wanted(table, number, key));
    let mut changes = txn.command_changes(is_wanted, MIRROR_BYTES_MAX)?;
    changes.iter_mut().for_each(|changes| renumber(changes, &map, generation));
    Ok(changes)
}

/// Replaces the places of tables by the numbers that their engine knows.
pub(crate) fn renumber(changes: &mut [Change], map: &TableMap, generation: u32) {
    for Change { table, .. } in changes {
        *table = Table::engine(generation, map.number(*table).unwrap_or(table.number()));
    }
}

/// Orders changes for a conversion, in which a new record may get the key of a removed one.
pub(crate) fn removals_first(changes: &mut [Change]) {
    changes.sort_by_key(|change| change.after.is_some());
}

/// Combines several changes of the same record into one.
pub(crate) fn combined(changes: impl Iterator<Item = Change>) -> Vec<Change> {
    let mut combined = BTreeMap::<(u32, Bytes), Change>::new();
    for change in changes {
        match combined.entry((change.table.number(), change.key.clone())) {
            Entry::Vacant(place) => drop(place.insert(change)),
            Entry::Occupied(mut earlier) => earlier.get_mut().after = change.after,
        }
    }
    combined.into_values().filter(|change| change.before != change.after).collect()
}

fn size(change: &Change) -> usize {
    let value = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
    change.key.len() + value(&change.before) + value(&change.after)
}

/// How many of the changes to convert with one call.
fn part_length(changes: &[Change]) -> usize {
    let mut bytes = 0;
    let fits = |change: &&Change| {
        bytes += size(change);
        bytes <= CONVERT_BYTES_MAX
    };
    changes.iter().take(CONVERT_RECORDS_MAX as usize).take_while(fits).count().max(1)
}
