//! Splits CSV into rows of bounded size, and finds wrong quotes, which the parser would accept.

use std::io::{self, BufRead};

use crate::import::position::Position;
use csv_core::{ReadFieldResult, Reader, ReaderBuilder};
use outboard_wire::limits::RAISED_VALUE_BYTES_MAX;

/// Maximum size of a row, in bytes. A value that consists of quotes takes twice its length.
const ROW_BYTES_MAX: usize = 2 * RAISED_VALUE_BYTES_MAX + (2 << 20);
/// The memory that a cell takes in addition to its bytes.
const CELL_OVERHEAD_BYTES: usize = 32;

pub(super) type Cells = Vec<Vec<u8>>;

pub(super) struct Row {
    /// The line in which the row begins.
    pub(super) line: u64,
    pub(super) cells: Result<Cells, String>,
}

pub(super) struct Rows<R> {
    text: R,
    parser: Reader,
    position: Position,
    /// Whether spaces around a cell are layout, and not data.
    is_padded: bool,
}

impl<R: BufRead> Rows<R> {
    pub(super) fn new(text: R, separator: u8, is_padded: bool) -> Rows<R> {
        Rows { text, parser: ReaderBuilder::new().delimiter(separator).build(), position: Position::new(), is_padded }
    }

    pub(super) fn next(&mut self) -> io::Result<Option<Row>> {
        if self.position.skip(&mut self.text, |byte| matches!(byte, b'\n' | b'\r'))?.is_none() {
            return Ok(None);
        }
        self.position.skip_mark(&mut self.text)?;
        let line = self.position.line();
        let cells = self.cells()?.map_err(|what| format!("{what}{}", self.position.extent(line)));
        Ok(Some(Row { line, cells }))
    }

    fn cells(&mut self) -> io::Result<Result<Cells, String>> {
        let (mut cells, mut bytes, mut has_wrong_quote) = (Vec::new(), 0, false);
        let (mut raw, mut cell, mut output) = (Written::default(), Vec::new(), [0; 1024]);
        loop {
            if self.is_padded && raw.end.is_none() && bytes <= ROW_BYTES_MAX {
                self.position.skip(&mut self.text, |byte| byte == b' ')?;
            }
            let chunk = self.text.fill_buf()?;
            let is_at_end = chunk.is_empty();
            // A final line end completes the last row, unless a quote is open.
            let input = if is_at_end { b"\n" } else { chunk };
            let (result, read, written) = self.parser.read_field(input, &mut output);
            bytes += read;
            if bytes <= ROW_BYTES_MAX {
                raw.add(&input[..read]);
                cell.extend_from_slice(&output[..written]);
            }
            if !is_at_end {
                self.position.pass(&input[..read]);
                self.text.consume(read);
            }
            let ReadFieldResult::Field { record_end } = result else {
                if is_at_end && written > 0 {
                    return Ok(Err("a quote is never closed".to_owned()));
                } else if is_at_end {
                    return Ok(Ok(cells));
                }
                continue;
            };
            bytes += CELL_OVERHEAD_BYTES;
            if bytes <= ROW_BYTES_MAX {
                has_wrong_quote |= !self.trim_and_check(&std::mem::take(&mut raw), &mut cell);
                cells.push(std::mem::take(&mut cell));
            }
            if record_end && bytes > ROW_BYTES_MAX {
                return Ok(Err(format!("the row is too long; a value has at most {RAISED_VALUE_BYTES_MAX} bytes")));
            } else if record_end && has_wrong_quote {
                return Ok(Err("text follows a closing quote; within quotes, write a quote as \"\"".to_owned()));
            } else if record_end {
                return Ok(Ok(cells));
            }
        }
    }

    /// Drops the spaces after a cell that are layout. Returns whether its quotes are right.
    fn trim_and_check(&self, raw: &Written, cell: &mut Vec<u8>) -> bool {
        let is_quoted = raw.first == Some(b'"');
        let spaces = if is_quoted || self.is_padded { raw.spaces } else { 0 };
        cell.truncate(cell.len().saturating_sub(spaces));
        let quotes = || cell.iter().filter(|byte| **byte == b'"').count();
        !is_quoted || (raw.last == Some(b'"') && raw.bytes - spaces == cell.len() + quotes() + 2)
    }
}

/// The shape of a cell as the file has it. A copy would double the memory for a long one.
#[derive(Default)]
struct Written {
    /// The latest byte, which is the separator once the cell is complete. The other fields omit it.
    end: Option<u8>,
    bytes: usize,
    first: Option<u8>,
    /// The last byte that is no space, and the number of spaces after it.
    last: Option<u8>,
    spaces: usize,
}

impl Written {
    fn add(&mut self, input: &[u8]) {
        let Some((end, body)) = input.split_last() else { return };
        let before = self.end.replace(*end);
        for part in [before.as_slice(), body] {
            self.bytes += part.len();
            self.first = self.first.or(part.first().copied());
            match part.iter().rposition(|byte| *byte != b' ') {
                Some(at) => (self.last, self.spaces) = (Some(part[at]), part.len() - at - 1),
                None => self.spaces += part.len(),
            }
        }
    }
}

/// The number of cells up to the last one that is not blank.
pub(super) fn width(cells: &Cells) -> usize {
    cells.iter().rposition(|cell| !is_blank(cell)).map_or(0, |last| last + 1)
}

pub(super) fn is_blank(cell: &[u8]) -> bool {
    cell.trim_ascii().is_empty()
}
