//! `cjson.decode`.

use super::{Choice, NULL, Settings};
use crate::scripts::lua::api::{Api, Lua, LuaError, NESTING_MAX, Outcome, Val, failure, until_zero};
use crate::scripts::lua::numbers;

pub(super) fn decode(lua: &mut Lua, settings: Settings, text: &[u8]) -> Outcome<Val> {
    if let [0, _, ..] | [_, 0, ..] = text {
        return Err(failure("JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut decoder = Decoder { lua, settings, text: until_zero(text), at: 0, token_start: 0 };
    let first = decoder.token();
    let value = decoder.value(first, 0)?;
    match decoder.token() {
        Token::End => Ok(value),
        other @ (Token::Mark(_) | Token::Scalar(_) | Token::Invalid(_)) => Err(decoder.unexpected(other, "the end")),
    }
}

#[derive(Copy, Clone, PartialEq)]
enum Token {
    /// A bracket, a comma or a colon.
    Mark(u8),
    Scalar(Val),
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
    fn value(&mut self, first: Token, depth: u32) -> Outcome<Val> {
        match first {
            Token::Scalar(value) => Ok(value),
            Token::Mark(b'[') => self.table(b']', depth + 1),
            Token::Mark(b'{') => self.table(b'}', depth + 1),
            Token::Mark(_) | Token::Invalid(_) | Token::End => Err(self.unexpected(first, "value")),
        }
    }

    /// Reads the rest of an array or object, up to its closing bracket.
    fn table(&mut self, close: u8, depth: u32) -> Outcome<Val> {
        if depth > self.settings.decode_depth_max.min(NESTING_MAX) {
            return Err(failure(format!("Found too many nested data structures ({depth}) at character {}", self.at)));
        }
        let (table, is_object) = (self.lua.new_table(), close == b'}');
        let mut token = self.token();
        if token == Token::Mark(close) {
            return Ok(Val::Table(table));
        }
        for index in 1u32.. {
            let mut key = Val::Num(index.into());
            if is_object {
                key = self.key(token)?;
                token = self.token();
            }
            let value = self.value(token, depth)?;
            self.lua.set(table, key, value)?;
            token = self.token();
            if token == Token::Mark(close) {
                break;
            }
            if token != Token::Mark(b',') {
                return Err(
                    self.unexpected(token, if is_object { "comma or object end" } else { "comma or array end" })
                );
            }
            token = self.token();
        }
        Ok(Val::Table(table))
    }

    /// Checks the key of an object's member, and reads the colon after it.
    fn key(&mut self, token: Token) -> Outcome<Val> {
        let Token::Scalar(key @ Val::Str(_)) = token else { return Err(self.unexpected(token, "object key string")) };
        let colon = self.token();
        if colon == Token::Mark(b':') { Ok(key) } else { Err(self.unexpected(colon, "colon")) }
    }

    fn unexpected(&self, token: Token, expected: &str) -> LuaError {
        let found = match token {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b':') => "T_COLON",
            Token::Mark(_) => "T_COMMA",
            Token::Scalar(Val::Str(_)) => "T_STRING",
            Token::Scalar(Val::Num(_)) => "T_NUMBER",
            Token::Scalar(Val::Bool(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::Invalid(flaw) => flaw,
            Token::End => "T_END",
        };
        failure(format!("Expected {expected} but found {found} at character {}", self.token_start + 1))
    }

    fn token(&mut self) -> Token {
        while let Some(b' ' | b'\t' | b'\n' | b'\r') = self.text.get(self.at) {
            self.at += 1;
        }
        self.token_start = self.at;
        let (token, length) = match &self.text[self.at..] {
            [] => (Token::End, 0),
            [mark @ (b'{' | b'}' | b'[' | b']' | b',' | b':'), ..] => (Token::Mark(*mark), 1),
            [b'"', ..] => return self.string(),
            [b't', b'r', b'u', b'e', ..] => (Token::Scalar(Val::Bool(true)), 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Token::Scalar(Val::Bool(false)), 5),
            [b'n', b'u', b'l', b'l', ..] => (Token::Scalar(NULL), 4),
            rest => number(rest, self.settings.decodes_invalid == Choice::On),
        };
        self.at += length;
        token
    }

    fn string(&mut self) -> Token {
        let mut bytes = Vec::new();
        self.at += 1;
        let flaw = loop {
            let rest = &self.text[self.at..];
            let plain = rest.iter().position(|byte| matches!(byte, b'"' | b'\\')).unwrap_or(rest.len());
            bytes.extend_from_slice(&rest[..plain]);
            self.at += plain;
            let (character, length) = match &rest[plain..] {
                [] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return Token::Scalar(self.lua.string(&bytes));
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
            (Token::Scalar(Val::Num(number)), length)
        }
        _ if looks_valid || (text[0] == b'+' && accepts_invalid) => (Token::Invalid("invalid number"), 0),
        _ => (Token::Invalid("invalid token"), 0),
    }
}
