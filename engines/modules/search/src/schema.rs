//! The definition of an index, and its parser for FT.CREATE.

use outboard_sdk::{Args, ArgumentSpec, Error, Field, FromArgs, Result, Set};

use crate::options::{self, NO_SCORES, bad_arguments, take_if, unsupported};
use crate::text;

/// Maximum number of attributes of an index, and of its prefixes.
const ATTRIBUTES_MAX: usize = 1024;
/// Maximum size of all arguments of FT.CREATE, in bytes. Each indexed write reads the definition.
const DEFINITION_BYTES_MAX: usize = 128 << 10;

/// Which keys an index covers, and what it keeps of them.
#[derive(Field, Clone, PartialEq, Debug)]
pub(crate) struct Schema {
    pub(crate) source: Source,
    /// There is at least one. The empty prefix covers all keys.
    pub(crate) prefixes: Vec<Vec<u8>>,
    /// `None` for [`text::STOP_WORDS`].
    pub(crate) stop_words: Option<Set<Vec<u8>>>,
    pub(crate) attributes: Vec<Attribute>,
}

/// The type of the indexed keys.
#[derive(Field, Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Source {
    Hash,
    Json,
}

/// A field of an index.
#[derive(Field, Clone, PartialEq, Debug)]
pub(crate) struct Attribute {
    /// The field of a hash, or a JSONPath.
    pub(crate) path: Vec<u8>,
    /// The name in queries.
    pub(crate) name: Vec<u8>,
    pub(crate) kind: Kind,
    pub(crate) is_indexed: bool,
    pub(crate) is_sortable: bool,
    /// Whether SORTBY compares the values in lowercase.
    pub(crate) sorts_in_lowercase: bool,
    pub(crate) indexes_empty: bool,
    pub(crate) indexes_missing: bool,
}

#[derive(Field, Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Kind {
    Tag { separator: Option<u8>, is_case_sensitive: bool },
    Numeric,
    Text { is_stemmed: bool },
}

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Tag { .. } => "TAG",
            Kind::Numeric => "NUMERIC",
            Kind::Text { .. } => "TEXT",
        }
    }

    /// Returns a tag or a word as the index has it.
    pub(crate) fn normalize(self, term: &[u8]) -> Vec<u8> {
        if matches!(self, Kind::Tag { is_case_sensitive: true, .. }) { term.to_vec() } else { text::lowercase(term) }
    }
}

impl Schema {
    /// Returns the position of the attribute with this name.
    pub(crate) fn find(&self, name: &[u8]) -> Option<usize> {
        self.attributes.iter().position(|attribute| attribute.name == name)
    }

    pub(crate) fn is_stop_word(&self, word: &[u8]) -> bool {
        match &self.stop_words {
            Some(words) => words.contains(word),
            None => text::STOP_WORDS.binary_search_by(|known| known.as_bytes().cmp(word)).is_ok(),
        }
    }

    /// Iterates over the words of a text that are indexed.
    pub(crate) fn words(&self, text: &[u8]) -> impl Iterator<Item = Vec<u8>> {
        text::words(text).filter(|word| !self.is_stop_word(word))
    }

    fn size_bytes(&self) -> usize {
        let names = self.attributes.iter().flat_map(|attribute| [&attribute.path, &attribute.name]);
        names.chain(&self.prefixes).chain(self.stop_words.iter().flatten()).map(|name| name.len() + 1).sum()
    }
}

impl FromArgs for Schema {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Schema> {
        let mut schema =
            Schema { source: Source::Hash, prefixes: Vec::new(), stop_words: None, attributes: Vec::new() };
        while !take_if(args, "SCHEMA") {
            index_option(&mut schema, args)?;
        }
        if schema.prefixes.is_empty() {
            schema.prefixes.push(Vec::new());
        }
        if args.is_empty() {
            return Err("ERR Fields arguments are missing".into());
        }
        while !args.is_empty() && schema.attributes.len() <= ATTRIBUTES_MAX {
            let attribute = attribute(schema.source, args)?;
            if schema.find(&attribute.name).is_some() {
                return Err(format!("ERR Duplicate field in schema - {}", Error::quote(&attribute.name)).into());
            }
            schema.attributes.push(attribute);
        }
        if schema.attributes.len().max(schema.prefixes.len()) > ATTRIBUTES_MAX {
            return Err(format!("ERR an index has at most {ATTRIBUTES_MAX} fields, and as many prefixes").into());
        }
        if schema.size_bytes() > DEFINITION_BYTES_MAX {
            return Err("ERR the names, prefixes and stop words of an index have at most 128 KiB together".into());
        }
        Ok(schema)
    }
}

fn index_option(schema: &mut Schema, args: &mut Args) -> Result<()> {
    let option = Error::quote(&args.keyword().ok_or("ERR No schema found")?);
    match option.as_str() {
        "ON" if take_if(args, "HASH") => schema.source = Source::Hash,
        "ON" if take_if(args, "JSON") => schema.source = Source::Json,
        "ON" => return Err(bad_arguments("ON", "Expected HASH or JSON")),
        "PREFIX" => schema.prefixes.extend(options::list(args, "PREFIX")?),
        "STOPWORDS" => {
            schema.stop_words = Some(options::list(args, "STOPWORDS")?.iter().map(|it| text::lowercase(it)).collect());
        }
        "LANGUAGE" => options::language(args)?,
        "SCORE" => neutral_factor(args, "SCORE")?,
        // These leave out what no index here has, or allow what all do.
        "NOFREQS" | "NOHL" | "MAXTEXTFIELDS" => {}
        "SCORE_FIELD" => return Err(unsupported(&option, NO_SCORES)),
        "FILTER" => return Err(unsupported(&option, "index the field, and put the condition into your queries")),
        "SKIPINITIALSCAN" => return Err(unsupported(&option, "an index covers all keys with its prefixes")),
        "LANGUAGE_FIELD" | "PAYLOAD_FIELD" | "TEMPORARY" | "NOOFFSETS" | "NOFIELDS" | "INDEXALL" | "ASYNC" => {
            return Err(unsupported(&option, "leave it out"));
        }
        _ => return Err(format!("ERR Unknown argument `{option}`").into()),
    }
    Ok(())
}

/// Whether JSON.GET returns an array of matches for a path. It takes others for legacy paths.
pub(crate) fn is_json_path(path: &[u8]) -> bool {
    matches!(path, [b'$'] | [b'$', b'.' | b'[', ..]) && str::from_utf8(path).is_ok()
}

/// Takes the value of SCORE or WEIGHT. Clients send the default, 1, unasked.
fn neutral_factor(args: &mut Args, option: &str) -> Result<()> {
    let factor = Error::quote(&options::value(args, option)?);
    if factor.parse() == Ok(1.0) { Ok(()) } else { Err(unsupported(&format!("{option} {factor}"), NO_SCORES)) }
}

fn attribute(source: Source, args: &mut Args) -> Result<Attribute> {
    let path = args.take()?;
    let name = if take_if(args, "AS") { options::value(args, "AS")? } else { path.clone() };
    let shown = Error::quote(&name);
    if source == Source::Json && !is_json_path(&path) {
        return Err(format!("ERR Invalid JSONPath '{}': it must begin with `$.` or `$[`", Error::quote(&path)).into());
    }
    let kind = args.keyword().ok_or_else(|| format!("ERR Field `{shown}` does not have a type"))?;
    let kind = match Error::quote(&kind).as_str() {
        "TAG" => Kind::Tag { separator: (source == Source::Hash).then_some(b','), is_case_sensitive: false },
        "NUMERIC" => Kind::Numeric,
        "TEXT" => Kind::Text { is_stemmed: true },
        kind @ ("VECTOR" | "GEO" | "GEOSHAPE") => {
            return Err(unsupported(&format!("the type {kind} of field `{shown}`"), "use TAG, NUMERIC or TEXT"));
        }
        _ => return Err(format!("ERR Invalid field type for field `{shown}`").into()),
    };
    let mut attribute = Attribute {
        path,
        name,
        kind,
        is_indexed: true,
        is_sortable: false,
        sorts_in_lowercase: false,
        indexes_empty: false,
        indexes_missing: false,
    };
    while attribute_option(&mut attribute, args)? {}
    attribute.sorts_in_lowercase &=
        matches!(attribute.kind, Kind::Text { .. } | Kind::Tag { is_case_sensitive: false, .. });
    if attribute.indexes_missing && !attribute.is_indexed {
        return Err(format!("ERR Field `{shown}` cannot be defined with both `NOINDEX` and `INDEXMISSING`").into());
    }
    Ok(attribute)
}

/// Takes an option of an attribute. Returns false if the next argument is none.
fn attribute_option(attribute: &mut Attribute, args: &mut Args) -> Result<bool> {
    let has_strings = attribute.kind != Kind::Numeric;
    match &mut attribute.kind {
        Kind::Tag { separator, .. } if take_if(args, "SEPARATOR") => match options::value(args, "SEPARATOR")?[..] {
            [byte] => *separator = Some(byte),
            _ => return Err("ERR Tag separator must be a single character".into()),
        },
        Kind::Tag { is_case_sensitive, .. } if take_if(args, "CASESENSITIVE") => *is_case_sensitive = true,
        Kind::Text { is_stemmed } if take_if(args, "NOSTEM") => *is_stemmed = false,
        Kind::Text { .. } if take_if(args, "WEIGHT") => neutral_factor(args, "WEIGHT")?,
        Kind::Text { .. } if take_if(args, "PHONETIC") => return Err(unsupported("PHONETIC", "leave it out")),
        _ if has_strings && take_if(args, "WITHSUFFIXTRIE") => {
            return Err(unsupported("WITHSUFFIXTRIE", "queries for suffixes work without it"));
        }
        _ if has_strings && take_if(args, "INDEXEMPTY") => attribute.indexes_empty = true,
        _ if take_if(args, "INDEXMISSING") => attribute.indexes_missing = true,
        _ if take_if(args, "NOINDEX") => attribute.is_indexed = false,
        _ if take_if(args, "SORTABLE") => {
            attribute.is_sortable = true;
            attribute.sorts_in_lowercase = !take_if(args, "UNF");
        }
        Kind::Tag { .. } | Kind::Numeric | Kind::Text { .. } => return Ok(false),
    }
    Ok(true)
}
