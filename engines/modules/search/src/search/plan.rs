//! Chooses the documents that a query looks at.
//!
//! The length of a term's list is known at once. That of a range or a pattern is known only after
//! all of its terms are read, which may cost far more than the query. So the planner gives each
//! such clause an *allowance* of records. A clause that needs more is left out, and the documents
//! that the other clauses find are checked against their entries. While that is dearer than the
//! allowance, the planner tries again with eight times as much.

use outboard_sdk::View;

use super::cursor::Cursor;
use super::dictionary;
use super::nearest::Nearest;
use crate::fuzzy::Fuzzy;
use crate::index::{Index, List};
use crate::query::{Probe, Query};
use crate::term::{self, EVERY_DOCUMENT, Role, Span, term};

/// So few documents are checked without a look at any range.
const FEW_DOCUMENTS: u64 = 16;
/// Checking an entry costs as much as scanning this many records.
pub(super) const RECORDS_PER_CHECK: u64 = 4;
/// Reading this many ids costs as much as scanning a record.
const IDS_PER_RECORD: u64 = 16;
const FIRST_ALLOWANCE: u64 = 64;
/// Maximum number of ids that a plan holds in memory: 32 MiB.
pub(super) const HELD_IDS_MAX: u64 = 1 << 22;
/// Maximum number of documents within a radius that a plan holds with their distances.
const NEAR_MAX: usize = 1 << 17;

pub(super) struct Plan<'a> {
    /// It has at least the matching documents.
    pub(super) cursor: Cursor<'a>,
    /// Whether it has only these.
    pub(super) is_exact: bool,
    /// An upper bound of its length.
    pub(super) len_max: u64,
}

impl Plan<'_> {
    /// The plan that has just these documents, which a scan of vectors has found.
    pub(super) fn of(found: &[(u64, f64)]) -> Self {
        Plan {
            cursor: Cursor::of(found.iter().map(|(id, _)| *id).collect()),
            is_exact: true,
            len_max: found.len() as u64,
        }
    }
}

struct Planner<'a, 'i> {
    view: View<'a>,
    index: &'i Index,
    all: &'i List<'a>,
    allowance: u64,
    held_ids: u64,
    /// Whether a higher allowance could give a better plan.
    has_run_out: bool,
}

/// Plans a query that at most `asked` documents are tested for. `all` is the list of all documents.
pub(super) fn plan<'a>(view: View<'a>, index: &Index, all: &List<'a>, query: &Query, asked: u64) -> Plan<'a> {
    let mut allowance = 0;
    loop {
        let mut planner = Planner { view, index, all, allowance, held_ids: 0, has_run_out: false };
        let plan = planner.plan(query);
        if !planner.has_run_out || plan.len_max.min(asked) <= FEW_DOCUMENTS.max(allowance / RECORDS_PER_CHECK) {
            return plan;
        }
        allowance = FIRST_ALLOWANCE.max(8 * allowance);
    }
}

impl<'a> Planner<'a, '_> {
    fn plan(&mut self, query: &Query) -> Plan<'a> {
        match query {
            Query::Term(term) => self.term(term),
            Query::Span(span) => self.expand(span, &|_| Some(true)),
            Query::Pattern { span, pattern, .. } => {
                self.expand(span, &|term| term::whole_value_of(term).map(|value| pattern.matches(value)))
            }
            Query::Word { role, word, fields } => {
                self.or(fields.iter().map(|field| self.term(&term(*field, *role, word))).collect())
            }
            Query::Phrase { fields, words } => {
                let parts = |field| words.iter().map(|word| self.term(&term(field, Role::Value, word))).collect();
                self.or(fields.iter().map(|field| Plan { is_exact: false, ..self.and(parts(*field)) }).collect())
            }
            Query::Fuzzy { fields, fuzzy } => self.similar(fuzzy, fields),
            Query::Partial(clauses) => {
                let parts = clauses.iter().map(|(_, clause)| self.plan(clause)).collect();
                self.or(parts)
            }
            Query::Optional(_) => self.term(EVERY_DOCUMENT),
            Query::Within(span, circle) => self.expand(span, &|term| Some(circle.contains(term))),
            Query::Near(probe) => self.near(probe),
            Query::Weighted(_, clause) | Query::Nearest { filter: clause, .. } => self.plan(clause),
            Query::And(clauses) => {
                let parts = clauses.iter().map(|clause| self.plan(clause)).collect();
                self.and(parts)
            }
            Query::Adjacent(_, clauses) => {
                let parts = clauses.iter().map(|clause| self.plan(clause)).collect();
                Plan { is_exact: false, ..self.and(parts) }
            }
            Query::Or(clauses) => {
                let parts = clauses.iter().map(|clause| self.plan(clause)).collect();
                self.or(parts)
            }
            Query::Not(clause) => match self.plan(clause) {
                Plan { cursor, is_exact: true, .. } => {
                    let cursor = cursor.complement(self.all.clone());
                    Plan { len_max: cursor.len().unwrap_or(self.all.len()), cursor, is_exact: true }
                }
                Plan { is_exact: false, .. } => self.anything(),
            },
        }
    }

    fn term(&self, term: &[u8]) -> Plan<'a> {
        let list = if term == EVERY_DOCUMENT { self.all.clone() } else { self.index.list(self.view, term) };
        Plan { len_max: list.len(), cursor: Cursor::list(list), is_exact: true }
    }

    /// The plan of a clause that is left to the check of entries.
    fn anything(&self) -> Plan<'a> {
        Plan { is_exact: false, ..self.term(EVERY_DOCUMENT) }
    }

    fn or(&self, mut parts: Vec<Plan<'a>>) -> Plan<'a> {
        parts.retain(|part| part.len_max > 0);
        let len_max = parts.iter().map(|part| part.len_max).sum::<u64>().min(self.all.len());
        let is_exact = parts.iter().all(|part| part.is_exact);
        Plan { cursor: Cursor::or(parts.into_iter().map(|part| part.cursor).collect()), is_exact, len_max }
    }

    fn and(&self, mut parts: Vec<Plan<'a>>) -> Plan<'a> {
        let is_exact = parts.iter().all(|part| part.is_exact);
        // A part that has all documents excludes none.
        parts.retain(|part| part.cursor.len() != Some(self.all.len()));
        parts.sort_by_key(|part| part.len_max);
        match parts.first().map(|shortest| shortest.len_max) {
            Some(len_max) => {
                Plan { cursor: Cursor::and(parts.into_iter().map(|it| it.cursor).collect()), is_exact, len_max }
            }
            None => Plan { is_exact, ..self.anything() },
        }
    }

    fn near(&mut self, probe: &Probe) -> Plan<'a> {
        let pages = self.all.len() / self.index.vectors(probe.attribute, probe.target.space).codes().page_ids;
        if pages >= self.allowance {
            self.has_run_out = true;
            return self.anything();
        }
        let scan = || Nearest::new(self.view, self.index, probe, NEAR_MAX).among(None, self.all.len(), |_| true);
        let found = probe.found.get_or_init(scan);
        if found.len() == NEAR_MAX { self.anything() } else { Plan::of(found) }
    }

    fn similar(&mut self, fuzzy: &Fuzzy, fields: &[usize]) -> Plan<'a> {
        let mut lists = dictionary::walk(self.view, self.index, fuzzy, fields).map(|it| (it.list, Some(it.is_match)));
        self.gather(&mut lists)
    }

    /// Gathers the ids of the terms in a span that fit. `None` says that only the document can tell.
    fn expand(&mut self, span: &Span, fits: &dyn Fn(&[u8]) -> Option<bool>) -> Plan<'a> {
        let mut lists = self.index.lists(self.view, span, false).map(|list| {
            let fits = fits(&list.term);
            (list, fits)
        });
        self.gather(&mut lists)
    }

    /// Gathers the ids of the lists that fit, as far as the allowance goes.
    fn gather(&mut self, lists: &mut dyn Iterator<Item = (List<'a>, Option<bool>)>) -> Plan<'a> {
        let (mut ids, mut is_exact, mut records) = (Vec::new(), true, 0);
        if self.allowance == 0 {
            self.has_run_out = true;
            return self.anything();
        }
        for (list, fits) in lists {
            let len = if fits == Some(false) { 0 } else { list.len() };
            records += 1 + len / IDS_PER_RECORD;
            if records > self.allowance {
                self.has_run_out = true;
                return self.anything();
            }
            if self.held_ids + ids.len() as u64 + len > HELD_IDS_MAX {
                return self.anything();
            }
            is_exact &= fits.is_some();
            if len > 0 {
                ids.extend(list.ids());
            }
        }
        self.held_ids += ids.len() as u64;
        let cursor = Cursor::of(ids);
        Plan { len_max: cursor.len().unwrap_or_default(), cursor, is_exact }
    }
}
