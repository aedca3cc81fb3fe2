//! The relevance of a document: Okapi BM25, summed over the words of the clauses that it matches.
//!
//! As in RediSearch's `BM25STD`, a word and its stem are separate terms, and a term's statistics
//! cover all text fields, also if the query names one. A field's weight multiplies its words.

use super::plan::{self, Plan};
use super::{Candidate, Search};
use crate::index::{Lengths, List};
use crate::query::Query;
use crate::term::{Role, term};

/// How slowly the score saturates as a word is repeated.
const K1: f64 = 1.2;
/// How much the length of a document lowers its score.
const B: f64 = 0.75;
/// The weight of a field counts this many times less for stems.
const STEM_DIVISOR: f64 = 5.0;

/// Computes the scores of matching documents. Their ids must rise.
pub(crate) struct Scorer<'a> {
    root: Node<'a>,
    lengths: Lengths<'a>,
    average_length: f64,
}

enum Node<'a> {
    /// The inverse document frequency of a term, and where it occurs.
    Term(f64, Vec<Occurrences<'a>>),
    /// A part of a word counts as a term that each matching field has once.
    Partial(Vec<(f64, Test<'a>)>),
    /// The sum of the nodes, times a factor.
    Sum(f64, Vec<Node<'a>>),
    If(Box<(Test<'a>, Node<'a>)>),
}

/// A term in one field.
struct Occurrences<'a> {
    list: List<'a>,
    weight: f64,
    is_sought: bool,
}

/// Tells whether documents match a clause.
struct Test<'a>(&'a Query, Plan<'a>);

impl Test<'_> {
    fn holds(&mut self, candidate: &Candidate<'_>) -> bool {
        let (Test(clause, plan), id) = (self, candidate.id);
        match candidate.is_fresh {
            true => candidate.satisfies(clause),
            false => plan.cursor.seek(id) == Some(id) && (plan.is_exact || candidate.satisfies(clause)),
        }
    }
}

impl<'a> Scorer<'a> {
    /// Returns `None` if all scores are 0.
    pub(crate) fn of(search: &Search<'a>) -> Option<Scorer<'a>> {
        let factor = search.index.schema.additions.as_ref()?.score;
        let average_length = search.state.additions.as_ref()?.length.max(1) as f64 / search.all.len().max(1) as f64;
        let root = Node::Sum(factor, vec![search.node(search.query, true)?]);
        Some(Scorer { root, lengths: search.index.lengths(search.view), average_length })
    }

    pub(crate) fn score(&mut self, candidate: &Candidate<'_>) -> f64 {
        let length = if candidate.is_fresh { candidate.entry().length() } else { self.lengths.of(candidate.id) };
        // Nested weights can overflow, and 0 times infinity is not a number.
        self.root.score(candidate, K1 * (1.0 - B + B * f64::from(length) / self.average_length)).max(0.0)
    }
}

impl Node<'_> {
    /// `half` is the frequency at which a term has half of its highest score.
    fn score(&mut self, candidate: &Candidate<'_>, half: f64) -> f64 {
        let saturated = |frequency: f64| frequency * (K1 + 1.0) / (frequency + half);
        match self {
            Node::Term(rarity, fields) => {
                let (mut frequency, mut is_found) = (0.0, false);
                for Occurrences { list, weight, is_sought } in fields {
                    let count = match candidate.is_fresh {
                        true => candidate.entry().count(&list.term),
                        false => list.count(candidate.id),
                    };
                    frequency += *weight * f64::from(count);
                    is_found |= *is_sought && count > 0;
                }
                if is_found { *rarity * saturated(frequency) } else { 0.0 }
            }
            Node::Partial(fields) => {
                saturated(fields.iter_mut().filter_map(|(weight, test)| test.holds(candidate).then_some(*weight)).sum())
            }
            Node::Sum(factor, nodes) => *factor * nodes.iter_mut().fold(0.0, |sum, it| sum + it.score(candidate, half)),
            Node::If(both) => match both.0.holds(candidate) {
                true => both.1.score(candidate, half),
                false => 0.0,
            },
        }
    }
}

impl<'a> Search<'a> {
    /// `is_certain` says that all documents which get here match the clause.
    fn node(&self, clause: &'a Query, is_certain: bool) -> Option<Node<'a>> {
        let sum = |nodes: Vec<Node<'a>>| (!nodes.is_empty()).then_some(Node::Sum(1.0, nodes));
        let tested = |node| if is_certain { node } else { Node::If(Box::new((self.test(clause), node))) };
        match clause {
            Query::Word { role, word, fields } => Some(self.term(*role, word, fields)),
            Query::Phrase { fields, words } => {
                sum(words.iter().map(|word| self.term(Role::Value, word, fields)).collect()).map(tested)
            }
            Query::Partial(clauses) => {
                let fields =
                    clauses.iter().map(|(field, clause)| (self.index.schema.weight(*field), self.test(clause)));
                Some(Node::Partial(fields.collect()))
            }
            Query::And(clauses) => sum(clauses.iter().filter_map(|it| self.node(it, true)).collect()).map(tested),
            Query::Or(clauses) => sum(clauses.iter().filter_map(|it| self.node(it, false)).collect()),
            Query::Nearest { filter, .. } => self.node(filter, is_certain),
            Query::Optional(clause) => self.node(clause, false),
            Query::Weighted(weight, clause) => Some(Node::Sum(*weight, vec![self.node(clause, is_certain)?])),
            Query::Term(_) | Query::Span(_) | Query::Pattern { .. } | Query::Not(_) => None,
            Query::Within(..) | Query::Near(_) => None,
        }
    }

    fn test(&self, clause: &'a Query) -> Test<'a> {
        Test(clause, plan::plan(self.view, self.index, &self.all, clause, self.plan.len_max))
    }

    fn term(&self, role: Role, word: &[u8], sought: &[usize]) -> Node<'a> {
        let (schema, mut documents, mut fields) = (&self.index.schema, 0, Vec::new());
        for field in schema.text_fields() {
            let list_of = |role| self.index.list(self.view, &term(field, role, word));
            let (list, weight) = (list_of(role), schema.weight(field));
            if list.len() > 0 || !self.changed.is_empty() {
                documents += list.len() - if fields.is_empty() { 0 } else { list_of(role.repeated()).len() };
                let weight =
                    if role == Role::Stem { (weight / STEM_DIVISOR).floor().max(weight.min(1.0)) } else { weight };
                fields.push(Occurrences { list, weight, is_sought: sought.contains(&field) });
            }
        }
        Node::Term((((self.all.len() - documents) as f64 + 0.5) / (documents as f64 + 0.5)).ln_1p(), fields)
    }
}
