//! Intersections, unions and differences of sorted sets. A plain set counts as a sorted set whose
//! scores are all 1.

use std::collections::BTreeMap;

use outboard_sdk::{Args, Command, Error, Key, ReadAccess, Result, Store, View, command, commands};

use super::encoding::sort;
use super::{Scored, SortedSet, reply, store_result};
use crate::compare::ByWords;
use crate::elements::{Rest, intersection_limit, position};
use crate::keyspace::{self, Kind, Parts};
use crate::numbers::{integer, parse_double};
use crate::output::Output;
use crate::set::{Probe, Set};

pub(super) const COMMANDS: &[Command] =
    commands![zunionstore, zinterstore, zdiffstore, zunion, zinter, zdiff, zintercard];

/// The members of a sorted set are looked up in a large plain set in runs of this size, in bytes.
const RUN_BYTES: usize = 4 << 20;

enum Source {
    Sorted(SortedSet),
    Plain(Set),
}

type Scores<'a> = Box<dyn FnMut(&[u8]) -> Option<f64> + 'a>;

struct Input<'a> {
    source: Source,
    parts: Parts<'a>,
    weight: f64,
}

impl<'a> Input<'a> {
    fn read(view: View<'a>, key: &[u8]) -> Result<Input<'a>> {
        let record = keyspace::live(&view, key);
        let source = match &record {
            None => Source::Sorted(SortedSet::default()),
            Some(record) if record.kind == Kind::Set => Source::Plain(keyspace::collection(record)?),
            Some(record) => Source::Sorted(keyspace::collection(record)?),
        };
        Ok(Input {
            source,
            parts: Parts::new(view, record.map(|record| record.owner).unwrap_or_default()),
            weight: 1.0,
        })
    }

    fn len(&self) -> u64 {
        match &self.source {
            Source::Sorted(set) => set.len(),
            Source::Plain(set) => set.len(),
        }
    }

    /// Returns a function that finds the weighted scores of the members of another input, in their
    /// order. A score is NaN if 0 meets infinity.
    fn scores(&self, asking: &Input<'_>) -> Scores<'_> {
        let mut probe = match (&self.source, &asking.source) {
            (Source::Sorted(set), _) => {
                return Box::new(|member| set.score(&self.parts, member).map(|score| score * self.weight));
            }
            (Source::Plain(set), Source::Plain(asking)) => Probe::new(asking, set, self.parts),
            (Source::Plain(set), Source::Sorted(_)) => Probe::in_runs(set, self.parts),
        };
        Box::new(move |member| probe.contains(member).then_some(self.weight))
    }

    /// Iterates over the members and their weighted scores.
    fn members(&self) -> Box<dyn Iterator<Item = Scored> + '_> {
        match &self.source {
            Source::Sorted(set) => {
                Box::new(set.all(self.parts).map(|(member, score)| (member, zero_if_nan(score * self.weight))))
            }
            Source::Plain(set) => Box::new(set.members(self.parts).map(|member| (member, self.weight))),
        }
    }
}

/// Reorders members into runs that ascend like the members of a large plain set.
fn in_runs(mut members: impl Iterator<Item = Scored>) -> impl Iterator<Item = Scored> {
    let next_run = move || {
        let (mut run, mut bytes) = (Vec::new(), 0);
        while bytes < RUN_BYTES
            && let Some(scored) = members.next()
        {
            bytes += scored.0.len() + size_of::<Scored>();
            run.push(scored);
        }
        run.sort_by_cached_key(|(member, _)| position(member));
        (!run.is_empty()).then_some(run)
    };
    std::iter::from_fn(next_run).flatten()
}

fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Operation {
    Union,
    Intersection,
    Difference,
}

/// What a command does with the result.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Purpose {
    Reply,
    Store,
    Count,
}

/// The inputs and options of a command.
struct Combination<'a> {
    operation: Operation,
    inputs: Vec<Input<'a>>,
    aggregate: fn(f64, f64) -> f64,
    with_scores: bool,
    limit: usize,
}

impl<'a> Combination<'a> {
    fn parse(view: View<'a>, name: &str, mut args: Args, operation: Operation, purpose: Purpose) -> Result<Self> {
        let count = integer(&args.take()?)?;
        if count < 1 {
            return Err(Error::new(format!("ERR at least 1 input key is needed for '{name}' command")));
        }
        if count > args.len() as i64 {
            return Err(Error::SYNTAX);
        }
        let mut inputs = (0..count).map(|_| Input::read(view, &args.take()?)).collect::<Result<Vec<_>>>()?;
        let sum: fn(f64, f64) -> f64 = |total, score| zero_if_nan(total + score);
        let (mut aggregate, mut with_scores, mut limit) = (sum, false, usize::MAX);
        let combines_scores = operation != Operation::Difference && purpose != Purpose::Count;
        while let Some(word) = args.keyword() {
            match &word[..] {
                b"WEIGHTS" if combines_scores && args.len() >= inputs.len() => {
                    for input in &mut inputs {
                        input.weight = parse_double(&args.take()?).ok_or("ERR weight value is not a float")?;
                    }
                }
                b"AGGREGATE" if combines_scores => {
                    aggregate = match args.keyword().as_deref() {
                        Some(b"SUM") => sum,
                        Some(b"MIN") => |total, score| if score < total { score } else { total },
                        Some(b"MAX") => |total, score| if score > total { score } else { total },
                        _ => return Err(Error::SYNTAX),
                    }
                }
                b"WITHSCORES" if purpose == Purpose::Reply => with_scores = true,
                b"LIMIT" if purpose == Purpose::Count => limit = intersection_limit(&mut args)?,
                _ => return Err(Error::SYNTAX),
            }
        }
        if operation != Operation::Difference {
            // An intersection iterates over the smallest input. The order also decides how sums
            // are rounded, so a union has it too, as in Redis.
            inputs.sort_by_key(Input::len);
        }
        Ok(Combination { operation, inputs, aggregate, with_scores, limit })
    }

    /// Iterates over the result, in any order.
    fn members(&self) -> Box<dyn Iterator<Item = Scored> + '_> {
        let (mut first, others) = (self.inputs[0].members(), &self.inputs[1..]);
        let looks_up_all = self.operation != Operation::Union && self.limit == usize::MAX;
        let has_large_set = others.iter().any(|other| matches!(other.source, Source::Plain(Set::Large(_))));
        if looks_up_all && has_large_set && matches!(self.inputs[0].source, Source::Sorted(_)) {
            first = Box::new(in_runs(first));
        }
        let mut scores: Vec<Scores<'_>> = others.iter().map(|other| other.scores(&self.inputs[0])).collect();
        match self.operation {
            Operation::Difference => {
                Box::new(first.filter(move |(member, _)| scores.iter_mut().all(|score| score(member).is_none())))
            }
            Operation::Intersection => Box::new(first.filter_map(move |(member, score)| {
                let add = |total, score: &mut Scores<'_>| Some((self.aggregate)(total, score(&member)?));
                let total = scores.iter_mut().try_fold(score, add)?;
                Some((member, total))
            })),
            Operation::Union => {
                let mut totals = BTreeMap::new();
                for (member, score) in first.chain(others.iter().flat_map(Input::members)) {
                    totals
                        .entry(ByWords(member))
                        .and_modify(|total| *total = (self.aggregate)(*total, score))
                        .or_insert(score);
                }
                Box::new(totals.into_iter().map(|(member, total)| (member.0, total)))
            }
        }
    }
}

fn list(view: View<'_>, name: &str, args: Args, operation: Operation) -> Result<Output> {
    let combination = Combination::parse(view, name, args, operation, Purpose::Reply)?;
    let mut members: Vec<Scored> = combination.members().collect();
    sort(&mut members);
    Ok(reply(view, members.len(), &mut members.into_iter(), combination.with_scores))
}

fn combine_into(
    store: &mut Store<'_>,
    name: &str,
    destination: &[u8],
    args: Args,
    operation: Operation,
) -> Result<u64> {
    let members = Combination::parse(store.view(), name, args, operation, Purpose::Store)?.members().collect();
    store_result(store, destination, members, name)
}

/// ZUNION numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES] -- the
/// members that are in any of the sets.
#[command(read)]
fn zunion(store: &View, arguments: Rest<2>) -> Result<Output> {
    list(*store, "zunion", arguments.0, Operation::Union)
}

/// ZINTER numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES] -- the
/// members that are in all sets.
#[command(read)]
fn zinter(store: &View, arguments: Rest<2>) -> Result<Output> {
    list(*store, "zinter", arguments.0, Operation::Intersection)
}

/// ZDIFF numkeys key [key ...] [WITHSCORES] -- the members of the first set that are in no other.
#[command(read)]
fn zdiff(store: &View, arguments: Rest<2>) -> Result<Output> {
    list(*store, "zdiff", arguments.0, Operation::Difference)
}

/// ZINTERCARD numkeys key [key ...] [LIMIT limit] -- the number of members that are in all sets.
#[command(read)]
fn zintercard(store: &View, arguments: Rest<2>) -> Result<u64> {
    let combination = Combination::parse(*store, "zintercard", arguments.0, Operation::Intersection, Purpose::Count)?;
    Ok(combination.members().take(combination.limit).count() as u64)
}

/// ZUNIONSTORE destination numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] --
/// stores the result of ZUNION, and returns its size.
#[command(write)]
fn zunionstore(store: &mut Store, destination: Key, arguments: Rest<2>) -> Result<u64> {
    combine_into(store, "zunionstore", &destination, arguments.0, Operation::Union)
}

/// ZINTERSTORE destination numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] --
/// stores the result of ZINTER, and returns its size.
#[command(write)]
fn zinterstore(store: &mut Store, destination: Key, arguments: Rest<2>) -> Result<u64> {
    combine_into(store, "zinterstore", &destination, arguments.0, Operation::Intersection)
}

/// ZDIFFSTORE destination numkeys key [key ...] -- stores the result of ZDIFF, and returns its
/// size.
#[command(write)]
fn zdiffstore(store: &mut Store, destination: Key, arguments: Rest<2>) -> Result<u64> {
    combine_into(store, "zdiffstore", &destination, arguments.0, Operation::Difference)
}
