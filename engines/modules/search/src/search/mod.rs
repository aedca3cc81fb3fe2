//! Finds and counts the documents that match a query.
//!
//! A key or field is gone for readers at its expiry, but the index hears of that only when it is
//! swept. Until then its entry is *overdue*. A search leaves such entries out, and reads a hash
//! with an expired field again, because it may match other queries now.

mod candidate;
mod cursor;
mod dictionary;
mod first;
mod nearest;
mod plan;
mod positions;
mod probing;
mod resume;
mod scanning;
mod score;

use std::ops::RangeInclusive;

use outboard_sdk::View;

use crate::index::{Expiring, Index, List, State};
use crate::query::Query;
use crate::term::EVERY_DOCUMENT;
pub(crate) use candidate::Candidate;
use cursor::Cursor;
pub(crate) use first::{Found, Order, SortKey, first_in_order};
use nearest::Nearest;
use plan::Plan;
pub(crate) use resume::still_matches;
pub(crate) use score::Scorer;

/// A search lists the overdue keys unless they outnumber its candidates, within these bounds.
/// Otherwise it checks the entry of each candidate.
const LISTED_OVERDUE: RangeInclusive<u64> = 256..=1 << 21;

/// The documents that match a query.
pub(crate) struct Search<'a> {
    pub(crate) view: View<'a>,
    pub(crate) index: &'a Index,
    query: &'a Query,
    state: State,
    /// The list of all documents.
    all: List<'a>,
    /// It says nothing about overdue entries.
    plan: Plan<'a>,
    /// The sorted ids of the overdue entries.
    overdue: Vec<u64>,
    /// Those of them that have an expired field, and match now.
    changed: Vec<u64>,
}

impl<'a> Search<'a> {
    pub(crate) fn new(view: View<'a>, index: &'a Index, query: &'a Query) -> Search<'a> {
        let Query::Nearest { filter, count, probe } = query else { return Search::filtered(view, index, query) };
        let (mut search, mut nearest) =
            (Search::filtered(view, index, filter), Nearest::new(view, index, probe, *count));
        search.changed.iter().for_each(|id| nearest.offer(search.candidate(*id).distance(probe), *id));
        let ids = (search.plan.cursor.len() != Some(search.all.len())).then(|| search.plan.cursor.clone());
        let found =
            probe.found.get_or_init(|| nearest.among(ids, search.plan.len_max, |id| search.checked(id).is_some()));
        search.changed.retain(|id| probe.found_distance(*id).is_some());
        Search { query, plan: Plan::of(found), ..search }
    }

    fn filtered(view: View<'a>, index: &'a Index, query: &'a Query) -> Search<'a> {
        Search::planned_for(view, index, query, u64::MAX)
    }

    /// Returns a search that is meant to test at most `asked` documents.
    fn planned_for(view: View<'a>, index: &'a Index, query: &'a Query, asked: u64) -> Search<'a> {
        let (state, all) = (index.state(&view), index.list(view, EVERY_DOCUMENT));
        let mut plan = plan::plan(view, index, &all, query, asked);
        let listed_max = plan.len_max.clamp(*LISTED_OVERDUE.start(), *LISTED_OVERDUE.end()) as usize;
        let mut overdue: Vec<u64> = Expiring::Key.overdue(view, index, &state).take(listed_max + 1).collect();
        plan.is_exact &= overdue.len() <= listed_max && !index.has_deleted_keys;
        let mut changed: Vec<u64> = Expiring::Field.overdue(view, index, &state).collect();
        overdue.extend(&changed);
        overdue.sort_unstable();
        overdue.dedup();
        changed.sort_unstable();
        changed.retain(|id| Candidate::new(view, index, *id).refreshed().matches(query));
        Search { view, index, query, state, all, plan, overdue, changed }
    }

    fn is_overdue(&self, id: u64) -> bool {
        self.overdue.binary_search(&id).is_ok()
    }

    /// Returns a document that matches.
    pub(crate) fn candidate(&self, id: u64) -> Candidate<'a> {
        let candidate = Candidate::new(self.view, self.index, id);
        if self.is_overdue(id) { candidate.refreshed() } else { candidate }
    }

    /// Returns a document of the plan if it matches and is not overdue.
    fn checked(&self, id: u64) -> Option<Candidate<'a>> {
        let candidate = Candidate::new(self.view, self.index, id);
        (!self.is_overdue(id) && (self.plan.is_exact || candidate.matches(self.query))).then_some(candidate)
    }

    /// Iterates over the matching documents in the order of their ids.
    pub(crate) fn matches(&self) -> impl Iterator<Item = Candidate<'a>> {
        let changed = (!self.changed.is_empty()).then(|| Cursor::of(self.changed.clone()));
        let ids = Cursor::or(changed.into_iter().chain([self.plan.cursor.clone()]).collect()).ids();
        ids.filter_map(|id| {
            self.checked(id).or_else(|| self.changed.binary_search(&id).ok().map(|_| self.candidate(id)))
        })
    }

    pub(crate) fn count(&self) -> u64 {
        let Some(len) = self.plan.cursor.len().filter(|_| self.plan.is_exact) else {
            return self.matches().count() as u64;
        };
        let mut cursor = self.plan.cursor.clone();
        let overdue = self.overdue.iter().filter(|id| cursor.seek(**id) == Some(**id)).count();
        len - overdue as u64 + self.changed.len() as u64
    }
}
