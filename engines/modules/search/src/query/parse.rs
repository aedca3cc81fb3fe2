//! The parser of RediSearch's query language: its operators and fields.
//!
//! ```text
//! query  = group [ "=>" "[" "KNN" ... "]" [ attributes ] ]
//! group  = clause { ["|"] clause | attributes }
//! clause = ( "-" | "~" | "@" name { "|" name } ":" ) group | "(" group ")" | "*" | text
//!        | "@" name ":" ( "{" tag { "|" tag } "}" | "[" ... "]" ) | "@" name comparison number
//!        | "ismissing(@" name ")"
//! attributes = "=>" "{" { "$" name ":" value [";"] } "}"
//! ```
//!
//! The group after an operator ends before the first token that [pulls](Parser::pull) no more than
//! the operator [holds](Parser::hold). A clause that has only stop words is `None`, and is left out.
//!
//! A query that RediSearch answers means the same here, or is refused. Some of its syntax errors
//! have their obvious meaning here, such as a parameter in dialect 1.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::rc::Rc;

use outboard_sdk::{Error, Map, Result};

use super::clauses::{self, Stars, any};
use super::scanner::{Scanner, Text, Token};
use super::{Fields, Query};
use crate::geo::Circle;
use crate::number::{self, Number};
use crate::options::{bad_arguments, unsupported};
use crate::schema::Schema;
use crate::term::{Role, term};
use crate::text::unescape;

/// Bounds the recursion over a query, which must not depend on the stack of a node.
const DEPTH_MAX: u32 = 128;
/// Maximum number of words, tags and ranges. A word counts for each field that it is sought in.
pub(super) const TERMS_MAX: usize = 1 << 14;
/// Maximum size of these terms, in bytes, with the values of parameters.
const TERM_BYTES_MAX: usize = 1 << 21;

/// The options of a command that change the meaning of its query.
#[derive(Default)]
pub(crate) struct Settings {
    pub(crate) dialect: u64,
    pub(crate) parameters: Map<Vec<u8>, Vec<u8>>,
    pub(crate) is_verbatim: bool,
    /// The only fields in which words are sought. If it is empty, these are all text fields.
    pub(crate) fields: Vec<Vec<u8>>,
    /// The field and the bounds of each FILTER.
    pub(crate) filters: Vec<[Vec<u8>; 3]>,
    /// The field, the longitude, the latitude, the radius and the unit of each GEOFILTER.
    pub(crate) circles: Vec<[Vec<u8>; 5]>,
}

/// Where words are sought.
#[derive(Clone)]
pub(super) struct Scope {
    pub(super) fields: Fields,
    /// Whether the query names these fields.
    pub(super) is_named: bool,
}

#[derive(Copy, Clone)]
enum Operator {
    Parenthesis,
    Optional,
    Not,
    Field,
    And,
    Or,
    /// From dialect 2 on, a second or later `|` after clauses that name no field. A field ends its
    /// group: `a|b|c @f:d` is `(a|b|c) @f:d`, although `a|b @f:d` is `a|(b @f:d)`.
    TextOr,
    /// The same after other clauses. Its group takes further alternatives until it names a field.
    MixedOr,
}

pub(super) struct Parser<'a> {
    pub(super) input: Scanner<'a>,
    pub(super) schema: &'a Schema,
    pub(super) settings: &'a Settings,
    /// The scope of the whole query.
    all_fields: Fields,
    /// How many clauses have named a field.
    field_clauses: usize,
    depth: u32,
    terms: usize,
    term_bytes: usize,
}

pub(crate) fn parse(text: &[u8], schema: &Schema, settings: &Settings) -> Result<Query> {
    let (input, all_fields) = (Scanner::new(text, settings), schema.text_fields().collect());
    let mut parser =
        Parser { input, schema, settings, all_fields, field_clauses: 0, depth: 0, terms: 0, term_bytes: 0 };
    if !settings.fields.is_empty() {
        let named: Vec<usize> = settings.fields.iter().map(|it| parser.of_option(it, "TEXT")).collect::<Result<_>>()?;
        parser.all_fields = schema.text_fields().filter(|field| named.contains(field)).collect();
    }
    let scope = Scope { fields: Rc::clone(&parser.all_fields), is_named: false };
    let query = if parser.input.peek() == Token::End { None } else { parser.group(&scope, Operator::Parenthesis)? };
    let is_nearest = parser.input.peek() == Token::Arrow;
    let mut query = query.unwrap_or_else(|| if is_nearest { Query::everything() } else { any(Vec::new()) });
    let circles = settings.circles.iter().map(|circle| parser.circle(circle));
    for clause in settings.filters.iter().map(|filter| parser.filter(filter)).chain(circles) {
        query = clauses::both(query, clause?);
    }
    if is_nearest {
        query = parser.nearest(query)?;
    }
    if parser.input.peek() != Token::End {
        return Err(parser.input.syntax_error());
    }
    query.check_probes(schema).map(|()| query)
}

impl<'a> Parser<'a> {
    pub(super) fn is_first_dialect(&self) -> bool {
        self.settings.dialect == 1
    }

    fn hold(&self, operator: Operator) -> u8 {
        let [first, later] = match operator {
            Operator::Parenthesis | Operator::MixedOr => [0, 0],
            Operator::Optional => [1, 2],
            Operator::Not => [2, 2],
            Operator::Field => [3, 2],
            Operator::And => [3, 3],
            Operator::Or | Operator::TextOr => [4, 1],
        };
        if self.is_first_dialect() { first } else { later }
    }

    /// How strongly the next token attaches to what precedes it.
    fn pull(&mut self) -> u8 {
        let [first, later] = match self.input.peek() {
            Token::End | Token::Sign(b')') => [0, 0],
            Token::Arrow if self.input.rest[2..].trim_ascii_start().starts_with(b"[") => [0, 0],
            Token::Arrow => [5, 5],
            Token::Sign(b'|') => [4, 1],
            Token::Sign(b'~') => [1, 2],
            Token::Sign(b'-') | Token::Text(Text::Quoted(_), Stars::NONE) => [2, 2],
            Token::Sign(_) | Token::Field(_) | Token::Missing | Token::Text(Text::Word(_), Stars::NONE) => [3, 2],
            Token::Text(..) | Token::Wildcard => [3, 3],
        };
        if self.is_first_dialect() { first } else { later }
    }

    fn group(&mut self, scope: &Scope, after: Operator) -> Result<Option<Query>> {
        let (before, mut is_union) = (self.field_clauses, false);
        let mut group = self.clause(scope)?;
        while self.pull() > self.hold(after) {
            let (next, is_text) = (self.input.peek(), self.field_clauses == before);
            match (after, next) {
                (Operator::TextOr, Token::Field(_) | Token::Missing) if is_text => break,
                (Operator::MixedOr, Token::Sign(b'|')) if !is_text => break,
                (Operator::Field, Token::Arrow) if !self.is_first_dialect() => break,
                _ => {}
            }
            let was_union = std::mem::replace(&mut is_union, next == Token::Sign(b'|'));
            group = if next == Token::Arrow {
                self.attributes()?.into_iter().try_fold(group, |group, it| self.with_attribute(group, it))?
            } else if self.input.take(b'|') {
                let further = if is_text { Operator::TextOr } else { Operator::MixedOr };
                let or = if was_union && !self.is_first_dialect() { further } else { Operator::Or };
                group.into_iter().chain(self.group(scope, or)?).reduce(clauses::either)
            } else {
                // Within fields that exclude each other, not even two negations match.
                let is_void = scope.is_named && scope.fields.is_empty();
                let both = |first, second| if is_void { any(Vec::new()) } else { clauses::both(first, second) };
                group.into_iter().chain(self.group(scope, Operator::And)?).reduce(both)
            };
        }
        Ok(group)
    }

    fn clause(&mut self, scope: &Scope) -> Result<Option<Query>> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            let advice = "nest fewer clauses, and write `(@a:x)|(@b:y)` instead of `@a:x|@b:y` in dialect 1";
            return Err(format!("ERR a query has at most {DEPTH_MAX} levels; {advice}").into());
        }
        self.field_clauses += usize::from(matches!(self.input.peek(), Token::Field(_) | Token::Missing));
        let at = self.input;
        let clause = match self.input.next() {
            Token::Sign(b'-') => self.group(scope, Operator::Not)?.map(|it| Query::Not(Box::new(it))),
            Token::Sign(b'~') => self.group(scope, Operator::Optional)?.map(|it| Query::Optional(Box::new(it))),
            Token::Sign(b'(') => {
                let group = self.group(scope, Operator::Parenthesis)?;
                self.input.expect(b')').map(|()| group)?
            }
            Token::Sign(b'*') => self.count(0).map(|()| Some(Query::everything()))?,
            Token::Sign(b'%') => return Err(unsupported("fuzzy matching (%)", "use a * before or after a word")),
            Token::Wildcard => return Err(no_wildcards()),
            Token::Field(name) => self.field_clause(scope, &unescape(name), at)?,
            Token::Missing => Some(self.missing()?),
            Token::Text(text, stars) => self.words(scope, text, stars, at)?,
            Token::Sign(_) | Token::Arrow | Token::End => return Err(at.syntax_error()),
        };
        self.depth -= 1;
        Ok(clause)
    }

    /// Takes an arrow and the attributes after it. Their names are in uppercase.
    pub(super) fn attributes(&mut self) -> Result<Vec<(String, &'a [u8])>> {
        let mut all = Vec::new();
        self.input.next();
        self.input.expect(b'{')?;
        while let Token::Text(Text::Parameter(name), Stars::NONE) = self.input.peek() {
            self.count(0)?;
            self.input.next();
            self.input.expect(b':')?;
            all.push((Error::quote(name).to_ascii_uppercase(), self.input.value()?));
            self.input.take(b';');
        }
        self.input.expect(b'}').map(|()| all)
    }

    fn with_attribute(&mut self, clause: Option<Query>, (name, value): (String, &[u8])) -> Result<Option<Query>> {
        let Some(mut clause) = clause else { return Ok(None) };
        let weight = || number::factor(value).ok_or_else(|| bad_arguments("$weight", "Expected a number from 0 on"));
        match (name.as_str(), &mut clause) {
            // A distance does not add to the score.
            ("WEIGHT", Query::Near(_)) => _ = weight()?,
            (_, Query::Near(probe)) => probe.set(&name, value)?,
            ("WEIGHT", Query::Weighted(old, _)) => *old = weight()?,
            ("WEIGHT", _) => clause = Query::Weighted(weight()?, Box::new(clause)),
            ("SLOP" | "INORDER" | "PHONETIC", _) => return Err(unsupported(&format!("${name}"), "leave it out")),
            _ => return Err(format!("ERR Invalid attribute {name}").into()),
        }
        Ok(Some(clause))
    }

    /// Returns the position of the attribute that a query names at `at`. It must have this type.
    pub(super) fn attribute(&self, name: &[u8], kind: &str, at: Scanner<'_>) -> Result<usize> {
        let position = self.schema.find(name).ok_or_else(|| at.error("Unknown field"))?;
        match &self.schema.attributes[position] {
            attribute if attribute.kind.name() != kind => Err(at.error(&format!("Expected a {kind} field"))),
            attribute if !attribute.is_indexed => Err(at.error("Cannot search a field with NOINDEX")),
            _ => Ok(position),
        }
    }

    /// Returns the position of the attribute that an option names.
    fn of_option(&self, name: &[u8], kind: &str) -> Result<usize> {
        self.attribute(name, kind, Scanner::new(name, self.settings))
    }

    /// Counts a term against the limits.
    pub(super) fn count(&mut self, bytes: usize) -> Result<()> {
        (self.terms, self.term_bytes) = (self.terms + 1, self.term_bytes + bytes);
        if self.terms > TERMS_MAX || self.term_bytes > TERM_BYTES_MAX {
            let limit = format!("{TERMS_MAX} words, tags and ranges, and 2 MiB of them");
            return Err(format!("ERR a query has at most {limit}; divide it into several").into());
        }
        Ok(())
    }

    fn field_clause(&mut self, scope: &Scope, name: &[u8], at: Scanner<'_>) -> Result<Option<Query>> {
        self.input.skip_spaces();
        if let Some(operator) = ["==", "!=", "<=", ">=", "<", ">"].into_iter().find(|it| self.input.take_bytes(it)) {
            return self.comparison(self.attribute(name, "NUMERIC", at)?, operator).map(Some);
        }
        let mut named = Vec::new();
        while self.input.take(b'|') {
            self.count(0)?;
            let name = unescape(self.input.value()?);
            named.push(self.attribute(&name, "TEXT", at)?);
        }
        self.input.expect(b':')?;
        if named.is_empty() && self.input.take(b'{') {
            return self.tags(self.attribute(name, "TAG", at)?).map(Some);
        }
        if named.is_empty() && self.input.take(b'[') {
            self.count(0)?;
            let clause = self.bracketed(name, at)?;
            return self.input.expect(b']').map(|()| Some(clause));
        }
        named.push(self.attribute(name, "TEXT", at)?);
        let outer = if self.is_first_dialect() { &scope.fields } else { &self.all_fields };
        let fields = outer.iter().copied().filter(|field| named.contains(field)).collect();
        self.group(&Scope { fields, is_named: true }, Operator::Field)
    }

    fn missing(&mut self) -> Result<Query> {
        let at = self.input;
        let Token::Field(name) = self.input.next() else { return Err(at.syntax_error()) };
        let position = self.schema.find(&unescape(name)).ok_or_else(|| at.error("Unknown field"))?;
        self.input.expect(b')')?;
        self.count(0)?;
        if !self.schema.attributes[position].indexes_missing {
            return Err(at.error("'ismissing' requires field to be defined with 'INDEXMISSING'"));
        }
        Ok(Query::Term(term(position, Role::Missing, b"")))
    }

    fn bracketed(&mut self, name: &[u8], at: Scanner<'_>) -> Result<Query> {
        self.input.skip_spaces();
        let mut shapes = ["WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"].into_iter();
        if let Some(operator) = shapes.find(|it| self.input.take_bytes(it)) {
            return Err(unsupported(operator, "use a GEO field and a radius"));
        }
        if self.input.take_bytes("VECTOR_RANGE") {
            return self.vector_range(name, at);
        }
        if let Ok(attribute) = self.attribute(name, "GEO", at) {
            let numbers = [self.input.float()?, self.input.float()?, self.input.float()?];
            return Ok(clauses::within(attribute, Circle::new(numbers, self.input.value()?)?));
        }
        let (attribute, low) = (self.attribute(name, "NUMERIC", at)?, self.input.bound()?);
        let is_single = matches!(low, Included(_)) && { self.input }.take(b']');
        Ok(clauses::range(attribute, low, if is_single { low } else { self.input.bound()? }))
    }

    /// The condition of the option FILTER.
    fn filter(&self, [name, low, high]: &[Vec<u8>; 3]) -> Result<Query> {
        let bound = |text: &[u8]| {
            let bound = match text {
                [b'(', number @ ..] => Number::parse(number).map(Excluded),
                number => Number::parse(number).map(Included),
            };
            bound.map_or_else(|| Scanner::new(text, self.settings).whole_bound(), Ok)
        };
        Ok(clauses::range(self.of_option(name, "NUMERIC")?, bound(low)?, bound(high)?))
    }

    /// The condition of the option GEOFILTER.
    fn circle(&self, [name, numbers @ .., unit]: &[Vec<u8>; 5]) -> Result<Query> {
        let circle = Circle::new(numbers.each_ref().map(|text| number::float(text).unwrap_or(f64::NAN)), unit)?;
        Ok(clauses::within(self.of_option(name, "GEO")?, circle))
    }

    fn comparison(&mut self, attribute: usize, operator: &str) -> Result<Query> {
        let number = self.input.number()?;
        self.count(0)?;
        let range = |low, high| clauses::range(attribute, low, high);
        Ok(match operator {
            "==" => range(Included(number), Included(number)),
            "!=" => Query::Not(Box::new(range(Included(number), Included(number)))),
            "<=" => range(Unbounded, Included(number)),
            ">=" => range(Included(number), Unbounded),
            "<" => range(Unbounded, Excluded(number)),
            _ => range(Excluded(number), Unbounded),
        })
    }
}

pub(super) fn no_wildcards() -> Error {
    unsupported("the wildcard w'...'", "use a * before or after a term")
}
