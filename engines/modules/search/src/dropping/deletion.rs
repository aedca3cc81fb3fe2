//! Deletes the documents of an index for FT.DROPINDEX with DD.
//!
//! A few documents are deleted at once. Otherwise the table of the index stays unchanged as the list
//! of its documents, `redis` hides them, and housekeeping removes them in the order of their keys.
//! The number of that table is the id of the deletion.
//!
//! Other indexes may have the same documents. Until the deletion ends, a search in such an index
//! checks whether each of its matches still exists.

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Field, ReadAccess, Result, Store, Value, View, hook};
use redis_commands::{self as redis, deletions};

use crate::catalog;
use crate::index::{Documents, Expiring, Index, layout};
use crate::query::Query;
use crate::search::Search;
use crate::term::EVERY_DOCUMENT;

/// The id of a deletion (4 bytes, big-endian) -> a [`Deletion`].
const DELETIONS: u32 = 1;

/// Maximum number of documents that the command deletes itself. Other writes wait meanwhile.
const AT_ONCE_MAX: u64 = 2_048;
/// Maximum number of documents for which the command checks whether an earlier deletion has them.
const CHECKED_MAX: u64 = 8_192;
/// Maximum number of keys in a step of housekeeping.
const STEP_KEYS: u32 = 256;
/// A step ends after it has removed this many terms from other indexes.
const STEP_TERMS: usize = 1_000;
/// This many bytes of a vector count as a term, because its removal can dissolve a partition.
const VECTOR_BYTES_PER_TERM: usize = 64;

#[derive(Field)]
struct Deletion {
    /// When the command ran. A key that had expired by then was no document any more.
    began_ms: u64,
    /// The keys before this one have been removed.
    next_key: Vec<u8>,
    /// The tables of the other indexes that may have had some of the documents.
    overlapping: Vec<u32>,
}

impl Deletion {
    fn load(view: &View<'_>, id: u32) -> Option<Deletion> {
        view.get(DELETIONS, &id.to_be_bytes()).map(layout::decode)
    }

    fn save(&self, store: &mut Store<'_>, id: u32) {
        let mut record = Vec::new();
        self.write(&mut record, Encoding::Compact);
        store.report_layout(layout::THIRD);
        store.put(DELETIONS, &id.to_be_bytes(), &record);
    }
}

/// Deletes the documents of a complete index that has left the catalog. Returns the index that is
/// left, if that is known to be empty and a table is free for it.
pub(super) fn delete_documents(store: &mut Store<'_>, name: &[u8], index: Index) -> Result<Option<Index>> {
    // A field that has expired may decide whether its hash is a document.
    let changed: Vec<u64> = Expiring::Field.overdue(store.view(), &index, &index.state(store)).collect();
    for id in changed {
        let key = index.entry(&store.view(), id).key;
        index.update_as_of(store, &key, store.now_ms())?;
    }

    // A key that does not fit the schema stays, and has an entry.
    let is_emptied = index.state(store).failures == 0;
    match Doomed::of(store.view(), &index) {
        Doomed::Few(keys) => {
            store.clear(index.table);
            for keys in keys.chunks(1024) {
                redis::ENGINE.call::<()>(store, ("DEL", keys))?;
            }
        }
        Doomed::Many(count) => {
            let others = catalog::followed(&store.view()).filter(|other| other.schema.overlaps(&index.schema));
            let overlapping = others.map(|other| other.table).collect();
            Deletion { began_ms: store.now_ms(), next_key: Vec::new(), overlapping }.save(store, index.table);
            deletions::begin(store, index.table, &index.schema.prefixes, count);
        }
    }
    Ok(is_emptied.then(|| Index::create(store, name, index.schema).ok()).flatten())
}

/// The documents that DD deletes.
enum Doomed {
    Few(Vec<Vec<u8>>),
    /// They are not counted if an earlier deletion may have many of the same keys.
    Many(Option<u64>),
}

impl Doomed {
    fn of(view: View<'_>, index: &Index) -> Doomed {
        if index.has_deleted_keys && index.list(view, EVERY_DOCUMENT).len() > CHECKED_MAX {
            return Doomed::Many(None);
        }
        let everything = Query::everything();
        let search = Search::new(view, index, &everything);
        match search.count() {
            0 => Doomed::Few(Vec::new()),
            1..=AT_ONCE_MAX => Doomed::Few(search.matches().map(|document| document.entry().key.clone()).collect()),
            count => Doomed::Many(Some(count)),
        }
    }
}

/// Whether an index of the selected database may have entries of keys that are hidden.
pub(crate) fn concerns(view: &View<'_>, index: &Index) -> bool {
    let mut unfinished = deletions::unfinished(view).into_iter().filter_map(|id| Deletion::load(view, id));
    unfinished.any(|deletion| deletion.overlapping.contains(&index.table))
}

#[hook(is_deleted)]
pub(crate) fn is_deleted(store: &View, id: u32, key: Value) -> Result<bool> {
    let Some(deletion) = Deletion::load(store, id).filter(|deletion| deletion.next_key[..] <= key[..]) else {
        return Ok(false);
    };
    let entry = Documents { table: id }.entry_of(store, &key);
    Ok(entry.is_some_and(|entry| entry.is_document_at(deletion.began_ms)))
}

fn first_id(view: &View<'_>) -> Option<u32> {
    let (key, _) = view.scan(DELETIONS, b"", None, 1).pop()?;
    Some(u32::from_be_bytes(key.try_into().expect("an id has 4 bytes")))
}

pub(crate) fn is_due(view: &View<'_>) -> bool {
    first_id(view).is_some()
}

/// Removes some documents of a deletion, or ends it.
pub(crate) fn step(store: &mut Store<'_>) {
    let Some(id) = first_id(&store.view()) else { return };
    let mut deletion = Deletion::load(&store.view(), id).expect("the id has a record");
    let documents = Documents { table: id };
    let keys = documents.keys(&store.view(), &deletion.next_key, STEP_KEYS);
    // FLUSHDB ends a deletion early.
    let Some(database) = deletions::database(store, id).filter(|_| !keys.is_empty()) else {
        deletions::end(store, id);
        store.remove(DELETIONS, &id.to_be_bytes());
        store.clear(documents.table);
        return;
    };
    let store = &mut store.select(database);
    let prepared = remove_from_others(store, &deletion, &keys);
    let removed = deletions::remove(store, id, &keys[..prepared]);
    deletion.next_key = [&keys[removed - 1][..], &[0]].concat();
    deletion.save(store, id);
}

/// Removes the first of these keys from the other indexes, and returns how many. The trigger would do
/// that too, but perhaps only after the deletion has ended.
fn remove_from_others(store: &mut Store<'_>, deletion: &Deletion, keys: &[Vec<u8>]) -> usize {
    if deletion.overlapping.is_empty() {
        return keys.len();
    }
    let others: Vec<Index> =
        catalog::followed(&store.view()).filter(|other| deletion.overlapping.contains(&other.table)).collect();
    let mut terms = 0;
    for (done, key) in keys.iter().enumerate() {
        if terms >= STEP_TERMS {
            return done;
        }
        // The trigger has already seen a new key with this name.
        if redis::expiries(store, key).is_some() {
            continue;
        }
        for other in &others {
            terms += 1 + other.documents().entry_of(&store.view(), key).map_or(0, |entry| entry.terms.len());
            terms += other.schema.spaces().map(|space| space.vector_bytes() / VECTOR_BYTES_PER_TERM).sum::<usize>();
            other.forget(store, key);
        }
    }
    keys.len()
}
