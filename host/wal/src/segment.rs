//! Creates, reuses and frees the log's segment files.
//!
//! A file gets the name of a segment only when its header is durable, so every file with such a
//! name has a valid header. A freed segment becomes a spare, and the next segment is created from
//! it: its blocks are allocated and written already, so later syncs do not have to update the
//! file's metadata. Recovery ignores the content of spares. A spare never gets a segment number
//! that it had before.

use std::collections::VecDeque;

use crate::disk::{Disk, DiskFile};
use crate::error::{IoContext, WalError};
use crate::record::{BATCH_HEADER_BYTES, SEGMENT_HEADER_BYTES, SegmentHeader};

/// Minimum size of a segment, in bytes: space for a few batches. Only tests use segments this
/// small.
pub const SEGMENT_BYTES_MIN: u64 = 1 << 10;
/// Maximum size of a segment that can be configured, in bytes. Offsets within a segment are 32-bit
/// numbers.
pub const SEGMENT_BYTES_MAX: u64 = 1 << 30;

/// Maximum number of freed segments to keep for reuse. Further ones are removed.
const SPARES_MAX: usize = 4;

const SEGMENT: &str = ".wal";
const SPARE: &str = ".spare";
const FRESH: &str = ".new";
const DAMAGED: &str = ".damaged";

/// Options of the log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Options {
    /// Size of a segment in bytes, between [`SEGMENT_BYTES_MIN`] and [`SEGMENT_BYTES_MAX`]. An
    /// entry that does not fit gets a larger segment of its own.
    pub segment_bytes: u64,
    /// Whether to sync the files. Without it, the log survives the end of the process but not of
    /// the machine. Turn it off for throw-away clusters only.
    pub sync: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options { segment_bytes: 64 << 20, sync: true }
    }
}

/// An open segment.
pub(crate) struct Segment {
    pub(crate) id: u32,
    pub(crate) salt: u64,
    pub(crate) capacity: u32,
    /// Offset of the next batch.
    pub(crate) end: u32,
    /// Offset up to which everything is durable.
    pub(crate) durable: u32,
    /// Offset up to which the blocks of the file have been written at least once, with log data or
    /// with zeros.
    pub(crate) written_to: u32,
    pub(crate) file: Box<dyn DiskFile>,
}

impl Segment {
    pub(crate) fn name(&self) -> String {
        segment_name(self.id)
    }

    /// Returns how many bytes of payload the next batch may have, after reserving space for the
    /// closing batch. Negative if not even an empty batch fits.
    pub(crate) fn free_payload_bytes(&self, unwritten_bytes: usize) -> i64 {
        let taken = i64::from(self.end) + i64::try_from(unwritten_bytes).expect("a buffer is smaller than a segment");
        i64::from(self.capacity) - taken - 2 * i64::from(BATCH_HEADER_BYTES)
    }
}

/// All segments and spares. The last segment is the active one, which is written to.
pub(crate) struct Segments {
    pub(crate) disk: Box<dyn Disk>,
    pub(crate) cluster: u128,
    pub(crate) options: Options,
    /// The segments in ascending order, numbered without a gap.
    pub(crate) list: VecDeque<Segment>,
    /// Names of the spare files. All of them have a size of `segment_bytes`.
    pub(crate) spares: Vec<String>,
}

impl Segments {
    pub(crate) fn active(&mut self) -> &mut Segment {
        self.list.back_mut().expect("a log has a segment")
    }

    pub(crate) fn front(&self) -> u32 {
        self.list.front().expect("a log has a segment").id
    }

    pub(crate) fn bytes_on_disk(&self) -> u64 {
        let segments: u64 = self.list.iter().map(|segment| u64::from(segment.capacity)).sum();
        segments + self.spares.len() as u64 * self.options.segment_bytes
    }

    /// Returns the path of a file, for error messages.
    pub(crate) fn display_path(&self, name: &str) -> String {
        display_path(self.disk.as_ref(), name)
    }

    /// Creates a segment with space for a batch with this payload. `head` receives the salt and
    /// returns the bytes to write after the segment header. The file and its name are durable on
    /// return. The caller adds the segment to the list.
    pub(crate) fn create(
        &mut self,
        id: u32,
        payload_bytes: usize,
        head: impl FnOnce(u64) -> Vec<u8>,
    ) -> Result<Segment, WalError> {
        let needed = u64::from(SEGMENT_HEADER_BYTES + 2 * BATCH_HEADER_BYTES) + payload_bytes as u64;
        let bytes = self.options.segment_bytes.max(needed);
        let capacity = u32::try_from(bytes).expect("the largest entry fits a segment");
        let header = SegmentHeader { cluster: self.cluster, segment: id, capacity };
        let mut content = header.encode().to_vec();
        content.extend(head(header.salt()));

        let (blank, file, used_before) = self.blank_file(id, bytes)?;
        let name = segment_name(id);
        file.write_at(0, &content).context("write", &self.display_path(&blank))?;
        if self.options.sync {
            file.sync().context("sync", &self.display_path(&blank))?;
        }
        self.disk.rename(&blank, &name).context("rename a file to", &self.display_path(&name))?;
        self.sync_folder()?;
        let end = u32::try_from(content.len()).expect("a segment's head is short");
        let written_to = if used_before { capacity } else { end };
        Ok(Segment { id, salt: header.salt(), capacity, end, durable: end, written_to, file })
    }

    /// Takes a spare or creates a file. Returns its name, the file, and whether it was used before.
    fn blank_file(&mut self, id: u32, bytes: u64) -> Result<(String, Box<dyn DiskFile>, bool), WalError> {
        // Segment numbers can start again or go back. A spare that had the number `id` or a higher
        // one must not be used then: its old batches could have the salt of the new segment.
        let fits = |spare: &String| number_of_spare(spare).is_some_and(|number| number < id);
        if bytes == self.options.segment_bytes
            && let Some(place) = self.spares.iter().rposition(fits)
        {
            let spare = self.spares.remove(place);
            let file = self.disk.open(&spare).context("open", &self.display_path(&spare))?;
            return Ok((spare, file, true));
        }
        let fresh = format!("{id:08x}{FRESH}");
        let file = self.disk.create(&fresh, bytes).context("create", &self.display_path(&fresh))?;
        Ok((fresh, file, false))
    }

    /// Frees all segments below this number. The caller has already made a batch durable that makes
    /// them obsolete.
    pub(crate) fn free_before(&mut self, id: u32) -> Result<(), WalError> {
        assert!(self.list.back().is_some_and(|active| id <= active.id), "the active segment is never freed");
        let mut freed = Vec::new();
        while self.list.front().is_some_and(|segment| segment.id < id) {
            let segment = self.list.pop_front().expect("the list has a front segment");
            self.free_file(segment.id, u64::from(segment.capacity))?;
            freed.push(segment.file);
        }
        // Sync before any spare is reused. Otherwise a crash could restore the old name of a file
        // that has new content.
        self.sync_folder()?;
        self.disk.close(freed);
        Ok(())
    }

    /// Turns a segment file into a spare, or removes it. The caller must call
    /// [`Segments::sync_folder`] before a spare is reused.
    pub(crate) fn free_file(&mut self, id: u32, bytes: u64) -> Result<(), WalError> {
        let name = segment_name(id);
        let spare = spare_name(id);
        if bytes == self.options.segment_bytes && self.spares.len() < SPARES_MAX {
            self.disk.rename(&name, &spare).context("rename", &self.display_path(&name))?;
            // The list may already contain a spare of this name, from a segment that was created
            // but never used. The rename has replaced that file.
            if !self.spares.contains(&spare) {
                self.spares.push(spare);
            }
            return Ok(());
        }
        self.disk.remove(&name).context("remove", &self.display_path(&name))
    }

    /// Renames a segment of a damaged log to keep it as evidence: it may hold the only copy of the
    /// lost data until the node has recovered it.
    pub(crate) fn quarantine(&self, id: u32) -> Result<(), WalError> {
        let name = segment_name(id);
        self.disk.rename(&name, &format!("{id:08x}{DAMAGED}")).context("rename", &self.display_path(&name))
    }

    /// Removes the files that [`Segments::quarantine`] has kept.
    pub(crate) fn delete_quarantined(&self) -> Result<(), WalError> {
        for name in self.disk.list().context("list", &self.disk.path())? {
            if file_kind(&name) == FileKind::Damaged {
                self.disk.remove(&name).context("remove", &self.display_path(&name))?;
            }
        }
        self.sync_folder()
    }

    pub(crate) fn sync_folder(&self) -> Result<(), WalError> {
        if !self.options.sync {
            return Ok(());
        }
        self.disk.sync_folder().context("sync", &self.disk.path())
    }
}

/// Returns the segment with this number. The list must be numbered without a gap.
pub(crate) fn segment_of(list: &VecDeque<Segment>, id: u32) -> &Segment {
    let front = list.front().expect("a log has a segment").id;
    let segment = &list[(id - front) as usize];
    assert!(segment.id == id, "segments are numbered without a gap");
    segment
}

pub(crate) fn display_path(disk: &dyn Disk, name: &str) -> String {
    format!("{}/{name}", disk.path())
}

pub(crate) fn segment_name(id: u32) -> String {
    format!("{id:08x}{SEGMENT}")
}

fn spare_name(id: u32) -> String {
    format!("{id:08x}{SPARE}")
}

/// Returns the number that a spare had as a segment.
fn number_of_spare(name: &str) -> Option<u32> {
    u32::from_str_radix(name.strip_suffix(SPARE)?, 16).ok()
}

/// The purpose of a file, according to its name.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum FileKind {
    Segment(u32),
    Spare,
    /// A segment that was kept when a damaged log was replaced.
    Damaged,
    /// A new file that has not become a segment.
    Fresh,
    /// Not a file of the log.
    Other,
}

pub(crate) fn file_kind(name: &str) -> FileKind {
    if name.ends_with(SPARE) {
        return FileKind::Spare;
    }
    if name.ends_with(FRESH) {
        return FileKind::Fresh;
    }
    if name.ends_with(DAMAGED) {
        return FileKind::Damaged;
    }
    let id = name.strip_suffix(SEGMENT).and_then(|id| u32::from_str_radix(id, 16).ok());
    id.filter(|id| segment_name(*id) == name).map_or(FileKind::Other, FileKind::Segment)
}
