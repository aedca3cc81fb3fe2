//! The reply of FT.SEARCH, in the forms of RediSearch.

use outboard_sdk::reply::{Encoded, write_array_header, write_bytes, write_map_header};
use outboard_sdk::{Protocol, Reply, Result, SimpleString, View};
use redis_commands as redis;

use crate::document;
use crate::index::Index;
use crate::request::Request;
use crate::schema::{Source, is_json_path};
use crate::search::{Found, Order};

/// The names and values that are returned for a document. JSON's null is `None`.
type Content = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// Reads the returned fields of documents.
struct Reader<'a> {
    view: View<'a>,
    source: Source,
    /// The names of the fields, and where they are found.
    names: Vec<&'a [u8]>,
    paths: Vec<&'a [u8]>,
    /// Whether the whole document follows these fields.
    is_whole: bool,
    /// Whether a JSONPath yields an array of all its matches, as from dialect 3 on.
    has_all_matches: bool,
}

impl<'a> Reader<'a> {
    fn new(view: View<'a>, index: &'a Index, request: &'a Request, order: Option<Order>) -> Reader<'a> {
        let schema = &index.schema;
        let path_of = |field: &'a [u8]| schema.find(field).map_or(field, |position| &schema.attributes[position].path);
        let mut fields: Vec<(&[u8], &[u8])> =
            request.returned.iter().map(|it| (&it.name[..], path_of(&it.field))).collect();
        let is_whole = fields.is_empty();
        // RediSearch puts the field of SORTBY before a whole document.
        let sorted = order.filter(|_| is_whole).map(|order| &schema.attributes[order.attribute]);
        fields.extend(sorted.map(|attribute| (&attribute.name[..], &attribute.path[..])));
        fields.retain(|(_, path)| schema.source == Source::Hash || is_json_path(path));
        let (names, paths) = fields.into_iter().unzip();
        Reader { view, source: schema.source, names, paths, is_whole, has_all_matches: request.settings.dialect >= 3 }
    }

    fn content(&self, key: &[u8]) -> Result<Content> {
        let values: Vec<Option<Option<Vec<u8>>>> = match self.source {
            Source::Hash => {
                document::hash_fields(&self.view, key, &self.paths)?.into_iter().map(|it| it.map(Some)).collect()
            }
            Source::Json => {
                document::json_matches(&self.view, key, &self.paths, |_, matches| self.json_value(matches))?
            }
        };
        let mut content: Content =
            self.names.iter().zip(values).filter_map(|(name, value)| Some((name.to_vec(), value?))).collect();
        match self.source {
            Source::Hash if self.is_whole => {
                let all: Content = redis::ENGINE.read(&self.view, ("HGETALL", key))?;
                let first = content.first().map(|(name, _)| name.clone());
                content.extend(all.into_iter().filter(|(name, _)| Some(name) != first.as_ref()));
            }
            Source::Json if self.is_whole => {
                let path = self.has_all_matches.then_some("$");
                content.push((b"$".to_vec(), self.view.call(("JSON.GET", key, path.as_slice()))?));
            }
            Source::Hash | Source::Json => {}
        }
        Ok(content)
    }

    /// Returns `None` if the path has no match.
    fn json_value(&self, matches: &[&str]) -> Result<Option<Option<Vec<u8>>>> {
        let Some(first) = matches.first() else { return Ok(None) };
        Ok(Some(match *first {
            _ if self.has_all_matches => Some(format!("[{}]", matches.join(",")).into_bytes()),
            "null" => None,
            "true" => Some(b"1".to_vec()),
            "false" => Some(b"0".to_vec()),
            _ => Some(document::unquoted(first)?),
        }))
    }
}

pub(crate) fn reply(
    view: View<'_>,
    index: &Index,
    request: &Request,
    order: Option<Order>,
    found: &Found,
) -> Result<Encoded> {
    let ids = found.ids.get(request.offset..).unwrap_or_default();
    let reader = (!request.only_keys).then(|| Reader::new(view, index, request, order));
    let is_resp3 = view.context().protocol == Protocol::Resp3;
    let mut reply = Vec::new();
    let out = &mut reply;
    let empty_array = |name, out: &mut Vec<u8>| {
        SimpleString(name).write(out);
        write_array_header(out, 0);
    };
    if is_resp3 {
        write_map_header(out, 5);
        empty_array("attributes", out);
        ["format", "STRING", "results"].into_iter().for_each(|word| SimpleString(word).write(out));
        write_array_header(out, ids.len());
    } else {
        write_array_header(out, 1 + ids.len() * (1 + usize::from(reader.is_some())));
        found.total.write(out);
    }
    for id in ids {
        let key = index.entry(&view, *id).key;
        if is_resp3 {
            write_map_header(out, 2 + usize::from(reader.is_some()));
            SimpleString("id").write(out);
        }
        write_bytes(out, &key);
        if let Some(reader) = &reader {
            if is_resp3 {
                SimpleString("extra_attributes").write(out);
            }
            let content = reader.content(&key)?;
            write_map_header(out, content.len());
            for (name, value) in content {
                name.write(out);
                value.write(out);
            }
        }
        if is_resp3 {
            empty_array("values", out);
        }
    }
    if is_resp3 {
        SimpleString("total_results").write(out);
        found.total.write(out);
        empty_array("warning", out);
    }
    Ok(Encoded(reply))
}
