//! The pieces of a stream in an export (`transfer/mod.rs`).
//!
//! Section 0 has the entries. Each group then has two sections: its consumers and its pending
//! entries. The last section has the producers, if there are any. A position is a rank in its
//! section. An import creates whatever a piece refers to, so it does not fail if the key has expired
//! since the piece before.

use outboard_sdk::{Args, Error, Map, Result};
use redis_rdb::is_released;

use super::Stream;
use super::entries::encode_fields;
use super::group::{Consumer, Group};
use super::id::Id;
use super::pending::{Changes, Names, Pending};
use super::producers::{DURATIONS_S, Message, Producers, SIZES, Settings};
use crate::keyspace::{Collection, Database, Parts, PartsMut, Record};
use crate::transfer::{Added, Piece, Place, edited, number, optional_number};
use crate::tree::End;
use outboard_lua::codec::Reader;

/// Writes the piece that begins at a place, and returns the place of the next one.
pub(crate) fn export(piece: &mut Piece, body: &mut Reader<'_>, parts: Parts<'_>, place: Place) -> Option<Place> {
    let stream = Stream::decode(body);
    piece.length = stream.len();
    let (producers, sections) = (Producers::load(parts), 1 + 2 * stream.group_count);
    let (len, skipped) = match (place.section.checked_sub(1), &producers) {
        (None, _) => (export_entries(piece, &stream, parts, place.position), 0),
        (_, Some(producers)) if place.section == sections => {
            (export_producers(piece, producers, parts, place.position), 0)
        }
        (Some(section), _) => {
            let Some((name, group)) = stream.group_at(parts, section / 2) else {
                // The group was removed after the piece before.
                export_entries(piece, &stream, parts, u64::MAX);
                return None;
            };
            piece.word(&name).text(&group.last_id).optional(group.entries_read);
            match section % 2 {
                0 => (export_consumers(piece, &group, parts, place.position), u64::from(group.pending.is_empty())),
                _ => (export_pending(piece, &group, parts, place.position), 0),
            }
        }
    };
    let section = place.section + 1 + skipped;
    let exists = section < sections + u64::from(producers.is_some());
    piece.next_rank(place, len).or(exists.then_some(Place { section, position: 0 }))
}

/// Whether a stream has producers or released entries, which earlier versions of RDB cannot hold.
pub(crate) fn needs_redis_8_8(body: &mut Reader<'_>, parts: Parts<'_>) -> bool {
    Producers::load(parts).is_some() || Stream::decode(body).groups(parts).iter().any(|group| group.released > Some(0))
}

/// Writes entries from a rank on, and returns the number of all. So do the next three functions.
fn export_entries(piece: &mut Piece, stream: &Stream, parts: Parts<'_>, rank: u64) -> u64 {
    piece.text(&stream.last_id).text(&stream.max_deleted_id).text(&stream.added);
    stream.entries.visit(parts, rank.min(stream.len())..stream.len(), End::Front, &mut |key, fields| {
        if !piece.admits() {
            return false;
        }
        let mut fields = Reader(fields);
        piece.text(&Id::from_key(key)).text(&fields.number());
        while !fields.is_empty() {
            piece.word(fields.bytes());
        }
        true
    });
    stream.len()
}

fn export_consumers(piece: &mut Piece, group: &Group, parts: Parts<'_>, rank: u64) -> u64 {
    piece.kind = "stream_group";
    let len = group.consumers.len();
    for (name, part) in group.consumers.range(parts, rank.min(len)..len, false) {
        if !piece.admits() {
            break;
        }
        let consumer = Consumer::load(parts, Reader(&part).number());
        piece.word(&name).text(&consumer.seen_ms).optional(consumer.active_ms);
    }
    len
}

fn export_pending(piece: &mut Piece, group: &Group, parts: Parts<'_>, rank: u64) -> u64 {
    piece.kind = "stream_pending";
    let (len, mut names) = (group.pending.len(), Names::default());
    for (key, value) in group.pending.range(parts, rank.min(len)..len, false) {
        if !piece.admits() {
            break;
        }
        let pending = Pending::decode(&value);
        piece.text(&Id::from_key(&key)).word(names.of(parts, pending));
        piece.text(&pending.stamp).text(&pending.deliveries);
    }
    len
}

fn export_producers(piece: &mut Piece, producers: &Producers, parts: Parts<'_>, rank: u64) -> u64 {
    piece.kind = "stream_producers";
    let Settings { duration_s, size_max } = producers.settings();
    piece.text(&duration_s).text(&size_max).text(&producers.added).text(&producers.duplicates);
    producers.visit(parts, rank, |row| {
        let has_room = piece.admits();
        if let Some((message, id)) = row.filter(|_| has_room) {
            piece.word(message.producer).word(message.name).text(&id);
        }
        has_room
    });
    producers.rows()
}

fn id(words: &mut Args) -> Result<Id> {
    Id::parse(&words.take()?)
}

/// Entries with ascending ids, and the counters of their stream.
#[derive(Default)]
pub(super) struct Entries {
    /// The key and the encoded fields of each.
    pub(super) rows: Vec<([u8; 16], Vec<u8>)>,
    pub(super) last_id: Id,
    pub(super) max_deleted_id: Id,
    pub(super) added: u64,
}

impl Entries {
    pub(super) fn add_to(self, stream: &mut Stream, parts: &mut PartsMut<'_, '_>) {
        if let Some((first, _)) = self.rows.first() {
            if stream.len() == 0 {
                stream.first_id = Id::from_key(first);
            }
            let pairs: Vec<(&[u8], &[u8])> = self.rows.iter().map(|(key, fields)| (&key[..], &fields[..])).collect();
            stream.entries.push(parts, End::Back, &pairs);
        }
        stream.last_id = stream.last_id.max(self.last_id);
        stream.max_deleted_id = stream.max_deleted_id.max(self.max_deleted_id);
        stream.added = stream.added.max(self.added).max(stream.len());
    }
}

/// Appends the entries of a piece.
pub(crate) fn import_entries(database: &mut Database<'_, '_>, old: Option<&Record>, mut words: Args) -> Added {
    const DISORDER: Error = Error::constant("ERR the ids of a stream must ascend, up to its last id");
    let (last_id, max_deleted_id, added) = (id(&mut words)?, id(&mut words)?, number(&mut words)?);
    let mut rows = Vec::new();
    let mut previous = Id::MIN;
    while !words.is_empty() {
        let id = id(&mut words)?;
        if id <= std::mem::replace(&mut previous, id) || id > last_id {
            return Err(DISORDER);
        }
        let count = usize::try_from(number(&mut words)?).unwrap_or(usize::MAX);
        rows.push((id.key(), encode_fields(&mut words, count)?));
    }
    if max_deleted_id > last_id {
        return Err(DISORDER);
    }

    edited(database, old, |stream: &mut Stream, parts| {
        let last = stream.len().checked_sub(1).and_then(|last| stream.id_at(parts.read(), last));
        if last.zip(rows.first()).is_some_and(|(last, (first, _))| Id::from_key(first) <= last) {
            return Err(DISORDER);
        }
        Entries { rows, last_id, max_deleted_id, added }.add_to(stream, parts);
        Ok(())
    })
}

/// The name of a consumer, when it was seen, and when it was active.
pub(super) type ConsumerRow = (Vec<u8>, u64, Option<u64>);
/// The id of a pending entry, its consumer, its last delivery, and the number of its deliveries.
pub(super) type PendingRow = (Id, Vec<u8>, u64, u64);

/// The header of a group's pieces.
pub(super) struct GroupHeader {
    pub(super) name: Vec<u8>,
    pub(super) last_id: Id,
    pub(super) entries_read: Option<u64>,
}

impl GroupHeader {
    fn parse(words: &mut Args) -> Result<GroupHeader> {
        Ok(GroupHeader { name: words.take()?, last_id: id(words)?, entries_read: optional_number(words)? })
    }

    /// Returns the group, which is created if necessary.
    fn group(&self, stream: &mut Stream, parts: &mut PartsMut<'_, '_>) -> Group {
        stream.group(parts.read(), &self.name).unwrap_or_else(|| {
            stream.add_group(parts, &self.name, self.last_id, self.entries_read);
            stream.group(parts.read(), &self.name).expect("the group was added")
        })
    }

    pub(super) fn add_consumers(&self, stream: &mut Stream, parts: &mut PartsMut<'_, '_>, consumers: Vec<ConsumerRow>) {
        self.group(stream, parts);
        for (name, seen_ms, active_ms) in consumers {
            let mut group = self.group(stream, parts);
            let (consumer, _) = group.meet(parts, &name, seen_ms);
            group.save(parts, Some(Consumer { active_ms, ..consumer }), Changes::default());
        }
    }

    pub(super) fn add_pending(&self, stream: &mut Stream, parts: &mut PartsMut<'_, '_>, rows: Vec<PendingRow>) {
        let mut group = self.group(stream, parts);
        let (mut changes, mut consumers) = (Changes::default(), Map::new());
        for (id, name, delivered_ms, deliveries) in rows {
            let old = changes.get(&mut group.pending_finder(parts.read()), id);
            if is_released(&name, delivered_ms) {
                changes.set(id, old, Some(Pending::released(delivered_ms, deliveries)));
                continue;
            }
            let consumer = match consumers.get(&name) {
                Some(part) => *part,
                None => {
                    let (consumer, is_new) = group.meet(parts, &name, delivered_ms);
                    let part = consumer.part;
                    if is_new {
                        group.save(parts, Some(consumer), Changes::default());
                        group = self.group(stream, parts);
                    }
                    consumers.insert(name, part);
                    part
                }
            };
            changes.set(id, old, Some(Pending::delivered(consumer, delivered_ms, deliveries)));
        }
        group.save(parts, None, changes);
    }
}

fn consumer_name(words: &mut Args) -> Result<Vec<u8>> {
    let name = words.take()?;
    Consumer::check_name(&name).map(|()| name)
}

/// Adds a group and its consumers.
pub(crate) fn import_consumers(database: &mut Database<'_, '_>, old: Option<&Record>, mut words: Args) -> Added {
    let (header, mut consumers) = (GroupHeader::parse(&mut words)?, Vec::new());
    while !words.is_empty() {
        consumers.push((consumer_name(&mut words)?, number(&mut words)?, optional_number(&mut words)?));
    }
    edited(database, old, |stream: &mut Stream, parts| {
        header.add_consumers(stream, parts, consumers);
        Ok(())
    })
}

/// Adds pending entries to a group. The stream need not have these entries any more.
pub(crate) fn import_pending(database: &mut Database<'_, '_>, old: Option<&Record>, mut words: Args) -> Added {
    let (header, mut rows) = (GroupHeader::parse(&mut words)?, Vec::new());
    while !words.is_empty() {
        rows.push((id(&mut words)?, consumer_name(&mut words)?, number(&mut words)?, number(&mut words)?));
    }
    edited(database, old, |stream: &mut Stream, parts| {
        header.add_pending(stream, parts, rows);
        Ok(())
    })
}

/// The producer and the name of a message, and the id of its entry.
pub(super) type MessageRow = (Vec<u8>, Vec<u8>, Id);

pub(super) fn check_producers(header: redis_rdb::Producers, rows: &[MessageRow]) -> Result<()> {
    if !DURATIONS_S.contains(&header.duration_s) || !SIZES.contains(&header.size_max) {
        return Err("ERR the settings for XADD IDMP are out of range".into());
    }
    rows.iter().try_for_each(|(producer, name, _)| Message { producer, name }.check())
}

pub(super) fn add_producers(parts: &mut PartsMut<'_, '_>, header: redis_rdb::Producers, rows: &[MessageRow]) {
    let redis_rdb::Producers { duration_s, size_max, added, duplicates } = header;
    let mut producers = Producers::load(parts.read()).unwrap_or_default();
    producers.configure(parts, Settings { duration_s, size_max });
    rows.iter().for_each(|(producer, name, id)| producers.remember(parts, Message { producer, name }, *id));
    (producers.added, producers.duplicates) = (added, duplicates);
    producers.save(parts);
}

/// Sets the settings and counters of XADD IDMP, and adds messages.
pub(crate) fn import_producers(database: &mut Database<'_, '_>, old: Option<&Record>, mut words: Args) -> Added {
    let (duration_s, size_max) = (number(&mut words)?, number(&mut words)?);
    let header =
        redis_rdb::Producers { duration_s, size_max, added: number(&mut words)?, duplicates: number(&mut words)? };
    let mut rows = Vec::new();
    while !words.is_empty() {
        rows.push((words.take()?, words.take()?, id(&mut words)?));
    }
    check_producers(header, &rows)?;
    edited(database, old, |_: &mut Stream, parts| {
        add_producers(parts, header, &rows);
        Ok(())
    })
}
