//! The reply of FT.INFO. Some clients read its fields by position, so it also has those statistics of
//! RediSearch that mean nothing here. They are 0.

use outboard_sdk::call::AnyReply::{self, Array, Bytes, Double, Integer, Status};
use outboard_sdk::{Protocol, View};

use crate::language::Language;
use crate::opened::Opened;
use crate::query::Query;
use crate::schema::{Kind, Schema, Source};
use crate::search::Search;
use crate::vector::{Hnsw, Space};
use crate::{catalog, cursors};

const SIZES: &str = "num_terms num_records inverted_sz_mb vector_index_sz_mb total_inverted_index_blocks \
    offset_vectors_sz_mb doc_table_size_mb sortable_values_size_mb key_table_size_mb records_per_doc_avg \
    bytes_per_record_avg offsets_per_term_avg offset_bits_per_record_avg";
const COLLECTIONS: &str = "bytes_collected total_ms_run total_cycles average_cycle_time_ms last_run_time_ms \
    gc_numeric_trees_missed gc_blocks_denied";

/// Gives each name the value 0, in the type that it has in RediSearch.
fn zeros(names: &'static str) -> Vec<(&'static str, AnyReply)> {
    let is_double = |name: &str| names == COLLECTIONS || name.ends_with("_mb") || name.ends_with("_avg");
    names.split(' ').map(|name| (name, if is_double(name) { Double(0.0) } else { Integer(0) })).collect()
}

fn word(word: &str) -> AnyReply {
    Status(word.to_owned())
}

fn strings<'a>(strings: impl IntoIterator<Item = &'a Vec<u8>>) -> AnyReply {
    Array(strings.into_iter().cloned().map(Bytes).collect())
}

fn map(pairs: Vec<(&str, AnyReply)>) -> AnyReply {
    AnyReply::Map(pairs.into_iter().map(|(name, value)| (word(name), value)).collect())
}

pub(crate) fn reply(view: View<'_>, opened @ Opened { name, index, status, .. }: &Opened) -> AnyReply {
    let (schema, state) = (&index.schema, index.state(&view));
    let documents = Search::new(view, index, &Query::everything()).count();
    let key_type = match schema.source {
        Source::Hash => "HASH",
        Source::Json => "JSON",
    };
    let score = schema.additions.as_ref().map_or(1.0, |it| it.score);
    let mut definition = vec![("key_type", word(key_type)), ("prefixes", strings(&schema.prefixes))];
    // RediSearch leaves English out.
    if schema.extensions.language != Language::English {
        definition.push(("default_language", word(schema.extensions.language.name())));
    }
    definition.push(("default_score", Double(score)));
    let attributes = (0..schema.attributes.len()).map(|it| attribute(schema, it, view.context().protocol)).collect();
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
    ];
    fields.extend(zeros(SIZES));
    fields.extend([
        ("hash_indexing_failures", Integer(state.failures as i64)),
        ("indexing", Integer((!opened.is_complete()).into())),
        ("percent_indexed", Double(opened.fraction())),
        ("gc_stats", map(zeros(COLLECTIONS))),
        ("cursor_stats", cursor_stats(cursors::count(&view, index))),
    ]);
    fields.extend(schema.stop_words.as_ref().map(|words| ("stopwords_list", strings(words))));
    fields.push(("Index Errors", map(errors)));
    fields.push(("aliases", strings(&catalog::aliases_of(&view, name))));
    map(fields)
}

/// The global numbers are those of the index, because counting all cursors would read all indexes.
fn cursor_stats(open: usize) -> AnyReply {
    map(vec![
        ("global_idle", Integer(open as i64)),
        ("global_total", Integer(open as i64)),
        ("index_capacity", Integer(cursors::CURSORS_MAX as i64)),
        ("index_total", Integer(open as i64)),
    ])
}

fn vector_options(space: Space) -> Vec<(&'static str, AnyReply)> {
    let mut all = vec![
        ("algorithm", word(if space.hnsw.is_some() { "HNSW" } else { "FLAT" })),
        ("data_type", word(space.element.name())),
        ("dim", Integer(space.dimensions.into())),
        ("distance_metric", word(space.metric.name())),
    ];
    if let Some(Hnsw { m, ef_construction, ef_runtime, epsilon }) = space.hnsw {
        all.extend([("M", Integer(m.into())), ("ef_construction", Integer(ef_construction.into()))]);
        all.extend((ef_runtime != Hnsw::DEFAULT.ef_runtime).then_some(("ef_runtime", Integer(ef_runtime.into()))));
        all.extend((epsilon != Hnsw::DEFAULT.epsilon).then_some(("epsilon", Double(epsilon))));
    }
    all
}

fn attribute(schema: &Schema, position: usize, protocol: Protocol) -> AnyReply {
    let attribute = &schema.attributes[position];
    let mut fields = vec![
        ("identifier", Bytes(attribute.path.clone())),
        ("attribute", Bytes(attribute.name.clone())),
        ("type", word(attribute.kind.name())),
    ];
    match attribute.kind {
        Kind::Tag { separator, .. } => fields.push(("SEPARATOR", Bytes(Vec::from_iter(separator)))),
        Kind::Text { .. } => fields.push(("WEIGHT", Double(schema.weight(position)))),
        Kind::Vector(space) => fields.extend(vector_options(space)),
        Kind::Numeric | Kind::Geo => {}
    }
    let flags = [
        ("CASESENSITIVE", matches!(attribute.kind, Kind::Tag { is_case_sensitive: true, .. })),
        ("SORTABLE", attribute.is_sortable),
        ("UNF", attribute.is_sortable && !attribute.sorts_in_lowercase),
        ("NOSTEM", attribute.kind == Kind::Text { is_stemmed: false }),
        ("NOINDEX", !attribute.is_indexed),
        ("WITHSUFFIXTRIE", schema.extras(position).has_suffix_trie),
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
