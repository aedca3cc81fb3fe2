//! The commands that list, acknowledge and claim pending entries.

use outboard_sdk::{Args, Command, Error, Key, OneOrMore, ReadAccess, Result, Store, Value, View, command, commands};

use super::group::{Consumer, Group};
use super::id::Id;
use super::order::Order;
use super::pending::{Changes, DELIVERIES_MAX, Names, Pending};
use super::{Stream, no_key_or_group, reply_entry};
use crate::keyspace::{self, Database, Open, Parts};
use crate::numbers::integer;
use crate::output::Output;
use crate::rest::Rest;
use crate::tree::DequeFinder;

pub(super) const COMMANDS: &[Command] = commands![xack, xpending, xclaim, xautoclaim];

/// XAUTOCLAIM looks at this many pending entries for each one that it may claim.
const ATTEMPTS_PER_CLAIM: u64 = 10;
/// The greatest COUNT that Redis accepts for XAUTOCLAIM.
const AUTOCLAIM_COUNT_MAX: i64 = i64::MAX / 16;

/// XACK key group id [id ...] -- acknowledges entries, and returns how many of them were pending.
#[command(write, takes)]
fn xack(store: &mut Store, key: Key, group: Value, ids: OneOrMore<Value>) -> Result<u64> {
    let mut database = Database::open(store);
    let mut open = database.collection::<Stream>(&key)?;
    let (stream, mut parts) = open.edit(&mut database);
    let Some(group) = stream.group(parts.read(), &group) else { return Ok(0) };
    let count = group.acknowledge(&mut parts, &Id::parse_all(&ids)?).into_iter().map(u64::from).sum();
    if count > 0 {
        database.save_silently(&mut open);
    }
    Ok(count)
}

/// XPENDING key group [[IDLE milliseconds] start end count [consumer]] -- a summary of the pending
/// entries of a group. With a range: the id, consumer, idle time and deliveries of each.
#[command(read)]
fn xpending(store: &View, key: Key, group: Value, options: Vec<Vec<u8>>) -> Result<Output> {
    let (idle_ms, range) = match &options[..] {
        [_] | [_, _] | [_, _, _, _, _, _, _, ..] => return Err(Error::SYNTAX),
        [word, idle_ms, range @ ..] if word.eq_ignore_ascii_case(b"IDLE") => (integer(idle_ms)?.max(0) as u64, range),
        range => (0, range),
    };
    let range = match range {
        [] => None,
        [start, end, count, rest @ ..] => Some((integer(count)?, Id::parse_range(start, end)?, rest.first())),
        _ => return Err(Error::SYNTAX),
    };
    let found = keyspace::read::<Stream>(*store, &key)?;
    let found = found.and_then(|(stream, parts)| Some((stream.group(parts, &group)?, parts)));
    let (group, parts) = found.ok_or_else(|| no_key_or_group(&key, &group, ""))?;
    let mut out = Output::new(store);
    let Some((count, ids, name)) = range else { return Ok(summary(out, &group, parts)) };
    let consumer = name.and_then(|name| group.consumer(parts, name));
    if name.is_some() && consumer.is_none() {
        return Ok(out.array(0).done());
    }
    let (mut rows, mut listed, mut names) = (Output::new(store), 0, Names::default());
    let all = group.pending_in(parts, consumer.as_ref(), ids);
    let count = usize::try_from(count.max(0)).unwrap_or(usize::MAX);
    for (id, pending) in all.filter(|(_, pending)| pending.is_idle(store.now_ms(), idle_ms)).take(count) {
        let idle_ms = if pending.is_released() { -1 } else { pending.idle_ms(store.now_ms()) as i64 };
        rows.value((id, names.of(parts, pending), idle_ms, pending.deliveries as i64));
        listed += 1;
    }
    Ok(out.array(listed).append(rows).done())
}

fn summary(mut out: Output, group: &Group, parts: Parts<'_>) -> Output {
    let len = group.pending.len();
    out.array(4).value(len);
    for rank in [0, len.saturating_sub(1)] {
        out.value(group.pending.at(&parts, rank).map(|(key, _)| Id::from_key(&key)));
    }
    if len == 0 {
        return out.nil_array().done();
    }
    let busy = group.all_consumers(parts).filter(|consumer| !consumer.pending.is_empty());
    out.value(busy.map(|consumer| (consumer.name, consumer.pending.len().to_string())).collect::<Vec<_>>()).done()
}

/// The options and the results of XCLAIM or XAUTOCLAIM.
struct Claim {
    now_ms: u64,
    idle_ms_min: u64,
    delivered_ms: u64,
    deliveries: Option<u64>,
    is_forced: bool,
    only_ids: bool,
    changes: Changes,
    claimed: usize,
    entries: Output,
    /// The pending ids whose entries no longer exist.
    deleted: Vec<Id>,
}

fn number(text: &[u8], what: &str, command: &str) -> Result<i64> {
    integer(text).map_err(|_| Error::new(format!("ERR Invalid {what} argument for {command}")))
}

impl Claim {
    fn new(view: View<'_>, idle_ms_min: &[u8], command: &str) -> Result<Claim> {
        Ok(Claim {
            now_ms: view.now_ms(),
            idle_ms_min: number(idle_ms_min, "min-idle-time", command)?.max(0) as u64,
            delivered_ms: view.now_ms(),
            deliveries: None,
            is_forced: false,
            only_ids: false,
            changes: Changes::default(),
            claimed: 0,
            entries: Output::new(&view),
            deleted: Vec::new(),
        })
    }

    /// Parses the options of XCLAIM, and returns its LASTID.
    fn parse_options(&mut self, mut args: Args) -> Result<Id> {
        let (now_ms, mut last_id) = (self.now_ms, Id::MIN);
        let past = |time_ms: i64| u64::try_from(time_ms).map_or(now_ms, |time_ms| time_ms.min(now_ms));
        while !args.is_empty() {
            let word = args.take()?;
            let has_value = !args.is_empty();
            let mut value = |what| number(&args.take()?, what, "XCLAIM");
            match (&word.to_ascii_uppercase()[..], has_value) {
                (b"FORCE", _) => self.is_forced = true,
                (b"JUSTID", _) => self.only_ids = true,
                (b"IDLE", true) => self.delivered_ms = past((now_ms as i64).wrapping_sub(value("IDLE option")?)),
                (b"TIME", true) => self.delivered_ms = past(value("TIME option")?),
                (b"RETRYCOUNT", true) => self.deliveries = u64::try_from(value("RETRYCOUNT option")?).ok(),
                (b"LASTID", true) => last_id = args.option()?,
                _ => return Err(Error::new(format!("ERR Unrecognized XCLAIM option '{}'", Error::quote(&word)))),
            }
        }
        Ok(last_id)
    }

    /// Gives an entry to a consumer if it is idle for long enough.
    fn attempt(&mut self, entries: &mut DequeFinder<'_>, consumer: u64, id: Id, old: Option<Pending>) {
        let Some(fields) = entries.get(&id.key()) else {
            if old.is_some() {
                self.changes.set(id, old, None);
                self.deleted.push(id);
            }
            return;
        };
        if !old.map_or(self.is_forced, |old| old.is_idle(self.now_ms, self.idle_ms_min)) {
            return;
        }
        let deliveries = self.deliveries.unwrap_or(old.map_or(1, |old| old.deliveries) + u64::from(!self.only_ids));
        self.changes.set(
            id,
            old,
            Some(Pending::delivered(consumer, self.delivered_ms, deliveries.min(DELIVERIES_MAX))),
        );
        self.claimed += 1;
        if self.only_ids {
            self.entries.value(id);
        } else {
            reply_entry(&mut self.entries, id, &fields);
        }
    }

    /// Lets `choose` make attempts for the consumer with this name, and saves what it has changed.
    fn run(&mut self, database: &mut Database<'_, '_>, target: Target<'_>, name: &[u8], choose: Choose<'_>) {
        let (mut open, mut group) = target;
        let (stream, mut parts) = open.edit(database);
        let (mut consumer, is_new) = group.meet(&mut parts, name, self.now_ms);
        choose(self, &mut DequeFinder::new(&stream.entries, parts.read()), parts.read(), &group, consumer.part);
        if self.claimed > 0 {
            consumer.active_ms = Some(self.now_ms);
        }
        // XREADGROUP CLAIM must not miss entries that IDLE or TIME have made older than the first one.
        let is_backdated = self.claimed > 0 && self.delivered_ms < self.now_ms;
        let first = || group.pending_in(parts.read(), None, Id::MIN..=Id::MAX).next();
        if is_backdated && first().is_some_and(|(_, first)| self.delivered_ms < first.delivered_ms()) {
            Order::require(&mut parts, &mut group);
        }
        let may_end_waiting = group.has_order && (is_backdated || self.is_forced);
        group.save(&mut parts, Some(consumer), std::mem::take(&mut self.changes));
        database.save_silently(&mut open);
        if may_end_waiting {
            database.store.wake(open.slot.key, u64::MAX);
        }
        if is_new {
            database.notify("xgroup-createconsumer", open.slot.key);
        }
    }
}

type Target<'k> = (Open<'k, Stream>, Group);
type Choose<'c> = &'c mut dyn FnMut(&mut Claim, &mut DequeFinder<'_>, Parts<'_>, &Group, u64);

fn target<'k>(database: &mut Database<'_, '_>, key: &'k [u8], group: &[u8], consumer: &[u8]) -> Result<Target<'k>> {
    Consumer::check_name(consumer)?;
    let open = database.collection::<Stream>(key)?;
    let (stream, parts) = open.read(database);
    let group = stream.group(parts, group).ok_or_else(|| no_key_or_group(key, group, ""))?;
    Ok((open, group))
}

/// XCLAIM key group consumer min-idle-time id [id ...] [IDLE milliseconds] [TIME unix-milliseconds]
/// [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id] -- gives pending entries that are idle for at
/// least this many milliseconds to a consumer, and returns them.
#[command(write, takes)]
fn xclaim(store: &mut Store, key: Key, group: Value, consumer: Value, idle: Value, rest: Rest<1>) -> Result<Output> {
    let mut out = Output::new(store);
    let mut database = Database::open(store);
    let (open, mut group) = target(&mut database, &key, &group, &consumer)?;
    let mut claim = Claim::new(database.view(), &idle, "XCLAIM")?;
    let (mut args, mut ids) = (rest.0, Vec::new());
    while let Some(Ok(id)) = args.peek().map(Id::parse) {
        ids.push(id);
        args.take()?;
    }
    group.last_id = group.last_id.max(claim.parse_options(args)?);
    claim.run(&mut database, (open, group), &consumer, &mut |claim, entries, parts, group, consumer| {
        let mut stored = group.pending_finder(parts);
        for &id in &ids {
            claim.attempt(entries, consumer, id, claim.changes.get(&mut stored, id));
        }
    });
    Ok(out.array(claim.claimed).append(claim.entries).done())
}

/// XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID] -- like XCLAIM for up
/// to 100 or count pending entries from the id start on. Returns the id at which to continue, the
/// entries, and the ids of those that no longer exist.
#[command(write, takes)]
fn xautoclaim(store: &mut Store, key: Key, group: Value, name: Value, idle: Value, rest: Rest<1>) -> Result<Output> {
    let mut claim = Claim::new(store.view(), &idle, "XAUTOCLAIM")?;
    let (mut args, mut count) = (rest.0, 100);
    let start = Id::parse_start(&args.take()?)?;
    while let Some(word) = args.keyword() {
        match &word[..] {
            b"JUSTID" => claim.only_ids = true,
            b"COUNT" => {
                let given = integer(&args.option::<Value>()?).ok();
                count = given
                    .filter(|count| (1..=AUTOCLAIM_COUNT_MAX).contains(count))
                    .ok_or("ERR COUNT must be > 0")? as u64;
            }
            _ => return Err(Error::SYNTAX),
        }
    }
    let (mut out, mut next) = (Output::new(store), Id::MIN);
    let mut database = Database::open(store);
    let target = target(&mut database, &key, &group, &name)?;
    claim.run(&mut database, target, &name, &mut |claim, entries, parts, group, consumer| {
        for (attempts, (id, old)) in (0..).zip(group.pending_in(parts, None, start..=Id::MAX)) {
            if attempts == count * ATTEMPTS_PER_CLAIM || (claim.claimed + claim.deleted.len()) as u64 == count {
                next = id;
                break;
            }
            claim.attempt(entries, consumer, id, Some(old));
        }
    });
    Ok(out.array(3).value(next).array(claim.claimed).append(claim.entries).value(claim.deleted).done())
}
