//! Numbers: integers from -2^63 to 2^64 - 1, and finite floats of 64 bits.

use outboard_sdk::Reply;
use outboard_sdk::args::{parse_i64, parse_u64};

/// A number of a document. The text of a float always has a point or an exponent.
#[derive(Copy, Clone, PartialEq, Debug)]
pub(crate) enum Number {
    Integer(i128),
    Float(f64),
}

impl Number {
    /// Returns an integer, if it is in range.
    pub(crate) fn integer(value: i128) -> Option<Number> {
        (i128::from(i64::MIN)..=i128::from(u64::MAX)).contains(&value).then_some(Number::Integer(value))
    }

    /// Returns a float, if it is finite.
    pub(crate) fn float(value: f64) -> Option<Number> {
        value.is_finite().then_some(Number::Float(value))
    }

    /// Reads the text of a number. An integer that is out of range becomes a float, and so does -0.
    pub(crate) fn parse(text: &[u8]) -> Option<Number> {
        match parse_i64(text).map(i128::from).or_else(|| parse_u64(text).map(i128::from)) {
            Some(value) => Some(Number::Integer(value)),
            None => Number::float(str::from_utf8(text).ok()?.parse().ok()?),
        }
    }

    /// Returns the nearest float.
    pub(crate) fn to_f64(self) -> f64 {
        match self {
            Number::Integer(value) => value as f64,
            Number::Float(value) => value,
        }
    }

    /// Appends the shortest text that is read as the same number.
    pub(crate) fn push_to(self, out: &mut Vec<u8>) {
        match self {
            Number::Integer(value) => serde_json::to_writer(out, &value),
            Number::Float(value) => serde_json::to_writer(out, &value),
        }
        .expect("writing to a Vec does not fail");
    }
}

impl Reply for Number {
    fn write(&self, out: &mut Vec<u8>) {
        match *self {
            Number::Integer(value @ ..0) => (value as i64).write(out),
            Number::Integer(value) => (value as u64).write(out),
            Number::Float(value) => value.write(out),
        }
    }
}
