//! Estimates how much of the sorted files is garbage: deletions, and records that were deleted or
//! overwritten since.
//!
//! The estimate looks at bytes that are spread evenly over all files, and checks whether the record
//! at each of them is still needed. It depends only on the files and the write buffers, so it is
//! the same after a restart, and a large value counts for its size on the disk.

use std::{collections::BTreeSet, fs::File};

use lsm_tree::{
    Slice, TableId,
    table::{Block, BlockHandle, DataBlock, IndexBlock, KeyedBlockHandle, block::decoder::ParsedItem},
};

use crate::disk::{runs::Runs, sorted_file::SortedFile};

/// Number of bytes that compaction checks. Its estimate is within about 3 % of the size of the files.
pub(super) const SAMPLES: u64 = 256;
/// A block ends with the record that brings it to 4 or 8 KiB. One of this size consists mostly of
/// that record, whose key is in the index, so it is not read. In bytes.
const LARGE_BLOCK_BYTES: u32 = 32 << 10;

/// An estimate of the garbage in the sorted files.
#[derive(Clone, Default)]
pub(super) struct Garbage {
    /// Its size after compression, in bytes.
    pub(super) bytes: u64,
    /// The files in which some was found.
    pub(super) files: BTreeSet<TableId>,
}

impl Garbage {
    /// `is_buffered` returns whether a write buffer has a newer write of an encoded key.
    pub(super) fn estimate(
        runs: &Runs,
        samples: u64,
        is_buffered: impl Fn(&[u8]) -> bool,
    ) -> lsm_tree::Result<Garbage> {
        let step = runs.totals.block_bytes.div_ceil(samples).max(1);
        // Equal distances could always hit the same kind of record in a regular pattern.
        let mut positions = (0..samples).map(|sample| sample * step + scatter(sample, runs.version) % step).peekable();
        let mut garbage = Garbage::default();
        let mut end = 0;
        for (number, run) in runs.runs.iter().enumerate() {
            for file in &run.files {
                let start = end;
                end += file.metadata.file_size;
                if positions.peek().is_none_or(|position| *position >= end) {
                    continue;
                }
                // Older versions left deleted values next to their deletions in the oldest run.
                let reader = Reader::open(file, number + 1 == runs.runs.len() && file.tombstone_count() > 0)?;
                while let Some(position) = positions.next_if(|position| *position < end) {
                    let is_garbage = match reader.record_at(position - start)? {
                        Sample::Garbage => true,
                        Sample::Value(key) => is_buffered(&key) || runs.get_above(number, &key)?.is_some(),
                    };
                    if is_garbage {
                        garbage.bytes += step;
                        garbage.files.insert(file.id());
                    }
                }
            }
        }
        Ok(garbage)
    }
}

/// Estimates the size that the files would have without their garbage, in bytes.
pub(crate) fn live_bytes(runs: &Runs, samples: u64) -> lsm_tree::Result<u64> {
    let dead_share = Garbage::estimate(runs, samples, |_| false)?.bytes as f64 / runs.totals.block_bytes.max(1) as f64;
    Ok((runs.totals.disk_bytes as f64 * (1.0 - dead_share)) as u64)
}

/// Returns a number that looks random.
fn scatter(sample: u64, seed: u64) -> u64 {
    let mix = |number: u64| (number ^ (number >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mix(mix(mix(seed) ^ sample)) >> 16
}

/// The record at some byte of a file.
enum Sample {
    /// A deletion, or a record of which the same file has a newer one.
    Garbage,
    /// The newest value of this encoded key in the file.
    Value(Slice),
}

/// Finds the records of a file by their offsets. It bypasses the cache.
struct Reader<'a> {
    file: &'a SortedFile,
    handle: File,
    /// The index of the blocks, or the index of the parts of that index.
    top_index: IndexBlock,
    reads_large_blocks: bool,
}

impl Reader<'_> {
    fn open(file: &SortedFile, reads_large_blocks: bool) -> lsm_tree::Result<Reader<'_>> {
        let handle = File::open(&*file.path)?;
        let top_index = Block::from_file(&handle, file.regions.tli, file.metadata.index_block_compression)?;
        Ok(Reader { file, handle, top_index: IndexBlock::new(top_index), reads_large_blocks })
    }

    fn record_at(&self, offset: u64) -> lsm_tree::Result<Sample> {
        let found = self.block_at(offset)?.ok_or(lsm_tree::Error::InvalidHeader("block index"))?;
        if found.size() >= LARGE_BLOCK_BYTES && !self.reads_large_blocks {
            return Ok(Sample::Value(found.end_key().clone()));
        }
        let (within, block_bytes) = (offset.saturating_sub(found.offset().0), u64::from(found.size()));
        let block = Block::from_file(&self.handle, found.into_inner(), self.file.metadata.data_block_compression)?;
        let block = DataBlock::new(block);
        let records: Vec<_> = block.iter().map(|record| record.materialize(block.as_slice())).collect();
        let sizes = records.iter().map(|record| (record.key.user_key.len() + record.value.len()) as u64);
        let mut rest = within * sizes.clone().sum::<u64>() / block_bytes.max(1);
        let at = sizes.take_while(|size| rest.checked_sub(*size).inspect(|left| rest = *left).is_some()).count();
        let record = records.get(at).ok_or(lsm_tree::Error::InvalidHeader("data block"))?;
        let is_replaced = records[..at].last().is_some_and(|newer| newer.key.user_key == record.key.user_key);
        let is_garbage = is_replaced || record.is_tombstone();
        Ok(if is_garbage { Sample::Garbage } else { Sample::Value(record.key.user_key.clone()) })
    }

    /// Returns the block that contains this offset.
    fn block_at(&self, offset: u64) -> lsm_tree::Result<Option<KeyedBlockHandle>> {
        if !self.file.has_parts() {
            return Ok(first_ending_after(&self.top_index, offset));
        }
        let parts: Vec<_> = self.top_index.iter().map(|part| BlockHandle::new(part.offset, part.size)).collect();
        let mut parts = &parts[..];
        while !parts.is_empty() {
            let middle = parts.len() / 2;
            let part = Block::from_file(&self.handle, parts[middle], self.file.metadata.index_block_compression)?;
            match first_ending_after(&IndexBlock::new(part), offset) {
                Some(block) if block.offset().0 <= offset => return Ok(Some(block)),
                Some(_) => parts = &parts[..middle],
                None => parts = &parts[middle + 1..],
            }
        }
        Ok(None)
    }
}

fn first_ending_after(index: &IndexBlock, offset: u64) -> Option<KeyedBlockHandle> {
    let block = index.iter().find(|block| block.offset.0 + u64::from(block.size) > offset)?;
    Some(block.materialize(index.as_slice()))
}
