//! The stored form of one index, and how it follows a key.
//!
//! Invariant: an id is in the list of a term if and only if its entry has that term. The same holds
//! for the records of expiries and lengths. Only a document that fits the schema has vectors.

mod center;
mod column;
mod conversion;
mod documents;
pub(crate) mod entry;
mod expiries;
pub(crate) mod layout;
mod partitions;
mod postings;
mod review;
mod vectors;

use std::cmp::Ordering;

use outboard_sdk::triggers::{self, Status};
use outboard_sdk::{Field, Moment, ReadAccess, Result, Store, View, stable_hash};

use crate::document::Values;
use crate::schema::{Kind, Schema};
use crate::term::Span;
use crate::vector::Space;
pub(crate) use center::Centers;
pub(crate) use column::{Column, Reader};
pub(crate) use documents::Documents;
use documents::{entry_key, id_key};
use entry::Derived;
pub(crate) use entry::Entry;
pub(crate) use expiries::Expiring;
pub(crate) use layout::TABLES;
use layout::{COMPLETE, LENGTHS, STATE};
pub(crate) use partitions::Walk;
pub(crate) use postings::List;
use postings::Lists;
pub(crate) use vectors::{Tally, Vectors};

/// How much is kept of a failure's reason and key, in bytes. Every new document rewrites them.
const FAILURE_BYTES_MAX: usize = 200;

/// An index: its table and its definition.
#[derive(Clone, Debug)]
pub(crate) struct Index {
    pub(crate) table: u32,
    pub(crate) schema: Schema,
    /// Whether it may have entries of keys that DD has deleted through another index. It is not stored.
    pub(crate) has_deleted_keys: bool,
}

/// The counters of an index. A table is in use as long as it has this record.
#[derive(Field, Default)]
pub(crate) struct State {
    pub(crate) last_id: u64,
    /// How often a document did not fit the schema.
    pub(crate) failures: u64,
    /// The reason for the last of these, and the key.
    pub(crate) last_failure: Option<(String, Vec<u8>)>,
    /// The first expiry of a key, and that of a field.
    first_expiries: [Option<expiries::Expiry>; 2],
    pub(crate) additions: Option<Additions>,
}

#[derive(Field, Default)]
pub(crate) struct Additions {
    /// The sum of the lengths of all documents.
    pub(crate) length: u64,
    /// Version 0.2 of the module set this during FT.ALTER.
    unused: bool,
}

/// Reads the lengths of documents.
pub(crate) struct Lengths<'a>(Reader<'a>);

impl Lengths<'_> {
    pub(crate) fn of(&mut self, id: u64) -> u32 {
        self.0.cell(id).last_chunk().map_or(0, |length| u32::from_le_bytes(*length))
    }
}

impl Index {
    pub(crate) fn encode(&self) -> Vec<u8> {
        layout::encode(&(self.table, self.schema.clone()), &self.schema.additions)
    }

    pub(crate) fn decode(record: Vec<u8>) -> Index {
        let (table, schema) = layout::decode(record);
        Index { table, schema, has_deleted_keys: false }
    }

    /// Creates an empty index in a free table. The name spreads the search for one.
    pub(crate) fn create(store: &mut Store<'_>, name: &[u8], schema: Schema) -> Result<Index> {
        let first = TABLES.start + (stable_hash(name) % TABLES.len() as u64) as u32;
        let free = (first..TABLES.end).chain(TABLES.start..first).find(|table| store.get(*table, &[STATE]).is_none());
        let full = || format!("ERR there are {} indexes, which is the limit; drop one with FT.DROPINDEX", TABLES.len());
        let index = Index { table: free.ok_or_else(full)?, schema, has_deleted_keys: false };
        index.begin(store);
        Ok(index)
    }

    fn begin(&self, store: &mut Store<'_>) {
        let additions = self.schema.additions.as_ref().map(|_| Additions::default());
        self.put_state(store, &State { additions, ..State::default() });
    }

    /// Removes the watch and all records, and gives the table up. The node frees the space in the
    /// background.
    pub(crate) fn remove(&self, store: &mut Store<'_>, name: &[u8]) {
        triggers::remove(store, name);
        store.clear(self.table);
    }

    /// Forgets all documents.
    pub(crate) fn empty(&self, store: &mut Store<'_>) {
        store.clear(self.table);
        self.begin(store);
    }

    /// Starts the scan for new attributes, which follow this many old ones.
    pub(crate) fn grow(&self, store: &mut Store<'_>, name: &[u8], status: &Status, old_attributes: usize) {
        // If an earlier scan for new attributes is still running, its record stays.
        if status.is_caught_up() {
            if self.state(store).last_id == 0 {
                return;
            }
            store.put(self.table, &[COMPLETE], &(old_attributes as u16).to_be_bytes());
        }
        triggers::rescan(store, name);
    }

    /// Returns the number of first attributes that an index has for all documents while it catches up.
    /// It is `None` unless FT.ALTER is the only reason for that.
    pub(crate) fn complete_attributes(&self, view: &View<'_>, status: &Status) -> Option<usize> {
        // A reset has removed the record, so this is a scan for new attributes.
        let count = status.is_only_scanning().then(|| view.get(self.table, &[COMPLETE])).flatten()?;
        Some(u16::from_be_bytes(count.try_into().expect("a count of attributes has 2 bytes")).into())
    }

    /// Forgets all documents before a catch-up.
    pub(crate) fn reset(&self, store: &mut Store<'_>) {
        if self.state(store).last_id > 0 {
            self.empty(store);
        }
    }

    pub(crate) fn state(&self, store: &impl ReadAccess) -> State {
        layout::decode(store.view().get(self.table, &[STATE]).expect("an index has a state"))
    }

    fn put_state(&self, store: &mut Store<'_>, state: &State) {
        store.put(self.table, &[STATE], &layout::encode(state, &state.additions));
    }

    fn change_state<T>(&self, store: &mut Store<'_>, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state(store);
        let result = change(&mut state);
        self.put_state(store, &state);
        result
    }

    pub(crate) fn entry(&self, view: &View<'_>, id: u64) -> Entry {
        self.documents().entry(view, id)
    }

    pub(crate) fn documents(&self) -> Documents {
        Documents { table: self.table }
    }

    pub(crate) fn has_entry(&self, view: &View<'_>, id: u64) -> bool {
        view.head(self.table, &entry_key(id)).is_some()
    }

    fn postings(&self) -> Lists {
        Lists { table: self.table, has_counts: self.schema.additions.is_some() }
    }

    fn length_column(&self) -> Column {
        Column::new(self.table, LENGTHS, size_of::<u32>())
    }

    pub(crate) fn lengths<'a>(&self, view: View<'a>) -> Lengths<'a> {
        Lengths(self.length_column().reader(view))
    }

    pub(crate) fn vectors(&self, attribute: usize, space: Space) -> Vectors {
        Vectors { table: self.table, attribute: attribute as u16, space }
    }

    pub(crate) fn list<'a>(&self, view: View<'a>, term: &[u8]) -> List<'a> {
        self.postings().of(view, term)
    }

    /// Iterates over the lists of the terms in a span.
    pub(crate) fn lists<'a>(
        &self,
        view: View<'a>,
        span: &Span,
        is_reverse: bool,
    ) -> impl Iterator<Item = List<'a>> + use<'a> {
        self.postings().all(view, span, is_reverse)
    }

    /// Brings the index up to date with a key that has one of its prefixes. If the index cannot take
    /// the key, it fails and changes nothing.
    ///
    /// What has expired counts until it is swept, because `outboard time step-back` can revive it.
    pub(crate) fn update(&self, store: &mut Store<'_>, key: &[u8]) -> Result<()> {
        self.update_as_of(store, key, 0)
    }

    /// Does the same without what has expired at this time.
    pub(crate) fn update_as_of(&self, store: &mut Store<'_>, key: &[u8], time_ms: u64) -> Result<()> {
        let view = store.view().at(Moment { time_ms, ..store.moment() });
        match Entry::of(&view, &self.schema, key)? {
            Some(Derived { entry, values: Ok(values) }) => self.put(store, key, Some(entry), Some(&values)),
            Some(Derived { entry, values: Err(reason) }) => {
                self.count_misfit(store, key, &reason);
                self.put(store, key, Some(entry), None);
            }
            None => self.forget(store, key),
        }
        Ok(())
    }

    /// Removes a key that is gone, or that has another type now.
    pub(crate) fn forget(&self, store: &mut Store<'_>, key: &[u8]) {
        self.put(store, key, None, None);
    }

    fn count_misfit(&self, store: &mut Store<'_>, key: &[u8], reason: &str) {
        let mut state = self.state(store);
        let unreviewed_from = self.unreviewed_from(&store.view(), &state);

        let reason = &reason[..reason.floor_char_boundary(FAILURE_BYTES_MAX)];
        state.failures += 1;
        state.last_failure = Some((reason.to_owned(), key[..key.len().min(FAILURE_BYTES_MAX)].to_vec()));
        self.put_state(store, &state);
        self.put_review(store, &state, unreviewed_from);
    }

    /// Sets or removes the entry and the vectors of a key. Only what differs is written.
    fn put(&self, store: &mut Store<'_>, key: &[u8], new: Option<Entry>, values: Option<&Values>) {
        let known = self.documents().id_of(&store.view(), key);
        let old = known.map(|id| self.entry(&store.view(), id));
        if old.is_none() && new.is_none() {
            return;
        }
        let id = known.unwrap_or_else(|| {
            let id = self.change_state(store, |state| {
                state.last_id += 1;
                state.last_id
            });
            store.put(self.table, &id_key(key), &id.to_be_bytes());
            id
        });
        for (position, attribute) in self.schema.attributes.iter().enumerate() {
            let Kind::Vector(space) = attribute.kind else { continue };
            let vectors = self.vectors(position, space);
            let before = known.map(|id| vectors.get(&store.view(), id)).unwrap_or_default();
            let after = values.map(|all| space.comparable(&all[position])).unwrap_or_default();
            vectors.set(store, id, &before, &after);
        }
        if old == new {
            return;
        }
        if let Some(new) = &new {
            store.put(self.table, &entry_key(id), &layout::encode(new, &new.additions));
        } else {
            store.remove(self.table, &entry_key(id));
            store.remove(self.table, &id_key(key));
        }
        self.replace(store, id, &old.unwrap_or_default(), &new.unwrap_or_default());
    }

    fn replace(&self, store: &mut Store<'_>, id: u64, old: &Entry, new: &Entry) {
        let (mut at_old, mut at_new) = (0, 0);
        loop {
            let (term, order) = match (old.terms.get(at_old), new.terms.get(at_new)) {
                (Some(old), Some(new)) => (old.min(new), old.cmp(new)),
                (Some(old), None) => (old, Ordering::Less),
                (None, Some(new)) => (new, Ordering::Greater),
                (None, None) => break,
            };
            let before = if order.is_le() { old.count_at(at_old) } else { 0 };
            let after = if order.is_ge() { new.count_at(at_new) } else { 0 };
            if before != after {
                self.postings().set(store, term, id, before, after);
            }
            (at_old, at_new) = (at_old + usize::from(order.is_le()), at_new + usize::from(order.is_ge()));
        }
        if old.length() != new.length() {
            self.length_column().set(store, id, (new.length() > 0).then_some(&new.length().to_le_bytes()));
            self.change_state(store, |state| {
                let sum = &mut state.additions.get_or_insert_default().length;
                *sum = *sum + u64::from(new.length()) - u64::from(old.length());
            });
        }
        for what in [Expiring::Key, Expiring::Field] {
            what.replace(store, self, id, old, new);
        }
    }
}
