//! Values that an import builds out of sight, before they replace their keys.
//!
//! A *draft* is a record like that of a key, with parts of its own. Nothing that lists, counts,
//! expires or watches keys knows it. A key has at most one draft. Housekeeping discards a draft that
//! has not grown for [`IDLE_MS_MAX`], so an import that was killed leaves nothing for long.
//!
//! Drafts are in the table of their database's state:
//!
//! | Key                   | Value                                                                  |
//! |-----------------------|------------------------------------------------------------------------|
//! | 251                   | the number of drafts, the time of the next search, the key where it is |
//! | 252, the client's key | the id, the number of pieces, the time of the last one, the record     |
//!
//! They need no layout of their own, because earlier engines never read these records.

use outboard_lua::codec::{Reader, put_number};
use outboard_sdk::{ReadAccess, Store, View};

use super::layout::{DatabaseTables, Record, prefixed};
use super::sweep;
use crate::limits::{self, Access};

/// The key of the [`Summary`].
const SUMMARY: [u8; 1] = [251];
/// The first byte of the key of a draft.
const DRAFTS: u8 = 252;

/// A draft is discarded when it has not grown for this long, in milliseconds.
const IDLE_MS_MAX: u64 = 10 * 60_000;
/// The time between two searches for such drafts, in milliseconds.
const SEARCH_INTERVAL_MS: u64 = 60_000;
/// The number of drafts that one step of a search reads. Each can have 1 MiB.
const STEP_DRAFTS: u32 = 4;

/// The next value of a key, as far as it has arrived.
pub(crate) struct Draft {
    /// The import has chosen it, so that two imports cannot mix their pieces.
    pub(crate) id: u64,
    pub(crate) pieces: u64,
    /// `None` while a collection has no element.
    pub(crate) record: Option<Record>,
}

impl Draft {
    /// Returns a draft, and the time of its last piece.
    fn decode(bytes: &[u8]) -> (Draft, u64) {
        let mut reader = Reader(bytes);
        let [id, pieces, written_ms] = std::array::from_fn(|_| reader.number());
        let record = (!reader.is_empty()).then(|| Record::decode(reader.0.to_vec()));
        (Draft { id, pieces, record }, written_ms)
    }

    fn owner(&self) -> u64 {
        self.record.as_ref().map_or(0, |record| record.owner.number)
    }
}

/// What housekeeping must know about the drafts of a database. It is stored only if there are any.
struct Summary {
    count: u64,
    due_ms: u64,
    /// The client's key at which the search continues.
    cursor: Vec<u8>,
}

impl Summary {
    fn load(view: View<'_>) -> Option<Summary> {
        let bytes = view.get(table(view), &SUMMARY)?;
        let mut reader = Reader(&bytes);
        Some(Summary { count: reader.number(), due_ms: reader.number(), cursor: reader.0.to_vec() })
    }

    fn save(self, store: &mut Store<'_>) {
        let table = table(store.view());
        if self.count == 0 {
            return store.remove(table, &SUMMARY);
        }

        let mut bytes = Vec::new();
        put_number(&mut bytes, self.count);
        put_number(&mut bytes, self.due_ms);
        bytes.extend_from_slice(&self.cursor);
        store.put(table, &SUMMARY, &bytes);
    }
}

fn table(view: View<'_>) -> u32 {
    DatabaseTables::of(view.context().database).state
}

/// Returns the draft of a key in the selected database.
pub(crate) fn find(view: View<'_>, key: &[u8]) -> Option<Draft> {
    if !limits::admits(key, Access::BOTH) {
        return None;
    }
    view.get(table(view), &prefixed([DRAFTS], key)).map(|bytes| Draft::decode(&bytes).0)
}

/// Stores a draft in the place of the `old` one, whose parts become garbage unless the new one has
/// them.
pub(crate) fn put(store: &mut Store<'_>, key: &[u8], old: Option<&Draft>, new: &Draft) {
    let mut bytes = Vec::new();
    for number in [new.id, new.pieces, store.now_ms()] {
        put_number(&mut bytes, number);
    }
    bytes.extend_from_slice(new.record.as_ref().map_or(&[], Record::bytes));
    store.put(table(store.view()), &prefixed([DRAFTS], key), &bytes);

    match old {
        Some(old) if old.owner() != new.owner() => sweep::discard_parts(store, old.owner()),
        Some(_) => {}
        None => {
            let first = Summary { count: 0, due_ms: store.now_ms() + IDLE_MS_MAX, cursor: Vec::new() };
            let summary = Summary::load(store.view()).unwrap_or(first);
            Summary { count: summary.count + 1, ..summary }.save(store);
        }
    }
}

/// Removes the draft that a key has, but not its parts. So its record must be put under the key.
pub(crate) fn take(store: &mut Store<'_>, key: &[u8]) {
    store.remove(table(store.view()), &prefixed([DRAFTS], key));
    let summary = Summary::load(store.view()).expect("every draft is counted");
    Summary { count: summary.count - 1, ..summary }.save(store);
}

/// Removes the draft that a key has, and queues its parts as garbage.
pub(crate) fn discard(store: &mut Store<'_>, key: &[u8], draft: &Draft) {
    take(store, key);
    sweep::discard_parts(store, draft.owner());
}

/// Returns when the selected database next has to be searched, in milliseconds since 1970.
pub(crate) fn due_ms(view: View<'_>) -> Option<u64> {
    Summary::load(view).map(|summary| summary.due_ms)
}

/// Continues the search for idle drafts in the selected database. Returns whether one was due.
pub(crate) fn step(store: &mut Store<'_>) -> bool {
    let now_ms = store.now_ms();
    let Some(summary) = Summary::load(store.view()).filter(|summary| summary.due_ms <= now_ms) else { return false };

    let start = prefixed([DRAFTS], &summary.cursor);
    let page = store.scan(table(store.view()), &start, Some(&[DRAFTS + 1]), STEP_DRAFTS);
    match page.last() {
        Some((last, _)) => Summary { cursor: [&last[1..], &[0]].concat(), ..summary }.save(store),
        None => Summary { due_ms: now_ms + SEARCH_INTERVAL_MS, cursor: Vec::new(), ..summary }.save(store),
    }

    for (key, bytes) in page {
        let (draft, written_ms) = Draft::decode(&bytes);
        if written_ms + IDLE_MS_MAX <= now_ms {
            discard(store, &key[1..], &draft);
        }
    }
    true
}
