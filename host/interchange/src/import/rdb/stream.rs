//! Reads a stream: its entries, its counters, and its groups with their pending entries.

use std::cmp::Ordering;
use std::io::{self, Seek, SeekFrom, Write};

use super::input::{Fixed, Input, damaged};
use super::packed::{Packed, Packing, to_number};
use crate::import::collector::{Collector, Fields, word};
use crate::piece::{STREAM_GROUP, STREAM_PENDING};
use bytes::Bytes;
use tempfile::SpooledTempFile;

/// Flags of an entry.
const DELETED: i64 = 1;
const HAS_NAMES_OF_NODE: i64 = 2;
/// The pending entries of a group move to a temporary file beyond this size, in bytes.
const PENDING_BYTES_MAX: usize = 16 << 20;

/// The versions of the encoding.
#[derive(Copy, Clone, Eq, PartialEq, PartialOrd, Debug)]
pub(super) enum Since {
    Redis5,
    /// Adds the counters of entries that were added, deleted and read.
    Redis7,
    /// Adds the time at which a consumer was active.
    Redis72,
}

pub(super) fn read(input: &mut Input, since: Since, key: &mut Collector) -> io::Result<()> {
    let mut found = 0;
    for _ in 0..input.length()? {
        let base = input.word()?.ok().and_then(|id| <[u8; 16]>::try_from(&id[..]).ok());
        let base = base.ok_or_else(|| damaged("an id of a stream is invalid"))?;
        found += read_node(Packed::open(input, Packing::Listpack)?, u128::from_be_bytes(base), key)?;
    }
    input.length()?;
    let last_id = read_id(input)?;
    let (mut max_deleted_id, mut added) = (id(0, 0), found);
    if since >= Since::Redis7 {
        // The first id follows from the entries.
        read_id(input)?;
        (max_deleted_id, added) = (read_id(input)?, input.length()?);
    }
    key.set_header(vec![last_id, max_deleted_id, word(added)]);
    (0..input.length()?).try_for_each(|_| read_group(input, since, key))
}

fn id(ms: u64, sequence: u64) -> Bytes {
    format!("{ms}-{sequence}").into()
}

fn read_id(input: &mut Input) -> io::Result<Bytes> {
    Ok(id(input.length()?, input.length()?))
}

/// The word of a number for which Redis stores -1 if it is unknown.
fn optional(number: i64) -> Bytes {
    if number < 0 { Bytes::new() } else { word(number) }
}

/// Reads entries whose ids are relative to `base`. Returns their number.
fn read_node(mut node: Packed, base: u128, key: &mut Collector) -> io::Result<u64> {
    // The numbers of entries and of deleted ones.
    node.number()?;
    node.number()?;
    let (name_count, mut names, mut found) = (node.number()?, Fields::default(), 0);
    for _ in 0..name_count {
        names.push(node.item()?);
    }
    node.number()?;
    while let Some(flags) = node.next()? {
        let flags = to_number(flags)?;
        let ms = ((base >> 64) as u64).wrapping_add_signed(node.number()?);
        let id = id(ms, (base as u64).wrapping_add_signed(node.number()?));
        let has_names_of_node = flags & HAS_NAMES_OF_NODE != 0;
        let mut fields = Fields::default();
        for index in 0..if has_names_of_node { name_count } else { node.number()? } {
            fields.push(if has_names_of_node { names.get(index as u64) } else { node.item()? });
            fields.push(node.item()?);
        }
        // The number of the entry's items.
        node.number()?;
        if flags & DELETED == 0 {
            found += 1;
            // The counters come after the entries in the file. The last piece raises them.
            key.set_header(vec![id.clone(), "0-0".into(), "0".into()]);
            key.push(fields.into_element(id));
        }
    }
    node.finish().map(|()| found)
}

fn read_group(input: &mut Input, since: Since, key: &mut Collector) -> io::Result<()> {
    let name = input.word()?.unwrap_or_else(|_| {
        key.refuse("the name of a group is too long");
        Bytes::new()
    });
    let last_id = read_id(input)?;
    let entries_read = if since >= Since::Redis7 { input.length()?.cast_signed() } else { -1 };
    let header = [name, last_id, optional(entries_read)];
    key.section(STREAM_GROUP, &header);
    let mut pending = Pending::read(input)?;
    for _ in 0..input.length()? {
        let (consumer, seen_ms) = (input.word()?, input.signed(8)?);
        let active_ms = if since >= Since::Redis72 { input.signed(8)? } else { seen_ms };
        key.section(STREAM_GROUP, &header);
        key.push([consumer.clone(), Ok(word(seen_ms.max(0))), Ok(optional(active_ms))]);
        for _ in 0..input.length()? {
            let wanted = u128::from_be_bytes(input.array()?);
            let (delivered_ms, deliveries) = pending.find(wanted)?;
            key.section(STREAM_PENDING, &header);
            let id = id((wanted >> 64) as u64, wanted as u64);
            key.push([Ok(id), consumer.clone(), Ok(word(delivered_ms.max(0))), Ok(word(deliveries))]);
        }
    }
    Ok(())
}

/// The pending entries of a group, sorted by id. The file names their consumers only afterwards.
struct Pending {
    /// Each row has an id, the time of the last delivery, and the number of deliveries.
    rows: SpooledTempFile,
    count: u64,
}

impl Pending {
    const ROW_BYTES: u64 = 32;

    fn read(input: &mut Input) -> io::Result<Pending> {
        let (count, mut rows) = (input.length()?, SpooledTempFile::new(PENDING_BYTES_MAX));
        for _ in 0..count {
            let id_and_time = input.array::<24>()?;
            rows.write_all(&[&id_and_time[..], &input.length()?.to_le_bytes()].concat())?;
        }
        Ok(Pending { rows, count })
    }

    /// Returns when an entry was last delivered, and how often.
    fn find(&mut self, id: u128) -> io::Result<(i64, u64)> {
        let mut range = 0..self.count;
        while !range.is_empty() {
            let middle = range.start.midpoint(range.end);
            self.rows.seek(SeekFrom::Start(middle * Pending::ROW_BYTES))?;
            match u128::from_be_bytes(self.rows.array()?).cmp(&id) {
                Ordering::Less => range.start = middle + 1,
                Ordering::Greater => range.end = middle,
                Ordering::Equal => return Ok((self.rows.signed(8)?, u64::from_le_bytes(self.rows.array()?))),
            }
        }
        Err(damaged("a consumer has a pending entry that its group lacks"))
    }
}
