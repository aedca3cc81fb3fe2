//! Reads runs from some key on and merges their records, for a compaction. It bypasses the cache.
//!
//! A merge has the next record of each run in memory. A large value is therefore left on the disk
//! until it is its turn, so that the memory does not depend on the number of runs.

use std::{collections::VecDeque, fs::File, sync::Arc};

use lsm_tree::{
    InternalValue, Slice,
    table::{Block, BlockHandle, DataBlock, IndexBlock, block::decoder::ParsedItem},
};

use crate::disk::sorted_file::{Record, SortedFile};

/// A block of this size is not kept in memory, in bytes. It is so large because of its last value.
const LARGE_BLOCK_BYTES: usize = 1 << 20;

/// A position in some files of a run.
pub(super) struct Cursor<'a> {
    /// The files after the open one.
    files: &'a [Arc<SortedFile>],
    start: &'a [u8],
    end: Option<&'a [u8]>,
    open: Option<OpenFile<'a>>,
    /// The rest of the current block.
    records: VecDeque<InternalValue>,
    /// The current block, if its last value is missing from `records`.
    large_block: Option<BlockHandle>,
}

struct OpenFile<'a> {
    file: &'a SortedFile,
    handle: File,
    /// The remaining parts of the index, and the remaining blocks of the current part.
    parts: VecDeque<BlockHandle>,
    blocks: VecDeque<BlockHandle>,
}

impl<'a> Cursor<'a> {
    /// Returns a cursor at the first record whose encoded key is not below `start`.
    pub(super) fn new(files: &'a [Arc<SortedFile>], start: &'a [u8]) -> lsm_tree::Result<Cursor<'a>> {
        let files = &files[files.partition_point(|file| file.last_key() < start)..];
        let mut cursor = Cursor { files, start, end: None, open: None, records: VecDeque::new(), large_block: None };
        cursor.fill()?;
        Ok(cursor)
    }

    /// Leaves out the records from this encoded key on.
    pub(super) fn end_before(&mut self, end: Option<&'a [u8]>) {
        self.end = end;
        self.cut_off();
    }

    fn cut_off(&mut self) {
        let Some(end) = self.end else { return };
        let is_beyond = |record: &mut InternalValue| record.key.user_key[..] >= *end;
        while self.records.pop_back_if(is_beyond).is_some() {
            (self.files, self.open, self.large_block) = (&[], None, None);
        }
    }

    /// Returns the encoded key of the next record.
    #[inline]
    pub(super) fn key(&self) -> Option<&[u8]> {
        self.records.front().map(|record| &record.key.user_key[..])
    }

    /// Returns the next record, which must exist.
    fn take(&mut self) -> Record {
        let mut record = self.records.pop_front().expect("the cursor has a key");
        if let (0, Some(block), Some(open)) = (self.records.len(), self.large_block, &self.open) {
            let block = open.block(block)?;
            let last = block.iter().last().ok_or(lsm_tree::Error::InvalidHeader("data block"))?;
            record.value = last.materialize(block.as_slice()).value;
        }
        self.fill()?;
        Ok(record)
    }

    /// Skips the next records if they have this key. Files of earlier releases can have several.
    fn skip(&mut self, key: &[u8]) -> lsm_tree::Result<()> {
        while self.key() == Some(key) {
            self.records.pop_front();
            self.fill()?;
        }
        Ok(())
    }

    /// Reads blocks until there is a next record, or until the files end.
    fn fill(&mut self) -> lsm_tree::Result<()> {
        while self.records.is_empty() {
            let Some(open) = &mut self.open else {
                let Some(file) = self.files.split_off_first() else { break };
                self.open = Some(OpenFile::new(file, self.start)?);
                continue;
            };
            let Some(handle) = open.next_block(self.start)? else {
                self.open = None;
                continue;
            };
            let block = open.block(handle)?;
            for record in block.iter() {
                let mut record = record.materialize(block.as_slice());
                record.key.seqno += open.file.global_seqno();
                self.records.push_back(record);
            }
            self.large_block = (block.as_slice().len() >= LARGE_BLOCK_BYTES).then_some(handle);
            if self.large_block.is_some() {
                for (from_end, record) in self.records.iter_mut().rev().enumerate() {
                    record.key.user_key = Slice::new(&record.key.user_key);
                    record.value = Slice::new(if from_end == 0 { &[] } else { &record.value });
                }
            }
            while self.key().is_some_and(|key| key < self.start) {
                self.records.pop_front();
            }
            self.cut_off();
        }
        Ok(())
    }
}

impl<'a> OpenFile<'a> {
    fn new(file: &'a SortedFile, start: &[u8]) -> lsm_tree::Result<OpenFile<'a>> {
        let handle = File::open(&*file.path)?;
        let mut open = OpenFile { file, handle, parts: [file.regions.tli].into(), blocks: VecDeque::new() };
        if file.has_parts() {
            open.parts = open.index(file.regions.tli, start)?;
        }
        Ok(open)
    }

    /// Returns the entries of a block of the index that do not end before `start`.
    fn index(&self, block: BlockHandle, start: &[u8]) -> lsm_tree::Result<VecDeque<BlockHandle>> {
        let index = IndexBlock::new(Block::from_file(&self.handle, block, self.file.metadata.index_block_compression)?);
        let entries = index.iter().map(|entry| entry.materialize(index.as_slice()));
        Ok(entries.skip_while(|entry| entry.end_key()[..] < *start).map(|entry| entry.into_inner()).collect())
    }

    fn next_block(&mut self, start: &[u8]) -> lsm_tree::Result<Option<BlockHandle>> {
        while self.blocks.is_empty()
            && let Some(part) = self.parts.pop_front()
        {
            self.blocks = self.index(part, start)?;
        }
        Ok(self.blocks.pop_front())
    }

    fn block(&self, block: BlockHandle) -> lsm_tree::Result<DataBlock> {
        Block::from_file(&self.handle, block, self.file.metadata.data_block_compression).map(DataBlock::new)
    }
}

/// Iterates over the newest record of each key, including deletions. The cursor of the newest run
/// comes first.
pub(super) fn merged<'a>(mut cursors: Vec<Cursor<'a>>) -> impl Iterator<Item = Record> + 'a {
    // The cursors that have records, by their keys and then by their ages. The last one is next.
    let mut order = Vec::new();
    (0..cursors.len()).for_each(|run| insert(&mut order, &cursors, run));
    std::iter::from_fn(move || {
        let newest = order.pop()?;
        Some(cursors[newest].take().and_then(|record| {
            let (key, mut advanced) = (&record.key.user_key[..], Some(newest));
            while let Some(run) = advanced {
                cursors[run].skip(key)?;
                insert(&mut order, &cursors, run);
                advanced = order.pop_if(|next| cursors[*next].key() == Some(key));
            }
            Ok(record)
        }))
    })
}

#[inline]
fn insert(order: &mut Vec<usize>, cursors: &[Cursor<'_>], run: usize) {
    if let key @ Some(_) = cursors[run].key() {
        order.insert(order.partition_point(|other| (cursors[*other].key(), *other) > (key, run)), run);
    }
}
