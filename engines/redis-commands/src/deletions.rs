//! Lets a module delete any number of keys in one command, as `FT.DROPINDEX … DD` does.
//!
//! The keys are gone for all commands at once, and the module removes them later in small steps:
//!
//! 1. It keeps a list of the keys in its own tables, and answers from that list in the hook
//!    [`is_deleted`](outboard_sdk::hooks::IsDeleted).
//! 2. Its command calls [`begin`].
//! 3. Its housekeeping passes all listed keys to [`remove`], and then calls [`end`].
//!
//! Only hashes and keys with the type of a module can be deleted in this way. A key that a client
//! writes after [`begin`] is a new key, and stays. The cluster refuses an engine without the module
//! until [`end`].
//!
//! The triggers of other modules start again if they watch such keys, and so do clients that follow
//! the changes. The module's own triggers get each key as expired when it is removed.

use outboard_sdk::extension::deletions as modules;
use outboard_sdk::{ReadAccess, Store};

use crate::ENGINE;
use crate::keyspace::deleted::{self, Deletion};
use crate::keyspace::{Database, DatabaseTables, report_fourth_layout, sweep};

/// The weight of the keys that one call of [`remove`] handles. A short key and value weigh 1.
const STEP_WEIGHT: u32 = 256;

/// Deletes the keys of the selected database that the module's hook lists for `id`. They begin with
/// one of the prefixes. No unfinished deletion of the module has this id.
///
/// `count` of the keys exist. Without it, DBSIZE looks at every key until all deletions have ended.
///
/// Check first whether the user [may change](crate::may_change_prefix) these keys. The tables have
/// the layout `redis/4` afterwards.
pub fn begin(store: &mut Store<'_>, id: u32, prefixes: &[Vec<u8>], count: Option<u64>) {
    let module = modules::module_of(store);
    assert!(modules::is_installed(module), "only a module with the hook is_deleted can begin a deletion");
    assert!(find(store, id).is_none(), "the id of a deletion is not in use");
    modules::report(store, prefixes);
    let store = &mut ENGINE.store(store);
    let deletion = Deletion { module, id, database: store.context().database, hidden_keys: count.unwrap_or(0) };
    report_fourth_layout(store);
    deleted::change(store, |all| all.push(deletion));
    if count.is_none() {
        deleted::mark_uncounted(store);
    }
}

fn find(store: &impl ReadAccess, id: u32) -> Option<Deletion> {
    let module = modules::module_of(store);
    deleted::all(&ENGINE.view(store)).into_iter().find(|deletion| (deletion.module, deletion.id) == (module, id))
}

/// Returns the database in which the keys of a deletion are now, because SWAPDB moves them. Returns
/// `None` if the deletion has ended, which FLUSHDB causes too.
pub fn database(store: &impl ReadAccess, id: u32) -> Option<u32> {
    find(store, id).map(|deletion| deletion.database)
}

/// Returns the ids of the module's unfinished deletions in the selected database.
pub fn unfinished(store: &impl ReadAccess) -> Vec<u32> {
    let module = modules::module_of(store);
    let own = deleted::of_database(&ENGINE.view(store)).filter(|deletion| deletion.module == module);
    own.map(|deletion| deletion.id).collect()
}

/// Removes the first of these keys of an unfinished deletion, and returns how many it has handled. It
/// does only as much as a step of housekeeping should.
///
/// Take these keys off the list before anything reads them again, because a client may have created
/// new keys with their names.
pub fn remove(store: &mut Store<'_>, id: u32, keys: &[Vec<u8>]) -> usize {
    let deletion = find(store, id).expect("the deletion has not ended");
    let mut base = ENGINE.store(store);
    let store = &mut base.select(deletion.database);
    let table = DatabaseTables::of(deletion.database).keys;
    let mut weight = 0;
    for (handled, key) in keys.iter().enumerate() {
        if weight >= STEP_WEIGHT {
            return handled;
        }
        let value_bytes = store.view().head(table, key).map_or(0, |head| head.value_len());
        weight += sweep::weight(4 * key.len() + value_bytes);
        // The lookup removes a hidden key.
        Database::resume(store).find_any(key);
        deletion.forget(store, key);
    }
    keys.len()
}

/// Ends a deletion whose keys have all been removed.
pub fn end(store: &mut Store<'_>, id: u32) {
    let module = modules::module_of(store);
    deleted::change(&mut ENGINE.store(store), |all| all.retain(|it| (it.module, it.id) != (module, id)));
}
