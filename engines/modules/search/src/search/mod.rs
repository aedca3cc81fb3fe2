//! Finds and counts the documents that match a query.
//!
//! A key or field is gone for readers at its expiry, but the index hears of that only when it is
//! swept. Until then its entry is *overdue*. A search leaves such entries out, and reads a hash
//! with an expired field again, because it may match other queries now.

mod best;
mod cursor;
mod plan;

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use outboard_sdk::{Result, View};

use crate::index::entry::{keeps_order, order_role, order_value};
use crate::index::{Entry, Expiring, Index};
use crate::query::{Candidate, Query};
use crate::term::{self, EVERY_DOCUMENT, Span};
use best::{Best, Rank};
use cursor::Cursor;

/// A search lists the overdue keys unless they outnumber its candidates, within these bounds.
/// Otherwise it checks the entry of each candidate.
const LISTED_OVERDUE: RangeInclusive<u64> = 256..=1 << 21;

/// The option SORTBY.
#[derive(Copy, Clone)]
pub(crate) struct Order {
    pub(crate) attribute: usize,
    pub(crate) is_descending: bool,
}

pub(crate) struct Search<'a> {
    pub(crate) view: View<'a>,
    pub(crate) index: &'a Index,
    pub(crate) query: &'a Query,
    pub(crate) order: Option<Order>,
    /// How many of the first results are needed.
    pub(crate) wanted: usize,
}

pub(crate) struct Found {
    /// The number of all matching documents.
    pub(crate) total: u64,
    /// The ids of the first ones.
    pub(crate) ids: Vec<u64>,
}

impl<'a> Search<'a> {
    pub(crate) fn run(&self) -> Result<Found> {
        let Search { view, index, .. } = *self;
        let all = index.list(view, EVERY_DOCUMENT);
        let plan = plan::plan(view, index, &all, self.query);

        let listed_max = plan.len_max.clamp(*LISTED_OVERDUE.start(), *LISTED_OVERDUE.end()) as usize;
        let state = index.state(&view);
        let expired: Vec<u64> = Expiring::Key.overdue(view, index, &state).take(listed_max + 1).collect();
        let are_all_listed = expired.len() <= listed_max;
        let changed: Vec<u64> = Expiring::Field.overdue(view, index, &state).collect();
        let mut overdue = [&expired[..], &changed].concat();
        overdue.sort_unstable();
        overdue.dedup();

        let (mut total, mut best) = (0, Best::new(self.wanted));
        if plan.is_exact && are_all_listed {
            (total, best) = self.exact(plan.cursor, &overdue, all.len())?;
        } else {
            for id in current_ids(plan.cursor, &overdue) {
                total += self.check(index.entry(&view, id), id, &mut best)?;
            }
        }
        for id in changed {
            if let Some((entry, _)) = Entry::of(&view, &index.schema, &index.entry(&view, id).key) {
                total += self.check(entry, id, &mut best)?;
            }
        }
        Ok(Found { total, ids: best.into_ids() })
    }

    fn candidate(&self, entry: Entry) -> Candidate<'a> {
        Candidate::new(self.view, &self.index.schema, entry)
    }

    /// Offers a document if it matches. Returns 1 in that case, and otherwise 0.
    fn check(&self, entry: Entry, id: u64, best: &mut Best) -> Result<u64> {
        let candidate = self.candidate(entry);
        if !candidate.matches(self.query) {
            return Ok(0);
        }
        best.offer(self.rank(&candidate)?, id).map(|()| 1)
    }

    fn rank(&self, candidate: &Candidate<'_>) -> Result<Rank> {
        let Some(order) = self.order.filter(|_| self.wanted > 0) else { return Ok(Rank::Last) };
        let attribute = &self.index.schema.attributes[order.attribute];
        let value = match keeps_order(attribute) {
            true => candidate.entry.order[order.attribute].clone(),
            false => order_value(attribute, candidate.values(order.attribute))?,
        };
        Ok(value.map_or(Rank::Last, |value| match order.is_descending {
            true => Rank::Descending(Reverse(value.into())),
            false => Rank::Ascending(value.into()),
        }))
    }

    /// Counts and ranks the documents of a cursor that has only matching ones.
    fn exact(&self, cursor: Cursor<'a>, overdue: &[u64], documents: u64) -> Result<(u64, Best)> {
        let mut best = Best::new(self.wanted);
        let total = cursor.len().map(|len| {
            let mut cursor = cursor.clone();
            len - overdue.iter().filter(|id| cursor.seek(**id) == Some(**id)).count() as u64
        });
        let Some(order) = self.order.filter(|_| self.wanted > 0) else {
            let mut ids = current_ids(cursor, overdue);
            ids.by_ref().take(self.wanted).try_for_each(|id| best.offer(Rank::Last, id))?;
            return Ok((total.unwrap_or_else(|| (best.len() + ids.count()) as u64), best));
        };
        let total = total.unwrap_or_else(|| current_ids(cursor.clone(), overdue).count() as u64);
        // If the matches are spread evenly, this many documents precede the last wanted one.
        let expected_steps = (self.wanted as u64).saturating_mul(documents) / total.max(1);
        if expected_steps < total / 2
            && let Some(best) = self.walk(order, overdue, total)?
        {
            return Ok((total, best));
        }
        for id in current_ids(cursor, overdue) {
            best.offer(self.rank(&self.candidate(self.index.entry(&self.view, id)))?, id)?;
        }
        Ok((total, best))
    }

    /// Checks documents in the order of SORTBY until enough match. Returns `None` if the index does
    /// not have that order, or if that takes more steps.
    fn walk(&self, order: Order, overdue: &[u64], mut steps: u64) -> Result<Option<Best>> {
        let Some(role) = order_role(&self.index.schema.attributes[order.attribute]) else { return Ok(None) };
        let mut best = Best::new(self.wanted);
        for list in self.index.lists(self.view, &Span::prefixed(order.attribute, role, b""), order.is_descending) {
            let value = term::value_of(&list.term).to_vec();
            for id in list.ids().filter(|id| overdue.binary_search(id).is_err()) {
                let entry = self.index.entry(&self.view, id);
                // A document with several numbers is in the list of each, and sorts by the first.
                if entry.order[order.attribute].as_ref() == Some(&value) {
                    self.check(entry, id, &mut best)?;
                }
                steps -= 1;
                if best.len() == self.wanted || steps == 0 {
                    return Ok(Some(best).filter(|best| best.len() == self.wanted));
                }
            }
        }
        Ok(None)
    }
}

/// Iterates over the ids of a cursor that are not overdue.
fn current_ids(cursor: Cursor<'_>, overdue: &[u64]) -> impl Iterator<Item = u64> {
    cursor.ids().filter(|id| overdue.binary_search(id).is_err())
}
