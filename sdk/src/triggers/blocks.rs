//! The numbers of derived tables. Each watch that has such tables gets a *block* of numbers.
//!
//! They lie outside the range of the module. So a conversion of the module's tables does not copy
//! them, and a rebuild can clear them without preventing a rollback.

use super::stored::encode;
use crate::extension::DERIVED_TABLES;
use crate::rows::{Encoding::Compact, Field, INDEX_TABLES};
use crate::store::Store;

/// Maximum number of tables that one trigger derives.
pub(super) const BLOCK_TABLES: u32 = 20;
/// Two blocks that are empty between commands. One takes a rebuild that is only compared.
pub(super) const FOR_COMPARISON: u32 = DERIVED_TABLES.end - 2 * INDEX_TABLES;
/// The other one takes a call that is repeated to see its effects.
pub(super) const FOR_REPETITION: u32 = FOR_COMPARISON + BLOCK_TABLES;
/// Under the empty key: the first number of the latest block, and those of all free blocks.
const REGISTRY: u32 = DERIVED_TABLES.start;

/// The first number of a block, and how many of its tables are in use. Both are 0 if there is none.
pub(super) type Block = (u32, u8);

/// Empties a block, and returns one with this many empty tables in its place.
pub(super) fn renew(store: &mut Store<'_>, (old, used): Block, wanted: u8) -> Block {
    let first = if used == 0 && wanted > 0 { with_registry(store, allocate) } else { old };
    clear(store, first, used.max(wanted));
    if used > 0 && wanted == 0 {
        with_registry(store, |_, free| free.push(old));
        return (0, 0);
    }
    (first, wanted)
}

/// Empties this many tables of the block that begins at a number.
pub(super) fn clear(store: &mut Store<'_>, first: u32, count: u8) {
    // The methods of the store let only a trigger write these tables.
    for table in first..first + u32::from(count) {
        store.tables().clear(table);
        store.tables().clear(table + INDEX_TABLES);
    }
}

/// Whether a table or its indexes are in the block that begins at a number.
pub(super) fn contains(first: u32, table: u32) -> bool {
    [first, first + INDEX_TABLES].iter().any(|start| (*start..start + BLOCK_TABLES).contains(&table))
}

fn allocate(latest: &mut u32, free: &mut Vec<u32>) -> u32 {
    free.pop().unwrap_or_else(|| {
        *latest += BLOCK_TABLES;
        // Every second thousand has the indexes of rows.
        *latest += *latest / INDEX_TABLES % 2 * INDEX_TABLES;
        assert!(*latest < FOR_COMPARISON, "the modules have too many watches with derived tables");
        *latest
    })
}

fn with_registry<T>(store: &mut Store<'_>, change: impl FnOnce(&mut u32, &mut Vec<u32>) -> T) -> T {
    let read = |bytes: Vec<u8>| Field::read(&mut &bytes[..], Compact).expect("the SDK has written the registry");
    let (mut latest, mut free) = store.get(REGISTRY, b"").map_or((REGISTRY, Vec::new()), read);
    let result = change(&mut latest, &mut free);
    store.tables().put(REGISTRY, b"", &encode(&(latest, free)));
    result
}
