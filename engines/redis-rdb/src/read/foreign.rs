//! Skips what Outboard cannot hold: the arrays of Redis 8.8.

use std::io;

use super::input::{Input, skip};
use crate::damaged;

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
