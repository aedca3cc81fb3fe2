//! The indexes of each database, by name.

use outboard_sdk::{ReadAccess, Store, View};

use crate::index::{Index, layout};

/// The number of a database (4 bytes, big-endian) and a name -> an [`Index`].
pub(crate) const INDEXES: u32 = 0;

fn key(view: &View<'_>, name: &[u8]) -> Vec<u8> {
    [&view.context().database.to_be_bytes(), name].concat()
}

pub(crate) fn get(view: &View<'_>, name: &[u8]) -> Option<Index> {
    view.get(INDEXES, &key(view, name)).map(layout::decode)
}

pub(crate) fn put(store: &mut Store<'_>, name: &[u8], index: &Index) {
    store.report_layout(layout::SECOND);
    store.put(INDEXES, &key(&store.view(), name), &layout::encode(index, &index.schema.additions));
}

/// Removes an index that exists.
pub(crate) fn remove(store: &mut Store<'_>, name: &[u8]) {
    store.remove(INDEXES, &key(&store.view(), name));
}

pub(crate) fn names(view: &View<'_>) -> impl Iterator<Item = Vec<u8>> {
    let prefix = key(view, b"");
    view.prefixed(INDEXES, &prefix).map(move |(key, _)| key[prefix.len()..].to_vec())
}
