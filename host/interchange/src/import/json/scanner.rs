//! Finds where the values of a JSON text begin and end, so that serde_json parses one small value
//! at a time. On its own, it can neither bound the memory for a value nor continue after an error.

use std::io::{self, BufRead};

use crate::import::collector::ENTRY_WORDS_MAX;
use crate::import::position::Position;
use outboard_wire::limits::RAISED_VALUE_BYTES_MAX;
use serde_json::Value;

/// A parsed object takes about as much memory as this many other values.
const OBJECT_NODES: usize = 10;
/// Maximum size of a value that is parsed. An entry of a stream can have an object for each word.
const NODES_MAX: usize = (OBJECT_NODES + 2) * (ENTRY_WORDS_MAX + 8);
/// Maximum length of a string that is parsed, which takes two copies of it. The longest value fits
/// as base64 with line breaks.
const STRING_BYTES_MAX: usize = RAISED_VALUE_BYTES_MAX / 2 * 3;
/// A longer text gets all of its room at once. Growing would copy it, and unused room takes no
/// memory.
const GROWING_BYTES_MAX: usize = 4 << 20;

/// Why the scanner cannot continue at its place.
pub(super) enum Fault {
    Io(io::Error),
    Syntax(&'static str),
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Fault {
        Fault::Io(error)
    }
}

const CUT: Fault = Fault::Syntax("it ends too early");

/// The text of a value.
#[derive(Default)]
pub(super) struct Raw {
    /// Its beginning, if it is longer than the room that it had.
    pub(super) text: Vec<u8>,
    pub(super) length: usize,
    nodes: usize,
    /// Whether a string in it is too long for a value in every encoding.
    pub(super) has_long_string: bool,
}

impl Raw {
    pub(super) fn parse(&self) -> Result<Value, String> {
        self.parse_text(&self.text)
    }

    fn parse_text(&self, text: &[u8]) -> Result<Value, String> {
        if self.nodes > NODES_MAX || self.length > text.len() {
            return Err("it has too many items".to_owned());
        }
        if self.has_long_string {
            return Err(format!("a value is longer than {RAISED_VALUE_BYTES_MAX} bytes"));
        }
        if std::str::from_utf8(text).is_err() {
            return Err("it is not UTF-8; save the file as UTF-8".to_owned());
        }
        serde_json::from_slice(text).map_err(|error| {
            // The place that the library names is relative to this value.
            let what = error.to_string();
            format!("invalid JSON: {}", what.split(" at line ").next().unwrap_or_default())
        })
    }
}

pub(super) struct Scanner<R> {
    text: R,
    pub(super) position: Position,
    /// Whether a `{` in the first column always begins a record, so that a line that was cut does
    /// not swallow the following ones.
    pub(super) expects_lines: bool,
}

impl<'a> Scanner<&'a [u8]> {
    /// Returns the text of the next value.
    pub(super) fn slice(&mut self) -> Result<&'a [u8], Fault> {
        self.peek()?;
        let rest = self.text;
        self.value(0).map(|raw| &rest[..raw.length])
    }

    /// Parses the next value without a copy of its text.
    pub(super) fn parsed_value(&mut self) -> Result<Result<Value, String>, Fault> {
        self.peek()?;
        let rest = self.text;
        self.value(0).map(|raw| raw.parse_text(&rest[..raw.length]))
    }
}

impl<R: BufRead> Scanner<R> {
    pub(super) fn new(text: R) -> Scanner<R> {
        Scanner { text, position: Position::new(), expects_lines: false }
    }

    /// Skips white space, and returns the next byte without consuming it.
    pub(super) fn peek(&mut self) -> io::Result<Option<u8>> {
        loop {
            let next = self.position.skip(&mut self.text, |byte| byte.is_ascii_whitespace())?;
            if next != Some(0xef) || !self.position.skip_mark(&mut self.text)? {
                return Ok(next);
            }
        }
    }

    /// Consumes the next byte if it is this one.
    pub(super) fn take(&mut self, byte: u8) -> io::Result<bool> {
        let is_next = self.peek()? == Some(byte);
        if is_next {
            self.position.pass_byte(byte);
            self.text.consume(1);
        }
        Ok(is_next)
    }

    pub(super) fn expect(&mut self, byte: u8, otherwise: &'static str) -> Result<(), Fault> {
        if self.take(byte)? { Ok(()) } else { Err(self.peek()?.map_or(CUT, |_| Fault::Syntax(otherwise))) }
    }

    pub(super) fn skip_line(&mut self) -> io::Result<()> {
        self.position.skip(&mut self.text, |byte| !matches!(byte, b'\n' | b'\r')).map(drop)
    }

    /// Reads the items of an array or an object up to `close`. A comma may follow the last one.
    pub(super) fn items(
        &mut self,
        close: u8,
        mut read: impl FnMut(&mut Self) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        while !self.take(close)? {
            read(self)?;
            if !self.take(b',')? {
                return self.expect(close, "a comma or a closing bracket is missing");
            }
        }
        Ok(())
    }

    /// Reads a value to its end, and keeps at most `room` bytes of it.
    pub(super) fn value(&mut self, room: usize) -> Result<Raw, Fault> {
        if b",:]}".contains(&self.peek()?.ok_or(CUT)?) {
            return Err(Fault::Syntax("a value is missing"));
        }
        let (mut raw, mut depth, mut is_in_string, mut is_escaped) = (Raw::default(), 0u64, false, false);
        // Where the current string begins, plus the most that its escapes can shrink it.
        let mut string_start = 0;
        loop {
            let chunk = self.text.fill_buf()?;
            if chunk.is_empty() {
                return if depth == 0 && !is_in_string { Ok(raw) } else { Err(CUT) };
            }
            let (mut count, mut end) = (0, None);
            while end.is_none() && count < chunk.len() {
                let byte = chunk[count];
                match byte {
                    b'\n' | b'\r' if is_in_string => {
                        end = Some(Err(Fault::Syntax("a string does not end in its line")))
                    }
                    _ if is_escaped => {
                        is_escaped = false;
                        string_start += if byte == b'u' { 5 } else { 1 };
                    }
                    b'\\' if is_in_string => is_escaped = true,
                    b'"' if is_in_string => {
                        is_in_string = false;
                        raw.has_long_string |= raw.length + count > string_start + STRING_BYTES_MAX;
                    }
                    _ if is_in_string => {}
                    // The byte after a number or a word such as `null`.
                    b'"' | b'{' | b'[' | b'}' | b']' | b',' | b':' | ..=b' '
                        if depth == 0 && raw.length + count > 0 =>
                    {
                        end = Some(Ok(()));
                    }
                    b'{' if self.expects_lines && self.position.is_at_line_start() => end = Some(Err(CUT)),
                    b'"' => (is_in_string, string_start) = (true, raw.length + count),
                    b'{' => (depth, raw.nodes) = (depth + 1, raw.nodes + OBJECT_NODES),
                    b'[' => (depth, raw.nodes) = (depth + 1, raw.nodes + 2),
                    b'}' | b']' => depth -= 1,
                    b',' | b':' => raw.nodes += 1,
                    _ => {}
                }
                if end.is_none() {
                    self.position.pass_byte(byte);
                    count += 1;
                    if depth == 0 && !is_in_string && matches!(byte, b'"' | b'}' | b']') {
                        end = Some(Ok(()));
                    }
                }
            }
            if raw.text.len() > GROWING_BYTES_MAX {
                raw.text.reserve_exact(room - raw.text.len());
            }
            raw.text.extend_from_slice(&chunk[..count.min(room - raw.text.len())]);
            raw.length += count;
            self.text.consume(count);
            if let Some(end) = end {
                return end.map(|()| raw);
            }
        }
    }
}
