//! The values in the rows of an aggregation.

use std::cmp::Ordering;
use std::rc::Rc;

use outboard_sdk::reply::{write_array_header, write_bytes, write_nil};
use outboard_sdk::{Error, Reply, Result};

use crate::number::{self, sorting_bits};

#[derive(Clone, Debug)]
pub(super) enum Value {
    Null,
    Number(f64),
    Text(Rc<[u8]>),
    /// It contains no further list.
    List(Rc<[Value]>),
}

impl Value {
    pub(super) fn text(text: impl AsRef<[u8]>) -> Value {
        Value::Text(text.as_ref().into())
    }

    pub(super) fn of_truth(is_true: bool) -> Value {
        Value::Number(is_true.into())
    }

    pub(super) fn is_true(&self) -> bool {
        match self {
            Value::Null => false,
            Value::Number(number) => *number != 0.0,
            Value::Text(text) => !text.is_empty(),
            Value::List(values) => !values.is_empty(),
        }
    }

    pub(super) fn as_text(&self) -> Option<&[u8]> {
        if let Value::Text(text) = self { Some(text) } else { None }
    }

    /// The elements of a list, or else the value itself.
    pub(super) fn elements(&self) -> &[Value] {
        if let Value::List(values) = self { values } else { std::slice::from_ref(self) }
    }

    pub(super) fn to_number(&self) -> Option<f64> {
        match self {
            Value::Number(number) => Some(*number),
            Value::Text(text) if text.is_empty() => Some(0.0),
            Value::Text(text) => number::float(text),
            Value::Null | Value::List(_) => None,
        }
    }

    pub(super) fn number(&self) -> Result<f64> {
        let invalid = || format!("ERR Could not convert value '{}' to a number", Error::quote(&self.to_text()));
        self.to_number().ok_or_else(|| invalid().into())
    }

    pub(super) fn to_text(&self) -> Rc<[u8]> {
        match self {
            Value::Number(number) if number.is_nan() && number.is_sign_negative() => b"-nan"[..].into(),
            Value::Number(number) => number::text(*number).as_bytes().into(),
            Value::Text(text) => Rc::clone(text),
            Value::Null | Value::List(_) => Rc::default(),
        }
    }

    /// Compares as the operators do: text beside a number is converted, and NaN equals everything.
    pub(super) fn compare(&self, other: &Value) -> Result<Ordering> {
        Ok(match (self, other) {
            (Value::Number(_), Value::Number(_) | Value::Text(_)) | (Value::Text(_), Value::Number(_)) => {
                self.number()?.partial_cmp(&other.number()?).unwrap_or(Ordering::Equal)
            }
            _ => self.cmp(other),
        })
    }

    /// Roughly the memory that it takes.
    pub(super) fn bytes(&self) -> usize {
        self.elements().iter().map(|value| 32 + value.as_text().map_or(0, <[u8]>::len)).sum()
    }

    fn sort_key(&self) -> (u8, u64, &[u8], &[Value]) {
        match self {
            Value::Null => (0, 0, &[], &[]),
            Value::Number(number) if number.is_nan() => (1, u64::MAX, &[], &[]),
            Value::Number(number) => (1, sorting_bits(*number), &[], &[]),
            Value::Text(text) => (2, 0, text, &[]),
            Value::List(values) => (3, 0, &[], values),
        }
    }
}

/// The order of SORTBY and of groups.
impl Ord for Value {
    fn cmp(&self, other: &Value) -> Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

impl PartialOrd for Value {
    fn partial_cmp(&self, other: &Value) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Value) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Value {}

impl Reply for Value {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Value::Null => write_nil(out),
            Value::Number(_) | Value::Text(_) => write_bytes(out, &self.to_text()),
            Value::List(values) => {
                write_array_header(out, values.len());
                values.iter().for_each(|value| value.write(out));
            }
        }
    }
}

/// Gives a NaN the sign that RediSearch shows on x86: that of the first operand that is NaN, or else
/// a minus.
pub(super) fn with_sign_of_nan(result: f64, operands: &[f64]) -> f64 {
    if !result.is_nan() {
        return result;
    }
    operands.iter().copied().find(|operand| operand.is_nan()).unwrap_or(-f64::NAN)
}
