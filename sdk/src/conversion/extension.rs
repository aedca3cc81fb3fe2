//! Conversions between two layouts of an extension. Its functions see only its own tables, by its
//! own numbers. Only a cluster below format level 5, and a native test, also
//! pass the records of the base and of other extensions, which are copied.

use super::{Change, Conversion};
use crate::error::Result;
use crate::extension::TableRange;
use crate::store::{Head, Pair, ReadTables, Tables};

pub(super) fn apply(conversion: &Conversion, changes: Vec<Change>, tables: &mut dyn Tables) -> Result<()> {
    let range = TableRange::of(conversion.source);
    let mut own = Vec::new();
    for change in changes {
        match (range.own(change.table), &change.after) {
            (Some(table), _) => own.push(Change { table, ..change }),
            (None, Some(value)) => tables.put(change.table, &change.key, value),
            (None, None) => drop(tables.delete(change.table, &change.key)),
        }
    }
    conversion.apply_own(own, &mut OwnTables { tables, range })
}

struct OwnTables<'a> {
    tables: &'a mut dyn Tables,
    range: TableRange,
}

impl ReadTables for OwnTables<'_> {
    fn get(&self, table: u32, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.get(self.range.stored(table), key)
    }

    fn get_head(&self, table: u32, key: &[u8]) -> Option<Head> {
        self.tables.get_head(self.range.stored(table), key)
    }

    fn scan(&self, table: u32, start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
        self.tables.scan(self.range.stored(table), start, end, limit, reverse)
    }
}

impl Tables for OwnTables<'_> {
    fn put(&mut self, table: u32, key: &[u8], value: &[u8]) {
        self.tables.put(self.range.stored(table), key, value);
    }

    fn delete(&mut self, table: u32, key: &[u8]) -> bool {
        self.tables.delete(self.range.stored(table), key)
    }

    fn remove(&mut self, table: u32, key: &[u8]) {
        self.tables.remove(self.range.stored(table), key);
    }
}
