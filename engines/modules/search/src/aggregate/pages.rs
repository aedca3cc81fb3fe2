//! Computes one page of an aggregation, and what remains after it.
//!
//! Documents that are neither sorted nor grouped come in the order of their ids, so an id says where
//! to go on. All other results come in [batches](super::batch). The rest of a batch fills the cursor's
//! buffer, so that most pages neither sort nor group.

use std::collections::btree_map;

use outboard_sdk::Result;
use outboard_sdk::reply::Encoded;

use super::batch::Place;
use super::remainder::{self, Upcoming};
use super::{Pipeline, Rank, Row, Rows, Stage};
use crate::query::Query;
use crate::reply::Results;
use crate::search::{Search, still_matches};

/// A page ends early when it has reached this size, in bytes.
const PAGE_BYTES: usize = 8 << 20;

/// The stages of a pipeline, divided at its last grouping and at the SORTBY and LIMIT after that.
pub(super) struct Shape<'p> {
    /// They end with the last GROUPBY.
    pub(super) grouping: &'p [Stage],
    pub(super) before: &'p [Stage],
    /// The columns of SORTBY, and whether each is descending.
    pub(super) keys: &'p [(usize, bool)],
    /// The positions of the rows that LIMIT keeps.
    kept: std::ops::Range<u64>,
    after: &'p [Stage],
}

impl Shape<'_> {
    fn of(stages: &[Stage]) -> Shape<'_> {
        let grouped = stages.iter().rposition(|stage| matches!(stage, Stage::Group(..))).map_or(0, |last| last + 1);
        let (grouping, rest) = stages.split_at(grouped);
        for (position, stage) in rest.iter().enumerate() {
            if let Stage::Arrange { keys, offset, count } = stage {
                let kept = *offset as u64..*offset as u64 + *count as u64;
                return Shape { grouping, before: &rest[..position], keys, kept, after: &rest[position + 1..] };
            }
        }
        Shape { grouping, before: rest, keys: &[], kept: 0..u64::MAX, after: &[] }
    }
}

/// Where a cursor stands.
pub(crate) struct Position<'b> {
    /// The number of rows that have reached LIMIT.
    pub(crate) passed: u64,
    /// What is left of its buffer.
    pub(crate) buffer: &'b mut dyn Iterator<Item = Upcoming>,
}

pub(crate) struct Page {
    pub(crate) reply: Encoded,
    /// The number of rows that have reached LIMIT, on this page and before it.
    pub(crate) passed: u64,
    pub(crate) remainder: Remainder,
}

/// What comes after a page.
pub(crate) enum Remainder {
    Nothing,
    /// The buffer, from the element that was taken last.
    Buffered,
    /// The documents from this id on.
    FromId(u64),
    /// Rows with their places, and the place of the first row after them.
    Batch {
        rows: Box<dyn Iterator<Item = (Upcoming, Upcoming)>>,
        end: Option<Upcoming>,
    },
}

/// Where the next row comes from.
enum Source<'s> {
    Buffer(&'s mut dyn Iterator<Item = Upcoming>),
    Documents(Rows<'s>),
    Batch { rows: btree_map::IntoIter<Place, Row>, end: Option<Place> },
}

impl<'a> Pipeline<'a> {
    /// Returns up to `count` rows from a position on, or else from the beginning.
    pub(crate) fn page(&self, position: Option<Position<'_>>, count: u64) -> Result<Page> {
        let shape = Shape::of(&self.stages);
        if shape.kept.is_empty() {
            return Ok(Page { reply: self.run()?, passed: 0, remainder: Remainder::Nothing });
        }
        let is_first = position.is_none();
        let is_nearest = matches!(self.query, Query::Nearest { .. });
        let is_streamed = shape.grouping.is_empty() && shape.keys.is_empty() && !is_nearest;
        let search = is_streamed.then(|| Search::resumed(self.view, self.index, self.query));
        let stream =
            |first_id| search.as_ref().map(|it| Source::Documents(self.rows_of(it, it.matches_from(first_id))));
        let batch = |from: &[Rank], passed: u64| -> Result<Source<'_>> {
            let wanted = usize::try_from(shape.kept.end - passed).unwrap_or(usize::MAX);
            let batch = self.batch(&shape, from, wanted)?;
            Ok(Source::Batch { rows: batch.rows.into_iter(), end: batch.end })
        };

        let mut passed = position.as_ref().map_or(0, |position| position.passed);
        let mut source = match position {
            Some(position) => Source::Buffer(position.buffer),
            None => stream(1).map_or_else(|| batch(&[], 0), Ok)?,
        };
        let mut results = Results::new(&self.view, 1);
        let mut rows = 0;
        let mut bytes = 0;
        let mut first_total = None;
        let remainder = loop {
            if passed >= shape.kept.end {
                break Remainder::Nothing;
            }
            let mut place = Place::new();
            let raw = match &mut source {
                Source::Documents(documents) => match documents.next() {
                    Some(row) => row?,
                    None => break Remainder::Nothing,
                },
                Source::Batch { rows, end } => {
                    let Some((its_place, row)) = rows.next() else {
                        let Some(end) = end.take() else { break Remainder::Nothing };
                        first_total.get_or_insert(self.total.get());
                        // Free the old batch first.
                        drop(source);
                        source = batch(&end, passed)?;
                        continue;
                    };
                    place = its_place;
                    row
                }
                Source::Buffer(buffer) => match buffer.next() {
                    None => break Remainder::Nothing,
                    Some(Upcoming::Row { id, values }) => {
                        if shape.grouping.is_empty() && !still_matches(self.view, self.index, self.query, id) {
                            continue;
                        }
                        remainder::row(id, &values)
                    }
                    Some(Upcoming::FromId(id)) => {
                        source = stream(id).expect("only a stream of documents goes on from an id");
                        continue;
                    }
                    Some(Upcoming::FromPlace(ranks)) => {
                        source = batch(&remainder::place(&ranks), passed)?;
                        continue;
                    }
                },
            };

            let Some(row) = self.through(shape.before, raw.clone())? else { continue };
            let row = if passed < shape.kept.start { None } else { self.through(shape.after, row)? };
            if let Some(row) = row {
                let (pairs, row_bytes) = self.properties(&row);
                bytes += row_bytes;
                // Only this further row shows that the page is not the last one.
                if rows == count || rows > 0 && bytes > PAGE_BYTES {
                    break source.remainder(place, raw);
                }
                results.add_part("extra_attributes", &pairs);
                rows += 1;
            }
            passed += 1;
        };

        let is_whole = matches!(remainder, Remainder::Nothing);
        let knows_total = is_first && (is_whole || !is_streamed);
        let total = if knows_total { first_total.unwrap_or(self.total.get()).max(rows) } else { rows };
        Ok(Page { reply: results.finish(total), passed, remainder })
    }

    /// Passes one row through stages that neither group nor arrange.
    pub(super) fn through(&self, stages: &[Stage], row: Row) -> Result<Option<Row>> {
        let row: Rows<'_> = Box::new(std::iter::once(Ok(row)));
        stages.iter().try_fold(row, |rows, stage| self.pass(rows, stage))?.next().transpose()
    }
}

impl Source<'_> {
    /// Returns what remains, beginning with the row that was taken last.
    fn remainder(self, place: Place, row: Row) -> Remainder {
        match self {
            Source::Buffer(_) => Remainder::Buffered,
            Source::Documents(_) => Remainder::FromId(row.id),
            Source::Batch { rows, end } => {
                let rows = [(place, row)].into_iter().chain(rows);
                let rows = rows.map(|(place, row)| (Upcoming::of_row(&row), Upcoming::of_place(&place)));
                Remainder::Batch { rows: Box::new(rows), end: end.as_deref().map(Upcoming::of_place) }
            }
        }
    }
}
