//! Splits a file into commands: lines as redis-cli reads them, and arrays of RESP.

use std::io::{self, BufRead, Read};

use crate::import::collector::{ELEMENT_BYTES_MAX, read_word};
use crate::import::position::Position;
use crate::import::sink::weight;
use crate::import::write::Command;
use bytes::Bytes;
use outboard_wire::limits::RAISED_VALUE_BYTES_MAX;

/// Maximum memory for a command, in bytes. No cluster takes a larger one.
const COMMAND_BYTES_MAX: usize = ELEMENT_BYTES_MAX;
/// Maximum length of the line before an array or a string of RESP, in bytes.
const HEADER_BYTES_MAX: u64 = 32;

const CUT: &str = "the file is cut off; for an append-only file, redis-check-aof --fix removes its incomplete end";

pub(super) struct Parser<R> {
    text: R,
    position: Position,
    has_open_line: bool,
}

impl<R: BufRead> Parser<R> {
    pub(super) fn new(text: R) -> Parser<R> {
        Parser { text, position: Position::new(), has_open_line: false }
    }

    /// Skips blank lines and comments. Returns the first byte of the next command.
    pub(super) fn peek(&mut self) -> io::Result<Option<u8>> {
        loop {
            match self.position.skip(&mut self.text, |byte| byte.is_ascii_whitespace())? {
                Some(b'#') => _ = self.position.skip(&mut self.text, |byte| !is_line_end(byte))?,
                Some(0xef) if self.position.skip_mark(&mut self.text)? => {}
                next => return Ok(next),
            }
        }
    }

    /// The number of the current line. The lines within arrays do not count.
    pub(super) fn line(&self) -> u64 {
        self.position.line()
    }

    /// Whether the file has ended within the line of the last command, which may be cut off.
    pub(super) fn has_open_line(&self) -> bool {
        self.has_open_line
    }

    /// Reads the command that [`Parser::peek`] has found. It fails with `InvalidData` if the
    /// command is malformed.
    pub(super) fn command(&mut self) -> io::Result<Command> {
        if self.peek()? == Some(b'*') {
            return self.array();
        }

        let mut line = Vec::new();
        loop {
            let chunk = self.text.fill_buf()?;
            let count = chunk.iter().take_while(|byte| !is_line_end(**byte)).count();
            if count == 0 {
                self.has_open_line = chunk.is_empty();
                return split(&line).map_err(invalid);
            }
            if line.len() + count > COMMAND_BYTES_MAX {
                return Err(invalid("the line is too long"));
            }
            line.extend_from_slice(&chunk[..count]);
            self.position.pass(&chunk[..count]);
            self.text.consume(count);
        }
    }

    fn array(&mut self) -> io::Result<Command> {
        let (count, line_end) = self.header(b'*')?;
        if count == 0 {
            return Err(invalid("the command is empty"));
        }

        let mut command = Vec::new();
        let mut bytes = 0;
        for _ in 0..count {
            let (length, _) = self.header(b'$')?;
            let word = read_word(&mut self.text, length).map_err(name_cut)?;
            let word = word.map_err(|_| invalid(format!("a value is longer than {RAISED_VALUE_BYTES_MAX} bytes")))?;
            bytes += weight([&word]);
            if bytes > COMMAND_BYTES_MAX {
                return Err(invalid("the command is too long"));
            }
            command.push(word);

            let end = &mut [0; 2][..line_end.len()];
            self.text.read_exact(end).map_err(name_cut)?;
            if end != line_end {
                return Err(invalid("a string does not have its stated length; were the line ends converted?"));
            }
        }
        Ok(command)
    }

    /// Reads a line such as `$3`. Returns its number and its line end.
    fn header(&mut self, sign: u8) -> io::Result<(u64, &'static [u8])> {
        let mut line = Vec::new();
        self.text.by_ref().take(HEADER_BYTES_MAX).read_until(b'\n', &mut line)?;
        if !line.ends_with(b"\n") && self.text.fill_buf()?.is_empty() {
            return Err(invalid(CUT));
        }

        let line_end: &[u8] = if line.ends_with(b"\r\n") { b"\r\n" } else { b"\n" };
        let digits = line.strip_prefix(&[sign]).and_then(|line| line.strip_suffix(line_end));
        let number = digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        let number = number.ok_or_else(|| invalid(format!("expected {} and a number", char::from(sign))))?;
        Ok((number, line_end))
    }
}

fn is_line_end(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

pub(super) fn invalid(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}

fn name_cut(error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::UnexpectedEof { invalid(CUT) } else { error }
}

/// Splits a line into words. Double quotes allow escapes such as `\n` and `\x00`, and single quotes
/// only `\'`.
fn split(line: &[u8]) -> Result<Command, &'static str> {
    let mut words = Vec::new();
    let mut rest = line.trim_ascii();
    while !rest.is_empty() {
        let plain = rest.iter().take_while(|byte| !byte.is_ascii_whitespace() && !b"\"'".contains(byte)).count();
        let mut word = rest[..plain].to_vec();
        rest = &rest[plain..];

        if let [quote @ (b'"' | b'\''), quoted @ ..] = rest {
            rest = unquote(*quote, quoted, &mut word)?;
            if rest.first().is_some_and(|next| !next.is_ascii_whitespace()) {
                return Err("text follows a closing quote; within quotes, write a backslash before a quote");
            }
        }
        words.push(Bytes::from(word));
        rest = rest.trim_ascii_start();
    }
    Ok(words)
}

/// Appends the text up to the closing quote to a word, and returns what follows the quote.
fn unquote<'a>(quote: u8, mut rest: &'a [u8], word: &mut Vec<u8>) -> Result<&'a [u8], &'static str> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    loop {
        let (byte, length) = match rest {
            [] => return Err("a quote is not closed in its line"),
            [first, after @ ..] if *first == quote => return Ok(after),
            [b'\\', b'\'', ..] => (b'\'', 2),
            [first, ..] if quote == b'\'' => (*first, 1),
            [b'\\', b'x', high, low, ..] if let Some((high, low)) = digit(high).zip(digit(low)) => {
                ((16 * high + low) as u8, 4)
            }
            [b'\\', b'n', ..] => (b'\n', 2),
            [b'\\', b'r', ..] => (b'\r', 2),
            [b'\\', b't', ..] => (b'\t', 2),
            [b'\\', b'b', ..] => (0x08, 2),
            [b'\\', b'a', ..] => (0x07, 2),
            [b'\\', escaped, ..] => (*escaped, 2),
            [first, ..] => (*first, 1),
        };
        word.push(byte);
        rest = &rest[length..];
    }
}
