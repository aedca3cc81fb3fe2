//! The types and commands that `stock` and `stock-kv` have in common.

use super::{BINS, ITEM_IDS, ITEMS, Item, ItemIndexes, SEALS, TOTALS};
use outboard_sdk::rows::{Encoding, type_hash};
use outboard_sdk::{Field, Key, Result, Row, Store, View, command};

#[derive(Field, Default)]
pub(crate) enum State {
    #[default]
    Open,
    Sold {
        price: i64,
    },
}

/// A row with a key of several fields.
#[derive(Row)]
pub(crate) struct Bin {
    #[key]
    shelf: Key,
    #[key]
    place: i32,
    weight: f64,
    serial: u128,
    tags: Vec<String>,
}

/// A row that only the engine can decode.
#[derive(Row)]
pub(crate) struct Seal {
    #[key]
    id: u64,
    stamp: Stamp,
}

struct Stamp(u8);

impl Field for Stamp {
    const HASH: u64 = type_hash("stamp 1", &[]);

    fn write(&self, out: &mut Vec<u8>, _: Encoding) {
        out.push(!self.0);
    }

    fn read(input: &mut &[u8], _: Encoding) -> Option<Stamp> {
        input.split_off_first().map(|byte| Stamp(!byte))
    }
}

/// ADD owner [code] -- adds an item, and returns its id.
#[command(write)]
pub(crate) fn add(store: &mut Store, owner: String, code: Option<String>) -> Result<u64> {
    let id = ITEM_IDS.next(store);
    let total = TOTALS.get(store, owner.as_bytes())?.unwrap_or(0);
    TOTALS.put(store, owner.as_bytes(), &(total - 1));
    ITEMS.insert(store, &Item { id, owner, code, ..Item::default() })?;
    Ok(id)
}

/// OWNED owner -- the ids of the items of an owner.
#[command(read)]
pub(crate) fn owned(store: &View, owner: &str) -> Result<Vec<u64>> {
    Ok(ITEMS.by_owner(store, owner).map(|item| item.id).collect())
}

/// FILL shelf count -- replaces all bins by those of one shelf.
#[command(write)]
pub(crate) fn fill(store: &mut Store, shelf: Key, count: i32) -> Result<()> {
    BINS.clear(store);
    let bin = |place| Bin { shelf: shelf.clone(), place, weight: 0.1, serial: u128::MAX, tags: vec!["new".into()] };
    (0..count).try_for_each(|place| BINS.put(store, &bin(place)))
}

/// SEAL id -- adds a seal, and a record of a table that is not declared.
#[command(write)]
pub(crate) fn seal(store: &mut Store, id: u64) -> Result<()> {
    store.put(77, b"sealed", b"");
    SEALS.put(store, &Seal { id, stamp: Stamp(1) })
}
