//! Replaces a key whole or not at all, with a value that is too large for one command.
//!
//! The pieces go into a draft (`keyspace/drafts.rs`), and one command then moves its record to the
//! key. They are numbered, so a draft that was flushed or discarded is never continued with a gap.

use outboard_sdk::{Command, Error, Key, ReadAccess, Result, Store, Value, command, commands};

use super::{import, modules};
use crate::keyspace::drafts::{self, Draft};
use crate::keyspace::{self, Database, Kind, Record, Slot};
use crate::rest::Rest;

pub(super) const COMMANDS: &[Command] = commands![add, commit, abort];

/// IMPORT.ADD key id number kind [word ...] -- adds a piece to a value that no other command sees.
/// Piece 0 begins it. `outboard import` runs it.
#[command(write, name = "IMPORT.ADD")]
fn add(store: &mut Store, key: Key, id: u64, number: u64, kind: Value, words: Rest<0>) -> Result<()> {
    keyspace::check_key(&key)?;
    let mut database = Database::open(store);
    let old = drafts::find(database.view(), &key);
    let begun = if number == 0 { None } else { continued(old.as_ref(), id, number)? };

    let record = import::add(&mut database, &key, begun, &kind, words.0)?;
    drafts::put(database.store, &key, old.as_ref(), &Draft { id, pieces: number + 1, record });
    Ok(())
}

/// IMPORT.COMMIT key id pieces -- replaces the key with the value that IMPORT.ADD has built from
/// this many pieces.
#[command(write, frees, name = "IMPORT.COMMIT")]
fn commit(store: &mut Store, key: Key, id: u64, pieces: u64) -> Result<()> {
    let mut database = Database::open(store);
    let slot = database.find(&key)?;
    let draft = drafts::find(database.view(), &key);
    let record = match continued(draft.as_ref(), id, pieces)? {
        Some(record) if record.kind == Kind::Custom => Some(modules::finished(&mut database, &key, record)?),
        record => record.cloned(),
    };

    drafts::take(database.store, &key);
    replace(&mut database, slot, record);
    Ok(())
}

/// IMPORT.ABORT key id -- discards the value that IMPORT.ADD has begun; 1 if there was one, else 0.
#[command(write, frees, name = "IMPORT.ABORT")]
fn abort(store: &mut Store, key: Key, id: u64) -> Result<u64> {
    keyspace::check_key(&key)?;
    let Some(draft) = drafts::find(store.view(), &key).filter(|draft| draft.id == id) else { return Ok(0) };
    drafts::discard(store, &key, &draft);
    Ok(1)
}

/// Returns the record of a draft, or fails unless the draft has this id and this many pieces.
pub(super) fn continued(draft: Option<&Draft>, id: u64, pieces: u64) -> Result<Option<&Record>> {
    const GONE: Error = Error::constant(
        "ERR the earlier pieces are gone, after a flush or a pause of 10 minutes; import the key again",
    );
    match draft.ok_or(GONE)? {
        draft if draft.id != id => Err("ERR another import has begun to replace this key".into()),
        draft if draft.pieces != pieces => {
            Err(format!("ERR the key waits for piece {}, not for piece {pieces}", draft.pieces).into())
        }
        draft => Ok(draft.record.as_ref()),
    }
}

/// Deletes a key as DEL does, and gives it a record whose parts belong to nothing else.
pub(super) fn replace(database: &mut Database<'_, '_>, mut slot: Slot<'_>, record: Option<Record>) {
    database.store.cancel_returns(slot.key);
    let was_there = database.remove(&mut slot).is_some();
    match record {
        Some(record) => {
            database.put(&mut slot, record);
            database.notify("restore", slot.key);
            database.store.wake(slot.key, u64::MAX);
        }
        None if was_there => database.notify("del", slot.key),
        None => {}
    }
}
