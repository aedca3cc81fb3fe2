//! The operands of a filter, and their values as the library takes them.

use outboard_sdk::Result;
use serde_json::Value;

use super::Segment;
use super::pattern::Pattern;
use super::select::{Match, Walk};
use crate::limits::{COMPARED_BYTES_MAX, COMPARED_TOO_LARGE, LEVELS_MAX};
use crate::text::{Kind, Number, children, string};

/// The work of finding an operand, and of compiling a regular expression, in bytes that could be
/// read instead.
const OPERAND_BYTES: usize = 4;
const REGEX_BYTES: usize = 4096;

/// Where the values of an operand come from.
pub(super) enum Source {
    /// Compact text.
    Literal(Vec<u8>),
    Query {
        is_absolute: bool,
        segments: Vec<Segment>,
    },
    /// Has a value if a string matches a regular expression.
    Regex(Box<RegexTest>),
}

/// How much of an operand's values an expression looks at.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Need {
    Existence,
    Count,
    /// It compares the value with one that is neither an array nor an object.
    Scalar,
    Everything,
}

impl Source {
    /// Whether it has at most one value.
    pub(super) fn is_singular(&self) -> bool {
        match self {
            Source::Literal(_) | Source::Regex(_) => true,
            Source::Query { segments, .. } => segments.iter().all(Segment::is_singular),
        }
    }

    /// Whether its values depend on the candidate.
    pub(super) fn varies(&self) -> bool {
        matches!(self, Source::Query { is_absolute: false, .. } | Source::Regex(_))
    }

    /// Appends the values for a candidate. What is not needed is replaced by an empty array.
    pub(super) fn push_values(
        &self,
        need: Need,
        walk: &mut Walk,
        candidate: Match,
        out: &mut Vec<Value>,
    ) -> Result<()> {
        match self {
            Source::Literal(text) => out.push(to_tree(text, LEVELS_MAX)),
            Source::Regex(test) => out.extend(test.passes(walk, candidate)?.then_some(Value::Null)),
            Source::Query { .. } => {
                let used = if need == Need::Existence { 1 } else { usize::MAX };
                for found in self.matches(walk, candidate)?.into_iter().take(used) {
                    let is_container = found.kind(walk.document).is_container();
                    let is_needed = need == Need::Everything || (need == Need::Scalar && !is_container);
                    let text = if is_needed { found.value(walk.document) } else { b"[]" };
                    walk.charge(text.len())?;
                    walk.trees.compared_bytes += if is_container || !out.is_empty() { text.len() } else { 0 };
                    if walk.trees.compared_bytes > COMPARED_BYTES_MAX {
                        return Err(COMPARED_TOO_LARGE);
                    }
                    out.push(to_tree(text, LEVELS_MAX));
                }
            }
        }
        Ok(())
    }

    fn matches(&self, walk: &mut Walk, candidate: Match) -> Result<Vec<Match>> {
        let Source::Query { is_absolute, segments } = self else { return Ok(Vec::new()) };
        walk.charge(OPERAND_BYTES)?;
        walk.select(segments, if *is_absolute { Match::ROOT } else { candidate })
    }

    /// Returns the content of the value, if that is a string.
    fn string(&self, walk: &mut Walk, candidate: Match) -> Result<Option<String>> {
        let text = match (self, &self.matches(walk, candidate)?[..]) {
            (Source::Literal(text), _) if Kind::of(text) == Kind::String => text,
            (_, [found]) if found.kind(walk.document) == Kind::String => found.value(walk.document),
            _ => return Ok(None),
        };
        walk.charge(text.len())?;
        Ok(Some(to_string(text)))
    }
}

/// `subject =~ pattern`, `search(subject, pattern)` or `match(subject, pattern)`. The library's own
/// functions would compile the pattern for each candidate.
pub(super) struct RegexTest {
    subject: Source,
    pattern: Source,
    /// Whether the whole string must match.
    is_anchored: bool,
    /// The pattern, if it is a literal.
    compiled: Option<Pattern>,
}

impl RegexTest {
    pub(super) fn new(subject: Source, pattern: Source, is_anchored: bool) -> std::result::Result<RegexTest, String> {
        if [&subject, &pattern].iter().any(|source| !source.is_singular() || matches!(source, Source::Regex(_))) {
            return Err("a regular expression and its subject must be single values".to_owned());
        }
        let compiled = match &pattern {
            Source::Literal(text) if Kind::of(text) == Kind::String => {
                let regex = Pattern::new(&to_string(text), is_anchored);
                Some(regex.map_err(|error| format!("the regular expression is not supported: {error}"))?)
            }
            Source::Literal(_) | Source::Query { .. } | Source::Regex(_) => None,
        };
        Ok(RegexTest { subject, pattern, is_anchored, compiled })
    }

    fn passes(&self, walk: &mut Walk, candidate: Match) -> Result<bool> {
        let Some(subject) = self.subject.string(walk, candidate)? else { return Ok(false) };
        if let Some(regex) = &self.compiled {
            return regex.matches(&subject);
        }
        let Some(pattern) = self.pattern.string(walk, candidate)? else { return Ok(false) };
        walk.charge(REGEX_BYTES)?;
        match Pattern::of_document(&pattern, self.is_anchored)? {
            Some(regex) => regex.matches(&subject),
            None => Ok(false),
        }
    }
}

fn to_string(text: &[u8]) -> String {
    String::from_utf8_lossy(&string::content(text)).into_owned()
}

/// Builds the tree of a value. Whole floats become integers, so that `[1]` equals `[1.0]`.
fn to_tree(text: &[u8], levels: usize) -> Value {
    let tree = |value| to_tree(value, levels - 1);
    match Kind::of(text) {
        Kind::Array if levels > 0 => children(text).map(|element| tree(element.value)).collect(),
        Kind::Object if levels > 0 => {
            children(text).map(|member| (to_string(member.name()), tree(member.value))).collect()
        }
        Kind::Null | Kind::Array | Kind::Object => Value::Null,
        Kind::Boolean => Value::Bool(text == b"true"),
        Kind::String => Value::String(to_string(text)),
        Kind::Number => {
            let number = Number::parse(text).unwrap_or(Number::Integer(0));
            let whole = match number {
                Number::Integer(value) => Some(value),
                Number::Float(value) => (value.fract() == 0.0).then_some(value as i128),
            };
            whole.and_then(serde_json::Number::from_i128).map_or_else(|| number.to_f64().into(), Value::Number)
        }
    }
}
