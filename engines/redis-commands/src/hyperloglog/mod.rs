//! HyperLogLogs: strings that estimate how many different elements were added to them. They have
//! the same bytes as in Redis (`encoding.rs`), so GET and SET can move them between the two.

mod encoding;
mod estimate;

use outboard_sdk::{Command, Key, OneOrMore, ReadAccess, Result, Store, Value, View, command, commands};

use crate::keyspace::{Database, Record, Slot};
use crate::long_string;
use encoding::Sketch;
use estimate::{REGISTERS, estimate, observe};

pub(crate) const COMMANDS: &[Command] = commands![pfadd, pfcount, pfmerge];

/// PFADD key [element ...] -- adds elements to a HyperLogLog; 1 if that has changed it, else 0.
#[command(write)]
fn pfadd(store: &mut Store, key: Key, elements: Vec<Value>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    let mut sketch = load(database.view(), slot.record())?;
    let mut has_changed = slot.record().is_none();
    for element in elements {
        let (register, rank) = observe(&element);
        has_changed |= sketch.raise(register, rank);
    }
    if has_changed {
        save(&mut database, &mut slot, sketch);
    }
    Ok(has_changed.into())
}

/// PFCOUNT key [key ...] -- estimates how many different elements the HyperLogLogs have together,
/// with a standard error of 0.81 %.
#[command(read)]
fn pfcount(store: &View, keys: OneOrMore<Key>) -> Result<u64> {
    Ok(estimate(&union(*store, &keys)?.0))
}

/// PFMERGE destination [source ...] -- adds the elements of other HyperLogLogs to one.
#[command(write)]
fn pfmerge(store: &mut Store, keys: OneOrMore<Key>) -> Result<()> {
    let mut database = Database::open(store);
    let (ranks, is_dense) = union(database.view(), &keys)?;
    let mut slot = database.find(&keys[0])?;
    let mut sketch = load(database.view(), slot.record())?;
    if is_dense {
        sketch.make_dense();
    }
    for (register, rank) in ranks.into_iter().enumerate().filter(|(_, rank)| *rank > 0) {
        sketch.raise(register, rank);
    }
    save(&mut database, &mut slot, sketch);
    Ok(())
}

fn load(view: View<'_>, record: Option<&Record>) -> Result<Sketch> {
    let Some(record) = record else { return Ok(Sketch::new()) };
    long_string::expect(record)?;
    // One byte more than the maximum is enough to refuse a string.
    Sketch::decode(&long_string::read(view, record, 0..encoding::BYTES_MAX + 1))
}

fn save(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, sketch: Sketch) {
    let expires_ms = slot.record().and_then(|record| record.expires_ms);
    database.put(slot, Record::string(&sketch.encode(), expires_ms));
    database.notify("pfadd", slot.key);
}

/// Returns the highest rank of each register, and whether any of the values is dense.
fn union(view: View<'_>, keys: &[Key]) -> Result<(Vec<u8>, bool)> {
    let (mut ranks, mut is_dense) = (vec![0; REGISTERS], false);
    for key in keys {
        let sketch = load(view, long_string::live(&view, key)?.as_ref())?;
        sketch.merge_into(&mut ranks);
        is_dense |= sketch.is_dense();
    }
    Ok((ranks, is_dense))
}
