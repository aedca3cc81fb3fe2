//! One direction of a conversion as rules for its tables. `engine!` generates the plans, and a
//! [`Conversion`](super::Conversion) for each that calls [`Plan::convert`].

use super::merge::{self, Piece};
use super::{ConvertRecord, Converted, Record};
use crate::error::{Error, Result};
use crate::rows::declared::Declared;
use crate::rows::{Counter, INDEX_TABLES, Rows};
use crate::table::Table;

pub use super::merge::Merge;
pub use super::rows::ConvertRow;

/// The SDK's own tables that a conversion copies unless a rule names them.
const KEPT_TABLES: [u32; 3] = [crate::timers::TIMERS, crate::triggers::TABLE, crate::settings::TABLE];

/// The rules for the tables of a source layout.
pub struct Plan {
    /// Each table is in at most one rule.
    pub rules: &'static [Rule],
    /// Converts the records of all other tables.
    pub others: ConvertRecord,
    /// The opposite direction, if the engine has it.
    pub opposite: Option<ConvertRecord>,
    /// Whether a rule of either direction merges records.
    pub merges: bool,
    /// The engine's own tables, if it declares them. Then a rule also covers the indexes of its
    /// tables.
    pub declared: Option<&'static [Declared]>,
    /// Whether the source is the engine's own layout.
    pub is_back: bool,
}

/// What happens to the records of some tables.
pub struct Rule {
    /// Numbers of the tables.
    pub tables: &'static [u32],
    /// How their records are converted.
    pub action: Action,
    /// What the cluster may expect of them; `None` if they must come back unchanged.
    pub fate: Option<Fate>,
}

/// How records are converted.
pub enum Action {
    /// Not at all: they are kept as they are.
    Copy,
    /// One at a time.
    Convert(ConvertRecord),
    /// Several become one.
    Merge(Merge),
}

/// What a conversion does with a table that it does not keep as it is: see `wit/engine.wit`.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Fate {
    /// The opposite conversion derives the table again.
    Rebuilt,
    /// Every record comes back under its key, but its bytes may differ.
    Altered,
    /// The records need not come back.
    Dropped,
}

impl Plan {
    /// Converts a record by the rule for its table.
    pub fn convert(&'static self, record: Record, converted: &mut Converted) -> Result<()> {
        let first = converted.records.len();
        let result = match self.rule(record.table) {
            Some(Rule { action: Action::Copy, .. }) => copy(record, converted),
            Some(Rule { action: Action::Convert(convert), .. }) => convert(record, converted),
            Some(Rule { action: Action::Merge(merge), tables, .. }) => {
                Piece::new(record, merge, tables, self.opposite).map(|piece| converted.pieces.push(piece))
            }
            None if KEPT_TABLES.contains(&record.table) => copy(record, converted),
            None if crate::extension::DERIVED_TABLES.contains(&record.table) => copy(record, converted),
            // An earlier conversion may have left notes, which the engine's functions don't know.
            None if record.table == merge::NOTES && self.merges => Ok(()),
            None if record.table == merge::NOTES => copy(record, converted),
            None => match self.rule_of_index(record.table) {
                Some(Rule { action: Action::Copy, .. }) => copy(record, converted),
                // Converting a row puts its entries.
                Some(_) => Ok(()),
                None => (self.others)(record, converted),
            },
        };
        #[cfg(not(target_family = "wasm"))]
        {
            converted.plan = Some(self);
        }
        result.and_then(|()| self.check_types(&converted.records[first..]))
    }

    fn rule(&self, table: u32) -> Option<&'static Rule> {
        self.rules.iter().find(|rule| rule.tables.contains(&table))
    }

    /// The rule for the rows, if this is the table of their indexes.
    fn rule_of_index(&self, table: u32) -> Option<&'static Rule> {
        self.declared.filter(|_| table / INDEX_TABLES == 1).and_then(|_| self.rule(table - INDEX_TABLES))
    }

    /// Fails if the engine would misread a converted record, as it would after a copy of a table
    /// whose type has changed.
    fn check_types(&self, records: &[Record]) -> Result<()> {
        for table in self.declared.filter(|_| !self.is_back).unwrap_or_default() {
            if records.iter().any(|record| record.table == table.number && !table.accepts(&record.value)) {
                let name = table.name;
                return Err(Error::new(format!(
                    "ERR the conversion gives {name} records of another type; add a rule `{name} => rows(function)`"
                )));
            }
        }
        Ok(())
    }

    /// What the cluster may expect of the indexes of a rule's tables. They follow from the rows, so
    /// they need not come back where a field may be lost.
    fn fate_of_indexes(&self, rule: &Rule) -> Option<Fate> {
        match (&rule.action, rule.fate) {
            (Action::Copy, None) => None,
            (_, None | Some(Fate::Rebuilt)) if !self.is_back => Some(Fate::Rebuilt),
            _ => Some(Fate::Dropped),
        }
    }

    /// The tables that need not come back unchanged, or that the conversion ignores.
    pub(crate) fn exceptions(&self) -> impl Iterator<Item = (u32, Fate)> {
        let declared = self.rules.iter().flat_map(|rule| rule.tables.iter().map(|table| Some((*table, rule.fate?))));
        let rows = self.rules.iter().flat_map(|rule| rule.tables).filter(|table| **table < INDEX_TABLES);
        let indexes = rows.map(|table| table + INDEX_TABLES).filter(|table| self.rule(*table).is_none());
        let indexes = indexes.filter_map(|table| Some((table, self.fate_of_indexes(self.rule_of_index(table)?)?)));
        declared.flatten().chain(indexes).chain(self.merges.then_some((merge::NOTES, Fate::Dropped)))
    }

    /// Whether a rule names each of its tables for the first time. Runs at compile time.
    pub const fn has_new_tables(&self, rule: usize) -> bool {
        let mut tables = self.rules[rule].tables;
        while let [table, later @ ..] = tables {
            let mut earlier = 0;
            while earlier < rule && !contains(self.rules[earlier].tables, *table) {
                earlier += 1;
            }
            if earlier < rule || contains(later, *table) {
                return false;
            }
            tables = later;
        }
        true
    }
}

const fn contains(mut tables: &[u32], table: u32) -> bool {
    while let [first, rest @ ..] = tables {
        if *first == table {
            return true;
        }
        tables = rest;
    }
    false
}

/// Keeps a record as it is.
pub fn copy(Record { table, key, value }: Record, converted: &mut Converted) -> Result<()> {
    converted.put(table, key, value);
    Ok(())
}

/// Converts a record to nothing.
pub fn ignore(_: Record, _: &mut Converted) -> Result<()> {
    Ok(())
}

/// The types with which a rule can name tables.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not name a table",
    label = "expected a `u32`, a table of the engine or an array of `u32`"
)]
pub trait NamesTables {}

/// Finds the numbers of tables at compile time, where the methods of a trait can't be called.
pub struct Named<'a, T: NamesTables>(pub &'a T);

impl NamesTables for u32 {}
impl<'a> Named<'a, u32> {
    /// The number of the table.
    pub const fn table_number(self) -> u32 {
        *self.0
    }

    /// The same as a list.
    pub const fn table_numbers(self) -> &'a [u32] {
        std::slice::from_ref(self.0)
    }
}

macro_rules! named_tables {
    ($($table:ident $(<$parameter:ident>)?),*) => {$(
        impl<$($parameter)?> NamesTables for $table<$($parameter)?> {}
        impl<'a, $($parameter)?> Named<'a, $table<$($parameter)?>> {
            /// The number of the table.
            pub const fn table_number(self) -> u32 {
                self.0.number
            }

            /// The same as a list.
            pub const fn table_numbers(self) -> &'a [u32] {
                std::slice::from_ref(&self.0.number)
            }
        }
    )*};
}
named_tables!(Table<T>, Rows<R>, Counter);

impl<const N: usize> NamesTables for [u32; N] {}
impl<'a, const N: usize> Named<'a, [u32; N]> {
    /// The numbers of the tables.
    pub const fn table_numbers(self) -> &'a [u32] {
        self.0
    }
}

impl NamesTables for &[u32] {}
impl<'a> Named<'a, &[u32]> {
    /// The numbers of the tables.
    pub const fn table_numbers(self) -> &'a [u32] {
        self.0
    }
}
