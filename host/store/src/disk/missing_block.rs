//! Finds the block that a lookup would have to read next, and asks the operating system for it
//! without waiting.
//!
//! This follows the path of a lookup in `lsm-tree`, using only the block cache. No result of a
//! lookup depends on it. Tests: `read_ahead.rs`.

use std::fs::File;

use lsm_tree::{
    CompressionType, SeqNo,
    table::{
        Block, BlockHandle, IndexBlock,
        block::{BlockType, decoder::ParsedItem},
        filter::{block::FilterBlock, standard_bloom},
    },
};

use crate::disk::{runs::Runs, sorted_file::SortedFile};

/// A larger index or filter may not fit into the block cache, and would be read for each key. In
/// bytes.
const LOADED_BYTES_MAX: u32 = 256 << 10;

/// A block that is not in the block cache.
pub(super) struct MissingBlock<'a> {
    file: &'a SortedFile,
    handle: BlockHandle,
    kind: BlockType,
}

impl<'a> MissingBlock<'a> {
    /// Returns the first missing block on the way to an encoded key. The search ends with the first
    /// file whose filter has the key, although a filter is wrong for about one key in a hundred.
    pub(super) fn of(runs: &'a Runs, encoded: &[u8]) -> Option<MissingBlock<'a>> {
        let hash = standard_bloom::Builder::get_hash(encoded);
        for file in runs.runs.iter().filter_map(|run| run.file_for(encoded)) {
            match may_contain(file, encoded, hash) {
                Ok(true) => return data_block(file, encoded).err(),
                Ok(false) => {}
                Err(missing) => return Some(missing),
            }
        }
        None
    }

    /// Starts to read the block into the page cache. Returns whether it has to come from the disk, or
    /// `None` if only a whole lookup can get further.
    pub(super) fn request(&self) -> Option<bool> {
        if self.leads_on() && self.handle.size() > LOADED_BYTES_MAX {
            return None;
        }
        request(&*self.file.descriptor().ok()?, self.handle)
    }

    /// Whether this is a part of an index or a filter, with which the search can continue.
    pub(super) fn leads_on(&self) -> bool {
        self.kind != BlockType::Data
    }

    /// Reads the block into the block cache.
    pub(super) fn load(&self) -> lsm_tree::Result<()> {
        let compression = match self.kind {
            BlockType::Data => self.file.metadata.data_block_compression,
            BlockType::Index => self.file.metadata.index_block_compression,
            BlockType::Filter | BlockType::Meta => CompressionType::None,
        };
        self.file.load(self.handle, self.kind, compression).map(drop)
    }
}

fn may_contain<'a>(file: &'a SortedFile, encoded: &[u8], hash: u64) -> Result<bool, MissingBlock<'a>> {
    let has_key = |filter: &FilterBlock| !matches!(filter.maybe_contains_hash(hash), Ok(false));
    let part = match (file.pinned_filter_block.as_ref().or(file.small_filter.as_ref()), file.regions.filter_tli) {
        (Some(filter), _) => return Ok(has_key(filter)),
        (None, Some(top)) => entry(file, top, encoded)?,
        (None, None) => file.regions.filter,
    };
    part.map_or(Ok(true), |part| Ok(has_key(&FilterBlock::new(cached(file, part, BlockType::Filter)?))))
}

fn data_block<'a>(file: &'a SortedFile, encoded: &[u8]) -> Result<Option<Block>, MissingBlock<'a>> {
    let block = match entry(file, file.regions.tli, encoded)? {
        Some(part) if file.has_parts() => entry(file, part, encoded)?,
        block => block,
    };
    block.map(|block| cached(file, block, BlockType::Data)).transpose()
}

/// Returns the block to which a block of an index refers for an encoded key.
fn entry<'a>(file: &'a SortedFile, index: BlockHandle, key: &[u8]) -> Result<Option<BlockHandle>, MissingBlock<'a>> {
    let index = IndexBlock::new(cached(file, index, BlockType::Index)?);
    let mut entries = index.iter();
    let entry = if entries.seek(key, SeqNo::MAX) { entries.next() } else { None };
    Ok(entry.map(|entry| entry.materialize(index.as_slice()).into_inner()))
}

fn cached(file: &SortedFile, handle: BlockHandle, kind: BlockType) -> Result<Block, MissingBlock<'_>> {
    file.cache.get_block(file.cache_id(), handle.offset()).ok_or(MissingBlock { file, handle, kind })
}

#[cfg(target_os = "linux")]
fn request(file: &File, block: BlockHandle) -> Option<bool> {
    use rustix::fs::{Advice, fadvise};
    use rustix::io::{Errno, ReadWriteFlags, preadv2};
    let (offset, bytes) = (block.offset().0, u64::from(block.size()));
    fadvise(file, offset, std::num::NonZeroU64::new(bytes), Advice::WillNeed).ok()?;
    match preadv2(file, &mut [std::io::IoSliceMut::new(&mut [0])], offset, ReadWriteFlags::NOWAIT) {
        Ok(_) => Some(false),
        Err(error) => (error == Errno::AGAIN).then_some(true),
    }
}

/// Other systems have no portable way to start a read.
#[cfg(not(target_os = "linux"))]
fn request(_: &File, _: BlockHandle) -> Option<bool> {
    None
}
