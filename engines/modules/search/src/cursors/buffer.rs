//! The buffer of a cursor: what it delivers next, in chunks of which a page reads few.

use outboard_sdk::rows::Encoding;
use outboard_sdk::{Error, Field, Result, View};

use super::stored::{Cursors, Offset, encode};
use crate::aggregate::{Remainder, Upcoming};

/// A chunk ends with the element that lets it reach this size, in bytes.
const CHUNK_BYTES: usize = 8 << 10;
/// Maximum size of the rows of a buffer, in bytes.
const ROWS_BYTES_MAX: usize = 512 << 10;
/// The same when a read is repeated, because a full disk may have refused the first buffer. The next page
/// then computes the rows again.
const REPEATED_ROWS_BYTES_MAX: usize = 1 << 10;
/// Maximum size of the place that follows them, in bytes.
const PLACE_BYTES_MAX: usize = 512 << 10;

const LONG_PLACE: Error = Error::constant(
    "ERR a cursor cannot go on from a row that has more than 512 KiB to sort or group by; shorten them with substr",
);

/// Returns the chunks of a new buffer, or `None` if none is needed.
pub(super) fn chunks(view: &View<'_>, remainder: Remainder) -> Result<Option<Vec<Vec<u8>>>> {
    let (rows, mut end) = match remainder {
        Remainder::Nothing | Remainder::Buffered => return Ok(None),
        Remainder::FromId(id) => return Ok(Some(vec![encode(&Upcoming::FromId(id))])),
        Remainder::Batch { rows, end } => (rows, end),
    };
    let bytes_max = if view.context().has_waited { REPEATED_ROWS_BYTES_MAX } else { ROWS_BYTES_MAX };
    let mut chunks = Vec::new();
    let mut bytes = 0;
    for (row, place) in rows {
        let row = encode(&row);
        bytes += row.len();
        if bytes > bytes_max {
            end = Some(place);
            break;
        }
        append(&mut chunks, row);
    }
    if let Some(end) = end {
        let end = encode(&end);
        if end.len() > PLACE_BYTES_MAX {
            return Err(LONG_PLACE);
        }
        append(&mut chunks, end);
    }
    Ok(Some(chunks))
}

fn append(chunks: &mut Vec<Vec<u8>>, element: Vec<u8>) {
    match chunks.last_mut() {
        Some(chunk) if chunk.len() < CHUNK_BYTES => chunk.extend(element),
        Some(_) | None => chunks.push(element),
    }
}

/// Iterates over a stored buffer.
pub(super) struct Reader<'a> {
    view: View<'a>,
    cursors: Cursors,
    base: u64,
    /// The chunk of `next`, once it is read.
    chunk: Option<Vec<u8>>,
    next: Offset,
    last_taken: Offset,
}

impl<'a> Reader<'a> {
    pub(super) fn new(view: View<'a>, cursors: Cursors, base: u64, next: Offset) -> Reader<'a> {
        Reader { view, cursors, base, chunk: None, next, last_taken: next }
    }

    pub(super) fn last_taken(&self) -> Offset {
        self.last_taken
    }
}

impl Iterator for Reader<'_> {
    type Item = Upcoming;

    fn next(&mut self) -> Option<Upcoming> {
        let chunk = self.chunk.take().or_else(|| self.cursors.chunk(&self.view, self.base, self.next.chunk))?;
        let mut rest = &chunk[self.next.byte as usize..];
        let element = Upcoming::read(&mut rest, Encoding::Compact).expect("a chunk has whole elements");
        self.last_taken = self.next;
        if rest.is_empty() {
            self.next = Offset { chunk: self.next.chunk + 1, byte: 0 };
        } else {
            self.next.byte = (chunk.len() - rest.len()) as u32;
            self.chunk = Some(chunk);
        }
        Some(element)
    }
}
