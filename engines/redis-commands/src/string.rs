//! Strings.

use outboard_sdk::{Command, Key, Result, Store, Value, View, command, commands};

use crate::keyspace::{self, Database, Kind, Record};

pub(crate) const COMMANDS: &[Command] = commands![get, set];

/// GET key -- the value, or nil.
#[command(read)]
fn get(store: &View, key: Key) -> Result<Option<Vec<u8>>> {
    let Some(record) = keyspace::live(store, &key) else { return Ok(None) };
    record.expect(Kind::String)?;
    Ok(Some(record.body().to_vec()))
}

/// SET key value -- sets the value.
#[command(write)]
fn set(store: &mut Store, key: Key, value: Value) -> Result<()> {
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    database.put(&mut slot, Record::string(&value, None));
    database.notify("set", &key);
    Ok(())
}

/// Returns the value of a key if it is a string.
pub(crate) fn value_of(view: View<'_>, key: &[u8]) -> Option<Vec<u8>> {
    keyspace::live(&view, key).filter(|record| record.kind == Kind::String).map(|record| record.body().to_vec())
}
