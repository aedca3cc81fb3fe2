//! The keys of Redis' modules. This program carries their fields without understanding them, and
//! only an engine with a module for their type can take them. Of the other data of modules, it reads
//! the definitions of search indexes.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::time::Duration;

use super::collector::{Collector, Scope, word};
use super::series;
use super::sink::Sink;
use crate::loss::Loss;
use crate::search::{self, Definition, RDB_TYPE, Unreadable};
use outboard_client::{Client, ClientError};
use redis_rdb::module::{Field, TypeId};
use redis_rdb::read::{Item, Word};

/// Names of types, as TYPE returns them.
pub(super) type TypeNames = BTreeSet<String>;

/// Maximum number of types that are named before an import.
const NAMES_MAX: usize = 100;
/// The type under which valkey-search saves its indexes.
const OF_VALKEY_SEARCH: &str = "Vk-Search";
/// The type under which RediSearch saves its dictionaries.
const OF_DICTIONARIES: &str = "scdtype00";

/// What the types hold whose names do not say it.
const PLAIN_WORDS: [(&str, &str); 8] = [
    ("MBbloom--", "Bloom filter"),
    ("MBbloomCF", "cuckoo filter"),
    ("CMSk-TYPE", "count-min sketch"),
    ("TopK-TYPE", "top-k list"),
    ("TDIS-TYPE", "t-digest"),
    (series::TYPE, "time series"),
    ("vectorset", "vector set"),
    ("bloomfltr", "Bloom filter of valkey-bloom"),
];

/// The name of a type, and what it holds unless that is obvious or unknown.
pub fn describe_type(name: &str) -> String {
    let words = PLAIN_WORDS.iter().find(|(known, _)| *known == name);
    words.map_or_else(|| name.to_owned(), |(_, words)| format!("{name} ({words})"))
}

/// Asks which of Redis' module types the engine can read.
pub(super) async fn readable(client: &Client, timeout: Duration) -> Result<TypeNames, ClientError> {
    list_types(client, &["RDB.TYPES"], timeout).await
}

/// Asks which of them it takes in pieces.
pub(super) async fn with_steps(client: &Client, timeout: Duration) -> Result<TypeNames, ClientError> {
    list_types(client, &["RDB.TYPES", "STEPS"], timeout).await
}

async fn list_types(client: &Client, words: &[&'static str], timeout: Duration) -> Result<TypeNames, ClientError> {
    let client = client.select(0);
    let names = match client.command(words.iter().copied()).idempotent(true).incidental(true).timeout(timeout).await {
        Ok(reply) => reply.into_array().unwrap_or_default(),
        Err(ClientError::Rejected(_)) => Vec::new(),
        Err(error) => return Err(error),
    };
    Ok(names.iter().filter_map(|name| Some(String::from_utf8_lossy(name.as_bytes()?).into_owned())).collect())
}

pub(super) fn remember(names: &mut TypeNames, id: TypeId) {
    names.extend((names.len() < NAMES_MAX).then(|| id.name()));
}

/// Gives a key the next piece of its value.
pub(super) fn add_fields(key: &mut Collector, id: TypeId, fields: Vec<u8>, has_more: bool) {
    key.set_header(vec![id.name().into(), word(id.version()), fields.into()]);
    if has_more {
        key.flush();
    }
}

/// Reads the reply of DUMP, and gives its value to a key. Fails with `InvalidData` or `UnexpectedEof`
/// unless it is the intact value of a module.
pub(super) fn read_payload(payload: &mut dyn Read, length: u64, key: &mut Collector) -> io::Result<()> {
    redis_rdb::read::module_payload(payload, length, &mut |item| {
        if let Item::Module { id, fields, more } = item {
            add_fields(key, id, fields, more);
        }
        Ok(())
    })
}

/// Passes on the search indexes in the data of a module that belongs to no key, and names the rest.
pub(super) fn offer_data(sink: &Sink, scope: Scope, at: u64, id: TypeId, fields: Word) {
    const ADVICE: &str = "FT.CREATE builds them again from the imported keys";
    let fields = fields.as_deref().map_err(|_| Unreadable::Form);
    let mut offer = |definition: Definition| {
        if definition.has_synonyms {
            sink.leave_out(Loss::Indexes, format!("the synonyms of {}", search::title(&definition.name, None)));
        }
        sink.index(at, definition.into_index(None));
    };
    match id.name().as_str() {
        RDB_TYPE | OF_DICTIONARIES if fields.clone().is_ok_and(is_blank) => {}
        // RediSearch has indexes only in database 0.
        RDB_TYPE if scope.ignores(0) => {}
        RDB_TYPE => {
            if let Err(why) = fields.and_then(|fields| search::read_saved(id.version(), fields, &mut offer)) {
                sink.leave_out(Loss::Indexes, format!("the search indexes: {why}; {ADVICE}"));
            }
        }
        OF_VALKEY_SEARCH => sink.leave_out(Loss::Indexes, format!("the search indexes of valkey-search; {ADVICE}")),
        name => sink.leave_out(Loss::ModuleData, format!("the data of the module {name}")),
    }
}

/// Whether all fields are 0, which RediSearch saves if it has nothing.
fn is_blank(mut fields: &[u8]) -> bool {
    std::iter::from_fn(|| Field::take(&mut fields)).all(|field| field == Field::Integer(0))
}
