//! The sender's side of a transfer of sorted files.
//!
//! The newest run goes first, because merges replace new files soonest, and a replaced file stays
//! on the disk until the receiver has it. The write buffers become files in no list, one at a time,
//! so these files disappear with the transfer, or at the next start after a crash.

use std::{
    cmp::Ordering,
    collections::VecDeque,
    fs::File,
    io::{self, Read},
    ops::Range,
    sync::Arc,
};

use bytes::Bytes;
use lsm_tree::{InternalValue, SeqNo, ValueType};
use xxhash_rust::xxh3::Xxh3Default;

use super::frame::{self, FileHeader, FilePosition};
use super::inspect::invalid;
use crate::{
    Activity, Batch, StoreError, Table,
    disk::error::{self, READING},
    disk::file_list::RUNS_MAX,
    disk::horizon::{Horizon, Pin},
    disk::meta,
    disk::options::FileLayout,
    disk::sorted_file::SortedFile,
    disk::tables::Tables,
    disk::tree::Steps,
    disk::verify,
    key::{self, Span},
    merge::Merge,
};

/// Size of the data in a frame, in bytes.
const FRAME_BYTES: u64 = 512 << 10;

/// The files of a view that their receiver does not have yet. The fields are dropped in this order,
/// because the files belong to the tables.
pub struct OutgoingFiles {
    /// The files that are next. The receiver may have some of them without having said so.
    next: VecDeque<RunFile>,
    /// The writes that follow them, until all are in files.
    buffered: Option<Buffered>,
    /// Whether a file with some of those writes could not be written.
    has_lost_writes: bool,
    /// The files that follow the writes.
    listed: VecDeque<RunFile>,
    /// What the receiver has.
    position: FilePosition,
    bytes: u64,
    tables: Arc<Tables>,
}

struct RunFile {
    file: Arc<SortedFile>,
    starts_run: bool,
}

/// The writes of a view that are in none of its files.
struct Buffered {
    writes: Steps,
    /// The sequence number for all of them. It is above those in the files.
    number: SeqNo,
    _pin: Arc<Pin>,
}

impl OutgoingFiles {
    /// Implements [`crate::View::files`].
    pub(in crate::disk) fn of_view(
        tables: &Arc<Tables>,
        horizon: &Horizon,
        used: &[Range<Table>],
        last: &Batch,
    ) -> Option<OutgoingFiles> {
        let (number, buffers) = horizon.read(|snapshot| (snapshot.number, snapshot.buffers.clone()));
        if buffers.runs.runs.len() >= RUNS_MAX {
            return None;
        }
        let mut listed = VecDeque::new();
        for run in &buffers.runs.runs {
            let needed = run.files.iter().filter(|file| is_needed(used, file.first_key(), file.last_key()));
            listed
                .extend(needed.enumerate().map(|(index, file)| RunFile { file: file.clone(), starts_run: index == 0 }));
        }
        let file_bytes: u64 = listed.iter().map(|next| next.file.disk_bytes()).sum();
        let bytes = file_bytes + buffers.unwritten().map(|buffer| buffer.bytes()).sum::<u64>();

        let (meta_key, applied) = meta::first_record(last.applied);
        let mut newest = vec![Ok((meta_key, Some(applied)))];
        for (table, key, value) in last.writes() {
            newest.push(Ok((key::encode(table, key), value.map(Bytes::copy_from_slice))));
        }
        let mut writes: Steps = Box::new(newest.into_iter());
        let all = Span::between((Table(0), b""), Table::LAST);
        for older in buffers.unwritten().filter_map(|buffer| buffer.scan(&all, false, number)) {
            writes = Box::new(Merge::new(writes, older, Ordering::Less));
        }
        let used = used.to_vec();
        let writes = writes.filter(move |write| write.as_ref().map_or(true, |(key, _)| is_needed(&used, key, key)));
        Some(OutgoingFiles {
            next: VecDeque::new(),
            buffered: Some(Buffered { writes: Box::new(writes), number, _pin: horizon.pin() }),
            has_lost_writes: false,
            listed,
            position: FilePosition::default(),
            bytes,
            tables: tables.clone(),
        })
    }

    /// Returns about how large the whole copy is at most, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Releases the files that the receiver has. Returns false if it lacks files that were released
    /// before, or claims some that were never read.
    pub fn continue_at(&mut self, position: FilePosition) -> bool {
        let Some(stored) = position.files.checked_sub(self.position.files) else { return false };
        if stored > self.next.len() as u64 {
            return false;
        }
        self.next.drain(..stored as usize);
        self.position = position;
        true
    }

    /// Passes the frames of the next part to `take`, until that returns false. A part has whole
    /// files of at most `bytes_max` together, or one larger file.
    pub fn read_part(&mut self, bytes_max: u64, take: &mut dyn FnMut(Bytes) -> bool) -> Result<(), StoreError> {
        let mut position = self.position;
        let mut bytes = 0;
        for index in 0.. {
            if index == self.next.len() {
                self.extend()?;
            }
            let Some(next) = self.next.get(index) else {
                take(frame::end(position.files, true));
                break;
            };
            bytes += next.file.disk_bytes();
            if index > 0 && bytes > bytes_max {
                take(frame::end(position.files, false));
                break;
            }
            if !next.read(position, take)? {
                break;
            }
            position = FilePosition { files: position.files + 1, bytes: 0 };
        }
        Ok(())
    }

    /// Adds a file to `next`, unless none is left.
    fn extend(&mut self) -> Result<(), StoreError> {
        if self.has_lost_writes {
            return Err(invalid("its sender could not write a file"));
        }
        let files = self.write_buffered()?;
        if files.is_empty() {
            self.buffered = None;
            self.next.extend(self.listed.pop_front());
        }
        for file in files {
            let starts_run = self.position.files == 0 && self.next.is_empty();
            self.next.push_back(RunFile { file, starts_run });
        }
        Ok(())
    }

    /// Writes as many of the buffered writes as a file takes.
    fn write_buffered(&mut self) -> Result<Vec<Arc<SortedFile>>, StoreError> {
        let Some(Buffered { writes, number, .. }) = &mut self.buffered else { return Ok(Vec::new()) };
        let _writing = Activity::WriteTables.begin();
        let tree = self.tables.tree();
        let layout = FileLayout::of_run(tree.options.file_bytes, 0);
        let mut bytes = 0;
        let mut records = std::iter::from_fn(|| {
            let write = (bytes < layout.bytes).then(|| writes.next())??;
            let (key, value) = write.expect("write buffers are in memory");
            bytes += (key.len() + value.as_ref().map_or(0, Bytes::len)) as u64;
            Some(Ok(match value {
                Some(value) => InternalValue::from_components(key, value, *number, ValueType::Value),
                None => InternalValue::new_tombstone(key, *number),
            }))
        });
        let written = tree.files.write(&mut records, &|_| FileLayout { bytes: u64::MAX, ..layout });
        self.has_lost_writes = written.is_err();
        written.map_err(|error| error::classify(&tree.folder, "writing the tables for another node", error))
    }
}

impl RunFile {
    /// Passes the file from this position on to `take`, and returns false if that does. The end of
    /// a damaged file is never passed on.
    fn read(&self, mut position: FilePosition, take: &mut dyn FnMut(Bytes) -> bool) -> Result<bool, StoreError> {
        let (path, listed) = (&*self.file.path, self.file.listed());
        let failed = |error: io::Error| error::classify_read(path, READING, error);
        let mut open = Activity::ReadTables.run(|| File::open(path)).map_err(failed)?;
        let bytes = open.metadata().map_err(failed)?.len();
        if position.bytes >= bytes {
            position.bytes = 0;
        }
        let checksum = listed.checksum;
        if !take(FileHeader { position, starts_run: self.starts_run, listed, bytes }.encode()) {
            return Ok(false);
        }
        // The checksum covers the whole file, so what the receiver has is read too.
        let mut hasher = Xxh3Default::new();
        let mut offset = 0;
        loop {
            let is_sent = offset >= position.bytes;
            let length = FRAME_BYTES.min(if is_sent { bytes } else { position.bytes } - offset);
            let mut frame = vec![0; 1 + length as usize];
            frame[0] = frame::DATA;
            Activity::ReadTables.run(|| open.read_exact(&mut frame[1..])).map_err(failed)?;
            hasher.update(&frame[1..]);
            offset += length;
            if offset == bytes && hasher.digest128() != checksum {
                return Err(verify::mismatch(path, READING));
            }
            if is_sent && !take(frame.into()) {
                return Ok(false);
            }
            if offset == bytes {
                return Ok(true);
            }
        }
    }
}

/// Whether the range between two encoded keys touches a used table, or has a record of `meta.rs`.
fn is_needed(used: &[Range<Table>], first: &[u8], last: &[u8]) -> bool {
    let table = |encoded: &[u8]| encoded.first_chunk().map(|table| Table(u64::from_be_bytes(*table)));
    let (Some(first), Some(last)) = (table(first), table(last)) else { return true };
    let next_used = used.get(used.partition_point(|range| range.end <= first));
    last == Table::LAST || next_used.is_some_and(|range| range.start <= last)
}
