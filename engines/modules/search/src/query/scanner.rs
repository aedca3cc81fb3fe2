//! Reads the tokens of a query: words, tags, numbers and parameters.

use std::ops::Bound::{self, Excluded, Included};

use outboard_sdk::{Error, Result};

use super::Settings;
use super::clauses::Stars;
use crate::number::Number;
use crate::options::unsupported;
use crate::text;

#[derive(Copy, Clone)]
pub(super) struct Scanner<'q> {
    query: &'q [u8],
    pub(super) rest: &'q [u8],
    settings: &'q Settings,
}

impl<'q> Scanner<'q> {
    pub(super) fn new(query: &'q [u8], settings: &'q Settings) -> Scanner<'q> {
        Scanner { query, rest: query, settings }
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

    fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'q [u8] {
        let taken;
        (taken, self.rest) = self.rest.split_at(self.rest.iter().take_while(|byte| belongs(**byte)).count());
        taken
    }

    pub(super) fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_ascii_start();
    }

    /// Skips spaces, and the punctuation that only separates words.
    pub(super) fn skip_separators(&mut self) {
        while self.peek().is_some_and(|byte| byte <= b' ' || b",./!?#&+^<>'`\x7f".contains(&byte))
            && !self.is_at_quote()
        {
            self.rest = &self.rest[1..];
        }
    }

    /// From dialect 2 on, a single quote begins a quoted text too, unless it follows a word.
    fn is_at_quote(&self) -> bool {
        let follows_word =
            || self.query[..self.query.len() - self.rest.len()].last().is_some_and(|it| text::is_in_word(*it));
        self.peek() == Some(b'"') || self.peek() == Some(b'\'') && self.settings.dialect > 1 && !follows_word()
    }

    /// Takes a word, which must not be empty.
    pub(super) fn word(&mut self) -> Result<Vec<u8>> {
        Some(text::take_word(&mut self.rest)).filter(|word| !word.is_empty()).ok_or_else(|| self.syntax_error())
    }

    /// Takes bytes up to the first of `ends` that has no backslash. They keep their backslashes.
    fn until(&mut self, ends: &[u8]) -> Result<&'q [u8]> {
        let mut length = 0;
        while let Some(byte) = self.rest.get(length) {
            if ends.contains(byte) {
                return Ok(self.rest.split_off(..length).unwrap_or_default());
            }
            length += if *byte == b'\\' { 2 } else { 1 };
        }
        Err(self.syntax_error())
    }

    /// Takes a text in quotes, if one comes next.
    pub(super) fn quoted(&mut self) -> Result<Option<&'q [u8]>> {
        if !self.is_at_quote() {
            return Ok(None);
        }
        let quote;
        (quote, self.rest) = self.rest.split_at(1);
        let text = self.until(quote)?;
        self.rest = &self.rest[1..];
        Ok(Some(text))
    }

    /// Takes the name after a `$`, and returns the parameter's value.
    pub(super) fn parameter(&mut self) -> Result<&'q [u8]> {
        let name = self.word()?;
        let unknown = || format!("ERR No such parameter `{}`", Error::quote(&name)).into();
        self.settings.parameters.get(&name).map(Vec::as_slice).ok_or_else(unknown)
    }

    pub(super) fn number(&mut self) -> Result<Number> {
        self.skip_spaces();
        let at = *self;
        let number = if self.take("-$") {
            let value = self.parameter()?;
            Number::parse(&value.strip_prefix(b"-").map_or_else(|| [b"-", value].concat(), <[u8]>::to_vec))
        } else if self.take("$") || self.take("+$") {
            Number::parse(self.parameter()?)
        } else {
            Number::parse(self.take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte)))
        };
        number.ok_or_else(|| at.error("Syntax error: expected a number"))
    }

    pub(super) fn bound(&mut self) -> Result<Bound<Number>> {
        self.take_while(|byte| byte.is_ascii_whitespace() || byte == b',');
        if self.take("(") { self.number().map(Excluded) } else { self.number().map(Included) }
    }

    pub(super) fn tag(&mut self) -> Result<(Vec<u8>, Stars)> {
        self.skip_spaces();
        self.refuse_wildcard()?;
        let before = self.take("*");
        let tag = if let Some(quoted) = self.quoted()? {
            unescape(quoted)
        } else if self.take("$") {
            self.parameter()?.to_vec()
        } else {
            let escaped = self.until(b"|}*{")?;
            Some(unescape(escaped)).filter(|tag| !tag.is_empty()).ok_or_else(|| self.syntax_error())?
        };
        let after = self.take("*");
        // An index has its tags without the spaces around them.
        let tag = if before { &tag } else { tag.trim_ascii_start() };
        Ok((if after { tag } else { tag.trim_ascii_end() }.to_vec(), Stars { before, after }))
    }

    pub(super) fn refuse_wildcard(&mut self) -> Result<()> {
        if self.take("w'") { Err(unsupported("the wildcard w'...'", "use a * before or after a term")) } else { Ok(()) }
    }

    /// Fails unless the query ends here.
    pub(super) fn finish(&self) -> Result<()> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.syntax_error()) }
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
fn unescape(mut text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    while let [b'\\', byte, rest @ ..] | [byte, rest @ ..] = text {
        plain.push(*byte);
        text = rest;
    }
    plain
}
