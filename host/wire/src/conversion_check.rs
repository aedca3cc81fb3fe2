//! What the checks of a conversion have found. It is part of the replicated state.
//!
//! The cluster switches only if every record of the old engine is converted and would come back,
//! and it returns only if every record that was written since then has come back. An operator can
//! give up the records of a table instead.

use crate::limits::CHECKED_TABLES_MAX;
use crate::numbered;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// The format level from which conversions are checked.
pub const CONVERSION_CHECK_LEVEL: u8 = 4;

/// Maximum length of a key or an error that a [`Loss`] quotes, in bytes.
const QUOTED_BYTES_MAX: usize = 200;

/// The checks of one change of the engine.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ConversionChecks {
    /// The change, identified by the index of its first entry.
    pub change: u64,
    /// The records of both engines, once the leader has checked all of them.
    pub census: Option<Census>,
    /// What the switch would lose, by the tables of the old engine.
    pub switch: Losses,
    /// What a return to the old engine would lose, by the tables of the new engine.
    pub rollback: Losses,
}

/// The records of both engines at one index.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Census {
    /// Number of records in each table of the old engine.
    pub old: BTreeMap<TableName, u64>,
    /// Number of records in each table of the new engine.
    pub new: BTreeMap<TableName, u64>,
    /// The tables among `old` that an engine has declared as dropped or altered.
    pub given_up: BTreeSet<TableName>,
    /// Whether the records were converted back. Otherwise it was only checked that each one
    /// produces something.
    pub is_round_trip: bool,
}

/// The records that one step would lose.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Losses {
    /// The tables with such records.
    pub tables: BTreeMap<TableName, Loss>,
    /// The tables that an operator has given up.
    pub allowed: BTreeSet<TableName>,
}

/// The records of one table that would be lost.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Loss {
    /// About how many there are or were.
    pub records: u64,
    /// The worst that happens to them.
    pub kind: LossKind,
    /// The beginning of the key of one record of that kind.
    pub key: Bytes,
    /// The error of a conversion, or another explanation.
    pub error: Option<String>,
}

/// What happens to a record, from the mildest to the worst.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum LossKind {
    /// A difference that may be intended: the engine is too old to declare it, or a counter of 0 is
    /// removed. This is the only kind that stops nothing.
    Unexplained,
    /// The conversion back yields a record that does not exist.
    Added,
    /// The record comes back with another value.
    Changed,
    /// The record does not come back.
    Missing,
    /// There is no conversion back, and the record produces nothing.
    NotConverted,
}

numbered!(LossKind {
    0 => Unexplained,
    1 => Added,
    2 => Changed,
    3 => Missing,
    4 => NotConverted,
});

/// The number of an engine's table. Users see it as `3` or `indexed-3`.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
pub struct TableName(pub u32);

const INDEXED: u32 = 1 << 31;

impl TableName {
    /// Stands for all tables beyond [`CHECKED_TABLES_MAX`]. No engine can use this number.
    pub const OTHERS: TableName = TableName(u32::MAX);

    /// The name under which a bounded list has this table.
    pub fn within<T>(self, list: &BTreeMap<TableName, T>) -> TableName {
        if list.len() < CHECKED_TABLES_MAX || list.contains_key(&self) { self } else { TableName::OTHERS }
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            TableName::OTHERS => f.write_str("others"),
            TableName(number @ INDEXED..) => write!(f, "indexed-{}", number - INDEXED),
            TableName(number) => write!(f, "{number}"),
        }
    }
}

impl FromStr for TableName {
    type Err = String;

    fn from_str(text: &str) -> Result<TableName, String> {
        let table = match text.strip_prefix("indexed-") {
            Some(number) => number.parse().ok().and_then(|number| INDEXED.checked_add(number)),
            None if text == "others" => Some(u32::MAX),
            None => text.parse().ok(),
        };
        table.map(TableName).ok_or_else(|| "name a table as the refusal does, such as 3 or indexed-0".to_owned())
    }
}

impl Loss {
    /// The loss of one record.
    pub fn of(kind: LossKind, key: &[u8], error: Option<&str>) -> Loss {
        let key = Bytes::copy_from_slice(&key[..key.len().min(QUOTED_BYTES_MAX)]);
        let error = error.map(|error| error[..error.floor_char_boundary(QUOTED_BYTES_MAX)].to_owned());
        Loss { records: 1, kind, key, error }
    }

    /// Describes the loss on one line, with a key.
    pub fn describe(&self, table: TableName) -> String {
        let (table, key) = (format!("table {table}"), quote(&self.key));
        self.describe_as(&table, &if self.records == 1 { format!("the record {key} of {table}") } else { key })
    }

    /// Like [`Loss::describe`], with these words for the table and for the record with the key.
    pub fn describe_as(&self, table: &str, record: &str) -> String {
        let is_one = self.records == 1;
        let what = match self.kind {
            LossKind::Unexplained | LossKind::Changed => "would come back changed",
            LossKind::Added => "would be added by the conversion back",
            LossKind::Missing => "would not come back",
            LossKind::NotConverted if is_one => "is not converted",
            LossKind::NotConverted => "are not converted",
        };
        let error = self.error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
        if is_one {
            format!("{record} {what}{error}")
        } else {
            format!("{} records of {table} {what}, such as {record}{error}", self.records)
        }
    }
}

/// The beginning of a key, in quotes and on one line.
pub fn quote(key: &[u8]) -> String {
    let key = &key[..key.len().min(QUOTED_BYTES_MAX)];
    match std::str::from_utf8(key) {
        Ok(text) if !text.contains(char::is_control) => format!("{text:?}"),
        Ok(_) | Err(_) => format!("\"{}\"", key.escape_ascii()),
    }
}

impl Losses {
    /// Adds records of a table.
    pub fn add(&mut self, table: TableName, loss: Loss) {
        let table = table.within(&self.tables);
        let Some(known) = self.tables.get_mut(&table) else {
            return drop(self.tables.insert(table, Loss { records: loss.records.max(1), ..loss }));
        };
        let records = known.records.saturating_add(loss.records);
        if loss.kind > known.kind {
            *known = loss;
        }
        known.records = records;
    }

    /// The losses that stop the step.
    pub fn forbidden(&self) -> impl Iterator<Item = (TableName, &Loss)> {
        self.not_allowed().filter(|(_, loss)| loss.kind != LossKind::Unexplained)
    }

    /// The losses that no operator has accepted.
    pub fn not_allowed(&self) -> impl Iterator<Item = (TableName, &Loss)> {
        self.tables.iter().filter(|(table, _)| !self.allowed.contains(table)).map(|(table, loss)| (*table, loss))
    }

    /// Why the step is refused, if it is. It describes the first few tables.
    pub fn refusal(&self) -> Option<String> {
        self.refusal_with(|table, loss| loss.describe(table))
    }

    /// Like [`Losses::refusal`], with a function that describes a loss.
    pub fn refusal_with(&self, describe: impl Fn(TableName, &Loss) -> String) -> Option<String> {
        const DESCRIBED_MAX: usize = 3;
        let described = self.forbidden().take(DESCRIBED_MAX).map(|(table, loss)| describe(table, loss));
        let others = self.forbidden().count().saturating_sub(DESCRIBED_MAX);
        let parts: Vec<_> = described.chain((others > 0).then(|| format!("and more in {others} tables"))).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_parsed_as_it_is_shown() {
        for (number, text) in [(3, "3"), (INDEXED + 4, "indexed-4"), (u32::MAX, "others")] {
            assert_eq!((TableName(number).to_string().as_str(), text.parse()), (text, Ok(TableName(number))));
        }
        for text in ["", "accounts", "-1", "indexed-", "indexed-4000000000"] {
            assert!(text.parse::<TableName>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_refusal_names_the_worst_record_of_each_table_that_is_not_given_up() {
        let mut losses = Losses::default();
        losses.add(TableName(0), Loss::of(LossKind::Unexplained, b"a", None));
        assert_eq!(losses.refusal(), None);
        losses.add(TableName(0), Loss::of(LossKind::Missing, "Jürgen".as_bytes(), None));
        losses.add(TableName(1), Loss::of(LossKind::Changed, b"\0\n", None));
        let both = "2 records of table 0 would not come back, such as \"Jürgen\"; \
                    the record \"\\x00\\n\" of table 1 would come back changed";
        assert_eq!(losses.refusal().as_deref(), Some(both));
        losses.allowed = [TableName(0), TableName(1)].into();
        assert_eq!(losses.refusal(), None);
    }

    #[test]
    fn the_losses_of_any_number_of_tables_are_bounded_and_still_forbidden() {
        let mut losses = Losses::default();
        (0..10_000).for_each(|table| losses.add(TableName(table), Loss::of(LossKind::Missing, &[b'k'; 999], None)));
        assert_eq!(losses.tables.len(), CHECKED_TABLES_MAX + 1);
        losses.allowed = (0..10_000).map(TableName).collect();
        assert!(losses.refusal().expect("the other tables").contains("of table others"));
    }
}
