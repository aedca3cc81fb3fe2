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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::module::Checker;
    use crate::write::{Piece, RDB_VALUE, Value};
    use crate::{Version, payload, spool_in_memory};

    const ID: TypeId = TypeId::new(b"some-type", 3).expect("a valid name");

    /// Returns numbers below a bound.
    fn dice(mut state: u64) -> impl FnMut(usize) -> usize {
        move |bound| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % bound
        }
    }

    /// Returns fields, and the offsets at which one ends.
    fn random_fields(below: &mut impl FnMut(usize) -> usize, lengths: &[usize]) -> (Vec<u8>, Vec<usize>) {
        let (mut fields, mut ends) = (Vec::new(), vec![0]);
        for _ in 0..below(12) {
            let bytes = vec![below(8) as u8; lengths[below(lengths.len())]];
            let number = Field::Integer(u64::MAX >> below(64));
            [number, Field::Float(0.5), Field::Double(-1.5), Field::String(&bytes)][below(4)].append(&mut fields);
            ends.push(fields.len());
        }
        (fields, ends)
    }

    fn read(payload: &[u8]) -> io::Result<Vec<(Vec<u8>, bool)>> {
        let mut pieces = Vec::new();
        module_payload(&mut &*payload, payload.len() as u64, &mut |item| {
            let Item::Module { id: ID, fields, more } = item else { panic!("another item: {item:?}") };
            pieces.push((fields, more));
            Ok(())
        })?;
        Ok(pieces)
    }

    #[test]
    fn a_value_is_read_in_bounded_pieces_from_which_it_is_written_again() {
        for seed in 0..20 {
            let below = &mut dice(seed);
            let (fields, _) = random_fields(below, &[0, 70, PIECE_BYTES - 6, PIECE_BYTES - 9, 2 * PIECE_BYTES + 1]);
            let mut payload = payload::of_module(ID, &fields);
            let (mut again, mut value) = (Vec::new(), None);
            for (fields, more) in read(&payload).expect("it is intact") {
                assert!(fields.len() < PIECE_BYTES + 10, "seed {seed}");
                let piece = Piece { kind: RDB_VALUE, length: 0, words: &[b"some-type", b"3", &fields], more };
                let begin = || Value::begin(&mut again, None, piece, Version::REDIS_7_2, &spool_in_memory).unwrap();
                value = value.unwrap_or_else(begin).add(&mut again, piece, &spool_in_memory).unwrap();
            }
            payload::seal(&mut again, Version::REDIS_7_2);
            assert!(value.is_none() && again == payload, "seed {seed}");

            let at = below(payload.len());
            assert!(read(&payload[..at]).is_err() && read(&[&payload[..], b"x"].concat()).is_err(), "seed {seed}");
            *payload.last_mut().expect("it has a checksum") ^= 1;
            assert!(read(&payload).is_err(), "seed {seed}");
        }
    }

    #[test]
    fn pieces_are_whole_exactly_if_they_end_with_a_field() {
        for seed in 0..300 {
            let below = &mut dice(seed);
            let (fields, ends) = random_fields(below, &[0, 1, 9, 63, 64, 300]);
            let (mut checker, mut end) = (Checker::default(), 0);
            while end < fields.len() {
                let start = end;
                end = fields.len().min(start + below(14));
                checker.add(&fields[start..end]);
                assert_eq!(checker.is_whole(), ends.contains(&end), "seed {seed}, offset {end}");
            }
            checker.add(&[9]);
            checker.add(&fields);
            assert!(!checker.is_whole(), "seed {seed}");
        }
    }
}
