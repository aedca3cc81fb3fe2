//! Skips what Outboard cannot hold: the data of modules, and the arrays of Redis 8.8.

use std::io;

use super::input::{Input, skip};
use crate::damaged;

/// Skips what a module has saved, and returns the name of its type.
pub(super) fn skip_module(input: &mut Input) -> io::Result<String> {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    // Nine letters of six bits, and a version.
    let id = input.length()?;
    skip_module_fields(input)?;
    Ok((1..=9).map(|place| char::from(LETTERS[(id >> (64 - 6 * place)) as usize & 63])).collect())
}

/// Skips what modules have attached to a key. Each part begins with four bytes that name it.
pub(super) fn skip_key_metadata(input: &mut Input) -> io::Result<()> {
    (0..input.length()?).try_for_each(|_| skip(input, 4).and_then(|()| skip_module_fields(input)))
}

fn skip_module_fields(input: &mut Input) -> io::Result<()> {
    loop {
        match input.length()? {
            0 => return Ok(()),
            1 | 2 => input.skip_lengths(1)?,
            3 => skip(input, 4)?,
            4 => skip(input, 8)?,
            5 => input.skip_string()?,
            _ => return Err(damaged("the data of a module is invalid")),
        }
    }
}

/// An array has a count, perhaps the index of its next insertion, and elements with their indexes.
pub(super) fn skip_array(input: &mut Input) -> io::Result<()> {
    let (count, has_cursor) = (input.length()?, input.length()? != 0);
    input.skip_lengths(has_cursor.into())?;
    (0..count).try_for_each(|_| match input.skip_lengths(1).and_then(|()| input.length())? {
        0 | 3 => input.skip_string(),
        1 | 2 => skip(input, 8),
        _ => Err(damaged("an element of an array is invalid")),
    })
}
