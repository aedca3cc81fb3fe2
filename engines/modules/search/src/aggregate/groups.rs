//! GROUPBY and its reducers.

use outboard_sdk::{Args, Error, Map, Random, Result, Set};

use super::columns::Columns;
use super::value::Value;
use super::{Budget, Row, Rows};
use crate::number;
use crate::options::{self, bad_arguments, take_if};

/// What a group takes for each reducer besides its values, in bytes.
const REDUCER_BYTES: usize = 96;

#[derive(Copy, Clone, PartialEq)]
enum Function {
    Count,
    Sum,
    Average,
    Minimum,
    Maximum,
    Deviation,
    Quantile(f64),
    CountDistinct,
    List,
    Sample(u64),
    /// The column that decides which row is first, and whether its order is descending.
    First(Option<(usize, bool)>),
}

pub(super) struct Reducer {
    function: Function,
    column: Option<usize>,
}

/// What a reducer has gathered from the rows of a group.
#[derive(Clone, Default)]
struct Gathered {
    count: u64,
    /// The sum, the extreme, or the mean.
    number: f64,
    /// The sum of the squared differences from the mean.
    squares: f64,
    values: Vec<Value>,
    distinct: Set<Value>,
}

impl Reducer {
    pub(super) fn parse(name: &[u8], words: &[Vec<u8>], columns: &mut Columns<'_>) -> Result<Reducer> {
        let name = &Error::quote(name).to_ascii_uppercase();
        let args = &mut Args::new("FT.AGGREGATE", Vec::from(words).into_iter());
        let mut take_column = |args: &mut Args| columns.read(super::property(&options::value(args, name)?));
        let column = (name != "COUNT").then(|| take_column(args)).transpose();
        let function = match name.as_str() {
            "COUNT" => Function::Count,
            "SUM" => Function::Sum,
            "AVG" => Function::Average,
            "MIN" => Function::Minimum,
            "MAX" => Function::Maximum,
            "STDDEV" => Function::Deviation,
            "QUANTILE" => {
                let part = number::factor(&options::value(args, name)?).filter(|part| *part <= 1.0);
                // The result is exact, so a resolution makes no difference.
                args.take().ok();
                Function::Quantile(part.ok_or_else(|| bad_arguments(name, "Expected a number from 0 to 1"))?)
            }
            "COUNT_DISTINCT" | "COUNT_DISTINCTISH" => Function::CountDistinct,
            "TOLIST" => Function::List,
            "RANDOM_SAMPLE" => Function::Sample(options::integer(args, name)?),
            "FIRST_VALUE" if take_if(args, "BY") => {
                Function::First(Some((take_column(args)?, options::is_descending(args))))
            }
            "FIRST_VALUE" => Function::First(None),
            _ => return Err(format!("ERR No such reducer: {name}").into()),
        };
        if args.is_empty() {
            Ok(Reducer { function, column: column? })
        } else {
            Err(bad_arguments(name, "There are too many"))
        }
    }

    fn add(&self, to: &mut Gathered, row: &Row, random: &mut Random, budget: &Budget) -> Result<()> {
        let value = self.column.and_then(|column| row.get(column));
        let elements = value.map_or(&[][..], Value::elements);
        let number = || value.and_then(Value::to_number);
        match self.function {
            Function::Count => to.count += 1,
            Function::Sum | Function::Average => {
                let Some(number) = number() else { return Ok(()) };
                to.count += 1;
                to.number += number;
            }
            Function::Minimum | Function::Maximum => {
                let Some(number) = number() else { return Ok(()) };
                let extreme = if self.function == Function::Minimum { f64::min } else { f64::max };
                (to.count, to.number) = (1, if to.count == 0 { number } else { extreme(to.number, number) });
            }
            Function::Deviation => elements.iter().filter_map(Value::to_number).for_each(|number| {
                let difference = number - to.number;
                to.count += 1;
                to.number += difference / to.count as f64;
                to.squares += difference * (number - to.number);
            }),
            Function::Quantile(_) => {
                for number in elements.iter().filter_map(Value::to_number) {
                    to.put(usize::MAX, &Value::Number(number), budget)?;
                }
            }
            Function::CountDistinct | Function::List => {
                let values = if self.function == Function::List {
                    elements
                } else {
                    value.map_or(&[][..], std::slice::from_ref)
                };
                for value in values.iter().filter(|value| **value != Value::Null) {
                    budget.take(if to.distinct.insert(value.clone()) { value.bytes() } else { 0 })?;
                }
            }
            Function::Sample(size) => {
                for element in elements {
                    to.count += 1;
                    let place = if to.count <= size { to.count - 1 } else { random.below(to.count) };
                    if place < size {
                        to.put(place as usize, element, budget)?;
                    }
                }
            }
            Function::First(None) if to.values.is_empty() => to.put(0, value.unwrap_or(&Value::Null), budget)?,
            Function::First(None) => {}
            Function::First(Some((column, is_descending))) => {
                let key = row.get(column).unwrap_or(&Value::Null);
                let precedes = |best: &Value| match (*key == Value::Null, *best == Value::Null) {
                    (false, false) if is_descending => key > best,
                    (false, false) => key < best,
                    (is_missing, _) => !is_missing,
                };
                if let Some(value) = value.filter(|_| to.values.get(1).is_none_or(precedes)) {
                    to.put(0, value, budget).and_then(|()| to.put(1, key, budget))?;
                }
            }
        }
        Ok(())
    }

    fn finish(&self, Gathered { count, number, squares, mut values, distinct }: Gathered) -> Value {
        match self.function {
            Function::Count => Value::Number(count as f64),
            // These are the results of RediSearch 8 for a group without any number.
            Function::Sum | Function::Average if count == 0 => Value::Number(f64::NAN),
            Function::Minimum if count == 0 => Value::Number(f64::INFINITY),
            Function::Maximum if count == 0 => Value::Number(f64::NEG_INFINITY),
            Function::Quantile(_) if values.is_empty() => Value::Number(f64::NAN),
            Function::Sum | Function::Minimum | Function::Maximum => Value::Number(number),
            Function::Average => Value::Number(number / count as f64),
            Function::Deviation => Value::Number(if count < 2 { 0.0 } else { (squares / (count - 1) as f64).sqrt() }),
            Function::Quantile(part) => {
                let rank = (part * values.len() as f64).ceil() as usize;
                values.select_nth_unstable(rank.saturating_sub(1)).1.clone()
            }
            Function::CountDistinct => Value::Number(distinct.len() as f64),
            Function::List => Value::List(distinct.into_iter().collect()),
            Function::Sample(_) => Value::List(values.into()),
            Function::First(_) => values.into_iter().next().unwrap_or(Value::Null),
        }
    }
}

impl Gathered {
    /// Replaces a value, or adds one if there is none at this place.
    fn put(&mut self, place: usize, value: &Value, budget: &Budget) -> Result<()> {
        match self.values.get_mut(place) {
            Some(old) => budget.give_back(std::mem::replace(old, value.clone()).bytes()),
            None => self.values.push(value.clone()),
        }
        budget.take(value.bytes())
    }
}

/// The groups that one pass over the rows gathers.
pub(super) struct Window {
    /// The lowest key.
    pub(super) start: Vec<Value>,
    /// The lowest key that did not fit.
    pub(super) end: Option<Vec<Value>>,
    pub(super) bytes_max: usize,
}

impl Window {
    pub(super) fn all() -> Window {
        Window { start: Vec::new(), end: None, bytes_max: usize::MAX }
    }

    fn contains(&self, key: &Vec<Value>) -> bool {
        *key >= self.start && self.end.as_ref().is_none_or(|end| key < end)
    }
}

struct Group {
    gathered: Vec<Gathered>,
    /// What it has taken of the budget.
    bytes: usize,
}

/// Returns a row for each group, in the order of their keys. A row with a list in a key column
/// belongs to the group of each element.
pub(super) fn group(
    rows: Rows<'_>,
    keys: &[usize],
    reducers: &[Reducer],
    mut random: Random,
    budget: &Budget,
    window: &mut Window,
) -> Result<Vec<Row>> {
    let mut groups: Map<Vec<Value>, Group> = Map::new();
    let mut bytes = 0;
    for row in rows {
        let row = row?;
        let choices = |column: &usize| row.get(*column).map(Value::elements).filter(|all| !all.is_empty());
        for mut combination in 0..keys.iter().filter_map(choices).map(<[Value]>::len).fold(1, usize::saturating_mul) {
            let mut choose = |all: &[Value]| {
                let chosen = all[combination % all.len()].clone();
                combination /= all.len();
                chosen
            };
            let key: Vec<Value> = keys.iter().map(|column| choices(column).map_or(Value::Null, &mut choose)).collect();
            if !window.contains(&key) {
                continue;
            }
            let held = budget.0.get();
            if !groups.contains_key(&key) {
                budget.take(key.iter().map(Value::bytes).sum::<usize>() + REDUCER_BYTES * (1 + reducers.len()))?;
            }
            let empty = || Group { gathered: vec![Gathered::default(); reducers.len()], bytes: 0 };
            let group = groups.entry(key).or_insert_with(empty);
            for (reducer, to) in reducers.iter().zip(&mut group.gathered) {
                reducer.add(to, &row, &mut random, budget)?;
            }
            group.bytes = group.bytes + budget.0.get() - held;
            bytes = bytes + budget.0.get() - held;
            // The groups with the highest keys give way, and a later pass gathers them anew.
            while bytes > window.bytes_max && groups.len() > 1 {
                let (key, group) = groups.pop_last().expect("there are groups");
                bytes -= group.bytes;
                budget.give_back(group.bytes);
                window.end = Some(key);
            }
        }
    }
    let row = |(id, (key, group)): (u64, (Vec<Value>, Group))| {
        let reduced = reducers.iter().zip(group.gathered).map(|(reducer, gathered)| reducer.finish(gathered));
        Row { id, values: key.into_iter().chain(reduced).map(Some).collect(), others: Vec::new() }
    };
    Ok((0..).zip(groups).map(row).collect())
}
