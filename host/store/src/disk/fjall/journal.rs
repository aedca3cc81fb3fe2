//! Reads the journals of a database of fjall: the commits that are not in its sorted files yet.
//!
//! Every commit is one batch, which also writes the applied index. The sorted files and any number
//! of the following batches are therefore the tables at some index. Reading ends before the first
//! batch that is torn or damaged; the node applies the later entries again from its log.
//!
//! Only the keys are kept in memory. They fitted into the write buffers of fjall.

use super::{META_KEY, parse_meta};
use crate::StoreError;
use crate::disk::error::{self, OPENING, READING};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::Xxh3;

const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const TRAILER: [u8; 4] = *b"FJL\x03";
/// The kind of an item that sets a key. The other kinds delete one.
const VALUE: u8 = 0;
const UNCOMPRESSED: u8 = 0;

/// The newest write of every key in the journals.
pub(super) struct Journal {
    database: PathBuf,
    files: Vec<File>,
    writes: BTreeMap<Bytes, Write>,
    applied: Option<u64>,
}

/// Where a value is stored; `None` for a deletion.
pub(super) type Write = Option<Location>;

#[derive(Copy, Clone)]
pub(super) struct Location {
    /// Index in [`Journal::files`].
    file: usize,
    offset: u64,
    stored_bytes: u32,
    /// The length of the value, if it is compressed with LZ4.
    plain_bytes: Option<u32>,
}

impl Journal {
    /// Reads the commits after `sorted`, the applied index of the sorted files.
    pub(super) fn read(database: &Path, sorted: Option<u64>, log_base: u64) -> Result<Journal, StoreError> {
        let failed = |error| error::classify_io(OPENING, error);
        let mut journal =
            Journal { database: database.to_owned(), files: Vec::new(), writes: BTreeMap::new(), applied: sorted };
        for (number, path) in list(database).map_err(failed)? {
            let file = File::open(path).map_err(failed)?;
            let input = BufReader::with_capacity(64 << 10, file.try_clone().map_err(failed)?);
            let mut batches = Batches { input, file: journal.files.len(), offset: 0, checksum: Xxh3::new() };
            journal.files.push(file);
            // Nothing shows whether commits are missing before a journal, unless it is the very
            // first or repeats known ones. In doubt, the log is the better source.
            let mut is_certain = number == 0;
            while let Some(writes) = batches.next().map_err(failed)? {
                let applied = Some(journal.applied_of(&writes)?);
                is_certain |= applied <= journal.applied;
                if !is_certain && journal.applied >= Some(log_base) {
                    return Ok(journal);
                }
                is_certain = true;
                if applied > journal.applied {
                    journal.writes.extend(writes);
                    journal.applied = applied;
                }
            }
            if !batches.has_ended_cleanly(&journal.files).map_err(failed)? {
                break;
            }
        }
        Ok(journal)
    }

    /// The applied index after the last commit, if there is one here or in the sorted files.
    pub(super) fn applied(&self) -> Option<u64> {
        self.applied
    }

    /// The writes, sorted by their encoded keys.
    pub(super) fn writes(&self) -> impl Iterator<Item = (&Bytes, Write)> {
        self.writes.iter().map(|(encoded, write)| (encoded, *write))
    }

    /// Reads the value of a write.
    pub(super) fn value(&self, write: Write) -> Result<Option<Bytes>, StoreError> {
        let Some(Location { file, offset, stored_bytes, plain_bytes }) = write else { return Ok(None) };
        let mut stored = vec![0; stored_bytes as usize];
        self.files[file].read_exact_at(&mut stored, offset).map_err(|error| error::classify_io(READING, error))?;
        let Some(plain_bytes) = plain_bytes else { return Ok(Some(stored.into())) };
        let mut plain = vec![0; plain_bytes as usize];
        match lz4_flex::decompress_into(&stored, &mut plain) {
            Ok(bytes) if bytes == plain.len() => Ok(Some(plain.into())),
            Ok(_) | Err(_) => Err(error::corrupt(&self.database, READING, "a value cannot be decompressed")),
        }
    }

    fn applied_of(&self, writes: &[(Bytes, Write)]) -> Result<u64, StoreError> {
        let meta = writes.iter().find(|(encoded, _)| encoded == META_KEY).and_then(|(_, write)| *write);
        parse_meta(&self.database, &self.value(meta)?.unwrap_or_default())
    }
}

/// The journals of a database, by number.
fn list(database: &Path) -> io::Result<BTreeMap<u64, PathBuf>> {
    let mut journals = BTreeMap::new();
    for entry in fs::read_dir(database)? {
        let path = entry?.path();
        let number = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".jnl")?.parse::<u64>().ok());
        journals.extend(number.map(|number| (number, path)));
    }
    Ok(journals)
}

/// Reads one journal, batch by batch.
struct Batches {
    input: BufReader<File>,
    file: usize,
    /// Where the next byte is read. After the last batch, where that batch ends.
    offset: u64,
    /// Covers the items of the current batch.
    checksum: Xxh3,
}

impl Batches {
    /// Returns the writes of the next batch, unless it is missing, incomplete or damaged.
    fn next(&mut self) -> io::Result<Option<Vec<(Bytes, Write)>>> {
        let begin = self.offset;
        let batch = match self.batch() {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => None,
            batch => batch?,
        };
        if batch.is_none() {
            self.offset = begin;
        }
        Ok(batch)
    }

    /// Whether the last batch is followed by nothing, or by the zeros that fjall reserves.
    fn has_ended_cleanly(&self, files: &[File]) -> io::Result<bool> {
        let mut after = [0; 4096];
        let bytes = files[self.file].read_at(&mut after, self.offset)?;
        Ok(after[..bytes].iter().all(|byte| *byte == 0))
    }

    fn batch(&mut self) -> io::Result<Option<Vec<(Bytes, Write)>>> {
        if self.take::<1>()? != [START] {
            return Ok(None);
        }
        let items = u32::from_le_bytes(self.take()?);
        let _sequence_number: [u8; 8] = self.take()?;
        self.checksum.reset();
        let mut writes = Vec::new();
        for _ in 0..items {
            let [ITEM, kind, compression] = self.take::<3>()? else { return Ok(None) };
            let _keyspace: [u8; 8] = self.take()?;
            let key_bytes = u16::from_le_bytes(self.take()?);
            let plain_bytes = u32::from_le_bytes(self.take()?);
            let plain_bytes = (compression != UNCOMPRESSED).then_some(plain_bytes);
            let stored_bytes = u32::from_le_bytes(self.take()?);
            let mut encoded = vec![0; key_bytes.into()];
            self.fill(&mut encoded)?;
            let location = Location { file: self.file, offset: self.offset, stored_bytes, plain_bytes };
            self.skip(stored_bytes as usize)?;
            writes.push((encoded.into(), (kind == VALUE).then_some(location)));
        }
        let computed = self.checksum.digest();
        let is_valid =
            self.take::<1>()? == [END] && u64::from_le_bytes(self.take()?) == computed && self.take::<4>()? == TRAILER;
        Ok(is_valid.then_some(writes))
    }

    fn take<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> io::Result<()> {
        self.input.read_exact(bytes)?;
        self.checksum.update(bytes);
        self.offset += bytes.len() as u64;
        Ok(())
    }

    /// A damaged length can be anything, so no memory is allocated for it.
    fn skip(&mut self, mut bytes: usize) -> io::Result<()> {
        while bytes > 0 {
            let buffered = self.input.fill_buf()?;
            let part = buffered.len().min(bytes);
            if part == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.checksum.update(&buffered[..part]);
            self.input.consume(part);
            self.offset += part as u64;
            bytes -= part;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A batch that ends at this index and writes a key of its own.
    fn batch(applied: u8) -> Vec<u8> {
        let item = |key: &[u8], value: &[u8]| {
            let length = (value.len() as u32).to_le_bytes();
            let key_length = (key.len() as u16).to_le_bytes();
            [&[ITEM, VALUE, UNCOMPRESSED][..], &[0; 8], &key_length, &length, &length, key, value].concat()
        };
        let items = [item(META_KEY, &[1, applied, 0, 0, 0, 0, 0, 0, 0]), item(&[applied; 9], b"value")].concat();
        let checksum = xxhash_rust::xxh3::xxh3_64(&items).to_le_bytes();
        [&[START, 2, 0, 0, 0][..], &[0; 8], &items, &[END], &checksum, &TRAILER].concat()
    }

    fn journal(applied: &[u8]) -> Vec<u8> {
        applied.iter().copied().flat_map(batch).chain([0; 100]).collect()
    }

    /// The batches that are used after sorted files at index 10.
    fn used(journals: &[(u64, Vec<u8>)], log_base: u64) -> Vec<u8> {
        let folder = tempfile::tempdir().expect("a directory");
        for (number, bytes) in journals {
            fs::write(folder.path().join(format!("{number}.jnl")), bytes).expect("written");
        }
        let journal = Journal::read(folder.path(), Some(10), log_base).expect("readable");
        let used: Vec<u8> = journal.writes().map(|(key, _)| key[0]).filter(|applied| *applied > 0).collect();
        assert_eq!(journal.applied(), Some(used.last().map_or(10, |last| u64::from(*last))));
        used
    }

    #[test]
    fn a_journal_that_may_follow_a_gap_is_used_only_if_the_log_lacks_its_entries() {
        let both = [(9, journal(&[9, 10, 11, 12])), (10, journal(&[13, 14]))];
        assert_eq!(used(&both, 13), [11, 12, 13, 14]);
        assert_eq!(used(&both, 12), [11, 12]);
        assert_eq!(used(&both[1..], 5), [0u8; 0]);
        assert_eq!(used(&[(0, journal(&[13, 14]))], 5), [13, 14]);
    }

    #[test]
    fn nothing_after_a_damaged_batch_is_used() {
        let intact = journal(&[10, 11, 12, 13]);
        let length = batch(0).len();
        // The sequence number of a batch has no checksum, and is not used.
        for place in (0..length).filter(|place| !(5..13).contains(place)) {
            let mut damaged = intact.clone();
            damaged[2 * length + place] ^= 1;
            assert_eq!(used(&[(3, damaged), (4, journal(&[14]))], 99), [11], "byte {place}");
        }
    }
}
