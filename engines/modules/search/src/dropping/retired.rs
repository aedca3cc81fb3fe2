//! Some programs drop their index and create it again whenever they start. So a dropped index is
//! *retired* at first: no command finds it, but it still follows the keys. FT.CREATE with the same
//! name and definition brings it back, complete.

use outboard_sdk::{ReadAccess, Store, View};
use redis_commands as redis;

use crate::catalog::{self, Retired};
use crate::cursors;
use crate::index::Index;
use crate::opened::Opened;
use crate::schema::Schema;
use crate::term::EVERY_DOCUMENT;

/// How long an index stays retired, in milliseconds.
const RETIRED_MS: u64 = 120_000;
/// Maximum number of retired indexes in all databases. Each one slows down the writes of its keys.
const RETIRED_MAX: usize = 16;
/// FT.CREATE indexes about this many keys before it returns.
const QUICK_KEYS: usize = 512;

/// Whether it would take a while to build the index again, as far as it is built.
pub(super) fn is_worth_keeping(view: &View<'_>, Opened { index, status, .. }: &Opened) -> bool {
    if index.list(*view, EVERY_DOCUMENT).len() > QUICK_KEYS as u64 {
        return true;
    }
    if status.is_catching_up() {
        return status.scanned > QUICK_KEYS as u64;
    }
    // A catch-up also passes the keys of other types.
    let mut keys = 0;
    index.schema.prefixes.iter().any(|prefix| {
        keys += redis::count_keys(view, prefix, QUICK_KEYS + 1 - keys);
        keys > QUICK_KEYS
    })
}

/// Retires an index that has left the catalog.
pub(super) fn retire(store: &mut Store<'_>, name: &[u8], index: &Index) {
    if catalog::all_retired(&store.view()).count() >= RETIRED_MAX {
        remove_oldest(store);
    }
    cursors::remove_all(store, index);
    catalog::put_retired(store, name, index, store.now_ms() + RETIRED_MS);
}

/// Returns the retired index with this name if it has this definition. Otherwise it removes it.
pub(crate) fn revive(store: &mut Store<'_>, name: &[u8], schema: &Schema) -> Option<Index> {
    let mut index = catalog::get_retired(&store.view(), name)?;
    let outdated = index.schema.make_adaptive();
    if index.schema != *schema {
        remove(store, name, &index);
        return None;
    }
    for (position, space) in outdated {
        index.vectors(position, space).begin_conversion(store);
    }
    catalog::remove_retired(store, name);
    Some(index)
}

/// Removes a retired index of the selected database for good.
pub(crate) fn remove(store: &mut Store<'_>, name: &[u8], index: &Index) {
    catalog::remove_retired(store, name);
    index.remove(store, name);
}

/// Makes room for another index. Returns false if none is retired.
pub(crate) fn remove_oldest(store: &mut Store<'_>) -> bool {
    let Some(oldest) = catalog::all_retired(&store.view()).min_by_key(|it| it.until_ms) else { return false };
    remove(&mut store.select(oldest.database), &oldest.name, &oldest.index);
    true
}

/// When a retired index is to be removed. An admin may have stepped the time back.
fn removal_ms(retired: &Retired, now_ms: u64) -> u64 {
    if retired.until_ms > now_ms + RETIRED_MS { now_ms } else { retired.until_ms }
}

pub(crate) fn due_ms(view: &View<'_>) -> Option<u64> {
    catalog::all_retired(view).map(|retired| removal_ms(&retired, view.now_ms())).min()
}

pub(crate) fn remove_due(store: &mut Store<'_>) {
    let now_ms = store.now_ms();
    let due: Vec<Retired> = catalog::all_retired(&store.view()).filter(|it| removal_ms(it, now_ms) <= now_ms).collect();
    for Retired { database, name, index, .. } in due {
        remove(&mut store.select(database), &name, &index);
    }
}
