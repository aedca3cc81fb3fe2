//! The relevance of a document: Okapi BM25, summed over the words of the clauses that it matches.
//!
//! As in RediSearch's `BM25STD`, a word and its stem are separate terms, and a term's statistics
//! cover all text fields, also if the query names one. A field's weight multiplies its words.

use outboard_sdk::{Map, Set, View};

use super::plan::{self, Plan, RECORDS_PER_CHECK};
use super::{Candidate, Search, dictionary};
use crate::fuzzy::Fuzzy;
use crate::index::{Index, Lengths, List};
use crate::query::Query;
use crate::term::{self, Role, term};

/// How slowly the score saturates as a word is repeated.
const K1: f64 = 1.2;
/// How much the length of a document lowers its score.
const B: f64 = 0.75;
/// The weight of a field counts this many times less for stems.
const STEM_DIVISOR: f64 = 5.0;
/// Maximum number of terms whose lists are kept open for a fuzzy word.
const SIMILAR_TERMS_MAX: usize = 128;

/// Computes the scores of matching documents. Their ids must rise.
pub(crate) struct Scorer<'a> {
    root: Node<'a>,
    lengths: Lengths<'a>,
    average_length: f64,
}

enum Node<'a> {
    Term(Term<'a>),
    /// A part of a word counts as a term that each matching field has once.
    Partial(Vec<(f64, Test<'a>)>),
    /// A fuzzy word counts as the first of these terms that a document has.
    First(Vec<Term<'a>>),
    /// The same if those terms are too many, or too dear to find.
    Similar(Box<Similar<'a>>),
    /// The sum of the nodes, times a factor.
    Sum(f64, Vec<Node<'a>>),
    If(Box<(Test<'a>, Node<'a>)>),
}

/// A word or a stem.
struct Term<'a> {
    /// Its inverse document frequency.
    rarity: f64,
    fields: Vec<Occurrences<'a>>,
}

impl Term<'_> {
    /// Returns `None` if no field in which the term is sought has it.
    fn score(&mut self, candidate: &Candidate<'_>, half: f64) -> Option<f64> {
        let mut frequency = 0.0;
        let mut is_found = false;
        for Occurrences { list, weight, is_sought } in &mut self.fields {
            let count = if candidate.is_fresh { candidate.entry().count(&list.term) } else { list.count(candidate.id) };
            frequency += *weight * f64::from(count);
            is_found |= *is_sought && count > 0;
        }
        is_found.then(|| self.rarity * saturated(frequency, half))
    }
}

/// `half` is the frequency at which a term has half of its highest score.
fn saturated(frequency: f64, half: f64) -> f64 {
    frequency * (K1 + 1.0) / (frequency + half)
}

/// A term in one field.
struct Occurrences<'a> {
    list: List<'a>,
    weight: f64,
    is_sought: bool,
}

/// Finds the term that counts for a fuzzy word in the entry of each document.
struct Similar<'a> {
    fuzzy: &'a Fuzzy,
    fields: &'a [usize],
    statistics: Statistics<'a>,
    /// The terms that earlier documents had.
    known: Map<Vec<u8>, Term<'a>>,
}

impl Similar<'_> {
    fn score(&mut self, candidate: &Candidate<'_>, half: f64) -> f64 {
        let Some(word) = candidate.first_similar(self.fuzzy, self.fields) else { return 0.0 };
        if self.known.len() > SIMILAR_TERMS_MAX {
            self.known.clear();
        }
        let known = self.known.entry(word.to_vec());
        let term = known.or_insert_with(|| self.statistics.term(Role::Value, word, self.fields));
        term.score(candidate, half).unwrap_or(0.0)
    }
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
    fn score(&mut self, candidate: &Candidate<'_>, half: f64) -> f64 {
        match self {
            Node::Term(term) => term.score(candidate, half).unwrap_or(0.0),
            Node::Partial(fields) => {
                let weights = fields.iter_mut().filter_map(|(weight, test)| test.holds(candidate).then_some(*weight));
                saturated(weights.sum(), half)
            }
            Node::First(terms) => terms.iter_mut().find_map(|term| term.score(candidate, half)).unwrap_or(0.0),
            Node::Similar(similar) => similar.score(candidate, half),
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
            Query::Word { role, word, fields } => Some(Node::Term(self.statistics().term(*role, word, fields))),
            Query::Phrase { fields, words } => {
                sum(words.iter().map(|word| Node::Term(self.statistics().term(Role::Value, word, fields))).collect())
                    .map(tested)
            }
            Query::Fuzzy { fields, fuzzy } => Some(match self.similar_terms(fuzzy, fields) {
                Some(terms) => Node::First(terms),
                None => {
                    let similar = Similar { fuzzy, fields, statistics: self.statistics(), known: Map::new() };
                    tested(Node::Similar(Box::new(similar)))
                }
            }),
            Query::Partial(clauses) => {
                let fields =
                    clauses.iter().map(|(field, clause)| (self.index.schema.weight(*field), self.test(clause)));
                Some(Node::Partial(fields.collect()))
            }
            Query::And(clauses) | Query::Adjacent(_, clauses) => {
                sum(clauses.iter().filter_map(|it| self.node(it, true)).collect()).map(tested)
            }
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

    /// Returns the terms that resemble a word, in the order in which they count. It
    /// returns `None` if the entries of the matching documents are the cheaper source.
    fn similar_terms(&self, fuzzy: &Fuzzy, fields: &[usize]) -> Option<Vec<Term<'a>>> {
        // A document that has changed can have terms that the dictionary lacks.
        if !self.changed.is_empty() {
            return None;
        }
        let mut allowance = self.plan.len_max * RECORDS_PER_CHECK;
        let mut terms = Set::new();
        for visited in dictionary::walk(self.view, self.index, fuzzy, fields) {
            allowance = allowance.checked_sub(1)?;
            if visited.is_match {
                terms.insert(term::value_of(&visited.list.term).to_vec());
            }
            if terms.len() > SIMILAR_TERMS_MAX {
                return None;
            }
        }
        Some(terms.iter().map(|word| self.statistics().term(Role::Value, word, fields)).collect())
    }

    fn statistics(&self) -> Statistics<'a> {
        let has_changed = !self.changed.is_empty();
        Statistics { view: self.view, index: self.index, documents: self.all.len(), has_changed }
    }
}

/// What the score of a term depends on.
struct Statistics<'a> {
    view: View<'a>,
    index: &'a Index,
    documents: u64,
    /// Whether a matching document can have terms that their lists do not show.
    has_changed: bool,
}

impl<'a> Statistics<'a> {
    fn term(&self, role: Role, word: &[u8], sought: &[usize]) -> Term<'a> {
        let (schema, mut documents, mut fields) = (&self.index.schema, 0, Vec::new());
        for field in schema.text_fields() {
            let list_of = |role| self.index.list(self.view, &term(field, role, word));
            let (list, weight) = (list_of(role), schema.weight(field));
            if list.len() > 0 || self.has_changed {
                documents += list.len() - if fields.is_empty() { 0 } else { list_of(role.repeated()).len() };
                let weight =
                    if role == Role::Stem { (weight / STEM_DIVISOR).floor().max(weight.min(1.0)) } else { weight };
                fields.push(Occurrences { list, weight, is_sought: sought.contains(&field) });
            }
        }
        let rarity = (((self.documents - documents) as f64 + 0.5) / (documents as f64 + 0.5)).ln_1p();
        Term { rarity, fields }
    }
}
