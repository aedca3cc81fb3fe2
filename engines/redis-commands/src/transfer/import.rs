//! Adds the pieces of an export to a value.
//!
//! A function for a kind of piece takes the record so far and returns the next one. It writes only
//! parts, so it serves a key as well as a draft (`replace.rs`).

use outboard_lua::codec::Reader;
use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, command, commands};

use super::modules;
use crate::keyspace::{Collection, Database, Owner, PartsMut, Record};
use crate::rest::Rest;
use crate::{hash, list, long_string, set, sorted_set, stream};

pub(super) const COMMANDS: &[Command] = commands![import];

/// The record of a value after a piece. It is `None` for a collection without elements.
pub(crate) type Added = Result<Option<Record>>;

/// Takes a word that is a number.
pub(crate) fn number(words: &mut Args) -> Result<u64> {
    optional_number(words)?.ok_or(Error::SYNTAX)
}

/// Takes a word that is a number or empty.
pub(crate) fn optional_number(words: &mut Args) -> Result<Option<u64>> {
    let word = words.take()?;
    let number = parse_i64(&word).and_then(|number| u64::try_from(number).ok());
    if number.is_some() || word.is_empty() { Ok(number) } else { Err("ERR value is out of range".into()) }
}

/// HOUSEKEEPING-IMPORT key kind [word ...] -- adds a piece that HOUSEKEEPING-EXPORT has returned to
/// a key. `outboard import` runs it.
#[command(write, name = "HOUSEKEEPING-IMPORT")]
fn import(store: &mut Store, key: Key, kind: Value, words: Rest<0>) -> Result<()> {
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    match add(&mut database, &key, slot.record(), &kind, words.0)? {
        Some(record) => database.put(&mut slot, record),
        None => drop(database.remove(&mut slot)),
    }

    database.notify("restore", &key);
    database.store.wake(&key, u64::MAX);
    Ok(())
}

/// Adds a piece to the value with the `old` record, which belongs to `key` or will do so.
pub(super) fn add(
    database: &mut Database<'_, '_>,
    key: &[u8],
    old: Option<&Record>,
    kind: &[u8],
    words: Args,
) -> Added {
    match kind {
        b"bitmap" => add_bytes(database, old, words),
        b"list" => list::import(database, old, words),
        b"set" => set::import(database, old, words),
        b"hash" => hash::import(database, old, words),
        b"expiring_hash" => hash::import_expiring(database, old, words),
        b"zset" => sorted_set::import(database, old, words),
        b"stream" => stream::import_entries(database, old, words),
        b"stream_group" => stream::import_consumers(database, old, words),
        b"stream_pending" => stream::import_pending(database, old, words),
        b"stream_producers" => stream::import_producers(database, old, words),
        b"module_value" => modules::import_value(database, key, words),
        b"module_parts" => modules::import_parts(database, old, words),
        b"rdb_value" => modules::import_saved(database, key, words),
        b"rdb_piece" => modules::import_piece(database, key, old, words),
        _ => Err(Error::SYNTAX),
    }
}

/// Changes the collection with the `old` record, or an empty one. Fails if it has another type.
pub(crate) fn edited<C: Collection>(
    database: &mut Database<'_, '_>,
    old: Option<&Record>,
    edit: impl FnOnce(&mut C, &mut PartsMut<'_, '_>) -> Result<()>,
) -> Added {
    let (mut value, mut owner, expires_ms) = match old {
        Some(old) => {
            old.expect(C::KIND)?;
            (C::decode(&mut Reader(old.body())), old.owner, old.expires_ms)
        }
        None => (C::default(), Owner::default(), None),
    };
    edit(&mut value, &mut database.parts(&mut owner))?;

    let body_bytes = old.map_or(0, Record::body_len);
    Ok((!value.is_gone()).then(|| Record::new(C::KIND, expires_ms, owner, body_bytes, |out| value.encode(out))))
}

fn add_bytes(database: &mut Database<'_, '_>, old: Option<&Record>, mut words: Args) -> Added {
    let length = number(&mut words)?;
    long_string::check_length(length)?;
    let mut ranges = vec![(length, Vec::new())];
    while !words.is_empty() {
        let (offset, bytes) = (number(&mut words)?, words.take()?);
        if offset + bytes.len() as u64 > length {
            return Err("ERR offset is out of range".into());
        }
        ranges.push((offset, bytes));
    }
    old.map(long_string::expect).transpose()?;

    let mut record = old.cloned();
    for (offset, bytes) in ranges {
        record = long_string::overwritten(database, record.as_ref(), offset, &bytes).or(record);
    }
    Ok(record)
}
