//! Selects the first results of a search, in bounded memory.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use outboard_sdk::{Error, Result, View};

use super::{Candidate, Scorer, Search};
use crate::index::entry::order_role;
use crate::index::{Expiring, Index};
use crate::number::sorting_bits;
use crate::query::{Probe, Query};
use crate::schema::Source;
use crate::term::{self, Role, Span, term};

/// Maximum size of the kept results, in bytes.
const BYTES_MAX: usize = 48 << 20;
/// What a result takes besides its value, in bytes.
const RESULT_BYTES: usize = 32;
/// A search without a count gives up its walk after this many documents for each wanted one.
const STEPS_PER_RESULT: u64 = 64;

const TOO_MANY: Error = Error::constant(
    "ERR the search would sort more than 48 MiB of values; lower the offset and count of LIMIT, \
     and get further pages with a condition on the field of SORTBY",
);

#[derive(Copy, Clone)]
pub(crate) enum SortKey<'a> {
    Attribute(usize),
    Distance(&'a Probe),
}

/// The option SORTBY.
#[derive(Copy, Clone)]
pub(crate) struct Order<'a> {
    pub(crate) key: SortKey<'a>,
    pub(crate) is_descending: bool,
}

impl Order<'_> {
    /// Whether the later of two documents with the same value comes first.
    fn reverses_ids(self, index: &Index) -> bool {
        self.is_descending && index.schema.additions.is_some()
    }
}

pub(crate) struct Found {
    /// The number of all matching documents.
    pub(crate) total: u64,
    /// The ids of the first ones.
    pub(crate) ids: Vec<u64>,
}

/// Where a result stands.
#[derive(Eq, PartialEq, Ord, PartialOrd)]
enum Rank {
    Number(u64),
    Ascending(Box<[u8]>),
    Descending(Reverse<Box<[u8]>>),
    /// The search is not sorted, or the document has no value to sort by.
    Last,
}

impl Rank {
    fn bytes(&self) -> usize {
        match self {
            Rank::Ascending(value) | Rank::Descending(Reverse(value)) => RESULT_BYTES + value.len(),
            Rank::Number(_) | Rank::Last => RESULT_BYTES,
        }
    }
}

impl<'a> Search<'a> {
    /// Counts the matches, and returns the first ones. Without an order, those have the best scores.
    pub(crate) fn first(&self, order: Option<Order<'a>>, wanted: usize) -> Result<Found> {
        if wanted == 0 {
            return Ok(Found { total: self.count(), ids: Vec::new() });
        }
        let Some(order) = order else {
            return match Scorer::of(self) {
                Some(mut scorer) => self.best(wanted, false, |it| Rank::Number(!sorting_bits(scorer.score(it)))),
                None if self.plan.is_exact => {
                    Ok(Found { total: self.count(), ids: self.matches().take(wanted).map(|it| it.id).collect() })
                }
                None => self.best(wanted, false, |_| Rank::Last),
            };
        };
        if self.plan.is_exact
            && let Some(walk) = Walk::of(self.view, self.index, self.query, order)
        {
            let total = self.count();
            // If the matches are spread evenly, this many documents precede the last wanted one.
            let steps =
                (wanted as u64).saturating_mul(if walk.is_range { total } else { self.all.len() }) / total.max(1);
            if steps < total / 2
                && let Some(ids) = walk.run(wanted, total)
            {
                return Ok(Found { total, ids });
            }
        }
        self.best(wanted, order.reverses_ids(self.index), |candidate| self.rank(candidate, order))
    }

    fn rank(&self, candidate: &Candidate<'_>, order: Order<'a>) -> Rank {
        let rank = match order.key {
            SortKey::Attribute(position) => candidate.order(position).map(|value| match order.is_descending {
                true => Rank::Descending(Reverse(value.into())),
                false => Rank::Ascending(value.into()),
            }),
            SortKey::Distance(probe) => {
                let distance = candidate.distance(probe);
                distance.map(|it| Rank::Number(sorting_bits(if order.is_descending { -it } else { it })))
            }
        };
        rank.unwrap_or(Rank::Last)
    }

    /// Ranks all matches.
    fn best(&self, wanted: usize, reverses_ids: bool, mut rank: impl FnMut(&Candidate<'a>) -> Rank) -> Result<Found> {
        let flip = |id: u64| if reverses_ids { !id } else { id };
        // The worst result is on top.
        let (mut heap, mut bytes, mut total) = (BinaryHeap::new(), 0, 0);
        for candidate in self.matches() {
            total += 1;
            let result = (rank(&candidate), flip(candidate.id));
            if heap.len() == wanted {
                if heap.peek() < Some(&result) {
                    continue;
                }
                bytes -= heap.pop().map_or(0, |(rank, _)| rank.bytes());
            }
            bytes += result.0.bytes();
            heap.push(result);
            if bytes > BYTES_MAX {
                return Err(TOO_MANY);
            }
        }
        Ok(Found { total, ids: heap.into_sorted_vec().into_iter().map(|(_, id)| flip(id)).collect() })
    }
}

/// Returns the first matches if they are quickly found without a look at the others.
pub(crate) fn first_in_order(
    view: View<'_>,
    index: &Index,
    query: &Query,
    order: Order<'_>,
    wanted: usize,
) -> Option<Vec<u64>> {
    Walk::of(view, index, query, order)?.run(wanted, STEPS_PER_RESULT * wanted as u64)
}

/// Checks documents in the order of SORTBY until enough match.
struct Walk<'a> {
    view: View<'a>,
    index: &'a Index,
    query: &'a Query,
    order: Order<'a>,
    attribute: usize,
    span: Span,
    /// Whether the query limits the span.
    is_range: bool,
}

impl<'a> Walk<'a> {
    /// Returns `None` if the index does not have that order.
    fn of(view: View<'a>, index: &'a Index, query: &'a Query, order: Order<'a>) -> Option<Walk<'a>> {
        let (SortKey::Attribute(attribute), schema) = (order.key, &index.schema) else { return None };
        let whole = Span::prefixed(attribute, order_role(&schema.attributes[attribute])?, b"");
        // An expired field can make a hash fit the schema, and such a hash is in no list yet.
        if Expiring::Field.overdue(view, index, &index.state(&view)).any(|id| index.entry(&view, id).terms.is_empty()) {
            return None;
        }
        // A document with several numbers sorts by the first one, which can lie outside the range.
        let has_single_values = schema.source == Source::Hash
            || schema.additions.is_some() && index.list(view, &term(attribute, Role::Several, b"")).len() == 0;
        let span = if has_single_values { query.narrow(whole.clone()) } else { whole.clone() };
        Some(Walk { view, index, query, order, attribute, is_range: span != whole, span })
    }

    /// Returns `None` if it does not find as many within these steps, or meets a long value.
    fn run(&self, wanted: usize, mut steps: u64) -> Option<Vec<u64>> {
        let (&Walk { view, index, order, .. }, mut found) = (self, Vec::new());
        for list in index.lists(view, &self.span, order.is_descending) {
            // Shortened values are not in the order of the whole ones.
            let value = term::whole_value_of(&list.term)?.to_vec();
            let ids: &mut dyn Iterator<Item = u64> =
                if order.reverses_ids(index) { &mut list.ids_backwards() } else { &mut list.ids() };
            for id in ids {
                steps = steps.checked_sub(1)?;
                let candidate = Candidate::current(view, index, id);
                // A document with several numbers is in the list of each.
                if candidate.matches(self.query) && candidate.order(self.attribute).as_ref() == Some(&value) {
                    found.push(id);
                }
                if found.len() == wanted {
                    return Some(found);
                }
            }
        }
        None
    }
}
