//! Sets. `encoding.rs` describes how they are stored, and `algebra.rs` combines them.

mod algebra;
mod encoding;

use outboard_sdk::{
    Args, Command, Key, OneOrMore, ReadAccess, Result, Store, Value, View, command, commands, concat_commands,
};

use crate::elements::{Cursor, Rest, Sample, Scan, distinct_ranks, pop_count, read};
use crate::keyspace::{Database, Open, Record, check_value};
use crate::output::Output;
use crate::transfer::{Added, edited};
use crate::undelivered::{Popped, Source};
pub(crate) use encoding::{Probe, Set};

const OWN_COMMANDS: &[Command] =
    commands![sadd, srem, sismember, smembers, scard, spop, smismember, smove, srandmember, sscan];
pub(crate) const COMMANDS: &[Command] = concat_commands![OWN_COMMANDS, algebra::COMMANDS];

/// Returns all members of a set.
pub(crate) fn members_of(view: View<'_>, key: &[u8]) -> Result<Vec<Vec<u8>>> {
    let (set, parts) = read::<Set>(view, key)?;
    Ok(set.members(parts).collect())
}

fn reply(view: View<'_>, members: &[Vec<u8>]) -> Output {
    let mut out = Output::new(&view);
    members.iter().fold(out.set(members.len()), Output::bulk);
    out
}

/// Adds members and saves the set. Returns how many are new.
fn add(database: &mut Database<'_, '_>, open: &mut Open<'_, Set>, members: Vec<Value>) -> u64 {
    let (set, mut parts) = open.edit(database);
    let added = set.extend(&mut parts, members);
    if added > 0 {
        database.save(open, "sadd");
    }
    added
}

/// Adds a piece of an export.
pub(crate) fn import(database: &mut Database<'_, '_>, old: Option<&Record>, mut words: Args) -> Added {
    let mut members = Vec::with_capacity(words.len());
    while !words.is_empty() {
        let member = words.take()?;
        check_value(&member)?;
        members.push(Value(member));
    }

    edited(database, old, |set: &mut Set, parts| {
        if !members.is_empty() {
            set.extend(parts, members);
        }
        Ok(())
    })
}

/// Removes members and saves the set. Returns how many existed.
fn remove(database: &mut Database<'_, '_>, open: &mut Open<'_, Set>, members: &[Value]) -> u64 {
    let (set, mut parts) = open.edit(database);
    let removed = set.remove_all(&mut parts, members);
    if removed > 0 {
        database.save(open, "srem");
    }
    removed
}

/// SADD key member [member ...] -- adds the members, and returns how many are new.
#[command(write)]
fn sadd(store: &mut Store, key: Key, members: OneOrMore<Value>) -> Result<u64> {
    members.iter().try_for_each(|member| check_value(member))?;
    let mut database = Database::open(store);
    let mut open = database.collection(&key)?;
    Ok(add(&mut database, &mut open, members.0))
}

/// SREM key member [member ...] -- removes the members, and returns how many existed.
#[command(write, frees)]
fn srem(store: &mut Store, key: Key, members: OneOrMore<Value>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection(&key)?;
    Ok(remove(&mut database, &mut open, &members))
}

/// SMOVE source destination member -- moves the member to another set. Returns 1 if it was in the
/// source, or 0.
#[command(write, takes)]
fn smove(store: &mut Store, source: Key, destination: Key, member: Value) -> Result<u64> {
    let mut database = Database::open(store);
    let mut from = database.collection::<Set>(&source)?;
    if !from.exists() || source == destination {
        let (set, parts) = from.read(&database);
        return Ok(set.contains(&parts, &member).into());
    }
    let (mut to, members) = (database.collection(&destination)?, vec![member]);
    let moved = remove(&mut database, &mut from, &members);
    if moved > 0 {
        add(&mut database, &mut to, members);
    }
    Ok(moved)
}

/// SPOP key [count] -- removes and returns a random member, or up to `count` of them.
#[command(write, takes)]
fn spop(store: &mut Store, key: Key, options: Rest<0>) -> Result<Output> {
    let count = pop_count(options.0)?;
    let mut database = Database::open(store);
    let mut open = database.collection::<Set>(&key)?;
    let (wanted, len) = (count.unwrap_or(1), open.value.len());
    let mut popped = Popped::from(database.view(), &open, Source::Set);
    let mut members = Vec::new();
    if wanted >= len && len > 0 {
        let (set, parts) = open.read(&database);
        members.extend(set.members(parts));
        database.remove(&mut open.slot);
        database.notify("spop", &key);
        database.notify("del", &key);
    } else if wanted > 0 && len > 0 {
        let ranks = distinct_ranks(&mut database.store.random(), wanted, len);
        let (set, mut parts) = open.edit(&mut database);
        members = set.take(&mut parts, &ranks);
        members.reverse();
        database.save(&mut open, "spop");
    }
    members.iter().for_each(|member| popped.add(member, 0.0));
    popped.end(database.store);
    Ok(match count {
        Some(_) => reply(database.view(), &members),
        None => members
            .pop()
            .map_or_else(|| Output::new(&database).nil().done(), |member| Output::new(&database).bulk(member).done()),
    })
}

/// SISMEMBER key member -- 1 if the set has the member, or 0.
#[command(read)]
fn sismember(store: &View, key: Key, member: Value) -> Result<u64> {
    let (set, parts) = read::<Set>(*store, &key)?;
    Ok(set.contains(&parts, &member).into())
}

/// SMISMEMBER key member [member ...] -- for each member, 1 if the set has it, or 0.
#[command(read)]
fn smismember(store: &View, key: Key, members: OneOrMore<Value>) -> Result<Vec<u64>> {
    let (set, parts) = read::<Set>(*store, &key)?;
    Ok(members.iter().map(|member| set.contains(&parts, member).into()).collect())
}

/// SCARD key -- the number of members.
#[command(read)]
fn scard(store: &View, key: Key) -> Result<u64> {
    Ok(read::<Set>(*store, &key)?.0.len())
}

/// SMEMBERS key -- all members.
#[command(read)]
fn smembers(store: &View, key: Key) -> Result<Output> {
    let (set, parts) = read::<Set>(*store, &key)?;
    let mut out = Output::new(store);
    set.members(parts).fold(out.set(set.len() as usize), Output::bulk);
    Ok(out)
}

/// SRANDMEMBER key [count] -- a random member, or up to `count` different ones. With a negative
/// count, members may repeat.
#[command(read)]
fn srandmember(store: &View, key: Key, options: Rest<0>) -> Result<Output> {
    let sample = Sample::parse(options.0, None)?;
    let (set, parts) = read::<Set>(*store, &key)?;
    let mut out = sample.begin_reply(*store, set.len())?;
    set.members_at(parts, &sample.ranks(&mut store.random(), set.len())?).into_iter().fold(&mut out, Output::bulk);
    Ok(out)
}

/// SSCAN key cursor [MATCH pattern] [COUNT count] -- the next cursor, and some members. A scan
/// begins and ends with the cursor 0.
#[command(read)]
fn sscan(store: &View, key: Key, cursor: Cursor, options: Rest<0>) -> Result<Output> {
    let (set, parts) = read::<Set>(*store, &key)?;
    let mut scan = Scan::parse(options.0, set.len() > 0)?;
    if let Set::Large(tree) = &set {
        scan.step(encoding::iter_from(tree, parts, cursor.0), |member| (member, None));
    } else {
        set.members(parts).for_each(|member| scan.offer(member, None));
    }
    Ok(scan.reply(*store))
}
