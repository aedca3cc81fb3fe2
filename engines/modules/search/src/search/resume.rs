//! Continues a search for a later page, without paying for all of its matches again.

use outboard_sdk::View;

use super::cursor::Cursor;
use super::{Candidate, Search};
use crate::index::Index;
use crate::query::Query;

/// A search is planned again when it has checked this many documents in vain, and again whenever that
/// number has grown eightfold. The planner then expands the ranges that cost about as much.
const FIRST_MISSES: u64 = 64;
/// So many checks in vain for each match do not count.
const MISSES_PER_MATCH: u64 = 8;

impl<'a> Search<'a> {
    /// Returns a search that expands no range or pattern before that pays. It is only good for
    /// [`Search::matches_from`] and for scores. The query must not be one for the nearest documents.
    pub(crate) fn resumed(view: View<'a>, index: &'a Index, query: &'a Query) -> Search<'a> {
        Search::planned_for(view, index, query, 0)
    }

    /// Iterates over the matching documents from this id on, in the order of their ids.
    pub(crate) fn matches_from(&self, first_id: u64) -> impl Iterator<Item = Candidate<'a>> {
        let mut expanded: Option<Search<'a>> = None;
        let mut ids = self.possible_ids();
        let mut next_id = first_id.max(1);
        let mut misses_max = FIRST_MISSES;
        let mut misses_left = FIRST_MISSES;
        std::iter::from_fn(move || {
            loop {
                let id = ids.seek(next_id)?;
                next_id = id + 1;
                let search = expanded.as_ref().unwrap_or(self);
                if let Some(found) = search.matching(id) {
                    misses_left += MISSES_PER_MATCH;
                    return Some(found);
                }
                misses_left = misses_left.saturating_sub(1);
                if misses_left == 0 && !search.plan.is_exact {
                    let search = Search::planned_for(self.view, self.index, self.query, misses_max);
                    ids = expanded.insert(search).possible_ids();
                    misses_max = misses_max.saturating_mul(8);
                    misses_left = misses_max;
                }
            }
        })
    }

    fn possible_ids(&self) -> Cursor<'a> {
        Cursor::or(vec![Cursor::of(self.changed.clone()), self.plan.cursor.clone()])
    }

    /// Returns one of the possible documents if it matches.
    fn matching(&self, id: u64) -> Option<Candidate<'a>> {
        if self.changed.binary_search(&id).is_ok() { Some(self.candidate(id)) } else { self.checked(id) }
    }
}

/// Whether a document that an earlier command has found still exists and matches. One of the nearest
/// documents only has to pass their filter.
pub(crate) fn still_matches(view: View<'_>, index: &Index, query: &Query, id: u64) -> bool {
    let query = if let Query::Nearest { filter, .. } = query { filter } else { query };
    index.has_entry(&view, id) && Candidate::current(view, index, id).matches(query)
}
