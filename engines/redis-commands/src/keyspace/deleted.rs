//! Hides the keys that a module has deleted, until it has removed them: see [`crate::deletions`].
//!
//! The table [`TABLE`] has all unfinished deletions in one record under the empty key, each as four
//! numbers: the fields of [`Deletion`]. It has an empty record under [`UNCOUNTED`] if one of them has
//! begun without a count.
//!
//! A key that is created while a deletion lists its name is *spared*. The table of its database's
//! state then has an empty record under the byte 253, the module and the id of the deletion (4 bytes
//! each, big-endian), and the key.
//!
//! Invariant: a key is hidden if it is a hash or has the type of a module, and a deletion of its
//! database lists it and does not spare it.

use outboard_lua::codec::{Reader, put_number};
use outboard_sdk::extension::deletions as modules;
use outboard_sdk::{ReadAccess, Store, View, triggers};

use super::layout::{DatabaseTables, FIRST_SHARED_TABLE, Kind, Record};

const TABLE: u32 = FIRST_SHARED_TABLE + 8;
const UNCOUNTED: &[u8] = b"?";
/// The first byte of the key of a record that spares a key.
const SPARED: u8 = 253;

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Deletion {
    pub(crate) module: u32,
    /// The module has chosen it.
    pub(crate) id: u32,
    pub(crate) database: u32,
    /// The number of stored keys that it hides, and that no earlier deletion hides.
    pub(crate) hidden_keys: u64,
}

impl Deletion {
    fn spared_key(self, key: &[u8]) -> Vec<u8> {
        [&[SPARED][..], &self.module.to_be_bytes(), &self.id.to_be_bytes(), key].concat()
    }

    fn lists(self, view: &View<'_>, key: &[u8]) -> bool {
        self.database == view.context().database && modules::lists(view, self.module, self.id, key)
    }

    fn hides(self, view: &View<'_>, key: &[u8]) -> bool {
        let state = DatabaseTables::of(self.database).state;
        self.lists(view, key) && view.get(state, &self.spared_key(key)).is_none()
    }

    /// Removes what spares a key. The module must not list the key afterwards.
    pub(crate) fn forget(self, store: &mut Store<'_>, key: &[u8]) {
        store.delete(DatabaseTables::of(self.database).state, &self.spared_key(key));
    }
}

/// Returns the deletions of all databases, the oldest first.
pub(crate) fn all(view: &View<'_>) -> Vec<Deletion> {
    if modules::are_possible() { load(view) } else { Vec::new() }
}

fn load(view: &View<'_>) -> Vec<Deletion> {
    let record = view.get(TABLE, b"").unwrap_or_default();
    let mut reader = Reader(&record);
    let mut deletions = Vec::new();
    while !reader.is_empty() {
        let [module, id, database] = std::array::from_fn(|_| reader.number() as u32);
        deletions.push(Deletion { module, id, database, hidden_keys: reader.number() });
    }
    deletions
}

/// Changes the list of all deletions.
pub(crate) fn change(store: &mut Store<'_>, change: impl FnOnce(&mut Vec<Deletion>)) {
    let old = all(&store.view());
    let mut new = old.clone();
    change(&mut new);
    if new == old {
        return;
    }
    let mut record = Vec::new();
    for deletion in &new {
        for number in [deletion.module, deletion.id, deletion.database] {
            put_number(&mut record, number.into());
        }
        put_number(&mut record, deletion.hidden_keys);
    }
    if new.is_empty() {
        store.remove(TABLE, b"");
        store.delete(TABLE, UNCOUNTED);
    } else {
        store.put(TABLE, b"", &record);
    }
}

/// Notes that the deletions hide more keys than they say, until the last one ends.
pub(crate) fn mark_uncounted(store: &mut Store<'_>) {
    store.put(TABLE, UNCOUNTED, b"");
}

/// Returns the number of hidden keys in the selected database, if it is known.
pub(crate) fn count(view: &View<'_>) -> Option<u64> {
    let hidden = of_database(view).map(|deletion| deletion.hidden_keys).reduce(|sum, count| sum + count);
    match hidden {
        Some(_) if view.get(TABLE, UNCOUNTED).is_some() => None,
        _ => Some(hidden.unwrap_or(0)),
    }
}

/// Refuses an engine in which the hidden keys would come back.
pub(crate) fn check_modules(view: &View<'_>) {
    if !load(view).iter().all(|deletion| modules::is_installed(deletion.module)) {
        modules::refuse_engine();
    }
}

/// Iterates over the deletions of the selected database.
pub(crate) fn of_database(view: &View<'_>) -> impl Iterator<Item = Deletion> + use<> {
    let database = view.context().database;
    all(view).into_iter().filter(move |deletion| deletion.database == database)
}

#[inline(always)]
fn may_concern(record: &Record) -> bool {
    matches!(record.kind, Kind::Hash | Kind::Custom) && modules::are_possible()
}

/// Whether a stored key of the selected database is hidden.
#[inline(always)]
pub(crate) fn hides(view: &View<'_>, key: &[u8], record: &Record) -> bool {
    may_concern(record) && first_that_hides(view, key).is_some()
}

#[inline(never)]
fn first_that_hides(view: &View<'_>, key: &[u8]) -> Option<usize> {
    load(view).iter().position(|deletion| deletion.hides(view, key))
}

/// Must be called when a hidden key has been removed. It reports that.
pub(super) fn on_removed(store: &mut Store<'_>, key: &[u8]) {
    let position = first_that_hides(&store.view(), key).expect("the key was hidden");
    change(store, |all| all[position].hidden_keys = all[position].hidden_keys.saturating_sub(1));
    // Like an expired key, it has long been gone for clients, so no trigger may reject this.
    triggers::expiring(store.now_ms(), || store.notify("del", key));
}

/// Must be called when a key has been created, or has got another type.
#[inline(always)]
pub(super) fn on_created(store: &mut Store<'_>, key: &[u8], record: &Record) {
    if may_concern(record) {
        spare(store, key);
    }
}

#[inline(never)]
fn spare(store: &mut Store<'_>, key: &[u8]) {
    for deletion in load(&store.view()) {
        if deletion.lists(&store.view(), key) {
            store.put(DatabaseTables::of(deletion.database).state, &deletion.spared_key(key), b"");
        }
    }
}
