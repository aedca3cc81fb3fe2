//! Writes the keys of modules' types for exports and for DUMP.

use std::borrow::Cow;

use outboard_sdk::{Error, Result, View};
use redis_rdb::module::{Checker, TypeId};
use redis_rdb::{crc64, payload};

use super::{STORED, is_loading, with_steps};
use crate::key_types::rdb::{Saver, Writer};
use crate::key_types::reshaping::{readable_form, reshaped};
use crate::key_types::{self, Parts};
use crate::keyspace::custom::{Custom, Form};
use crate::keyspace::{self, Record};
use crate::transfer::{PIECE_BYTES, Piece};

const TOO_LARGE: Error =
    Error::constant("ERR the value is too large for RESTORE, which takes up to 256 MiB; use outboard export");

/// What the pieces of a type with steps are for.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(in crate::transfer) enum Wanted {
    /// Another Outboard.
    Stored,
    /// An RDB file.
    Snapshot,
    /// The comparison with a payload.
    Dump,
}

/// Where the next piece of a key begins.
#[derive(Clone, Default)]
pub(in crate::transfer) struct Position {
    /// While a key is saved in steps, the checksum of its stored value.
    pub(in crate::transfer) checksum: Option<u64>,
    /// The state of the saving, or else the name of the next part.
    pub(in crate::transfer) bytes: Vec<u8>,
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

/// Returns a key's value as Redis saves it, if the engine can write that at once.
fn as_in_redis(view: View<'_>, record: &Record) -> Option<(TypeId, Vec<u8>)> {
    let custom = Custom::of(record);
    let key_type = key_types::declared(custom.form.name).filter(|key_type| key_type.rdb_id().is_some())?;
    if key_type.has_rdb_steps() || Parts::new(view, record.owner).range(b"", None).next().is_some() {
        return None;
    }
    let saved = key_type.save_rdb(outgoing_form(view, &custom), outgoing_value(view, &custom).into_owned().into());
    // No import could take a longer word.
    saved.filter(|(_, fields)| fields.len() <= keyspace::VALUE_BYTES_MAX)
}

/// Begins or continues to save a key, if its type has steps.
pub(super) fn saver(view: View<'_>, record: &Record, state: Option<&[u8]>) -> Option<(TypeId, Box<dyn Saver>)> {
    let custom = Custom::of(record);
    let key_type = with_steps(custom.form.name)?;
    let value = outgoing_value(view, &custom).into_owned().into();
    key_type.rdb_id().zip(key_type.rdb_saver(outgoing_form(view, &custom), value, state))
}

/// Writes the first piece of a key, or the piece at a position. Returns the position of the next.
pub(in crate::transfer) fn fill(
    piece: &mut Piece,
    view: View<'_>,
    (key, record): (&[u8], &Record),
    wanted: Wanted,
    from: Option<&Position>,
) -> Result<Option<Position>> {
    let custom = Custom::of(record);
    piece.length = custom.value_bytes + custom.part_bytes;
    let fields = if wanted == Wanted::Snapshot { Writer::of_snapshot } else { Writer::of_dump };
    match from {
        Some(Position { checksum: Some(checksum), bytes }) => {
            const CHANGED: Error = Error::constant("ERR invalid cursor: the key has changed");
            let saver = saver(view, record, Some(bytes)).filter(|_| *checksum == crc64(0, &custom.value(view)));
            let (id, saver) = saver.ok_or(CHANGED)?;
            return fill_saved(piece, view, record, (id, saver), fields(key));
        }
        Some(Position { checksum: None, bytes }) => return Ok(fill_stored(piece, view, record, Some(bytes))),
        None => {}
    }
    if let Some((id, fields)) = as_in_redis(view, record) {
        write_saved(piece, id, &fields);
        return Ok(None);
    }
    // A key that its module cannot save travels as it is stored.
    if wanted != Wanted::Stored
        && let Some(saver) = saver(view, record, None)
        && let Ok(next) = fill_saved(piece, view, record, saver, fields(key))
    {
        return Ok(next);
    }
    Ok(fill_stored(piece, view, record, None))
}

fn write_saved(piece: &mut Piece, id: TypeId, fields: &[u8]) {
    piece.kind = "rdb_value";
    piece.text(&id.name()).text(&id.version()).word(fields);
}

/// Writes a piece with the next fields. After an error, the piece is as it was.
fn fill_saved(
    piece: &mut Piece,
    view: View<'_>,
    record: &Record,
    (id, mut saver): (TypeId, Box<dyn Saver>),
    mut fields: Writer,
) -> Result<Option<Position>> {
    let has_more = saver.fill(Parts::new(view, record.owner), &mut fields, PIECE_BYTES)?;
    write_saved(piece, saver.id(id, &fields), &fields.take());
    Ok(has_more.then(|| Position { checksum: Some(crc64(0, &Custom::of(record).value(view))), bytes: saver.state() }))
}

/// Writes the piece with a key's value, or that with its parts from a name on.
fn fill_stored(piece: &mut Piece, view: View<'_>, record: &Record, from: Option<&[u8]>) -> Option<Position> {
    let custom = Custom::of(record);
    piece.kind = if from.is_none() { "module_value" } else { "module_parts" };
    let Form { name, encoding, hash } = outgoing_form(view, &custom);
    piece.text(&name).text(&encoding).text(&hash);
    if from.is_none() {
        piece.word(&outgoing_value(view, &custom));
    }
    for (name, bytes) in Parts::new(view, record.owner).range(from.unwrap_or_default(), None) {
        if from.is_none() || !piece.admits() {
            return Some(Position { checksum: None, bytes: name });
        }
        piece.word(&name).word(&bytes);
    }
    None
}

/// Returns the payload of a key.
pub(in crate::transfer) fn dump(view: View<'_>, key: &[u8], record: &Record) -> Result<Vec<u8>> {
    if is_loading(record) {
        return Err("ERR an import has not finished this key; wait for the import, or delete the key".into());
    }
    let saved = match saver(view, record, None) {
        Some((id, saver)) => {
            let id = saver.id(id, &Writer::of_dump(key));
            dump_saved(saver, Parts::new(view, record.owner), key)?.map(|fields| (id, fields))
        }
        None => as_in_redis(view, record),
    };
    let (id, fields) = saved.map_or_else(|| dump_stored(view, record).map(|fields| (STORED, fields)), Ok)?;
    Ok(payload::around_fields(id, fields))
}

/// Returns all fields of a key, unless its module cannot save it.
fn dump_saved(mut saver: Box<dyn Saver>, parts: Parts<'_>, key: &[u8]) -> Result<Option<Vec<u8>>> {
    let mut fields = Writer::of_dump(key);
    loop {
        let Ok(has_more) = saver.step(parts, &mut fields) else { return Ok(None) };
        // A long string counts as soon as it is begun.
        let least_bytes = checked_length(fields.least_bytes())?;
        if !has_more {
            break;
        }
        // Leave room for the next step, and for the frame of the payload.
        fields.reserve(least_bytes + PIECE_BYTES);
    }
    let fields = fields.take();
    let mut checker = Checker::default();
    checker.add(&fields);
    if checker.is_whole() { Ok(Some(fields)) } else { Err("ERR the module has not saved whole fields".into()) }
}

fn dump_stored(view: View<'_>, record: &Record) -> Result<Vec<u8>> {
    let custom = Custom::of(record);
    let mut fields = Writer::default();
    fields.reserve(checked_length(custom.value_bytes + custom.part_bytes)?);
    let Form { name, encoding, hash } = outgoing_form(view, &custom);
    fields.string(name.as_bytes());
    fields.unsigned(encoding.into());
    fields.unsigned(hash.into());
    let value = outgoing_value(view, &custom);
    let parts = Parts::new(view, record.owner).range(b"", None).flat_map(<[_; 2]>::from).map(Cow::Owned);
    for word in std::iter::once(value).chain(parts) {
        fields.reserve(checked_length((fields.len() + word.len()) as u64)? + 2 * payload::MODULE_FRAME_BYTES_MAX);
        fields.string(&word);
    }
    Ok(fields.take())
}

/// Fails if no RESTORE could take fields of this length.
fn checked_length(bytes: u64) -> Result<usize> {
    usize::try_from(bytes).ok().filter(|bytes| *bytes <= keyspace::VALUE_BYTES_MAX).ok_or(TOO_LARGE)
}
