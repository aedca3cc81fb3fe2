//! The commands that read a part of a value, and what their replies on the two sides mean.

use super::parts::{End, Id, Part, Shape, id_of};
use crate::import::collector::{now_ms, word};
use crate::import::digest::parse;
use crate::import::live::server::Value;
use crate::import::pipeline::Place;
use crate::piece::{EXPIRING_HASH, Kind, STREAM_GROUP, STREAM_PENDING};
use bytes::Bytes;
use outboard_wire::hooks::HookCall;
use redis_rdb::FIELD_EXPIRES_MS_MAX;

/// A page of a string has this many bytes for each element of another page.
pub(super) const ELEMENT_BYTES: u64 = 256;
/// A server that tells only the time that is left gives an expiry this exactly, in milliseconds.
pub(super) const INEXACT_MS: u64 = 1_000;
/// What XINFO STREAM shows and XSETID sets. Redis 6.2 has only the first.
const STREAM_COUNTERS: [&str; 3] = ["last-generated-id", "entries-added", "max-deleted-entry-id"];

pub(super) type Command = Vec<Bytes>;

/// One page of a part.
#[derive(Clone)]
pub(super) struct Probe {
    pub(super) place: Place,
    pub(super) part: Part,
    /// The size of the page, in elements.
    pub(super) count: u64,
    /// In a list, the number of elements from its end up to the far edge of the page.
    pub(super) reach: u64,
    /// How often it was read in vain.
    pub(super) attempts: u32,
}

#[derive(Eq, PartialEq, Debug)]
pub(super) enum Verdict {
    Equal,
    /// These commands give the cluster what the source has.
    Mend(Vec<Command>),
    /// Only a copy of the whole key helps.
    Wrong,
}

impl Verdict {
    fn of(mends: Option<Vec<Command>>) -> Verdict {
        mends.map_or(Verdict::Wrong, |mends| if mends.is_empty() { Verdict::Equal } else { Verdict::Mend(mends) })
    }
}

fn id_word(id: Id) -> Bytes {
    format!("{}-{}", id >> 64, id as u64).into()
}

/// The elements of an array. Both sides answer with an error for a key of another type.
pub(super) fn items(value: &Value) -> &[Value] {
    if let Value::Array(items) = value { items } else { &[] }
}

/// The id of the last row of a page of entries or pending entries.
pub(super) fn last_id(page: &Value) -> Option<Id> {
    id_of(&items(items(page).last()?).first()?.to_word()?)
}

pub(super) fn name_of(row: &Value) -> Option<Bytes> {
    row.field("name")?.to_word()
}

/// The expiry in the replies for an outline.
pub(super) fn expiry(replies: &[Value]) -> Option<u64> {
    match &replies[1] {
        Value::Error(_) => replies[2].to_number().map(|left_ms| now_ms() + left_ms),
        time @ (Value::Integer(_) | Value::Bytes(_) | Value::Nil | Value::Array(_) | Value::TooLong) => {
            time.to_number()
        }
    }
}

impl Shape {
    /// The reply to TYPE.
    pub(super) fn name(self) -> &'static str {
        match self {
            Shape::String => "string",
            Shape::List => "list",
            Shape::Set => "set",
            Shape::Hash => "hash",
            Shape::SortedSet => "zset",
            Shape::Stream => "stream",
        }
    }
}

impl Probe {
    fn command(&self, name: &'static str, arguments: impl IntoIterator<Item = Bytes>) -> Command {
        name.split(' ').map(Bytes::from).chain([self.place.1.clone()]).chain(arguments).collect()
    }

    fn import(&self, kind: &Kind, words: impl IntoIterator<Item = Bytes>) -> Command {
        let start = HookCall::ImportKey { key: &self.place.1, kind: kind.name, words: &[] }.words();
        start.into_iter().chain(words).collect()
    }

    /// The reads, which are the same for both sides.
    pub(super) fn commands(&self) -> Vec<Command> {
        let (count, plain) = (word(self.count), |name| self.command(name, []));
        match &self.part {
            Part::Outline(shape) => {
                let length = match shape {
                    Shape::String => "STRLEN",
                    Shape::List => "LLEN",
                    Shape::Set => "SCARD",
                    Shape::Hash => "HLEN",
                    Shape::SortedSet => "ZCARD",
                    Shape::Stream => "XINFO STREAM",
                };
                ["TYPE", "PEXPIRETIME", "PTTL", length].map(plain).to_vec()
            }
            Part::Elements(Shape::Hash, names) => {
                let fields = ["FIELDS".into(), word(names.len())].into_iter().chain(names.clone());
                vec![self.command("HMGET", names.clone()), self.command("HPEXPIRETIME", fields)]
            }
            Part::Elements(Shape::Set, names) => vec![self.command("SMISMEMBER", names.clone())],
            Part::Elements(_, names) => vec![self.command("ZMSCORE", names.clone())],
            Part::Scan(..) => Vec::new(),
            Part::Range(start, end) => {
                let last = (start + self.count * ELEMENT_BYTES).min(*end) - 1;
                vec![self.command("GETRANGE", [word(start), word(last)])]
            }
            Part::End(end) => {
                let (near, far) = (self.reach.saturating_sub(self.count).cast_signed(), self.reach.cast_signed());
                let indexes = if *end == End::Head { [near, far - 1] } else { [-far, -near - 1] };
                vec![self.command("LRANGE", indexes.map(word)), plain("LLEN")]
            }
            Part::Entries(id) => vec![self.command("XRANGE", [id_word(*id), "+".into(), "COUNT".into(), count])],
            Part::Groups | Part::WholeGroups => vec![plain("XINFO GROUPS")],
            Part::Consumers(group) => vec![self.command("XINFO CONSUMERS", [group.clone()])],
            Part::Pending(group, first, last) => {
                vec![self.command("XPENDING", [group.clone(), id_word(*first), id_word(*last), count])]
            }
        }
    }

    /// Compares the replies of the source with those of the cluster. What expires until
    /// `horizon_ms` counts as absent. Unless `counts_length`, an outline may differ in it.
    pub(super) fn judge(&self, theirs: &[Value], ours: &[Value], horizon_ms: u64, counts_length: bool) -> Verdict {
        let (their_rows, our_rows) = (items(&theirs[0]), items(&ours[0]));
        if let (Value::Error(_), _) | (_, Value::Error(_)) = (&theirs[0], &ours[0]) {
            let is_same = |error: &str| {
                let has = |value: &Value| matches!(value, Value::Error(why) if why.contains(error));
                has(&theirs[0]) && has(&ours[0])
            };
            return Verdict::of(["WRONGTYPE", "NOGROUP", "no such key"].into_iter().any(is_same).then(Vec::new));
        }
        Verdict::of(match &self.part {
            Part::Outline(shape) => self.outline(*shape, theirs, ours, horizon_ms, counts_length),
            Part::Elements(Shape::Hash, names) => self.fields(names, theirs, ours, horizon_ms),
            Part::Elements(shape, names) => self.members(*shape, names, their_rows, our_rows),
            Part::Scan(..) | Part::Range(..) | Part::End(_) | Part::Entries(_) => (theirs == ours).then(Vec::new),
            Part::Groups | Part::WholeGroups => self.groups(their_rows, our_rows),
            Part::Consumers(group) => self.consumers(group, their_rows, our_rows),
            Part::Pending(group, ..) => self.pending(group, their_rows, our_rows),
        })
    }

    fn outline(
        &self,
        shape: Shape,
        theirs: &[Value],
        ours: &[Value],
        horizon_ms: u64,
        counts_length: bool,
    ) -> Option<Vec<Command>> {
        let kind = |replies: &[Value]| {
            let has_expired = expiry(replies).is_some_and(|time| time <= horizon_ms);
            replies[0].to_word().filter(|name| name != "none" && !has_expired)
        };
        if kind(theirs) != kind(ours) {
            return None;
        } else if kind(theirs).is_none_or(|name| name != shape.name()) {
            return Some(Vec::new());
        }
        let mut mends = Vec::new();
        let tolerance_ms = if matches!(theirs[1], Value::Error(_)) { INEXACT_MS } else { 0 };
        if expiry(theirs).unwrap_or(u64::MAX).abs_diff(expiry(ours).unwrap_or(u64::MAX)) > tolerance_ms {
            let time = expiry(theirs).map(word);
            mends.push(self.command(if time.is_some() { "PEXPIREAT" } else { "PERSIST" }, time));
        }
        let is_equal = match shape {
            // A source counts the fields that have expired until it removes them.
            Shape::Hash => true,
            Shape::Stream => {
                let is_same = |name: &&str| theirs[3].field(name).is_none_or(|fact| ours[3].field(name) == Some(fact));
                if !STREAM_COUNTERS.iter().all(is_same) {
                    let [last, added, deleted] = STREAM_COUNTERS.map(|name| theirs[3].field(name)?.to_word());
                    let counters = [last?, "ENTRIESADDED".into(), added?, "MAXDELETEDID".into(), deleted?];
                    mends.push(self.command("XSETID", counters));
                }
                ["length", "recorded-first-entry-id"].iter().all(is_same)
            }
            Shape::String | Shape::List | Shape::Set | Shape::SortedSet => !counts_length || theirs[3] == ours[3],
        };
        is_equal.then_some(mends)
    }

    fn fields(&self, names: &[Bytes], theirs: &[Value], ours: &[Value], horizon_ms: u64) -> Option<Vec<Command>> {
        // A server whose fields cannot expire refuses the second command.
        let field = |replies: &[Value], at: usize| {
            let (value, time) = (items(&replies[0]).get(at)?.to_word(), items(&replies[1]).get(at));
            let expires_ms = time.and_then(Value::to_number).map(|time| time.min(FIELD_EXPIRES_MS_MAX));
            let is_gone = time == Some(&Value::Integer(-2)) || expires_ms.is_some_and(|time| time <= horizon_ms);
            Some(value.filter(|_| !is_gone).map(|value| (value, expires_ms)))
        };
        let mut mends = Vec::new();
        for (at, name) in names.iter().cloned().enumerate() {
            let theirs = field(theirs, at)?;
            if theirs != field(ours, at)? {
                mends.push(match theirs {
                    None => self.command("HDEL", [name]),
                    Some((value, None)) => self.command("HSET", [name, value]),
                    Some((value, Some(expires_ms))) => self.import(EXPIRING_HASH, [name, value, word(expires_ms)]),
                });
            }
        }
        Some(mends)
    }

    fn members(&self, shape: Shape, names: &[Bytes], theirs: &[Value], ours: &[Value]) -> Option<Vec<Command>> {
        let number = |value: &Value| parse::<f64>(&value.to_word()?);
        let mut mends = Vec::new();
        for (at, name) in names.iter().cloned().enumerate() {
            let (theirs, ours) = (theirs.get(at)?, ours.get(at)?);
            if number(theirs) != number(ours) {
                mends.push(match (shape == Shape::Set, theirs.to_word()) {
                    (true, is_member) if is_member == Some("1".into()) => self.command("SADD", [name]),
                    (true, _) => self.command("SREM", [name]),
                    (false, Some(score)) => self.command("ZADD", [score, name]),
                    (false, None) => self.command("ZREM", [name]),
                });
            }
        }
        Some(mends)
    }

    /// Redis 7.0 and 7.2 do not tell their replicas how many entries a group has read.
    fn groups(&self, theirs: &[Value], ours: &[Value]) -> Option<Vec<Command>> {
        let mut mends = (theirs.len() == ours.len()).then(Vec::new)?;
        for (theirs, ours) in theirs.iter().zip(ours) {
            let differs = |name: &str| theirs.field(name).is_some_and(|fact| ours.field(name) != Some(fact));
            if differs("name") || differs("pending") {
                return None;
            } else if differs("last-delivered-id") || differs("entries-read") {
                let read = theirs.field("entries-read").and_then(Value::to_word).unwrap_or("-1".into());
                let position = [name_of(theirs)?, theirs.field("last-delivered-id")?.to_word()?];
                mends.push(self.command("XGROUP SETID", position.into_iter().chain(["ENTRIESREAD".into(), read])));
            }
        }
        Some(mends)
    }

    /// A source does not tell its replicas of every consumer that has got no entry.
    fn consumers(&self, group: &Bytes, theirs: &[Value], ours: &[Value]) -> Option<Vec<Command>> {
        let names = |rows: &[Value]| -> std::collections::HashSet<Bytes> {
            rows.iter().filter_map(name_of).filter(|name| !name.is_empty()).collect()
        };
        let (their_names, our_names) = (names(theirs), names(ours));
        let mut mends = (theirs.last() == Some(&Value::TooLong) || our_names.is_subset(&their_names)).then(Vec::new)?;
        for row in theirs {
            if let Some(name) = name_of(row).filter(|name| !name.is_empty() && !our_names.contains(name)) {
                let times = ["idle", "inactive"].map(|fact| row.field(fact).and_then(ago));
                let consumer = [name, times[0].clone()?, times[1].clone().unwrap_or_default()];
                mends.push(self.import(STREAM_GROUP, header(group).into_iter().chain(consumer)));
            }
        }
        Some(mends)
    }

    /// A source does not tell its replicas when a consumer reads its own pending entries again.
    fn pending(&self, group: &Bytes, theirs: &[Value], ours: &[Value]) -> Option<Vec<Command>> {
        let mut mends = (theirs.len() == ours.len()).then(Vec::new)?;
        for (theirs, ours) in theirs.iter().map(items).zip(ours.iter().map(items)) {
            let ([id, consumer, idle_ms, deliveries], [our_id, our_consumer, _, our_deliveries]) = (theirs, ours)
            else {
                return None;
            };
            if id != our_id {
                return None;
            } else if (consumer, deliveries) != (our_consumer, our_deliveries) {
                let row = [id.to_word()?, consumer.to_word()?, ago(idle_ms).unwrap_or(word(0)), deliveries.to_word()?];
                mends.push(self.import(STREAM_PENDING, header(group).into_iter().chain(row)));
            }
        }
        Some(mends)
    }
}

/// The header of a piece for a group that exists, and so keeps its position.
fn header(group: &Bytes) -> [Bytes; 3] {
    [group.clone(), "0-0".into(), Bytes::new()]
}

fn ago(idle_ms: &Value) -> Option<Bytes> {
    Some(word(now_ms().saturating_sub(idle_ms.to_number()?)))
}
