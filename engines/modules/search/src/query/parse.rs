//! The parser of RediSearch's query language: its clauses, fields and attributes.
//!
//! ```text
//! query  = group [ "=>" "[" "KNN" ... "]" [ attributes ] ]
//! group  = clause { ["|"] clause | attributes }
//! clause = ( "-" | "~" | "@" name { "|" name } ":" ) group | "(" group ")" | "*" | text | "%" text "%"
//!        | "@" name ":" ( "{" tag { "|" tag } "}" | "[" ... "]" ) | "@" name comparison number
//!        | "ismissing(@" name ")"
//! attributes = "=>" "{" { "$" name ":" value [";"] } "}"
//! ```
//!
//! A query that RediSearch answers means the same here, or is refused. Some of its syntax errors
//! have their obvious meaning here, such as a parameter in dialect 1.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::rc::Rc;

use outboard_sdk::args::parse_i64;
use outboard_sdk::{Error, Map, Result};

use super::clauses::{self, Stars, any};
use super::operators::{Beginning, Operator};
use super::scanner::{Scanner, Text, Token};
use super::tree::Clause;
use super::{Fields, Proximity, Query, question};
use crate::geo::Circle;
use crate::language::Language;
use crate::number::{self, Number};
use crate::options::{bad_arguments, unsupported};
use crate::schema::Schema;
use crate::term::{Role, term};
use crate::text::unescape;

/// Maximum number of words, tags and ranges. A word counts for each field that it is sought in.
pub(super) const TERMS_MAX: usize = 1 << 15;
/// Maximum size of these terms, in bytes, with the values of parameters.
const TERM_BYTES_MAX: usize = 1 << 21;

/// The options of a command that change the meaning of its query.
#[derive(Default)]
pub(crate) struct Settings {
    pub(crate) dialect: u64,
    pub(crate) parameters: Map<Vec<u8>, Vec<u8>>,
    pub(crate) is_verbatim: bool,
    /// `None` for the language of the index.
    pub(crate) language: Option<Language>,
    /// SLOP and INORDER, which apply to every intersection.
    pub(crate) proximity: Proximity,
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

pub(super) struct Parser<'a> {
    pub(super) input: Scanner<'a>,
    pub(super) schema: &'a Schema,
    pub(super) settings: &'a Settings,
    /// The scope of the whole query.
    all_fields: Fields,
    /// How many clauses have named a field.
    pub(super) field_clauses: usize,
    terms: usize,
    term_bytes: usize,
}

pub(crate) fn parse(text: &[u8], schema: &Schema, settings: &Settings) -> Result<Query> {
    let parsed = parse_as_written(text, schema, settings);
    if parsed.is_err()
        && settings.dialect > 1
        && let Some(plain) = question::without_punctuation(text)
    {
        // The offset in an error has to refer to what the client has sent.
        return parse_as_written(&plain, schema, settings).or(parsed);
    }
    parsed
}

fn parse_as_written(text: &[u8], schema: &Schema, settings: &Settings) -> Result<Query> {
    let (input, all_fields) = (Scanner::new(text, settings), schema.text_fields().collect());
    let mut parser = Parser { input, schema, settings, all_fields, field_clauses: 0, terms: 0, term_bytes: 0 };
    if !settings.fields.is_empty() {
        let named: Vec<usize> = settings.fields.iter().map(|it| parser.of_option(it, "TEXT")).collect::<Result<_>>()?;
        parser.all_fields = schema.text_fields().filter(|field| named.contains(field)).collect();
    }
    let scope = Scope { fields: Rc::clone(&parser.all_fields), is_named: false };
    let clause = if parser.input.peek() == Token::End { None } else { parser.expression(scope)? };
    let query = clause.map(Clause::into_query);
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

    /// Parses a clause, or the operator with which it begins.
    pub(super) fn beginning(&mut self, scope: &Scope) -> Result<Beginning> {
        self.field_clauses += usize::from(matches!(self.input.peek(), Token::Field(_) | Token::Missing));
        let at = self.input;
        Ok(match self.input.next() {
            Token::Sign(b'-') => Beginning::Operator(Operator::Not, scope.clone()),
            Token::Sign(b'~') => Beginning::Operator(Operator::Optional, scope.clone()),
            Token::Sign(b'(') => Beginning::Operator(Operator::Parenthesis, scope.clone()),
            Token::Sign(b'*') => {
                self.count(0)?;
                whole(Query::everything())
            }
            Token::Sign(b'%') => whole(self.fuzzy(scope)?),
            Token::Wildcard => return Err(no_wildcards()),
            Token::Field(name) => self.field_clause(scope, &unescape(name), at)?,
            Token::Missing => whole(self.missing()?),
            Token::Text(text, stars) => Beginning::Whole(self.words(scope, text, stars, at)?),
            Token::Sign(_) | Token::Arrow | Token::End => return Err(at.syntax_error()),
        })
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

    /// Takes an arrow and the attributes after it, and gives them to a clause.
    pub(super) fn apply_attributes(&mut self, clause: Option<&mut Clause>) -> Result<()> {
        let attributes = self.attributes()?;
        let Some(clause) = clause else { return Ok(()) };
        for (name, value) in attributes {
            self.apply_attribute(clause, &name, value)?;
        }
        Ok(())
    }

    fn apply_attribute(&self, clause: &mut Clause, name: &str, value: &[u8]) -> Result<()> {
        let weight = || number::factor(value).ok_or_else(|| bad_arguments("$weight", "Expected a number from 0 on"));
        let invalid = || format!("ERR Invalid value ({}) for `{}`", Error::quote(value), name.to_ascii_lowercase());
        let of_query = self.settings.proximity;
        match (name, clause.single_mut()) {
            ("SLOP", _) => {
                let slop = parse_i64(value).filter(|slop| *slop >= -1).ok_or_else(invalid)?;
                if let Some(proximity) = clause.make_unit() {
                    // -1 stands for the slop of the query.
                    proximity.slop = u64::try_from(slop).ok().or(of_query.slop);
                }
            }
            ("INORDER", _) => {
                let is_in_order = match &value.to_ascii_lowercase()[..] {
                    b"true" | b"1" => true,
                    b"false" | b"0" => false,
                    _ => return Err(invalid().into()),
                };
                if let Some(proximity) = clause.make_unit() {
                    // As in RediSearch, `false` does not undo the option INORDER.
                    proximity.is_in_order = is_in_order || of_query.is_in_order;
                }
            }
            // A distance does not add to the score.
            ("WEIGHT", Some(Query::Near(_))) => _ = weight()?,
            (_, Some(Query::Near(probe))) => probe.set(name, value)?,
            ("WEIGHT", _) => clause.set_weight(weight()?),
            ("PHONETIC", _) => return Err(unsupported("$PHONETIC", "leave it out, or use %word% for similar words")),
            _ => return Err(format!("ERR Invalid attribute {name}").into()),
        }
        Ok(())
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

    fn field_clause(&mut self, scope: &Scope, name: &[u8], at: Scanner<'_>) -> Result<Beginning> {
        self.input.skip_spaces();
        if let Some(operator) = ["==", "!=", "<=", ">=", "<", ">"].into_iter().find(|it| self.input.take_bytes(it)) {
            return self.comparison(self.attribute(name, "NUMERIC", at)?, operator).map(whole);
        }
        let mut named = Vec::new();
        while self.input.take(b'|') {
            self.count(0)?;
            let name = unescape(self.input.value()?);
            named.push(self.attribute(&name, "TEXT", at)?);
        }
        self.input.expect(b':')?;
        if named.is_empty() && self.input.take(b'{') {
            return self.tags(self.attribute(name, "TAG", at)?).map(whole);
        }
        if named.is_empty() && self.input.take(b'[') {
            self.count(0)?;
            let clause = self.bracketed(name, at)?;
            return self.input.expect(b']').map(|()| whole(clause));
        }
        named.push(self.attribute(name, "TEXT", at)?);
        let outer = if self.is_first_dialect() { &scope.fields } else { &self.all_fields };
        let fields = outer.iter().copied().filter(|field| named.contains(field)).collect();
        Ok(Beginning::Operator(Operator::Field, Scope { fields, is_named: true }))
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

fn whole(query: Query) -> Beginning {
    Beginning::Whole(Some(Clause::of(query)))
}

pub(super) fn no_wildcards() -> Error {
    unsupported("the wildcard w'...'", "use a * before or after a term")
}
