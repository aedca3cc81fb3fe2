//! Removes the members with the lowest or highest scores, or waits for them.

use outboard_sdk::{
    Args, ArgumentSpec, Command, Error, FromArgs, Key, KeyPositions, Result, Store, Value, Wait, command, commands,
};

use super::{Scored, SortedSet, save};
use crate::elements::{Rest, at_least, pop_count};
use crate::keyspace::Database;
use crate::numbers::timeout_ms;
use crate::output::Output;

pub(super) const COMMANDS: &[Command] = commands![zpopmin, bzpopmin, zpopmax, bzpopmax, zmpop, bzmpop];

#[derive(Copy, Clone, Eq, PartialEq)]
enum End {
    Min,
    Max,
}

/// Pops up to `count` members of the first set that exists. Returns its key and the members.
fn pop<'k>(store: &mut Store<'_>, keys: &'k [Key], end: End, count: u64) -> Result<Option<(&'k Key, Vec<Scored>)>> {
    let has_waited = store.context().has_waited;
    let mut database = Database::open(store);
    for key in keys {
        let mut open = match database.collection::<SortedSet>(key) {
            Ok(open) if open.exists() => open,
            Err(error) if !has_waited => return Err(error),
            // A client keeps waiting if one of its keys gets another type.
            Ok(_) | Err(_) => continue,
        };
        let (set, mut parts) = open.edit(&mut database);
        let (len, count) = (set.len(), count.min(set.len()));
        let mut members = set.take(&mut parts, if end == End::Min { 0..count } else { len - count..len });
        if end == End::Max {
            members.reverse();
        }
        if count > 0 {
            save(&mut database, &mut open, if end == End::Min { "zpopmin" } else { "zpopmax" });
        }
        return Ok(Some((key, members)));
    }
    Ok(None)
}

/// Lets the client wait for a sorted set, and returns the reply for the timeout.
fn wait(store: &Store<'_>, keys: &[Key], timeout_ms: u64) -> Result<Output> {
    crate::list::wait(outboard_sdk::ReadAccess::view(store), Wait::on(keys, timeout_ms).class("zset"))?;
    Ok(Output::new(store).nil_array().done())
}

fn pop_one_key(store: &mut Store<'_>, key: Key, args: Args, end: End) -> Result<Output> {
    let count = pop_count(args)?;
    let members = pop(store, &[key], end, count.unwrap_or(1))?.map(|(_, members)| members).unwrap_or_default();
    let mut out = Output::new(store);
    if count.is_some() {
        members.iter().fold(out.pairs(members.len()), |out, (member, score)| out.pair().bulk(member).double(*score));
    } else {
        members.iter().fold(out.array(2 * members.len()), |out, (member, score)| out.bulk(member).double(*score));
    }
    Ok(out)
}

/// ZPOPMIN key [count] -- removes and returns the members with the lowest scores.
#[command(write)]
fn zpopmin(store: &mut Store, key: Key, options: Rest<0>) -> Result<Output> {
    pop_one_key(store, key, options.0, End::Min)
}

/// ZPOPMAX key [count] -- removes and returns the members with the highest scores.
#[command(write)]
fn zpopmax(store: &mut Store, key: Key, options: Rest<0>) -> Result<Output> {
    pop_one_key(store, key, options.0, End::Max)
}

/// The arguments `key [key ...] timeout`.
struct KeysAndTimeout(Vec<Key>, Vec<u8>);

impl FromArgs for KeysAndTimeout {
    const SPEC: ArgumentSpec = ArgumentSpec { min: 2, max: None, keys: KeyPositions { first: 1, last: -2, step: 1 } };

    fn from_args(args: &mut Args) -> Result<KeysAndTimeout> {
        Ok(KeysAndTimeout((1..args.len()).map(|_| args.option()).collect::<Result<_>>()?, args.take()?))
    }
}

fn pop_or_wait(store: &mut Store<'_>, KeysAndTimeout(keys, timeout): KeysAndTimeout, end: End) -> Result<Output> {
    let timeout_ms = timeout_ms(&timeout, store.now_ms())?;
    let Some((key, members)) = pop(store, &keys, end, 1)? else { return wait(store, &keys, timeout_ms) };
    let (member, score) = &members[0];
    Ok(Output::new(store).array(3).bulk(key).bulk(member).double(*score).done())
}

/// BZPOPMIN key [key ...] timeout -- pops the member with the lowest score from the first set that
/// exists, or waits for one. The timeout is in seconds; 0 is forever.
#[command(write, waits)]
fn bzpopmin(store: &mut Store, arguments: KeysAndTimeout) -> Result<Output> {
    pop_or_wait(store, arguments, End::Min)
}

/// BZPOPMAX key [key ...] timeout -- pops the member with the highest score from the first set that
/// exists, or waits for one. The timeout is in seconds; 0 is forever.
#[command(write, waits)]
fn bzpopmax(store: &mut Store, arguments: KeysAndTimeout) -> Result<Output> {
    pop_or_wait(store, arguments, End::Max)
}

/// The arguments `numkeys key [key ...] MIN|MAX [COUNT count]`.
struct MultiPop {
    keys: Vec<Key>,
    end: End,
    count: u64,
}

impl MultiPop {
    fn parse(mut args: Args) -> Result<MultiPop> {
        let keys = at_least(1, &args.take()?, "ERR numkeys should be greater than 0")?;
        let keys = (0..keys).map(|_| args.option()).collect::<Result<_>>()?;
        let end = match args.keyword().as_deref() {
            Some(b"MIN") => End::Min,
            Some(b"MAX") => End::Max,
            _ => return Err(Error::SYNTAX),
        };
        let count = match args.keyword().as_deref() {
            None => 1,
            Some(b"COUNT") => at_least(1, &args.option::<Vec<u8>>()?, "ERR count should be greater than 0")?,
            Some(_) => return Err(Error::SYNTAX),
        };
        args.finish()?;
        Ok(MultiPop { keys, end, count })
    }

    /// Returns the reply, unless no set exists.
    fn run(&self, store: &mut Store<'_>) -> Result<Option<Output>> {
        let Some((key, members)) = pop(store, &self.keys, self.end, self.count)? else { return Ok(None) };
        let mut out = Output::new(store);
        out.array(2).bulk(key).array(members.len());
        members.iter().fold(&mut out, |out, (member, score)| out.array(2).bulk(member).double(*score));
        Ok(Some(out))
    }
}

/// ZMPOP numkeys key [key ...] MIN|MAX [COUNT count] -- pops the members with the lowest or highest
/// scores from the first set that exists.
#[command(write)]
fn zmpop(store: &mut Store, arguments: Rest<3>) -> Result<Output> {
    Ok(MultiPop::parse(arguments.0)?.run(store)?.unwrap_or_else(|| Output::new(store).nil_array().done()))
}

/// BZMPOP timeout numkeys key [key ...] MIN|MAX [COUNT count] -- pops like ZMPOP, or waits for a
/// member. The timeout is in seconds; 0 is forever.
#[command(write, waits)]
fn bzmpop(store: &mut Store, timeout: Value, arguments: Rest<3>) -> Result<Output> {
    let pop = MultiPop::parse(arguments.0)?;
    let timeout_ms = timeout_ms(&timeout, store.now_ms())?;
    pop.run(store)?.map_or_else(|| wait(store, &pop.keys, timeout_ms), Ok)
}
