//! Reads the values of modules, and their other data.

use std::io::{self, Read};

use super::input::{Fixed, Input, skip};
use super::{Item, TooLong, Visitor, WORD_BYTES_MAX, Word};
use crate::module::{self, Field, TypeId};
use crate::{code, damaged};

/// A piece of a value ends when it has reached this size, in bytes.
const PIECE_BYTES: usize = 256 << 10;

/// Takes a piece of the fields, and whether more follow.
type Take<'a> = &'a mut dyn FnMut(Vec<u8>, bool) -> io::Result<()>;

/// Reads the payload of DUMP for the value of a module, which is all of `source` and has this length.
/// The payload may have any version, because such values are the same in all of them.
///
/// The checksum follows the value, so its pieces count only if this succeeds.
pub fn module_payload(source: &mut dyn Read, length: u64, visit: Visitor) -> io::Result<()> {
    let mut input = Input::of_sealed(source, length);
    if input.byte()? != code::MODULE_VALUE {
        return Err(damaged("it is not the value of a module"));
    }
    read_value(&mut input, visit)?;
    let _version = input.array::<2>()?;
    let is_intact = input.checksum() == u64::from_le_bytes(input.array()?) && input.offset() == length;
    if is_intact { Ok(()) } else { Err(damaged("its checksum is wrong")) }
}

/// Reads the value of a key.
pub(super) fn read_value(input: &mut Input, visit: Visitor) -> io::Result<()> {
    let id = TypeId(input.length()?);
    read_fields(input, &mut |fields, more| visit(Item::Module { id, fields, more }))
}

/// Reads data that belongs to no key.
pub(super) fn read_data(input: &mut Input) -> io::Result<(TypeId, Word)> {
    let id = TypeId(input.length()?);
    let mut all = Ok(Vec::new());
    read_fields(input, &mut |mut fields, _| {
        match &mut all {
            Ok(bytes) if bytes.len() + fields.len() <= WORD_BYTES_MAX => bytes.append(&mut fields),
            Ok(_) | Err(TooLong) => all = Err(TooLong),
        }
        Ok(())
    })?;
    // The server adds the first field, which says whether the data precedes the keys.
    if let Ok(bytes) = &mut all {
        let mut rest = &bytes[..];
        Field::take(&mut rest);
        bytes.drain(..bytes.len() - rest.len());
    }
    Ok((id, all))
}

/// Skips what modules have attached to a key. Each part begins with four bytes that name it.
pub(super) fn skip_key_metadata(input: &mut Input) -> io::Result<()> {
    (0..input.length()?).try_for_each(|_| skip(input, 4).and_then(|()| read_fields(input, &mut |_, _| Ok(()))))
}

fn read_fields(input: &mut Input, take: Take) -> io::Result<()> {
    let mut piece = Vec::new();
    loop {
        let code = input.length()?;
        if code != module::END && piece.len() >= PIECE_BYTES {
            take(std::mem::take(&mut piece), true)?;
        }
        match code {
            module::END => return take(piece, false),
            module::SIGNED | module::UNSIGNED => Field::Integer(input.length()?).append(&mut piece),
            module::FLOAT => Field::Float(f32::from_le_bytes(input.array()?)).append(&mut piece),
            module::DOUBLE => Field::Double(f64::from_le_bytes(input.array()?)).append(&mut piece),
            module::STRING => read_string(input, &mut piece, take)?,
            _ => return Err(damaged("the data of a module is invalid")),
        }
    }
}

/// Adds a string to a piece, and passes on each piece that it fills.
fn read_string(input: &mut Input, piece: &mut Vec<u8>, take: Take) -> io::Result<()> {
    let mut content = input.string()?;
    module::begin_string(piece, content.left());
    while content.left() > 0 {
        if piece.len() >= PIECE_BYTES {
            take(std::mem::take(piece), true)?;
        }
        let start = piece.len();
        piece.resize(start + content.left().min((PIECE_BYTES - start) as u64) as usize, 0);
        content.read_exact(&mut piece[start..])?;
    }
    content.finish()
}
