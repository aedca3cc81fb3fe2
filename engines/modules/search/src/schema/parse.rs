//! Parses the arguments of FT.CREATE and FT.ALTER.

use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result};

use super::space::space;
use super::{Additions, Attribute, Extensions, Extras, Kind, NO_EXTRAS, Schema, Source, is_json_path};
use crate::language::Language;
use crate::options::{self, bad_arguments, take_if, unsupported};
use crate::{number, text};

/// Maximum number of attributes of an index, and of its prefixes.
const ATTRIBUTES_MAX: usize = 1024;
/// Maximum number of VECTOR fields. One write can compute the centers of them all.
const VECTOR_FIELDS_MAX: usize = 16;
/// Maximum size of all arguments of FT.CREATE, in bytes. Each indexed write reads the definition.
const DEFINITION_BYTES_MAX: usize = 128 << 10;

impl Schema {
    /// Gives the schema the layout `search/2`.
    fn additions_mut(&mut self) -> &mut Additions {
        self.additions.get_or_insert_with(|| Additions { score: 1.0, extras: vec![NO_EXTRAS; self.attributes.len()] })
    }

    /// Takes all remaining arguments as fields.
    pub(crate) fn add_attributes(&mut self, args: &mut Args) -> Result<()> {
        if args.is_empty() {
            return Err("ERR Fields arguments are missing".into());
        }
        while !args.is_empty() && self.attributes.len() <= ATTRIBUTES_MAX {
            let (attribute, extras) = attribute(self.source, args)?;
            if self.find(&attribute.name).is_some() {
                return Err(format!("ERR Duplicate field in schema - {}", Error::quote(&attribute.name)).into());
            }
            self.additions_mut().extras.push(extras);
            self.attributes.push(attribute);
        }
        if self.attributes.len().max(self.prefixes.len()) > ATTRIBUTES_MAX {
            return Err(format!("ERR an index has at most {ATTRIBUTES_MAX} fields, and as many prefixes").into());
        }
        if self.attributes.iter().filter(|it| matches!(it.kind, Kind::Vector(_))).count() > VECTOR_FIELDS_MAX {
            return Err(format!("ERR an index has at most {VECTOR_FIELDS_MAX} VECTOR fields").into());
        }
        if self.size_bytes() > DEFINITION_BYTES_MAX {
            return Err("ERR the names, prefixes and stop words of an index have at most 128 KiB together".into());
        }
        Ok(())
    }

    fn size_bytes(&self) -> usize {
        let names = self.attributes.iter().flat_map(|attribute| [&attribute.path, &attribute.name]);
        names.chain(&self.prefixes).chain(self.stop_words.iter().flatten()).map(|name| name.len() + 1).sum()
    }
}

impl FromArgs for Schema {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Schema> {
        let mut schema = Schema {
            source: Source::Hash,
            prefixes: Vec::new(),
            stop_words: None,
            attributes: Vec::new(),
            additions: None,
            extensions: Extensions::default(),
        };
        while !take_if(args, "SCHEMA") {
            index_option(&mut schema, args)?;
        }
        if schema.prefixes.is_empty() {
            schema.prefixes.push(Vec::new());
        }
        schema.add_attributes(args).map(|()| schema)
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
        "LANGUAGE" => schema.extensions.language = Language::take(args)?,
        "SCORE" => schema.additions_mut().score = factor(args, "SCORE")?,
        // These only save space in RediSearch, or allow what all indexes do here.
        "NOFREQS" | "NOHL" | "MAXTEXTFIELDS" => {}
        "SCORE_FIELD" => return Err(unsupported(&option, "combine the field with `@__score` in FT.AGGREGATE")),
        "FILTER" => return Err(unsupported(&option, "index the field, and put the condition into your queries")),
        "SKIPINITIALSCAN" => return Err(unsupported(&option, "an index covers all keys with its prefixes")),
        "LANGUAGE_FIELD" => return Err(unsupported(&option, "give each LANGUAGE a prefix and an index of its own")),
        "PAYLOAD_FIELD" | "TEMPORARY" | "NOOFFSETS" | "NOFIELDS" | "INDEXALL" | "ASYNC" => {
            return Err(unsupported(&option, "leave it out"));
        }
        _ => return Err(format!("ERR Unknown argument `{option}`").into()),
    }
    Ok(())
}

/// Takes the value of SCORE or WEIGHT.
pub(super) fn factor(args: &mut Args, option: &str) -> Result<f64> {
    number::factor(&options::value(args, option)?)
        .ok_or_else(|| bad_arguments(option, "Expected a number from 0 to 1e9"))
}

fn attribute(source: Source, args: &mut Args) -> Result<(Attribute, Extras)> {
    let path = args.take()?;
    let name = options::name(args, &path)?;
    let shown = Error::quote(&name);
    if source == Source::Json && !is_json_path(&path) {
        return Err(format!("ERR Invalid JSONPath '{}': it must begin with `$.` or `$[`", Error::quote(&path)).into());
    }
    let kind = args.keyword().ok_or_else(|| format!("ERR Field `{shown}` does not have a type"))?;
    let kind = match Error::quote(&kind).as_str() {
        "TAG" => Kind::Tag { separator: (source == Source::Hash).then_some(b','), is_case_sensitive: false },
        "NUMERIC" => Kind::Numeric,
        "TEXT" => Kind::Text { is_stemmed: true },
        "GEO" => Kind::Geo,
        "VECTOR" => Kind::Vector(space(args)?),
        "GEOSHAPE" => return Err(unsupported(&format!("the type GEOSHAPE of field `{shown}`"), "use GEO for points")),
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
    let mut extras = NO_EXTRAS;
    while attribute_option(&mut attribute, &mut extras, args)? {}
    attribute.sorts_in_lowercase &= source == Source::Hash
        && matches!(attribute.kind, Kind::Text { .. } | Kind::Tag { is_case_sensitive: false, .. });
    if attribute.indexes_missing && !attribute.is_indexed {
        return Err(format!("ERR Field `{shown}` cannot be defined with both `NOINDEX` and `INDEXMISSING`").into());
    }
    Ok((attribute, extras))
}

/// Takes an option of an attribute. Returns false if the next argument is none.
fn attribute_option(attribute: &mut Attribute, extras: &mut Extras, args: &mut Args) -> Result<bool> {
    let has_strings = matches!(attribute.kind, Kind::Tag { .. } | Kind::Text { .. });
    match &mut attribute.kind {
        Kind::Tag { separator, .. } if take_if(args, "SEPARATOR") => match options::value(args, "SEPARATOR")?[..] {
            [byte] => *separator = Some(byte),
            _ => return Err("ERR Tag separator must be a single character".into()),
        },
        Kind::Tag { is_case_sensitive, .. } if take_if(args, "CASESENSITIVE") => *is_case_sensitive = true,
        Kind::Text { is_stemmed } if take_if(args, "NOSTEM") => *is_stemmed = false,
        Kind::Text { .. } if take_if(args, "WEIGHT") => extras.weight = factor(args, "WEIGHT")?,
        Kind::Text { .. } if take_if(args, "PHONETIC") => return Err(unsupported("PHONETIC", "leave it out")),
        _ if has_strings && take_if(args, "WITHSUFFIXTRIE") => extras.has_suffix_trie = true,
        _ if has_strings && take_if(args, "INDEXEMPTY") => attribute.indexes_empty = true,
        _ if take_if(args, "INDEXMISSING") => attribute.indexes_missing = true,
        Kind::Vector(_) => return Ok(false),
        _ if take_if(args, "NOINDEX") => attribute.is_indexed = false,
        _ if take_if(args, "SORTABLE") => {
            attribute.is_sortable = true;
            attribute.sorts_in_lowercase = !take_if(args, "UNF");
        }
        Kind::Tag { .. } | Kind::Numeric | Kind::Text { .. } | Kind::Geo => return Ok(false),
    }
    Ok(true)
}
