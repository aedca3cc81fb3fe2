//! The indexes and aliases of each database, by name.

use outboard_sdk::{ReadAccess, Store, View};

use crate::index::{Index, layout};

/// The number of a database (4 bytes, big-endian) and a name -> an [`Index`]. With [`ALIAS`] added to
/// the number, an alias -> the name of an index that exists.
pub(crate) const INDEXES: u32 = 0;
const INDEX: u32 = 0;
const ALIAS: u32 = 1 << 31;

fn key(view: &View<'_>, kind: u32, name: &[u8]) -> Vec<u8> {
    [&(kind + view.context().database).to_be_bytes(), name].concat()
}

fn all<'a>(view: &View<'a>, kind: u32) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> + use<'a> {
    view.prefixed(INDEXES, &key(view, kind, b"")).map(|(key, value)| (key[size_of::<u32>()..].to_vec(), value))
}

fn write(store: &mut Store<'_>, kind: u32, name: &[u8], value: &[u8]) {
    store.report_layout(layout::SECOND);
    store.put(INDEXES, &key(&store.view(), kind, name), value);
}

pub(crate) fn get(view: &View<'_>, name: &[u8]) -> Option<Index> {
    view.get(INDEXES, &key(view, INDEX, name)).map(layout::decode)
}

pub(crate) fn put(store: &mut Store<'_>, name: &[u8], index: &Index) {
    if index.schema.needs_third_layout() {
        store.report_layout(layout::THIRD);
    }
    write(store, INDEX, name, &layout::encode(index, &index.schema.additions));
}

/// Removes an index that exists, and its aliases.
pub(crate) fn remove(store: &mut Store<'_>, name: &[u8]) {
    aliases_of(&store.view(), name).iter().for_each(|alias| remove_alias(store, alias));
    store.remove(INDEXES, &key(&store.view(), INDEX, name));
}

pub(crate) fn names(view: &View<'_>) -> impl Iterator<Item = Vec<u8>> {
    all(view, INDEX).map(|(name, _)| name)
}

/// Returns the name of the index that an alias stands for.
pub(crate) fn resolve(view: &View<'_>, alias: &[u8]) -> Option<Vec<u8>> {
    view.get(INDEXES, &key(view, ALIAS, alias))
}

pub(crate) fn aliases_of(view: &View<'_>, name: &[u8]) -> Vec<Vec<u8>> {
    all(view, ALIAS).filter(|(_, index)| index == name).map(|(alias, _)| alias).collect()
}

pub(crate) fn alias_count(view: &View<'_>) -> usize {
    all(view, ALIAS).count()
}

pub(crate) fn put_alias(store: &mut Store<'_>, alias: &[u8], name: &[u8]) {
    write(store, ALIAS, alias, name);
}

/// Removes an alias that exists.
pub(crate) fn remove_alias(store: &mut Store<'_>, alias: &[u8]) {
    store.remove(INDEXES, &key(&store.view(), ALIAS, alias));
}
