//! Divides source code into tokens, and counts its lines.

use super::{Result, SyntaxError};
use crate::api::until_zero;
use crate::machine::{StringRef, Strings};
use crate::numbers;

#[derive(Copy, Clone)]
pub(super) enum Token {
    Name(StringRef),
    Text(StringRef),
    Number(f64),
    Symbol(Symbol),
    /// A byte that has no meaning in Lua.
    Stray(u8),
}

macro_rules! symbols {
    ($($name:ident $text:literal)*) => {
        /// A keyword, a sign, or the end of the source.
        #[derive(Copy, Clone, Eq, PartialEq)]
        pub(super) enum Symbol { $($name),* }

        impl Symbol {
            #[inline(always)]
            fn of(text: &[u8]) -> Option<Symbol> {
                match text { $($text => Some(Symbol::$name),)* _ => None }
            }

            pub(super) fn text(self) -> &'static str {
                str::from_utf8(match self { $(Symbol::$name => $text),* }).expect("symbols are ASCII")
            }
        }
    };
}

symbols! {
    And b"and"  Break b"break"  Do b"do"  Else b"else"  ElseIf b"elseif"  End b"end"  False b"false"  For b"for"
    Function b"function"  If b"if"  In b"in"  Local b"local"  Nil b"nil"  Not b"not"  Or b"or"  Repeat b"repeat"
    Return b"return"  Then b"then"  True b"true"  Until b"until"  While b"while"
    Plus b"+"  Minus b"-"  Star b"*"  Slash b"/"  Percent b"%"  Caret b"^"  Hash b"#"  Concat b".."
    Equal b"=="  Unequal b"~="  Less b"<"  LessOrEqual b"<="  Greater b">"  GreaterOrEqual b">="
    OpenParen b"("  CloseParen b")"  OpenBrace b"{"  CloseBrace b"}"  OpenBracket b"["  CloseBracket b"]"
    Assign b"="  Semicolon b";"  Colon b":"  Comma b","  Dot b"."  Dots b"..."  Eof b"<eof>"
}

pub(super) struct Lexer<'a> {
    pub(super) strings: &'a mut Strings,
    /// The line in which the last token ends.
    pub(super) line: u32,
    /// The source from the start of the last token on.
    start: &'a [u8],
    /// The source after the last token.
    rest: &'a [u8],
}

impl<'a> Lexer<'a> {
    pub(super) fn new(source: &'a [u8], strings: &'a mut Strings) -> Lexer<'a> {
        Lexer { strings, line: 1, start: source, rest: source }
    }

    #[inline(never)]
    pub(super) fn next(&mut self) -> Result<Token> {
        self.skip_gap()?;
        self.start = self.rest;
        let length = match self.rest {
            [] => return Ok(Token::Symbol(Symbol::Eof)),
            [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => {
                let word = self.take_while(is_word);
                return Ok(Symbol::of(word).map_or_else(|| Token::Name(self.strings.intern(word)), Token::Symbol));
            }
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => return self.number().map(Token::Number),
            [b'"' | b'\'', ..] => return self.quoted().map(|text| Token::Text(self.strings.adopt(text))),
            [b'[', b'[' | b'=', ..] => return self.long_string().map(|text| Token::Text(self.strings.adopt(text))),
            [b'.', b'.', b'.', ..] => 3,
            [b'.', b'.', ..] | [b'=' | b'~' | b'<' | b'>', b'=', ..] => 2,
            _ => 1,
        };
        let sign = self.take(length);
        Ok(Symbol::of(sign).map_or(Token::Stray(sign[0]), Token::Symbol))
    }

    /// An error that quotes the last token.
    #[cold]
    pub(super) fn error_at(&self, token: Token, problem: &str) -> Box<SyntaxError> {
        let written = self.written();
        match token {
            Token::Stray(0) => SyntaxError::new(self.line, problem),
            Token::Stray(byte) if byte.is_ascii_control() => self.error(problem, format!("char({byte})").as_bytes()),
            Token::Symbol(symbol) => self.error(problem, symbol.text().as_bytes()),
            Token::Text(text) => {
                let quote = long_bracket(written, b'[').unwrap_or(1);
                let parts = [&written[..quote], self.strings.get(text), &written[written.len() - quote..]];
                self.error(problem, &parts.concat())
            }
            Token::Name(_) | Token::Number(_) | Token::Stray(_) => self.error(problem, written),
        }
    }

    #[cold]
    fn error(&self, problem: &str, near: &[u8]) -> Box<SyntaxError> {
        SyntaxError::new(self.line, [problem.as_bytes(), b" near '", until_zero(near), b"'"].concat())
    }

    /// The source of the last token, as far as it has been read.
    fn written(&self) -> &'a [u8] {
        &self.start[..self.start.len() - self.rest.len()]
    }

    #[inline(always)]
    fn take(&mut self, length: usize) -> &'a [u8] {
        self.rest.split_off(..length).expect("the caller has seen these bytes")
    }

    #[inline(always)]
    fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'a [u8] {
        self.take(self.rest.iter().position(|byte| !belongs(*byte)).unwrap_or(self.rest.len()))
    }

    /// Skips a line break of one or two bytes. Returns whether there was one.
    fn skip_line_break(&mut self) -> bool {
        self.rest = match self.rest {
            [b'\r', b'\n', rest @ ..] | [b'\n', b'\r', rest @ ..] | [b'\r' | b'\n', rest @ ..] => rest,
            _ => return false,
        };
        self.line += 1;
        true
    }

    /// Skips white space and comments.
    fn skip_gap(&mut self) -> Result {
        loop {
            match self.rest {
                [b' ' | b'\t' | 0x0b | 0x0c, rest @ ..] => self.rest = rest,
                [b'\r' | b'\n', ..] => _ = self.skip_line_break(),
                [b'-', b'-', rest @ ..] => {
                    self.rest = rest;
                    match long_bracket(rest, b'[') {
                        Some(bracket) => _ = self.bracketed(bracket, "unfinished long comment")?,
                        None => _ = self.take_while(|byte| !matches!(byte, b'\r' | b'\n')),
                    }
                }
                _ => return Ok(()),
            }
        }
    }

    fn number(&mut self) -> Result<f64> {
        self.take_while(|byte| byte.is_ascii_digit() || byte == b'.');
        if let [b'e' | b'E', b'+' | b'-', rest @ ..] = self.rest {
            self.rest = rest;
        }
        self.take_while(is_word);
        numbers::parse(self.written()).ok_or_else(|| self.error("malformed number", self.written()))
    }

    fn quoted(&mut self) -> Result<Vec<u8>> {
        let (quote, mut text) = (self.take(1)[0], Vec::new());
        let problem = loop {
            text.extend_from_slice(self.take_while(|byte| byte != quote && !matches!(byte, b'\\' | b'\r' | b'\n')));
            match self.rest {
                [] | [b'\\'] => return Err(self.error("unfinished string", b"<eof>")),
                [b'\r' | b'\n', ..] => break "unfinished string",
                [b'\\', ..] => match self.escape() {
                    Some(byte) => text.push(byte),
                    None => break "escape sequence too large",
                },
                [_quote, rest @ ..] => {
                    self.rest = rest;
                    return Ok(text);
                }
            }
        };
        Err(self.error(problem, &[&[quote], &text[..]].concat()))
    }

    /// Reads an escape sequence. Returns `None` for a number that is no byte.
    fn escape(&mut self) -> Option<u8> {
        self.take(1);
        if self.skip_line_break() {
            return Some(b'\n');
        }
        let digits = self.take(self.rest.iter().take(3).take_while(|byte| byte.is_ascii_digit()).count());
        if !digits.is_empty() {
            return digits.iter().try_fold(0u8, |number, digit| number.checked_mul(10)?.checked_add(digit - b'0'));
        }
        // These letters stand for the bytes from 7 on.
        let letter = self.take(1)[0];
        Some(b"abtnvfr".iter().position(|known| *known == letter).map_or(letter, |at| 7 + at as u8))
    }

    fn long_string(&mut self) -> Result<Vec<u8>> {
        if let Some(bracket) = long_bracket(self.rest, b'[') {
            return self.bracketed(bracket, "unfinished long string");
        }
        self.take(1);
        self.take_while(|byte| byte == b'=');
        Err(self.error("invalid long string delimiter", self.written()))
    }

    /// Reads the text between two long brackets of this length.
    fn bracketed(&mut self, bracket: usize, unfinished: &str) -> Result<Vec<u8>> {
        self.take(bracket);
        self.skip_line_break();
        let mut text = Vec::new();
        loop {
            text.extend_from_slice(self.take_while(|byte| !matches!(byte, b']' | b'\r' | b'\n')));
            match self.rest {
                [] => return Err(self.error(unfinished, b"<eof>")),
                rest if long_bracket(rest, b']') == Some(bracket) => break,
                _ => text.push(if self.skip_line_break() { b'\n' } else { self.take(1)[0] }),
            }
        }
        self.take(bracket);
        Ok(text)
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// The length of a bracket such as `[==[` or `]]`, if the text begins with one.
fn long_bracket(text: &[u8], sign: u8) -> Option<usize> {
    let inner = text.strip_prefix(&[sign])?;
    let equals = inner.iter().position(|byte| *byte != b'=')?;
    (inner[equals] == sign).then_some(equals + 2)
}
