//! Runs the steps of an aggregation over documents that another command has chosen and ordered.

use outboard_sdk::reply::{Encoded, encode, write_array_header};
use outboard_sdk::{Args, Result, Set, View};

use super::columns::Columns;
use super::request::{STEPS_MAX, Step};
use super::value::Value;
use super::{Aggregation, Budget, Pipeline, Row, Rows, Stage, property};
use crate::index::Index;
use crate::query::Query;
use crate::reply::Pairs;
use crate::request::Returned;

/// A number that the caller computes for each document.
pub(crate) struct Computed<'n> {
    pub(crate) name: &'n [u8],
    /// Whether the reply has it only if a step asks for it. Steps can read it in any case.
    pub(crate) is_hidden: bool,
}

/// The id of a document, and a value for each [`Computed`] number.
pub(crate) struct Given<const N: usize> {
    pub(crate) id: u64,
    pub(crate) numbers: [Option<f64>; N],
}

/// What the steps have made of the documents.
pub(crate) struct Outcome {
    /// The number of groups, or else of the documents that were not filtered out.
    pub(crate) total: u64,
    /// An array with a map for each row.
    pub(crate) rows: Encoded,
}

impl Aggregation {
    /// Takes one step or option.
    pub(crate) fn take_step(&mut self, option: &str, args: &mut Args) -> Result<()> {
        self.take_option(option, args)?;
        if self.steps.len() > STEPS_MAX {
            return Err(format!("ERR an aggregation has at most {STEPS_MAX} steps").into());
        }
        Ok(())
    }

    /// Loads these fields if no step loads anything.
    pub(crate) fn load_by_default(&mut self, fields: &[&[u8]]) {
        if !self.steps.iter().any(is_load) {
            let returned = fields.iter().map(|field| Returned { field: field.to_vec(), name: field.to_vec() });
            self.steps.push(Step::Load(returned.collect()));
        }
    }

    /// Keeps the first ten rows, unless LIMIT says otherwise.
    pub(crate) fn limit_by_default(&mut self) {
        self.arrange();
    }
}

fn is_load(step: &Step) -> bool {
    matches!(step, Step::Load(_) | Step::LoadWhole)
}

/// Whether a step replaces what a column has held.
fn overwrites(step: &Step, column: &[u8]) -> bool {
    matches!(step, Step::Group(..)) || matches!(step, Step::Apply { name, .. } if name == column)
}

/// A pipeline that does not search.
pub(crate) struct Tail<'a, const N: usize> {
    pipeline: Pipeline<'a>,
    /// The columns that get each computed number.
    targets: [Vec<usize>; N],
    /// The columns that the reply leaves out.
    hidden: Vec<usize>,
}

impl<'a, const N: usize> Tail<'a, N> {
    /// All LOAD steps come first, wherever the request has them. `None` is a number without a name.
    pub(crate) fn new(
        view: View<'a>,
        index: &'a Index,
        query: &'a Query,
        request: &'a Aggregation,
        computed: [Option<Computed<'_>>; N],
    ) -> Result<Self> {
        let columns = Columns::of_documents(&index.schema);
        let budget = Budget::default();
        let mut pipeline =
            Pipeline { view, index, query, request, stages: Vec::new(), columns, budget, total: 0.into() };
        let mut targets = [const { Vec::new() }; N];

        let position_of = |name: &[u8]| computed.iter().position(|it| it.as_ref().is_some_and(|it| it.name == name));
        let mut is_loaded = [false; N];
        for step in request.steps.iter().filter(|step| is_load(step)) {
            let Step::Load(fields) = step else {
                pipeline.add(step)?;
                continue;
            };
            for Returned { field, name } in fields {
                let field = property(field);
                let name = property(name);
                match position_of(field) {
                    Some(position) => {
                        targets[position].push(pipeline.columns.write(name)?);
                        is_loaded[position] |= field == name;
                    }
                    None => pipeline.columns.load(field, name)?,
                }
            }
        }

        let mut hidden = Vec::new();
        for (position, number) in computed.iter().enumerate() {
            let Some(number) = number.as_ref().filter(|_| !is_loaded[position]) else { continue };
            let column = pipeline.columns.add(number.name)?;
            targets[position].push(column);
            if number.is_hidden && !request.steps.iter().any(|step| overwrites(step, number.name)) {
                hidden.push(column);
            }
        }

        for step in request.steps.iter().filter(|step| !is_load(step)) {
            pipeline.add(step)?;
        }
        pipeline.stages.extend(pipeline.columns.take_load().map(Stage::Load));
        Ok(Tail { pipeline, targets, hidden })
    }

    /// Returns the positions of the attributes whose indexed data the query and the steps use.
    pub(crate) fn attributes(&self) -> Set<usize> {
        self.pipeline.attributes()
    }

    /// The rows keep the order of the documents until a step sorts or groups them.
    pub(crate) fn run(&self, documents: Vec<Given<N>>) -> Result<Outcome> {
        let pipeline = &self.pipeline;
        pipeline.total.set(documents.len() as u64);
        let mut rows: Rows<'_> = Box::new(documents.into_iter().map(|document| Ok(self.row(&document))));
        let mut is_filtered = false;
        for stage in &pipeline.stages {
            is_filtered |= matches!(stage, Stage::Filter(_));
            // The total has to leave out all that a FILTER drops, also beyond the page.
            if let Stage::Arrange { keys, offset, count } = stage
                && keys.is_empty()
                && is_filtered
            {
                rows = self.first_of_all(rows, offset.saturating_add(*count))?;
            }
            rows = pipeline.pass(rows, stage)?;
        }

        let mut count = 0;
        let mut maps = Vec::new();
        for row in rows {
            let map = self.encoded(&row?);
            pipeline.budget.take(map.len())?;
            maps.extend(map);
            count += 1;
        }
        let mut header = Vec::new();
        write_array_header(&mut header, count);
        maps.splice(..0, header);
        Ok(Outcome { total: pipeline.total.get(), rows: Encoded(maps) })
    }

    fn row(&self, document: &Given<N>) -> Row {
        let mut row = Row { id: document.id, values: Vec::new(), others: Vec::new() };
        for (number, columns) in document.numbers.iter().zip(&self.targets) {
            for column in columns {
                row.set(*column, number.map(Value::Number));
            }
        }
        row
    }

    /// Reads all rows, and returns the first ones.
    fn first_of_all<'r>(&'r self, rows: Rows<'_>, wanted: usize) -> Result<Rows<'r>> {
        let budget = &self.pipeline.budget;
        let mut first = Vec::new();
        for row in rows {
            let row = row?;
            if first.len() < wanted {
                budget.take(row.bytes())?;
                first.push(row);
            }
        }
        Ok(Box::new(first.into_iter().inspect(|row| budget.give_back(row.bytes())).map(Ok)))
    }

    fn encoded(&self, row: &Row) -> Vec<u8> {
        let names = &self.pipeline.columns.names;
        let shown = (0..names.len()).filter(|column| !self.hidden.contains(column));
        let named = shown.filter_map(|column| Some((&names[column], row.get(column)?)));
        let others = row.others.iter().filter(|(name, _)| !names.contains(name)).map(|(name, value)| (name, value));
        encode(&Pairs(named.chain(others).collect()))
    }
}
