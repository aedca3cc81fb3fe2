//! Reads the fields of a document that a client asks for.

use outboard_sdk::reply::write_nil;
use outboard_sdk::{Reply, Result, View};
use redis_commands as redis;

use crate::document;
use crate::schema::{Schema, Source, is_json_path};

/// The value of a field, as the document has it.
pub(crate) enum Content {
    Null,
    Text(Vec<u8>),
    /// A number or a boolean of JSON.
    Number(Vec<u8>),
}

impl Reply for Content {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Content::Null => write_nil(out),
            Content::Text(bytes) | Content::Number(bytes) => bytes.write(out),
        }
    }
}

#[derive(Copy, Clone)]
pub(crate) struct Reader<'a> {
    view: View<'a>,
    schema: &'a Schema,
    /// Whether a JSONPath yields an array of all its matches, as from dialect 3 on.
    has_all_matches: bool,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(view: View<'a>, schema: &'a Schema, dialect: u64) -> Reader<'a> {
        Reader { view, schema, has_all_matches: dialect >= 3 }
    }

    /// Returns where an attribute, a field of a hash or a JSONPath is found, if it can be.
    pub(crate) fn path(&self, field: &'a [u8]) -> Option<&'a [u8]> {
        let path = self.schema.find(field).map_or(field, |position| &self.schema.attributes[position].path);
        (self.schema.source == Source::Hash || is_json_path(path)).then_some(path)
    }

    /// Returns the value at each path, if there is one.
    pub(crate) fn fields(&self, key: &[u8], paths: &[&[u8]]) -> Result<Vec<Option<Content>>> {
        match self.schema.source {
            Source::Hash => {
                Ok(document::hash_fields(&self.view, key, paths)?.into_iter().map(|it| it.map(Content::Text)).collect())
            }
            Source::Json => document::json_matches(&self.view, key, paths, |_, matches| self.json_value(matches)),
        }
    }

    /// Returns the names and values of a whole document.
    pub(crate) fn whole(&self, key: &[u8]) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let path = self.has_all_matches.then_some("$");
        match self.schema.source {
            Source::Hash => redis::ENGINE.read(&self.view, ("HGETALL", key)),
            Source::Json => Ok(vec![(b"$".to_vec(), self.view.call(("JSON.GET", key, path.as_slice()))?)]),
        }
    }

    fn json_value(&self, matches: &[&str]) -> Result<Option<Content>> {
        let Some(first) = matches.first() else { return Ok(None) };
        Ok(Some(match *first {
            _ if self.has_all_matches => Content::Text(format!("[{}]", matches.join(",")).into_bytes()),
            "null" => Content::Null,
            "true" => Content::Number(b"1".to_vec()),
            "false" => Content::Number(b"0".to_vec()),
            _ if first.starts_with(['"', '[', '{']) => Content::Text(document::unquoted(first)?),
            number => Content::Number(number.into()),
        }))
    }
}
