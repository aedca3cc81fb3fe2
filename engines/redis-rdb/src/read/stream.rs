//! Reads a stream: its entries, its counters, its groups with their pending entries, and its
//! producers.

use std::cmp::Ordering;
use std::io::{self, BufWriter, Seek, SeekFrom, Write};

use super::input::{Fixed, Input};
use super::packed::{Packed, Packing, to_number};
use super::{Item, TooLong, Visitor, WORD_BYTES_MAX, Word};
use crate::{NewSpool, Producers, Spool, StreamId, damaged};

/// Flags of an entry.
const DELETED: i64 = 1;
pub(crate) const HAS_NAMES_OF_NODE: i64 = 2;
/// Maximum number of the names and values of an entry.
const ENTRY_WORDS_MAX: usize = 1 << 16;
/// Maximum total length of those, in bytes.
const ENTRY_BYTES_MAX: usize = 2 * WORD_BYTES_MAX;

/// The versions of the encoding.
#[derive(Copy, Clone, Eq, PartialEq, PartialOrd, Debug)]
pub(super) enum Since {
    Redis5,
    /// Adds the counters of entries that were added, deleted and read.
    Redis7,
    /// Adds the time at which a consumer was active.
    Redis72,
    /// Adds the producers of `XADD IDMP`.
    Redis86,
    /// Adds the pending entries that XNACK has released.
    Redis88,
}

pub(super) fn read(input: &mut Input, since: Since, spool: NewSpool, visit: Visitor) -> io::Result<()> {
    let (mut found, mut first_id) = (0, None);
    for _ in 0..input.length()? {
        let base = input.word()?.ok().and_then(|id| <[u8; 16]>::try_from(id).ok());
        let base = StreamId(u128::from_be_bytes(base.ok_or_else(|| damaged("an id of a stream is invalid"))?));
        found += read_node(Packed::open(input, Packing::Listpack)?, base, &mut first_id, visit)?;
    }
    let (length, last_id) = (input.length()?, read_id(input)?);
    let (mut max_deleted_id, mut added) = (StreamId::default(), found);
    if since >= Since::Redis7 {
        // The first id follows from the entries.
        read_id(input)?;
        (max_deleted_id, added) = (read_id(input)?, input.length()?);
    }
    visit(Item::Counters { length, last_id, max_deleted_id, added })?;
    // Before Redis 7, a group does not count what it has read. At the ends of the stream that is known.
    let read_until = |id: StreamId| match first_id {
        None => Some(0),
        Some(_) if id == last_id => Some(found),
        Some(first_id) => (id <= first_id).then_some((id == first_id).into()),
    };
    (0..input.length()?).try_for_each(|_| read_group(input, since, &read_until, spool, visit))?;
    if since >= Since::Redis86 { read_producers(input, visit) } else { Ok(()) }
}

fn read_id(input: &mut Input) -> io::Result<StreamId> {
    Ok(StreamId::new(input.length()?, input.length()?))
}

/// The names and values of an entry. They stop growing when no command could hold them.
struct Fields {
    words: Result<Vec<Vec<u8>>, TooLong>,
    bytes: usize,
}

impl Fields {
    fn new() -> Fields {
        Fields { words: Ok(Vec::new()), bytes: 0 }
    }

    fn push(&mut self, word: Word) {
        match (&mut self.words, word) {
            (Ok(words), Ok(word)) if self.bytes + word.len() <= ENTRY_BYTES_MAX && words.len() < ENTRY_WORDS_MAX => {
                self.bytes += word.len();
                words.push(word);
            }
            _ => self.words = Err(TooLong),
        }
    }

    fn get(&self, index: i64) -> Word {
        self.words.as_ref().ok().and_then(|words| words.get(index as usize)).cloned().ok_or(TooLong)
    }
}

/// Reads entries whose ids are relative to `base`. Returns their number, and notes the stream's first.
fn read_node(mut node: Packed, base: StreamId, first_id: &mut Option<StreamId>, visit: Visitor) -> io::Result<u64> {
    // The numbers of entries and of deleted ones.
    node.number()?;
    node.number()?;
    let (name_count, mut names, mut found) = (node.number()?, Fields::new(), 0);
    for _ in 0..name_count {
        names.push(node.item()?);
    }
    node.number()?;
    let [ms, sequence] = base.halves();
    while let Some(flags) = node.next()? {
        let flags = to_number(flags)?;
        let id = StreamId::new(ms.wrapping_add_signed(node.number()?), sequence.wrapping_add_signed(node.number()?));
        let (has_names_of_node, is_live) = (flags & HAS_NAMES_OF_NODE != 0, flags & DELETED == 0);
        let mut fields = Fields::new();
        for index in 0..if has_names_of_node { name_count } else { node.number()? } {
            let name = if has_names_of_node { None } else { Some(node.item()?) };
            let value = node.item()?;
            if is_live {
                fields.push(name.unwrap_or_else(|| names.get(index)));
                fields.push(value);
            }
        }
        // The number of the entry's items.
        node.number()?;
        if is_live {
            found += 1;
            first_id.get_or_insert(id);
            visit(Item::Entry(id, fields.words))?;
        }
    }
    node.finish().map(|()| found)
}

fn read_group(
    input: &mut Input,
    since: Since,
    read_until: &dyn Fn(StreamId) -> Option<u64>,
    spool: NewSpool,
    visit: Visitor,
) -> io::Result<()> {
    let (name, last_id) = (input.word()?, read_id(input)?);
    // Redis stores -1 for what is unknown.
    let entries_read =
        if since >= Since::Redis7 { input.length()?.cast_signed().try_into().ok() } else { read_until(last_id) };
    visit(Item::Group { name, last_id, entries_read })?;
    let mut pending = Pending::read(input, spool())?;
    for _ in 0..input.length()? {
        let (name, seen_ms) = (input.word()?, input.signed(8)?);
        let active_ms = if since >= Since::Redis72 { input.signed(8)? } else { seen_ms };
        visit(Item::Consumer { name, seen_ms: seen_ms.try_into().unwrap_or(0), active_ms: active_ms.try_into().ok() })?;
        (0..input.length()?).try_for_each(|_| visit(pending.take(input.array()?, None)?))?;
    }
    let released = if since >= Since::Redis88 { input.length()? } else { 0 };
    if released > 0 {
        visit(Item::Released)?;
        (1..=released).try_for_each(|number| visit(pending.take(input.array()?, Some(number))?))?;
    }
    if pending.taken == pending.count { Ok(()) } else { Err(damaged("a pending entry has no consumer")) }
}

/// Reads the settings, messages and counters of `XADD IDMP`. A stream without any has no such items.
fn read_producers(input: &mut Input, visit: Visitor) -> io::Result<()> {
    let settings = Producers { duration_s: input.length()?, size_max: input.length()?, ..Producers::DEFAULT };
    let mut has_messages = false;
    for _ in 0..input.length()? {
        let producer = input.word()?;
        for _ in 0..input.length()? {
            if !std::mem::replace(&mut has_messages, true) {
                visit(Item::Producers(settings))?;
            }
            visit(Item::Message { producer: producer.clone(), name: input.word()?, id: read_id(input)? })?;
        }
    }
    let [added, duplicates] = [input.length()?, input.length()?].map(|count| count.min(i64::MAX as u64));
    let producers = Producers { added, duplicates, ..settings };
    if has_messages || producers != Producers::DEFAULT { visit(Item::Producers(producers)) } else { Ok(()) }
}

/// The pending entries of a group, sorted by id. Their consumers are named only afterwards.
struct Pending {
    /// Each row has an id, the time of the last delivery, the number of deliveries, and a byte that
    /// is 1 once the row is taken.
    rows: Box<dyn Spool>,
    count: u64,
    taken: u64,
}

impl Pending {
    const ROW_BYTES: u64 = 33;

    fn read(input: &mut Input, mut rows: Box<dyn Spool>) -> io::Result<Pending> {
        let (count, mut previous, mut buffer) = (input.length()?, None, BufWriter::new(&mut rows));
        for _ in 0..count {
            let (id, time) = (input.array::<16>()?, input.array::<8>()?);
            if previous.replace(id) >= Some(id) {
                return Err(damaged("the pending entries of a group are out of order"));
            }
            buffer.write_all(&[&id[..], &time, &input.length()?.to_le_bytes(), &[0]].concat())?;
        }
        buffer.into_inner()?;
        Ok(Pending { rows, count, taken: 0 })
    }

    /// A released entry gets its `number` in place of its time.
    fn take(&mut self, id: [u8; 16], number: Option<u64>) -> io::Result<Item> {
        let mut range = 0..self.count;
        while !range.is_empty() {
            let middle = range.start.midpoint(range.end);
            self.rows.seek(SeekFrom::Start(middle * Pending::ROW_BYTES))?;
            match self.rows.array::<16>()?.cmp(&id) {
                Ordering::Less => range.start = middle + 1,
                Ordering::Greater => range.end = middle,
                Ordering::Equal => return self.take_found(StreamId(u128::from_be_bytes(id)), number),
            }
        }
        Err(damaged("a consumer has a pending entry that its group lacks"))
    }

    /// Reads the rest of a row, and marks it.
    fn take_found(&mut self, id: StreamId, number: Option<u64>) -> io::Result<Item> {
        let (delivered_ms, deliveries) = (self.rows.signed(8)?, u64::from_le_bytes(self.rows.array()?));
        if self.rows.byte()? == 1 {
            return Err(damaged("an entry is pending twice"));
        }
        self.rows.seek(SeekFrom::Current(-1))?;
        self.rows.write_all(&[1])?;
        self.taken += 1;
        let delivered_ms = number.unwrap_or(delivered_ms.try_into().unwrap_or(0));
        Ok(Item::Pending { id, delivered_ms, deliveries: deliveries.min(i64::MAX as u64) })
    }
}
