//! Names what a change of the engine would lose, in the terms of its author, and decides what the
//! names cover that an operator has given up.
//!
//! The loss of a table says whether a step is refused. The losses of its fields say what exactly
//! goes, and stand alone if the other engine merely lacks these fields.

use crate::control::Control;
use crate::described;
pub use crate::key_types::is_given_up as are_keys_given_up;
use outboard_tables::{Description, INDEX_TABLES, Table, first_of};
use outboard_wire::conversion_check::{Loss, LossKind, Losses, TableName};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of losses that the status of a node names.
const LISTED_MAX: usize = 4;

/// The tables of one engine and their fields. Tables without a description go by their numbers.
#[derive(Clone, Default)]
pub struct LossNames {
    /// The tables.
    pub tables: Description,
    /// The table and the path of each field.
    fields: BTreeMap<TableName, (u32, String)>,
}

impl LossNames {
    /// The names in a description.
    pub fn new(tables: Description) -> LossNames {
        let paths = tables.tables().flat_map(|table| table.paths().into_iter().map(|path| (table.number, path)));
        let fields = paths.map(|(table, path)| (TableName::of_field(table, &path), (table, path))).collect();
        LossNames { tables, fields }
    }

    /// The names of the new engine of a change.
    pub(crate) fn after_switch(control: &Control, change: u64) -> LossNames {
        LossNames::new(control.changes.tables(change).map(|tables| described::parse(&tables.new)).unwrap_or_default())
    }

    /// The table that has a field, an index or these records.
    pub fn owner(&self, name: TableName) -> Option<&Table> {
        let number = self.fields.get(&name).map_or(name.0, |(table, _)| *table);
        let of_index = || self.tables.table(number.checked_sub(INDEX_TABLES)?).filter(|table| table.rows().is_some());
        self.tables.table(number).or_else(of_index)
    }

    /// The word by which an operator gives something up: `ORDERS`, `ORDERS.note` or `3`.
    pub fn word(&self, name: TableName) -> String {
        let table = self.owner(name).map_or_else(|| name.to_string(), |table| self.tables.unique_name(table));
        self.fields.get(&name).map(|(_, path)| format!("{table}.{path}")).unwrap_or(table)
    }

    /// Describes a loss on one line.
    pub fn describe(&self, name: TableName, loss: &Loss) -> String {
        if let (true, Some(table), Some(value)) = (name.is_field(), self.owner(name), &loss.error) {
            let (field, key) = (self.word(name), table.show_key(&loss.key));
            return format!("values of {field} would be lost, such as {value} in the row {key}");
        }
        match self.tables.show_table(name.0).zip(self.tables.show_record(name.0, &loss.key)) {
            Some((table, record)) => loss.describe_as(&table, &record),
            None if self.is_of_extension(name) => loss.describe_in(&self.tables.show_number(name.0)),
            None => loss.describe(name),
        }
    }

    fn is_of_extension(&self, name: TableName) -> bool {
        self.tables.part(first_of(name.0)).is_some_and(|part| part.first != 0)
    }

    /// Lists some of these losses without any key or value.
    pub fn list(&self, losses: &Losses, names: impl Iterator<Item = TableName>) -> String {
        let phrase = |name: TableName| match self.owner(name) {
            Some(_) if name.is_field() => self.word(name),
            Some(_) => format!("data in {}", self.word(name)),
            None if name.is_timers() => "pending timers".to_owned(),
            None if let Some(loss) = losses.tables.get(&name).filter(|_| name.is_keys()) => key_field(name, loss)
                .map_or_else(|| format!("keys of {}", String::from_utf8_lossy(&loss.key)), From::from),
            None if self.is_of_extension(name) => format!("data in {}", self.tables.show_number(name.0)),
            None if name == TableName::OTHERS => "unchecked data".to_owned(),
            None => format!("data in table {name}"),
        };
        let phrases: BTreeSet<String> = names.map(phrase).collect();
        let more = if phrases.len() > LISTED_MAX { " and more" } else { "" };
        phrases.into_iter().take(LISTED_MAX).collect::<Vec<_>>().join(", ") + more
    }

    /// The least that an operator has to give up for a loss: the fields of a table if all its rows
    /// come back, and otherwise the loss itself.
    pub fn least(&self, losses: &Losses, name: TableName) -> Vec<TableName> {
        let rows = self.owner(name).filter(|_| !name.is_field()).map(|table| table.number);
        let rows =
            rows.filter(|rows| losses.tables.get(&TableName(*rows)).is_some_and(|it| it.kind == LossKind::Changed));
        let is_own = |field: &TableName| self.fields.get(field).is_some_and(|(table, _)| Some(*table) == rows);
        let fields: Vec<TableName> = losses.tables.keys().copied().filter(is_own).collect();
        if fields.is_empty() || losses.tables.contains_key(&TableName::OTHERS) { vec![name] } else { fields }
    }

    /// The same losses, in which all counts as allowed that the allowed names cover.
    pub fn covered(&self, losses: &Losses) -> Losses {
        let is_allowed = |name: &TableName| losses.allowed.contains(name);
        let is_covered = |name: &TableName| match self.fields.get(name) {
            Some((table, path)) => {
                let ends = path.match_indices('.').map(|(end, _)| end).chain([path.len()]);
                ends.map(|end| TableName::of_field(*table, &path[..end]))
                    .chain([TableName(*table)])
                    .any(|it| is_allowed(&it))
            }
            None if let Some(word) = losses.tables.get(name).and_then(|loss| key_field(*name, loss)) => {
                are_keys_given_up(&losses.allowed, word)
            }
            None => name.is_timers() && is_allowed(&TableName::TIMERS),
        };
        let covered = losses.tables.keys().filter(|name| self.least(losses, **name).iter().all(is_covered));
        Losses { tables: losses.tables.clone(), allowed: covered.chain(&losses.allowed).copied().collect() }
    }

    /// Why a step is refused, if it is.
    pub fn refusal(&self, losses: &Losses) -> Option<String> {
        self.covered(losses).refusal_with(|name, loss| self.describe(name, loss))
    }
}

/// The field of a key type that a loss stands for, as in `bloom.seed`. Its name is the hash of its key.
pub fn key_field(name: TableName, loss: &Loss) -> Option<&str> {
    str::from_utf8(&loss.key).ok().filter(|word| TableName::of_keys(word, true) == name)
}

/// The losses because of which only an operator can return to the old engine, if there are any.
pub fn against_return(control: &Control) -> Option<String> {
    let change = control.changes.current().filter(|it| it.is_reversible() && control.lossless_way_back().is_none())?;
    let (names, losses) = (LossNames::after_switch(control, change.id), &control.changes.checks(change.id)?.rollback);
    Some(names.list(losses, losses.tables.keys().flat_map(|name| names.least(losses, *name))))
}
