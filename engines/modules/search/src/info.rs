//! The reply of FT.INFO. It has those fields of RediSearch that mean something here.

use outboard_sdk::call::AnyReply::{self, Array, Bytes, Double, Integer, Status};
use outboard_sdk::{Protocol, Result, View, triggers};

use crate::index::Index;
use crate::query::Query;
use crate::schema::{Attribute, Kind, Source};
use crate::search::Search;

fn word(word: &str) -> AnyReply {
    Status(word.to_owned())
}

fn strings<'a>(strings: impl IntoIterator<Item = &'a Vec<u8>>) -> AnyReply {
    Array(strings.into_iter().cloned().map(Bytes).collect())
}

fn map(pairs: Vec<(&str, AnyReply)>) -> AnyReply {
    AnyReply::Map(pairs.into_iter().map(|(name, value)| (word(name), value)).collect())
}

pub(crate) fn reply(view: View<'_>, name: &[u8], index: &Index, status: &triggers::Status) -> Result<AnyReply> {
    let (schema, state) = (&index.schema, index.state(&view));
    let documents = Search { view, index, query: &Query::everything(), order: None, wanted: 0 }.run()?.total;
    let key_type = match schema.source {
        Source::Hash => "HASH",
        Source::Json => "JSON",
    };
    let definition =
        vec![("key_type", word(key_type)), ("prefixes", strings(&schema.prefixes)), ("default_score", Double(1.0))];
    let attributes = schema.attributes.iter().map(|it| attribute(it, view.context().protocol)).collect();
    let (error, key) = state.last_failure.unwrap_or_else(|| ("N/A".into(), "N/A".into()));
    let errors = vec![
        ("indexing failures", Integer(state.failures as i64)),
        ("last indexing error", Bytes(error.into_bytes())),
        ("last indexing error key", Bytes(key)),
        ("background indexing status", Bytes(status.error.as_deref().unwrap_or("OK").into())),
    ];
    let mut fields = vec![
        ("index_name", Bytes(name.to_vec())),
        ("index_options", Array(Vec::new())),
        ("index_definition", map(definition)),
        ("attributes", Array(attributes)),
        ("num_docs", Integer(documents as i64)),
        ("max_doc_id", Integer(state.last_id as i64)),
        ("hash_indexing_failures", Integer(state.failures as i64)),
        ("indexing", Integer((!status.is_caught_up()).into())),
        ("percent_indexed", Double(status.fraction())),
    ];
    fields.extend(schema.stop_words.as_ref().map(|words| ("stopwords_list", strings(words))));
    fields.push(("Index Errors", map(errors)));
    Ok(map(fields))
}

fn attribute(attribute: &Attribute, protocol: Protocol) -> AnyReply {
    let mut fields = vec![
        ("identifier", Bytes(attribute.path.clone())),
        ("attribute", Bytes(attribute.name.clone())),
        ("type", word(attribute.kind.name())),
    ];
    match attribute.kind {
        Kind::Tag { separator, .. } => fields.push(("SEPARATOR", Bytes(Vec::from_iter(separator)))),
        Kind::Text { .. } => fields.push(("WEIGHT", Double(1.0))),
        Kind::Numeric => {}
    }
    let flags = [
        ("CASESENSITIVE", matches!(attribute.kind, Kind::Tag { is_case_sensitive: true, .. })),
        ("SORTABLE", attribute.is_sortable),
        ("UNF", attribute.is_sortable && !attribute.sorts_in_lowercase),
        ("NOSTEM", attribute.kind == Kind::Text { is_stemmed: false }),
        ("NOINDEX", !attribute.is_indexed),
        ("INDEXEMPTY", attribute.indexes_empty),
        ("INDEXMISSING", attribute.indexes_missing),
    ];
    let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| word(name));
    match protocol {
        Protocol::Resp2 => {
            Array(fields.into_iter().flat_map(|(name, value)| [word(name), value]).chain(flags).collect())
        }
        Protocol::Resp3 => {
            fields.push(("flags", Array(flags.collect())));
            map(fields)
        }
    }
}
