//! Paths: JSONPath (RFC 9535) with the spellings that RedisJSON adds, and legacy paths.
//!
//! The library `serde_json_path` works on trees, which do not fit in the sandbox for a large
//! document. So the work is divided:
//!
//! - `parse` splits a path into segments, and `select` follows them through the text.
//! - `filter` lets the library check and evaluate the expression of a filter, on a small tree with
//!   only the values that the expression mentions. `operand` finds these values.
//!
//! The tests compare whole paths with the library.

mod filter;
mod operand;
mod parse;
mod pattern;
mod select;

use outboard_sdk::{Args, ArgumentSpec, Error, FromArgs, Result};

use crate::limits::{PATH_BYTES_MAX, PATH_TOO_LONG};
pub(crate) use select::Match;

/// A parsed path.
pub(crate) struct Path {
    /// As the client wrote it.
    pub(crate) source: String,
    /// Whether it is a legacy path, for which a command replies with one result and not a list.
    pub(crate) is_legacy: bool,
    segments: Vec<Segment>,
}

struct Segment {
    /// Whether the selectors also apply to all descendants: `..`.
    descends: bool,
    selectors: Vec<Selector>,
}

enum Selector {
    /// The compact text of the name, and a colon.
    Name(Vec<u8>),
    Index(i64),
    Wildcard,
    Slice {
        start: Option<i64>,
        end: Option<i64>,
        step: i64,
    },
    Filter(Box<filter::Filter>),
}

impl Segment {
    /// Whether the segment is one name or one index.
    fn is_singular(&self) -> bool {
        !self.descends && matches!(self.selectors[..], [Selector::Name(_) | Selector::Index(_)])
    }
}

/// The member that JSON.SET adds if a path matches nothing.
pub(crate) struct NewMember<'a> {
    pub(crate) parent: Match,
    /// The compact text of the name, and a colon.
    pub(crate) label: &'a [u8],
}

impl Path {
    pub(crate) fn parse(source: String) -> Result<Path> {
        if source.len() > PATH_BYTES_MAX {
            return Err(PATH_TOO_LONG);
        }
        // As in RedisJSON, `$price` is the legacy path of a member with that name.
        let is_legacy = !matches!(source.as_bytes(), [b'$'] | [b'$', b'.' | b'[' | b'~' | b' ', ..]);
        let segments = if source == "$" || source == "." { Vec::new() } else { parse::path(&source, is_legacy)? };
        Ok(Path { source, is_legacy, segments })
    }

    /// The path of a command that is given none: `.`.
    pub(crate) fn legacy_root() -> Path {
        Path { source: ".".to_owned(), is_legacy: true, segments: Vec::new() }
    }

    pub(crate) fn is_root(&self) -> bool {
        self.segments.is_empty()
    }

    /// Returns the values that match in a document, in the order of RFC 9535.
    pub(crate) fn select(&self, document: &[u8]) -> Result<Vec<Match>> {
        select::Walk::new(document).select(&self.segments, Match::ROOT)
    }

    /// Returns where a path that matches nothing adds a member, if its parent exists. Only a path
    /// of names and indexes can add one.
    pub(crate) fn new_member(&self, document: &[u8]) -> Result<Option<NewMember<'_>>> {
        self.check_singular()?;
        let Some((last, before)) = self.segments.split_last() else { return Ok(None) };
        let [Selector::Name(label)] = &last.selectors[..] else {
            return Err(Error::constant("ERR array index out of range"));
        };
        let parents = select::Walk::new(document).select(before, Match::ROOT)?;
        Ok(parents.first().map(|&parent| NewMember { parent, label }))
    }

    /// Fails unless the path has only names and indexes.
    pub(crate) fn check_singular(&self) -> Result<()> {
        if self.segments.iter().all(Segment::is_singular) {
            return Ok(());
        }
        Err(Error::constant("ERR wrong static path: only a path of names and indexes can add a member"))
    }

    /// The error for a legacy path without a suitable match. `or` continues the sentence.
    pub(crate) fn missing(&self, or: &str) -> Error {
        let root = match self.source.as_str() {
            _ if !self.is_legacy => "",
            dotted if dotted.starts_with('.') => "$",
            _ => "$.",
        };
        let rest = if self.source == "." { "" } else { &self.source };
        Error::new(format!("ERR Path '{root}{}' does not exist{or}", Error::quote(rest.as_bytes())))
    }
}

impl FromArgs for Path {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;
    fn from_args(args: &mut Args) -> Result<Path> {
        Path::parse(String::from_args(args)?)
    }
}
