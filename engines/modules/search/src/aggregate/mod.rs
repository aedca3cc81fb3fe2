//! Answers FT.AGGREGATE. Rows flow through its steps one at a time. Only groups, the first rows of a
//! sorting and the reply are held in memory, within a [`Budget`]. `pages` runs the same steps for a
//! cursor.

mod batch;
mod columns;
mod expression;
mod functions;
pub(crate) mod given;
mod groups;
mod pages;
mod remainder;
mod request;
mod value;

use std::cell::Cell;
use std::cmp::Reverse;

use outboard_sdk::reply::Encoded;
use outboard_sdk::{Error, Map, Result, Set, View};

use crate::content::Reader;
use crate::index::Index;
use crate::options::unsupported;
use crate::query::Query;
use crate::reply::{Pairs, Results};
use crate::schema::Source;
use crate::search::{Candidate, Scorer, Search};
use columns::{Columns, Load};
use expression::Expression;
use groups::{Reducer, Window};
pub(crate) use pages::{Page, Position, Remainder};
pub(crate) use remainder::Upcoming;
use request::Step;
pub(crate) use request::{Aggregation, Paging};
use value::Value;

/// Maximum size of what an aggregation holds, in bytes.
const BYTES_MAX: usize = 48 << 20;
/// Maximum size of a row, and of the arguments of a function, in bytes.
const VALUE_BYTES_MAX: usize = 20 << 20;
const TOO_LARGE: Error = Error::constant(
    "ERR the aggregation needs more than 48 MiB, or 20 MiB for one row; load less, or add a LIMIT or WITHCURSOR",
);
/// The number of rows that SORTBY keeps without MAX or LIMIT.
const SORTED_ROWS: usize = 10;

/// Returns the name of a property without its `@`.
fn property(word: &[u8]) -> &[u8] {
    word.strip_prefix(b"@").unwrap_or(word)
}

/// A document or a group.
#[derive(Clone)]
struct Row {
    /// The id of the document, or the position of the group.
    id: u64,
    /// The value of each column. Those at the end may be left out.
    values: Vec<Option<Value>>,
    /// What `LOAD *` has read.
    others: Vec<(Vec<u8>, Value)>,
}

impl Row {
    fn get(&self, column: usize) -> Option<&Value> {
        self.values.get(column)?.as_ref()
    }

    fn set(&mut self, column: usize, value: Option<Value>) {
        self.values.resize(self.values.len().max(column + 1), None);
        self.values[column] = value;
    }

    fn bytes(&self) -> usize {
        let others = self.others.iter().map(|(name, value)| name.len() + value.bytes());
        self.values.iter().map(|value| value.as_ref().map_or(16, Value::bytes)).chain(others).sum::<usize>() + 128
    }
}

type Rows<'r> = Box<dyn Iterator<Item = Result<Row>> + 'r>;

/// The bytes that an aggregation holds.
#[derive(Default)]
struct Budget(Cell<usize>);

impl Budget {
    fn take(&self, bytes: usize) -> Result<()> {
        self.0.update(|held| held + bytes);
        if self.0.get() > BYTES_MAX { Err(TOO_LARGE) } else { Ok(()) }
    }

    fn give_back(&self, bytes: usize) {
        self.0.update(|held| held - bytes);
    }
}

/// A step whose properties are resolved to columns.
enum Stage {
    Load(Load),
    Apply(Expression, usize),
    Filter(Expression),
    Group(Vec<usize>, Vec<Reducer>),
    Arrange { keys: Vec<(usize, bool)>, offset: usize, count: usize },
}

/// An aggregation with valid arguments.
pub(crate) struct Pipeline<'a> {
    view: View<'a>,
    index: &'a Index,
    query: &'a Query,
    request: &'a Aggregation,
    stages: Vec<Stage>,
    /// The columns after the last stage.
    columns: Columns<'a>,
    budget: Budget,
    /// The number of rows that were read and not filtered out.
    total: Cell<u64>,
}

impl<'a> Pipeline<'a> {
    pub(crate) fn new(view: View<'a>, index: &'a Index, query: &'a Query, request: &'a Aggregation) -> Result<Self> {
        if index.schema.source == Source::Json && request.common.settings.dialect > 2 {
            return Err(unsupported("FT.AGGREGATE of JSON in dialect 3 or 4", "use DIALECT 2"));
        }
        let (stages, columns) = (Vec::new(), Columns::of_documents(&index.schema));
        let mut pipeline =
            Pipeline { view, index, query, request, stages, columns, budget: Budget::default(), total: 0.into() };
        let score = request.common.has_scores.then_some(&b"__score"[..]);
        for name in query.distances().into_iter().map(|(name, _)| name).chain(score) {
            pipeline.columns.add(name)?;
        }
        request.steps.iter().try_for_each(|step| pipeline.add(step))?;
        pipeline.stages.extend(pipeline.columns.take_load().map(Stage::Load));
        Ok(pipeline)
    }

    fn add(&mut self, step: &Step) -> Result<()> {
        let columns = &mut self.columns;
        let stage = match step {
            Step::Load(all) => {
                return all.iter().try_for_each(|it| columns.load(property(&it.field), property(&it.name)));
            }
            Step::LoadWhole => return columns.load_whole(),
            Step::Apply { expression, name } => {
                Stage::Apply(Expression::parse(expression, columns)?, columns.write(name)?)
            }
            Step::Filter(expression) => Stage::Filter(Expression::parse(expression, columns)?),
            Step::Group(keys, reducers) => Stage::Group(
                keys.iter().map(|key| columns.read(property(key))).collect::<Result<_>>()?,
                reducers
                    .iter()
                    .map(|it| Reducer::parse(&it.function, &it.arguments, columns))
                    .collect::<Result<_>>()?,
            ),
            Step::Arrange(arrange) => Stage::Arrange {
                keys: arrange.keys.iter().map(|(key, way)| Ok((columns.read(key)?, *way))).collect::<Result<_>>()?,
                offset: arrange.offset,
                count: arrange.count.unwrap_or(SORTED_ROWS),
            },
        };
        self.stages.extend(columns.take_load().map(Stage::Load).into_iter().chain([stage]));
        if let Step::Group(keys, reducers) = step {
            *columns = Columns::default();
            for name in keys.iter().map(|key| property(key)).chain(reducers.iter().map(|it| &it.name[..])) {
                columns.add(name)?;
            }
        }
        Ok(())
    }

    /// Returns the positions of the attributes whose indexed data the query and the stages use.
    pub(crate) fn attributes(&self) -> Set<usize> {
        let mut used = self.query.attributes();
        for stage in &self.stages {
            if let Stage::Load(load) = stage {
                used.extend(load.attributes());
            }
        }
        used
    }

    pub(crate) fn run(&self) -> Result<Encoded> {
        let search = Search::new(self.view, self.index, self.query);
        let mut results = Results::new(&self.view, 1);
        for row in self.stages.iter().try_fold(self.documents(&search)?, |rows, stage| self.pass(rows, stage))? {
            let row = row?;
            let (pairs, bytes) = self.properties(&row);
            self.budget.take(bytes)?;
            results.add_part("extra_attributes", &pairs);
        }
        Ok(results.finish(self.total.get()))
    }

    /// Returns what the client gets of a row, and roughly its size in bytes.
    fn properties<'r>(&'r self, row: &'r Row) -> (Pairs<&'r Vec<u8>, &'r Value>, usize) {
        let names = &self.columns.names;
        let named = names.iter().zip(&row.values).filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let others = row.others.iter().filter(|(name, _)| !names.contains(name)).map(|(name, value)| (name, value));
        let pairs: Vec<_> = named.chain(others).collect();
        let bytes = pairs.iter().map(|(name, value)| name.len() + value.bytes()).sum::<usize>() + 32;
        (Pairs(pairs), bytes)
    }

    /// Returns a row for each match. Those of KNN come by distance.
    fn documents<'r>(&'r self, search: &'r Search<'a>) -> Result<Rows<'r>> {
        let rows = self.rows_of(search, search.matches());
        let is_nearest = matches!(self.query, Query::Nearest { .. });
        if is_nearest { self.sorted(rows, &[(0, false)], usize::MAX) } else { Ok(rows) }
    }

    /// Gives each of these matches a row with its distances and its score. Their ids must rise.
    fn rows_of<'r>(&'r self, search: &Search<'a>, matches: impl Iterator<Item = Candidate<'a>> + 'r) -> Rows<'r> {
        let distances = self.query.distances();
        let mut scorer = self.request.common.has_scores.then(|| Scorer::of(search));
        let rows = matches.map(move |document| {
            self.total.update(|total| total + 1);
            let score = scorer.as_mut().map(|scorer| Some(scorer.as_mut().map_or(0.0, |it| it.score(&document))));
            let numbers = distances.iter().map(|(_, probe)| document.distance(probe)).chain(score);
            Ok(Row { id: document.id, values: numbers.map(|it| it.map(Value::Number)).collect(), others: Vec::new() })
        });
        Box::new(rows)
    }

    fn pass<'r>(&'r self, mut rows: Rows<'r>, stage: &'r Stage) -> Result<Rows<'r>> {
        let checked = |row: Row| if row.bytes() > VALUE_BYTES_MAX { Err(TOO_LARGE) } else { Ok(row) };
        Ok(match stage {
            Stage::Load(load) => Box::new(rows.map(move |row| {
                let (mut row, reader) =
                    (row?, Reader::new(self.view, &self.index.schema, self.request.common.settings.dialect));
                let document = Candidate::current(self.view, self.index, row.id);
                load.fill(&mut row, reader, &document).and_then(|()| checked(row))
            })),
            Stage::Apply(expression, column) => Box::new(rows.map(move |row| {
                let mut row = row?;
                row.set(*column, expression.optional(&row)?);
                checked(row)
            })),
            Stage::Filter(expression) => Box::new(rows.filter_map(|row| {
                let kept = row.and_then(|row| Ok(expression.value(&row)?.is_true().then_some(row))).transpose();
                // The rows from a cursor's buffer were counted by an earlier command.
                self.total.update(|total| total.saturating_sub(kept.is_none().into()));
                kept
            })),
            Stage::Group(keys, reducers) => {
                let groups = groups::group(rows, keys, reducers, self.view.random(), &self.budget, &mut Window::all())?;
                self.total.set(groups.len() as u64);
                Box::new(groups.into_iter().map(Ok))
            }
            // This only counts.
            Stage::Arrange { count: 0, .. } => Box::new(rows.filter(Result::is_err)),
            Stage::Arrange { keys, offset, count } => {
                if !keys.is_empty() {
                    rows = self.sorted(rows, keys, offset.saturating_add(*count))?;
                }
                rows.by_ref().take(*offset).try_for_each(|row| row.map(drop))?;
                Box::new(rows.take(*count))
            }
        })
    }

    /// Returns the first rows. Missing values come last, and the last key's direction breaks ties.
    fn sorted<'r>(&'r self, rows: Rows<'_>, keys: &[(usize, bool)], wanted: usize) -> Result<Rows<'r>> {
        let (mut first, reverses_ids) = (Map::new(), keys.last().is_some_and(|(_, is_descending)| *is_descending));
        for row in rows {
            let row = row?;
            let rank = |&(column, is_descending): &(usize, bool)| match row.get(column).cloned() {
                Some(value) if is_descending => Rank::Descending(Reverse(value)),
                Some(value) => Rank::Ascending(value),
                None => Rank::Last,
            };
            let place = (keys.iter().map(rank).collect::<Vec<_>>(), if reverses_ids { !row.id } else { row.id });
            self.budget.take(row.bytes())?;
            first.insert(place, row);
            if first.len() > wanted {
                self.budget.give_back(first.pop_last().map_or(0, |(_, row)| row.bytes()));
            }
        }
        Ok(Box::new(first.into_values().inspect(|row| self.budget.give_back(row.bytes())).map(Ok)))
    }
}

#[derive(Eq, PartialEq, Ord, PartialOrd)]
enum Rank {
    Ascending(Value),
    Descending(Reverse<Value>),
    Last,
}
