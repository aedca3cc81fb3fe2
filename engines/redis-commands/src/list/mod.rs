//! Lists. The body of a list's record is a [`Deque`] whose elements have no keys.
//!
//! This file has the commands that find elements by their index or value; `ends.rs` has those of
//! queues.

mod ends;

use std::ops::Range;

use outboard_sdk::{
    Args, ArgumentSpec, Command, Error, FromArgs, Key, Result, Store, Value, View, command, commands, concat_commands,
};

use crate::keyspace::{self, Collection, Database, Kind, Open, Parts, PartsMut, Record, Slot};
use crate::numbers::integer;
use crate::output::Output;
use crate::transfer::{Added, edited};
use crate::tree::{CopyBudget, Deque, End};
pub(crate) use ends::wait;
use outboard_lua::codec::Reader;

pub(crate) const COMMANDS: &[Command] =
    concat_commands![ends::COMMANDS, commands![llen, lrange, lindex, lrem, ltrim, lpos, lset, linsert]];

#[derive(Default)]
pub(crate) struct List(Deque);

impl Collection for List {
    const KIND: Kind = Kind::List;

    fn decode(body: &mut Reader<'_>) -> List {
        List(Deque::decode(body))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }

    fn is_gone(&self) -> bool {
        self.len() == 0
    }
}

impl List {
    pub(crate) fn len(&self) -> u64 {
        self.0.len()
    }

    /// Estimates the stored bytes from this many elements.
    pub(crate) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        self.0.estimated_bytes(parts, samples)
    }

    /// Returns the elements with these ranks.
    pub(crate) fn elements(&self, parts: Parts<'_>, ranks: Range<u64>) -> Vec<Vec<u8>> {
        let mut elements = Vec::new();
        self.0.visit(parts, ranks, End::Front, &mut |_, element| {
            elements.push(element.to_vec());
            true
        });
        elements
    }

    /// Passes the elements from a rank on to a function, until it returns false.
    pub(crate) fn visit_from(&self, parts: Parts<'_>, rank: u64, visitor: &mut dyn FnMut(&[u8]) -> bool) {
        self.0.visit(parts, rank.min(self.len())..self.len(), End::Front, &mut |_, element| visitor(element));
    }

    /// Pushes one element after the other.
    fn push(&mut self, parts: &mut PartsMut<'_, '_>, end: End, elements: &[Vec<u8>]) {
        let mut pairs: Vec<(&[u8], &[u8])> = elements.iter().map(|element| (&b""[..], &element[..])).collect();
        if end == End::Front {
            pairs.reverse();
        }
        self.0.push(parts, end, &pairs);
    }

    /// The rank of an index, which counts from the end if it is negative.
    fn rank(&self, index: i64) -> Option<u64> {
        let rank = if index < 0 { self.len().checked_add_signed(index)? } else { index as u64 };
        (rank < self.len()).then_some(rank)
    }

    /// The ranks from one index to another, including both.
    fn ranks(&self, start: i64, stop: i64) -> Range<u64> {
        let len = self.len() as i64;
        let place = |index: i64| if index < 0 { len + index } else { index };
        let (start, end) = (place(start).clamp(0, len), place(stop).saturating_add(1).clamp(0, len));
        start as u64..end.max(start) as u64
    }

    /// Returns the ranks of the elements that equal `wanted`, in the order of the search.
    fn find(&self, parts: Parts<'_>, wanted: &[u8], search: Search) -> Vec<u64> {
        let Search { from, mut skipped, matches_max, compared_max } = search;
        let mut found = Vec::new();
        self.0.occurrences(parts, self.0.ranks_at(from, compared_max), from, wanted, &mut |rank| {
            match skipped {
                0 => found.push(rank),
                _ => skipped -= 1,
            }
            (found.len() as u64) < matches_max
        });
        found
    }
}

/// How to search for an element.
#[derive(Copy, Clone)]
struct Search {
    from: End,
    /// The number of matches to ignore.
    skipped: u64,
    matches_max: u64,
    compared_max: u64,
}

impl Search {
    const FIRST: Search = Search { from: End::Front, skipped: 0, matches_max: 1, compared_max: u64::MAX };
}

/// Replaces the value of a key with a list, or removes the key if there are no elements. Reports no
/// event.
pub(crate) fn replace(database: &mut Database<'_, '_>, slot: Slot<'_>, elements: &[Vec<u8>]) {
    let mut open = Open::<List>::replacing(slot);
    let (list, mut parts) = open.edit(database);
    list.push(&mut parts, End::Back, elements);
    database.save_silently(&mut open);
}

/// Adds a piece of an export.
pub(crate) fn import(database: &mut Database<'_, '_>, old: Option<&Record>, mut words: Args) -> Added {
    let mut elements = Vec::with_capacity(words.len());
    while !words.is_empty() {
        let element = words.take()?;
        check_element(&element)?;
        elements.push(element);
    }

    edited(database, old, |list: &mut List, parts| {
        if !elements.is_empty() {
            list.push(parts, End::Back, &elements);
        }
        Ok(())
    })
}

/// Fails if an element is too long to be added to a list.
pub(crate) fn check_element(element: &[u8]) -> Result<()> {
    const TOO_LONG: Error = Error::constant("ERR element is too long: an element of a list has at most 256 MiB");
    if element.len() > crate::keyspace::VALUE_BYTES_MAX { Err(TOO_LONG) } else { Ok(()) }
}

/// Saves a list, and tells the clients that wait for it how many elements it has.
fn save(database: &mut Database<'_, '_>, open: &mut Open<'_, List>, event: &str) {
    database.save(open, event);
    database.store.wake(open.slot.key, open.value.len());
}

/// Parses a number that must be at least `min`.
fn at_least(min: u64, text: &[u8], error: &'static str) -> Result<u64> {
    let number = integer(text).ok().and_then(|number| u64::try_from(number).ok());
    number.filter(|number| *number >= min).ok_or(Error::constant(error))
}

fn zero_is_unlimited(limit: u64) -> u64 {
    if limit == 0 { u64::MAX } else { limit }
}

/// LLEN key -- the number of elements of a list.
#[command(read)]
fn llen(store: &View, key: Key) -> Result<u64> {
    Ok(keyspace::read::<List>(*store, &key)?.map_or(0, |(list, _)| list.len()))
}

/// LRANGE key start stop -- the elements from index start to stop. The last one has the index -1.
#[command(read)]
fn lrange(store: &View, key: Key, start: i64, stop: i64) -> Result<Output> {
    let mut out = Output::new(store);
    let Some((list, parts)) = keyspace::read::<List>(*store, &key)? else { return Ok(out.array(0).done()) };
    let ranks = list.ranks(start, stop);
    out.array((ranks.end - ranks.start) as usize);
    list.0.visit(parts, ranks, End::Front, &mut |_, element| {
        out.bulk(element);
        true
    });
    Ok(out)
}

/// LINDEX key index -- the element at an index, or nil.
#[command(read)]
fn lindex(store: &View, key: Key, index: Value) -> Result<Option<Vec<u8>>> {
    let Some((list, parts)) = keyspace::read::<List>(*store, &key)? else { return Ok(None) };
    Ok(list.rank(integer(&index)?).and_then(|rank| list.0.at(parts, rank)).map(|(_, element)| element))
}

/// LSET key index element -- replaces the element at an index.
#[command(write)]
fn lset(store: &mut Store, key: Key, index: Value, element: Value) -> Result<()> {
    check_element(&element)?;
    let mut database = Database::open(store);
    let mut open = database.collection::<List>(&key)?;
    if !open.exists() {
        return Err(Error::constant("ERR no such key"));
    }
    let rank = open.value.rank(integer(&index)?).ok_or(Error::constant("ERR index out of range"))?;
    let (list, mut parts) = open.edit(&mut database);
    list.0.set_at(&mut parts, rank, &element);
    database.save(&mut open, "lset");
    Ok(())
}

/// The side of LINSERT.
struct Side(End);

impl FromArgs for Side {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE;

    fn from_args(args: &mut Args) -> Result<Side> {
        match args.keyword().as_deref() {
            Some(b"BEFORE") => Ok(Side(End::Front)),
            Some(b"AFTER") => Ok(Side(End::Back)),
            _ => Err(Error::SYNTAX),
        }
    }
}

/// LINSERT key BEFORE|AFTER pivot element -- inserts an element beside the first one that equals
/// pivot. Returns the new length, or -1 if there is no such element.
#[command(write)]
fn linsert(store: &mut Store, key: Key, side: Side, pivot: Value, element: Value) -> Result<i64> {
    check_element(&element)?;
    let mut database = Database::open(store);
    let mut open = database.collection::<List>(&key)?;
    if !open.exists() {
        return Ok(0);
    }
    let (list, mut parts) = open.edit(&mut database);
    let Some(rank) = list.find(parts.read(), &pivot, Search::FIRST).pop() else { return Ok(-1) };
    list.0.insert_beside(&mut parts, rank, side.0, &element);
    save(&mut database, &mut open, "linsert");
    Ok(open.value.len() as i64)
}

/// LREM key count element -- removes the first count occurrences of an element: the last ones if
/// count is negative, and all if it is 0. Returns their number.
#[command(write, takes)]
fn lrem(store: &mut Store, key: Key, count: i64, element: Value) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<List>(&key)?;
    let from = if count < 0 { End::Back } else { End::Front };
    let search = Search { from, matches_max: zero_is_unlimited(count.unsigned_abs()), ..Search::FIRST };
    let (list, mut parts) = open.edit(&mut database);
    let mut ranks = list.find(parts.read(), &element, search);
    if from == End::Back {
        ranks.reverse();
    }
    if !ranks.is_empty() {
        list.0.remove_ranks(&mut parts, &ranks);
        save(&mut database, &mut open, "lrem");
    }
    Ok(ranks.len() as u64)
}

/// LTRIM key start stop -- keeps only the elements from index start to stop.
#[command(write, frees)]
fn ltrim(store: &mut Store, key: Key, start: i64, stop: i64) -> Result<()> {
    let mut database = Database::open(store);
    let mut open = database.collection::<List>(&key)?;
    if !open.exists() {
        return Ok(());
    }
    let (len, ranks) = (open.value.len(), open.value.ranks(start, stop));
    let kept = ranks.end - ranks.start;
    let (list, mut parts) = open.edit(&mut database);
    if CopyBudget::new(kept, len - kept).is_some_and(|mut budget| list.0.fits(parts.read(), ranks.clone(), &mut budget))
    {
        let old = parts.abandon();
        list.0.keep_copy(&mut parts, old, ranks);
    } else {
        list.0.pop(&mut parts, End::Back, len - ranks.end, None);
        list.0.pop(&mut parts, End::Front, ranks.start, None);
    }
    save(&mut database, &mut open, "ltrim");
    Ok(())
}

/// The options of LPOS.
struct Positions {
    search: Search,
    has_count: bool,
}

impl FromArgs for Positions {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;

    fn from_args(args: &mut Args) -> Result<Positions> {
        let (mut search, mut has_count) = (Search::FIRST, false);
        while let Some(word) = args.keyword() {
            let value: Vec<u8> = args.option()?;
            match &word[..] {
                b"RANK" => {
                    let rank = integer(&value)?;
                    search.from = if rank < 0 { End::Back } else { End::Front };
                    let distance = rank.checked_abs().ok_or(Error::constant(
                        "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
                    ))?;
                    search.skipped = (distance as u64).checked_sub(1).ok_or(Error::constant(
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use \
                         negative to start from the end of the list",
                    ))?;
                }
                b"COUNT" => {
                    search.matches_max = zero_is_unlimited(at_least(0, &value, "ERR COUNT can't be negative")?);
                    has_count = true;
                }
                b"MAXLEN" => {
                    search.compared_max = zero_is_unlimited(at_least(0, &value, "ERR MAXLEN can't be negative")?);
                }
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(Positions { search, has_count })
    }
}

/// LPOS key element [RANK rank] [COUNT count] [MAXLEN length] -- the index of the first occurrence
/// of an element, or nil; with COUNT, those of several. RANK begins at another occurrence, and from
/// the end if it is negative. MAXLEN limits how many elements are compared.
#[command(read)]
fn lpos(store: &View, key: Key, element: Value, options: Positions) -> Result<Output> {
    let list = keyspace::read::<List>(*store, &key)?;
    let ranks = list.map_or(Vec::new(), |(list, parts)| list.find(parts, &element, options.search));
    let mut out = Output::new(store);
    Ok(if options.has_count { out.value(ranks) } else { out.value(ranks.first()) }.done())
}
