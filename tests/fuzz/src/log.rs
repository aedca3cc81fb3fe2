//! Recovery of a modified log. The input is a list of edits to a valid log: overwritten ranges,
//! flipped bits, and deleted or swapped files. Some edits also correct the checksum of the batch,
//! so that recovery parses the changed content.
//!
//! Recovery may reject the log. If it accepts the log, every entry must be readable, and the log
//! must accept another entry and still contain it after a restart.

use outboard_raft::{Entry, HardState, Index, NodeId, Payload, Term};
use outboard_wal::{Disk, LockedLog, MemDisk, Options, Recovered, Wal, WalError};
use std::sync::{Arc, LazyLock};

const CLUSTER: u128 = 7;
/// Small segments, so that the valid log has several.
const OPTIONS: Options = Options { segment_bytes: 1 << 10, sync: true };
/// Maximum number of edits.
const EDITS_MAX: usize = 8;
/// The maximum index. This and the next constant are defined in `host/wal/FORMAT.md`.
const INDEX_MAX: u64 = (1 << 63) - 1;
const BATCH_HEADER_BYTES: usize = 96;

/// A valid log with votes, a compaction and several segments.
static GOOD: LazyLock<MemDisk> = LazyLock::new(|| {
    let disk = MemDisk::new();
    let (mut wal, _) = open(&disk).expect("an empty disk can be opened");
    for number in 1..=30 {
        let index = Index(number);
        let term = Term(1 + number / 10);
        let hard_state = HardState { term, vote: Some(NodeId(1 + number / 10)) };
        let entry = Entry { index, term, payload: Payload::Command(Arc::from(vec![number as u8; 60])) };
        wal.append(Some(&hard_state), &[entry]).expect("the append succeeds");
        wal.sync().expect("the sync succeeds");
    }
    wal.compact(Index(3)).expect("the compaction succeeds");
    drop(wal);
    disk
});

/// Edits the log and recovers it.
pub fn recover(bytes: &[u8]) -> bool {
    let disk = GOOD.fork();
    let mut rest = bytes;
    for _ in 0..EDITS_MAX {
        let Some(edit) = FileEdit::take(&mut rest) else { break };
        edit.apply(&disk);
    }
    let Ok((mut wal, _)) = open(&disk) else { return false };
    let read = match read_all(&mut wal) {
        Ok(read) => read,
        // The checksum of an entry is only checked when the entry is read.
        Err(WalError::Corrupt { .. }) => return false,
        Err(error) => panic!("an accepted log is not readable: {error}"),
    };
    let last = wal.last();
    if last.index.0 >= INDEX_MAX {
        return true;
    }
    let next = last.index.next();
    let term = wal.hard_state().term.max(last.term);
    let more = Entry { index: next, term, payload: Payload::Noop };
    let hard_state = HardState { term, ..wal.hard_state() };
    wal.append(Some(&hard_state), std::slice::from_ref(&more)).expect("an accepted log accepts another entry");
    wal.sync().expect("the sync succeeds");
    drop(wal);
    let (mut wal, _) = open(&disk).expect("an accepted log can be opened again");
    let again = read_all(&mut wal).expect("an accepted log can be read again");
    assert_eq!(again, [read, vec![more]].concat(), "the log contains the same entries and the new one");
    true
}

fn open(disk: &MemDisk) -> Result<(Wal, Recovered), WalError> {
    LockedLog::open(Box::new(disk.clone()), CLUSTER, OPTIONS)?.recover()
}

fn read_all(wal: &mut Wal) -> Result<Vec<Entry>, WalError> {
    let mut next = wal.base().index.next();
    let last = wal.last().index;
    let mut entries: Vec<Entry> = Vec::new();
    while next <= last {
        entries.extend(wal.read(next, last, 1 << 20)?);
        next = entries.last().map_or(next, |entry| entry.index.next());
    }
    Ok(entries)
}

/// An edit: its kind, the file, the offset and the data.
struct FileEdit<'a> {
    kind: u8,
    file: u8,
    offset: usize,
    bytes: &'a [u8],
}

impl<'a> FileEdit<'a> {
    fn take(rest: &mut &'a [u8]) -> Option<FileEdit<'a>> {
        let ([kind, file, low, high, length], after) = rest.split_first_chunk()?;
        let (bytes, after) = after.split_at(usize::from(*length % 64).min(after.len()));
        *rest = after;
        Some(FileEdit { kind: *kind, file: *file, offset: usize::from(u16::from_le_bytes([*low, *high])), bytes })
    }

    /// Applies the edit. Impossible edits are ignored.
    fn apply(&self, disk: &MemDisk) {
        let mut files = disk.list().unwrap_or_default();
        files.retain(|name| name != "lock");
        files.sort();
        let Some(name) = files.get(usize::from(self.file) % files.len().max(1)) else { return };
        let size = disk.bytes_of(name).map_or(0, |bytes| bytes.len());
        match self.kind % 6 {
            0 | 1 => write(disk, name, self.offset % (size + 1), self.bytes),
            2 => drop(disk.flip_bit(name, (self.offset % (size + 1)) as u64, self.kind / 8)),
            3 => drop(disk.delete_file(name)),
            4 => {
                let other = &files[self.offset % files.len()];
                // A rename that fails only leaves the disk less damaged.
                disk.rename(name, other).ok();
            }
            _ => self.write_with_valid_checksum(disk, name),
        }
    }

    /// Overwrites part of a batch and corrects the checksum.
    fn write_with_valid_checksum(&self, disk: &MemDisk, name: &str) {
        let Some(file) = disk.bytes_of(name) else { return };
        let batches = batches(&file);
        let Some(start) = batches.get(self.offset % batches.len().max(1)).copied() else { return };
        let Some((at, bytes)) = self.bytes.split_first() else { return };
        let mut batch = file[start..].to_vec();
        let at = usize::from(*at);
        let end = (at + bytes.len()).min(batch.len());
        if at >= end {
            return;
        }
        batch[at..end].copy_from_slice(&bytes[..end - at]);
        let length = u32_at(&batch, 24).min(batch.len() - BATCH_HEADER_BYTES);
        let entries_end = BATCH_HEADER_BYTES + length;
        update_entry_checksums(&mut batch[BATCH_HEADER_BYTES..entries_end]);
        let payload = checksum(&batch[BATCH_HEADER_BYTES..entries_end]);
        batch[12..16].copy_from_slice(&payload.to_le_bytes());
        batch[8..12].fill(0);
        let header = checksum(&batch[..BATCH_HEADER_BYTES]);
        batch[8..12].copy_from_slice(&header.to_le_bytes());
        write(disk, name, start, &batch[..entries_end]);
    }
}

/// Returns the offsets of the batches in a segment.
fn batches(file: &[u8]) -> Vec<usize> {
    let mut starts = Vec::new();
    let mut at = 64;
    while at + BATCH_HEADER_BYTES <= file.len() && file[at..at + 8] == file[40..48] {
        starts.push(at);
        at += BATCH_HEADER_BYTES + u32_at(file, at + 24).next_multiple_of(8);
    }
    starts
}

fn update_entry_checksums(payload: &mut [u8]) {
    let mut at = 0;
    while at + 25 <= payload.len() {
        let end = at + 25 + u32_at(payload, at + 4);
        if end > payload.len() {
            return;
        }
        let sum = checksum(&payload[at + 4..end]);
        payload[at..at + 4].copy_from_slice(&sum.to_le_bytes());
        at = end;
    }
}

fn u32_at(bytes: &[u8], at: usize) -> usize {
    let four = bytes[at..at + 4].try_into().expect("the slice has four bytes");
    u32::from_le_bytes(four) as usize
}

/// Computes CRC-32C bit by bit. The log's own function is not public, and an independent
/// implementation also tests it.
fn checksum(bytes: &[u8]) -> u32 {
    let mut sum = u32::MAX;
    for byte in bytes {
        sum ^= u32::from(*byte);
        for _ in 0..8 {
            sum = (sum >> 1) ^ if sum & 1 == 1 { 0x82f6_3b78 } else { 0 };
        }
    }
    !sum
}

fn write(disk: &MemDisk, name: &str, offset: usize, bytes: &[u8]) {
    if let Ok(file) = disk.open(name) {
        let written = file.write_at(offset as u64, bytes);
        // Writes past the end of the file fail and are ignored.
        written.and_then(|()| file.sync()).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_crc_32c() {
        assert_eq!(checksum(b"123456789"), 0xe306_9283);
    }

    #[test]
    fn a_log_is_accepted_unless_a_batch_has_a_wrong_offset() {
        assert!(recover(&[]));
        assert!(recover(&[5, 1, 0, 0, 2, 16, 64]), "the batch still has its offset, 64");
        assert!(!recover(&[5, 1, 0, 0, 2, 16, 72]), "the batch has the wrong offset 72");
    }
}
