//! Commands that change numbers, strings and booleans.

use outboard_sdk::reply::{Encoded, encode};
use outboard_sdk::{Command, Error, Key, Protocol, Result, Store, Value, command, commands};

use super::{update, wrong_type};
use crate::path::Path;
use crate::text::{Document, Kind, Number, string};

pub(crate) const COMMANDS: &[Command] = commands![numincrby, nummultby, numpowby, strappend, toggle];

/// JSON.NUMINCRBY key path number -- adds to numbers, and returns the results.
#[command(write, frees, name = "JSON.NUMINCRBY")]
fn numincrby(store: &mut Store, key: Key, path: Path, by: Document) -> Result<Encoded> {
    let operation =
        Operation { event: "json.numincrby", integers: |a, b| Some(a.checked_add(b)), floats: |a, b| a + b };
    calculate(store, &key, &path, &by, &operation)
}

/// JSON.NUMMULTBY key path number -- multiplies numbers, and returns the results.
#[command(write, frees, name = "JSON.NUMMULTBY")]
fn nummultby(store: &mut Store, key: Key, path: Path, by: Document) -> Result<Encoded> {
    let operation =
        Operation { event: "json.nummultby", integers: |a, b| Some(a.checked_mul(b)), floats: |a, b| a * b };
    calculate(store, &key, &path, &by, &operation)
}

/// JSON.NUMPOWBY key path number -- raises numbers to a power, and returns the results.
#[command(write, frees, name = "JSON.NUMPOWBY")]
fn numpowby(store: &mut Store, key: Key, path: Path, by: Document) -> Result<Encoded> {
    let integers = |base: i128, exponent| u32::try_from(exponent).ok().map(|exponent| base.checked_pow(exponent));
    calculate(store, &key, &path, &by, &Operation { event: "json.numpowby", integers, floats: f64::powf })
}

struct Operation {
    event: &'static str,
    /// Returns `None` if the result has to be a float, and `Some(None)` for an overflow.
    integers: fn(i128, i128) -> Option<Option<i128>>,
    floats: fn(f64, f64) -> f64,
}

impl Operation {
    fn apply(&self, old: Number, by: Number) -> Result<Number> {
        if let (Number::Integer(old), Number::Integer(by)) = (old, by)
            && let Some(result) = (self.integers)(old, by)
        {
            return result.and_then(Number::integer).ok_or(Error::constant("ERR numeric overflow"));
        }
        Number::float((self.floats)(old.to_f64(), by.to_f64())).ok_or(NOT_A_NUMBER)
    }
}

const NOT_A_NUMBER: Error = Error::constant("ERR result is not a number");

/// Replies with a list of numbers in RESP3, also for a legacy path, and with JSON text in RESP2.
fn calculate(store: &mut Store, key: &[u8], path: &Path, by: &Document, operation: &Operation) -> Result<Encoded> {
    let results = update(store, key, path, (Kind::Number, operation.event), |_, value, out| {
        let by = Number::parse(by.text()).ok_or(Error::constant("ERR bad input number"))?;
        let result = operation.apply(Number::parse(value).ok_or(NOT_A_NUMBER)?, by)?;
        result.push_to(out);
        Ok(result)
    })?;
    if store.context().protocol == Protocol::Resp3 {
        return Ok(Encoded(encode(&results.0)));
    }
    let mut text = Vec::new();
    if path.is_legacy {
        results.last(path, Kind::Number)?.push_to(&mut text);
    } else {
        text.push(b'[');
        for result in results.0 {
            match result {
                Some(number) => number.push_to(&mut text),
                None => text.extend(b"null"),
            }
            text.push(b',');
        }
        text.pop_if(|last| *last == b',');
        text.push(b']');
    }
    Ok(Encoded(encode(&text)))
}

/// JSON.STRAPPEND key [path] json -- appends a JSON string to strings, and returns their lengths.
#[command(write, name = "JSON.STRAPPEND")]
fn strappend(store: &mut Store, key: Key, first: Value, second: Option<Document>) -> Result<Encoded> {
    let (path, suffix) = match second {
        Some(suffix) => (Path::parse(String::from_utf8(first.0).map_err(|_| Error::NOT_UTF8)?)?, suffix),
        None => (Path::legacy_root(), Document::parse(&first)?),
    };
    let results = update(store, &key, &path, (Kind::String, "json.strappend"), |_, value, out| {
        let rest = suffix.text().strip_prefix(b"\"").ok_or_else(|| wrong_type("string", suffix.text()))?;
        let start = out.len();
        out.extend_from_slice(&value[..value.len() - 1]);
        out.extend_from_slice(rest);
        Ok(string::content(&out[start..]).len())
    })?;
    results.reply(&path, Kind::String)
}

/// JSON.TOGGLE key path -- negates booleans, and returns their new values.
#[command(write, name = "JSON.TOGGLE")]
fn toggle(store: &mut Store, key: Key, path: Path) -> Result<Encoded> {
    let word = |is_true| if is_true { "true" } else { "false" };
    let results = update(store, &key, &path, (Kind::Boolean, "json.toggle"), |_, value, out| {
        out.extend(word(value != b"true").as_bytes());
        Ok(i8::from(value != b"true"))
    })?;
    if path.is_legacy {
        return Ok(Encoded(encode(&word(results.last(&path, Kind::Boolean)? == 1))));
    }
    results.reply(&path, Kind::Boolean)
}
