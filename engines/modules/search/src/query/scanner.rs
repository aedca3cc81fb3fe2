//! Divides a query into tokens, as RediSearch does. That differs from the words of a document: a
//! number with its sign and its fraction is one token, and a backslash escapes only punctuation.

use std::ops::Bound::{self, Excluded, Included};

use outboard_sdk::{Error, Result};

use super::Settings;
use super::clauses::Stars;
use crate::number::{self, Number};
use crate::text::{self, is_escapable, is_in_word};

/// Text in a query. It still has its backslashes.
#[derive(Copy, Clone, PartialEq)]
pub(super) enum Text<'q> {
    Word(&'q [u8]),
    Number(&'q [u8]),
    /// The name after a `$`.
    Parameter(&'q [u8]),
    Quoted(&'q [u8]),
}

#[derive(Copy, Clone, PartialEq)]
pub(super) enum Token<'q> {
    Text(Text<'q>, Stars),
    /// The name after an `@`.
    Field(&'q [u8]),
    /// One of [`SIGNS`].
    Sign(u8),
    /// `=>`
    Arrow,
    /// `ismissing(`
    Missing,
    /// `w'`
    Wildcard,
    End,
}

/// The punctuation that has a meaning. All other punctuation separates tokens.
const SIGNS: &[u8] = b"|(){}[]:;-~*%\"";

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

    /// Skips the separators before the next token, and returns that token.
    pub(super) fn peek(&mut self) -> Token<'q> {
        loop {
            match { *self }.token() {
                Some(token) => return token,
                None => self.rest = &self.rest[1..],
            }
        }
    }

    pub(super) fn next(&mut self) -> Token<'q> {
        self.peek();
        self.token().unwrap_or(Token::End)
    }

    /// Takes a sign if it is the next token.
    pub(super) fn take(&mut self, sign: u8) -> bool {
        self.peek() == Token::Sign(sign) && self.take_bytes([sign])
    }

    pub(super) fn expect(&mut self, sign: u8) -> Result<()> {
        if self.take(sign) { Ok(()) } else { Err(self.syntax_error()) }
    }

    /// Takes these bytes if they come next, in any case.
    pub(super) fn take_bytes(&mut self, bytes: impl AsRef<[u8]>) -> bool {
        let split = self.rest.split_at_checked(bytes.as_ref().len());
        split.filter(|(next, _)| next.eq_ignore_ascii_case(bytes.as_ref())).map(|(_, rest)| self.rest = rest).is_some()
    }

    pub(super) fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_ascii_start();
    }

    /// What was read since an earlier position.
    pub(super) fn since(&self, earlier: &Scanner<'q>) -> &'q [u8] {
        &earlier.rest[..earlier.rest.len() - self.rest.len()]
    }

    fn cut(&mut self, length: usize) -> &'q [u8] {
        self.rest.split_off(..length).unwrap_or_default()
    }

    fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'q [u8] {
        self.cut(self.rest.iter().take_while(|byte| belongs(**byte)).count())
    }

    /// Takes the token that begins here, if one does.
    fn token(&mut self) -> Option<Token<'q>> {
        let (start, Some(&first)) = (*self, self.rest.first()) else { return Some(Token::End) };
        for (bytes, token) in [("=>", Token::Arrow), ("ismissing(", Token::Missing), ("w'", Token::Wildcard)] {
            if self.take_bytes(bytes) {
                return Some(token);
            }
        }
        if self.take_bytes("@") {
            return self.word().map(Token::Field);
        }
        let before = self.take_bytes("*");
        if let Some(text) = self.text() {
            let may_have_star = self.settings.dialect > 1 || !matches!(text, Text::Quoted(_));
            return Some(Token::Text(text, Stars { before, after: may_have_star && self.take_bytes("*") }));
        }
        self.rest = &start.rest[1..];
        SIGNS.contains(&first).then_some(Token::Sign(first))
    }

    fn text(&mut self) -> Option<Text<'q>> {
        if self.take_bytes("$") {
            return self.word().map(Text::Parameter);
        }
        match { *self }.number_token() {
            Some(number) if { *self }.word().is_none_or(|word| word.len() <= number.len()) => {
                Some(Text::Number(self.cut(number.len())))
            }
            Some(_) | None => self.word().map(Text::Word).or_else(|| self.quoted().map(Text::Quoted)),
        }
    }

    fn word(&mut self) -> Option<&'q [u8]> {
        let mut length = 0;
        loop {
            match self.rest[length..] {
                [b'\\', byte, ..] if is_escapable(byte) => length += 2,
                [byte, ..] if is_in_word(byte) => length += 1,
                _ => return (length > 0).then(|| self.cut(length)),
            }
        }
    }

    /// Dialect 1 has a plus sign or an apostrophe only before `inf`, which it knows only in lowercase.
    fn number_token(&mut self) -> Option<&'q [u8]> {
        let (start, is_later) = (*self, self.settings.dialect > 1);
        let digits = |input: &mut Self| !input.take_while(|byte| byte.is_ascii_digit()).is_empty();
        let has_plus = !self.take_bytes("-") && (self.take_bytes("+") || !is_later && self.take_bytes("'"));
        if (is_later || self.rest.starts_with(b"inf")) && self.take_bytes("inf") {
            return Some(self.since(&start));
        }
        if has_plus && !is_later || !digits(self) {
            return None;
        }
        for beginnings in [&["."][..], if is_later { &["e-", "e+", "e"] } else { &["e-", "e"] }] {
            let mut longer = *self;
            if beginnings.iter().any(|bytes| longer.take_bytes(bytes)) && digits(&mut longer) {
                *self = longer;
            }
        }
        Some(self.since(&start))
    }

    /// From dialect 2 on, a single quote begins a quoted text too, unless it follows a word.
    pub(super) fn quoted(&mut self) -> Option<&'q [u8]> {
        let follows_word = self.query[..self.query.len() - self.rest.len()].last().is_some_and(|it| is_in_word(*it));
        let (quote, rest) = self.rest.split_first()?;
        let is_quote = *quote == b'"' || *quote == b'\'' && self.settings.dialect > 1 && !follows_word;
        let mut inner = is_quote.then_some(Scanner { rest, ..*self })?;
        inner.until(&[*quote]).inspect(|_| self.rest = &inner.rest[1..])
    }

    /// Takes bytes up to the first of `ends` that has no backslash. They keep their backslashes.
    pub(super) fn until(&mut self, ends: &[u8]) -> Option<&'q [u8]> {
        text::unescaped_position(self.rest, ends).map(|length| self.cut(length))
    }

    /// Returns the bytes of a text, or the value of a parameter.
    pub(super) fn resolve(&self, text: Text<'q>) -> Result<&'q [u8]> {
        match text {
            Text::Word(bytes) | Text::Number(bytes) | Text::Quoted(bytes) => Ok(bytes),
            Text::Parameter(name) => {
                let unknown = || format!("ERR No such parameter `{}`", Error::quote(name)).into();
                self.settings.parameters.get(name).map(Vec::as_slice).ok_or_else(unknown)
            }
        }
    }

    /// Takes a text without stars, and resolves it.
    pub(super) fn value(&mut self) -> Result<&'q [u8]> {
        let Token::Text(text, Stars::NONE) = self.peek() else { return Err(self.syntax_error()) };
        self.next();
        self.resolve(text)
    }

    /// Takes a number of a range or a comparison.
    pub(super) fn number(&mut self) -> Result<Number> {
        self.take_while(|byte| byte.is_ascii_whitespace() || byte == b',');
        let at = *self;
        let is_negated = self.take_bytes("-$");
        let number = if is_negated || self.take_bytes("$") || self.take_bytes("+$") {
            let name = self.word().ok_or_else(|| at.syntax_error())?;
            match self.resolve(Text::Parameter(name))? {
                [b'-', value @ ..] if is_negated => Number::parse(value),
                [b'+', value @ ..] | value if is_negated => Number::parse(&[b"-", value].concat()),
                value => Number::parse(value),
            }
        } else {
            match self.take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte)) {
                [b'.', ..] | [b'+' | b'-', b'.', ..] => return Err(at.quirk("ignores this point", "write 0 before it")),
                digits => Number::parse(digits),
            }
        };
        number.ok_or_else(|| at.located("Syntax error: expected a number"))
    }

    pub(super) fn float(&mut self) -> Result<f64> {
        self.number().map(|number| number::nearest(number.bytes()))
    }

    pub(super) fn bound(&mut self) -> Result<Bound<Number>> {
        self.take_while(|byte| byte.is_ascii_whitespace() || byte == b',');
        if self.take_bytes("(") { self.number().map(Excluded) } else { self.number().map(Included) }
    }

    /// Reads a bound that is a whole argument.
    pub(super) fn whole_bound(mut self) -> Result<Bound<Number>> {
        self.bound().and_then(|bound| if self.rest.is_empty() { Ok(bound) } else { Err(self.syntax_error()) })
    }

    /// Clients look for these words at the very beginning.
    pub(super) fn syntax_error(&self) -> Error {
        self.located("Syntax error")
    }

    pub(super) fn error(&self, what: &str) -> Error {
        self.located(&format!("ERR {what}"))
    }

    /// The refusal of a query to which RediSearch gives an answer that its author cannot have meant.
    pub(super) fn quirk(&self, what: &str, advice: &str) -> Error {
        format!("{}: RediSearch {what}; {advice}", self.syntax_error().text()).into()
    }

    /// Returns an error with this position, in the form of RediSearch.
    fn located(&self, what: &str) -> Error {
        let offset = self.query.len() - self.rest.len();
        let near = if self.rest.is_empty() { &self.query[offset.saturating_sub(20)..] } else { self.rest };
        let near = near.strip_prefix(b"@").unwrap_or(near);
        let word = text::take_word(&mut &near[..near.len().min(64)]);
        let near = if word.is_empty() || self.rest.is_empty() { &near[..near.len().min(20)] } else { &word };
        Error::new(format!("{what} at offset {offset} near {}", Error::quote(near)))
    }
}
