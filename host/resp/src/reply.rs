//! Parses an engine's reply, which is one RESP3 value. Strings are slices of the received frame,
//! not copies.
//!
//! The bytes come from an engine, so malformed input is an error.

use crate::DEPTH_MAX;
use crate::token::{self, Token};
use bytes::Bytes;

/// Maximum number of values in one reply.
const VALUES_MAX: usize = 1 << 20;

/// One RESP value.
#[derive(Clone, PartialEq, Debug)]
pub enum Reply {
    /// `_`, and the RESP2 forms `$-1` and `*-1`.
    Nil,
    /// `#t` or `#f`.
    Boolean(bool),
    /// `:7`.
    Integer(i64),
    /// `,3.25`.
    Double(f64),
    /// `(3492890328409238509324850943850943825024385`. Contains the digits.
    BigNumber(Bytes),
    /// `+OK`.
    Text(Bytes),
    /// `$3 Ana`, and the verbatim string `=7 txt:Ana` without its format prefix.
    Bytes(Bytes),
    /// `-ERR …` or `!…`, as an element of an aggregate.
    Error(Bytes),
    /// `*2 …` and `>2 …`.
    Array(Vec<Reply>),
    /// `~2 …`.
    Set(Vec<Reply>),
    /// `%1 …`.
    Map(Vec<(Reply, Reply)>),
}

/// The reply is not a single RESP3 value.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
#[error("the reply is malformed at byte {at}: {what}")]
pub struct ReplyError {
    /// Position of the error, in bytes.
    pub at: usize,
    /// What is wrong.
    pub what: &'static str,
}

impl Reply {
    /// Parses one value, which must take up all of the bytes.
    pub fn parse(bytes: &Bytes) -> Result<Reply, ReplyError> {
        let mut parser = Parser { bytes, at: 0, values: 0 };
        let reply = parser.value(0)?;
        if parser.at == bytes.len() { Ok(reply) } else { Err(parser.error("extra bytes after the value")) }
    }

    /// Returns whether the reply is nil.
    pub fn is_nil(&self) -> bool {
        matches!(self, Reply::Nil)
    }

    /// Returns whether the reply is the simple string `OK`.
    pub fn is_ok(&self) -> bool {
        matches!(self, Reply::Text(text) if text.as_ref() == b"OK")
    }

    /// Returns the bytes of a string or a big number.
    pub fn as_bytes(&self) -> Option<&[u8]> {
        if let Reply::Text(bytes) | Reply::Bytes(bytes) | Reply::BigNumber(bytes) = self { Some(bytes) } else { None }
    }

    /// Converts a string or a big number into its bytes.
    pub fn into_bytes(self) -> Option<Bytes> {
        if let Reply::Text(bytes) | Reply::Bytes(bytes) | Reply::BigNumber(bytes) = self { Some(bytes) } else { None }
    }

    /// Returns the value of an integer.
    pub fn as_integer(&self) -> Option<i64> {
        if let Reply::Integer(number) = self { Some(*number) } else { None }
    }

    /// Converts an array or a set into its elements.
    pub fn into_array(self) -> Option<Vec<Reply>> {
        if let Reply::Array(values) | Reply::Set(values) = self { Some(values) } else { None }
    }
}

struct Parser<'a> {
    bytes: &'a Bytes,
    at: usize,
    values: usize,
}

impl Parser<'_> {
    fn value(&mut self, depth: usize) -> Result<Reply, ReplyError> {
        if depth > DEPTH_MAX {
            return Err(self.error("the values are nested too deeply"));
        }
        self.values += 1;
        if self.values > VALUES_MAX {
            return Err(self.error("too many values"));
        }
        let whole = self.bytes;
        let (token, rest) = token::next(&whole[self.at..]).map_err(|what| self.error(what))?;
        let begin = std::mem::replace(&mut self.at, whole.len() - rest.len());
        let malformed = |what| ReplyError { at: begin, what };
        match token {
            Token::Line(b'_', b"") | Token::Line(b'$' | b'*', _) => Ok(Reply::Nil),
            Token::Line(b'#', b"t") => Ok(Reply::Boolean(true)),
            Token::Line(b'#', b"f") => Ok(Reply::Boolean(false)),
            Token::Line(b'+', text) => Ok(Reply::Text(whole.slice_ref(text))),
            Token::Line(b'-', text) => Ok(Reply::Error(whole.slice_ref(text))),
            Token::Line(b':', digits) => {
                number(digits).map(Reply::Integer).ok_or_else(|| malformed("a number is malformed"))
            }
            Token::Line(b',', digits) => {
                number(digits).map(Reply::Double).ok_or_else(|| malformed("a number is malformed"))
            }
            Token::Line(b'(', digits) => Ok(Reply::BigNumber(whole.slice_ref(digits))),
            Token::Line(..) => Err(malformed("a value is malformed")),
            // A verbatim string begins with a format of three letters and a colon.
            Token::Blob(b'=', blob) => match blob.split_at_checked(4) {
                Some(([_, _, _, b':'], text)) => Ok(Reply::Bytes(whole.slice_ref(text))),
                Some(_) | None => Err(malformed("a verbatim string has no format")),
            },
            Token::Blob(b'!', blob) => Ok(Reply::Error(whole.slice_ref(blob))),
            Token::Blob(_, blob) => Ok(Reply::Bytes(whole.slice_ref(blob))),
            Token::Aggregate(b'%', count) => {
                let mut pair = || Ok::<_, ReplyError>((self.value(depth + 1)?, self.value(depth + 1)?));
                (0..count / 2).map(|_| pair()).collect::<Result<_, _>>().map(Reply::Map)
            }
            Token::Aggregate(kind, count) => {
                let values = (0..count).map(|_| self.value(depth + 1)).collect::<Result<_, _>>()?;
                Ok(if kind == b'~' { Reply::Set(values) } else { Reply::Array(values) })
            }
        }
    }

    fn error(&self, what: &'static str) -> ReplyError {
        ReplyError { at: self.at, what }
    }
}

fn number<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Reply, ReplyError> {
        Reply::parse(&Bytes::copy_from_slice(text.as_bytes()))
    }

    fn bytes(text: &str) -> Reply {
        Reply::Bytes(Bytes::copy_from_slice(text.as_bytes()))
    }

    #[test]
    fn every_kind_of_value_is_read() {
        assert_eq!(parse("_\r\n"), Ok(Reply::Nil));
        assert_eq!(parse("$-1\r\n"), Ok(Reply::Nil));
        assert_eq!(parse("*-1\r\n"), Ok(Reply::Nil));
        assert_eq!(parse("#t\r\n"), Ok(Reply::Boolean(true)));
        assert_eq!(parse(":-7\r\n"), Ok(Reply::Integer(-7)));
        assert_eq!(parse(",2.5\r\n"), Ok(Reply::Double(2.5)));
        assert!(parse("+OK\r\n").expect("a text").is_ok());
        assert_eq!(parse("$4\r\na\r\nb\r\n"), Ok(bytes("a\r\nb")));
        assert_eq!(parse("=7\r\ntxt:Ana\r\n"), Ok(bytes("Ana")));
        assert_eq!(parse("*2\r\n:1\r\n*0\r\n"), Ok(Reply::Array(vec![Reply::Integer(1), Reply::Array(vec![])])));
        assert_eq!(parse("~1\r\n$0\r\n\r\n"), Ok(Reply::Set(vec![bytes("")])));
        assert_eq!(parse("%1\r\n$1\r\na\r\n:1\r\n"), Ok(Reply::Map(vec![(bytes("a"), Reply::Integer(1))])));
    }

    #[test]
    fn every_truncation_and_anything_left_over_is_an_error() {
        let whole = "*3\r\n$3\r\nAna\r\n:12\r\n%1\r\n+a\r\n_\r\n";
        assert!(parse(whole).is_ok());
        for cut in 0..whole.len() {
            assert!(parse(&whole[..cut]).is_err(), "cut at {cut}");
        }
        assert!(parse("+OK\r\n+OK\r\n").is_err());
    }

    #[test]
    fn lies_about_lengths_are_errors_and_allocate_nothing_big() {
        for lie in [
            "$99999999999999999999\r\n",
            "$18446744073709551615\r\na\r\n",
            "*1000000000000\r\n:1\r\n",
            "$-2\r\n",
            "%-1\r\n",
        ] {
            assert!(parse(lie).is_err(), "{lie:?} was taken");
        }
    }

    #[test]
    fn depth_is_bounded() {
        let nested = |depth: usize| format!("{}_\r\n", "*1\r\n".repeat(depth));
        assert!(parse(&nested(DEPTH_MAX)).is_ok());
        assert!(parse(&nested(DEPTH_MAX + 1)).is_err());
    }
}
