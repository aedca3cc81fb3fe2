//! Intersections, unions and differences of sets.

use outboard_sdk::{Command, Error, Key, OneOrMore, ReadAccess, Result, Store, View, command, commands};

use super::encoding::{Probe, Set, as_if_added, distinct};
use super::reply;
use crate::elements::{Rest, at_least, intersection_limit, read, save_result};
use crate::keyspace::{Database, Open, Parts};
use crate::output::Output;

pub(super) const COMMANDS: &[Command] =
    commands![sinter, sunion, sdiff, sintercard, sinterstore, sunionstore, sdiffstore];

type Input<'a> = (Set, Parts<'a>);
type Operation = fn(View<'_>, &[Key]) -> Result<Vec<Vec<u8>>>;

fn inputs<'a>(view: View<'a>, keys: &[Key]) -> Result<Vec<Input<'a>>> {
    keys.iter().map(|key| read(view, key)).collect()
}

/// Iterates over the members of one input that are in all other inputs, or in none of them.
fn filtered<'a>(inputs: &'a [Input<'a>], chosen: usize, in_others: bool) -> impl Iterator<Item = Vec<u8>> {
    let (set, parts) = &inputs[chosen];
    let others = inputs[..chosen].iter().chain(&inputs[chosen + 1..]);
    let mut probes: Vec<Probe<'_>> = others.map(|(other, parts)| Probe::new(set, other, *parts)).collect();
    set.members(*parts).filter(move |member| probes.iter_mut().all(|probe| probe.contains(member) == in_others))
}

fn common<'a>(inputs: &'a [Input<'a>]) -> impl Iterator<Item = Vec<u8>> {
    filtered(inputs, (0..inputs.len()).min_by_key(|input| inputs[*input].0.len()).unwrap_or(0), true)
}

fn intersection(view: View<'_>, keys: &[Key]) -> Result<Vec<Vec<u8>>> {
    Ok(common(&inputs(view, keys)?).collect())
}

fn difference(view: View<'_>, keys: &[Key]) -> Result<Vec<Vec<u8>>> {
    Ok(as_if_added(filtered(&inputs(view, keys)?, 0, false).collect()))
}

fn union(view: View<'_>, keys: &[Key]) -> Result<Vec<Vec<u8>>> {
    Ok(as_if_added(distinct(&mut inputs(view, keys)?.iter().flat_map(|(set, parts)| set.members(*parts)))))
}

fn store_result(
    store: &mut Store<'_>,
    destination: &[u8],
    keys: &[Key],
    operation: Operation,
    event: &str,
) -> Result<u64> {
    let members = operation(store.view(), keys)?;
    let mut database = Database::open(store);
    let mut open = Open::replacing(database.find(destination)?);
    let (set, mut parts) = open.edit(&mut database);
    *set = Set::build(&mut parts, members);
    save_result(&mut database, &mut open, event);
    Ok(open.value.len())
}

/// SINTER key [key ...] -- the members that are in all sets.
#[command(read)]
fn sinter(store: &View, keys: OneOrMore<Key>) -> Result<Output> {
    Ok(reply(*store, &intersection(*store, &keys)?))
}

/// SUNION key [key ...] -- the members that are in any of the sets.
#[command(read)]
fn sunion(store: &View, keys: OneOrMore<Key>) -> Result<Output> {
    Ok(reply(*store, &union(*store, &keys)?))
}

/// SDIFF key [key ...] -- the members of the first set that are in no other.
#[command(read)]
fn sdiff(store: &View, keys: OneOrMore<Key>) -> Result<Output> {
    Ok(reply(*store, &difference(*store, &keys)?))
}

/// SINTERCARD numkeys key [key ...] [LIMIT limit] -- the number of members that are in all sets.
#[command(read)]
fn sintercard(store: &View, arguments: Rest<2>) -> Result<u64> {
    let Rest(mut args) = arguments;
    let count = at_least(1, &args.take()?, "ERR numkeys should be greater than 0")?;
    if count > args.len() as u64 {
        return Err(Error::constant("ERR Number of keys can't be greater than number of args"));
    }
    let keys = (0..count).map(|_| args.option()).collect::<Result<Vec<Key>>>()?;
    let mut limit = usize::MAX;
    while let Some(word) = args.keyword() {
        if word != b"LIMIT" {
            return Err(Error::SYNTAX);
        }
        limit = intersection_limit(&mut args)?;
    }
    Ok(common(&inputs(*store, &keys)?).take(limit).count() as u64)
}

/// SINTERSTORE destination key [key ...] -- stores the result of SINTER, and returns its size.
#[command(write)]
fn sinterstore(store: &mut Store, destination: Key, keys: OneOrMore<Key>) -> Result<u64> {
    store_result(store, &destination, &keys, intersection, "sinterstore")
}

/// SUNIONSTORE destination key [key ...] -- stores the result of SUNION, and returns its size.
#[command(write)]
fn sunionstore(store: &mut Store, destination: Key, keys: OneOrMore<Key>) -> Result<u64> {
    store_result(store, &destination, &keys, union, "sunionstore")
}

/// SDIFFSTORE destination key [key ...] -- stores the result of SDIFF, and returns its size.
#[command(write)]
fn sdiffstore(store: &mut Store, destination: Key, keys: OneOrMore<Key>) -> Result<u64> {
    store_result(store, &destination, &keys, difference, "sdiffstore")
}
