//! Spells the definition of an index as arguments of `FT.CREATE`. Options have a fixed order, and
//! defaults are left out, so equal definitions from different sources have equal arguments.

use std::collections::BTreeMap;

use super::SearchIndex;
use bytes::Bytes;

pub(super) const INDEX_FLAGS: [&str; 5] = ["MAXTEXTFIELDS", "NOFIELDS", "NOFREQS", "NOHL", "NOOFFSETS"];
/// RediSearch takes the last three only after all other options of an attribute.
pub(super) const ATTRIBUTE_FLAGS: [&str; 10] = [
    "FLAT",
    "SPHERICAL",
    "NOSTEM",
    "CASESENSITIVE",
    "WITHSUFFIXTRIE",
    "INDEXEMPTY",
    "INDEXMISSING",
    "SORTABLE",
    "UNF",
    "NOINDEX",
];
const DEFAULTS: [(&str, &str); 11] = [
    ("COMPRESSION", "NO_COMPRESSION"),
    ("EF_CONSTRUCTION", "200"),
    ("EF_RUNTIME", "10"),
    ("EPSILON", "0.01"),
    ("INDEXALL", "DISABLE"),
    ("LANGUAGE", "english"),
    ("M", "16"),
    ("REDUCE", "0"),
    ("SCORE", "1"),
    ("SEPARATOR", ""),
    ("WEIGHT", "1"),
];

/// Why the definition of an index cannot be read.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum Unreadable {
    /// RediSearch has saved it with an encoding of this number.
    #[error("RediSearch has used its encoding {0}, and this program reads only those of RediSearch 2.4 to 8.10")]
    Encoding(u16),
    /// It has an option with this name or number.
    #[error("this program does not know the option {0}")]
    Option(String),
    /// FT.INFO does not describe a vector field, as before RediSearch 2.10.
    #[error("FT.INFO does not show the parameters of its vector field")]
    Vector,
    /// It is damaged, too large, or of another program.
    #[error("the definition has an unexpected form")]
    Form,
}

/// The options of an index or of an attribute, under their names in `FT.CREATE`.
#[derive(Default, Debug)]
pub(super) struct Options {
    pub(super) flags: Vec<&'static str>,
    values: BTreeMap<&'static str, Bytes>,
}

impl Options {
    pub(super) fn set(&mut self, name: &'static str, value: impl Into<Bytes>) {
        self.values.insert(name, value.into());
    }

    fn has(&self, name: &str, value: &str) -> bool {
        self.values.get(name).is_some_and(|own| own == value)
    }

    fn value_words(&self) -> Vec<Bytes> {
        let is_default = |name: &str| DEFAULTS.iter().any(|(known, value)| *known == name && self.has(name, value));
        let given = self.values.iter().filter(|(name, _)| !is_default(name));
        given.flat_map(|(name, value)| [Bytes::from(*name), value.clone()]).collect()
    }

    fn flag_words(&self, order: &[&'static str]) -> impl Iterator<Item = Bytes> {
        order.iter().copied().filter(|flag| self.flags.contains(flag)).map(Bytes::from)
    }
}

/// The definition of a search index, as a server has described or saved it.
#[derive(Default, Debug)]
pub struct Definition {
    pub(crate) name: Bytes,
    /// `HASH` or `JSON`.
    pub(super) key_type: Bytes,
    pub(super) prefixes: Vec<Bytes>,
    pub(super) options: Options,
    /// `None` for the default list.
    pub(super) stop_words: Option<Vec<Bytes>>,
    pub(super) attributes: Vec<Attribute>,
    pub(super) aliases: Vec<Bytes>,
    /// Whether the index has synonyms, which are no part of `FT.CREATE`.
    pub(crate) has_synonyms: bool,
}

#[derive(Default, Debug)]
pub(super) struct Attribute {
    pub(super) path: Bytes,
    pub(super) name: Bytes,
    pub(super) kind: Bytes,
    /// Only a vector field has one.
    pub(super) algorithm: Option<Bytes>,
    pub(super) options: Options,
}

impl Definition {
    /// Returns the index with this definition in a database.
    pub fn into_index(mut self, database: Option<u8>) -> SearchIndex {
        let mut arguments = vec!["ON".into(), self.key_type.clone()];
        if self.prefixes.iter().any(|prefix| !prefix.is_empty()) {
            arguments.extend(counted("PREFIX".into(), self.prefixes));
        }
        arguments.extend(self.options.value_words().into_iter().chain(self.options.flag_words(&INDEX_FLAGS)));
        if let Some(mut words) = self.stop_words {
            words.sort();
            arguments.extend(counted("STOPWORDS".into(), words));
        }
        arguments.push("SCHEMA".into());
        arguments.extend(self.attributes.into_iter().flat_map(|attribute| attribute.into_words(&self.key_type)));
        self.aliases.sort();
        SearchIndex { database, name: self.name, arguments, aliases: self.aliases }
    }
}

impl Attribute {
    fn into_words(self, key_type: &[u8]) -> Vec<Bytes> {
        let Attribute { path, name, kind, algorithm, mut options } = self;
        if key_type == b"HASH" && options.has("SEPARATOR", ",") {
            options.values.remove("SEPARATOR");
        }
        // These attributes have UNF whether it is given or not.
        if kind == "NUMERIC" || options.flags.contains(&"CASESENSITIVE") {
            options.flags.retain(|flag| *flag != "UNF");
        }
        let mut words = if path == name { vec![path, kind] } else { vec![path, "AS".into(), name, kind] };
        match algorithm {
            Some(algorithm) => words.extend(counted(algorithm, options.value_words())),
            None => words.extend(options.value_words()),
        }
        words.extend(options.flag_words(&ATTRIBUTE_FLAGS));
        words
    }
}

fn counted(first: Bytes, words: Vec<Bytes>) -> impl Iterator<Item = Bytes> {
    [first, words.len().to_string().into()].into_iter().chain(words)
}
