//! What the node does for extensions with triggers: see `triggers` in `wit/engine.wit`.

use crate::component_store::ComponentStore;
use bytes::Bytes;
use outboard_sandbox::{Component, TableMap};
use outboard_store::{StoreError, Transaction};
use outboard_wire::engine_change::EngineChange;

/// Lets the triggers that only one engine of a change has find out that they miss writes. The
/// cluster is switching to the side that has this generation.
pub(super) fn interrupt(
    components: &ComponentStore,
    EngineChange { from, to, .. }: &EngineChange,
    generation: u32,
    txn: &mut Transaction,
) -> Result<(), StoreError> {
    let load = |digest| components.load(digest).expect("the entry is applied only if it is available");
    let [old, new] = [from, to].map(|side| load(&side.engine.digest));
    for (number, key) in old.triggers().not_shared_with(new.triggers()) {
        let table = TableMap::load(generation, |table, key| txn.get(table, key))?.table_of(number);
        if txn.get(table, key)?.is_some() {
            txn.remove(table, key)?;
        }
    }
    Ok(())
}

/// The records that an instance of this engine may remember although it declares no caches.
pub(super) fn remembered(
    component: &Component,
    generation: u32,
    txn: &Transaction,
) -> Result<Vec<Option<Bytes>>, StoreError> {
    let read = |number| txn.get(TableMap::load(generation, |table, key| txn.get(table, key))?.table_of(number), b"");
    component.triggers().tables().into_iter().map(read).collect()
}
