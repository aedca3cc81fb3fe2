//! The entries in which something expires, in the order of that time.
//!
//! The state of an index names the first of them. So a search usually needs no scan, and no scan
//! passes the removed records before it, which the node keeps until it compacts its files.

use outboard_sdk::{Store, View};

use super::layout::{EXPIRIES, FIELD_EXPIRIES};
use super::{Entry, Index, State};

/// A time in milliseconds since 1970, and the id of an entry.
pub(super) type Expiry = (u64, u64);

/// What has an expiry.
#[derive(Copy, Clone)]
pub(crate) enum Expiring {
    Key = 0,
    Field = 1,
}

impl Expiring {
    fn key(self, (time_ms, id): Expiry) -> Vec<u8> {
        [&[[EXPIRIES, FIELD_EXPIRIES][self as usize]][..], &time_ms.to_be_bytes(), &id.to_be_bytes()].concat()
    }

    fn time_ms(self, entry: &Entry) -> Option<u64> {
        [entry.expires_ms, entry.field_expires_ms][self as usize]
    }

    /// Iterates over the ids of the entries in which this has expired, and is not swept yet.
    pub(crate) fn overdue(self, view: View<'_>, index: &Index, state: &State) -> impl Iterator<Item = u64> {
        let now = (view.now_ms(), 0);
        let first = state.first_expiries[self as usize].filter(|first| *first < now);
        let records = first.map(|first| view.pages(index.table, &self.key(first), Some(&self.key(now))));
        records.into_iter().flatten().map(|(key, _)| decode(&key).1)
    }

    /// Moves the record of an entry that changes.
    pub(super) fn replace(self, store: &mut Store<'_>, index: &Index, id: u64, old: &Entry, new: &Entry) {
        let [old, new] = [old, new].map(|entry| Some((self.time_ms(entry)?, id)));
        if old == new {
            return;
        }
        if let Some(old) = old {
            store.remove(index.table, &self.key(old));
        }
        if let Some(new) = new {
            store.put(index.table, &self.key(new), b"");
        }
        let mut state = index.state(store);
        let before = state.first_expiries[self as usize];
        let next = |old| store.scan(index.table, &self.key(old), Some(&self.key((u64::MAX, u64::MAX))), 1).pop();
        let of_others = if before == old { old.and_then(next).map(|(key, _)| decode(&key)) } else { before };
        let first = of_others.into_iter().chain(new).min();
        if first != before {
            state.first_expiries[self as usize] = first;
            index.put_state(store, &state);
        }
    }
}

fn decode(key: &[u8]) -> Expiry {
    let (&[time_ms, id], []) = key[1..].as_chunks() else { panic!("an expiry has the layout search/1") };
    (u64::from_be_bytes(time_ms), u64::from_be_bytes(id))
}
