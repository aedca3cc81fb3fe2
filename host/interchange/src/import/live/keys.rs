//! Reads the keys of one database: SCAN lists them, and pipelined commands fetch their values and
//! expiries.
//!
//! SCAN returns every key that exists during the whole import, some of them more than once. Keys
//! that change meanwhile have their old value, their new one or parts of both.

use std::collections::VecDeque;
use std::io;

use super::collections::Collection;
use super::hash::FieldExpiries;
use super::server::{Long, Server, Value, unexpected};
use super::{hash, rules};
use crate::encoding::show;
use crate::import::collector::{Collector, check_key, now_ms};
use crate::import::sink::{Event, Omission, Sink, weight};
use crate::import::{modules, series};
use crate::piece::{HASH, LIST, Piece, RDB_VALUE, SET, SORTED_SET, STREAM, STRING};
use crate::types::Types;
use bytes::Bytes;
use outboard_wire::limits::VALUE_BYTES_MAX;
use redis_rdb::module::TypeId;

/// Number of keys that the server examines for one page.
const PAGE_KEYS: &str = "500";
/// Maximum memory for the keys of a page, in bytes. It holds that many of the longest keys.
const PAGE_BYTES_MAX: usize = 40 << 20;
/// The keys or values that are asked for at once end at this size, in bytes.
const BATCH_BYTES: usize = 4 << 20;
/// Maximum number of collections that are read at the same time.
const COLLECTIONS_AT_ONCE: usize = 32;

/// Reads the databases of a server.
pub(super) struct Keys<'a> {
    server: &'a mut Server,
    sink: &'a Sink,
    types: Types,
    /// The number of keys so far, on all shards.
    count: &'a mut u64,
    /// Servers before version 7 tell only the time that is left.
    has_expiry_times: bool,
    /// Whether the server tells the expiries of hash fields. It is asked at the first hash.
    field_expiries: Option<FieldExpiries>,
}

impl<'a> Keys<'a> {
    pub(super) fn new(server: &'a mut Server, sink: &'a Sink, types: Types, count: &'a mut u64) -> Keys<'a> {
        Keys { server, sink, types, count, has_expiry_times: true, field_expiries: None }
    }

    /// Whether hashes were read without the expiries of their fields.
    pub(super) fn lacks_field_expiries(&self) -> bool {
        self.field_expiries.is_some_and(|expiries| expiries != FieldExpiries::Told)
    }

    /// Whether that is so because the user may not ask for them.
    pub(super) fn are_field_expiries_denied(&self) -> bool {
        self.field_expiries == Some(FieldExpiries::Denied)
    }

    /// Reads the database with this number. Its pieces name the database `target`.
    pub(super) fn read(&mut self, number: u64, target: Option<u8>) -> io::Result<()> {
        if number > 0 {
            self.server.call(["SELECT", &number.to_string()])?;
        }
        let mut cursor = Bytes::from("0");
        loop {
            let keys = self.page(&mut cursor)?;
            for batch in batches(keys, Bytes::len) {
                self.read_keys(&batch, target)?;
            }
            if cursor == "0" {
                return Ok(());
            }
        }
    }

    /// Whether the expiries so far were exact. Otherwise they are off by the time of a request.
    pub(super) fn has_exact_expiries(&self) -> bool {
        self.has_expiry_times
    }

    /// Like [`Keys::page`], but fails at a key that is too long.
    pub(super) fn all_of_page(&mut self, cursor: &mut Bytes) -> io::Result<Vec<Bytes>> {
        let (before, keys) = (*self.count, self.page(cursor)?);
        if *self.count == before { Ok(keys) } else { Err(io::Error::other("a key is too long for the cluster")) }
    }

    /// Lists the next page of keys, and advances the cursor.
    fn page(&mut self, cursor: &mut Bytes) -> io::Result<Vec<Bytes>> {
        self.server.send([b"SCAN".as_slice(), cursor, b"COUNT", PAGE_KEYS.as_bytes()]);
        let (2, Ok(next)) = (self.server.array()?, self.server.word()?) else { return Err(unexpected("SCAN")) };
        *cursor = next;
        let (mut keys, mut bytes) = (Vec::new(), 0);
        for _ in 0..self.server.array()? {
            match check_key(self.server.word()?) {
                Ok(key) => {
                    bytes += weight([&key]);
                    keys.push(key);
                }
                Err(what) => self.sink.refuse(self.next_number(), what),
            }
            if bytes > PAGE_BYTES_MAX {
                return Err(io::Error::other("SCAN returns far more keys than it was asked for"));
            }
        }
        // The pieces of a key must not be mixed with those of its duplicate.
        keys.sort_unstable();
        keys.dedup();
        Ok(keys)
    }

    /// Reads these keys of the selected database. Those that do not exist are skipped.
    pub(super) fn read_keys(&mut self, keys: &[Bytes], database: Option<u8>) -> io::Result<()> {
        let (names, expiries) = (self.server.call_each("TYPE", keys)?, self.expiries(keys)?);
        let (mut strings, mut of_modules, mut collections) = (Vec::new(), Vec::new(), VecDeque::new());
        for ((key, name), expiry) in keys.iter().cloned().zip(names).zip(expiries) {
            let (name, expires_ms) = match (name, expiry) {
                // The key was deleted meanwhile.
                (_, Value::Integer(-2)) => continue,
                (Value::Bytes(name), _) if name == "none" => continue,
                (Value::Bytes(name), expiry @ Value::Integer(_)) => (name, expiry.to_number()),
                (Value::Error(why), _) | (_, Value::Error(why)) => {
                    self.refuse(&key, &why);
                    continue;
                }
                _ => return Err(unexpected("TYPE")),
            };
            if TypeId::new(&name, 0).is_some() && self.types == Types::All {
                of_modules.push((name, Piece { database, ..Piece::new(key, RDB_VALUE, expires_ms) }));
                continue;
            }
            let kind = [STRING, LIST, SET, HASH, SORTED_SET, STREAM].into_iter().find(|kind| name == kind.name);
            let Some(kind) = kind.filter(|kind| *kind == STRING || self.types == Types::All) else {
                self.sink.send(Event::LeftOut(Omission::Type { name: show(&name), key }));
                continue;
            };
            let piece = Piece { database, ..Piece::new(key, kind, expires_ms) };
            if kind == HASH && self.field_expiries.is_none() {
                self.field_expiries = Some(hash::field_expiries(self.server, &piece.key)?);
            }
            if kind == STRING {
                strings.push(piece);
            } else if kind == HASH && !self.lacks_field_expiries() {
                collections.push_back(Collection::expiring_hash(self.collector(piece)));
            } else {
                collections.push_back(Collection::new(self.collector(piece)));
            }
        }
        self.read_strings(strings, &mut collections)?;
        of_modules.chunks(COLLECTIONS_AT_ONCE).try_for_each(|pieces| self.read_dumps(pieces))?;
        self.read_collections(collections)
    }

    /// Returns the replies of PEXPIRETIME, or the same computed from those of PTTL.
    fn expiries(&mut self, keys: &[Bytes]) -> io::Result<Vec<Value>> {
        if self.has_expiry_times {
            let times = self.server.call_each("PEXPIRETIME", keys)?;
            self.has_expiry_times = times.iter().any(|time| matches!(time, Value::Integer(_)));
            if self.has_expiry_times {
                return Ok(times);
            }
        }
        let (left, now_ms) = (self.server.call_each("PTTL", keys)?, now_ms());
        let time = |left: Value| left.to_number().map_or(left, |ms| Value::Integer((now_ms + ms).cast_signed()));
        Ok(left.into_iter().map(time).collect())
    }

    /// Reads the strings that every engine takes as one argument, and adds the others to `long`.
    fn read_strings(&mut self, strings: Vec<Piece>, long: &mut VecDeque<Collection>) -> io::Result<()> {
        let keys: Vec<Bytes> = strings.iter().map(|piece| piece.key.clone()).collect();
        let mut short = Vec::new();
        for (piece, length) in strings.into_iter().zip(self.server.call_each("STRLEN", &keys)?) {
            if let Value::Error(why) = length {
                self.refuse(&piece.key, &why);
                continue;
            }
            let length = length.to_number().ok_or_else(|| unexpected("STRLEN"))?;
            if length <= VALUE_BYTES_MAX as u64 {
                short.push((piece, length as usize));
            } else {
                let mut key = self.collector(piece);
                key.begin_long_string(length, self.types);
                long.push_back(Collection::long_string(key, length));
            }
        }
        // The batches spare the server's memory.
        for batch in batches(short, |(_, length)| *length) {
            batch.iter().for_each(|(piece, _)| self.server.send([b"GET".as_slice(), &piece.key]));
            for (piece, _) in batch {
                match self.server.receive()? {
                    Value::Bytes(value) => self.sink.piece(self.next_number(), Piece { header: vec![value], ..piece }),
                    // The key was deleted meanwhile.
                    Value::Nil => {}
                    Value::Error(why) => self.refuse(&piece.key, &why),
                    Value::TooLong => self.refuse(&piece.key, "it has grown during the import"),
                    Value::Integer(_) | Value::Array(_) => return Err(unexpected("GET")),
                }
            }
        }
        Ok(())
    }

    /// Reads keys of modules' types, each of which comes with the name of its type.
    fn read_dumps(&mut self, pieces: &[(Bytes, Piece)]) -> io::Result<()> {
        pieces.iter().for_each(|(_, piece)| self.server.send([b"DUMP".as_slice(), &piece.key]));
        for (name, piece) in pieces.iter().cloned() {
            let length = match self.server.begin_string()? {
                Long::String(length) => length,
                // The key was deleted meanwhile.
                Long::Other(Value::Nil) => continue,
                Long::Other(Value::Error(why)) => {
                    self.refuse(&piece.key, &format!("its type {} needs DUMP: {why}", show(&name)));
                    continue;
                }
                Long::Other(_) => return Err(unexpected("DUMP")),
            };
            let mut key = self.collector(piece);
            match self.server.read_string(length, |payload| modules::read_payload(payload, length, &mut key))? {
                Ok(()) => key.finish(),
                Err(why) => key.refuse(&format!("the DUMP of its type {} cannot be read: {why}", show(&name))),
            }
        }
        let series = pieces.iter().filter(|(name, _)| name == series::TYPE && self.sink.has_writer());
        let keys: Vec<Bytes> = series.map(|(_, piece)| piece.key.clone()).collect();
        rules::offer(self.server, &keys, pieces[0].1.database, *self.count, self.sink)
    }

    /// Reads several collections at a time, with one open request for each.
    fn read_collections(&mut self, mut waiting: VecDeque<Collection>) -> io::Result<()> {
        let (mut asked, mut alone) = (VecDeque::<Collection>::new(), Vec::new());
        loop {
            while asked.len() < COLLECTIONS_AT_ONCE
                && let Some(collection) = waiting.pop_front()
            {
                match collection.request() {
                    Some(_) if collection.must_be_alone() => alone.push(collection),
                    Some(request) => {
                        self.server.send(request);
                        asked.push_back(collection);
                    }
                    None => collection.finish(),
                }
            }
            let Some(mut collection) = asked.pop_front() else { break };
            collection.read_reply(self.server)?;
            waiting.push_front(collection);
        }
        for mut collection in alone {
            while let Some(request) = collection.request() {
                self.server.send(request);
                collection.read_reply(self.server)?;
            }
            collection.finish();
        }
        Ok(())
    }

    fn next_number(&mut self) -> u64 {
        *self.count += 1;
        *self.count
    }

    fn collector(&mut self, piece: Piece) -> Collector {
        Collector::new(self.sink, self.next_number(), piece)
    }

    fn refuse(&mut self, key: &[u8], why: &str) {
        self.sink.refuse(self.next_number(), format!("{}: {why}", show(key)));
    }
}

/// Splits items into batches of about [`BATCH_BYTES`].
pub(super) fn batches<T>(items: Vec<T>, bytes_of: impl Fn(&T) -> usize) -> impl Iterator<Item = Vec<T>> {
    let mut items = items.into_iter();
    std::iter::from_fn(move || {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some(item) = items.next()
        {
            bytes += bytes_of(&item);
            batch.push(item);
        }
        (!batch.is_empty()).then_some(batch)
    })
}
