//! Adds the pieces that no command of Redis can write. RPUSH, SADD, HSET and ZADD take the words of
//! the others as they are.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, Command, Error, Key, Result, Store, Value, command, commands};

use super::modules;
use crate::keyspace::Database;
use crate::rest::Rest;
use crate::{hash, long_string, stream};

pub(super) const COMMANDS: &[Command] = commands![import];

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
    let add = match &kind[..] {
        b"bitmap" => add_bytes,
        b"expiring_hash" => hash::import,
        b"stream" => stream::import_entries,
        b"stream_group" => stream::import_consumers,
        b"stream_pending" => stream::import_pending,
        b"stream_producers" => stream::import_producers,
        b"module_value" => modules::import_value,
        b"module_parts" => modules::import_parts,
        b"rdb_value" => modules::import_saved,
        _ => return Err(Error::SYNTAX),
    };
    let mut database = Database::open(store);
    add(&mut database, &key, words.0)?;
    database.notify("restore", &key);
    Ok(())
}

fn add_bytes(database: &mut Database<'_, '_>, key: &[u8], mut words: Args) -> Result<()> {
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
    let mut slot = database.find(key)?;
    slot.record().map(long_string::expect).transpose()?;
    ranges.iter().for_each(|(offset, bytes)| long_string::write(database, &mut slot, *offset, bytes));
    Ok(())
}
