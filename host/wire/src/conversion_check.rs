//! What the checks of a conversion have found. It is part of the replicated state.
//!
//! A change is lossless only if converting there and back gives every record again. Anything else
//! is a [`Loss`] with a name, which only an operator can accept. Most losses stop a step until they
//! are given up by name. Those that may be intended stop only the automatic return.

use crate::limits::CHECKED_TABLES_MAX;
use crate::numbered;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

crate::deprecated::level!(CONVERSION_CHECK_LEVEL = ConversionCheck);

crate::deprecated::level!(NAMED_LOSS_LEVEL = NamedLoss);

/// The explanation of a loss that an engine has declared.
const DECLARED: &str = "as the engine declares";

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

/// A request to return to the old engine, or to cancel a change before its switch.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Return {
    /// The change, identified by the index of its first entry. The leader replaces 0 by the current one.
    pub change: u64,
    /// The losses that an operator has seen. If clients have caused another one since, the request
    /// is refused. An automatic return has none.
    pub seen: BTreeSet<TableName>,
    /// Why, for the history of changes.
    pub reason: String,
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
    /// A loss that may be intended, such as that of a field which the old engine lacks. This is the
    /// only kind that does not stop an operator.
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
///
/// Numbers that no table can have stand for a field, for the timers of one command, or for the keys of
/// one type.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
pub struct TableName(pub u32);

const INDEXED: u32 = 1 << 31;
const KEYS: Range<u32> = 1_070_000_000..1 << 30;
const FIELDS: Range<u32> = 1 << 30..INDEXED;
const TIMERS: Range<u32> = 3 << 30..u32::MAX;

impl TableName {
    /// Stands for all tables beyond [`CHECKED_TABLES_MAX`]. No engine can use this number.
    pub const OTHERS: TableName = TableName(u32::MAX);

    /// Stands for all timers when they are given up.
    pub const TIMERS: TableName = TableName(TIMERS.start);

    /// Stands for a field of a table's rows, or for a member such as `address.zip`.
    pub fn of_field(table: u32, path: &str) -> TableName {
        TableName::hashed(FIELDS, table, path)
    }

    /// Stands for the timers of a command in one table of timers.
    pub fn of_timers(table: u32, command: &str) -> TableName {
        TableName::hashed(TIMERS, table, command)
    }

    /// Stands for the keys of a module's type. Users can name only those that they may give up, as in
    /// `type:bloom`.
    pub fn of_keys(key_type: &str, may_be_given_up: bool) -> TableName {
        TableName::hashed(KEYS, may_be_given_up.into(), key_type)
    }

    /// Whether it stands for the keys of a type.
    pub fn is_keys(self) -> bool {
        KEYS.contains(&self.0)
    }

    /// These numbers are stored, so the hash (FNV-1a) never changes.
    fn hashed(range: Range<u32>, table: u32, name: &str) -> TableName {
        let bytes = table.to_le_bytes().into_iter().chain(name.bytes());
        let hash = bytes.fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
        TableName(range.start + hash % (range.end - range.start))
    }

    /// Whether it stands for a field.
    pub fn is_field(self) -> bool {
        FIELDS.contains(&self.0)
    }

    /// Whether it stands for timers.
    pub fn is_timers(self) -> bool {
        TIMERS.contains(&self.0)
    }

    /// The name under which a bounded list has this table.
    pub fn within<T>(self, list: &BTreeMap<TableName, T>) -> TableName {
        if list.len() < CHECKED_TABLES_MAX || list.contains_key(&self) { self } else { TableName::OTHERS }
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            TableName::OTHERS => f.write_str("others"),
            timers if timers.is_timers() => f.write_str("pending-timers"),
            keys if keys.is_keys() => f.write_str("keys"),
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
            None if text == "pending-timers" => Some(TIMERS.start),
            None if let Some(name) = text.strip_prefix("type:") => Some(TableName::of_keys(name, true).0),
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

    /// The loss of a record, or of a part of it, that an engine has declared as given up.
    pub fn declared(key: &[u8]) -> Loss {
        Loss::of(LossKind::Unexplained, key, Some(DECLARED))
    }

    /// Whether an engine has declared it.
    pub fn is_declared(&self) -> bool {
        self.kind == LossKind::Unexplained && self.error.as_deref() == Some(DECLARED)
    }

    /// Describes the loss on one line, with a key. The key of timers is their command. For the keys
    /// of a type, the key names the type, and the explanation is the whole description.
    pub fn describe(&self, table: TableName) -> String {
        let why = self.error.as_deref().unwrap_or_default();
        if table.is_keys() {
            return why.to_owned();
        }
        if table.is_timers() {
            let timers = if self.records == 1 { "timer" } else { "timers" };
            return format!("{} pending {timers} of {} would not run: {why}", self.records, self.key.escape_ascii());
        }
        if (table, self.kind) == (TableName::OTHERS, LossKind::Unexplained) {
            return format!("more may be lost ({why})");
        }
        self.describe_in(&format!("table {table}"))
    }

    /// Like [`Loss::describe`], with these words for the table.
    pub fn describe_in(&self, table: &str) -> String {
        let key = quote(&self.key);
        self.describe_as(table, &if self.records == 1 { format!("the record {key} of {table}") } else { key })
    }

    /// Like [`Loss::describe`], with these words for the table and for the record with the key.
    pub fn describe_as(&self, table: &str, record: &str) -> String {
        let is_one = self.records == 1;
        let what = match self.kind {
            LossKind::Unexplained if self.is_declared() => "would be lost or changed",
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

    /// Whether there is a loss with this name that is at least as bad.
    pub fn has(&self, table: TableName, kind: LossKind) -> bool {
        self.tables.get(&table.within(&self.tables)).is_some_and(|known| known.kind >= kind)
    }

    /// Takes back one record that was added.
    pub fn remove_one(&mut self, table: TableName) {
        match self.tables.get_mut(&table) {
            Some(Loss { records: records @ 2.., .. }) => *records -= 1,
            Some(_) | None => drop(self.tables.remove(&table)),
        }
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
        for (number, text) in [(3, "3"), (INDEXED + 4, "indexed-4"), (3 << 30, "pending-timers"), (u32::MAX, "others")]
        {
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
