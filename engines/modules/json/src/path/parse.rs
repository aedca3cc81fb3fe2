//! Splits a path into segments, and a filter into tokens.
//!
//! Beyond RFC 9535, it accepts what RedisJSON does: a path without `$`, a dot before a bracket,
//! names such as `a-b` or `2024` after a dot, `=~`, and arrays and objects as literals.

use outboard_sdk::{Error, Result};

use super::filter::{Filter, Token};
use super::operand::Source;
use super::{Segment, Selector};
use crate::limits::{FILTER_LEVELS_MAX, FILTER_TOKENS_MAX};
use crate::text::{Document, string};

/// The operators and punctuation of filters, each before those that it starts with.
const SIGNS: [&str; 13] = ["==", "!=", "<=", ">=", "=~", "&&", "||", "<", ">", "!", "(", ")", ","];
const FUNCTIONS: [&str; 5] = ["length", "count", "value", "match", "search"];

/// Parses a path other than the root.
pub(super) fn path(source: &str, is_legacy: bool) -> Result<Vec<Segment>> {
    let mut parser = Parser { source, at: usize::from(!is_legacy), filters: 0, open_filters: 0 };
    let mut segments = Vec::new();
    if is_legacy && !source.starts_with(['.', '[']) {
        segments.push(Segment { descends: false, selectors: parser.after_dot()? });
    }
    segments.extend(parser.segments()?);
    match parser.peek() {
        None => Ok(segments),
        Some(b'(') => Err(parser.error("functions are supported only in filters")),
        Some(b'+' | b'-' | b'*' | b'/' | b'%') => Err(parser.error("arithmetic is not supported")),
        Some(_) => Err(parser.error("expected `.` or `[`; write a name with other characters as [\"name\"]")),
    }
}

struct Parser<'a> {
    source: &'a str,
    at: usize,
    /// The number of filters so far.
    filters: usize,
    open_filters: usize,
}

impl<'a> Parser<'a> {
    fn error(&self, what: &str) -> Error {
        let path = Error::quote(self.source.as_bytes());
        Error::new(format!("ERR invalid path '{path}' at position {}: {what}", self.at + 1))
    }

    fn rest(&self) -> &'a str {
        &self.source[self.at..]
    }

    fn take_while(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let taken = &rest[..rest.len() - rest.trim_start_matches(belongs).len()];
        self.at += taken.len();
        taken
    }

    /// Skips white space, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        self.take_while(|character| matches!(character, ' ' | '\t' | '\n' | '\r'));
        self.rest().bytes().next()
    }

    /// Takes a text after white space, if it is next.
    fn take(&mut self, text: &str) -> bool {
        let is_next = self.peek().is_some() && self.rest().starts_with(text);
        self.at += if is_next { text.len() } else { 0 };
        is_next
    }

    fn segments(&mut self) -> Result<Vec<Segment>> {
        let mut segments = Vec::new();
        loop {
            let descends = self.take("..");
            if !descends && !self.take(".") && self.peek() != Some(b'[') {
                return Ok(segments);
            }
            segments.push(Segment { descends, selectors: self.after_dot()? });
        }
    }

    fn after_dot(&mut self) -> Result<Vec<Selector>> {
        if self.take("*") {
            return Ok(vec![Selector::Wildcard]);
        }
        if self.take("[") {
            let mut selectors = vec![self.selector()?];
            while self.take(",") {
                selectors.push(self.selector()?);
            }
            return if self.take("]") { Ok(selectors) } else { Err(self.error("expected `]`")) };
        }
        match self.take_while(|c| c.is_ascii_alphanumeric() || !c.is_ascii() || "_-+#%$^/:`~".contains(c)) {
            "" => Err(self.error("expected a name, `*` or `[`")),
            name if name.ends_with('~') => Err(self.error("the operator `~` is not supported; use JSON.OBJKEYS")),
            name => Ok(vec![name_selector(string::quoted(name))]),
        }
    }

    fn selector(&mut self) -> Result<Selector> {
        if self.take("*") {
            return Ok(Selector::Wildcard);
        }
        if self.take("?") {
            return Ok(Selector::Filter(Box::new(self.filter()?)));
        }
        if matches!(self.peek(), Some(b'"' | b'\'')) {
            return Ok(name_selector(self.string()?));
        }
        let start = self.integer()?;
        if !self.take(":") {
            let expected = "expected a name in quotes, an index, a slice, `*` or `?`";
            return start.map(Selector::Index).ok_or_else(|| self.error(expected));
        }
        let end = self.integer()?;
        let step = if self.take(":") { self.integer()? } else { None };
        Ok(Selector::Slice { start, end, step: step.unwrap_or(1) })
    }

    fn integer(&mut self) -> Result<Option<i64>> {
        self.peek();
        match self.take_while(|character| character.is_ascii_digit() || character == '-') {
            "" => Ok(None),
            digits => digits.parse().map(Some).map_err(|_| self.error("expected an integer of 64 bits")),
        }
    }

    /// Takes a string in single or double quotes. Returns its compact text.
    fn string(&mut self) -> Result<Vec<u8>> {
        let quote = char::from(self.source.as_bytes()[self.at]);
        self.at += 1;
        let mut content = String::new();
        loop {
            content += self.take_while(|character| character != quote && character != '\\');
            let (character, length) = match self.rest().as_bytes() {
                [] => return Err(self.error("the string has no closing quote")),
                [b'\\', b'\'', ..] => ('\'', 2),
                escape @ [b'\\', ..] => string::unescape(escape).ok_or_else(|| self.error("invalid escape"))?,
                _ => break,
            };
            content.push(character);
            self.at += length;
        }
        self.at += 1;
        Ok(string::quoted(&content))
    }

    /// Takes the expression of a filter, up to the end of its selector.
    fn filter(&mut self) -> Result<Filter> {
        self.open_filters += 1;
        let (mut tokens, mut parentheses) = (Vec::new(), 0usize);
        loop {
            if self.open_filters.max(parentheses) > FILTER_LEVELS_MAX || tokens.len() > FILTER_TOKENS_MAX {
                return Err(self.error("the filter is too long or nested too deeply"));
            }
            let token = match self.peek() {
                None | Some(b']') => break,
                Some(b',') if parentheses == 0 => break,
                Some(root @ (b'@' | b'$')) => {
                    self.at += 1;
                    Token::Operand(Source::Query { is_absolute: root == b'$', segments: self.segments()? })
                }
                Some(b'"' | b'\'' | b'[' | b'{' | b'0'..=b'9') => Token::Operand(self.literal()?),
                Some(b'-') if self.rest()[1..].starts_with(|next: char| next.is_ascii_digit()) => {
                    Token::Operand(self.literal()?)
                }
                Some(b'+' | b'-' | b'*' | b'/' | b'%') => return Err(self.error("arithmetic is not supported")),
                Some(_) => self.sign_or_word()?,
            };
            match token {
                Token::Sign("(") => parentheses += 1,
                Token::Sign(")") => parentheses = parentheses.saturating_sub(1),
                Token::Sign(_) | Token::Function(_) | Token::Operand(_) => {}
            }
            tokens.push(token);
        }
        self.open_filters -= 1;
        self.filters += 1;
        Filter::new(self.filters - 1, tokens).map_err(|what| self.error(&what))
    }

    fn sign_or_word(&mut self) -> Result<Token> {
        if let Some(sign) = SIGNS.into_iter().find(|sign| self.take(sign)) {
            return Ok(Token::Sign(sign));
        }
        let word = self.take_while(|character| character.is_ascii_alphanumeric() || character == '_');
        match FUNCTIONS.into_iter().find(|function| *function == word) {
            Some(function) => Ok(Token::Function(function)),
            None if matches!(word, "true" | "false" | "null") => Ok(Token::Operand(Source::Literal(word.into()))),
            None if word.is_empty() => Err(self.error("expected a value or an operator")),
            None => Err(self.error(&format!("`{}` is not supported in filters", Error::quote(word.as_bytes())))),
        }
    }

    /// Takes a JSON value, whose strings may have single quotes.
    fn literal(&mut self) -> Result<Source> {
        let (mut text, mut open) = (Vec::new(), 0usize);
        while open > 0 || text.is_empty() {
            match self.peek() {
                Some(b'"' | b'\'') => text.extend(self.string()?),
                Some(sign @ (b'[' | b'{' | b']' | b'}' | b',' | b':')) => {
                    open = open + usize::from(b"[{".contains(&sign)) - usize::from(b"]}".contains(&sign));
                    text.push(sign);
                    self.at += 1;
                }
                _ => {
                    match self.take_while(|character| character.is_ascii_alphanumeric() || "+-.".contains(character)) {
                        "" => break,
                        word => text.extend(word.bytes().chain(*b" ")),
                    }
                }
            }
        }
        let value =
            Document::parse(&text).map_err(|_| self.error("the value before this position is not valid JSON"))?;
        Ok(Source::Literal(value.into_text()))
    }
}

fn name_selector(mut name: Vec<u8>) -> Selector {
    name.push(b':');
    Selector::Name(name)
}
