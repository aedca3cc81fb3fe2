//! Reads, counts and removes ranges of a sorted set. Every range is first turned into ranks, so
//! counting and skipping members cost O(log n).

use std::ops::Range;

use outboard_sdk::{Args, Command, Error, Key, ReadAccess, Result, Store, Value, View, command, commands};

use super::{Cut, SortedSet, reply, save, store_with};
use crate::elements::{Rest, read};
use crate::keyspace::{Database, Parts};
use crate::numbers::{integer, parse_double};
use crate::output::Output;
use crate::undelivered::Popped;

pub(super) const COMMANDS: &[Command] = commands![
    zrange,
    zrangebyscore,
    zrevrange,
    zrevrangebyscore,
    zcount,
    zremrangebyscore,
    zremrangebyrank,
    zrangebylex,
    zrevrangebylex,
    zlexcount,
    zremrangebylex,
    zrangestore,
];

#[derive(Copy, Clone, Eq, PartialEq)]
enum By {
    Rank,
    Score,
    Lex,
}

/// One end of a range of members.
enum LexBound {
    Lowest,
    Highest,
    At(Cut<Vec<u8>>),
}

/// The two ends of a range.
enum Bounds {
    /// Both are included. Negative ones count from the end.
    Rank(i64, i64),
    Score(Cut<f64>, Cut<f64>),
    Lex(LexBound, LexBound),
}

impl Bounds {
    fn parse(by: By, min: &[u8], max: &[u8]) -> Result<Bounds> {
        Ok(match by {
            By::Rank => Bounds::Rank(integer(min)?, integer(max)?),
            By::Score => {
                Bounds::Score(score_bound(min, Cut::Before, Cut::After)?, score_bound(max, Cut::After, Cut::Before)?)
            }
            By::Lex => Bounds::Lex(lex_bound(min, Cut::Before, Cut::After)?, lex_bound(max, Cut::After, Cut::Before)?),
        })
    }

    fn ranks(&self, set: &SortedSet, parts: &Parts<'_>) -> Range<u64> {
        let len = set.len() as i64;
        let from_start = |index: i64| if index < 0 { index + len } else { index };
        let lex_rank = |bound: &LexBound| match bound {
            LexBound::Lowest => 0,
            LexBound::Highest => set.len(),
            LexBound::At(cut) => set.rank_of_member(parts, cut),
        };
        let (start, end) = match self {
            Bounds::Rank(first, last) => {
                (from_start(*first).clamp(0, len) as u64, from_start(*last).saturating_add(1).clamp(0, len) as u64)
            }
            Bounds::Score(min, max) => (set.rank_of_score(parts, *min), set.rank_of_score(parts, *max)),
            Bounds::Lex(min, max) => (lex_rank(min), lex_rank(max)),
        };
        start..end.max(start)
    }
}

/// Makes the cut for one end of a range.
type Side<T> = fn(T) -> Cut<T>;

/// Parses `score` or `(score`. Unlike a score that is stored, it may be empty, begin with spaces,
/// or be too large for a double.
fn score_bound(text: &[u8], inclusive: Side<f64>, exclusive: Side<f64>) -> Result<Cut<f64>> {
    let text = text.split(|byte| *byte == 0).next().unwrap_or_default();
    let (number, side) = text.strip_prefix(b"(").map_or((text, inclusive), |number| (number, exclusive));
    let trimmed = number.trim_ascii_start();
    let rounded = || std::str::from_utf8(trimmed).ok()?.parse::<f64>().ok().filter(|score| !score.is_nan());
    let score = if number.is_empty() { Some(0.0) } else { parse_double(trimmed).or_else(rounded) };
    score.map(side).ok_or(Error::constant("ERR min or max is not a float"))
}

fn lex_bound(text: &[u8], inclusive: Side<Vec<u8>>, exclusive: Side<Vec<u8>>) -> Result<LexBound> {
    match text {
        [b'-'] | [b'-', 0, ..] => Ok(LexBound::Lowest),
        [b'+'] | [b'+', 0, ..] => Ok(LexBound::Highest),
        [b'[', member @ ..] => Ok(LexBound::At(inclusive(member.to_vec()))),
        [b'(', member @ ..] => Ok(LexBound::At(exclusive(member.to_vec()))),
        _ => Err(Error::constant("ERR min or max not valid string range item")),
    }
}

/// The commands that read a range differ in the options that they accept.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Form {
    Range,
    Store,
    Ascending(By),
    Descending(By),
}

/// A range with its options.
struct Query {
    bounds: Bounds,
    reverse: bool,
    with_scores: bool,
    offset: i64,
    /// Negative for all members.
    count: i64,
}

impl Query {
    fn parse(mut args: Args, form: Form) -> Result<Query> {
        let (first, second) = (args.take()?, args.take()?);
        let (mut by, mut reverse) = match form {
            Form::Range | Form::Store => (None, None),
            Form::Ascending(by) => (Some(by), Some(false)),
            Form::Descending(by) => (Some(by), Some(true)),
        };
        let (mut with_scores, mut offset, mut count) = (false, 0, -1);
        while let Some(word) = args.keyword() {
            match &word[..] {
                b"WITHSCORES" if form != Form::Store => with_scores = true,
                b"LIMIT" if args.len() >= 2 => (offset, count) = args.option()?,
                b"REV" if reverse.is_none() => reverse = Some(true),
                b"BYSCORE" if by.is_none() => by = Some(By::Score),
                b"BYLEX" if by.is_none() => by = Some(By::Lex),
                _ => return Err(Error::SYNTAX),
            }
        }
        let (by, reverse) = (by.unwrap_or(By::Rank), reverse.unwrap_or(false));
        if by == By::Rank && count != -1 {
            return Err(Error::constant(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        }
        if by == By::Lex && with_scores {
            return Err(Error::constant("ERR syntax error, WITHSCORES not supported in combination with BYLEX"));
        }
        let (min, max) = if reverse && by != By::Rank { (second, first) } else { (first, second) };
        Ok(Query { bounds: Bounds::parse(by, &min, &max)?, reverse, with_scores, offset, count })
    }

    fn ranks(&self, set: &SortedSet, parts: &Parts<'_>) -> Range<u64> {
        let Range { start, end } = self.bounds.ranks(set, parts);
        if let Bounds::Rank(..) = self.bounds {
            return if self.reverse { set.len() - end..set.len() - start } else { start..end };
        }
        // A negative offset skips all members.
        let skipped = u64::try_from(self.offset).unwrap_or(u64::MAX).min(end - start);
        let count = u64::try_from(self.count).unwrap_or(u64::MAX).min(end - start - skipped);
        if self.reverse { end - skipped - count..end - skipped } else { start + skipped..start + skipped + count }
    }
}

fn list(view: View<'_>, key: &[u8], args: Args, form: Form) -> Result<Output> {
    let query = Query::parse(args, form)?;
    let (set, parts) = read::<SortedSet>(view, key)?;
    let ranks = query.ranks(&set, &parts);
    Ok(reply(view, (ranks.end - ranks.start) as usize, &mut set.range(parts, ranks, query.reverse), query.with_scores))
}

/// ZRANGE key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES] -- the members in
/// a range of ranks, scores or members.
#[command(read)]
fn zrange(store: &View, key: Key, arguments: Rest<2>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Range)
}

/// ZREVRANGE key start stop [WITHSCORES] -- the members in a range of ranks, counted from the
/// highest score.
#[command(read)]
fn zrevrange(store: &View, key: Key, arguments: Rest<2>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Descending(By::Rank))
}

/// ZRANGEBYSCORE key min max [WITHSCORES] [LIMIT offset count] -- the members in a range of scores.
/// `(` before a score excludes it.
#[command(read)]
fn zrangebyscore(store: &View, key: Key, arguments: Rest<2>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Ascending(By::Score))
}

/// ZREVRANGEBYSCORE key max min [WITHSCORES] [LIMIT offset count] -- the members in a range of
/// scores, the highest first.
#[command(read)]
fn zrevrangebyscore(store: &View, key: Key, arguments: Rest<2>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Descending(By::Score))
}

/// ZRANGEBYLEX key min max [LIMIT offset count] -- a range of members that have equal scores. Its
/// ends are `[member`, `(member`, `-` or `+`.
#[command(read)]
fn zrangebylex(store: &View, key: Key, arguments: Rest<2>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Ascending(By::Lex))
}

/// ZREVRANGEBYLEX key max min [LIMIT offset count] -- a range of members that have equal scores,
/// the last first.
#[command(read)]
fn zrevrangebylex(store: &View, key: Key, arguments: Rest<2>) -> Result<Output> {
    list(*store, &key, arguments.0, Form::Descending(By::Lex))
}

/// ZRANGESTORE destination source min max [BYSCORE|BYLEX] [REV] [LIMIT offset count] -- stores the
/// result of ZRANGE, and returns its size.
#[command(write)]
fn zrangestore(store: &mut Store, destination: Key, source: Key, arguments: Rest<2>) -> Result<u64> {
    let query = Query::parse(arguments.0, Form::Store)?;
    let (set, parts) = read::<SortedSet>(store.view(), &source)?;
    let (ranks, owner) = (query.ranks(&set, &parts), parts.owner());
    store_with(store, &destination, "zrangestore", |copy, parts| copy.append_copy(parts, &set, owner, ranks))
}

fn count(view: View<'_>, key: &[u8], bounds: &Bounds) -> Result<u64> {
    let (set, parts) = read::<SortedSet>(view, key)?;
    let ranks = bounds.ranks(&set, &parts);
    Ok(ranks.end - ranks.start)
}

/// ZCOUNT key min max -- the number of members in a range of scores.
#[command(read)]
fn zcount(store: &View, key: Key, min: Value, max: Value) -> Result<u64> {
    count(*store, &key, &Bounds::parse(By::Score, &min, &max)?)
}

/// ZLEXCOUNT key min max -- the size of a range of members that have equal scores.
#[command(read)]
fn zlexcount(store: &View, key: Key, min: Value, max: Value) -> Result<u64> {
    count(*store, &key, &Bounds::parse(By::Lex, &min, &max)?)
}

fn remove(store: &mut Store<'_>, key: &[u8], bounds: &Bounds, event: &str) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<SortedSet>(key)?;
    let (set, parts) = open.read(&database);
    let ranks = bounds.ranks(set, &parts);
    let removed = ranks.end - ranks.start;
    if removed > 0 {
        if let Some(mut popped) = Popped::by_script(database.view(), &open, removed) {
            set.range(parts, ranks.clone(), false).for_each(|(member, score)| popped.add(&member, score));
            popped.end(database.store);
        }
        let (set, mut parts) = open.edit(&mut database);
        set.remove_range(&mut parts, ranks);
        save(&mut database, &mut open, event);
    }
    Ok(removed)
}

/// ZREMRANGEBYRANK key start stop -- removes the members in a range of ranks, and returns how many.
#[command(write, takes)]
fn zremrangebyrank(store: &mut Store, key: Key, start: Value, stop: Value) -> Result<u64> {
    remove(store, &key, &Bounds::parse(By::Rank, &start, &stop)?, "zremrangebyrank")
}

/// ZREMRANGEBYSCORE key min max -- removes the members in a range of scores, and returns how many.
#[command(write, takes)]
fn zremrangebyscore(store: &mut Store, key: Key, min: Value, max: Value) -> Result<u64> {
    remove(store, &key, &Bounds::parse(By::Score, &min, &max)?, "zremrangebyscore")
}

/// ZREMRANGEBYLEX key min max -- removes a range of members that have equal scores, and returns how
/// many.
#[command(write, takes)]
fn zremrangebylex(store: &mut Store, key: Key, min: Value, max: Value) -> Result<u64> {
    remove(store, &key, &Bounds::parse(By::Lex, &min, &max)?, "zremrangebylex")
}
