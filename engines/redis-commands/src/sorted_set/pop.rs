//! Removes the members with the lowest or highest scores, or waits for them.

use outboard_sdk::{
    Args, ArgumentSpec, Command, Error, FromArgs, Key, KeyPositions, ReadAccess, Result, Store, Value, Wait, command,
    commands,
};

use super::{SortedSet, save};
use crate::elements::{Rest, at_least, pop_count};
use crate::keyspace::Database;
use crate::numbers::timeout_ms;
use crate::output::Output;
use crate::undelivered::{Popped, Source};

pub(super) const COMMANDS: &[Command] = commands![zpopmin, bzpopmin, zpopmax, bzpopmax, zmpop, bzmpop];

#[derive(Copy, Clone, Eq, PartialEq)]
enum End {
    Min,
    Max,
}

/// The forms of a reply with popped members.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Form {
    /// Members and scores in turn.
    Flat,
    /// [`Output::pairs`].
    Pairs,
    /// The key, one member and its score.
    KeyAndMember,
    /// The key, and an array with an array for each member.
    KeyAndPairs,
}

impl Form {
    fn begin(self, out: &mut Output, key: &[u8], count: usize) {
        match self {
            Form::Flat => out.array(2 * count),
            Form::Pairs => out.pairs(count),
            Form::KeyAndMember => out.array(3).bulk(key),
            Form::KeyAndPairs => out.array(2).bulk(key).array(count),
        };
    }

    fn add(self, out: &mut Output, member: &[u8], score: f64) {
        match self {
            Form::Flat | Form::KeyAndMember => out,
            Form::Pairs => out.pair(),
            Form::KeyAndPairs => out.array(2),
        }
        .bulk(member)
        .double(score);
    }
}

/// A pop of up to this many members reads them while it removes them.
const ONE_PASS_MEMBERS_MAX: u64 = 128;

/// Pops up to `count` members of the first set that exists, and returns the reply.
fn pop(store: &mut Store<'_>, keys: &[Key], end: End, count: u64, form: Form) -> Result<Option<Output>> {
    let has_waited = store.context().has_waited;
    let mut database = Database::open(store);
    for key in keys {
        let mut open = match database.collection::<SortedSet>(key) {
            Ok(open) if open.exists() => open,
            Err(error) if !has_waited => return Err(error),
            // A client keeps waiting if one of its keys gets another type.
            Ok(_) | Err(_) => continue,
        };
        let mut out = Output::new(&database);
        let mut popped = Popped::from(database.view(), &open, Source::SortedSet);
        let (set, mut parts) = open.edit(&mut database);
        let (len, count) = (set.len(), count.min(set.len()));
        let ranks = if end == End::Min { 0..count } else { len - count..len };
        form.begin(&mut out, key, count as usize);
        let mut hand_out = |member: &[u8], score| {
            form.add(&mut out, member, score);
            popped.add(member, score);
        };
        if count > ONE_PASS_MEMBERS_MAX {
            let members = set.range(parts.read(), ranks.clone(), end == End::Max);
            members.for_each(|(member, score)| hand_out(&member, score));
            set.remove_range(&mut parts, ranks);
        } else if end == End::Min || count == 1 {
            set.take(&mut parts, ranks, &mut hand_out);
        } else {
            let mut members = Vec::new();
            set.take(&mut parts, ranks, &mut |member, score| members.push((member.to_vec(), score)));
            members.into_iter().rev().for_each(|(member, score)| hand_out(&member, score));
        }
        if count > 0 {
            save(&mut database, &mut open, if end == End::Min { "zpopmin" } else { "zpopmax" });
        }
        popped.end(database.store);
        return Ok(Some(out));
    }
    Ok(None)
}

/// Lets the client wait for a sorted set, and returns the reply for the timeout.
fn wait(store: &Store<'_>, keys: &[Key], timeout_ms: u64) -> Result<Output> {
    crate::list::wait(store.view(), Wait::on(keys, timeout_ms).class("zset"))?;
    Ok(Output::new(store).nil_array().done())
}

fn pop_one_key(store: &mut Store<'_>, key: Key, args: Args, end: End) -> Result<Output> {
    let count = pop_count(args)?;
    let form = if count.is_some() { Form::Pairs } else { Form::Flat };
    Ok(pop(store, &[key], end, count.unwrap_or(1), form)?.unwrap_or_else(|| Output::new(store).array(0).done()))
}

/// ZPOPMIN key [count] -- removes and returns the members with the lowest scores.
#[command(write, takes)]
fn zpopmin(store: &mut Store, key: Key, options: Rest<0>) -> Result<Output> {
    pop_one_key(store, key, options.0, End::Min)
}

/// ZPOPMAX key [count] -- removes and returns the members with the highest scores.
#[command(write, takes)]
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
    pop(store, &keys, end, 1, Form::KeyAndMember)?.map_or_else(|| wait(store, &keys, timeout_ms), Ok)
}

/// BZPOPMIN key [key ...] timeout -- pops the member with the lowest score from the first set that
/// exists, or waits for one. The timeout is in seconds; 0 is forever.
#[command(write, waits, takes)]
fn bzpopmin(store: &mut Store, arguments: KeysAndTimeout) -> Result<Output> {
    pop_or_wait(store, arguments, End::Min)
}

/// BZPOPMAX key [key ...] timeout -- pops the member with the highest score from the first set that
/// exists, or waits for one. The timeout is in seconds; 0 is forever.
#[command(write, waits, takes)]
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
        pop(store, &self.keys, self.end, self.count, Form::KeyAndPairs)
    }
}

/// ZMPOP numkeys key [key ...] MIN|MAX [COUNT count] -- pops the members with the lowest or highest
/// scores from the first set that exists.
#[command(write, takes)]
fn zmpop(store: &mut Store, arguments: Rest<3>) -> Result<Output> {
    Ok(MultiPop::parse(arguments.0)?.run(store)?.unwrap_or_else(|| Output::new(store).nil_array().done()))
}

/// BZMPOP timeout numkeys key [key ...] MIN|MAX [COUNT count] -- pops like ZMPOP, or waits for a
/// member. The timeout is in seconds; 0 is forever.
#[command(write, waits, takes)]
fn bzmpop(store: &mut Store, timeout: Value, arguments: Rest<3>) -> Result<Output> {
    let pop = MultiPop::parse(arguments.0)?;
    let timeout_ms = timeout_ms(&timeout, store.now_ms())?;
    pop.run(store)?.map_or_else(|| wait(store, &pop.keys, timeout_ms), Ok)
}
