//! Reads the values of a hash or a JSON document, through the commands of the running engine.

use outboard_sdk::{Error, Map, Set, View};
use redis_commands as redis;
use serde::de::IgnoredAny;

use crate::schema::{Attribute, Kind, Schema, Source};
use crate::vector::Element;

/// Maximum number of values that a JSONPath finds in a document. It bounds the memory.
const VALUES_MAX: usize = 1 << 18;
const TOO_MANY_VALUES: Error =
    Error::constant("ERR a JSONPath finds more than 262144 values in one document; divide it among several keys");

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// The values of each attribute of a schema. Numbers are text, and vectors are binary.
pub(crate) type Values = Vec<Vec<Vec<u8>>>;

/// Why an index cannot take a document.
#[derive(Debug)]
pub(crate) enum Fault {
    /// A value does not fit its field. As in RediSearch, the key is stored and left out of the index.
    Misfit(String),
    /// Any other reason, such as a limit. RediSearch would find the document, so its write has to fail.
    Refusal(Error),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault::Refusal(error)
    }
}

/// Reads an existing key. Returns `None` if it has another type.
pub(crate) fn read(view: &View<'_>, schema: &Schema, key: &[u8]) -> Result<Option<Values>, Fault> {
    let paths: Vec<&[u8]> = schema.attributes.iter().map(|attribute| &attribute.path[..]).collect();
    let values = match schema.source {
        Source::Hash => match hash_fields(view, key, &paths) {
            Ok(fields) => Ok(fields.into_iter().map(Vec::from_iter).collect()),
            Err(error) => Err(error.into()),
        },
        Source::Json => json_matches(view, key, &paths, |position, all| {
            let attribute = &schema.attributes[position];
            if let Kind::Vector(space) = attribute.kind {
                vectors(attribute, space.element, all)
            } else {
                scalars(attribute, all)
            }
        }),
    };
    match values {
        Err(Fault::Refusal(error)) if error == Error::WRONG_TYPE => Ok(None),
        values => values.map(Some),
    }
}

pub(crate) fn hash_fields(view: &View<'_>, key: &[u8], fields: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>> {
    if fields.is_empty() { Ok(Vec::new()) } else { redis::ENGINE.read(view, ("HMGET", key, fields)) }
}

/// Calls `convert` with the position of each JSONPath and its matches.
pub(crate) fn json_matches<T, E: From<Error>>(
    view: &View<'_>,
    key: &[u8],
    paths: &[&[u8]],
    convert: impl Fn(usize, &[&str]) -> Result<T, E>,
) -> Result<Vec<T>, E> {
    let distinct: Vec<&[u8]> = Set::from_iter(paths.iter().copied()).into_iter().collect();
    if distinct.is_empty() {
        return Ok(Vec::new());
    }
    let reply: String = view.call(("JSON.GET", key, &distinct))?;
    let mut matches: Map<Vec<u8>, Vec<&str>> = Map::new();
    if let [path] = distinct[..] {
        matches.insert(path.to_vec(), elements(&reply)?);
    } else {
        for [path, all] in elements(&reply)?.as_chunks().0 {
            matches.insert(unquoted(path)?, elements(all)?);
        }
    }
    let of = |path: &[u8]| matches.get(path).map_or(&[][..], Vec::as_slice);
    paths.iter().enumerate().map(|(position, path)| convert(position, of(path))).collect()
}

/// Returns the text of each element of an array, or of each name and value of an object. So numbers
/// keep their digits and members their order. `container` has no spaces between its tokens.
///
/// serde_json's `RawValue` does the same, but its feature changes how other modules parse JSON.
fn elements(container: &str) -> Result<Vec<&str>> {
    let (mut elements, mut rest) = (Vec::new(), container);
    // A bracket, a comma or a colon precedes each element.
    while let Some(next) = rest.get(1..).filter(|next| next.len() > 1) {
        if elements.len() == VALUES_MAX {
            return Err(TOO_MANY_VALUES);
        }
        let mut values = serde_json::Deserializer::from_str(next).into_iter::<IgnoredAny>();
        parsed(values.next().transpose())?;
        let element;
        (element, rest) = next.split_at(values.byte_offset());
        elements.push(element);
    }
    Ok(elements)
}

fn parsed<T>(result: serde_json::Result<T>) -> Result<T> {
    result.map_err(|error| format!("ERR JSON.GET has returned something unexpected: {error}").into())
}

/// Returns a string without its quotes and escapes, and any other value as JSON.
pub(crate) fn unquoted(value: &str) -> Result<Vec<u8>> {
    if value.starts_with('"') { parsed(serde_json::from_str(value)).map(String::into_bytes) } else { Ok(value.into()) }
}

/// Returns the values of an attribute. An array stands for its elements, and null for nothing.
fn scalars(attribute: &Attribute, matches: &[&str]) -> Result<Vec<Vec<u8>>, Fault> {
    let mut values = Vec::new();
    for found in matches {
        for value in if found.starts_with('[') { elements(found)? } else { vec![*found] } {
            let (name, fits) = match value.as_bytes().first() {
                Some(b'n') => continue,
                Some(b'"') => ("a string", attribute.kind != Kind::Numeric),
                Some(b't' | b'f') => ("a boolean", matches!(attribute.kind, Kind::Tag { .. })),
                Some(b'{') => ("an object", false),
                Some(b'[') => ("a nested array", false),
                Some(_) | None => ("a number", attribute.kind == Kind::Numeric),
            };
            if !fits {
                let (kind, field) = (attribute.kind.name(), Error::quote(&attribute.name));
                return Err(Fault::Misfit(format!("Invalid JSON type: the {kind} field `{field}` has {name}")));
            }
            if values.len() == VALUES_MAX {
                return Err(TOO_MANY_VALUES.into());
            }
            values.push(unquoted(value)?);
        }
    }
    Ok(values)
}

/// Returns the vectors of an attribute. Each match is an array of numbers, an array of those, or null.
fn vectors(attribute: &Attribute, element: Element, matches: &[&str]) -> Result<Vec<Vec<u8>>, Fault> {
    let parse = |array: &str| {
        let numbers = array.strip_prefix('[')?.strip_suffix(']')?.split(',').take(VALUES_MAX);
        let mut vector = Vec::new();
        for number in numbers {
            element.append(number.parse().ok()?, &mut vector);
        }
        Some(vector)
    };
    let invalid = || {
        let field = Error::quote(&attribute.name);
        Fault::Misfit(format!("Invalid JSON type: the VECTOR field `{field}` has no array of numbers"))
    };
    let mut all = Vec::new();
    for found in matches.iter().filter(|found| **found != "null") {
        for array in if found.starts_with("[[") { elements(found)? } else { vec![*found] } {
            if all.len() == VALUES_MAX {
                return Err(TOO_MANY_VALUES.into());
            }
            all.push(parse(array).ok_or_else(invalid)?);
        }
    }
    Ok(all)
}
