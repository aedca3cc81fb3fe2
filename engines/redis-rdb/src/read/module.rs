//! Reads the values of modules, and skips their other data.

use std::io;

use super::input::{Fixed, Input, skip};
use super::{Item, TooLong, WORD_BYTES_MAX};
use crate::damaged;
use crate::module::{self, Field, TypeId};

/// Reads the value of a key.
pub(super) fn read_value(input: &mut Input) -> io::Result<Item> {
    let (id, mut fields) = (TypeId(input.length()?), Ok(Vec::new()));
    read_fields(input, &mut |field| match (&mut fields, field) {
        (Ok(bytes), Ok(field)) if bytes.len() <= WORD_BYTES_MAX => field.append(bytes),
        _ => fields = Err(TooLong),
    })?;
    Ok(Item::Module(id, fields.and_then(|bytes| if bytes.len() <= WORD_BYTES_MAX { Ok(bytes) } else { Err(TooLong) })))
}

/// Skips data that belongs to no key. Returns the type, and whether all fields are the number 0.
pub(super) fn skip_data(input: &mut Input) -> io::Result<(TypeId, bool)> {
    let (id, mut count, mut is_blank) = (TypeId(input.length()?), 0u64, true);
    read_fields(input, &mut |field| {
        // The server adds the first field, which says whether the data precedes the keys.
        is_blank &= count == 0 || field == Ok(Field::Integer(0));
        count += 1;
    })?;
    Ok((id, is_blank))
}

/// Skips what modules have attached to a key. Each part begins with four bytes that name it.
pub(super) fn skip_key_metadata(input: &mut Input) -> io::Result<()> {
    (0..input.length()?).try_for_each(|_| skip(input, 4).and_then(|()| read_fields(input, &mut |_| ())))
}

fn read_fields(input: &mut Input, visit: &mut dyn FnMut(Result<Field, TooLong>)) -> io::Result<()> {
    loop {
        match input.length()? {
            module::END => return Ok(()),
            module::SIGNED | module::UNSIGNED => visit(Ok(Field::Integer(input.length()?))),
            module::FLOAT => visit(Ok(Field::Float(f32::from_le_bytes(input.array()?)))),
            module::DOUBLE => visit(Ok(Field::Double(f64::from_le_bytes(input.array()?)))),
            module::STRING => visit(input.word()?.as_deref().map(Field::String).map_err(|_| TooLong)),
            _ => return Err(damaged("the data of a module is invalid")),
        }
    }
}
