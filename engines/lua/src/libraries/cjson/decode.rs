//! `cjson.decode`.

use super::{Choice, Settings};
use crate::api::{Lua, LuaError, NESTING_MAX, Outcome, Table, Val, Word, failure, until_zero};
use crate::numbers;

pub(super) fn decode(lua: &mut Lua, settings: Settings, text: &[u8]) -> Outcome<Val> {
    if let [0, _, ..] | [_, 0, ..] = text {
        return Err(failure("JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut decoder = Decoder { lua, settings, text: until_zero(text), at: 0, token_start: 0 };
    let first = decoder.token();
    let value = decoder.value(first, 0)?;
    match decoder.token() {
        Token::End => Ok(value.val()),
        other @ (Token::Mark(_) | Token::Scalar(_) | Token::Invalid(_)) => Err(decoder.unexpected(other, "the end")),
    }
}

#[derive(Copy, Clone, PartialEq)]
enum Token {
    /// A bracket, a comma or a colon.
    Mark(u8),
    Scalar(Word),
    Invalid(&'static str),
    End,
}

struct Decoder<'a> {
    lua: &'a mut Lua,
    settings: Settings,
    text: &'a [u8],
    at: usize,
    /// The offset of the last token, or of the flaw in it.
    token_start: usize,
}

impl Decoder<'_> {
    #[inline(always)]
    fn value(&mut self, first: Token, depth: u32) -> Outcome<Word> {
        match first {
            Token::Scalar(value) => Ok(value),
            Token::Mark(b'[') => self.array(depth + 1),
            Token::Mark(b'{') => self.object(depth + 1),
            Token::Mark(_) | Token::Invalid(_) | Token::End => Err(self.unexpected(first, "value")),
        }
    }

    /// Reads the rest of an array.
    fn array(&mut self, depth: u32) -> Outcome<Word> {
        let mut elements = Vec::new();
        let mut goes_on = self.has_first_member(b']', depth)?;
        while goes_on {
            let token = self.token();
            elements.push(self.value(token, depth)?);
            goes_on = self.has_next_member(b']', "comma or array end")?;
        }
        Ok(self.lua.array(elements).into())
    }

    /// Reads the rest of an object.
    fn object(&mut self, depth: u32) -> Outcome<Word> {
        let mut goes_on = self.has_first_member(b'}', depth)?;
        let table = self.lua.heap.add_table(Table::with_sizes(0, goes_on.into()));
        while goes_on {
            let key = self.key()?;
            let token = self.token();
            let value = self.value(token, depth)?;
            self.lua.heap.set(table, key, value);
            goes_on = self.has_next_member(b'}', "comma or object end")?;
        }
        Ok(Val::Table(table).into())
    }

    #[inline(always)]
    fn has_first_member(&mut self, close: u8, depth: u32) -> Outcome<bool> {
        if depth > self.settings.decode_depth_max.min(NESTING_MAX) {
            return Err(failure(format!("Found too many nested data structures ({depth}) at character {}", self.at)));
        }
        Ok(!self.skip(close))
    }

    #[inline(always)]
    fn has_next_member(&mut self, close: u8, expected: &str) -> Outcome<bool> {
        if self.skip(b',') {
            Ok(true)
        } else if self.skip(close) {
            Ok(false)
        } else {
            Err(self.unexpected_next(expected))
        }
    }

    /// Reads the key of an object's member, and the colon after it.
    #[inline(always)]
    fn key(&mut self) -> Outcome<Word> {
        match self.token() {
            Token::Scalar(key) if matches!(key.val(), Val::Str(_)) => {
                if self.skip(b':') {
                    Ok(key)
                } else {
                    Err(self.unexpected_next("colon"))
                }
            }
            other @ (Token::Mark(_) | Token::Scalar(_) | Token::Invalid(_) | Token::End) => {
                Err(self.unexpected(other, "object key string"))
            }
        }
    }

    #[cold]
    fn unexpected_next(&mut self, expected: &str) -> LuaError {
        let token = self.token();
        self.unexpected(token, expected)
    }

    #[cold]
    fn unexpected(&self, token: Token, expected: &str) -> LuaError {
        let found = match token {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b':') => "T_COLON",
            Token::Mark(_) => "T_COMMA",
            Token::Scalar(value) => match value.val() {
                Val::Str(_) => "T_STRING",
                Val::Num(_) => "T_NUMBER",
                Val::Bool(_) => "T_BOOLEAN",
                Val::Nil | Val::Table(_) | Val::Function(_) | Val::Thread(_) | Val::Null => "T_NULL",
            },
            Token::Invalid(flaw) => flaw,
            Token::End => "T_END",
        };
        failure(format!("Expected {expected} but found {found} at character {}", self.token_start + 1))
    }

    /// Skips spaces, and returns the byte after them, or 0 at the end.
    #[inline(always)]
    fn peek(&mut self) -> u8 {
        loop {
            match self.text.get(self.at) {
                Some(byte @ b'!'..) => return *byte,
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.at = self.at.wrapping_add(1),
                other => return other.copied().unwrap_or(0),
            }
        }
    }

    /// Reads the next token if it is this mark.
    #[inline(always)]
    fn skip(&mut self, mark: u8) -> bool {
        let is_there = self.peek() == mark;
        if is_there {
            self.at = self.at.wrapping_add(1);
        }
        is_there
    }

    #[inline(always)]
    fn token(&mut self) -> Token {
        let first = self.peek();
        self.token_start = self.at;
        let (token, length) = match first {
            b'"' => return self.string(),
            b'1'..=b'9' if let Some((number, length)) = numbers::short_decimal(&self.text[self.at..]) => {
                (Token::Scalar(Val::Num(number).into()), length)
            }
            b'{' | b'}' | b'[' | b']' | b',' | b':' => (Token::Mark(first), 1),
            _ => self.other_token(),
        };
        self.at += length;
        token
    }

    /// Returns a token that is no string and no mark, and its length.
    fn other_token(&self) -> (Token, usize) {
        match &self.text[self.at..] {
            [] => (Token::End, 0),
            [b't', b'r', b'u', b'e', ..] => (Token::Scalar(Val::Bool(true).into()), 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Token::Scalar(Val::Bool(false).into()), 5),
            [b'n', b'u', b'l', b'l', ..] => (Token::Scalar(Val::Null.into()), 4),
            rest => number(rest, self.settings.decodes_invalid == Choice::On),
        }
    }

    fn string(&mut self) -> Token {
        let mut bytes = Vec::new();
        self.at += 1;
        let flaw = loop {
            let rest = &self.text[self.at..];
            let plain = rest.iter().position(|byte| matches!(byte, b'"' | b'\\')).unwrap_or(rest.len());
            self.at += plain;
            if bytes.is_empty() && rest.get(plain) == Some(&b'"') {
                self.at += 1;
                return Token::Scalar(self.lua.string(&rest[..plain]).into());
            }
            bytes.extend_from_slice(&rest[..plain]);
            let (character, length) = match &rest[plain..] {
                [] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return Token::Scalar(self.lua.owned_string(bytes).into());
                }
                [_, byte @ (b'"' | b'\\' | b'/'), ..] => (char::from(*byte), 2),
                [_, b'b', ..] => ('\x08', 2),
                [_, b't', ..] => ('\t', 2),
                [_, b'n', ..] => ('\n', 2),
                [_, b'f', ..] => ('\x0c', 2),
                [_, b'r', ..] => ('\r', 2),
                escape @ [_, b'u', ..] => match unicode(escape) {
                    Some(character) => (character, 6 * character.len_utf16()),
                    None => break "invalid unicode escape code",
                },
                _ => break "invalid escape code",
            };
            bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            self.at += length;
        };
        self.token_start = self.at;
        Token::Invalid(flaw)
    }
}

/// Decodes `\uXXXX`, or two of them that form a surrogate pair.
fn unicode(escapes: &[u8]) -> Option<char> {
    let unit = |escape: &[u8; 6]| {
        let add = |unit: u16, digit: &u8| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16);
        escape.strip_prefix(b"\\u")?.iter().try_fold(0, add)
    };
    char::decode_utf16(escapes.as_chunks().0.iter().map_while(unit)).next()?.ok()
}

/// Returns the number at the start of a text, and its length.
fn number(text: &[u8], accepts_invalid: bool) -> (Token, usize) {
    let looks_valid = matches!(text[0], b'-' | b'0'..=b'9');
    let is_json = match text.strip_prefix(b"-").unwrap_or(text) {
        [b'0', b'x' | b'X' | b'0'..=b'9', ..] => false,
        rest => looks_valid && !rest.first().is_some_and(u8::is_ascii_alphabetic),
    };
    match numbers::parse_prefix(text) {
        Some((number, length)) if text[0] != b'.' && (is_json || accepts_invalid) => {
            (Token::Scalar(Val::Num(number).into()), length)
        }
        _ if looks_valid || (text[0] == b'+' && accepts_invalid) => (Token::Invalid("invalid number"), 0),
        _ => (Token::Invalid("invalid token"), 0),
    }
}
