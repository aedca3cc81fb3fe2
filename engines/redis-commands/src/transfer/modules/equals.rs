//! RDB.EQUALS, which compares a key of a module's type with a payload.

use outboard_sdk::{Command, Key, Result, Value, View, command, commands};

use super::{Incoming, outgoing, with_steps};
use crate::key_types::rdb::{Saver, Writer};
use crate::key_types::reshaping::reshaped;
use crate::key_types::{self, Parts};
use crate::keyspace::custom::{Custom, Form};
use crate::keyspace::{self, Kind, Record};
use crate::transfer::restore::module_value;

pub(super) const COMMANDS: &[Command] = commands![equals];

/// RDB.EQUALS key payload -- 1 if a key has the value that DUMP has returned for a type of a
/// module, and else 0. Live migration compares such keys with it.
#[command(read, name = "RDB.EQUALS")]
fn equals(store: &View, key: Key, payload: Value) -> Result<u64> {
    let theirs = module_value(&payload)?;
    drop(payload);
    let Some(record) = keyspace::live(store, &key).filter(|record| record.kind == Kind::Custom) else { return Ok(0) };
    let is_same = saves_the_same(*store, &key, &record, &theirs);
    Ok(is_same.unwrap_or_else(|| stores_the_same(*store, &record, &theirs)).into())
}

fn stores_the_same(view: View<'_>, record: &Record, theirs: &Incoming) -> bool {
    let ours = Custom::of(record);
    let is_same = if ours.form == theirs.form() {
        *ours.value(view) == *theirs.value
    } else {
        let current = |form: Form<'_>, value| {
            let key_type = key_types::declared(form.name)?;
            let (form, value) = reshaped(view, key_type, form, value).ok()?;
            Some((key_type.form(), key_type.converted(form, value)?))
        };
        let theirs = current(theirs.form(), theirs.value.clone());
        theirs.is_some() && theirs == current(ours.form, ours.value(view).into_owned().into())
    };
    is_same && Parts::new(view, record.owner).range(b"", None).eq(Parts::loaded(&theirs.parts).range(b"", None))
}

/// Compares the fields of two values, however their parts divide them. Returns `None` unless one
/// type saves both in steps.
fn saves_the_same(view: View<'_>, key: &[u8], record: &Record, theirs: &Incoming) -> Option<bool> {
    let key_type = with_steps(theirs.form().name)?;
    let saver = outgoing::saver(view, record, None).filter(|(id, _)| Some(*id) == key_type.rdb_id())?.1;
    let mut ours = Side::new(saver, Parts::new(view, record.owner), key);
    let (form, value) = reshaped(view, key_type, theirs.form(), theirs.value.clone()).ok()?;
    let mut theirs = Side::new(key_type.rdb_saver(form, value, None)?, Parts::loaded(&theirs.parts), key);
    loop {
        let (one, other) = (ours.uncompared().ok()?, theirs.uncompared().ok()?);
        let count = one.len().min(other.len());
        if count == 0 || one[..count] != other[..count] {
            return Some(one.is_empty() && other.is_empty());
        }
        ours.compared += count;
        theirs.compared += count;
    }
}

/// A value whose fields are being compared.
struct Side<'a> {
    /// `None` after its last step.
    saver: Option<Box<dyn Saver>>,
    parts: Parts<'a>,
    writer: Writer,
    /// The fields of the last step, and how many of their bytes were compared.
    fields: Vec<u8>,
    compared: usize,
}

impl<'a> Side<'a> {
    fn new(saver: Box<dyn Saver>, parts: Parts<'a>, key: &[u8]) -> Side<'a> {
        Side { saver: Some(saver), parts, writer: Writer::of_dump(key), fields: Vec::new(), compared: 0 }
    }

    /// Returns the next bytes of the fields. They are empty only at the end.
    fn uncompared(&mut self) -> Result<&[u8]> {
        if self.compared == self.fields.len()
            && let Some(saver) = &mut self.saver
        {
            if !saver.fill(self.parts, &mut self.writer, 1)? {
                self.saver = None;
            }
            self.fields = self.writer.take();
            self.compared = 0;
        }
        Ok(&self.fields[self.compared..])
    }
}
