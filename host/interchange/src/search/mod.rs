//! The definitions of search indexes. An index travels as the arguments of its `FT.CREATE`, and the
//! target builds its content from the keys.
//!
//! ```text
//! FT.INFO (`info`) ─────┬─▶ `definition` ─▶ SearchIndex ─▶ a line of JSON, or commands
//! RDB file (`saved`) ───┘
//! ```
//!
//! `cluster` asks a cluster for its indexes. The readers never skip an option that they do not
//! know, because the new index could then give other answers.

mod cluster;
mod definition;
mod info;
mod saved;
#[cfg(test)]
mod tests;

use crate::encoding::show;
use crate::json;
use bytes::Bytes;
use serde_json::{Value, json};

pub use cluster::Selection;
pub(crate) use cluster::ask_info;
pub use definition::{Definition, Unreadable};
pub(crate) use info::is_of_redisearch;
pub use saved::{RDB_TYPE, read_saved};

/// The `$type` of an index in an export.
pub(crate) const LINE_TYPE: &str = "search_index";

/// What a server needs to create a search index.
#[derive(Clone, Eq, PartialEq, Hash, Debug)]
pub struct SearchIndex {
    /// `None` stands for database 0 in an export, and for that of `--database` in an import.
    pub database: Option<u8>,
    /// The name in `FT.CREATE`.
    pub name: Bytes,
    /// The arguments of `FT.CREATE` after the name.
    pub arguments: Vec<Bytes>,
    /// The other names of the index.
    pub aliases: Vec<Bytes>,
}

impl SearchIndex {
    /// `FT.CREATE`, and then `FT.ALIASADD` for each alias.
    pub(crate) fn commands(&self) -> Vec<Vec<Bytes>> {
        let create = [&["FT.CREATE".into(), self.name.clone()], &self.arguments[..]].concat();
        let aliases = self.aliases.iter().map(|alias| vec!["FT.ALIASADD".into(), alias.clone(), self.name.clone()]);
        [create].into_iter().chain(aliases).collect()
    }

    /// The lines with which redis-cli creates the index in its database.
    pub fn script(&self) -> Vec<String> {
        script(self.database.unwrap_or(0), &self.commands())
    }

    /// The line of an export.
    pub fn to_json(&self) -> Value {
        let word = |word: &Bytes| str::from_utf8(word).map_or_else(|_| json::base64(word), Value::from);
        let [arguments, aliases] = [&self.arguments, &self.aliases].map(|all| Value::from_iter(all.iter().map(word)));
        let mut line = json!({ "$type": LINE_TYPE, "name": word(&self.name), "arguments": arguments });
        if !self.aliases.is_empty() {
            line["aliases"] = aliases;
        }
        if let Some(database) = self.database {
            line["database"] = database.into();
        }
        line
    }
}

/// Names an index in a message.
pub fn title(name: &[u8], database: Option<u8>) -> String {
    let database = database.filter(|number| *number != 0).map(|number| format!(" in database {number}"));
    format!("the search index {}{}", show(name), database.unwrap_or_default())
}

/// The lines with which redis-cli runs commands in a database.
pub(crate) fn script(database: u8, commands: &[Vec<Bytes>]) -> Vec<String> {
    let lines = commands.iter().map(|words| words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" "));
    [format!("SELECT {database}")].into_iter().chain(lines).collect()
}

/// Spells a word as redis-cli reads it, in printable ASCII.
fn quoted(word: &[u8]) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_graphic() && !b"\"'\\;#".contains(byte);
    let text = word.escape_ascii().to_string();
    if !word.is_empty() && word.iter().all(is_plain) { text } else { format!("\"{text}\"") }
}
