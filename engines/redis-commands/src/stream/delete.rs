//! The commands that remove entries by their ids, and what that means for consumer groups.

use outboard_sdk::{Args, Command, Error, Key, OneOrMore, Result, Store, Value, command, commands};

use super::Stream;
use super::group::Group;
use super::id::Id;
use super::pending::{Changes, PendingFinder};
use crate::keyspace::{Database, Open, Parts, PartsMut};
use crate::numbers::integer;
use crate::rest::Rest;
use crate::tree::DequeFinder;

pub(super) const COMMANDS: &[Command] = commands![xdel, xdelex, xackdel];

/// The replies for an id.
const NOT_FOUND: i64 = -1;
const DELETED: i64 = 1;
const STILL_NEEDED: i64 = 2;

/// What a command does with an entry that a group still refers to.
#[derive(Copy, Clone, Eq, PartialEq, Default)]
pub(super) enum References {
    /// KEEPREF: it removes the entry, whose id stays pending.
    #[default]
    Keep,
    /// DELREF: it removes the entry, and acknowledges it in all groups.
    Delete,
    /// ACKED: it leaves the entry until all groups have read and acknowledged it.
    Respect,
}

impl References {
    pub(super) fn named(word: &[u8]) -> Option<References> {
        let all = [("KEEPREF", References::Keep), ("DELREF", References::Delete), ("ACKED", References::Respect)];
        all.into_iter().find(|(name, _)| word.eq_ignore_ascii_case(name.as_bytes())).map(|(_, named)| named)
    }
}

/// Tells which entries the groups of a stream still need.
pub(super) struct Needs<'a> {
    /// All groups have read up to this id.
    pub(super) read_until: Id,
    pending: Vec<PendingFinder<'a>>,
}

impl<'a> Needs<'a> {
    pub(super) fn of(groups: &'a [Group], parts: Parts<'a>) -> Needs<'a> {
        let busy = groups.iter().filter(|group| !group.pending.is_empty());
        let read_until = groups.iter().map(|group| group.last_id).min().unwrap_or(Id::MAX);
        Needs { read_until, pending: busy.map(|group| group.pending_finder(parts)).collect() }
    }

    pub(super) fn includes(&mut self, id: Id) -> bool {
        id > self.read_until || self.pending.iter_mut().any(|pending| pending.get(id).is_some())
    }
}

impl Group {
    /// Acknowledges ids. Returns for each one whether it was pending.
    pub(super) fn acknowledge(self, parts: &mut PartsMut<'_, '_>, ids: &[Id]) -> Vec<bool> {
        let (mut changes, mut stored) = (Changes::default(), self.pending_finder(parts.read()));
        let remove = |id: &Id| changes.get(&mut stored, *id).map(|old| changes.set(*id, Some(old), None)).is_some();
        let were_pending = ids.iter().map(remove).collect();
        if !changes.is_empty() {
            self.save(parts, None, changes);
        }
        were_pending
    }
}

impl Stream {
    /// Removes the entries with these ranks, which must ascend.
    pub(super) fn remove_ranks(&mut self, parts: &mut PartsMut<'_, '_>, ranks: &[u64]) {
        self.entries.remove_ranks(parts, ranks);
        let leading = ranks.iter().zip(0..).take_while(|(rank, place)| *rank == place).count();
        if leading > 0 {
            self.on_first_removed(parts.read(), leading as u64);
        }
    }

    /// Removes entries. Returns the reply for each id, and whether anything has changed.
    fn delete(&mut self, parts: &mut PartsMut<'_, '_>, ids: &[Id], references: References) -> (Vec<i64>, bool) {
        let mut groups = if references == References::Keep { Vec::new() } else { self.groups(parts.read()) };
        let mut has_acknowledged = false;
        if references == References::Delete {
            groups.drain(..).for_each(|group| has_acknowledged |= group.acknowledge(parts, ids).contains(&true));
        }
        let (mut needs, mut finder) = (Needs::of(&groups, parts.read()), DequeFinder::new(&self.entries, parts.read()));
        let (mut replies, mut found) = (vec![NOT_FOUND; ids.len()], Vec::new());
        for (at, id) in ids.iter().enumerate() {
            if needs.includes(*id) {
                replies[at] = STILL_NEEDED;
            } else if let Some(rank) = finder.rank(&id.key()) {
                found.push((rank, at));
                self.max_deleted_id = self.max_deleted_id.max(*id);
            }
        }
        found.sort_unstable();
        found.dedup_by_key(|(rank, _)| *rank);
        found.iter().for_each(|(_, at)| replies[*at] = DELETED);
        self.remove_ranks(parts, &found.iter().map(|(rank, _)| *rank).collect::<Vec<_>>());
        (replies, has_acknowledged || !found.is_empty())
    }
}

/// Removes entries of a stream that exists, saves it, and returns the reply for each id.
fn delete(
    database: &mut Database<'_, '_>,
    open: &mut Open<'_, Stream>,
    ids: &[Id],
    references: References,
) -> Vec<i64> {
    let (stream, mut parts) = open.edit(database);
    let (replies, has_changed) = stream.delete(&mut parts, ids, references);
    if replies.contains(&DELETED) {
        database.save(open, "xdel");
    } else if has_changed {
        database.save_silently(open);
    }
    replies
}

/// Parses `[KEEPREF|DELREF|ACKED] IDS count id [id ...]`, except for the ids themselves.
fn parse(mut args: Args) -> Result<(References, Vec<Vec<u8>>)> {
    let (mut references, mut ids) = (None, None);
    while let Some(word) = args.keyword() {
        if word == b"IDS" && !args.is_empty() {
            let count = integer(&args.take()?).ok().filter(|count| *count > 0);
            let words = (0..count.ok_or("ERR Number of IDs must be a positive integer")?).map(|_| args.take());
            let words = words.collect::<Result<Vec<_>>>();
            ids = Some(words.or(Err("ERR The `numids` parameter must match the number of arguments"))?);
        } else {
            references = Some(References::named(&word).filter(|_| references.is_none()).ok_or(Error::SYNTAX)?);
        }
    }
    Ok((references.unwrap_or_default(), ids.ok_or("ERR IDS option is required")?))
}

/// XDEL key id [id ...] -- removes entries, and returns how many of them existed.
#[command(write, takes)]
fn xdel(store: &mut Store, key: Key, ids: OneOrMore<Value>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    if !open.exists() {
        return Ok(0);
    }
    let replies = delete(&mut database, &mut open, &Id::parse_all(&ids)?, References::Keep);
    Ok(replies.into_iter().filter(|reply| *reply == DELETED).count() as u64)
}

/// XDELEX key [KEEPREF|DELREF|ACKED] IDS count id [id ...] -- removes entries. DELREF also
/// acknowledges them in all groups, and ACKED leaves those that a group still needs. Returns 1 for
/// each removed entry, 2 for each that stays, and -1 for each missing one.
#[command(write, takes)]
fn xdelex(store: &mut Store, key: Key, rest: Rest<3>) -> Result<Vec<i64>> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    let (references, ids) = parse(rest.0)?;
    if !open.exists() {
        return Ok(vec![NOT_FOUND; ids.len()]);
    }
    Ok(delete(&mut database, &mut open, &Id::parse_all(&ids)?, references))
}

/// XACKDEL key group [KEEPREF|DELREF|ACKED] IDS count id [id ...] -- acknowledges entries, and
/// removes them like XDELEX. The reply is -1 for each entry that was not pending.
#[command(write, takes)]
fn xackdel(store: &mut Store, key: Key, group: Value, rest: Rest<3>) -> Result<Vec<i64>> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    let (references, ids) = parse(rest.0)?;
    let mut replies = vec![NOT_FOUND; ids.len()];
    let (stream, mut parts) = open.edit(&mut database);
    let Some(group) = stream.group(parts.read(), &group) else { return Ok(replies) };
    let ids = Id::parse_all(&ids)?;
    let were_pending = group.acknowledge(&mut parts, &ids);
    let (places, ids): (Vec<usize>, Vec<Id>) = ids.into_iter().enumerate().filter(|(at, _)| were_pending[*at]).unzip();
    if ids.is_empty() {
        return Ok(replies);
    }
    let (outcomes, _) = stream.delete(&mut parts, &ids, references);
    if outcomes.contains(&DELETED) {
        database.notify("xdel", &key);
    }
    database.save_silently(&mut open);
    // A pending entry that the stream has lost before counts as deleted.
    places.into_iter().zip(outcomes).for_each(|(at, outcome)| replies[at] = outcome.max(DELETED));
    Ok(replies)
}
