//! Reads the values of modules, and their other data.

use std::io;

use super::input::{Fixed, Input, skip};
use super::{Item, TooLong, WORD_BYTES_MAX, Word};
use crate::damaged;
use crate::module::{self, Field, TypeId};

/// Reads the value of a key.
pub(super) fn read_value(input: &mut Input) -> io::Result<Item> {
    Ok(Item::Module(TypeId(input.length()?), collect(input, 0)?))
}

/// Reads data that belongs to no key.
pub(super) fn read_data(input: &mut Input) -> io::Result<(TypeId, Word)> {
    // The server adds the first field, which says whether the data precedes the keys.
    Ok((TypeId(input.length()?), collect(input, 1)?))
}

/// Reads all fields, and returns those after the first `skipped` ones.
fn collect(input: &mut Input, mut skipped: u32) -> io::Result<Word> {
    let mut fields = Ok(Vec::new());
    read_fields(input, &mut |field| match (&mut fields, field) {
        _ if skipped > 0 => skipped -= 1,
        (Ok(bytes), Ok(field)) if bytes.len() <= WORD_BYTES_MAX => field.append(bytes),
        _ => fields = Err(TooLong),
    })?;
    Ok(fields.and_then(|bytes| if bytes.len() <= WORD_BYTES_MAX { Ok(bytes) } else { Err(TooLong) }))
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
