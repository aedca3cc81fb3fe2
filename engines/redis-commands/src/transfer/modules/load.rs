//! RDB.LOAD, which builds a key of any size from the pieces of its form in Redis.
//!
//! Until the last piece, the key has the type [`LOADING`], so that the commands of its module never
//! see half a key. It has the parts so far. Its value is the number of the next piece, the
//! [`Identity`] of the load, and the state of the loading. So a restart or a failover loses nothing.

use outboard_lua::codec::{Reader, put_bytes, put_number};
use outboard_sdk::{Command, Error, Key, ReadAccess, Result, Store, Value, command, commands};
use redis_rdb::module::TypeId;

use super::{Incoming, with_steps};
use crate::key_types::rdb::Loading;
use crate::keyspace::custom::{Custom, Form};
use crate::keyspace::{self, Database, Record};
use crate::transfer::BAD_DATA;

pub(super) const COMMANDS: &[Command] = commands![load];

/// The form of a key that is being loaded.
pub(super) const LOADING: Form<'static> = Form { name: "rdb-loading", encoding: 1, hash: 0 };

/// Maximum length of the input that waits for the rest of a step, in bytes.
const UNREAD_BYTES_MAX: usize = 16 << 20;

/// What all pieces of a key must agree on.
#[derive(Eq, PartialEq)]
struct Identity<'a> {
    name: &'a [u8],
    version: u64,
    /// The encoding of the type in the engine, which says what the parts mean.
    encoding: u64,
}

/// Whether a key waits for further pieces.
pub(in crate::transfer) fn is_loading(record: &Record) -> bool {
    Form::of(record) == Some(LOADING)
}

/// RDB.LOAD key type version number MORE|LAST bytes -- adds a piece of the fields that a module of
/// Redis has saved. Piece 0 replaces the key. `outboard import` runs it.
#[command(write, name = "RDB.LOAD")]
fn load(store: &mut Store, key: Key, name: Value, version: u64, number: u64, end: Value, bytes: Value) -> Result<()> {
    let is_last = match &end.to_ascii_uppercase()[..] {
        b"MORE" => false,
        b"LAST" => true,
        _ => return Err(Error::SYNTAX),
    };
    let id = TypeId::new(&name, version).ok_or(BAD_DATA)?;
    let lacking = || format!("ERR this engine has no module that loads the type {} in pieces", id.name());
    let key_type = with_steps(&id.name()).ok_or_else(lacking)?;
    let identity = Identity { name: &name, version, encoding: key_type.form().encoding.into() };

    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    let loading = match slot.record() {
        _ if number == 0 => key_type.rdb_loading(id.version(), None),
        Some(record) if is_loading(record) => {
            let value = Custom::of(record).value(database.view());
            state_for(&value, number, &identity)?.and_then(|state| key_type.rdb_loading(id.version(), Some(state)))
        }
        Some(_) => return Err("ERR the key is not being loaded; begin with piece 0".into()),
        // The key has expired or was deleted, and stays so.
        None => return Ok(()),
    };
    let mut loading = loading.ok_or("ERR another engine or another value has begun this key; import it again")?;

    let loaded = loading.add(bytes.0, is_last)?;
    let mut incoming = match loaded.value {
        Some(value) => Incoming::new(key_type.form(), value),
        None if loading.unread_bytes() > UNREAD_BYTES_MAX => {
            return Err("ERR Bad data format: the module needs more than 16 MiB of the value at once".into());
        }
        None => Incoming::new(LOADING, encode(number + 1, &identity, &loading).into()),
    };
    keyspace::check_value(&incoming.value)?;
    incoming.parts.extend(loaded.parts);
    incoming.write(&mut database, &mut slot, number > 0)?;
    database.notify("restore", &key);
    if is_last {
        database.store.wake(&key, u64::MAX);
    }
    Ok(())
}

fn encode(next: u64, identity: &Identity<'_>, loading: &Loading) -> Vec<u8> {
    let mut value = Vec::new();
    put_number(&mut value, next);
    put_bytes(&mut value, identity.name);
    put_number(&mut value, identity.version);
    put_number(&mut value, identity.encoding);
    loading.write_state(&mut value);
    value
}

/// Returns the state in the value of a key, unless it belongs to another load. Fails if the key
/// waits for a piece with another number.
fn state_for<'a>(value: &'a [u8], number: u64, identity: &Identity<'_>) -> Result<Option<&'a [u8]>> {
    let mut reader = Reader(value);
    let next = reader.number();
    if next != number {
        return Err(format!("ERR the key waits for piece {next}, not for piece {number}").into());
    }
    let stored = Identity { name: reader.bytes(), version: reader.number(), encoding: reader.number() };
    Ok((stored == *identity).then_some(reader.0))
}
