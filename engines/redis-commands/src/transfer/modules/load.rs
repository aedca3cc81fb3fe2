//! Builds a value of any size from the pieces of its form in Redis.
//!
//! Until the last piece, the value is a draft of the type [`LOADING`]. It has the parts so far. Its
//! value is the number of the next piece, the [`Identity`] of the load, and the state of the loading.
//! So a restart or a failover loses nothing.
//!
//! The engines of release 0.6.0 have kept that record under the key itself.

use outboard_lua::codec::{Reader, put_bytes, put_number};
use outboard_sdk::{Args, Command, Error, Key, ReadAccess, Result, Store, Value, command, commands};
use redis_rdb::module::TypeId;

use super::{Incoming, with_steps};
use crate::key_types::rdb::Loading;
use crate::keyspace::custom::{Custom, Form};
use crate::keyspace::drafts::{self, Draft};
use crate::keyspace::{self, Database, Record};
use crate::transfer::replace::{continued, replace};
use crate::transfer::{Added, BAD_DATA, number};

pub(super) const COMMANDS: &[Command] = commands![load];

/// The form of a value that is being loaded.
pub(super) const LOADING: Form<'static> = Form { name: "rdb-loading", encoding: 1, hash: 0 };

/// The id of the drafts of RDB.LOAD.
const DRAFT_ID: u64 = 0;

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

/// The next bytes of the fields that a module of Redis has saved.
struct Piece {
    name: Vec<u8>,
    version: u64,
    is_last: bool,
    bytes: Vec<u8>,
}

/// Whether a value waits for further pieces.
pub(in crate::transfer) fn is_loading(record: &Record) -> bool {
    Form::of(record) == Some(LOADING)
}

/// RDB.LOAD key type version number MORE|LAST bytes -- adds a piece of the fields that a module of
/// Redis has saved. The last piece replaces the key.
#[command(write, name = "RDB.LOAD")]
fn load(store: &mut Store, key: Key, name: Value, version: u64, number: u64, end: Value, bytes: Value) -> Result<()> {
    let piece = Piece { name: name.0, version, is_last: is_last(&end)?, bytes: bytes.0 };
    let mut database = Database::open(store);
    let mut slot = database.find(&key)?;
    let old = drafts::find(database.view(), &key);

    let stored = slot.record().filter(|record| number > 0 && old.is_none() && is_loading(record));
    let continues_key = stored.is_some();
    let begun = if number == 0 || continues_key { stored } else { continued(old.as_ref(), DRAFT_ID, number)? };
    let record = piece.add_to(&mut database, &key, begun)?;
    if continues_key {
        // The draft has its parts now.
        database.take(&mut slot);
        database.notify("del", &key);
    }

    let draft = Draft { id: DRAFT_ID, pieces: number + 1, record: Some(record) };
    drafts::put(database.store, &key, old.as_ref(), &draft);
    if !draft.record.as_ref().is_some_and(is_loading) {
        drafts::take(database.store, &key);
        replace(&mut database, slot, draft.record);
    }
    Ok(())
}

/// Imports a piece of the kind `rdb_piece`.
pub(in crate::transfer) fn import_piece(
    database: &mut Database<'_, '_>,
    key: &[u8],
    old: Option<&Record>,
    mut words: Args,
) -> Added {
    let (name, version) = (words.take()?, number(&mut words)?);
    let piece = Piece { name, version, is_last: is_last(&words.take()?)?, bytes: words.take()? };
    words.finish()?;
    piece.add_to(database, key, old).map(Some)
}

fn is_last(word: &[u8]) -> Result<bool> {
    match &word.to_ascii_uppercase()[..] {
        b"MORE" => Ok(false),
        b"LAST" => Ok(true),
        _ => Err(Error::SYNTAX),
    }
}

impl Piece {
    /// Returns the record of a value after this piece, which is its first unless it has `begun`.
    fn add_to(self, database: &mut Database<'_, '_>, key: &[u8], begun: Option<&Record>) -> Result<Record> {
        let id = TypeId::new(&self.name, self.version).ok_or(BAD_DATA)?;
        let lacking = || format!("ERR this engine has no module that loads the type {} in pieces", id.name());
        let key_type = with_steps(&id.name()).ok_or_else(lacking)?;
        let identity = Identity { name: &self.name, version: self.version, encoding: key_type.form().encoding.into() };

        let (number, loading) = match begun {
            None => (0, key_type.rdb_loading(id.version(), None)),
            Some(record) if is_loading(record) => {
                let value = Custom::of(record).value(database.view());
                let (number, state) = decode(&value, &identity);
                (number, state.and_then(|state| key_type.rdb_loading(id.version(), Some(state))))
            }
            Some(_) => return Err("ERR the key is not being loaded; begin with piece 0".into()),
        };
        let mut loading = loading.ok_or("ERR another engine or another value has begun this key; import it again")?;

        let loaded = loading.add(self.bytes, self.is_last)?;
        let mut incoming = match loaded.value {
            Some(value) => Incoming::new(key_type.form(), value),
            None if loading.unread_bytes() > UNREAD_BYTES_MAX => {
                return Err("ERR Bad data format: the module needs more than 16 MiB of the value at once".into());
            }
            None => Incoming::new(LOADING, encode(number + 1, &identity, &loading).into()),
        };
        keyspace::check_value(&incoming.value)?;
        incoming.parts.extend(loaded.parts);
        incoming.into_record(database, key, begun)
    }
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

/// Returns the number of the next piece, and the state unless it belongs to another load.
fn decode<'a>(value: &'a [u8], identity: &Identity<'_>) -> (u64, Option<&'a [u8]>) {
    let mut reader = Reader(value);
    let next = reader.number();
    let stored = Identity { name: reader.bytes(), version: reader.number(), encoding: reader.number() };
    (next, (stored == *identity).then_some(reader.0))
}
