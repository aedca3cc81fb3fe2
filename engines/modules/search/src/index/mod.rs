//! The stored form of one index, and how it follows a key.
//!
//! Invariant: an id is in the list of a term if and only if its entry has that term. The same holds
//! for the records of expiries.

pub(crate) mod entry;
mod expiries;
mod layout;
mod postings;

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Field, ReadAccess, Result, Store, View, stable_hash};

use crate::schema::Schema;
use crate::term::Span;
pub(crate) use entry::Entry;
pub(crate) use expiries::Expiring;
pub(crate) use layout::TABLES;
use layout::{ENTRIES, IDS, STATE};
pub(crate) use postings::List;

/// How much is kept of a failure's reason and key, in bytes. Every new document rewrites them.
const FAILURE_BYTES_MAX: usize = 200;

/// An index: its table and its definition.
#[derive(Field, Clone, Debug)]
pub(crate) struct Index {
    pub(crate) table: u32,
    pub(crate) schema: Schema,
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
}

fn entry_key(id: u64) -> Vec<u8> {
    [&[ENTRIES][..], &id.to_be_bytes()].concat()
}

impl Index {
    /// Creates an empty index in a free table. The name spreads the search for one.
    pub(crate) fn create(store: &mut Store<'_>, name: &[u8], schema: Schema) -> Result<Index> {
        let first = TABLES.start + (stable_hash(name) % TABLES.len() as u64) as u32;
        let free = (first..TABLES.end).chain(TABLES.start..first).find(|table| store.get(*table, &[STATE]).is_none());
        let full = || format!("ERR there are {} indexes, which is the limit; drop one with FT.DROPINDEX", TABLES.len());
        let index = Index { table: free.ok_or_else(full)?, schema };
        index.put_state(store, &State::default());
        Ok(index)
    }

    /// Removes all records, and gives the table up. The node frees the space in the background.
    pub(crate) fn destroy(&self, store: &mut Store<'_>) {
        store.clear(self.table);
    }

    /// Forgets all documents.
    pub(crate) fn reset(&self, store: &mut Store<'_>) {
        if self.state(store).last_id > 0 {
            self.destroy(store);
            self.put_state(store, &State::default());
        }
    }

    pub(crate) fn state(&self, store: &impl ReadAccess) -> State {
        let bytes = store.view().get(self.table, &[STATE]).expect("an index has a state");
        State::read(&mut &bytes[..], Encoding::Compact).expect("a state has the layout search/1")
    }

    fn put_state(&self, store: &mut Store<'_>, state: &State) {
        let mut bytes = Vec::new();
        state.write(&mut bytes, Encoding::Compact);
        store.put(self.table, &[STATE], &bytes);
    }

    fn change_state<T>(&self, store: &mut Store<'_>, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state(store);
        let result = change(&mut state);
        self.put_state(store, &state);
        result
    }

    pub(crate) fn entry(&self, view: &View<'_>, id: u64) -> Entry {
        Entry::decode(&view.get(self.table, &entry_key(id)).expect("an id in use has an entry"))
    }

    pub(crate) fn list<'a>(&self, view: View<'a>, term: &[u8]) -> List<'a> {
        List::of(view, self.table, term)
    }

    /// Iterates over the lists of the terms in a span.
    pub(crate) fn lists<'a>(
        &self,
        view: View<'a>,
        span: &Span,
        is_reverse: bool,
    ) -> impl Iterator<Item = List<'a>> + use<'a> {
        List::all(view, self.table, span, is_reverse)
    }

    /// Brings the index up to date with a key that has one of its prefixes. Only what differs from
    /// the key's entry is written.
    pub(crate) fn update(&self, store: &mut Store<'_>, key: &[u8]) {
        let (new, failure) = Entry::of(&store.view(), &self.schema, key).unzip();
        if let Some(failure) = failure.flatten() {
            self.change_state(store, |state| {
                state.failures += 1;
                let reason = &failure.text()[..failure.text().floor_char_boundary(FAILURE_BYTES_MAX)];
                state.last_failure = Some((reason.to_owned(), key[..key.len().min(FAILURE_BYTES_MAX)].to_vec()));
            });
        }
        let id_key = [&[IDS], key].concat();
        let known =
            store.get(self.table, &id_key).map(|id| u64::from_be_bytes(id.try_into().expect("an id has 8 bytes")));
        let old = known.map(|id| self.entry(&store.view(), id));
        if old == new {
            return;
        }
        let id = known.unwrap_or_else(|| {
            let id = self.change_state(store, |state| {
                state.last_id += 1;
                state.last_id
            });
            store.put(self.table, &id_key, &id.to_be_bytes());
            id
        });
        if let Some(new) = &new {
            store.put(self.table, &entry_key(id), &new.encode());
        } else {
            store.remove(self.table, &entry_key(id));
            store.remove(self.table, &id_key);
        }
        self.replace(store, id, &old.unwrap_or_default(), &new.unwrap_or_default());
    }

    fn replace(&self, store: &mut Store<'_>, id: u64, old: &Entry, new: &Entry) {
        for (from, to, is_member) in [(new, old, false), (old, new, true)] {
            for term in to.terms.iter().filter(|term| !from.has(term)) {
                postings::set(store, self.table, term, id, is_member);
            }
        }
        for what in [Expiring::Key, Expiring::Field] {
            what.replace(store, self, id, old, new);
        }
    }
}
