//! The keys of modules' types in exports, imports and payloads.
//!
//! A key travels as Redis saves it if the engine has a module that can write all of it so. Otherwise
//! it travels as it is stored, which needs no module. The payload of DUMP is then a value of the
//! type [`STORED`], with these fields: name, encoding, hash, value, and each part's name and bytes.

use std::borrow::Cow;

use outboard_sdk::{Args, Command, Error, Key, ReadAccess, Result, Value, View, command, commands};
use redis_rdb::module::{Field, TypeId};

use super::{BAD_DATA, Budget, Piece, number};
use crate::key_types::reshaping::{readable_form, reshaped, reshaped_whole};
use crate::key_types::{self, Candidate, Parts, Raw};
use crate::keyspace::custom::{self, Custom, Form, Write};
use crate::keyspace::{self, Database, Kind, Record, Slot};

pub(super) const COMMANDS: &[Command] = commands![types, equals];

/// The type of a payload that holds a key as it is stored.
const STORED: TypeId = TypeId::new(b"Outboard_", 1).expect("it has nine characters");

/// RDB.TYPES -- the types of Redis' modules whose keys RESTORE and `outboard import` accept.
#[command(read, name = "RDB.TYPES")]
fn types(_: &View) -> Result<Vec<Vec<u8>>> {
    Ok(key_types::rdb_types().map(Vec::from).collect())
}

/// RDB.EQUALS key payload -- 1 if a key has the value that DUMP has returned for a type of a
/// module, and else 0. Live migration compares such keys with it.
#[command(read, name = "RDB.EQUALS")]
fn equals(store: &View, key: Key, payload: Value) -> Result<u64> {
    let theirs = super::restore::module_value(&payload)?;
    let Some(record) = keyspace::live(store, &key).filter(|record| record.kind == Kind::Custom) else { return Ok(0) };
    let (ours, parts) = (Custom::of(&record), Parts::new(*store, record.owner).range(b"", None));
    let is_same = if ours.form == theirs.form() {
        *ours.value(*store) == *theirs.value
    } else {
        let current = |form: Form<'_>, value| {
            let key_type = key_types::declared(form.name)?;
            let (form, value) = reshaped(*store, key_type, form, value).ok()?;
            Some((key_type.form(), key_type.converted(form, value)?))
        };
        let theirs = current(theirs.form(), theirs.value.clone());
        theirs.is_some() && theirs == current(ours.form, ours.value(*store).into_owned().into())
    };
    Ok(u64::from(is_same && parts.eq(theirs.parts)))
}

/// The form in which a key travels. It is one that the same engine reads in any cluster.
fn outgoing_form<'a>(view: View<'_>, custom: &Custom<'a>) -> Form<'a> {
    let own = key_types::declared(custom.form.name).and_then(|key_type| readable_form(view, key_type, custom.form));
    own.unwrap_or(custom.form)
}

/// The value of a key in its [`outgoing_form`].
fn outgoing_value<'a>(view: View<'_>, custom: &Custom<'a>) -> Cow<'a, [u8]> {
    let stored = custom.value(view);
    let Some(key_type) = key_types::declared(custom.form.name).filter(|it| !it.reads(custom.form)) else {
        return stored;
    };
    // A value that is not valid stays so, and an import refuses it.
    reshaped(view, key_type, custom.form, stored.to_vec().into()).map_or(stored, |(_, value)| value.into_vec().into())
}

/// Returns a key's value as Redis saves it, if the engine can write that.
fn as_in_redis(view: View<'_>, record: &Record) -> Option<(TypeId, Vec<u8>)> {
    let custom = Custom::of(record);
    let key_type = key_types::declared(custom.form.name).filter(|key_type| key_type.rdb_id().is_some())?;
    if Parts::new(view, record.owner).range(b"", None).next().is_some() {
        return None;
    }
    let saved = key_type.save_rdb(outgoing_form(view, &custom), outgoing_value(view, &custom).into_owned().into());
    // No import could take a longer word.
    saved.filter(|(_, fields)| fields.len() <= keyspace::VALUE_BYTES_MAX)
}

/// Writes the piece with a key's value, or that with its parts from a name on. Returns the name
/// with which the next piece begins.
pub(super) fn fill(piece: &mut Piece, view: View<'_>, record: &Record, from: Option<&[u8]>) -> Option<Vec<u8>> {
    let custom = Custom::of(record);
    piece.length = custom.value_bytes + custom.part_bytes;
    if from.is_none()
        && let Some((id, fields)) = as_in_redis(view, record)
    {
        piece.kind = "rdb_value";
        piece.text(&id.name()).text(&id.version()).word(&fields);
        return None;
    }
    piece.kind = if from.is_none() { "module_value" } else { "module_parts" };
    let Form { name, encoding, hash } = outgoing_form(view, &custom);
    piece.text(&name).text(&encoding).text(&hash);
    if from.is_none() {
        piece.word(&outgoing_value(view, &custom));
    }
    for (name, bytes) in Parts::new(view, record.owner).range(from.unwrap_or_default(), None) {
        if from.is_none() || !piece.admits() {
            return Some(name);
        }
        piece.word(&name).word(&bytes);
    }
    None
}

/// Returns the type and the fields of a key's payload.
pub(super) fn dump(view: View<'_>, record: &Record) -> Result<(TypeId, Vec<u8>)> {
    const TOO_LARGE: Error =
        Error::constant("ERR the value is too large for RESTORE, which takes up to 256 MiB; use outboard export");
    if let Some(saved) = as_in_redis(view, record) {
        return Ok(saved);
    }
    let (custom, mut fields) = (Custom::of(record), Vec::new());
    let Form { name, encoding, hash } = outgoing_form(view, &custom);
    let head = [Field::String(name.as_bytes()), Field::Integer(encoding.into()), Field::Integer(hash.into())];
    head.into_iter().chain([Field::String(&outgoing_value(view, &custom))]).for_each(|field| field.append(&mut fields));
    let mut parts = Parts::new(view, record.owner).range(b"", None);
    while fields.len() <= keyspace::VALUE_BYTES_MAX {
        let Some((name, bytes)) = parts.next() else { return Ok((STORED, fields)) };
        [name, bytes].iter().for_each(|word| Field::String(word).append(&mut fields));
    }
    Err(TOO_LARGE)
}

/// A value from outside that the engine can store.
pub(super) struct Incoming {
    name: String,
    encoding: u32,
    hash: u32,
    value: Raw,
    parts: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Incoming {
    fn new(form: Form<'_>, value: Raw) -> Incoming {
        let Form { name, encoding, hash } = form;
        Incoming { name: name.to_owned(), encoding, hash, value, parts: Vec::new() }
    }

    /// Takes a value as it was stored. Its module checks it, if the engine has that and reads it as it is.
    fn stored(form: Form<'_>, value: Vec<u8>) -> Result<Incoming> {
        let value = Raw::from(value);
        if let Some(key_type) = key_types::declared(form.name).filter(|key_type| key_type.reads(form)) {
            key_type.check(form, value.clone())?;
        }
        Ok(Incoming::new(form, value))
    }

    /// Takes a value as Redis saves it.
    fn saved(id: TypeId, fields: &[u8]) -> Result<Incoming> {
        let name = id.name();
        let loaded = key_types::declared(&name).and_then(|it| Some((it.form(), it.load_rdb(id.version(), fields)?)));
        let (form, value) = loaded
            .ok_or_else(|| format!("ERR Bad data format: this engine has no module that reads the type {name}"))?;
        value.and_then(|value| keyspace::check_value(&value).map(|()| Incoming::new(form, value)))
    }

    /// Takes the value in a payload.
    pub(super) fn of_payload(id: TypeId, fields: &[u8], budget: &mut Budget) -> Result<Incoming> {
        if id != STORED {
            return Incoming::saved(id, fields);
        }
        let mut rest = fields;
        let head = [(); 4].map(|()| Field::take(&mut rest));
        let [Some(Field::String(name)), Some(Field::Integer(encoding)), Some(Field::Integer(hash)), value] = head
        else {
            return Err(BAD_DATA);
        };
        let Some(Field::String(value)) = value else { return Err(BAD_DATA) };
        let mut incoming = Incoming::stored(form(name, encoding, hash)?, value.to_vec())?;
        while !rest.is_empty() {
            let [Some(Field::String(name)), Some(Field::String(bytes))] = [(); 2].map(|()| Field::take(&mut rest))
            else {
                return Err(BAD_DATA);
            };
            if incoming.parts.last().is_some_and(|(last, _)| **last >= *name) {
                return Err(BAD_DATA);
            }
            custom::check_part(name, bytes)?;
            incoming.parts.push((budget.take(Ok(name.to_vec()))?, budget.take(Ok(bytes.to_vec()))?));
        }
        Ok(incoming)
    }

    fn form(&self) -> Form<'_> {
        Form { name: &self.name, encoding: self.encoding, hash: self.hash }
    }

    /// Replaces whatever a slot holds.
    pub(super) fn store(mut self, database: &mut Database<'_, '_>, slot: &mut Slot<'_>) -> Result<()> {
        let parts: Vec<_> = self.parts.drain(..).map(|(name, bytes)| (name, Some(bytes))).collect();
        let mut value = std::mem::take(&mut self.value);
        let mut form = self.form();
        if let Some(key_type) = key_types::declared(form.name) {
            if !key_type.reads(form) {
                (form, value) = reshaped_whole(database.view(), key_type, form, value)?;
                key_type.check(form, value.clone())?;
            }
            let candidate =
                Candidate { key_type, name: &self.name, key: slot.key, value: &value, has_parts: !parts.is_empty() };
            if form.encoding == key_type.form().encoding
                && let Some((other, converted)) = candidate.for_other_engine(database.store)?
            {
                form = Form { name: &self.name, ..other };
                value = converted.into();
            }
        }
        custom::write(database, slot, Write { form, value: Some(&value), expires_ms: None, keeps_parts: false, parts })
    }
}

fn form(name: &[u8], encoding: u64, hash: u64) -> Result<Form<'_>> {
    let parse = || {
        Some(Form {
            name: str::from_utf8(name).ok()?,
            encoding: encoding.try_into().ok()?,
            hash: hash.try_into().ok()?,
        })
    };
    parse().filter(Form::is_valid).ok_or(BAD_DATA)
}

/// Imports a piece of the kind `rdb_value`.
pub(super) fn import_saved(database: &mut Database<'_, '_>, key: &[u8], mut words: Args) -> Result<()> {
    let (name, version, fields) = (words.take()?, number(&mut words)?, words.take()?);
    let id = TypeId::new(&name, version).filter(|_| words.is_empty()).ok_or(BAD_DATA)?;
    let (incoming, mut slot) = (Incoming::saved(id, &fields)?, database.find(key)?);
    drop(fields);
    incoming.store(database, &mut slot)
}

/// Imports a piece of the kind `module_value`.
pub(super) fn import_value(database: &mut Database<'_, '_>, key: &[u8], mut words: Args) -> Result<()> {
    let name = words.take()?;
    let (form, value) = (form(&name, number(&mut words)?, number(&mut words)?)?, words.take()?);
    if !words.is_empty() {
        return Err(Error::SYNTAX);
    }
    let (incoming, mut slot) = (Incoming::stored(form, value)?, database.find(key)?);
    incoming.store(database, &mut slot)
}

/// Imports a piece of the kind `module_parts`. Its key may have expired since its value came.
pub(super) fn import_parts(database: &mut Database<'_, '_>, key: &[u8], mut words: Args) -> Result<()> {
    let (name, mut parts) = (words.take()?, Vec::new());
    let form = form(&name, number(&mut words)?, number(&mut words)?)?;
    while !words.is_empty() {
        parts.push((words.take()?, Some(words.take()?)));
    }
    let mut slot = database.find(key)?;
    let Some(record) = slot.record() else { return Ok(()) };
    // The engine may have given the value another shape, or the encoding of the engine before it.
    let is_current = key_types::declared(form.name).is_some_and(|it| it.form().encoding == form.encoding);
    let stored = Form::of(record).filter(|it| it.name == form.name && (it.encoding == form.encoding || is_current));
    let stored =
        stored.filter(|it| *it == form || key_types::declared(form.name).is_some()).ok_or(Error::WRONG_TYPE)?;
    let (form, expires_ms) = (Form { encoding: stored.encoding, hash: stored.hash, ..form }, record.expires_ms);
    custom::write(database, &mut slot, Write { form, value: None, expires_ms, keeps_parts: true, parts })
}
