//! Streams and their consumer groups.
//!
//! The body of a stream's record has the fields of [`Stream`] in their order. There, an id is two
//! numbers: milliseconds and sequence. The entries are a [`Deque`]. The key of an entry is its id
//! in 16 bytes, big-endian. Its value is the number of its fields and values, and then each of them
//! after its length. `group.rs` and `producers.rs` describe the parts that hold groups and the
//! messages of XADD IDMP, so the record does not grow with them.

mod claim;
mod delete;
mod entries;
mod group;
mod id;
mod idempotence;
mod info;
mod manage;
mod order;
mod pending;
mod producers;
mod read;
mod release;
mod restore;
mod transfer;
mod trim;

use std::ops::{Range, RangeInclusive};

use outboard_sdk::{Command, Error, Result, concat_commands};

use crate::keyspace::{Collection, Database, Kind, Open, Parts};
use crate::output::Output;
use crate::tree::{Deque, End};
use id::Id;
use outboard_lua::codec::{Reader, put_number};
pub(crate) use restore::RestoredStream;
pub(crate) use transfer::{
    export, import_consumers, import_entries, import_pending, import_producers, needs_redis_8_8,
};

pub(crate) const COMMANDS: &[Command] = concat_commands![
    entries::COMMANDS,
    trim::COMMANDS,
    delete::COMMANDS,
    idempotence::COMMANDS,
    read::COMMANDS,
    claim::COMMANDS,
    release::COMMANDS,
    manage::COMMANDS,
    info::COMMANDS
];

const NO_SUCH_KEY: Error = Error::constant("ERR no such key");

/// Approximate trimming removes runs of this many entries.
const RUN_ENTRIES: u64 = 100;

#[derive(Default)]
pub(crate) struct Stream {
    /// The id after which the next entry must come.
    last_id: Id,
    /// The id of the first entry, or 0-0 if there is none.
    first_id: Id,
    /// The greatest id that XDEL has removed.
    max_deleted_id: Id,
    /// The number of entries that the stream has ever had.
    added: u64,
    /// The number of entries that are missing at the start of the first run.
    run_gone: u64,
    group_count: u64,
    entries: Deque,
}

impl Collection for Stream {
    const KIND: Kind = Kind::Stream;

    fn decode(body: &mut Reader<'_>) -> Stream {
        let [last_id, first_id, max_deleted_id] = std::array::from_fn(|_| Id::decode(body));
        let [added, run_gone, group_count] = std::array::from_fn(|_| body.number());
        Stream { last_id, first_id, max_deleted_id, added, run_gone, group_count, entries: Deque::decode(body) }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        [self.last_id, self.first_id, self.max_deleted_id].into_iter().for_each(|id| id.encode(out));
        [self.added, self.run_gone, self.group_count].into_iter().for_each(|number| put_number(out, number));
        self.entries.encode(out);
    }

    fn is_gone(&self) -> bool {
        false
    }
}

impl Stream {
    #[inline(always)]
    fn len(&self) -> u64 {
        self.entries.len()
    }

    /// The number of entries before an id.
    fn rank(&self, parts: Parts<'_>, id: Id) -> u64 {
        if id <= self.first_id { 0 } else { self.entries.search(parts, &id.key()).unwrap_or_else(|rank| rank) }
    }

    /// The number of entries up to an id, including it.
    fn rank_after(&self, parts: Parts<'_>, id: Id) -> u64 {
        id.next().filter(|_| id < self.last_id).map_or(self.len(), |next| self.rank(parts, next))
    }

    /// The ranks of up to `count` entries after an id.
    fn ranks_after(&self, parts: Parts<'_>, id: Id, count: u64) -> Range<u64> {
        let start = self.rank_after(parts, id);
        start..self.len().min(start.saturating_add(count))
    }

    fn ranks(&self, parts: Parts<'_>, ids: &RangeInclusive<Id>) -> Range<u64> {
        let start = self.rank(parts, *ids.start());
        start..self.rank_after(parts, *ids.end()).max(start)
    }

    fn id_at(&self, parts: Parts<'_>, rank: u64) -> Option<Id> {
        self.entries.key_at(parts, rank).map(|key| Id::from_key(&key))
    }

    /// Appends the entries with these ranks to a reply as an array, and returns their ids.
    fn reply(&self, out: &mut Output, parts: Parts<'_>, ranks: Range<u64>, from: End) -> Vec<Id> {
        let mut ids = Vec::new();
        out.array((ranks.end - ranks.start) as usize);
        self.entries.visit(parts, ranks, from, &mut |key, fields| {
            ids.push(Id::from_key(key));
            reply_entry(out, Id::from_key(key), fields);
            true
        });
        ids
    }

    /// Updates what depends on the first entry, after `count` entries were removed at the start.
    fn on_first_removed(&mut self, parts: Parts<'_>, count: u64) {
        self.first_id = self.id_at(parts, 0).unwrap_or_default();
        self.run_gone = if self.len() == 0 { 0 } else { (self.run_gone + count) % RUN_ENTRIES };
    }

    /// Whether XDEL may have left a gap among the entries from this id on.
    fn has_gap_from(&self, id: Id) -> bool {
        self.len() > 0 && self.max_deleted_id != Id::MIN && self.max_deleted_id >= id.max(self.first_id)
    }

    /// The number of entries that were ever added up to this id, where that is known.
    fn added_until(&self, id: Id) -> Option<u64> {
        if self.added == 0 || id == self.last_id || (self.len() == 0 && id < self.last_id) {
            return Some(self.added);
        }
        let is_known = id < self.last_id && id <= self.first_id && !self.has_gap_from(Id::MIN);
        is_known.then(|| self.added - self.len() + u64::from(id == self.first_id))
    }
}

fn reply_entry(out: &mut Output, id: Id, fields: &[u8]) {
    reply_fields(out.array(2).value(id), fields);
}

fn reply_fields<'o>(out: &'o mut Output, fields: &[u8]) -> &'o mut Output {
    let mut reader = Reader(fields);
    out.array(reader.number() as usize);
    while !reader.is_empty() {
        out.bulk(reader.bytes());
    }
    out
}

/// Opens a stream that must exist.
fn existing<'k>(database: &mut Database<'_, '_>, key: &'k [u8]) -> Result<Open<'k, Stream>> {
    Some(database.collection(key)?).filter(Open::exists).ok_or(NO_SUCH_KEY)
}

/// The limit that a COUNT means, which is none unless it is positive.
fn limit_of(count: i64) -> u64 {
    if count > 0 { count as u64 } else { u64::MAX }
}

fn no_key_or_group(key: &[u8], group: &[u8], suffix: &str) -> Error {
    let [key, group] = [key, group].map(Error::quote);
    Error::new(format!("NOGROUP No such key '{key}' or consumer group '{group}'{suffix}"))
}

fn no_group(key: &[u8], group: &[u8]) -> Error {
    let [key, group] = [key, group].map(Error::quote);
    Error::new(format!("NOGROUP No such consumer group '{group}' for key name '{key}'"))
}

fn subcommand_syntax(command: &str, subcommand: &str) -> Error {
    Error::new(format!("ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {command} HELP."))
}

/// The reply to HELP: a line for each subcommand.
fn help(out: &mut Output, subcommands: &[Command]) -> Output {
    out.array(subcommands.len());
    for command in subcommands {
        out.value(outboard_sdk::SimpleString(command.summary));
    }
    out.done()
}
