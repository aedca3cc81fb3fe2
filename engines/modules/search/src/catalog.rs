//! The indexes and aliases of each database, by name.

use outboard_sdk::{Pair, ReadAccess, Store, View};

use crate::index::{Index, layout};

/// The number of a database (4 bytes, big-endian) and a name -> an [`Index`]. With [`ALIAS`] added to
/// the number, an alias -> the name of an index that exists. With [`RETIRED`], a name that no index
/// has -> [`Retired::until_ms`] (8 bytes, big-endian) and an index.
pub(crate) const INDEXES: u32 = 0;
const INDEX: u32 = 0;
const RETIRED: u32 = 1 << 30;
const ALIAS: u32 = 1 << 31;

/// An index of any database.
pub(crate) struct Listed {
    pub(crate) database: u32,
    pub(crate) name: Vec<u8>,
    pub(crate) index: Index,
}

/// An index that has been dropped, and still follows the keys.
pub(crate) struct Retired {
    pub(crate) database: u32,
    pub(crate) name: Vec<u8>,
    pub(crate) index: Index,
    /// When it is removed for good, in milliseconds since 1970.
    pub(crate) until_ms: u64,
}

impl Retired {
    fn decode((key, value): Pair) -> Retired {
        let (number, name) = key.split_first_chunk().expect("a key begins with a database");
        let (until_ms, index) = value.split_first_chunk().expect("a retired index begins with a time");
        Retired {
            database: u32::from_be_bytes(*number) - RETIRED,
            name: name.to_vec(),
            index: Index::decode(index.to_vec()),
            until_ms: u64::from_be_bytes(*until_ms),
        }
    }
}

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
    view.get(INDEXES, &key(view, INDEX, name)).map(Index::decode)
}

pub(crate) fn put(store: &mut Store<'_>, name: &[u8], index: &Index) {
    if index.schema.needs_third_layout() {
        store.report_layout(layout::THIRD);
    }
    write(store, INDEX, name, &index.encode());
}

/// Removes an index that exists, and its aliases.
pub(crate) fn remove(store: &mut Store<'_>, name: &[u8]) {
    aliases_of(&store.view(), name).iter().for_each(|alias| remove_alias(store, alias));
    store.remove(INDEXES, &key(&store.view(), INDEX, name));
}

pub(crate) fn names(view: &View<'_>) -> impl Iterator<Item = Vec<u8>> {
    all(view, INDEX).map(|(name, _)| name)
}

/// Iterates over the indexes of all databases, without the retired ones.
pub(crate) fn of_all_databases<'a>(view: &View<'a>) -> impl Iterator<Item = Listed> + use<'a> {
    view.pages(INDEXES, &INDEX.to_be_bytes(), Some(&RETIRED.to_be_bytes())).map(|(key, value)| {
        let (number, name) = key.split_first_chunk().expect("a key begins with a database");
        Listed { database: u32::from_be_bytes(*number) - INDEX, name: name.to_vec(), index: Index::decode(value) }
    })
}

pub(crate) fn get_retired(view: &View<'_>, name: &[u8]) -> Option<Index> {
    let key = key(view, RETIRED, name);
    view.get(INDEXES, &key).map(|value| Retired::decode((key, value)).index)
}

/// Iterates over the retired indexes of all databases.
pub(crate) fn all_retired<'a>(view: &View<'a>) -> impl Iterator<Item = Retired> + use<'a> {
    view.pages(INDEXES, &RETIRED.to_be_bytes(), Some(&ALIAS.to_be_bytes())).map(Retired::decode)
}

pub(crate) fn put_retired(store: &mut Store<'_>, name: &[u8], index: &Index, until_ms: u64) {
    store.report_layout(layout::THIRD);
    write(store, RETIRED, name, &[&until_ms.to_be_bytes()[..], &index.encode()].concat());
}

pub(crate) fn remove_retired(store: &mut Store<'_>, name: &[u8]) {
    store.remove(INDEXES, &key(&store.view(), RETIRED, name));
}

/// Iterates over the indexes that follow the keys of the selected database, retired or not.
pub(crate) fn followed<'a>(view: &View<'a>) -> impl Iterator<Item = Index> + use<'a> {
    let database = view.context().database;
    let retired = all_retired(view).filter(move |retired| retired.database == database);
    all(view, INDEX).map(|(_, value)| Index::decode(value)).chain(retired.map(|retired| retired.index))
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
