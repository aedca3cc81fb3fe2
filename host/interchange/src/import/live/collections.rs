//! Reads a value of a Redis server with as many commands as it needs. The elements of a reply are
//! passed on while it arrives, because nothing tells their size beforehand.

use std::io;

use super::hash;
use super::server::{Head, Server, Value, unexpected};
use crate::encoding::show;
use crate::import::collector::{Collector, Fields, RANGE_BYTES, now_ms, word};
use crate::loss::Loss;
use crate::piece::{HASH, Kind, LIST, SET, STREAM, STREAM_GROUP, STREAM_PENDING, stream_id};
use bytes::Bytes;
use redis_rdb::Producers;
use redis_rdb::read::{Fixed, Input, Item, Type};

/// Number of elements that one command asks for.
pub(super) const COUNT: u64 = 256;
/// A longer stream is not asked for as a whole, because that would hold up the server.
const DUMPED_ENTRIES_MAX: u64 = 10_000;

/// What the next command reads.
enum Step {
    /// A page of a hash, a set or a sorted set, from this cursor on.
    Scan(Bytes),
    /// A hash whose fields can expire.
    Hash(hash::Pages),
    /// Elements of a list from this index on.
    Elements(u64),
    /// Bytes of a string of this length, from this offset on.
    Bytes {
        length: u64,
        offset: u64,
    },
    /// The counters of a stream.
    Stream,
    /// Its entries between these ids.
    Entries {
        start: Bytes,
        last: Bytes,
        has_groups: bool,
    },
    Groups,
    /// The consumers of the last group.
    Consumers,
    /// Its pending entries from this id on.
    Pending(Bytes),
    /// The messages that `XADD IDMP` remembers, which only DUMP tells.
    Messages,
    Done,
}

/// A key that is being read.
pub(super) struct Collection {
    key: Collector,
    step: Step,
    /// The headers of the groups that remain.
    groups: Vec<[Bytes; 3]>,
    /// The settings and counters of a stream that uses `XADD IDMP`.
    producers: Option<Producers>,
    /// Whether [`Step::Messages`] is still to come.
    has_messages: bool,
}

impl Collection {
    pub(super) fn new(key: Collector) -> Collection {
        let step = if key.kind() == LIST {
            Step::Elements(0)
        } else if key.kind() == STREAM {
            Step::Stream
        } else {
            Step::Scan("0".into())
        };
        Collection { key, step, groups: Vec::new(), producers: None, has_messages: false }
    }

    /// Begins to read a string of more than 1 MiB.
    pub(super) fn long_string(key: Collector, length: u64) -> Collection {
        Collection {
            key,
            step: Step::Bytes { length, offset: 0 },
            groups: Vec::new(),
            producers: None,
            has_messages: false,
        }
    }

    /// Begins to read a hash with the expiries of its fields.
    pub(super) fn expiring_hash(key: Collector) -> Collection {
        Collection {
            key,
            step: Step::Hash(hash::Pages::new()),
            groups: Vec::new(),
            producers: None,
            has_messages: false,
        }
    }

    /// Whether the rest can take much memory: the groups of a stream, or long fields of a hash.
    pub(super) fn must_be_alone(&self) -> bool {
        matches!(self.step, Step::Groups) || matches!(&self.step, Step::Hash(pages) if pages.is_alone())
    }

    /// The next command, or `None` if there is nothing more to read.
    pub(super) fn request(&self) -> Option<Vec<Bytes>> {
        if self.key.is_ignored() {
            return None;
        }
        let (key, count) = (self.key.key().clone(), word(COUNT));
        let group = || Some(self.groups.last()?[0].clone());
        Some(match &self.step {
            Step::Scan(cursor) => {
                let scans = [(HASH, "HSCAN"), (SET, "SSCAN")];
                let name =
                    scans.into_iter().find(|(kind, _)| *kind == self.key.kind()).map_or("ZSCAN", |(_, name)| name);
                vec![name.into(), key, cursor.clone(), "COUNT".into(), count]
            }
            Step::Hash(pages) => return pages.request(key),
            Step::Elements(index) => vec!["LRANGE".into(), key, word(index), word(index + COUNT - 1)],
            Step::Bytes { offset, .. } => vec!["GETRANGE".into(), key, word(offset), word(offset + RANGE_BYTES - 1)],
            Step::Stream => vec!["XINFO".into(), "STREAM".into(), key],
            Step::Entries { start, last, .. } => {
                vec!["XRANGE".into(), key, start.clone(), last.clone(), "COUNT".into(), count]
            }
            Step::Groups => vec!["XINFO".into(), "GROUPS".into(), key],
            Step::Consumers => vec!["XINFO".into(), "CONSUMERS".into(), key, group()?],
            Step::Pending(start) => vec!["XPENDING".into(), key, group()?, start.clone(), "+".into(), count],
            Step::Messages => vec!["DUMP".into(), key],
            Step::Done => return None,
        })
    }

    pub(super) fn finish(mut self) {
        self.producers.into_iter().for_each(|producers| self.key.begin_producers(producers));
        self.key.finish();
    }

    /// Reads the reply to the last request, and chooses the next step.
    pub(super) fn read_reply(&mut self, server: &mut Server) -> io::Result<()> {
        if matches!(self.step, Step::Messages) {
            self.step = Step::Done;
            if server.receive()?.into_bytes().and_then(|payload| self.on_payload(&payload)).is_none() {
                self.leave_out_messages();
            }
            return Ok(());
        }
        let is_short = matches!(self.step, Step::Stream | Step::Groups);
        let head = if is_short { Head::Whole(server.receive()?) } else { server.begin()? };
        let next = match (std::mem::replace(&mut self.step, Step::Done), head) {
            (_, Head::Whole(Value::Error(why))) => Err(why),
            (step, head) => self.advance(step, head, server)?.ok_or_else(|| "a reply is too large or invalid".into()),
        };
        match next {
            Ok(step) => self.step = step,
            Err(why) => self.key.refuse(&why),
        }
        if self.has_messages && self.request().is_none() {
            (self.step, self.has_messages) = (Step::Messages, false);
        }
        Ok(())
    }

    /// Returns the next step, or `None` if the reply was read to its end and is of no use.
    fn advance(&mut self, step: Step, head: Head, server: &mut Server) -> io::Result<Option<Step>> {
        Ok(match (step, head) {
            (Step::Scan(_), Head::Array(2)) => {
                let (cursor, kind) = (server.word()?.ok(), self.key.kind());
                for _ in 0..server.array()? / if kind == SET { 1 } else { 2 } {
                    let first = server.word()?;
                    if kind == SET {
                        self.key.push([first]);
                    } else if kind == HASH {
                        self.key.push([first, server.word()?]);
                    } else {
                        self.key.push([server.word()?, first]);
                    }
                }
                cursor.map(|cursor| if cursor == "0" { Step::Done } else { Step::Scan(cursor) })
            }
            (Step::Hash(pages), head) => pages.advance(&head, server, &mut self.key)?.map(Step::Hash),
            (Step::Elements(index), Head::Array(length)) => {
                (0..length).try_for_each(|_| server.word().map(|element| self.key.push([element])))?;
                Some(if length < COUNT { Step::Done } else { Step::Elements(index + COUNT) })
            }
            (Step::Bytes { length, offset }, Head::Whole(Value::Bytes(mut bytes))) => {
                bytes.truncate((length - offset) as usize);
                self.key.push_range(offset, bytes);
                let offset = offset + RANGE_BYTES;
                Some(if offset < length { Step::Bytes { length, offset } } else { Step::Done })
            }
            (Step::Stream, Head::Whole(info)) => self.on_stream(&info),
            (Step::Entries { last, has_groups, .. }, Head::Array(length)) => {
                let mut id = Bytes::new();
                for _ in 0..length {
                    id = self.read_entry(server)?;
                }
                Some(match id_after(&id, length) {
                    Some(start) => Step::Entries { start, last, has_groups },
                    None if has_groups => {
                        self.key.flush();
                        Step::Groups
                    }
                    None => Step::Done,
                })
            }
            (Step::Groups, Head::Whole(groups)) => self.on_groups(groups),
            (Step::Consumers, Head::Array(length)) => {
                self.section(STREAM_GROUP);
                let mut is_valid = true;
                for _ in 0..length {
                    is_valid &= self.on_consumer(&server.receive()?).is_some();
                }
                is_valid.then(|| Step::Pending("-".into()))
            }
            (Step::Pending(_), Head::Array(length)) => {
                self.section(STREAM_PENDING);
                let mut id = Some(Bytes::new());
                for _ in 0..length {
                    id = id.and(self.on_pending(server.receive()?));
                }
                id.map(|id| id_after(&id, length).map_or_else(|| self.next_group(), Step::Pending))
            }
            _ => return Err(unexpected(self.key.kind().name)),
        })
    }

    fn on_stream(&mut self, info: &Value) -> Option<Step> {
        // Servers before version 7 lack the last two.
        let last = info.field("last-generated-id")?.to_word()?;
        let max_deleted_id = info.field("max-deleted-entry-id").and_then(Value::to_word);
        let added = info.field("entries-added").or(info.field("length"))?.to_word()?;
        self.key.set_header(vec![last.clone(), max_deleted_id.unwrap_or("0-0".into()), added]);
        let number = |name| info.field(name).and_then(Value::to_number);
        if let [Some(duration_s), Some(size_max), Some(added), Some(duplicates)] =
            ["idmp-duration", "idmp-maxsize", "iids-added", "iids-duplicates"].map(number)
        {
            let producers = Producers { duration_s, size_max, added, duplicates };
            self.producers = Some(producers).filter(|producers| *producers != Producers::DEFAULT);
        }
        self.has_messages = number("iids-tracked") > Some(0);
        if self.has_messages && number("length") > Some(DUMPED_ENTRIES_MAX) {
            self.has_messages = false;
            self.leave_out_messages();
        }
        let has_groups = info.field("groups").and_then(Value::to_number) != Some(0);
        Some(Step::Entries { start: "-".into(), last, has_groups })
    }

    /// Takes the messages from the DUMP of a stream.
    fn on_payload(&mut self, payload: &[u8]) -> Option<()> {
        let (mut body, version) = redis_rdb::payload::open(payload)?;
        let mut input = Input::of_payload(&mut body);
        let read = Type::of(input.byte().ok()?, version.dialect)?.read(&mut input, &crate::spool::spool, &mut |item| {
            if let Item::Producers(producers) = item {
                self.producers = None;
                self.key.begin_producers(producers);
            } else if let Item::Message { producer, name, id } = item {
                self.key.push([producer.map(Bytes::from), name.map(Bytes::from), Ok(word(id))]);
            }
            Ok(())
        });
        read.ok()
    }

    fn leave_out_messages(&self) {
        self.key.sink().leave_out(
            Loss::Streams,
            format!("the ids by which XADD IDMP finds repetitions in {}", show(self.key.key())),
        );
    }

    /// Reads an entry of a stream, and returns its id.
    fn read_entry(&mut self, server: &mut Server) -> io::Result<Bytes> {
        let (2, Ok(id)) = (server.array()?, server.word()?) else { return Err(unexpected("XRANGE")) };
        let mut fields = Fields::default();
        (0..server.array()?).try_for_each(|_| server.word().map(|word| fields.push(word)))?;
        self.key.push(fields.into_element(id.clone()));
        Ok(id)
    }

    fn on_groups(&mut self, groups: Value) -> Option<Step> {
        for group in groups.into_array()?.iter().rev() {
            let [name, last_id] = ["name", "last-delivered-id"].map(|name| group.field(name)?.to_word());
            let read = group.field("entries-read").and_then(Value::to_number).map(word);
            self.groups.push([name?, last_id?, read.unwrap_or_default()]);
        }
        Some(Step::Consumers)
    }

    fn on_consumer(&mut self, consumer: &Value) -> Option<()> {
        let (name, idle_ms) = (consumer.field("name")?.to_word()?, consumer.field("idle")?.to_number()?);
        let active_ms = consumer.field("inactive").map_or(Some(idle_ms), Value::to_number).map(ago);
        self.key.push([name, ago(idle_ms), active_ms.unwrap_or_default()].map(Ok));
        Some(())
    }

    /// Adds a pending entry, and returns its id.
    fn on_pending(&mut self, row: Value) -> Option<Bytes> {
        let [id, consumer, idle_ms, deliveries] = row.into_tuple()?;
        let id = id.to_word()?;
        // After XNACK, an entry has the empty consumer and no idle time, and can be claimed at once.
        let delivered_ms = if idle_ms == Value::Integer(-1) { word(0) } else { ago(idle_ms.to_number()?) };
        self.key.push([id.clone(), consumer.to_word()?, delivered_ms, deliveries.to_word()?].map(Ok));
        Some(id)
    }

    fn section(&mut self, kind: &'static Kind) {
        self.key.section(kind, self.groups.last().expect("a request has named this group"));
    }

    /// Without a further group, the step has no request.
    fn next_group(&mut self) -> Step {
        self.groups.pop();
        Step::Consumers
    }
}

fn ago(idle_ms: u64) -> Bytes {
    word(now_ms().saturating_sub(idle_ms))
}

/// The id after the last of `count` elements, unless there can be no further ones.
fn id_after(id: &[u8], count: u64) -> Option<Bytes> {
    let (ms, sequence) = stream_id(id).filter(|_| count >= COUNT)?;
    let next = (u128::from(ms) << 64 | u128::from(sequence)).checked_add(1)?;
    Some(format!("{}-{}", next >> 64, next as u64).into())
}
