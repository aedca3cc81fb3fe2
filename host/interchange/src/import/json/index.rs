//! Reads the lines that have the definition of a search index.

use super::record::Members;
use crate::search::{LINE_TYPE, SearchIndex};
use bytes::Bytes;
use outboard_tables::Type;

pub(super) const MEMBERS: [&str; 6] = ["$type", "name", "arguments", "aliases", "database", "db"];
/// Maximum length of each field, in bytes of JSON.
const FIELD_BYTES_MAX: usize = 2 << 20;

/// A record with a value is a string, whatever else it has.
pub(super) fn is_index(members: &Members) -> bool {
    members.has_type(LINE_TYPE) && members.get("value").is_none()
}

pub(super) fn read(members: &Members) -> Result<SearchIndex, String> {
    let words = |name, kind: &Type| -> Result<Vec<Bytes>, String> {
        if members.get(name).is_some_and(|raw| raw.length > FIELD_BYTES_MAX) {
            return Err(format!("the field {name:?} is longer than {FIELD_BYTES_MAX} bytes"));
        }
        Ok(members.words(name, kind)?.into_iter().flatten().map(Bytes::from).collect())
    };
    let list = Type::List(Box::new(Type::Bytes));
    let arguments = Some(words("arguments", &list)?).filter(|words| !words.is_empty());
    Ok(SearchIndex {
        database: members.database()?,
        name: words("name", &Type::Bytes)?.pop().ok_or("the field \"name\" is missing")?,
        arguments: arguments
            .ok_or("the field \"arguments\" is missing or empty; expected [\"SCHEMA\", \"city\", \"TAG\"]")?,
        aliases: words("aliases", &list)?,
    })
}
