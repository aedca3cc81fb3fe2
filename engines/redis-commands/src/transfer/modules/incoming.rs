//! Checks and stores the keys of modules' types that imports and RESTORE bring.

use std::collections::BTreeMap;

use outboard_sdk::{Args, Error, ReadAccess, Result};
use redis_rdb::module::{Field, TypeId};

use super::STORED;
use super::load::LOADING;
use crate::key_types::rdb::Loading;
use crate::key_types::reshaping::reshaped_whole;
use crate::key_types::{self, AnyKeyType, Candidate, Raw};
use crate::keyspace::custom::{self, Custom, Form, PartChange, Write};
use crate::keyspace::{self, Database, Record, Slot};
use crate::transfer::restore::TOO_LARGE;
use crate::transfer::{Added, BAD_DATA, Budget, number};

/// The names and bytes of parts.
pub(super) type PartMap = BTreeMap<Vec<u8>, Vec<u8>>;

/// A value of which a payload has delivered the first pieces.
#[derive(Default)]
pub(in crate::transfer) struct Arriving {
    /// The fields of a key as it is stored.
    stored: Vec<u8>,
    /// A key as Redis saves it, and its parts so far.
    saved: Option<(Form<'static>, Loading)>,
    parts: PartMap,
}

impl Arriving {
    /// Takes the next piece. Returns the value after the last one.
    pub(in crate::transfer) fn add(
        &mut self,
        id: TypeId,
        mut fields: Vec<u8>,
        is_last: bool,
        budget: &mut Budget,
    ) -> Result<Option<Incoming>> {
        if id == STORED {
            self.stored.append(&mut fields);
            keyspace::check_value(&self.stored).or(Err(TOO_LARGE))?;
            return is_last.then(|| Incoming::of_stored_fields(&std::mem::take(&mut self.stored), budget)).transpose();
        }
        let (form, mut loading) = self.saved.take().map_or_else(|| begin_loading(id), Ok)?;
        if loading.unread_bytes() + fields.len() > keyspace::VALUE_BYTES_MAX {
            return Err(TOO_LARGE);
        }
        let loaded = loading.add(fields, is_last)?;
        for (name, bytes) in loaded.parts {
            custom::check_part(&name, &bytes)?;
            self.parts.insert(name, bytes);
        }
        let Some(value) = loaded.value else {
            self.saved = Some((form, loading));
            return Ok(None);
        };
        keyspace::check_value(&value)?;
        Ok(Some(Incoming { parts: std::mem::take(&mut self.parts), ..Incoming::new(form, value) }))
    }
}

/// Begins to load a value as Redis saves it. Returns the form that the value will have.
fn begin_loading(id: TypeId) -> Result<(Form<'static>, Loading)> {
    let name = id.name();
    let begin = |key_type: &dyn AnyKeyType| Some((key_type.form(), key_type.rdb_loading(id.version(), None)?));
    let lacking = || format!("ERR Bad data format: this engine has no module that reads the type {name}").into();
    key_types::declared(&name).and_then(begin).ok_or_else(lacking)
}

/// A value from outside that the engine can store.
pub(in crate::transfer) struct Incoming {
    name: String,
    encoding: u32,
    hash: u32,
    pub(super) value: Raw,
    pub(super) parts: PartMap,
}

impl Incoming {
    pub(super) fn new(form: Form<'_>, value: Raw) -> Incoming {
        let Form { name, encoding, hash } = form;
        Incoming { name: name.to_owned(), encoding, hash, value, parts: PartMap::new() }
    }

    /// Takes a value as it was stored. Its module checks it, if the engine has that and reads it as it is.
    fn stored(form: Form<'_>, value: Vec<u8>) -> Result<Incoming> {
        let value = Raw::from(value);
        if let Some(key_type) = key_types::declared(form.name).filter(|key_type| key_type.reads(form)) {
            key_type.check(form, value.clone())?;
        }
        Ok(Incoming::new(form, value))
    }

    /// Takes the fields of a payload of the type [`STORED`].
    fn of_stored_fields(mut rest: &[u8], budget: &mut Budget) -> Result<Incoming> {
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
            if incoming.parts.last_key_value().is_some_and(|(last, _)| **last >= *name) {
                return Err(BAD_DATA);
            }
            custom::check_part(name, bytes)?;
            incoming.parts.insert(budget.take(Ok(name.to_vec()))?, budget.take(Ok(bytes.to_vec()))?);
        }
        Ok(incoming)
    }

    pub(super) fn form(&self) -> Form<'_> {
        Form { name: &self.name, encoding: self.encoding, hash: self.hash }
    }

    /// Replaces whatever a slot holds.
    pub(in crate::transfer) fn store(self, database: &mut Database<'_, '_>, slot: &mut Slot<'_>) -> Result<()> {
        let record = self.into_record(database, slot.key, None)?;
        database.put(slot, record);
        Ok(())
    }

    /// Writes the parts, and returns the record for a key. It keeps the parts and the expiry of a
    /// value that has `begun`.
    pub(super) fn into_record(
        mut self,
        database: &mut Database<'_, '_>,
        key: &[u8],
        begun: Option<&Record>,
    ) -> Result<Record> {
        let has_parts = !self.parts.is_empty() || begun.is_some_and(|record| Custom::of(record).part_bytes > 0);
        let expires_ms = begun.and_then(|record| record.expires_ms);
        let parts =
            std::mem::take(&mut self.parts).into_iter().map(|(name, bytes)| (name, PartChange::to(bytes))).collect();
        let mut value = std::mem::take(&mut self.value);
        let mut form = self.form();
        if let Some(key_type) = key_types::declared(form.name) {
            if !key_type.reads(form) {
                (form, value) = reshaped_whole(database.view(), key_type, form, value)?;
                key_type.check(form, value.clone())?;
            }
            let candidate = Candidate { key_type, name: &self.name, key, value: &value, has_parts };
            if form.encoding == key_type.form().encoding
                && let Some((other, converted)) = candidate.for_other_engine(database.store)?
            {
                form = Form { name: &self.name, ..other };
                value = converted.into();
            }
        }
        custom::written(database, begun, Write { form, value: Some(&value), expires_ms, keeps_parts: true, parts })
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
    // A module trusts the state of its loader, so that never comes from outside.
    parse().filter(|form| form.is_valid() && form.name != LOADING.name).ok_or(BAD_DATA)
}

/// Imports a piece of the kind `rdb_value`, which has a whole key.
pub(in crate::transfer) fn import_saved(database: &mut Database<'_, '_>, key: &[u8], mut words: Args) -> Added {
    let (name, version, fields) = (words.take()?, number(&mut words)?, words.take()?);
    let id = TypeId::new(&name, version).filter(|_| words.is_empty()).ok_or(BAD_DATA)?;
    let incoming = Arriving::default().add(id, fields, true, &mut Budget::default())?.ok_or(BAD_DATA)?;
    incoming.into_record(database, key, None).map(Some)
}

/// Imports a piece of the kind `module_value`.
pub(in crate::transfer) fn import_value(database: &mut Database<'_, '_>, key: &[u8], mut words: Args) -> Added {
    let name = words.take()?;
    let (form, value) = (form(&name, number(&mut words)?, number(&mut words)?)?, words.take()?);
    if !words.is_empty() {
        return Err(Error::SYNTAX);
    }
    Incoming::stored(form, value)?.into_record(database, key, None).map(Some)
}

/// Imports a piece of the kind `module_parts`. Its key may have expired since its value came.
pub(in crate::transfer) fn import_parts(
    database: &mut Database<'_, '_>,
    old: Option<&Record>,
    mut words: Args,
) -> Added {
    let (name, mut parts) = (words.take()?, Vec::new());
    let form = form(&name, number(&mut words)?, number(&mut words)?)?;
    while !words.is_empty() {
        parts.push((words.take()?, PartChange::to(words.take()?)));
    }
    let Some(record) = old else { return Ok(None) };
    // The engine may have given the value another shape, or the encoding of the engine before it.
    let is_current = key_types::declared(form.name).is_some_and(|it| it.form().encoding == form.encoding);
    let stored = Form::of(record).filter(|it| it.name == form.name && (it.encoding == form.encoding || is_current));
    let stored =
        stored.filter(|it| *it == form || key_types::declared(form.name).is_some()).ok_or(Error::WRONG_TYPE)?;
    let (form, expires_ms) = (Form { encoding: stored.encoding, hash: stored.hash, ..form }, record.expires_ms);
    custom::written(database, old, Write { form, value: None, expires_ms, keeps_parts: true, parts }).map(Some)
}

/// Returns the record with which a draft becomes a key. The engine may have changed since the
/// draft's value came, so this checks the value again.
pub(in crate::transfer) fn finished(database: &mut Database<'_, '_>, key: &[u8], draft: &Record) -> Result<Record> {
    let custom = Custom::of(draft);
    if custom.form == LOADING {
        return Err("ERR the last piece of the value is missing".into());
    }
    let value = custom.value(database.view()).into_owned();
    Incoming::stored(custom.form, value)?.into_record(database, key, Some(draft))
}
