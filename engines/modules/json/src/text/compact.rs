//! Checks JSON text and makes it compact, in one pass and without a tree. Text that is compact
//! already is copied in long runs.

use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result};

use super::names::{Name, remove_duplicates};
use super::{Number, string};
use crate::limits::{DOCUMENT_BYTES_MAX, LEVELS_MAX, TOO_DEEP, TOO_LARGE};

/// A valid JSON value within the limits of a document, as compact text.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Document {
    text: Vec<u8>,
    levels: usize,
}

impl Document {
    /// Checks a text as JSON.SET does. Of members with the same name, the last value is kept, at
    /// the position of the first.
    pub fn parse(input: &[u8]) -> Result<Document> {
        let out = Vec::with_capacity(input.len());
        let mut parser = Parser { input, at: 0, copied: 0, out, names: Vec::new(), keys: Vec::new(), levels: 0 };
        if let Err(error) = str::from_utf8(input) {
            parser.at = error.valid_up_to();
            return Err(parser.error("invalid UTF-8"));
        }
        parser.value(0)?;
        if parser.peek().is_some() {
            return Err(parser.error("trailing characters"));
        }
        parser.copy_up_to(parser.at);
        if parser.out.len() > DOCUMENT_BYTES_MAX {
            return Err(TOO_LARGE);
        }
        Ok(Document { text: parser.out, levels: parser.levels })
    }

    /// The compact text.
    pub fn text(&self) -> &[u8] {
        &self.text
    }

    /// Returns the compact text.
    pub fn into_text(self) -> Vec<u8> {
        self.text
    }

    /// Returns the text, unless it is too deep for a place within `depth` arrays and objects.
    pub(crate) fn text_at_depth(&self, depth: usize) -> Result<&[u8]> {
        check_levels(depth + self.levels).map(|()| self.text())
    }

    /// The number of arrays and objects that are nested in each other.
    pub(crate) fn levels(&self) -> usize {
        self.levels
    }
}

impl FromArgs for Document {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;
    fn from_args(args: &mut Args) -> Result<Document> {
        Document::parse(&args.take()?)
    }
}

pub(crate) fn check_levels(levels: usize) -> Result<()> {
    if levels > LEVELS_MAX { Err(TOO_DEEP) } else { Ok(()) }
}

struct Parser<'a> {
    input: &'a [u8],
    at: usize,
    /// The input from this offset up to `at` is compact, and not yet in `out`.
    copied: usize,
    out: Vec<u8>,
    /// The names of all open objects.
    names: Vec<Name>,
    /// A buffer for [`remove_duplicates`].
    keys: Vec<u64>,
    levels: usize,
}

impl Parser<'_> {
    #[cold]
    fn error(&self, what: &str) -> Error {
        let before = &self.input[..self.at];
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        let column = 1 + before.iter().rev().take_while(|byte| **byte != b'\n').count();
        let end = if self.at == self.input.len() { "the text ends early: " } else { "" };
        Error::new(format!("ERR {end}{what} at line {line} column {column}"))
    }

    fn copy_up_to(&mut self, end: usize) {
        self.out.extend_from_slice(&self.input[self.copied..end]);
        self.copied = end;
    }

    /// Leaves the input from `start` up to `at` out of the output.
    fn omit_from(&mut self, start: usize) {
        self.copy_up_to(start);
        self.copied = self.at;
    }

    fn output_offset(&self) -> u32 {
        (self.out.len() + self.at - self.copied) as u32
    }

    /// Returns the next byte that is not white space.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        match self.input.get(self.at) {
            Some(..=b' ') => self.skip_white_space(),
            other => other.copied(),
        }
    }

    fn skip_white_space(&mut self) -> Option<u8> {
        let start = self.at;
        while matches!(self.input.get(self.at), Some(b' ' | b'\n' | b'\r' | b'\t')) {
            self.at += 1;
        }
        self.omit_from(start);
        self.input.get(self.at).copied()
    }

    /// Takes the next byte after white space, if it is this one.
    #[inline(always)]
    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    #[inline(always)]
    fn value(&mut self, depth: usize) -> Result<()> {
        match self.peek() {
            Some(b'"') => self.string(),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b'[') => self.array(depth + 1),
            Some(b'{') => self.object(depth + 1),
            _ => self.word(),
        }
    }

    fn word(&mut self) -> Result<()> {
        let rest = &self.input[self.at..];
        let word = ["true", "false", "null"].into_iter().find(|word| rest.starts_with(word.as_bytes()));
        self.at += word.ok_or_else(|| self.error("expected value"))?.len();
        Ok(())
    }

    fn open(&mut self, level: usize) -> Result<()> {
        self.at += 1;
        self.levels = self.levels.max(level);
        check_levels(level)
    }

    fn array(&mut self, level: usize) -> Result<()> {
        self.open(level)?;
        if self.take(b']') {
            return Ok(());
        }
        loop {
            self.value(level)?;
            if !self.take(b',') {
                return if self.take(b']') { Ok(()) } else { Err(self.error("expected `,` or `]`")) };
            }
        }
    }

    fn object(&mut self, level: usize) -> Result<()> {
        self.open(level)?;
        if self.take(b'}') {
            return Ok(());
        }
        let first = self.names.len();
        loop {
            if self.peek() != Some(b'"') {
                return Err(self.error("key must be a string"));
            }
            let start = self.output_offset();
            self.string()?;
            self.names.push(Name { start, end: self.output_offset() });
            if !self.take(b':') {
                return Err(self.error("expected `:`"));
            }
            self.value(level)?;
            if !self.take(b',') {
                break;
            }
        }
        if self.peek() != Some(b'}') {
            return Err(self.error("expected `,` or `}`"));
        }
        self.copy_up_to(self.at);
        remove_duplicates(&mut self.out, &self.names[first..], &mut self.keys);
        self.names.truncate(first);
        self.at += 1;
        Ok(())
    }

    fn string(&mut self) -> Result<()> {
        self.at += 1;
        loop {
            self.at = string::next_special(self.input, self.at);
            match self.input.get(self.at) {
                Some(b'"') => break,
                Some(b'\\') => {
                    let start = self.at;
                    let escape = string::unescape(&self.input[start..]);
                    let (character, length) = escape.ok_or_else(|| self.error("invalid escape"))?;
                    self.at += length;
                    if matches!(self.input[start + 1], b'u' | b'/') {
                        self.omit_from(start);
                        string::push(&mut self.out, character);
                    }
                }
                Some(_) => return Err(self.error("control character in a string")),
                None => return Err(self.error("expected `\"`")),
            }
        }
        self.at += 1;
        Ok(())
    }

    fn number(&mut self) -> Result<()> {
        let (input, start) = (self.input, self.at);
        let digits_from = |from: usize| {
            let mut end = from;
            while input.get(end).is_some_and(u8::is_ascii_digit) {
                end += 1;
            }
            &input[from..end]
        };
        let is_negative = input[start] == b'-';
        let mut at = start + usize::from(is_negative);
        let whole = digits_from(at);
        at += whole.len();
        let mut is_valid = !matches!(whole, [] | [b'0', _, ..]);
        let mut is_compact = whole.len() <= 18 && !(is_negative && whole == b"0");
        if input.get(at) == Some(&b'.') {
            let fraction = digits_from(at + 1);
            at += 1 + fraction.len();
            is_valid &= !fraction.is_empty();
            // Up to 15 digits always survive the way through a float. Small ones get an exponent.
            is_compact =
                whole.len() + fraction.len() <= 15 && !matches!(fraction, [.., _, b'0'] | [b'0', b'0', b'0', b'0', ..]);
        }
        if matches!(input.get(at), Some(b'e' | b'E')) {
            at += 1 + usize::from(matches!(input.get(at + 1), Some(b'+' | b'-')));
            let exponent = digits_from(at);
            at += exponent.len();
            is_valid &= !exponent.is_empty();
            is_compact = false;
        }
        if !is_valid {
            return Err(self.error("invalid number"));
        }
        if is_compact {
            self.at = at;
            return Ok(());
        }
        let number = Number::parse(&input[start..at]).ok_or_else(|| self.error("number out of range"))?;
        self.at = at;
        self.omit_from(start);
        number.push_to(&mut self.out);
        // Only numbers can grow: 1e15 has 18 characters.
        if self.out.len() > 2 * DOCUMENT_BYTES_MAX { Err(TOO_LARGE) } else { Ok(()) }
    }
}
