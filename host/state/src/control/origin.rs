//! Records which node a state was copied from.
//!
//! A snapshot copies a wrong state as faithfully as a right one, so a copy and its source are one
//! witness, not two (`state_hashes.rs`). The record is part of the snapshot, and so it is installed
//! together with the tables, and passed on with copies of the copy. A node deletes it when all
//! members have had the same content as the copy (`replica/src/core/duties/content_check.rs`).

use super::{HEAD, decode_record, encode_record};
use bytes::Bytes;
use outboard_raft::NodeId;
use outboard_store::{Batch, RecordIter, StoreError, View};

/// The key in [`HEAD`]. It sorts before all other records.
const KEY: &[u8] = b"copied-from";

/// The node whose state these tables are a copy of, unless the copy was confirmed.
pub(crate) fn load(view: &dyn View) -> Result<Option<NodeId>, StoreError> {
    view.get(HEAD, KEY)?.map(|record| decode_record("origin of the tables", &record).map(NodeId)).transpose()
}

/// Adds the record to a snapshot of `sender`, unless the sender's tables are a copy themselves.
pub(crate) fn mark(records: RecordIter, sender: NodeId) -> RecordIter {
    let mut records = records.peekable();
    let mut own = Some(Ok((HEAD, Bytes::from_static(KEY), encode_record(&sender.0).into())));
    Box::new(std::iter::from_fn(move || {
        let own = own.take().filter(|_| !matches!(records.peek(), Some(Ok((HEAD, key, _))) if key == KEY));
        own.or_else(|| records.next())
    }))
}

/// The same for a snapshot of `view` that ends with the writes of `batch`.
pub(crate) fn mark_batch(view: &dyn View, batch: &mut Batch, sender: NodeId) -> Result<(), StoreError> {
    if view.get(HEAD, KEY)?.is_none() {
        batch.put(HEAD, KEY, encode_record(&sender.0))?;
    }
    Ok(())
}

/// Adds the deletion of the record to a batch.
pub(crate) fn delete(batch: &mut Batch) -> Result<(), StoreError> {
    batch.delete(HEAD, KEY)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store};

    #[test]
    fn a_copy_of_a_copy_names_the_first_source_until_it_is_confirmed() {
        let copy = |store: &MemoryStore, sender| {
            let copy = MemoryStore::new();
            copy.install(1, &mut mark(store.view().records(), NodeId(sender))).expect("the records are sorted");
            copy
        };
        let origin = |store: &MemoryStore| load(&*store.view()).expect("readable");
        let first = MemoryStore::new();
        let mut batch = Batch::new(1);
        batch.put(HEAD, b"head", "state").expect("short");
        first.commit(batch).expect("memory");
        let second = copy(&first, 1);
        assert_eq!((origin(&first), origin(&second)), (None, Some(NodeId(1))));
        assert_eq!(second.view().get(HEAD, KEY).expect("memory").as_deref(), Some(&[1, 1][..]), "the stored bytes");
        assert_eq!(origin(&copy(&second, 2)), Some(NodeId(1)));
        let mut batch = Batch::new(1);
        delete(&mut batch).expect("short");
        second.commit(batch).expect("memory");
        assert_eq!(origin(&copy(&second, 2)), Some(NodeId(2)));
    }
}
