//! The parser of RediSearch's query language.
//!
//! ```text
//! group  = clause { ["|"] clause }
//! clause = "-" clause | "(" group ")" | "*" | "ismissing(@" name ")" | text
//!        | "@" name { "|" name } ":" ( "{" tag { "|" tag } "}" | "[" bound [bound] "]" | clause )
//!        | "@" name ( "==" | "!=" | "<" | "<=" | ">" | ">=" ) number
//! text   = ["*"] word ["*"] | '"' words '"' | "$" parameter
//! ```
//!
//! From dialect 2 on, `a b | c` is `(a b) | c`. In dialect 1, adjacent words form one clause, `|`
//! binds tighter than other adjacent clauses, and a text field also applies to later clauses.
//!
//! A clause that has only stop words is `None`, and is left out of its group.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::rc::Rc;

use outboard_sdk::{Error, Map, Result};

use super::Query;
use super::clauses::{self, Stars, any, joined};
use super::scanner::Scanner;
use crate::options::{NO_SCORES, unsupported};
use crate::schema::{Kind, Schema};
use crate::term::{Role, term};
use crate::text;

/// Bounds the recursion over a query, which must not depend on the stack of a node.
const DEPTH_MAX: u32 = 128;
/// Maximum number of words, tags and ranges. A word counts for each field that it is sought in.
const TERMS_MAX: usize = 1 << 14;
/// Maximum size of these terms, in bytes, with the values of parameters.
const TERM_BYTES_MAX: usize = 1 << 21;

/// The options of FT.SEARCH that change the meaning of its query.
#[derive(Default)]
pub(crate) struct Settings {
    pub(crate) dialect: u64,
    pub(crate) parameters: Map<Vec<u8>, Vec<u8>>,
    pub(crate) is_verbatim: bool,
    /// The only fields in which words are sought. If it is empty, these are all text fields.
    pub(crate) fields: Vec<Vec<u8>>,
}

/// The positions of the text attributes in which words are sought.
type Scope = Rc<[usize]>;

struct Parser<'a> {
    input: Scanner<'a>,
    schema: &'a Schema,
    settings: &'a Settings,
    depth: u32,
    terms: usize,
    term_bytes: usize,
}

pub(crate) fn parse(query: &[u8], schema: &Schema, settings: &Settings) -> Result<Query> {
    let mut parser = Parser::new(query, schema, settings);
    let is_text = |position: &usize| {
        let attribute = &schema.attributes[*position];
        attribute.is_indexed && matches!(attribute.kind, Kind::Text { .. })
    };
    let scope: Scope = match &settings.fields[..] {
        [] => (0..schema.attributes.len()).filter(is_text).collect(),
        names => names
            .iter()
            .map(|name| parser.attribute(name, "TEXT", Scanner::new(name, settings)))
            .collect::<Result<_>>()?,
    };
    if query.trim_ascii().is_empty() {
        return Ok(any(Vec::new()));
    }
    let query = parser.group(scope)?;
    parser.input.finish().map(|()| any(Vec::from_iter(query)))
}

/// Parses the arguments of the option FILTER.
pub(crate) fn filter([name, low, high]: &[Vec<u8>; 3], schema: &Schema, settings: &Settings) -> Result<Query> {
    let attribute = Parser::new(name, schema, settings).attribute(name, "NUMERIC", Scanner::new(name, settings))?;
    let bound = |text| {
        let mut input = Scanner::new(text, settings);
        input.bound().and_then(|bound| input.finish().map(|()| bound))
    };
    Ok(clauses::range(attribute, bound(low)?, bound(high)?))
}

impl<'a> Parser<'a> {
    fn new(query: &'a [u8], schema: &'a Schema, settings: &'a Settings) -> Parser<'a> {
        Parser { input: Scanner::new(query, settings), schema, settings, depth: 0, terms: 0, term_bytes: 0 }
    }

    fn is_first_dialect(&self) -> bool {
        self.settings.dialect == 1
    }

    fn is_at_end_of_group(&mut self) -> bool {
        self.input.skip_separators();
        matches!(self.input.peek(), None | Some(b')'))
    }

    fn group(&mut self, mut scope: Scope) -> Result<Option<Query>> {
        type Join = fn(Vec<Query>) -> Query;
        let (loose, tight): (Join, Join) =
            if self.is_first_dialect() { (Query::And, Query::Or) } else { (Query::Or, Query::And) };
        let (mut all, mut run) = (Vec::new(), Vec::new());
        loop {
            self.input.skip_separators();
            let is_negated = self.input.peek() == Some(b'-');
            run.extend(self.clause(&mut scope)?);
            let is_last = self.is_at_end_of_group();
            if is_negated && !is_last && self.is_first_dialect() && self.input.peek() != Some(b'-') {
                let advice = "Put a negation into parentheses or use DIALECT 2: in dialect 1 it would cover the clause";
                return Err(self.input.error(advice));
            }
            if is_last || self.input.take("|") != self.is_first_dialect() {
                all.extend(joined(std::mem::take(&mut run), tight));
            }
            if is_last {
                return Ok(joined(all, loose));
            }
        }
    }

    fn clause(&mut self, scope: &mut Scope) -> Result<Option<Query>> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(format!("ERR a query has at most {DEPTH_MAX} levels; write it with fewer parentheses").into());
        }
        self.input.skip_separators();
        let clause = if self.input.take("-") {
            self.clause(&mut scope.clone())?.map(|clause| Query::Not(Box::new(clause)))
        } else if self.input.take("(") {
            let group = self.group(scope.clone())?;
            self.input.expect(")")?;
            group
        } else if self.input.take("@") {
            self.field_clause(scope)?
        } else if self.input.take("ismissing(") {
            Some(self.missing()?)
        } else {
            self.text(scope)?
        };
        self.depth -= 1;
        Ok(clause)
    }

    /// Returns the position of the attribute that a query names at `at`. It must have this type.
    fn attribute(&self, name: &[u8], kind: &str, at: Scanner<'_>) -> Result<usize> {
        let position = self.schema.find(name).ok_or_else(|| at.error("Unknown field"))?;
        match &self.schema.attributes[position] {
            attribute if attribute.kind.name() != kind => Err(at.error(&format!("Expected a {kind} field"))),
            attribute if !attribute.is_indexed => Err(at.error("Cannot search a field with NOINDEX")),
            _ => Ok(position),
        }
    }

    /// Counts a term against the limits.
    fn count(&mut self, bytes: usize) -> Result<()> {
        (self.terms, self.term_bytes) = (self.terms + 1, self.term_bytes + bytes);
        if self.terms > TERMS_MAX || self.term_bytes > TERM_BYTES_MAX {
            let limit = format!("{TERMS_MAX} words, tags and ranges, and 2 MiB of them");
            return Err(format!("ERR a query has at most {limit}; divide it into several").into());
        }
        Ok(())
    }

    fn field_clause(&mut self, scope: &mut Scope) -> Result<Option<Query>> {
        let at = self.input;
        let mut names = vec![self.input.word()?];
        while self.input.take("|") {
            self.count(0)?;
            names.push(self.input.word()?);
        }
        self.input.skip_spaces();
        let has_colon = self.input.take(":");
        self.input.skip_spaces();
        match &names[..] {
            [name] if !has_colon => self.comparison(name, at).map(Some),
            [name] if self.input.take("{") => self.tags(self.attribute(name, "TAG", at)?).map(Some),
            [name] if self.input.take("[") => self.range(name, at).map(Some),
            _ if !has_colon => Err(self.input.syntax_error()),
            _ => {
                let mut own: Scope =
                    names.iter().map(|name| self.attribute(name, "TEXT", at)).collect::<Result<_>>()?;
                if !self.settings.fields.is_empty() {
                    let is_named =
                        |position: &usize| self.settings.fields.contains(&self.schema.attributes[*position].name);
                    own = own.iter().copied().filter(is_named).collect();
                }
                if self.is_first_dialect() {
                    scope.clone_from(&own);
                }
                self.clause(&mut own)
            }
        }
    }

    fn missing(&mut self) -> Result<Query> {
        self.input.expect("@")?;
        let at = self.input;
        let position = self.schema.find(&self.input.word()?).ok_or_else(|| at.error("Unknown field"))?;
        self.input.expect(")")?;
        self.count(0)?;
        if !self.schema.attributes[position].indexes_missing {
            return Err(at.error("'ismissing' requires a field with INDEXMISSING"));
        }
        Ok(Query::Term(term(position, Role::Missing, b"")))
    }

    fn range(&mut self, name: &[u8], at: Scanner<'_>) -> Result<Query> {
        self.input.skip_spaces();
        for operator in ["VECTOR_RANGE", "WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"] {
            if self.input.take(operator) {
                return Err(unsupported(operator, "it has no vectors and no geography"));
            }
        }
        let attribute = self.attribute(name, "NUMERIC", at)?;
        let low = self.input.bound()?;
        self.input.skip_spaces();
        let high =
            if matches!((low, self.input.peek()), (Included(_), Some(b']'))) { low } else { self.input.bound()? };
        self.input.expect("]")?;
        self.count(0).map(|()| clauses::range(attribute, low, high))
    }

    fn comparison(&mut self, name: &[u8], at: Scanner<'_>) -> Result<Query> {
        let operator = ["==", "!=", "<=", ">=", "<", ">"].into_iter().find(|operator| self.input.take(operator));
        let operator = operator.ok_or_else(|| self.input.syntax_error())?;
        let (attribute, number) = (self.attribute(name, "NUMERIC", at)?, self.input.number()?);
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

    fn tags(&mut self, attribute: usize) -> Result<Query> {
        let mut all = Vec::new();
        loop {
            let (tag, stars) = self.input.tag()?;
            let tag = self.schema.attributes[attribute].kind.normalize(&tag);
            all.push(self.value(attribute, &tag, stars)?);
            self.input.skip_spaces();
            if !self.input.take("|") {
                return self.input.expect("}").map(|()| any(all));
            }
        }
    }

    fn value(&mut self, position: usize, value: &[u8], stars: Stars) -> Result<Query> {
        self.count(value.len())?;
        let attribute = &self.schema.attributes[position];
        if value.is_empty() && !attribute.indexes_empty {
            let name = Error::quote(&attribute.name);
            return Err(format!("ERR Use `INDEXEMPTY` in field creation to query `{name}` for empty strings").into());
        }
        Ok(clauses::value(position, value, stars))
    }

    fn text(&mut self, scope: &Scope) -> Result<Option<Query>> {
        for (token, what, advice) in [
            ("~", "the optional clause (~)", NO_SCORES),
            ("%", "fuzzy matching (%)", "use a * before or after a word"),
            ("=>", "a vector query (KNN) or a query attribute (=>)", "leave it out"),
        ] {
            if self.input.take(token) {
                return Err(unsupported(what, advice));
            }
        }
        if let Some(quoted) = self.input.quoted()? {
            return self.phrase(scope, quoted);
        }
        let mut words = Vec::from_iter(self.word(scope)?);
        while self.is_first_dialect() && !self.is_at_end_of_group() && self.input.peek().is_some_and(text::is_in_word) {
            if self.input.rest.starts_with(b"ismissing(") {
                break;
            }
            words.extend(self.word(scope)?);
        }
        Ok(joined(words, Query::And))
    }

    fn word(&mut self, scope: &Scope) -> Result<Option<Query>> {
        self.input.refuse_wildcard()?;
        let before = self.input.take("*");
        let word = if self.input.take("$") {
            text::lowercase(self.input.parameter()?)
        } else if before && self.input.peek().is_none_or(|byte| !text::is_in_word(byte) && byte != b'\\') {
            return self.count(0).map(|()| Some(Query::everything()));
        } else {
            text::lowercase(&self.input.word()?)
        };
        let stars = Stars { before, after: self.input.take("*") };
        let is_whole = stars == Stars::default();
        self.count(word.len())?;
        if is_whole && self.schema.is_stop_word(&word) {
            return Ok(None);
        }
        let in_attribute = |position: &usize| {
            let clause = self.value(*position, &word, stars)?;
            let is_stemmed = self.schema.attributes[*position].kind == Kind::Text { is_stemmed: true };
            Ok(if is_stemmed && is_whole && !self.settings.is_verbatim {
                clauses::stemmed(*position, &word)
            } else {
                clause
            })
        };
        scope.iter().map(in_attribute).collect::<Result<_>>().map(any).map(Some)
    }

    fn phrase(&mut self, scope: &Scope, text: &[u8]) -> Result<Option<Query>> {
        let words: Vec<Vec<u8>> = self.schema.words(text).take(TERMS_MAX + 1).collect();
        self.count(0)?;
        if words.is_empty() && !text.is_empty() {
            return Ok(None);
        }
        let in_attribute = |attribute: &usize| match &words[..] {
            [] => self.value(*attribute, b"", Stars::default()),
            [word] => self.value(*attribute, word, Stars::default()),
            _ => {
                words.iter().try_for_each(|word| self.count(word.len()))?;
                Ok(Query::Phrase { attribute: *attribute, words: words.clone() })
            }
        };
        scope.iter().map(in_attribute).collect::<Result<_>>().map(any).map(Some)
    }
}
