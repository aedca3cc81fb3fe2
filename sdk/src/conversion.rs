//! Conversions of records between layouts.
//!
//! An engine defines a conversion as a function that converts one record. The host uses this
//! function twice: first to convert all existing records, and then to apply every change that a
//! command makes to the converted tables as well. So the converted tables always match the original
//! ones, and the cluster can switch between the two engines at any time.
//!
//! `plan` builds this function from the rules that `engine!` has for each table. `merge` lets
//! several records become one, and `rows` decodes and encodes the records of typed tables.

mod extension;
mod merge;
pub mod plan;
mod rows;

pub use merge::Pieces;
pub use rows::RowTable;

use crate::engine::Layout;
use crate::error::{Error, Result};
use crate::extension::TableRange;
use crate::rows::Schema;
use crate::store::Tables;
use crate::table::TableValue;
use merge::Piece;

/// A record and its table.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub struct Record {
    /// Number of the table.
    pub table: u32,
    /// Key of the record.
    pub key: Vec<u8>,
    /// Value of the record.
    pub value: Vec<u8>,
}

/// A function that converts one record. The result must depend on nothing but the record, and no
/// two records may put the same key.
pub type ConvertRecord = fn(Record, &mut Converted) -> Result<()>;

/// Receives the result of converting a record.
#[derive(Default)]
pub struct Converted {
    records: Vec<Record>,
    counts: Vec<(u32, Vec<u8>, i64)>,
    pieces: Vec<Piece>,
    /// The tables that have received rows, for messages.
    row_types: Vec<(u32, Schema)>,
    /// The plan that has converted the record. A [`Conversion`] has only a function, so this is how
    /// native tests learn what it declares.
    #[cfg(not(target_family = "wasm"))]
    plan: Option<&'static plan::Plan>,
}

impl Converted {
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty() && self.counts.iter().all(|(.., by)| *by == 0) && self.pieces.is_empty()
    }

    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn plan(&self) -> Option<&'static plan::Plan> {
        self.plan
    }

    /// Adds a record to the converted tables. One record can become several, or none.
    pub fn put(&mut self, table: u32, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.records.push(Record { table, key: key.into(), value: value.into() });
    }

    /// Adds a number to a counter that all records share, such as the number of records. The
    /// counter is a value of the type `u64`, and its record does not exist while it is 0.
    pub fn count(&mut self, table: u32, key: impl Into<Vec<u8>>, by: i64) {
        self.counts.push((table, key.into(), by));
    }
}

/// A conversion between two layouts.
#[derive(Copy, Clone)]
pub struct Conversion {
    /// The layout of the given records.
    pub source: Layout,
    /// The layout of the returned records.
    pub target: Layout,
    /// Converts a record.
    pub convert: ConvertRecord,
}

/// A change of one record. `before` is `None` for a new record, `after` for a removed one.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Change {
    /// Number of the table.
    pub table: u32,
    /// Key of the record.
    pub key: Vec<u8>,
    /// Value before the change.
    pub before: Option<Vec<u8>>,
    /// Value after the change.
    pub after: Option<Vec<u8>>,
}

impl Conversion {
    /// Applies changes of the source records to tables in the target layout. The result does not
    /// depend on the order of the changes.
    pub fn apply(&self, changes: Vec<Change>, tables: &mut dyn Tables) -> Result<()> {
        if TableRange::of(self.source).is_extension() {
            return extension::apply(self, changes, tables);
        }
        self.apply_own(changes, tables)
    }

    /// Converts one record with the node's number of its table.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn convert_stored(&self, record: Record, converted: &mut Converted) -> Result<()> {
        match TableRange::of(self.source).own(record.table) {
            Some(table) => (self.convert)(Record { table, ..record }, converted),
            None => plan::copy(record, converted),
        }
    }

    /// The exceptions of this conversion's plan, with the node's numbers of the tables.
    pub(crate) fn exceptions(&self, plan: &plan::Plan) -> impl Iterator<Item = (u32, plan::Fate)> {
        let range = TableRange::of(self.source);
        plan.exceptions().map(move |(table, fate)| (range.stored(table), fate))
    }

    fn apply_own(&self, changes: Vec<Change>, tables: &mut dyn Tables) -> Result<()> {
        let mut old = Converted::default();
        let mut new = Converted::default();
        for Change { table, key, before, after } in changes {
            if let Some(value) = before {
                (self.convert)(Record { table, key: key.clone(), value }, &mut old)?;
            }
            if let Some(value) = after {
                (self.convert)(Record { table, key, value }, &mut new)?;
            }
        }
        if !(old.pieces.is_empty() && new.pieces.is_empty()) {
            merge::resolve(self, &mut old, &mut new, tables)?;
        }
        // Most commands give one record a new value, which changes no keys and no counters.
        if old.counts == new.counts && old.records.iter().map(place).eq(new.records.iter().map(place)) {
            for (before, Record { table, key, value }) in old.records.iter().zip(&new.records) {
                if before.value != *value {
                    tables.put(*table, key, value);
                }
            }
            return Ok(());
        }
        self.sort(&mut old)?;
        self.sort(&mut new)?;
        for record in old.records.iter().filter(|record| find(&new.records, record).is_none()) {
            tables.remove(record.table, &record.key);
        }
        for record @ Record { table, key, value } in &new.records {
            match find(&old.records, record) {
                Some(before) if before.value == *value => {}
                None if tables.get(*table, key).is_some() => return Err(self.same_key(&new, *table, key)),
                Some(_) | None => tables.put(*table, key, value),
            }
        }
        let mut counts = new.counts;
        counts.extend(old.counts.into_iter().map(|(table, key, by)| (table, key, -by)));
        counts.sort_unstable();
        for counter in counts.chunk_by(|one, next| one.0 == next.0 && one.1 == next.1) {
            let (table, key, _) = &counter[0];
            match counter.iter().map(|(.., by)| by).sum() {
                0 => {}
                by => add(tables, *table, key, by)?,
            }
        }
        Ok(())
    }

    /// Sorts converted records. Fails if two of them have the same table and key.
    fn sort(&self, converted: &mut Converted) -> Result<()> {
        converted.records.sort_unstable();
        let same = converted.records.windows(2).find(|pair| place(&pair[0]) == place(&pair[1]));
        same.map_or(Ok(()), |pair| Err(self.same_key(converted, pair[0].table, &pair[0].key)))
    }

    fn same_key(&self, converted: &Converted, table: u32, key: &[u8]) -> Error {
        let in_bytes = || format!("gives two records the same key in table {table}: {}", quoted(key));
        self.error(&converted.shared_fields(table, key).unwrap_or_else(in_bytes))
    }

    fn error(&self, what: &str) -> Error {
        Error::new(format!("ERR the conversion from {} to {} {what}", self.source, self.target))
    }
}

/// Quotes the beginning of a key or value for a message.
pub(crate) fn quoted(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 64;
    let more = if bytes.len() > BYTES_MAX { "..." } else { "" };
    format!("\"{}\"{more}", bytes[..bytes.len().min(BYTES_MAX)].escape_ascii())
}

fn place(record: &Record) -> (u32, &[u8]) {
    (record.table, &record.key)
}

/// Finds the record with the table and key of another one.
fn find<'a>(sorted: &'a [Record], other: &Record) -> Option<&'a Record> {
    sorted.binary_search_by_key(&place(other), place).ok().map(|at| &sorted[at])
}

/// Adds a number to a counter.
fn add(tables: &mut dyn Tables, table: u32, key: &[u8], by: i64) -> Result<()> {
    let before = tables.get(table, key).and_then(u64::unpack).unwrap_or(0);
    match before.checked_add_signed(by) {
        Some(0) => tables.remove(table, key),
        Some(sum) => tables.put(table, key, &sum.pack()),
        None => return Err(Error::new(format!("ERR a counter in table {table} would be negative or too large"))),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::ReadTables;
    use crate::testing::MemoryTables;

    const fn layout(number: u32) -> Layout {
        Layout { name: "test", number }
    }

    /// Swaps key and value, and counts the records.
    fn swap(record: Record, converted: &mut Converted) -> Result<()> {
        converted.put(1, record.value, record.key);
        converted.count(2, "", 1);
        Ok(())
    }

    const SWAP: Conversion = Conversion { source: layout(1), target: layout(2), convert: swap };

    fn change(key: &str, before: Option<&str>, after: Option<&str>) -> Change {
        let bytes = |value: &str| value.as_bytes().to_vec();
        Change { table: 0, key: bytes(key), before: before.map(bytes), after: after.map(bytes) }
    }

    #[test]
    fn the_order_of_changes_does_not_matter() {
        let changes = [change("a", None, Some("x")), change("b", Some("x"), None), change("c", None, Some("y"))];
        for order in [[0, 1, 2], [1, 0, 2], [2, 1, 0]] {
            let mut tables = MemoryTables::default();
            SWAP.apply(vec![change("b", None, Some("x"))], &mut tables).expect("one record");
            SWAP.apply(order.map(|at| changes[at].clone()).to_vec(), &mut tables).expect("all keys are different");
            assert_eq!(tables.get(1, b"x").as_deref(), Some(&b"a"[..]));
            assert_eq!(tables.get(2, b""), Some(2_u64.to_le_bytes().to_vec()));
        }
    }

    #[test]
    fn two_records_cannot_get_the_same_key() {
        let mut tables = MemoryTables::default();
        SWAP.apply(vec![change("a", None, Some("x"))], &mut tables).expect("one record");
        let error = SWAP.apply(vec![change("b", None, Some("x"))], &mut tables).expect_err("the key exists");
        assert!(error.into_text().contains("gives two records the same key in table 1"));
    }
}
