//! Turns the snapshot files of Redis and Valkey (`dump.rdb`) into pieces, with bounded memory. The
//! crate `redis-rdb` knows their format.

use std::io::{self, Read};

use super::collector::{Collector, Scope, Word, check_key, now_ms, word};
use super::commands::Postponed;
use super::library;
use super::modules::{self, TypeNames};
use super::sink::{Event, Omission, Sink};
use crate::loss::Loss;
use crate::piece::{HASH, LIST, Piece, RDB_VALUE, SET, SORTED_SET, STREAM, STREAM_GROUP, STREAM_PENDING, STRING};
use crate::spool::spool;
use crate::types::Types;
use bytes::Bytes;
use redis_rdb::read::{self, File, Item, Kind, Record};

pub(super) use redis_rdb::read::is_file as is_rdb;

/// What a snapshot has, apart from its data.
pub(super) struct Summary {
    /// The types of modules that its keys have.
    pub(super) types: TypeNames,
    pub(super) keys: u64,
    /// The number of bytes that follow it.
    pub(super) rest_bytes: u64,
}

/// Reads a whole file. Returns the types of modules that its keys have.
pub(super) fn read(source: &mut dyn Read, scope: Scope, sink: &Sink) -> io::Result<TypeNames> {
    let Summary { types, rest_bytes, .. } = read_snapshot(source, scope, sink, None)?;
    if rest_bytes > 0 {
        let what = format!("{rest_bytes} bytes after the snapshot, which are not the commands of an append-only file");
        sink.leave_out(Loss::Writes, what);
    }
    Ok(types)
}

/// Reads a snapshot. If commands will follow, its expiries are `postponed`.
pub(super) fn read_snapshot(
    source: &mut dyn Read,
    scope: Scope,
    sink: &Sink,
    mut postponed: Option<&mut Postponed>,
) -> io::Result<Summary> {
    let (mut file, mut keys, mut types) = (File::open(source)?, 0, TypeNames::new());
    loop {
        match file.record()? {
            Record::Key { database, key, expires_ms, value } => {
                keys += 1;
                let key = shared(key);
                let name = scope.database(database).zip(key.clone().ok());
                let mut postpone = |field: Option<&[u8]>, ms: u64| match (&mut postponed, &name) {
                    (Some(postponed), Some((database, key))) => postponed.add(*database, key, field, ms),
                    _ => ms,
                };

                let expires_ms = expires_ms.map(|ms| postpone(None, ms));
                let mut reading =
                    Value::new(begin(sink, scope, keys, database, key, value.kind, expires_ms), scope.types);
                file.value(value, &spool, &mut |mut item| {
                    if let (Item::Module { id, .. }, false) = (&item, scope.ignores(database)) {
                        modules::remember(&mut types, *id);
                    } else if let Item::Field(Ok(field), _, Some(ms)) = &mut item {
                        *ms = postpone(Some(field), *ms);
                    }
                    reading.add(item);
                    Ok(())
                })?;
                reading.key.finish();
            }
            Record::Foreign(key, name) => {
                keys += 1;
                sink.send(Event::LeftOut(Omission::Type { name, key: shared(key).unwrap_or_default() }));
            }
            Record::Library(source) => library::offer(sink, keys, shared(source)),
            Record::ModuleData(id, fields) => modules::offer_data(sink, scope, keys, id, fields),
            Record::KeyMetadata => {
                sink.leave_out(Loss::ModuleData, format!("what a module has attached to key {}", keys + 1))
            }
            Record::End(rest_bytes) => return Ok(Summary { types, keys, rest_bytes }),
        }
    }
}

/// Begins the key with the number `at`. If it is not imported, this says why, and its value is
/// ignored.
fn begin(sink: &Sink, scope: Scope, at: u64, number: u64, key: Word, kind: Kind, expires_ms: Option<u64>) -> Collector {
    let kind = match kind {
        Kind::String => STRING,
        Kind::List => LIST,
        Kind::Set => SET,
        Kind::SortedSet => SORTED_SET,
        Kind::Hash => HASH,
        Kind::Stream => STREAM,
        Kind::Module => RDB_VALUE,
    };
    let ignored = Collector::new(&Sink::discarding(), at, Piece::new(Bytes::new(), kind, None));
    sink.send(match (check_key(key), scope.database(number)) {
        _ if scope.ignores(number) => return ignored,
        (key, database) if expires_ms.is_some_and(|expires_ms| expires_ms < now_ms()) => {
            if let (Ok(key), Some(database), Some(expires_ms)) = (key, database, expires_ms) {
                sink.expired((database, key), None, expires_ms);
            }
            Event::Expired
        }
        (_, None) => Event::LeftOut(Omission::Database { number, keys: 1 }),
        (Err(what), _) => Event::Refused { at, what, abandoned: None },
        // The writer leaves out the types of modules, under their own names.
        (Ok(key), _) if ![STRING, RDB_VALUE].contains(&kind) && scope.types == Types::Strings => {
            Event::LeftOut(Omission::Type { name: kind.name.to_owned(), key })
        }
        (Ok(key), Some(database)) => {
            return Collector::new(sink, at, Piece { database, ..Piece::new(key, kind, expires_ms) });
        }
    });
    ignored
}

fn shared(word: read::Word) -> Word {
    word.map(Bytes::from)
}

fn optional(number: Option<u64>) -> Bytes {
    number.map(word).unwrap_or_default()
}

/// The value that is being read.
struct Value {
    key: Collector,
    types: Types,
    /// The header of the pieces of the last group of a stream.
    group: [Bytes; 3],
    /// The consumer of the next pending entries.
    consumer: Word,
}

impl Value {
    fn new(key: Collector, types: Types) -> Value {
        Value { key, types, group: Default::default(), consumer: Ok(Bytes::new()) }
    }

    fn add(&mut self, item: Item) {
        let key = &mut self.key;
        if key.is_ignored() {
            return;
        }
        match item {
            Item::String(value) => key.set_header(vec![value.into()]),
            Item::LongString(length) => key.begin_long_string(length, self.types),
            Item::Range(offset, bytes) => key.push_range(offset, bytes.into()),
            Item::Element(element) => key.push([shared(element)]),
            Item::Field(field, _, Some(expires_ms)) if expires_ms < now_ms() => {
                key.skip_field(&field.unwrap_or_default(), expires_ms);
            }
            Item::Field(field, value, expires_ms) => key.push_field(shared(field), shared(value), expires_ms),
            // This has the fewest digits that give the same number.
            Item::Scored(member, score) => key.push([Ok(format!("{score:?}").into()), shared(member)]),
            Item::Entry(id, fields) => {
                // The counters come after the entries in the file. The last piece raises them.
                key.set_header(vec![word(id), "0-0".into(), "0".into()]);
                let count = fields.as_ref().map(|words| word(words.len())).map_err(|error| *error);
                let words = fields.unwrap_or_default().into_iter().map(|word| Ok(word.into()));
                key.push([Ok(word(id)), count].into_iter().chain(words));
            }
            Item::Counters { last_id, max_deleted_id, added, .. } => {
                key.set_header(vec![word(last_id), word(max_deleted_id), word(added)]);
            }
            Item::Group { name: Err(_), .. } => key.refuse("the name of a group is too long"),
            Item::Group { name: Ok(name), last_id, entries_read } => {
                self.group = [name.into(), word(last_id), optional(entries_read)];
                key.section(STREAM_GROUP, &self.group);
            }
            Item::Consumer { name, seen_ms, active_ms } => {
                self.consumer = shared(name);
                key.section(STREAM_GROUP, &self.group);
                key.push([self.consumer.clone(), Ok(word(seen_ms)), Ok(optional(active_ms))]);
            }
            Item::Released => self.consumer = Ok(Bytes::new()),
            Item::Pending { id, delivered_ms, deliveries } => {
                key.section(STREAM_PENDING, &self.group);
                key.push([Ok(word(id)), self.consumer.clone(), Ok(word(delivered_ms)), Ok(word(deliveries))]);
            }
            Item::Module { id, fields, more } => modules::add_fields(key, id, fields, more),
            Item::Producers(producers) => key.begin_producers(producers),
            Item::Message { producer, name, id } => key.push([shared(producer), shared(name), Ok(word(id))]),
        }
    }
}
