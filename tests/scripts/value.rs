//! Compares Redis replies with expected values. JSON is converted to a reply, so that one notation
//! serves both.

use crate::fault::Fault;
use crate::text::{self, Captures, Case};
use crate::words::{self, Token, Word};
use outboard_tests::Value;
use serde_json::Value as Json;
use std::ops::RangeInclusive;

/// An expected value.
#[derive(Debug)]
enum Pattern {
    /// `_`
    Any,
    /// `...` in a list.
    AnyElements,
    Nil,
    Bulk(Vec<Token>),
    /// The sign and the text of a reply of one line.
    Line(char, Vec<Token>),
    /// The first word of an error.
    ErrorCode(String),
    Range(RangeInclusive<f64>),
    List(ListKind, Vec<Pattern>),
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum ListKind {
    Array,
    Push,
    Unordered,
    Fields,
}

/// Checks a reply, which is `None` if the connection has ended.
pub(crate) fn check(expected: &[Word], actual: Option<&Value>) -> Result<Captures, Fault> {
    // All alternatives are parsed, so that a mistake in one of them cannot hide.
    let mut outcomes = Vec::new();
    for alternative in expected.split(|word| word.is("or")) {
        outcomes.push(match alternative {
            [word] if word.is("closed") => actual.is_none().then(Captures::new),
            [word, rest @ ..] if word.is("not") => {
                let pattern = parse(rest)?;
                actual.filter(|value| !value.is_error() && pattern.matches(value).is_none()).map(|_| Captures::new())
            }
            _ => {
                let pattern = parse(alternative)?;
                actual.and_then(|value| pattern.matches(value))
            }
        });
    }
    let captures = outcomes.into_iter().flatten().next();
    captures.ok_or_else(|| Fault::mismatch(words::shown(expected), actual.map_or("closed".to_owned(), shown)))
}

/// Checks that there is a reply, and that it is no error.
pub(crate) fn check_success(actual: Option<&Value>) -> Result<Captures, Fault> {
    check(&[Word(vec![Token::Bare('_')])], actual)
}

/// Carries out `[.PATH] VALUE`.
pub(crate) fn check_json(words: &[Word], document: &Json) -> Result<Captures, Fault> {
    let (path, expected) = match words {
        [path, expected @ ..] if path.0.first() == Some(&Token::Bare('.')) => (path.text(), expected),
        _ => (String::new(), words),
    };
    let names: Vec<&str> = path.split('.').skip(1).collect();
    let part = select(document, &names).ok_or_else(|| Fault::mismatch(format!("a document with {path}"), document))?;
    check(expected, Some(&from_json(&part)))
}

/// Follows a path. The name `*` follows the rest of it in each element of an array.
fn select(json: &Json, path: &[&str]) -> Option<Json> {
    match path {
        [] => Some(json.clone()),
        ["*", rest @ ..] => json.as_array()?.iter().map(|element| select(element, rest)).collect(),
        [name, rest @ ..] => select(json.get(name).or_else(|| json.get(name.parse::<usize>().ok()?))?, rest),
    }
}

fn from_json(json: &Json) -> Value {
    match json {
        Json::Null => Value::Line('_', String::new()),
        Json::Bool(is_true) => Value::Line('#', if *is_true { "t" } else { "f" }.to_owned()),
        Json::Number(number) => Value::Line(':', number.to_string()),
        Json::String(text) => Value::Bulk(text.clone().into()),
        Json::Array(elements) => Value::Many('*', elements.iter().map(from_json).collect()),
        Json::Object(fields) => {
            let pairs = fields.iter().flat_map(|(name, value)| [Value::Bulk(name.clone().into()), from_json(value)]);
            Value::Many('%', pairs.collect())
        }
    }
}

/// Shows a value in the notation of scripts.
fn shown(value: &Value) -> String {
    let all = |elements: &[Value]| elements.iter().map(shown).collect::<Vec<_>>().join(" ");
    match value {
        Value::Line(..) if is_nil(value) => "nil".to_owned(),
        Value::Line('#', text) => (text == "t").to_string(),
        Value::Line(sign, text) if text.contains(' ') => format!("{sign}{text:?}"),
        Value::Line(sign, text) => format!("{sign}{text}"),
        Value::Bulk(bytes) => format!("\"{}\"", bytes.escape_ascii()),
        Value::Many('>', elements) => format!("push[{}]", all(elements)),
        Value::Many('%', elements) => format!("{{{}}}", all(elements)),
        Value::Many(_, elements) => format!("[{}]", all(elements)),
    }
}

fn is_nil(value: &Value) -> bool {
    matches!(value, Value::Line('_' | '$' | '*', _))
}

/// Parses words that must be exactly one value.
fn parse(words: &[Word]) -> Result<Pattern, Fault> {
    // The lists that are open, each with the elements that precede it.
    let mut open: Vec<(ListKind, Vec<Pattern>)> = Vec::new();
    let mut elements = Vec::new();
    for word in words {
        let mut atom = Word::default();
        for token in &word.0 {
            let Token::Bare(bracket @ ('[' | '{' | ']' | '}')) = token else {
                atom.0.push(token.clone());
                continue;
            };
            let before = std::mem::take(&mut atom);
            if matches!(bracket, '[' | '{') {
                open.push((list_kind(&before, *bracket)?, std::mem::take(&mut elements)));
                continue;
            }
            elements.extend(parse_atom(before)?);
            let fits = |(kind, _): &(ListKind, _)| (*kind == ListKind::Fields) == (*bracket == '}');
            let (kind, outer) = open.pop().filter(fits).ok_or_else(|| Fault::invalid("a bracket closes nothing"))?;
            let inner = std::mem::replace(&mut elements, outer);
            if kind == ListKind::Fields && !inner.len().is_multiple_of(2) {
                return Err(Fault::invalid("each name in {…} needs a value"));
            }
            elements.push(Pattern::List(kind, inner));
        }
        elements.extend(parse_atom(atom)?);
    }
    match elements.pop() {
        Some(pattern) if elements.is_empty() && open.is_empty() => Ok(pattern),
        _ => Err(Fault::invalid(format!("`{}` is not exactly one value", words::shown(words)))),
    }
}

fn list_kind(prefix: &Word, bracket: char) -> Result<ListKind, Fault> {
    match (prefix.text().as_str(), bracket) {
        ("", '[') => Ok(ListKind::Array),
        ("", _) => Ok(ListKind::Fields),
        ("push", '[') => Ok(ListKind::Push),
        ("unordered", '[') => Ok(ListKind::Unordered),
        _ => Err(Fault::invalid(format!("the bracket after {prefix} needs quotes"))),
    }
}

/// Parses a value without brackets. Between two brackets, there may be none.
fn parse_atom(atom: Word) -> Result<Option<Pattern>, Fault> {
    let pattern = match atom.0.as_slice() {
        [] => return Ok(None),
        [Token::Wildcard] => Pattern::AnyElements,
        _ if atom.is("_") => Pattern::Any,
        _ if atom.is("nil") => Pattern::Nil,
        _ if atom.is("true") => Pattern::Line('#', vec![Token::Bare('t')]),
        _ if atom.is("false") => Pattern::Line('#', vec![Token::Bare('f')]),
        [Token::Bare(sign @ ('+' | '-' | ':' | ',')), rest @ ..] => parse_line(*sign, Word(rest.to_vec()))?,
        tokens => Pattern::Bulk(tokens.to_vec()),
    };
    Ok(Some(pattern))
}

fn parse_line(sign: char, rest: Word) -> Result<Pattern, Fault> {
    let text = rest.text();
    if rest.has_gap() {
        return Ok(Pattern::Line(sign, rest.0));
    }
    match (sign, text.split_once("..")) {
        ('-', _) if !text.contains(' ') => Ok(Pattern::ErrorCode(text)),
        (':', Some((low, high))) => Ok(Pattern::Range(bound(low, f64::MIN)?..=bound(high, f64::MAX)?)),
        _ => Ok(Pattern::Line(sign, rest.0)),
    }
}

fn bound(text: &str, default: f64) -> Result<f64, Fault> {
    if text.is_empty() { Ok(default) } else { text.parse().map_err(|_| Fault::invalid(format!("{text} is no number"))) }
}

impl Pattern {
    fn matches(&self, value: &Value) -> Option<Captures> {
        let holds = |is_true: bool| is_true.then(Captures::new);
        match (self, value) {
            (Pattern::Any | Pattern::AnyElements, _) => holds(!value.is_error()),
            (Pattern::Nil, _) => holds(is_nil(value)),
            (Pattern::Bulk(pattern), Value::Bulk(bytes)) => text::matches(pattern, bytes, Case::Exact),
            (Pattern::Line(expected, pattern), Value::Line(sign, text)) if expected == sign => {
                text::matches(pattern, text.as_bytes(), Case::Exact)
            }
            (Pattern::ErrorCode(code), Value::Line('-', text)) => holds(text.split(' ').next() == Some(code)),
            (Pattern::Range(range), Value::Line(':', _)) => holds(range.contains(&value.number()?)),
            (Pattern::List(kind, patterns), Value::Many(sign, values))
                if (*kind == ListKind::Push) == (*sign == '>') =>
            {
                match kind {
                    ListKind::Array | ListKind::Push => in_order(patterns, values),
                    ListKind::Unordered => in_any_order(patterns, values),
                    ListKind::Fields => as_fields(patterns, values),
                }
            }
            _ => None,
        }
    }
}

fn in_order(patterns: &[Pattern], values: &[Value]) -> Option<Captures> {
    match patterns {
        [] => values.is_empty().then(Captures::new),
        [Pattern::AnyElements, rest @ ..] => (0..=values.len()).find_map(|skipped| in_order(rest, &values[skipped..])),
        [first, rest @ ..] => Some([first.matches(values.first()?)?, in_order(rest, &values[1..])?].concat()),
    }
}

/// Each pattern takes the first value that it matches, so the most specific ones must come first.
fn in_any_order(patterns: &[Pattern], values: &[Value]) -> Option<Captures> {
    let mut left: Vec<&Value> = values.iter().collect();
    let mut captures = Captures::new();
    let mut allows_more = false;
    for pattern in patterns {
        if matches!(pattern, Pattern::AnyElements) {
            allows_more = true;
            continue;
        }
        let (index, found) =
            left.iter().enumerate().find_map(|(index, value)| Some((index, pattern.matches(value)?)))?;
        left.remove(index);
        captures.extend(found);
    }
    (allows_more || left.is_empty()).then_some(captures)
}

fn as_fields(patterns: &[Pattern], values: &[Value]) -> Option<Captures> {
    let mut captures = Captures::new();
    for field in patterns.chunks(2) {
        captures.extend(values.chunks(2).find_map(|pair| in_order(field, pair))?);
    }
    Some(captures)
}
