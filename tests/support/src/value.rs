//! Reads a reply as a tree that keeps the differences of its encoding, and encodes commands. This
//! shares no code with `outboard-resp`, whose output it checks.

use std::fmt;
use std::io::{self, BufRead, Write};

/// A value of RESP2 or RESP3.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd)]
pub enum Value {
    /// The sign and the text of a value of one line, such as `:7`, `,1.5`, `-ERR …`, `_` or `$-1`.
    /// Invalid UTF-8 becomes U+FFFD.
    Line(char, String),
    /// A bulk string or a verbatim string.
    Bulk(Vec<u8>),
    /// The sign and the elements of an array, set, map or push. A map has keys and values in turn.
    Many(char, Vec<Value>),
}

impl Value {
    /// Parses bytes that must be exactly one value.
    pub fn parse(mut bytes: &[u8]) -> Value {
        let value = Value::read(&mut bytes).expect("the reply is in RESP").expect("the reply is not empty");
        assert!(bytes.is_empty(), "the reply is one value");
        value
    }

    /// Reads the next value. Returns `None` if the input ends before it begins.
    pub fn read(input: &mut impl BufRead) -> io::Result<Option<Value>> {
        Value::read_and_copy(input, &mut io::sink())
    }

    /// Like [`Value::read`], and writes the bytes that it has read to `copy`.
    pub fn read_and_copy(input: &mut impl BufRead, copy: &mut impl Write) -> io::Result<Option<Value>> {
        let mut line = Vec::new();
        let read = input.read_until(b'\n', &mut line);
        copy.write_all(&line)?;
        if read? == 0 {
            return Ok(None);
        }
        let [sign, text @ .., b'\r', b'\n'] = line.as_slice() else { return Err(malformed(&line)) };
        let (sign, text) = (char::from(*sign), String::from_utf8_lossy(text));
        let value = match (sign, text.parse::<usize>()) {
            ('$' | '=', Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                input.read_exact(&mut bytes)?;
                copy.write_all(&bytes)?;
                if !bytes.ends_with(b"\r\n") {
                    return Err(malformed(&bytes));
                }
                bytes.truncate(length);
                Value::Bulk(bytes)
            }
            ('*' | '~' | '%' | '>', Ok(count)) => {
                let count = if sign == '%' { 2 * count } else { count };
                let element = |_| Value::read_and_copy(input, copy)?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into());
                Value::Many(sign, (0..count).map(element).collect::<io::Result<_>>()?)
            }
            _ => Value::Line(sign, text.into_owned()),
        };
        Ok(Some(value))
    }

    /// Whether the value is an error.
    pub fn is_error(&self) -> bool {
        matches!(self, Value::Line('-', _))
    }

    /// The elements of an array, set or map. Other values have none.
    pub fn elements(&self) -> &[Value] {
        if let Value::Many(_, elements) = self { elements } else { &[] }
    }

    /// The bytes of a string, or the text of a line. Other values have none.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Value::Line(_, text) => text.as_bytes(),
            Value::Bulk(bytes) => bytes,
            Value::Many(..) => &[],
        }
    }

    /// The number in an integer, a double or a string.
    pub fn number(&self) -> Option<f64> {
        std::str::from_utf8(self.bytes()).ok()?.parse().ok()
    }

    /// Returns the value with its elements sorted in groups of this size.
    pub fn sorted(&self, group: usize) -> Value {
        let Value::Many(sign, elements) = self else { return self.clone() };
        let mut groups: Vec<&[Value]> = elements.chunks(group).collect();
        groups.sort();
        Value::Many(*sign, groups.concat())
    }
}

/// Encodes a command as an array of bulk strings.
pub fn command<A: AsRef<[u8]>>(arguments: impl IntoIterator<Item = A>) -> Vec<u8> {
    let mut count = 0;
    let mut body = Vec::new();
    for argument in arguments {
        let argument = argument.as_ref();
        count += 1;
        body.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        body.extend_from_slice(argument);
        body.extend_from_slice(b"\r\n");
    }
    [format!("*{count}\r\n").as_bytes(), &body].concat()
}

fn malformed(bytes: &[u8]) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("malformed reply: {}", quoted(bytes)))
}

/// Quotes bytes as `redis-cli` does, and shortens them if they are long.
pub fn quoted(bytes: &[u8]) -> String {
    match bytes.len() {
        1..=200 if bytes.iter().all(u8::is_ascii_graphic) => String::from_utf8_lossy(bytes).into_owned(),
        0..=200 => format!("\"{}\"", bytes.escape_ascii()),
        length => format!("\"{}\"…({length} bytes)", bytes[..40].escape_ascii()),
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Line(sign, text) => write!(f, "{sign}{text}"),
            Value::Bulk(bytes) => write!(f, "${}", quoted(bytes)),
            Value::Many(sign, elements) => write!(f, "{sign}{elements:?}"),
        }
    }
}
