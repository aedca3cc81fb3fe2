//! Counts the lines of JSON and CSV, whose records can span several of them.

use std::io::{self, BufRead};

/// A place in a text whose lines end with LF, CRLF or CR.
pub(super) struct Position {
    line: u64,
    /// The line of the latest byte that was not white space.
    line_of_text: u64,
    previous: u8,
}

impl Position {
    pub(super) fn new() -> Position {
        Position { line: 1, line_of_text: 1, previous: b'\n' }
    }

    pub(super) fn line(&self) -> u64 {
        self.line
    }

    pub(super) fn line_of_text(&self) -> u64 {
        self.line_of_text
    }

    pub(super) fn is_at_line_start(&self) -> bool {
        matches!(self.previous, b'\n' | b'\r')
    }

    pub(super) fn pass_byte(&mut self, byte: u8) {
        if byte > b' ' {
            self.line_of_text = self.line;
        } else if byte == b'\r' || (byte == b'\n' && self.previous != b'\r') {
            self.line += 1;
        }
        self.previous = byte;
    }

    pub(super) fn pass(&mut self, bytes: &[u8]) {
        let has_line_end = bytes.contains(&b'\n') || bytes.contains(&b'\r');
        // Within a line, only the last byte matters.
        let bytes = if has_line_end { bytes } else { &bytes[bytes.len().saturating_sub(1)..] };
        bytes.iter().for_each(|byte| self.pass_byte(*byte));
    }

    /// Consumes the bytes that match, and returns the one after them.
    pub(super) fn skip(&mut self, text: &mut impl BufRead, matches: impl Fn(u8) -> bool) -> io::Result<Option<u8>> {
        loop {
            let chunk = text.fill_buf()?;
            let count = chunk.iter().take_while(|byte| matches(**byte)).count();
            let next = chunk.get(count).copied();
            self.pass(&chunk[..count]);
            text.consume(count);
            if next.is_some() || count == 0 {
                return Ok(next);
            }
        }
    }

    /// Consumes a byte order mark, which `cat` leaves between files. Returns whether there was one.
    pub(super) fn skip_mark(&self, text: &mut impl BufRead) -> io::Result<bool> {
        let mark = "\u{feff}".as_bytes();
        let has_mark = text.fill_buf()?.starts_with(mark);
        text.consume(if has_mark { mark.len() } else { 0 });
        Ok(has_mark)
    }

    /// The end of a message about a record from line `first` to here, if it has further lines.
    pub(super) fn extent(&self, first: u64) -> String {
        let last = self.line_of_text;
        if last > first { format!(" (lines {first} to {last} are skipped)") } else { String::new() }
    }
}
