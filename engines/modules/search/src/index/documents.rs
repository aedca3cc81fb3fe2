//! The ids and entries of an index. They can be read without its definition.

use std::ops::Range;

use outboard_sdk::View;

use super::Entry;
use super::layout::{self, ENTRIES, IDS};

#[derive(Copy, Clone)]
pub(crate) struct Documents {
    pub(crate) table: u32,
}

pub(super) fn id_key(key: &[u8]) -> Vec<u8> {
    [&[IDS], key].concat()
}

pub(super) fn entry_key(id: u64) -> Vec<u8> {
    [&[ENTRIES][..], &id.to_be_bytes()].concat()
}

impl Documents {
    pub(super) fn id_of(self, view: &View<'_>, key: &[u8]) -> Option<u64> {
        let id = view.get(self.table, &id_key(key))?;
        Some(u64::from_be_bytes(id.try_into().expect("an id has 8 bytes")))
    }

    pub(super) fn entry(self, view: &View<'_>, id: u64) -> Entry {
        layout::decode(view.get(self.table, &entry_key(id)).expect("an id in use has an entry"))
    }

    pub(crate) fn entry_of(self, view: &View<'_>, key: &[u8]) -> Option<Entry> {
        self.id_of(view, key).map(|id| self.entry(view, id))
    }

    /// Returns the first entry in a range of ids, with its id.
    pub(super) fn first_entry(self, view: &View<'_>, ids: Range<u64>) -> Option<(u64, Entry)> {
        let (key, entry) = view.scan(self.table, &entry_key(ids.start), Some(&entry_key(ids.end)), 1).pop()?;
        Some((u64::from_be_bytes(*key.last_chunk()?), layout::decode(entry)))
    }

    /// Returns some keys that have an entry, in order from `first` on.
    pub(crate) fn keys(self, view: &View<'_>, first: &[u8], limit: u32) -> Vec<Vec<u8>> {
        let records = view.scan(self.table, &id_key(first), Some(&[IDS + 1]), limit);
        records.into_iter().map(|(key, _)| key[1..].to_vec()).collect()
    }
}
