//! Commands that copy or move a value to another key. Its time to live is copied or moved as well.

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Key, Result, Store, Value, command};

use crate::keyspace::{Keyspace, Slot};

/// COPY source destination [DB database] [REPLACE] -- copies a value to another key; 1 if it was
/// copied, else 0.
#[command(write)]
pub(crate) fn copy(store: &mut Store, source: Key, destination: Key, options: CopyOptions) -> Result<i64> {
    if source == destination {
        return Err(Error::constant("ERR source and destination objects are the same"));
    }
    let mut keyspace = Keyspace::open(store);
    let Some(record) = keyspace.find(&source).record else { return Ok(0) };
    let mut to = keyspace.find(&destination);
    if to.record.is_some() && !options.replace {
        return Ok(0);
    }
    keyspace.write(&mut to, record.value(), record.expires_ms(), "copy_to")?;
    Ok(1)
}

/// RENAME key newkey -- moves the value to another key and replaces the value there.
#[command(write, frees)]
pub(crate) fn rename(store: &mut Store, key: Key, newkey: Key) -> Result<()> {
    let mut keyspace = Keyspace::open(store);
    let mut from = keyspace.find(&key);
    let mut to = keyspace.find(&newkey);
    give_over(&mut keyspace, &mut from, &mut to)
}

/// RENAMENX key newkey -- moves the value to another key if there is no value there; 1 if it was
/// moved, else 0.
#[command(write, frees)]
pub(crate) fn renamenx(store: &mut Store, key: Key, newkey: Key) -> Result<i64> {
    let mut keyspace = Keyspace::open(store);
    let mut from = keyspace.find(&key);
    let mut to = keyspace.find(&newkey);
    if from.record.is_some() && to.record.is_some() {
        return Ok(0);
    }
    give_over(&mut keyspace, &mut from, &mut to)?;
    Ok(1)
}

/// Moves a record. If both keys are the same, nothing changes.
fn give_over(keyspace: &mut Keyspace, from: &mut Slot, to: &mut Slot) -> Result<()> {
    let Some(record) = from.record.clone() else { return Err(Error::constant("ERR no such key")) };
    if from.key() == to.key() {
        return Ok(());
    }
    keyspace.remove(from, "rename_from");
    keyspace.write(to, record.value(), record.expires_ms(), "rename_to")
}

pub(crate) struct CopyOptions {
    replace: bool,
}

impl FromArgs for CopyOptions {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<CopyOptions> {
        let mut replace = false;
        while let Some(word) = args.keyword() {
            match word.as_slice() {
                b"REPLACE" => replace = true,
                b"DB" => check_database(&args.option::<Value>()?)?,
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(CopyOptions { replace })
    }
}

/// Checks the number of a database. There is only number 0.
fn check_database(number: &[u8]) -> Result<()> {
    let number = parse_i64(number).ok_or(Error::NOT_AN_INTEGER)?;
    let number = i32::try_from(number).map_err(|_| {
        Error::new(format!("ERR value is out of range, value must between {} and {}", i32::MIN, i32::MAX))
    })?;
    if number == 0 { Ok(()) } else { Err(Error::constant("ERR DB index is out of range")) }
}
