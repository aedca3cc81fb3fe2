//! Selects the next rows of a sorted or grouped result, in bounded memory.
//!
//! Each row has a *place*: its values for SORTBY, and then the id of its document or the key of its
//! group. So no two rows have the same place, and a place stays valid while other rows come and go.

use std::cmp::Reverse;

use outboard_sdk::{Map, Result};

use super::groups::{self, Window};
use super::pages::Shape;
use super::value::Value;
use super::{Pipeline, Rank, Row, Stage};
use crate::query::Query;
use crate::search::Search;

/// Maximum size of the rows of a batch with their places, in bytes.
const BATCH_BYTES_MAX: usize = 12 << 20;
/// Maximum size of the groups that one pass over the documents gathers, in bytes.
const WINDOW_BYTES_MAX: usize = 24 << 20;

pub(super) type Place = Vec<Rank>;

/// The first rows from some place on, as they are before the steps that follow the last grouping.
pub(super) struct Batch {
    pub(super) rows: Map<Place, Row>,
    /// The place of the first row that did not fit.
    pub(super) end: Option<Place>,
    rows_max: usize,
    bytes: usize,
}

impl Batch {
    fn offer(&mut self, place: Place, row: Row) {
        if self.end.as_ref().is_some_and(|end| place >= *end) {
            return;
        }
        self.bytes += bytes(&place, &row);
        self.rows.insert(place, row);
        // One row stays in any case, so that the cursor gets on.
        while self.rows.len() > 1 && (self.rows.len() > self.rows_max || self.bytes > BATCH_BYTES_MAX) {
            let (place, row) = self.rows.pop_last().expect("there are rows");
            self.bytes -= bytes(&place, &row);
            self.end = Some(place);
        }
    }
}

fn bytes(place: &[Rank], row: &Row) -> usize {
    row.bytes() + place.iter().filter_map(Rank::value).map(Value::bytes).sum::<usize>()
}

impl Rank {
    fn of(value: Option<&Value>, is_descending: bool) -> Rank {
        match value.cloned() {
            Some(value) if is_descending => Rank::Descending(Reverse(value)),
            Some(value) => Rank::Ascending(value),
            None => Rank::Last,
        }
    }

    fn value(&self) -> Option<&Value> {
        match self {
            Rank::Ascending(value) | Rank::Descending(Reverse(value)) => Some(value),
            Rank::Last => None,
        }
    }
}

impl<'a> Pipeline<'a> {
    /// Selects the rows from a place on. SORTBY keeps `wanted` of them at most.
    pub(super) fn batch(&self, shape: &Shape<'_>, from: &[Rank], wanted: usize) -> Result<Batch> {
        // Without SORTBY, the filters have not run yet, so the number of needed rows is not known.
        let rows_max = if shape.keys.is_empty() { usize::MAX } else { wanted };
        let mut batch = Batch { rows: Map::new(), end: None, rows_max, bytes: 0 };
        let search = Search::new(self.view, self.index, self.query);
        self.total.set(0);
        if shape.grouping.is_empty() {
            for row in self.rows_of(&search, search.matches()) {
                let row = row?;
                let identity = [Some(Value::Number(row.id as f64))];
                if let Some(place) = self.place(shape, &row, &identity)?.filter(|place| place[..] >= *from) {
                    batch.offer(place, row);
                }
            }
        } else {
            self.offer_groups(&search, shape, from, &mut batch)?;
        }
        Ok(batch)
    }

    /// Gathers the groups in the order of their keys, with one pass over the documents for each window.
    fn offer_groups(&self, search: &Search<'a>, shape: &Shape<'_>, from: &[Rank], batch: &mut Batch) -> Result<()> {
        let Some((Stage::Group(keys, reducers), earlier)) = shape.grouping.split_last() else {
            unreachable!("a grouping ends with its GROUPBY")
        };
        let is_in_key_order = shape.keys.is_empty();
        let mut start = Vec::new();
        if is_in_key_order {
            start.extend(from.iter().filter_map(Rank::value).cloned());
        }
        loop {
            let total = self.total.get();
            let held = self.budget.0.get();
            let mut window = Window { start, end: None, bytes_max: WINDOW_BYTES_MAX };
            let rows = earlier.iter().try_fold(self.documents(search)?, |rows, stage| self.pass(rows, stage))?;
            let groups = groups::group(rows, keys, reducers, self.view.random(), &self.budget, &mut window)?;
            self.total.set(total + groups.len() as u64);
            self.budget.0.set(held);

            for row in groups {
                if let Some(place) = self.place(shape, &row, &row.values[..keys.len()])?.filter(|it| it[..] >= *from) {
                    batch.offer(place, Row { id: 0, ..row });
                }
            }
            let Some(end) = window.end else { return Ok(()) };
            if is_in_key_order {
                // The next window is a matter for the next batch.
                batch.end.get_or_insert_with(|| end.into_iter().map(Rank::Ascending).collect());
                return Ok(());
            }
            start = end;
        }
    }

    /// Returns the place of a row, or `None` if a filter before SORTBY drops it.
    fn place(&self, shape: &Shape<'_>, row: &Row, identity: &[Option<Value>]) -> Result<Option<Place>> {
        let mut place = Vec::with_capacity(shape.keys.len() + identity.len());
        if !shape.keys.is_empty() {
            let Some(row) = self.through(shape.before, row.clone())? else { return Ok(None) };
            place.extend(shape.keys.iter().map(|(column, is_descending)| Rank::of(row.get(*column), *is_descending)));
        } else if shape.grouping.is_empty() && matches!(self.query, Query::Nearest { .. }) {
            // The first column has the distance.
            place.push(Rank::of(row.get(0), false));
        }
        let reverses_ties = shape.keys.last().is_some_and(|(_, is_descending)| *is_descending);
        place.extend(identity.iter().map(|value| Rank::of(value.as_ref(), reverses_ties)));
        Ok(Some(place))
    }
}
