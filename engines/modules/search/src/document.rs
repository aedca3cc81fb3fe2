//! Reads the values of a hash or a JSON document, through the commands of the running engine.

use outboard_sdk::{Error, Map, Result, Set, View};
use redis_commands as redis;
use serde_json::value::RawValue;

use crate::schema::{Attribute, Kind, Schema, Source};

/// Maximum number of values that a JSONPath of a schema finds in a document. It bounds the memory.
const VALUES_MAX: usize = 1 << 18;

/// The values of each attribute of a schema. Numbers are text.
pub(crate) type Values = Vec<Vec<Vec<u8>>>;

/// Reads an existing key. Returns `None` if it has another type, and an error if it does not fit
/// the schema.
pub(crate) fn read(view: &View<'_>, schema: &Schema, key: &[u8]) -> Result<Option<Values>> {
    let paths: Vec<&[u8]> = schema.attributes.iter().map(|attribute| &attribute.path[..]).collect();
    let values = match schema.source {
        Source::Hash => hash_fields(view, key, &paths).map(|all| all.into_iter().map(Vec::from_iter).collect()),
        Source::Json => json_matches(view, key, &paths, |position, all| scalars(&schema.attributes[position], all)),
    };
    match values {
        Err(error) if error == Error::WRONG_TYPE => Ok(None),
        values => values.map(Some),
    }
}

pub(crate) fn hash_fields(view: &View<'_>, key: &[u8], fields: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>> {
    if fields.is_empty() { Ok(Vec::new()) } else { redis::ENGINE.read(view, ("HMGET", key, fields)) }
}

/// Calls `convert` with the position of each JSONPath and its matches.
pub(crate) fn json_matches<T>(
    view: &View<'_>,
    key: &[u8],
    paths: &[&[u8]],
    convert: impl Fn(usize, &[&RawValue]) -> Result<T>,
) -> Result<Vec<T>> {
    let distinct: Vec<&[u8]> = Set::from_iter(paths.iter().copied()).into_iter().collect();
    if distinct.is_empty() {
        return Ok(Vec::new());
    }
    let reply: String = view.call(("JSON.GET", key, &distinct))?;
    let matches: Map<String, Vec<&RawValue>> = match distinct[..] {
        [path] => Map::from([(String::from_utf8_lossy(path).into_owned(), parsed(serde_json::from_str(&reply))?)]),
        _ => parsed(serde_json::from_str(&reply))?,
    };
    let of = |path| matches.get(&*String::from_utf8_lossy(path)).map_or(&[][..], Vec::as_slice);
    paths.iter().enumerate().map(|(position, path)| convert(position, of(path))).collect()
}

fn parsed<T>(result: serde_json::Result<T>) -> Result<T> {
    result.map_err(|error| format!("ERR JSON.GET has returned something unexpected: {error}").into())
}

/// Returns a string without its quotes and escapes, and any other value as JSON.
pub(crate) fn unquoted(value: &RawValue) -> Result<Vec<u8>> {
    match value.get() {
        text if text.starts_with('"') => parsed(serde_json::from_str::<String>(text)).map(String::into_bytes),
        text => Ok(text.into()),
    }
}

/// Returns the values of an attribute. An array stands for its elements, and null for nothing.
fn scalars(attribute: &Attribute, matches: &[&RawValue]) -> Result<Vec<Vec<u8>>> {
    let mut values = Vec::new();
    for found in matches {
        let is_array = found.get().starts_with('[');
        for value in if is_array { parsed(serde_json::from_str(found.get()))? } else { vec![*found] } {
            let (name, fits) = match value.get().as_bytes().first() {
                Some(b'n') => continue,
                Some(b'"') => ("a string", attribute.kind != Kind::Numeric),
                Some(b't' | b'f') => ("a boolean", matches!(attribute.kind, Kind::Tag { .. })),
                Some(b'{') => ("an object", false),
                Some(b'[') => ("a nested array", false),
                Some(_) | None => ("a number", attribute.kind == Kind::Numeric),
            };
            if !fits {
                let (kind, field) = (attribute.kind.name(), Error::quote(&attribute.name));
                return Err(format!("Invalid JSON type: the {kind} field `{field}` has {name}").into());
            }
            if values.len() == VALUES_MAX {
                let field = Error::quote(&attribute.name);
                return Err(format!("The field `{field}` has more than {VALUES_MAX} values").into());
            }
            values.push(unquoted(value)?);
        }
    }
    Ok(values)
}
