//! The tables that are in use, and the deletion of all others: those of earlier engines, and those
//! that an engine has cleared. These deletions are not part of the replicated state.

use outboard_sandbox::{TableMap, merged};
use outboard_store::{Store, StoreError, Table, View};
use std::ops::Range;

/// The tables of these generations that are not garbage, in ascending order.
pub(super) fn used_tables(view: &dyn View, generations: &[u32]) -> Result<Vec<Range<Table>>, StoreError> {
    let mut used = Vec::new();
    for generation in generations {
        used.extend(TableMap::of(view, *generation)?.ranges());
    }
    // A generation can share tables with another one.
    Ok(merged(used))
}

/// Has the store remove all tables but those of these generations. Returns false if there are none.
pub(super) fn remove(store: &dyn Store, generations: &[u32]) -> Result<bool, StoreError> {
    let view = store.view();
    let mut unused = Vec::new();
    let mut start = Table::engine(1, 0);
    let last = Table::engine(u32::MAX, 0);
    for used in used_tables(&*view, generations)?.into_iter().chain([last..last]) {
        if view.clone().records_between((start, b""), used.start).next().transpose()?.is_some() {
            unused.push(start..used.start);
        }
        start = used.end;
    }
    if !unused.is_empty() {
        store.discard(&unused)?;
    }
    Ok(!unused.is_empty())
}
