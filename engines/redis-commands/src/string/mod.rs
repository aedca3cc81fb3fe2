//! Strings. These commands write a string of up to 1 MiB as the body of its key's record, and a
//! longer one in parts (`long_string.rs`).

mod bounded;
mod conditions;
mod counters;
mod lcs;
mod set;

use std::borrow::Cow;

use outboard_sdk::{
    Command, Error, Key, OneOrMore, ReadAccess, Reply, Result, Store, Value, View, command, commands, concat_commands,
    reply,
};

use crate::keyspace::{self, Database, Kind, Record, Slot};
use crate::long_string;

pub(crate) const COMMANDS: &[Command] = concat_commands![
    commands![get],
    set::COMMANDS,
    counters::COMMANDS,
    commands![mget, getdel, append, strlen, getrange, substr, setrange, lcs::lcs, bounded::increx],
    conditions::COMMANDS,
];

/// A string as a reply. It is copied only when the reply is written.
struct Text(Record);

impl Text {
    fn of(view: View<'_>, record: Record) -> Result<Text> {
        if record.kind == Kind::String {
            return Ok(Text(record));
        }
        long_string::expect(&record)?;
        Ok(Text(long_string::gathered(view, &record)))
    }

    /// The value that a write returns. As in Redis, this counts as a hit or a miss.
    fn of_slot(view: View<'_>, slot: &Slot<'_>) -> Result<Option<Text>> {
        view.count_lookup(slot.record().is_some());
        slot.record().map(|record| Text::of(view, record.clone())).transpose()
    }
}

impl Reply for Text {
    fn write(&self, out: &mut Vec<u8>) {
        reply::write_bytes(out, self.0.body());
    }

    fn bytes_hint(&self) -> usize {
        self.0.body().len() + reply::FRAME_BYTES_MAX
    }
}

/// Returns the length of a string, which is 0 for a missing key. Fails for another type.
fn length(record: Option<&Record>) -> Result<u64> {
    record.map_or(Ok(0), |record| long_string::expect(record).map(|()| long_string::len(record)))
}

/// Returns all bytes of a string. Fails for another type.
fn bytes<'r>(view: View<'_>, record: &'r Record) -> Result<Cow<'r, [u8]>> {
    if record.kind == Kind::String {
        return Ok(Cow::Borrowed(record.body()));
    }
    Ok(Cow::Owned(long_string::read(view, record, 0..length(Some(record))?)))
}

/// Returns the value of a key if it is a string.
pub(crate) fn value_of(view: View<'_>, key: &[u8]) -> Option<Vec<u8>> {
    bytes(view, &keyspace::live(&view, key)?).ok().map(Cow::into_owned)
}

/// Gives a key a new string and keeps its expiry.
fn rewrite(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, value: &[u8], event: &str) {
    let expires_ms = slot.record().and_then(|record| record.expires_ms);
    let record = long_string::whole(database, value, expires_ms);
    database.put(slot, record);
    database.notify(event, slot.key);
}

/// Removes a key and reports it. Returns whether the key existed.
fn delete(database: &mut Database<'_, '_>, slot: &mut Slot<'_>) -> bool {
    let existed = database.remove(slot).is_some();
    if existed {
        database.notify("del", slot.key);
    }
    existed
}

/// GET key -- the value, or nil.
#[command(read)]
fn get(store: &View, key: Key) -> Result<Option<Text>> {
    keyspace::live(store, &key).map(|record| Text::of(*store, record)).transpose()
}

/// MGET key [key ...] -- the values in the order of the keys, nil where there is no string.
#[command(read)]
fn mget(store: &View, keys: OneOrMore<Key>) -> Result<Vec<Option<Text>>> {
    let records =
        keys.iter().map(|key| keyspace::live(store, key).filter(|record| long_string::expect(record).is_ok()));
    records.map(|record| record.map(|record| Text::of(*store, record)).transpose()).collect()
}

/// GETDEL key -- removes a string and returns it, or nil.
#[command(write, frees)]
fn getdel(store: &mut Store, key: Key) -> Result<Option<Text>> {
    let mut database = Database::open(store);
    let mut slot = database.find_existing(&key);
    let text = Text::of_slot(database.view(), &slot)?;
    delete(&mut database, &mut slot);
    Ok(text)
}

/// STRLEN key -- the length of the value; 0 if there is none.
#[command(read)]
fn strlen(store: &View, key: Key) -> Result<u64> {
    length(keyspace::live_head(store, &key).as_ref())
}

/// GETRANGE key start end -- the bytes from start to end, both included; negative positions count
/// from the value's end.
#[command(read)]
fn getrange(store: &View, key: Key, start: i64, end: i64) -> Result<Vec<u8>> {
    let Some(record) = keyspace::live(store, &key) else { return Ok(Vec::new()) };
    let length = length(Some(&record))? as i64;
    // As in Redis, a position before the value counts as its first byte.
    let place = |at: i64| if at < 0 { (at + length).max(0) } else { at };
    let (first, last) = (place(start), place(end).min(length - 1));
    if first > last || (end < start && start < 0) {
        return Ok(Vec::new());
    }
    Ok(long_string::read(*store, &record, first as u64..last as u64 + 1))
}

/// SUBSTR key start end -- the same as GETRANGE.
#[command(read)]
fn substr(store: &View, key: Key, start: i64, end: i64) -> Result<Vec<u8>> {
    getrange(store, key, start, end)
}

/// APPEND key value -- adds to the end of the value and returns its new length.
#[command(write)]
fn append(store: &mut Store, key: Key, value: Value) -> Result<u64> {
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    let end = length(slot.record())?;
    overwrite(&mut database, &mut slot, end, &value, "append")
}

/// SETRANGE key offset value -- overwrites the value from the offset on, and fills a gap with
/// zeros; returns the new length.
#[command(write)]
fn setrange(store: &mut Store, key: Key, offset: i64, value: Value) -> Result<u64> {
    let offset = u64::try_from(offset).map_err(|_| Error::constant("ERR offset is out of range"))?;
    let mut database = Database::open(store);
    if value.is_empty() {
        return length(database.find_existing(&key).record());
    }
    let mut slot = database.find(&key)?;
    overwrite(&mut database, &mut slot, offset, &value, "setrange")
}

/// Writes bytes into a string, and returns its new length.
fn overwrite(database: &mut Database<'_, '_>, slot: &mut Slot<'_>, at: u64, value: &[u8], event: &str) -> Result<u64> {
    let new_length = length(slot.record())?.max(at + value.len() as u64);
    long_string::check_length(new_length)?;
    if new_length > long_string::WHOLE_BYTES_MAX || slot.record().is_some_and(|record| record.kind == Kind::LongString)
    {
        long_string::write(database, slot, at, value);
        database.notify(event, slot.key);
        return Ok(new_length);
    }
    let mut new = Vec::with_capacity(new_length as usize);
    if let Some(record) = slot.record() {
        new.extend_from_slice(record.body());
    }
    new.resize(new_length as usize, 0);
    new[at as usize..][..value.len()].copy_from_slice(value);
    rewrite(database, slot, &new, event);
    Ok(new_length)
}
