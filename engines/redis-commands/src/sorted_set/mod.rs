//! Sorted sets. This file has the commands for single members, and scans.
//!
//! - `encoding` describes how a sorted set is stored.
//! - `ranges` reads, counts and removes ranges of ranks, scores or members.
//! - `trim` removes a range at a cost that depends on the smaller of what goes and what stays.
//! - `pop` removes the lowest or highest members, or waits for them.
//! - `algebra` combines sets.

mod algebra;
mod encoding;
mod pop;
mod ranges;
mod trim;

use outboard_sdk::{
    Args, Command, Error, Key, OneOrMore, ReadAccess, Result, Store, Value, View, command, commands, concat_commands,
};

use crate::elements::{Cursor, Rest, Sample, Scan, is_keyword, pick, position, read, reads_all, save_result};
use crate::keyspace::{Database, Open, PartsMut, Record, check_value};
use crate::numbers::{format_double, parse_double};
use crate::output::Output;
use crate::transfer::{Added, edited};
use crate::tree::Root;
use crate::undelivered::Popped;
use encoding::Score;
pub(crate) use encoding::{Cut, Scored, SortedSet};

const OWN_COMMANDS: &[Command] =
    commands![zadd, zrem, zscore, zcard, zincrby, zrank, zrevrank, zmscore, zscan, zrandmember];
pub(crate) const COMMANDS: &[Command] =
    concat_commands![OWN_COMMANDS, pop::COMMANDS, ranges::COMMANDS, algebra::COMMANDS];

/// ZSCAN returns a set with up to this many members at once and in order, as Redis does.
const SCAN_AT_ONCE_MEMBERS_MAX: u64 = 128;
/// It does not if a member is longer than this, in bytes.
const SCAN_AT_ONCE_MEMBER_BYTES_MAX: usize = 1024;

/// Returns all members of a sorted set, in the order of their ranks.
pub(crate) fn members_of(view: View<'_>, key: &[u8]) -> Result<Vec<Vec<u8>>> {
    let (set, parts) = read::<SortedSet>(view, key)?;
    Ok(set.all(parts).map(|(member, _)| member).collect())
}

/// Replaces a key with a set of members that differ from each other. Returns their number.
pub(crate) fn store_result(store: &mut Store<'_>, key: &[u8], members: Vec<Scored>, event: &str) -> Result<u64> {
    store_with(store, key, event, |set, parts| *set = SortedSet::build(parts, members))
}

/// Replaces a key with a set that a function fills. Returns the number of its members.
fn store_with(
    store: &mut Store<'_>,
    key: &[u8],
    event: &str,
    fill: impl FnOnce(&mut SortedSet, &mut PartsMut<'_, '_>),
) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = Open::replacing(database.find(key)?);
    let (set, mut parts) = open.edit(&mut database);
    fill(set, &mut parts);
    save_result(&mut database, &mut open, event);
    if open.value.len() > 0 {
        database.store.wake(key, open.value.len());
    }
    Ok(open.value.len())
}

/// Saves a set that has changed, and tells waiting clients how many members it has.
fn save(database: &mut Database<'_, '_>, open: &mut Open<'_, SortedSet>, event: &str) {
    database.save(open, event);
    database.store.wake(open.slot.key, open.value.len());
}

/// Works like [`save`] for a set that has changed only in its parts.
fn announce(database: &mut Database<'_, '_>, open: &Open<'_, SortedSet>, event: &str) {
    database.notify(event, open.slot.key);
    database.store.wake(open.slot.key, open.value.len());
}

/// Replies with `len` members.
fn reply(view: View<'_>, len: usize, members: &mut dyn Iterator<Item = Scored>, with_scores: bool) -> Output {
    let mut out = Output::new(&view);
    if with_scores {
        members.fold(out.pairs(len), |out, (member, score)| out.pair().bulk(member).double(score));
    } else {
        members.fold(out.array(len), |out, (member, _)| out.bulk(member));
    }
    out
}

fn score_or_nil(out: &mut Output, score: Option<f64>) -> &mut Output {
    match score {
        Some(score) => out.double(score),
        None => out.nil(),
    }
}

/// The options of ZADD.
#[derive(Default)]
pub(crate) struct AddOptions {
    pub(crate) only_new: bool,
    pub(crate) only_existing: bool,
    only_greater: bool,
    only_less: bool,
    counts_changed: bool,
    increments: bool,
}

impl AddOptions {
    /// Takes options from the front of the arguments, as long as they are among `allowed`.
    pub(crate) fn take(args: &mut Args, allowed: &[&str]) -> AddOptions {
        let mut options = AddOptions::default();
        // Most commands have no option, and their first score begins with a digit.
        while let Some(next) = args.peek().filter(|next| !next.first().is_some_and(u8::is_ascii_digit))
            && let Some(word) = allowed.iter().find(|word| is_keyword(next, word))
        {
            *match *word {
                "NX" => &mut options.only_new,
                "XX" => &mut options.only_existing,
                "GT" => &mut options.only_greater,
                "LT" => &mut options.only_less,
                "CH" => &mut options.counts_changed,
                _ => &mut options.increments,
            } = true;
            args.keyword();
        }
        options
    }

    /// Returns the score that a member gets, or `None` if the options leave it alone.
    fn new_score(&self, old: Option<f64>, given: f64) -> Result<Option<f64>> {
        let Some(old) = old else { return Ok((!self.only_existing).then_some(given)) };
        if self.only_new {
            return Ok(None);
        }
        let score = if self.increments { old + given } else { given };
        if score.is_nan() {
            return Err(Error::constant("ERR resulting score is not a number (NaN)"));
        }
        let is_refused = (self.only_greater && score <= old) || (self.only_less && score >= old);
        Ok((!is_refused).then_some(score))
    }
}

/// Adds members or changes their scores, and returns the reply of ZADD.
pub(crate) fn add(store: &mut Store<'_>, key: &[u8], options: &AddOptions, members: Vec<Scored>) -> Result<Output> {
    members.iter().try_for_each(|(member, _)| check_value(member))?;
    let mut database = Database::open(store);
    let mut open = database.collection::<SortedSet>(key)?;
    let (set, mut parts) = open.edit(&mut database);
    let (len_before, mut score) = (set.len(), None);
    let (changed, root) = if len_before == 0 && members.len() > 1 && !options.only_existing && surely_differ(&members) {
        // This needs no lookups and writes each page once, so a command can add many more members.
        *set = SortedSet::build(&mut parts, members);
        (set.len(), Root::Changed)
    } else {
        // Only an increment can fail, and that has a single member.
        set.put_all(&mut parts, members, &mut |old, given| options.new_score(old, given).inspect(|new| score = *new))?
    };
    let event = if options.increments { "zincr" } else { "zadd" };
    if root == Root::Changed {
        save(&mut database, &mut open, event);
    } else if changed > 0 {
        announce(&mut database, &open, event);
    }
    let mut out = Output::new(&database);
    if options.increments {
        score_or_nil(&mut out, score);
    } else {
        out.value(if options.counts_changed { changed } else { open.value.len() - len_before });
    }
    Ok(out)
}

/// Adds a piece of an export.
pub(crate) fn import(database: &mut Database<'_, '_>, old: Option<&Record>, mut words: Args) -> Added {
    let mut members = Vec::with_capacity(words.len() / 2);
    while !words.is_empty() {
        let score = parse_double(&words.take()?).ok_or(Error::NOT_A_FLOAT)?;
        let member = words.take()?;
        check_value(&member)?;
        members.push((member, score));
    }

    edited(database, old, |set: &mut SortedSet, parts| {
        if set.len() == 0 && members.len() > 1 && surely_differ(&members) {
            *set = SortedSet::build(parts, members);
            return Ok(());
        }
        set.put_all(parts, members, &mut |_, given| Ok(Some(given))).map(drop)
    })
}

/// Whether the members have different positions, and hence differ themselves.
fn surely_differ(members: &[Scored]) -> bool {
    let mut positions: Vec<i64> = members.iter().map(|(member, _)| position(member) as i64).collect();
    positions.sort_unstable();
    positions.is_sorted_by(|a, b| a < b)
}

/// Runs ZADD, or ZINCRBY, which Redis parses in the same way.
fn parse_and_add(store: &mut Store<'_>, key: &[u8], mut args: Args, increments: bool) -> Result<Output> {
    let mut options = AddOptions::take(&mut args, &["NX", "XX", "GT", "LT", "CH", "INCR"]);
    options.increments |= increments;
    if args.is_empty() || args.len() % 2 == 1 {
        return Err(Error::SYNTAX);
    }
    if options.only_new && options.only_existing {
        return Err(Error::constant("ERR XX and NX options at the same time are not compatible"));
    }
    if u8::from(options.only_new) + u8::from(options.only_greater) + u8::from(options.only_less) > 1 {
        return Err(Error::constant("ERR GT, LT, and/or NX options at the same time are not compatible"));
    }
    if options.increments && args.len() > 2 {
        return Err(Error::constant("ERR INCR option supports a single increment-element pair"));
    }
    let mut members = Vec::with_capacity(args.len() / 2);
    while !args.is_empty() {
        let score = parse_double(&args.take()?).ok_or(Error::NOT_A_FLOAT)?;
        members.push((args.take()?, score));
    }
    add(store, key, &options, members)
}

/// ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...] -- adds the members or sets
/// their scores. Returns how many are new, with CH how many have changed, and with INCR the score.
#[command(write)]
fn zadd(store: &mut Store, key: Key, arguments: Rest<2>) -> Result<Output> {
    parse_and_add(store, &key, arguments.0, false)
}

/// ZINCRBY key increment member -- adds to the member's score, and returns the sum.
#[command(write)]
fn zincrby(store: &mut Store, key: Key, increment: Value, member: Value) -> Result<Output> {
    parse_and_add(store, &key, Args::new("zincrby", vec![increment.0, member.0].into_iter()), true)
}

/// ZREM key member [member ...] -- removes the members, and returns how many existed.
#[command(write, takes)]
fn zrem(store: &mut Store, key: Key, members: OneOrMore<Value>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<SortedSet>(&key)?;
    if let Some(mut popped) = Popped::by_script(database.view(), &open, members.len() as u64) {
        let (set, parts) = open.read(&database);
        let scored = members.iter().filter_map(|member| Some((member, set.score(&parts, member)?)));
        scored.for_each(|(member, score)| popped.add(member, score));
        popped.end(database.store);
    }
    let (set, mut parts) = open.edit(&mut database);
    let removed = set.remove_all(&mut parts, &members);
    if removed > 0 {
        save(&mut database, &mut open, "zrem");
    }
    Ok(removed)
}

/// ZCARD key -- the number of members.
#[command(read)]
fn zcard(store: &View, key: Key) -> Result<u64> {
    Ok(read::<SortedSet>(*store, &key)?.0.len())
}

/// ZSCORE key member -- the member's score, or nil.
#[command(read)]
fn zscore(store: &View, key: Key, member: Value) -> Result<Output> {
    let (set, parts) = read::<SortedSet>(*store, &key)?;
    Ok(score_or_nil(&mut Output::new(store), set.score(&parts, &member)).done())
}

/// ZMSCORE key member [member ...] -- the score of each member, or nil.
#[command(read)]
fn zmscore(store: &View, key: Key, members: OneOrMore<Value>) -> Result<Output> {
    let (set, parts) = read::<SortedSet>(*store, &key)?;
    let scores = members.iter().map(|member| set.score(&parts, member));
    Ok(scores.fold(Output::new(store).array(members.len()), score_or_nil).done())
}

fn rank(view: View<'_>, key: &[u8], member: &[u8], option: Option<Value>, reverse: bool) -> Result<Output> {
    if option.as_ref().is_some_and(|option| !is_keyword(option, "WITHSCORE")) {
        return Err(Error::SYNTAX);
    }
    let (set, parts) = read::<SortedSet>(view, key)?;
    let mut out = Output::new(&view);
    let Some(score) = set.score(&parts, member) else {
        return Ok(if option.is_some() { out.nil_array() } else { out.nil() }.done());
    };
    let rank = set.rank(&parts, member, score);
    let rank = if reverse { set.len() - 1 - rank } else { rank };
    Ok(if option.is_some() { out.array(2).value(rank).double(score) } else { out.value(rank) }.done())
}

/// ZRANK key member [WITHSCORE] -- the number of members before this one, or nil.
#[command(read)]
fn zrank(store: &View, key: Key, member: Value, option: Option<Value>) -> Result<Output> {
    rank(*store, &key, &member, option, false)
}

/// ZREVRANK key member [WITHSCORE] -- the number of members after this one, or nil.
#[command(read)]
fn zrevrank(store: &View, key: Key, member: Value, option: Option<Value>) -> Result<Output> {
    rank(*store, &key, &member, option, true)
}

/// ZSCAN key cursor [MATCH pattern] [COUNT count] -- the next cursor, and some members with their
/// scores. A scan begins and ends with the cursor 0.
#[command(read)]
fn zscan(store: &View, key: Key, cursor: Cursor, options: Rest<0>) -> Result<Output> {
    let (set, parts) = read::<SortedSet>(*store, &key)?;
    let mut scan = Scan::parse(options.0, set.len() > 0)?;
    let is_short = |(member, _): Scored| member.len() <= SCAN_AT_ONCE_MEMBER_BYTES_MAX;
    if set.len() <= SCAN_AT_ONCE_MEMBERS_MAX && set.all(parts).all(is_short) {
        set.all(parts).for_each(|(member, score)| scan.offer(member, Some(format_double(score).into_bytes())));
    } else {
        scan.step_in_dictionary(parts, cursor.0, |score| format_double(Score::read(&score)).into_bytes());
    }
    Ok(scan.reply(*store))
}

/// ZRANDMEMBER key [count [WITHSCORES]] -- a random member, or up to `count` different ones. With a
/// negative count, members may repeat.
#[command(read)]
fn zrandmember(store: &View, key: Key, options: Rest<0>) -> Result<Output> {
    let sample = Sample::parse(options.0, Some(b"WITHSCORES"))?;
    let (set, parts) = read::<SortedSet>(*store, &key)?;
    let mut out = sample.begin_reply(*store, set.len())?;
    let ranks = sample.ranks(&mut store.random(), set.len())?;
    let members: Vec<Scored> = match reads_all(ranks.len() as u64, set.len()) {
        true => pick(set.all(parts), &ranks, |member| member),
        false => {
            ranks.iter().map(|rank| set.at(&parts, *rank).expect("a rank is below the number of members")).collect()
        }
    };
    // Redis returns a whole set from its highest score down.
    for (member, score) in members.into_iter().rev() {
        if sample.with_values {
            out.pair().bulk(member).double(score);
        } else {
            out.bulk(member);
        }
    }
    Ok(out)
}
