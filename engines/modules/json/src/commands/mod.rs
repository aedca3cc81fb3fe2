//! The commands, and what most of them share.
//!
//! With a JSONPath, a command replies with a list that has a result for each match, or nil if the
//! match has another type. With a legacy path, it replies with one result or an error: a read looks
//! at the first match, and a write changes all suitable ones and returns the last result.

pub(crate) mod arrays;
pub(crate) mod inspect;
pub(crate) mod read;
pub(crate) mod scalars;
pub(crate) mod write;

use outboard_sdk::reply::{Encoded, encode, write_array_header};
use outboard_sdk::{Error, Reply, Result, Store};

use crate::limits::{REPLY_BYTES_MAX, REPLY_TOO_LARGE};
use crate::path::{Match, Path};
use crate::text::Kind;
use crate::{DOCUMENT, edit};

const NO_KEY: Error = Error::constant("ERR could not perform this operation on a key that doesn't exist");

/// The results of a write, in the order of its matches. A match of another type has none.
struct Results<T>(Vec<Option<T>>);

impl<T: Reply> Results<T> {
    /// Returns all results, or for a legacy path the last one.
    fn reply(self, path: &Path, expected: Kind) -> Result<Encoded> {
        Ok(Encoded(if path.is_legacy { encode(&self.last(path, expected)?) } else { encode(&self.0) }))
    }
}

impl<T> Results<T> {
    fn last(self, path: &Path, expected: Kind) -> Result<T> {
        self.0.into_iter().flatten().next_back().ok_or_else(|| unsuitable(path, expected))
    }
}

/// The error for a legacy path that matches no value of a type.
fn unsuitable(path: &Path, expected: Kind) -> Error {
    path.missing(match expected {
        Kind::Array => " or not an array",
        Kind::Object => " or not an object",
        Kind::String => " or not a string",
        Kind::Boolean => " or not a bool",
        Kind::Number => " or does not contains a number",
        Kind::Null => "",
    })
}

/// Returns the name of the type of the value at the start of a text.
fn type_name(text: &[u8]) -> &'static str {
    match Kind::of(text) {
        Kind::Null => "null",
        Kind::Boolean => "boolean",
        Kind::String => "string",
        Kind::Array => "array",
        Kind::Object => "object",
        Kind::Number if crate::text::value_at(text, 0).iter().any(|byte| b".e".contains(byte)) => "number",
        Kind::Number => "integer",
    }
}

fn wrong_type(expected: &str, found: &[u8]) -> Error {
    Error::new(format!("WRONGTYPE wrong type of path value - expected {expected} but found {}", type_name(found)))
}

/// Changes all matches of one type. `change` is given a match's depth and value, and appends the
/// new value. The document is saved only if there is such a match.
fn update<T>(
    store: &mut Store,
    key: &[u8],
    path: &Path,
    (kind, event): (Kind, &str),
    mut change: impl FnMut(usize, &[u8], &mut Vec<u8>) -> Result<T>,
) -> Result<Results<T>> {
    let mut entry = DOCUMENT.edit(store, key)?;
    let document = entry.value.take().ok_or(NO_KEY)?;
    let mut matches = path.select(&document)?;
    let mut results: Vec<Option<T>> = matches.iter().map(|_| None).collect();
    let is_suitable = |found: &Match| found.kind(&document) == kind;
    let indexes: Vec<usize> = (0..matches.len()).filter(|index| is_suitable(&matches[*index])).collect();
    matches.retain(is_suitable);
    if !matches.is_empty() {
        let text = edit::rewrite(&document, &matches, |index, value, out| {
            results[indexes[index]] = Some(change(matches[index].depth(), value, out)?);
            Ok(())
        })?;
        drop(document);
        entry.value = Some(text.into());
        entry.save(event)?;
    }
    Ok(Results(results))
}

/// Replies with what `write` appends for each match, or for a legacy path with the first match.
/// Returns `None` if a legacy path has no match.
fn describe(
    document: &[u8],
    path: &Path,
    mut write: impl FnMut(Match, &mut Vec<u8>) -> Result<()>,
) -> Result<Option<Encoded>> {
    let (mut matches, mut out) = (path.select(document)?, Vec::new());
    if !path.is_legacy {
        write_array_header(&mut out, matches.len());
    } else if matches.is_empty() {
        return Ok(None);
    } else {
        matches.truncate(1);
    }
    for found in matches {
        write(found, &mut out)?;
        check_reply(&out)?;
    }
    Ok(Some(Encoded(out)))
}

/// Like [`describe`], for the matches of one type. Others give nil, or with a legacy path an error.
fn describe_kind(
    document: &[u8],
    path: &Path,
    (kind, error): (Kind, impl Fn(&[u8]) -> Error),
    mut write: impl FnMut(&[u8], &mut Vec<u8>),
) -> Result<Option<Encoded>> {
    describe(document, path, |found, out| {
        if found.kind(document) == kind {
            write(found.value(document), out);
        } else if path.is_legacy {
            return Err(error(&document[found.start()..]));
        } else {
            outboard_sdk::reply::write_nil(out);
        }
        Ok(())
    })
}

fn check_reply(out: &[u8]) -> Result<()> {
    if out.len() > REPLY_BYTES_MAX { Err(REPLY_TOO_LARGE) } else { Ok(()) }
}

/// The error for an option of RedisJSON that this module lacks.
fn unsupported(option: &str) -> Error {
    Error::new(format!("ERR the option {option} is not supported; leave it out"))
}
