//! A position in the text of a query.

use outboard_sdk::{Error, Result};

use crate::text;

#[derive(Copy, Clone)]
pub(super) struct Scanner<'q> {
    query: &'q [u8],
    pub(super) rest: &'q [u8],
}

impl<'q> Scanner<'q> {
    pub(super) fn new(query: &'q [u8]) -> Scanner<'q> {
        Scanner { query, rest: query }
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    /// Takes a token if it comes next.
    pub(super) fn take(&mut self, token: &str) -> bool {
        self.rest.strip_prefix(token.as_bytes()).map(|rest| self.rest = rest).is_some()
    }

    /// Takes a token, after any spaces.
    pub(super) fn expect(&mut self, token: &str) -> Result<()> {
        self.skip_spaces();
        if self.take(token) { Ok(()) } else { Err(self.syntax_error()) }
    }

    pub(super) fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'q [u8] {
        let taken;
        (taken, self.rest) = self.rest.split_at(self.rest.iter().take_while(|byte| belongs(**byte)).count());
        taken
    }

    pub(super) fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_ascii_start();
    }

    /// Skips spaces, and the punctuation that only separates words.
    pub(super) fn skip_separators(&mut self) {
        self.take_while(|byte| byte <= b' ' || b",./!?#&+^<>'`\x7f".contains(&byte));
    }

    /// Takes a word, which must not be empty.
    pub(super) fn word(&mut self) -> Result<Vec<u8>> {
        Some(text::take_word(&mut self.rest)).filter(|word| !word.is_empty()).ok_or_else(|| self.syntax_error())
    }

    /// Takes bytes up to the first of `ends` that has no backslash. They keep their backslashes.
    pub(super) fn until(&mut self, ends: &[u8]) -> Result<&'q [u8]> {
        let mut length = 0;
        while let Some(byte) = self.rest.get(length) {
            if ends.contains(byte) {
                return Ok(self.rest.split_off(..length).unwrap_or_default());
            }
            length += if *byte == b'\\' { 2 } else { 1 };
        }
        Err(self.syntax_error())
    }

    /// Takes a text in double quotes, if one comes next.
    pub(super) fn quoted(&mut self) -> Result<Option<&'q [u8]>> {
        if !self.take("\"") {
            return Ok(None);
        }
        let text = self.until(b"\"")?;
        self.expect("\"").map(|()| Some(text))
    }

    pub(super) fn syntax_error(&self) -> Error {
        self.error("Syntax error")
    }

    /// Returns an error with this position, in the form of RediSearch.
    pub(super) fn error(&self, what: &str) -> Error {
        let offset = self.query.len() - self.rest.len();
        let near = if self.rest.is_empty() { &self.query[offset.saturating_sub(20)..] } else { self.rest };
        let word = text::take_word(&mut &near[..near.len().min(64)]);
        let near = if word.is_empty() || self.rest.is_empty() { &near[..near.len().min(20)] } else { &word };
        Error::new(format!("ERR {what} at offset {offset} near {}", Error::quote(near)))
    }
}

/// Removes the backslashes of a text.
pub(super) fn unescape(mut text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    while let [b'\\', byte, rest @ ..] | [byte, rest @ ..] = text {
        plain.push(*byte);
        text = rest;
    }
    plain
}
