//! Writes a stream. The format counts nodes, groups and pending entries before it lists them, and
//! lists the pending entries again under their consumers, so these wait in spools.
//!
//! A version without producers loses them, and gets released entries as those of a consumer with
//! the empty name.

use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};

use super::listpack::{self, Items};
use super::{Piece, elements, id, length, number, optional_number, string, unknown_form};
use crate::read::{Fixed, HAS_NAMES_OF_NODE};
use crate::{NewSpool, Producers, Spool, StreamId, Version, is_released};

/// A node ends after this many entries, as in Redis.
const NODE_ENTRIES: i64 = 100;
/// A node ends when it has reached this size, in bytes.
const NODE_BYTES: usize = 4 << 10;
/// Size of a pending entry in its spool, in bytes: the id, the time, the number of deliveries, and
/// the number of the row before it with the same consumer.
const ROW_BYTES: u64 = 40;

/// Things that follow their count.
struct Counted {
    spool: BufWriter<Box<dyn Spool>>,
    count: u64,
}

impl Counted {
    fn new(spool: NewSpool) -> Counted {
        Counted { spool: BufWriter::new(spool()), count: 0 }
    }

    /// Returns where to write one more.
    fn next(&mut self) -> &mut dyn Write {
        self.count += 1;
        &mut self.spool
    }

    /// Writes the count, and returns the spool at its start.
    fn rewind(self, out: &mut dyn Write) -> io::Result<Box<dyn Spool>> {
        length(out, self.count)?;
        let mut spool = self.spool.into_inner()?;
        spool.rewind().map(|()| spool)
    }

    fn copy_to(self, out: &mut dyn Write) -> io::Result<()> {
        io::copy(&mut self.rewind(out)?, out).map(drop)
    }
}

pub(super) struct Stream {
    version: Version,
    nodes: Counted,
    node: Option<Node>,
    entries: u64,
    first_id: StreamId,
    last_id: StreamId,
    max_deleted_id: StreamId,
    added: u64,
    groups: Counted,
    group: Option<Group>,
    settings: Producers,
    producers: Counted,
    /// The name and the messages of the last producer.
    producer: Option<(Vec<u8>, Counted)>,
}

impl Stream {
    pub(super) fn new(version: Version, spool: NewSpool) -> Stream {
        let (nodes, groups, none) = (Counted::new(spool), Counted::new(spool), StreamId::default());
        let (first_id, last_id, max_deleted_id) = (none, none, none);
        Stream {
            version,
            nodes,
            node: None,
            entries: 0,
            first_id,
            last_id,
            max_deleted_id,
            added: 0,
            groups,
            group: None,
            settings: Producers::DEFAULT,
            producers: Counted::new(spool),
            producer: None,
        }
    }

    pub(super) fn add(&mut self, piece: Piece, spool: NewSpool) -> io::Result<()> {
        if piece.kind == b"stream_producers" {
            return self.add_messages(piece.words, spool);
        }
        let ([first, second, third], words) = piece.words.split_first_chunk().ok_or_else(unknown_form)?;
        if piece.kind == b"stream" {
            (self.last_id, self.max_deleted_id, self.added) = (id(first)?, id(second)?, number(third)?);
            return self.add_entries(words);
        }
        if let Some(group) = self.group.take_if(|group| group.name != *first) {
            group.write(self.groups.next())?;
        }
        let (last_id, entries_read) = (id(second)?, optional_number(third)?);
        let group = self.group.get_or_insert_with(|| {
            let (pending, consumers) = (Counted::new(spool), BTreeMap::new());
            let released = self.version.has_producers().then(Vec::new);
            Group { name: first.to_vec(), last_id, entries_read, pending, consumers, released }
        });
        match piece.kind {
            b"stream_group" => elements(words)?.iter().try_for_each(|consumer| group.add_consumer(*consumer)),
            b"stream_pending" => elements(words)?.iter().try_for_each(|pending| group.add_pending(*pending)),
            _ => Err(unknown_form()),
        }
    }

    fn add_entries(&mut self, mut words: &[&[u8]]) -> io::Result<()> {
        while let [entry_id, count, rest @ ..] = words {
            let count = usize::try_from(number(count)?).unwrap_or(usize::MAX);
            let (fields, rest) = rest.split_at_checked(count).ok_or_else(unknown_form)?;
            let (id, fields) = (id(entry_id)?, elements(fields)?);
            if self.entries == 0 {
                self.first_id = id;
            }
            self.entries += 1;
            self.node.get_or_insert_with(|| Node::new(id, fields, self.version)).add(id, fields);
            if let Some(node) = self.node.take_if(|node| node.is_full()) {
                node.write(self.nodes.next())?;
            }
            words = rest;
        }
        if words.is_empty() { Ok(()) } else { Err(unknown_form()) }
    }

    fn add_messages(&mut self, words: &[&[u8]], spool: NewSpool) -> io::Result<()> {
        let (header, words) = words.split_first_chunk().ok_or_else(unknown_form)?;
        let [duration_s, size_max, added, duplicates] = header.map(number);
        self.settings =
            Producers { duration_s: duration_s?, size_max: size_max?, added: added?, duplicates: duplicates? };
        for [producer, name, entry_id] in elements(words)? {
            if self.producer.as_ref().is_some_and(|(last, _)| last != producer) {
                self.end_producer()?;
            }
            let out = self.producer.get_or_insert_with(|| (producer.to_vec(), Counted::new(spool))).1.next();
            string(out, name)?;
            id(entry_id)?.halves().into_iter().try_for_each(|half| length(out, half))?;
        }
        Ok(())
    }

    fn end_producer(&mut self) -> io::Result<()> {
        let Some((name, messages)) = self.producer.take() else { return Ok(()) };
        let out = self.producers.next();
        string(out, &name).and_then(|()| messages.copy_to(out))
    }

    pub(super) fn finish(mut self, out: &mut dyn Write) -> io::Result<()> {
        self.end_producer()?;
        self.node.map_or(Ok(()), |node| node.write(self.nodes.next()))?;
        self.group.map_or(Ok(()), |group| group.write(self.groups.next()))?;
        self.nodes.copy_to(out)?;
        let ids = [self.last_id, self.first_id, self.max_deleted_id].into_iter().flat_map(StreamId::halves);
        [self.entries].into_iter().chain(ids).chain([self.added]).try_for_each(|number| length(out, number))?;
        self.groups.copy_to(out)?;
        if !self.version.has_producers() {
            return Ok(());
        }
        let Producers { duration_s, size_max, added, duplicates } = self.settings;
        [duration_s, size_max].into_iter().try_for_each(|number| length(out, number))?;
        self.producers.copy_to(out)?;
        [added, duplicates].into_iter().try_for_each(|number| length(out, number))
    }
}

/// Consecutive entries. Those with the names of the first one do not repeat them.
struct Node {
    header: Items,
    base: StreamId,
    names: Vec<Vec<u8>>,
    entries: Items,
    count: i64,
}

impl Node {
    fn new(base: StreamId, fields: &[[&[u8]; 2]], version: Version) -> Node {
        let names = fields.iter().map(|[name, _]| name.to_vec()).collect();
        Node { header: Items::new(version), base, names, entries: Items::new(version), count: 0 }
    }

    fn add(&mut self, id: StreamId, fields: &[[&[u8]; 2]]) {
        let (items, count) = (&mut self.entries, fields.len() as i64);
        let has_names = fields.iter().map(|[name, _]| *name).eq(self.names.iter().map(Vec::as_slice));
        items.number(if has_names { HAS_NAMES_OF_NODE } else { 0 });
        for (half, base) in id.halves().into_iter().zip(self.base.halves()) {
            items.number(half.wrapping_sub(base).cast_signed());
        }
        if has_names {
            fields.iter().for_each(|[_, value]| items.string(value));
        } else {
            items.number(count);
            fields.as_flattened().iter().for_each(|word| items.string(word));
        }
        // The number of the entry's items before this one.
        items.number(if has_names { 3 + count } else { 4 + 2 * count });
        self.count += 1;
    }

    fn is_full(&self) -> bool {
        self.count >= NODE_ENTRIES || self.entries.size() >= NODE_BYTES
    }

    fn write(self, out: &mut dyn Write) -> io::Result<()> {
        let mut header = self.header;
        // No entry is deleted.
        [self.count, 0, self.names.len() as i64].into_iter().for_each(|number| header.number(number));
        self.names.iter().for_each(|name| header.string(name));
        header.number(0);
        string(out, &self.base.0.to_be_bytes())?;
        listpack::write(out, &header, &self.entries)
    }
}

struct Group {
    name: Vec<u8>,
    last_id: StreamId,
    entries_read: u64,
    pending: Counted,
    consumers: BTreeMap<Vec<u8>, Consumer>,
    /// The number and the id of each released entry, if the version has them.
    released: Option<Vec<(u64, [u8; 16])>>,
}

struct Consumer {
    seen_ms: u64,
    active_ms: u64,
    pending: u64,
    /// The row of its last pending entry.
    last_row: u64,
}

impl Group {
    fn add_consumer(&mut self, [name, seen_ms, active_ms]: [&[u8]; 3]) -> io::Result<()> {
        let (seen_ms, active_ms) = (number(seen_ms)?, optional_number(active_ms)?);
        let old = self.consumers.insert(name.to_vec(), Consumer { seen_ms, active_ms, pending: 0, last_row: 0 });
        if old.is_none() { Ok(()) } else { Err(unknown_form()) }
    }

    fn add_pending(&mut self, [entry_id, consumer, delivered_ms, deliveries]: [&[u8]; 4]) -> io::Result<()> {
        let (entry_id, mut delivered_ms, mut before) = (id(entry_id)?.0.to_be_bytes(), number(delivered_ms)?, 0);
        match (is_released(consumer, delivered_ms), &mut self.released) {
            (true, Some(released)) => released.push((std::mem::take(&mut delivered_ms), entry_id)),
            (is_released, _) => {
                if is_released {
                    let nobody = Consumer { seen_ms: 0, active_ms: u64::MAX, pending: 0, last_row: 0 };
                    self.consumers.entry(Vec::new()).or_insert(nobody);
                }
                let consumer = self.consumers.get_mut(consumer).ok_or_else(unknown_form)?;
                before = std::mem::replace(&mut consumer.last_row, self.pending.count);
                consumer.pending += 1;
            }
        }
        let numbers = [delivered_ms, number(deliveries)?, before].map(u64::to_le_bytes);
        let row = self.pending.next();
        row.write_all(&entry_id)?;
        row.write_all(numbers.as_flattened())
    }

    fn write(self, out: &mut dyn Write) -> io::Result<()> {
        string(out, &self.name)?;
        self.last_id.halves().into_iter().chain([self.entries_read]).try_for_each(|number| length(out, number))?;
        let count = self.pending.count;
        let mut rows = BufReader::new(self.pending.rewind(out)?);
        for _ in 0..count {
            let (id_and_time, deliveries, _) = read_row(&mut rows)?;
            out.write_all(&id_and_time)?;
            length(out, deliveries)?;
        }
        let mut rows = rows.into_inner();
        length(out, self.consumers.len() as u64)?;
        for (name, consumer) in self.consumers {
            string(out, &name)?;
            out.write_all([consumer.seen_ms, consumer.active_ms].map(u64::to_le_bytes).as_flattened())?;
            length(out, consumer.pending)?;
            // A server takes these in any order.
            let mut row = consumer.last_row;
            for _ in 0..consumer.pending {
                rows.seek(SeekFrom::Start(row * ROW_BYTES))?;
                let (id_and_time, _, before) = read_row(&mut rows)?;
                out.write_all(&id_and_time[..16])?;
                row = before;
            }
        }
        let Some(mut released) = self.released else { return Ok(()) };
        released.sort_unstable();
        length(out, released.len() as u64)?;
        released.iter().try_for_each(|(_, id)| out.write_all(id))
    }
}

/// Returns the id with the time, the number of deliveries, and the row before.
fn read_row(rows: &mut impl Read) -> io::Result<([u8; 24], u64, u64)> {
    let row = &mut &rows.array::<{ ROW_BYTES as usize }>()?[..];
    Ok((row.array()?, u64::from_le_bytes(row.array()?), u64::from_le_bytes(row.array()?)))
}
