//! The blocks of the database file, as records of the node's tables.

use outboard_sdk::{HostTables, ReadTables, Tables};
use redb::{BackendError, StorageBackend};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Number of a block (8 bytes, big-endian) -> its content. Zeros at the end are left out.
const BLOCKS: u32 = 0;
/// Empty key -> length of the file (8 bytes, little-endian).
const LENGTH: u32 = 1;

const BLOCK_BYTES: usize = 4096;

/// Maximum number of blocks behind the end of the file that one command deletes. The file can
/// become much shorter at once.
const DELETED_MAX: u32 = 64;

/// The file of a database. Changes are written to the tables when the database is closed.
#[derive(Debug)]
pub(crate) struct Blocks {
    changes: Mutex<Changes>,
    /// Whether to write nothing.
    is_discarded: Arc<AtomicBool>,
}

#[derive(Debug)]
struct Changes {
    length: u64,
    /// Blocks from this one on are empty unless they were written since the database was opened.
    /// The tables can still have old ones.
    empty_from: u64,
    blocks: BTreeMap<u64, Vec<u8>>,
}

/// Whether there is no file yet.
pub(crate) fn is_empty() -> bool {
    stored_length() == 0
}

fn stored_length() -> u64 {
    let length = HostTables.get(LENGTH, b"");
    length.map_or(0, |bytes| u64::from_le_bytes(bytes.try_into().expect("the length has eight bytes")))
}

impl Blocks {
    pub(crate) fn new(is_discarded: Arc<AtomicBool>) -> Blocks {
        let length = stored_length();
        let changes = Changes { length, empty_from: blocks_of(length), blocks: BTreeMap::new() };
        Blocks { changes: Mutex::new(changes), is_discarded }
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Changes {
    /// The stored content of a block.
    fn load(&self, number: u64) -> Vec<u8> {
        let stored = (number < self.empty_from).then(|| HostTables.get(BLOCKS, &number.to_be_bytes()));
        stored.flatten().unwrap_or_default()
    }
}

/// Number of blocks of a file.
fn blocks_of(length: u64) -> u64 {
    length.div_ceil(BLOCK_BYTES as u64)
}

impl StorageBackend for Blocks {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes().length)
    }

    fn read(&self, offset: u64, mut out: &mut [u8]) -> Result<(), BackendError> {
        let changes = self.changes();
        for (number, start, length) in pieces(offset, out.len()) {
            let (piece, rest) = out.split_at_mut(length);
            out = rest;
            let stored;
            let block = match changes.blocks.get(&number) {
                Some(block) => block,
                None => {
                    stored = changes.load(number);
                    &stored
                }
            };
            let found = block.get(start..).unwrap_or_default();
            let found = &found[..found.len().min(length)];
            piece[..found.len()].copy_from_slice(found);
            piece[found.len()..].fill(0);
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut changes = self.changes();
        let blocks = blocks_of(length);
        changes.length = length;
        changes.empty_from = changes.empty_from.min(blocks);
        changes.blocks.split_off(&blocks);
        Ok(())
    }

    /// The node saves all writes of a command at once, after the command.
    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, mut data: &[u8]) -> Result<(), BackendError> {
        let mut changes = self.changes();
        for (number, start, length) in pieces(offset, data.len()) {
            let (piece, rest) = data.split_at(length);
            data = rest;
            let mut block = match changes.blocks.remove(&number) {
                Some(block) => block,
                None if length == BLOCK_BYTES => Vec::new(),
                None => changes.load(number),
            };
            block.resize(BLOCK_BYTES, 0);
            block[start..start + length].copy_from_slice(piece);
            changes.blocks.insert(number, block);
        }
        Ok(())
    }

    fn close(&self) -> Result<(), BackendError> {
        if self.is_discarded.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut changes = self.changes();
        for (number, block) in std::mem::take(&mut changes.blocks) {
            let last = block.iter().rposition(|byte| *byte != 0);
            HostTables.put(BLOCKS, &number.to_be_bytes(), last.map_or(&[], |last| &block[..=last]));
        }
        if changes.length != stored_length() {
            HostTables.put(LENGTH, b"", &changes.length.to_le_bytes());
        }
        // The database writes a new block before it reads it, so old content behind the end does no
        // harm if the file becomes longer again.
        let end = blocks_of(changes.length).to_be_bytes();
        for (key, _) in HostTables.scan(BLOCKS, &end, None, DELETED_MAX, false) {
            HostTables.remove(BLOCKS, &key);
        }
        Ok(())
    }
}

/// The parts of blocks that a range of the file consists of: number of the block, start within it,
/// and length.
fn pieces(offset: u64, length: usize) -> impl Iterator<Item = (u64, usize, usize)> {
    let end = offset + length as u64;
    let mut at = offset;
    std::iter::from_fn(move || {
        let start = (at % BLOCK_BYTES as u64) as usize;
        let length = (BLOCK_BYTES - start).min((end - at) as usize);
        let piece = (length > 0).then_some((at / BLOCK_BYTES as u64, start, length));
        at += length as u64;
        piece
    })
}
