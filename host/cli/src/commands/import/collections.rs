//! Reads a value of a Redis server in pieces, with one command for each.

use std::io;

use super::server::{Value, unexpected};
use crate::piece::{BITMAP, HASH, LIST, Piece, SET, SORTED_SET, STREAM, STREAM_GROUP, STREAM_PENDING, stream_id};
use bytes::Bytes;

/// Number of elements that one command asks for.
const COUNT: usize = 256;
/// Size of a range of a long string, in bytes.
const RANGE_BYTES: u64 = 512 << 10;

/// What the next command reads.
enum Step {
    /// A page of a hash, a set or a sorted set, from this cursor on.
    Scan(Bytes),
    /// Elements of a list from this index on.
    Elements(usize),
    /// Bytes of a string of this length, from this offset on.
    Bytes {
        length: u64,
        offset: u64,
    },
    /// The counters of a stream.
    Stream,
    /// Its entries from this id on.
    Entries(Bytes),
    Groups,
    /// The consumers of the current group.
    Consumers,
    /// Its pending entries from this id on.
    Pending(Bytes),
    Done,
}

/// A key that is being read.
pub(super) struct Collection {
    /// The next piece, without its elements.
    next: Piece,
    step: Step,
    /// The headers of the groups that remain.
    groups: Vec<Vec<Bytes>>,
}

impl Collection {
    /// Begins with an empty piece of the key's kind.
    pub(super) fn new(next: Piece) -> Collection {
        let step = if next.kind == LIST {
            Step::Elements(0)
        } else if next.kind == STREAM {
            Step::Stream
        } else {
            Step::Scan("0".into())
        };
        Collection { next, step, groups: Vec::new() }
    }

    /// Begins to read a string that is too long for one argument.
    pub(super) fn long_string(next: Piece, length: u64) -> Collection {
        let next = Piece { kind: BITMAP, header: vec![word(length)], ..next };
        Collection { next, step: Step::Bytes { length, offset: 0 }, groups: Vec::new() }
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.next.key
    }

    /// The next command, or `None` if everything was read.
    pub(super) fn request(&self) -> Option<Vec<Bytes>> {
        let (key, count) = (self.next.key.clone(), word(COUNT));
        let first_word = || self.next.header[0].clone();
        Some(match &self.step {
            Step::Scan(cursor) => {
                let scans = [(HASH, "HSCAN"), (SET, "SSCAN")];
                let name =
                    scans.into_iter().find(|(kind, _)| *kind == self.next.kind).map_or("ZSCAN", |(_, name)| name);
                vec![name.into(), key, cursor.clone(), "COUNT".into(), count]
            }
            Step::Elements(index) => vec!["LRANGE".into(), key, word(index), word(index + COUNT - 1)],
            Step::Bytes { offset, .. } => vec!["GETRANGE".into(), key, word(offset), word(offset + RANGE_BYTES - 1)],
            Step::Stream => vec!["XINFO".into(), "STREAM".into(), key],
            Step::Entries(start) => vec!["XRANGE".into(), key, start.clone(), first_word(), "COUNT".into(), count],
            Step::Groups => vec!["XINFO".into(), "GROUPS".into(), key],
            Step::Consumers => vec!["XINFO".into(), "CONSUMERS".into(), key, first_word()],
            Step::Pending(start) => vec!["XPENDING".into(), key, first_word(), start.clone(), "+".into(), count],
            Step::Done => return None,
        })
    }

    /// Takes the reply to the last request, and returns the piece that it completes, if any.
    pub(super) fn on_reply(&mut self, reply: Value, now_ms: u64) -> io::Result<Option<Piece>> {
        let mut piece = self.next.clone();
        let is_worth_writing = self.advance(reply, now_ms, &mut piece).ok_or_else(|| unexpected(piece.kind.name))?;
        piece.more = !matches!(self.step, Step::Done);
        if !is_worth_writing && piece.more {
            return Ok(None);
        }
        self.next.part += 1;
        Ok(Some(piece))
    }

    /// Adds the elements of a reply to a piece, and chooses the next step. Returns whether the
    /// piece adds anything, or `None` for a reply of another form.
    fn advance(&mut self, reply: Value, now_ms: u64, piece: &mut Piece) -> Option<bool> {
        let ago = |idle_ms: u64| word(now_ms.saturating_sub(idle_ms));
        self.step = match self.step {
            Step::Scan(_) => {
                let [cursor, words] = reply.into_tuple()?;
                let (cursor, width) = (cursor.into_bytes()?, if piece.kind == SET { 1 } else { 2 });
                piece.elements = words.into_words()?.chunks_exact(width).map(<[Bytes]>::to_vec).collect();
                if piece.kind == SORTED_SET {
                    piece.elements.iter_mut().for_each(|element| element.reverse());
                }
                if cursor == "0" { Step::Done } else { Step::Scan(cursor) }
            }
            Step::Elements(index) => {
                piece.elements = reply.into_words()?.into_iter().map(|element| vec![element]).collect();
                if piece.elements.len() < COUNT { Step::Done } else { Step::Elements(index + COUNT) }
            }
            Step::Bytes { length, offset } => {
                let mut bytes = reply.into_bytes()?;
                bytes.truncate((length - offset) as usize);
                piece.elements.extend(bytes.iter().any(|byte| *byte != 0).then(|| vec![word(offset), bytes]));
                if offset + RANGE_BYTES < length {
                    Step::Bytes { length, offset: offset + RANGE_BYTES }
                } else {
                    Step::Done
                }
            }
            Step::Stream => {
                // Servers before version 7 lack the last two.
                let max_deleted_id = reply.field("max-deleted-entry-id").and_then(Value::to_word);
                let added = reply.field("entries-added").or(reply.field("length"))?.to_word()?;
                let last_id = reply.field("last-generated-id")?.to_word()?;
                self.next.header = vec![last_id, max_deleted_id.unwrap_or("0-0".into()), added];
                Step::Entries("-".into())
            }
            Step::Entries(_) => {
                for entry in reply.into_array()? {
                    let [id, fields] = entry.into_tuple()?;
                    let fields = fields.into_words()?;
                    piece.elements.push([vec![id.into_bytes()?, word(fields.len())], fields].concat());
                }
                self.step = id_after(piece).map_or(Step::Groups, Step::Entries);
                return Some(true);
            }
            Step::Groups => {
                for group in reply.into_array()?.iter().rev() {
                    let [name, last_id] = ["name", "last-delivered-id"].map(|name| group.field(name)?.to_word());
                    let read = group.field("entries-read").and_then(Value::to_number).map(word);
                    self.groups.push(vec![name?, last_id?, read.unwrap_or_default()]);
                }
                self.next_group()
            }
            Step::Consumers => {
                for consumer in reply.into_array()? {
                    let (name, idle_ms) = (consumer.field("name")?.to_word()?, consumer.field("idle")?.to_number()?);
                    let active_ms = consumer.field("inactive").map_or(Some(idle_ms), Value::to_number).map(ago);
                    piece.elements.push(vec![name, ago(idle_ms), active_ms.unwrap_or_default()]);
                }
                (self.next.kind, self.step) = (STREAM_PENDING, Step::Pending("-".into()));
                return Some(true);
            }
            Step::Pending(_) => {
                for row in reply.into_array()? {
                    let [id, consumer, idle_ms, deliveries] = row.into_tuple()?;
                    let delivered_ms = ago(idle_ms.to_number()?);
                    piece.elements.push(vec![id.to_word()?, consumer.to_word()?, delivered_ms, deliveries.to_word()?]);
                }
                id_after(piece).map_or_else(|| self.next_group(), Step::Pending)
            }
            Step::Done => return None,
        };
        Some(!piece.elements.is_empty())
    }

    fn next_group(&mut self) -> Step {
        let Some(header) = self.groups.pop() else { return Step::Done };
        (self.next.kind, self.next.header) = (STREAM_GROUP, header);
        Step::Consumers
    }
}

fn word(number: impl ToString) -> Bytes {
    number.to_string().into()
}

/// The id after the last element of a piece, unless there can be no further ones.
fn id_after(piece: &Piece) -> Option<Bytes> {
    let (ms, sequence) = stream_id(&piece.elements.get(COUNT - 1)?[0])?;
    let next = (u128::from(ms) << 64 | u128::from(sequence)).checked_add(1)?;
    Some(format!("{}-{}", next >> 64, next as u64).into())
}
