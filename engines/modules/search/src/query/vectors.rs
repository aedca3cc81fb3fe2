//! Parses the clauses KNN and VECTOR_RANGE.

use std::cell::OnceCell;

use outboard_sdk::args::parse_u64;
use outboard_sdk::{Error, Result, Set};

use super::Query;
use super::clauses::Stars;
use super::parse::Parser;
use super::scanner::{Scanner, Text, Token};
use crate::number;
use crate::schema::{Kind, Schema};
use crate::text::unescape;
use crate::vector::{Space, Target};

/// Maximum number of neighbors.
const NEAREST_MAX: u64 = 1_000_000;
/// Maximum number of vectors in a query.
const PROBES_MAX: usize = 16;

/// A vector of a query.
pub(crate) struct Probe {
    pub(crate) attribute: usize,
    pub(crate) target: Target,
    /// It is infinite for KNN.
    pub(crate) radius: f64,
    /// The EF_RUNTIME of an approximate KNN.
    pub(crate) effort: Option<u32>,
    /// The name under which results have their distance.
    pub(crate) name: Option<Vec<u8>>,
    /// The ids and distances that a scan has found, sorted by id.
    pub(crate) found: OnceCell<Vec<(u64, f64)>>,
}

impl Probe {
    /// Fails if the vector does not fit the field.
    pub(crate) fn new(attribute: usize, space: Space, vector: &[u8], radius: f64) -> Result<Box<Probe>> {
        if let Some(fault) = space.fault(vector) {
            return Err(format!("ERR Error parsing vector similarity query: query {fault}.").into());
        }
        let target = Target::new(space, vector);
        let radius = space.element.round_distance(radius);
        Ok(Box::new(Probe { attribute, target, radius, effort: None, name: None, found: OnceCell::new() }))
    }

    pub(crate) fn found_distance(&self, id: u64) -> Option<f64> {
        let found = self.found.get()?;
        found.binary_search_by_key(&id, |(id, _)| *id).ok().map(|position| found[position].1)
    }

    /// Takes an option or an attribute, whose name is in uppercase.
    pub(super) fn set(&mut self, name: &str, value: &[u8]) -> Result<()> {
        let invalid = |what| format!("ERR Error parsing vector similarity parameters: Invalid {what} {name}");
        let count = || parse_u64(value).filter(|count| *count > 0).ok_or_else(|| invalid("value for"));
        match name {
            "AS" | "YIELD_DISTANCE_AS" if self.name.is_some() => {
                return Err("ERR Distance field was specified twice for vector query".into());
            }
            "AS" | "YIELD_DISTANCE_AS" => self.name = Some(value.to_vec()),
            "EF_RUNTIME" if self.effort.is_some() => self.effort = Some(count()?.try_into().unwrap_or(u32::MAX)),
            // These steer algorithms that this module does not need.
            "BATCH_SIZE" => _ = count()?,
            "EPSILON" if number::factor(value).is_some() => {}
            "HYBRID_POLICY" if [&b"BATCHES"[..], b"ADHOC_BF"].contains(&&value.to_ascii_uppercase()[..]) => {}
            _ => return Err(invalid("option").into()),
        }
        Ok(())
    }
}

impl Parser<'_> {
    /// Takes the parameter with the vector for a field that the query names at `at`.
    fn probe(&mut self, field: &[u8], at: Scanner<'_>, radius: f64) -> Result<Box<Probe>> {
        let attribute = self.attribute(field, "VECTOR", at)?;
        let (Kind::Vector(space), Token::Text(Text::Parameter(_), Stars::NONE)) =
            (self.schema.attributes[attribute].kind, self.input.peek())
        else {
            return Err(self.input.syntax_error());
        };
        let vector = self.input.value()?;
        self.count(vector.len())?;
        Probe::new(attribute, space, vector, radius)
    }

    /// Parses what follows the word VECTOR_RANGE.
    pub(super) fn vector_range(&mut self, field: &[u8], at: Scanner<'_>) -> Result<Query> {
        let radius = self.input.float()?;
        if radius < 0.0 {
            let fault = format!("negative radius ({}) given in a range query", number::text(radius));
            return Err(format!("ERR Error parsing vector similarity query: {fault}").into());
        }
        self.probe(field, at, radius).map(Query::Near)
    }

    /// Parses `=>[KNN count @field $vector [option value ...]]`, and its attributes.
    pub(super) fn nearest(&mut self, filter: Query) -> Result<Query> {
        self.input.next();
        self.input.expect(b'[')?;
        let at = self.input;
        if !self.input.value()?.eq_ignore_ascii_case(b"KNN") {
            return Err(at.syntax_error());
        }
        let count = parse_u64(self.input.value()?).filter(|count| *count <= NEAREST_MAX);
        let count = count.ok_or_else(|| at.error(&format!("Expected a count from 0 to {NEAREST_MAX}")))? as usize;
        self.input.peek();
        let at = self.input;
        let Token::Field(field) = self.input.next() else { return Err(at.syntax_error()) };
        let field = unescape(field);
        let mut probe = self.probe(&field, at, f64::INFINITY)?;
        probe.effort = probe.target.space.hnsw.map(|hnsw| hnsw.ef_runtime);
        while !self.input.take(b']') {
            probe.set(&Error::quote(self.input.value()?).to_ascii_uppercase(), self.input.value()?)?;
        }
        if self.input.peek() == Token::Arrow {
            self.attributes()?.into_iter().try_for_each(|(name, value)| probe.set(&name, value))?;
        }
        probe.name.get_or_insert_with(|| [b"__", &field[..], b"_score"].concat());
        Ok(Query::Nearest { filter: Box::new(filter), count, probe })
    }
}

impl Query {
    fn probes(&self) -> Vec<&Probe> {
        match self {
            Query::Near(probe) => vec![probe],
            Query::Nearest { filter, probe, .. } => [vec![&**probe], filter.probes()].concat(),
            Query::And(clauses) | Query::Adjacent(_, clauses) | Query::Or(clauses) => {
                clauses.iter().flat_map(Query::probes).collect()
            }
            Query::Not(clause) | Query::Optional(clause) | Query::Weighted(_, clause) => clause.probes(),
            Query::Term(_) | Query::Span(_) | Query::Pattern { .. } | Query::Within(..) => Vec::new(),
            Query::Word { .. } | Query::Phrase { .. } | Query::Fuzzy { .. } | Query::Partial(_) => Vec::new(),
        }
    }

    pub(crate) fn has_vectors(&self) -> bool {
        !self.probes().is_empty()
    }

    /// The distances that results have, with their names.
    pub(crate) fn distances(&self) -> Vec<(&[u8], &Probe)> {
        self.probes().into_iter().filter_map(|probe| Some((probe.name.as_deref()?, probe))).collect()
    }

    pub(super) fn check_probes(&self, schema: &Schema) -> Result<()> {
        if self.probes().len() > PROBES_MAX {
            return Err(format!("ERR a query has at most {PROBES_MAX} vectors; divide it into several").into());
        }
        let mut names = Set::new();
        self.distances().into_iter().try_for_each(|(name, _)| match (schema.find(name), names.insert(name)) {
            (Some(_), _) => Err(format!("ERR Property `{}` already exists in schema", Error::quote(name)).into()),
            (None, false) => Err(format!("ERR Property `{}` specified more than once", Error::quote(name)).into()),
            (None, true) => Ok(()),
        })
    }
}
