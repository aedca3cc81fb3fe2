//! The line `triggers KEY…` of a description, by which an extension learns that it has missed writes.
//!
//! Each word is the key of a record in the extension's table 9,940. A cluster removes that record
//! when it switches between an engine that names it and one that does not.

use std::collections::BTreeSet;

/// The position of the table of triggers in the range of an extension.
const TABLE: u32 = 9_940;

/// The records that the lines `triggers` of a description name, each as its table and key.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct TriggerRecords(BTreeSet<(u32, String)>);

impl TriggerRecords {
    /// Reads them from the text of a valid description.
    pub fn of(description: &str) -> TriggerRecords {
        let (mut records, mut table) = (BTreeSet::new(), TABLE);
        for line in description.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["part", _, first] => table = first.parse().map_or(TABLE, |first: u32| first.saturating_add(TABLE)),
                ["triggers", ref keys @ ..] => records.extend(keys.iter().map(|key| (table, (*key).to_owned()))),
                _ => {}
            }
        }
        TriggerRecords(records)
    }

    /// The records to remove at a switch between these two engines, in either direction.
    pub fn not_shared_with<'a>(&'a self, other: &'a TriggerRecords) -> impl Iterator<Item = (u32, &'a [u8])> {
        self.0.symmetric_difference(&other.0).map(|(table, key)| (*table, key.as_bytes()))
    }

    /// The tables of the extensions that have triggers. An instance may remember the record that has
    /// the empty key there.
    pub fn tables(&self) -> BTreeSet<u32> {
        self.0.iter().map(|(table, _)| *table).collect()
    }
}
