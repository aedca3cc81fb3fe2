//! The messages that a stream remembers for XADD IDMP. Only the layout `redis/3` has them.
//!
//! The part `p` has the numbers of [`Producers`] in their order, and then its two trees. In a key,
//! the name of a producer follows its length.
//!
//! | Tree      | Key                           | Value                                  |
//! |-----------|-------------------------------|----------------------------------------|
//! | `by_name` | producer, name of the message | the id of its entry, its [`Age`]       |
//! | `by_age`  | producer, [`Age`]             | the id of its entry, name of the message |
//!
//! A message is forgotten when it expires or the settings change. Its rows stay until a sweep
//! passes them. Each new message sweeps several rows, so forgotten ones cannot pile up.

use std::ops::{Range, RangeInclusive};

use outboard_sdk::Result;

use super::id::Id;
use crate::keyspace::{Owner, Parts, PartsMut};
use crate::tree::Tree;
use outboard_lua::codec::{Reader, put_bytes, put_number};

const PRODUCERS: &[u8] = b"p";

/// The allowed values of the settings.
pub(super) const DURATIONS_S: RangeInclusive<u64> = 1..=86_400;
pub(super) const SIZES: RangeInclusive<u64> = 1..=10_000;
/// Maximum length of the name of a producer or a message, in bytes.
const NAME_BYTES_MAX: usize = 64 << 10;

/// The number of rows that a new message sweeps, and a change of the settings.
const SWEPT_PER_MESSAGE: u64 = 8;
const SWEPT_PER_CHANGE: u64 = 128;

/// The epoch in which a message was added, the first millisecond in which it is forgotten, and its
/// turn; 8 bytes each, big-endian. The messages of a producer get older in the order of their turns.
type Age = [u8; 24];
const ID_BYTES: usize = 16;

#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) struct Settings {
    /// How long a message is remembered after the time in its id, in seconds.
    pub(super) duration_s: u64,
    /// How many messages of each producer are remembered.
    pub(super) size_max: u64,
}

impl Default for Settings {
    fn default() -> Settings {
        let redis_rdb::Producers { duration_s, size_max, .. } = redis_rdb::Producers::DEFAULT;
        Settings { duration_s, size_max }
    }
}

#[derive(Default)]
pub(super) struct Producers {
    settings: Settings,
    /// The number of messages that were ever remembered, and that of the repetitions.
    pub(super) added: u64,
    pub(super) duplicates: u64,
    /// The number of the changes of the settings.
    epoch: u64,
    turns: u64,
    /// The rank in `by_age` at which the next sweep begins.
    swept: u64,
    by_name: Tree,
    by_age: Tree,
}

/// A message of a producer.
#[derive(Copy, Clone)]
pub(super) struct Message<'a> {
    pub(super) producer: &'a [u8],
    pub(super) name: &'a [u8],
}

impl Message<'_> {
    pub(super) fn check(self) -> Result<()> {
        match (self.producer.len(), self.name.len()) {
            (0, _) => Err("ERR producer ID must be non-empty".into()),
            (_, 0) => Err("ERR idempotent ID must be non-empty".into()),
            (..=NAME_BYTES_MAX, ..=NAME_BYTES_MAX) => Ok(()),
            _ => Err("ERR a producer ID or idempotent ID has at most 64 KiB".into()),
        }
    }
}

fn key(producer: &[u8], rest: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(producer.len() + rest.len() + 3);
    put_bytes(&mut key, producer);
    key.extend_from_slice(rest);
    key
}

/// Splits a row of `by_age`.
fn split<'a>((key, value): &'a (Vec<u8>, Vec<u8>)) -> (Message<'a>, Age, Id) {
    let mut key = Reader(key);
    (Message { producer: key.bytes(), name: &value[ID_BYTES..] }, key.array(), Id::from_key(value))
}

impl Producers {
    /// Returns `None` for a stream that has never had messages or settings.
    pub(super) fn load(parts: Parts<'_>) -> Option<Producers> {
        let bytes = parts.get(PRODUCERS)?;
        let reader = &mut Reader(&bytes);
        let [duration_s, size_max, added, duplicates, epoch, turns, swept] = std::array::from_fn(|_| reader.number());
        let (settings, by_name, by_age) =
            (Settings { duration_s, size_max }, Tree::decode(reader), Tree::decode(reader));
        Some(Producers { settings, added, duplicates, epoch, turns, swept, by_name, by_age })
    }

    /// The caller saves the stream.
    pub(super) fn save(&self, parts: &mut PartsMut<'_, '_>) {
        let (Settings { duration_s, size_max }, mut bytes) = (self.settings, Vec::new());
        for number in [duration_s, size_max, self.added, self.duplicates, self.epoch, self.turns, self.swept] {
            put_number(&mut bytes, number);
        }
        self.by_name.encode(&mut bytes);
        self.by_age.encode(&mut bytes);
        parts.report_third_layout();
        parts.put(PRODUCERS, &bytes);
    }

    /// Estimates the stored bytes from this many messages.
    pub(super) fn estimated_bytes(&self, parts: Parts<'_>, samples: u64) -> u64 {
        self.by_name.estimated_bytes(parts, samples) + self.by_age.estimated_bytes(parts, samples)
    }

    /// Passes the number and the length of each numbered part to a function, like a tree.
    pub(super) fn visit_parts(parts: Parts<'_>, visitor: &mut dyn FnMut(u64, usize) -> bool) -> bool {
        Producers::load(parts)
            .is_none_or(|it| [it.by_name, it.by_age].iter().all(|tree| tree.visit_parts(&parts, visitor)))
    }

    /// Copies the part of an abandoned owner, whose numbered parts were adopted.
    pub(super) fn adopt(parts: &mut PartsMut<'_, '_>, old: Owner) {
        Producers::load(parts.read_other(old)).into_iter().for_each(|producers| producers.save(parts));
    }

    pub(super) fn settings(&self) -> Settings {
        self.settings
    }

    /// Forgets all messages if the settings are new, and returns whether they are.
    pub(super) fn configure(&mut self, parts: &mut PartsMut<'_, '_>, settings: Settings) -> bool {
        let is_new = std::mem::replace(&mut self.settings, settings) != settings;
        if is_new {
            (self.epoch, self.swept) = (self.epoch + 1, 0);
            self.sweep(parts, SWEPT_PER_CHANGE);
        }
        is_new
    }

    fn age(&self, forgotten_ms: u64, turn: u64) -> Age {
        Reader([self.epoch, forgotten_ms, turn].map(u64::to_be_bytes).as_flattened()).array()
    }

    /// A message is remembered if its age is not less than this one.
    fn oldest(&self, parts: Parts<'_>) -> Age {
        self.age(parts.now_ms() + 1, 0)
    }

    /// The ranks in `by_age` of the messages of a producer that are remembered.
    fn ranks(&self, parts: Parts<'_>, producer: &[u8]) -> Range<u64> {
        let [start, end] =
            [self.oldest(parts), [u8::MAX; 24]].map(|age| self.by_age.rank(&parts, &key(producer, &age)));
        start..end
    }

    fn stored(&self, parts: Parts<'_>, message: Message<'_>) -> Option<(Id, Age)> {
        let value = self.by_name.get(&parts, &key(message.producer, message.name))?;
        Some((Id::from_key(&value), Reader(&value[ID_BYTES..]).array()))
    }

    /// Returns the id of the entry that a message has added, if it is remembered.
    pub(super) fn find(&self, parts: Parts<'_>, message: Message<'_>) -> Option<Id> {
        self.stored(parts, message).filter(|(_, age)| *age >= self.oldest(parts)).map(|(id, _)| id)
    }

    /// Remembers a message, and forgets the oldest one of its producer if that has too many.
    pub(super) fn remember(&mut self, parts: &mut PartsMut<'_, '_>, message: Message<'_>, id: Id) {
        if let Some((_, age)) = self.stored(parts.read(), message) {
            self.remove(parts, message, age);
        }
        let ranks = self.ranks(parts.read(), message.producer);
        let row = |rank| self.by_age.at(&parts.read(), rank).expect("the producer has this rank");
        let latest_ms = ranks.clone().next_back().map(|rank| Reader(&split(&row(rank)).1[8..]).array());
        let forgotten_ms = id.ms().saturating_add(1000 * self.settings.duration_s);
        let age = self.age(forgotten_ms.max(latest_ms.map_or(0, u64::from_be_bytes)), self.turns);
        if ranks.end - ranks.start >= self.settings.size_max {
            let row = row(ranks.start);
            let (oldest, age, _) = split(&row);
            self.remove(parts, oldest, age);
        }
        self.by_name.insert(parts, &key(message.producer, message.name), &[&id.key()[..], &age].concat());
        self.by_age.insert(parts, &key(message.producer, &age), &[&id.key()[..], message.name].concat());
        (self.added, self.turns) = (self.added.wrapping_add(1), self.turns + 1);
        self.sweep(parts, SWEPT_PER_MESSAGE);
    }

    fn remove(&mut self, parts: &mut PartsMut<'_, '_>, message: Message<'_>, age: Age) {
        self.by_name.remove(parts, &key(message.producer, message.name));
        self.by_age.remove(parts, &key(message.producer, &age));
    }

    /// Removes the forgotten messages among the next rows.
    fn sweep(&mut self, parts: &mut PartsMut<'_, '_>, count: u64) {
        let rows: Vec<_> = self.by_age.range(parts.read(), self.swept..self.swept + count, false).collect();
        for (message, age, _) in rows.iter().map(split) {
            if age < self.oldest(parts.read()) {
                self.remove(parts, message, age);
            } else {
                self.swept += 1;
            }
        }
        if self.swept >= self.by_age.len() {
            self.swept = 0;
        }
    }

    /// Counts the producers that have remembered messages, and those messages.
    pub(super) fn count(&self, parts: Parts<'_>) -> (u64, u64) {
        let (mut producers, mut messages, mut next, oldest) = (0, 0, 0, self.oldest(parts));
        // A descent costs as much as reading many rows, so it only skips over a busy producer.
        while next < self.rows() {
            let (start, mut last) = (next, None);
            for row in self.by_age.range(parts, start..start + 64, false) {
                let (message, age, _) = split(&row);
                let is_counted =
                    last.as_ref().is_some_and(|(name, is_counted)| *is_counted && name == message.producer);
                producers += u64::from(age >= oldest && !is_counted);
                messages += u64::from(age >= oldest);
                (next, last) = (next + 1, Some((message.producer.to_vec(), age >= oldest)));
            }
            let (producer, is_counted) = last.expect("a row was left");
            let ranks = self.ranks(parts, &producer);
            let rest = ranks.end - ranks.start.max(next);
            (producers, messages, next) = (producers + u64::from(rest > 0 && !is_counted), messages + rest, ranks.end);
        }
        (producers, messages)
    }

    /// The number of stored messages, including forgotten ones.
    pub(super) fn rows(&self) -> u64 {
        self.by_age.len()
    }

    /// Passes the rows from a rank on to a function until it returns false: `None` for a forgotten
    /// message. The messages of a producer follow each other, the oldest first.
    pub(super) fn visit(
        &self,
        parts: Parts<'_>,
        rank: u64,
        mut visitor: impl FnMut(Option<(Message<'_>, Id)>) -> bool,
    ) {
        let oldest = self.oldest(parts);
        for row in self.by_age.range(parts, rank.min(self.rows())..u64::MAX, false) {
            let (message, age, id) = split(&row);
            if !visitor((age >= oldest).then_some((message, id))) {
                break;
            }
        }
    }
}
