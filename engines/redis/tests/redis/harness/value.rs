//! A reply as a tree that keeps every difference of its encoding.

use std::fmt;
use std::io::BufRead;

/// A value of RESP2 or RESP3.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd)]
pub(crate) enum Value {
    /// The sign and the text of a value of one line, such as `:7`, `,1.5`, `-ERR …`, `_` or `$-1`.
    Line(char, String),
    Bulk(Vec<u8>),
    /// The sign and the elements of an array, set or map. A map has keys and values in turn.
    Many(char, Vec<Value>),
}

impl Value {
    pub(crate) fn parse(mut bytes: &[u8]) -> Value {
        Value::read(&mut bytes)
    }

    pub(super) fn read(input: &mut impl BufRead) -> Value {
        let mut line = Vec::new();
        input.read_until(b'\n', &mut line).expect("a reply arrives");
        let line = String::from_utf8_lossy(line.strip_suffix(b"\r\n").expect("a reply is complete"));
        let (sign, text) = (char::from(line.as_bytes()[0]), &line[1..]);
        match (sign, text.parse::<usize>()) {
            ('$' | '=', Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                input.read_exact(&mut bytes).expect("a string is complete");
                bytes.truncate(length);
                Value::Bulk(bytes)
            }
            ('*' | '~' | '%', Ok(count)) => {
                let count = if sign == '%' { 2 * count } else { count };
                Value::Many(sign, (0..count).map(|_| Value::read(input)).collect())
            }
            _ => Value::Line(sign, text.to_owned()),
        }
    }

    pub(crate) fn is_error(&self) -> bool {
        matches!(self, Value::Line('-', _))
    }

    /// The elements of an array, set or map. Other values have none.
    pub(crate) fn elements(&self) -> &[Value] {
        if let Value::Many(_, elements) = self { elements } else { &[] }
    }

    /// The bytes of a string, or the text of a line. Other values have none.
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Value::Line(_, text) => text.as_bytes(),
            Value::Bulk(bytes) => bytes,
            Value::Many(..) => &[],
        }
    }

    /// The number in an integer, a double or a string.
    pub(crate) fn number(&self) -> Option<f64> {
        std::str::from_utf8(self.bytes()).ok()?.parse().ok()
    }

    /// Returns the value with its elements sorted in groups of this size.
    pub(crate) fn sorted(&self, group: usize) -> Value {
        let Value::Many(sign, elements) = self else { return self.clone() };
        let mut groups: Vec<&[Value]> = elements.chunks(group).collect();
        groups.sort();
        Value::Many(*sign, groups.concat())
    }
}

/// Quotes bytes as `redis-cli` does, and shortens them if they are long.
pub(super) fn quoted(bytes: &[u8]) -> String {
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
