//! Opens and writes sorted files. Their format, and lookups in them, are those of `lsm-tree`.
//!
//! Invariant: a file that is in no list is removed from the disk with its last handle. A failed
//! write therefore leaves nothing behind.

use std::{
    fs::{self, File},
    io,
    iter::Peekable,
    ops::Deref,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use lsm_tree::{
    Cache, Checksum, CompressionType, DescriptorTable, InternalValue, SeqNo, Slice,
    file_accessor::FileAccessor,
    table::util::{load_block, longest_shared_prefix_length},
    table::{
        Block, BlockHandle, DataBlock, GlobalTableId, IndexBlock, Writer, block::BlockType, filter::block::FilterBlock,
    },
};

use crate::disk::{file_list::ListedFile, options::FileLayout};

/// Each database has its own caches, so all databases have the same id in them.
const TREE_ID: u64 = 0;
/// Maximum number of files to keep open for reading.
const OPEN_FILES_MAX: usize = 256;
/// A block ends with the record that brings it to this size, in bytes.
const BLOCK_BYTES: usize = 4 << 10;
/// With records of this size, blocks are twice as large, because a few records hardly compress. In
/// bytes.
const LONG_RECORD_BYTES: usize = 512;
/// About what a block stores for a record besides its key and its value, in bytes.
const RECORD_BYTES: usize = 6;
/// A file ends early when its index and its filter have about this size, because they are in memory
/// until then. In bytes.
const INDEX_BYTES_MAX: usize = 16 << 20;
/// A file with at most this many bytes of records is usually a whole run, so there are few of them.
const SMALL_FILE_BYTES: u64 = 1 << 20;

/// A record or a deletion, as a sorted file has it.
pub(super) type Record = lsm_tree::Result<InternalValue>;

/// An open sorted file.
pub(crate) struct SortedFile {
    table: lsm_tree::Table,
    descriptors: FileAccessor,
    /// The filter of a small file, if it has one part. Queues have such files and look up many
    /// missing keys, and finding a part costs ten times as much as testing it.
    pub(super) small_filter: Option<FilterBlock>,
    /// Size of its records before compression, in bytes.
    pub(super) data_bytes: u64,
    /// The lowest sequence number of its records.
    pub(super) oldest: SeqNo,
}

impl Deref for SortedFile {
    type Target = lsm_tree::Table;

    fn deref(&self) -> &lsm_tree::Table {
        &self.table
    }
}

impl SortedFile {
    /// Returns its first encoded key.
    pub(super) fn first_key(&self) -> &[u8] {
        self.metadata.key_range.min()
    }

    /// Returns its last encoded key.
    pub(super) fn last_key(&self) -> &[u8] {
        self.metadata.key_range.max()
    }

    /// Returns its size on the disk without its table of contents, in bytes.
    pub(super) fn disk_bytes(&self) -> u64 {
        self.regions.metadata.offset().0 + u64::from(self.regions.metadata.size())
    }

    /// Returns whether its index is divided into parts.
    pub(super) fn has_parts(&self) -> bool {
        self.regions.index.is_some()
    }

    /// Returns true only if the file has no key with this hash. It reads no block.
    pub(super) fn excludes(&self, hash: u64) -> bool {
        self.small_filter.as_ref().is_some_and(|filter| matches!(filter.maybe_contains_hash(hash), Ok(false)))
    }

    /// Returns its id in the caches of blocks and descriptors.
    pub(super) fn cache_id(&self) -> GlobalTableId {
        (TREE_ID, self.id()).into()
    }

    /// Returns the descriptor that lookups use.
    pub(super) fn descriptor(&self) -> io::Result<Arc<File>> {
        if let Some(open) = self.descriptors.access_for_table(&self.cache_id()) {
            return Ok(open);
        }
        let open = Arc::new(File::open(&*self.path)?);
        self.descriptors.insert_for_table(self.cache_id(), open.clone());
        Ok(open)
    }

    /// Reads a block through the block cache.
    pub(super) fn load(&self, block: BlockHandle, kind: BlockType, codec: CompressionType) -> lsm_tree::Result<Block> {
        load_block(self.cache_id(), &self.path, &self.descriptors, &self.cache, &block, kind, codec)
    }

    /// Returns its entry in a list of files.
    pub(super) fn listed(&self) -> ListedFile {
        ListedFile { number: self.id(), checksum: self.checksum().into_u128(), added_seqno: self.global_seqno() }
    }

    /// Returns whether the file is in the valid list.
    pub(super) fn is_listed(&self) -> bool {
        !self.is_deleted.load(Ordering::Acquire)
    }

    /// Sets whether the file stays on the disk after its last handle is dropped.
    pub(super) fn set_listed(&self, is_listed: bool) {
        self.is_deleted.store(!is_listed, Ordering::Release);
    }
}

/// The directory of the sorted files of a database, and their caches.
pub(super) struct FileFolder {
    path: PathBuf,
    cache: Arc<Cache>,
    descriptors: Arc<DescriptorTable>,
    next_number: AtomicU64,
}

impl FileFolder {
    pub(super) fn new(path: PathBuf, cache_bytes: u64) -> FileFolder {
        FileFolder {
            path,
            cache: Arc::new(Cache::with_capacity_bytes(cache_bytes)),
            descriptors: Arc::new(DescriptorTable::new(OPEN_FILES_MAX)),
            next_number: AtomicU64::new(0),
        }
    }

    /// Opens a file. With `pins`, an index and a filter without parts stay in memory.
    pub(super) fn open(&self, listed: &ListedFile, pins: bool) -> lsm_tree::Result<Arc<SortedFile>> {
        self.next_number.fetch_max(listed.number + 1, Ordering::Relaxed);
        let path = self.path.join(listed.number.to_string());
        let (checksum, descriptors) = (Checksum::from_raw(listed.checksum), Some(self.descriptors.clone()));
        let table = lsm_tree::Table::recover(
            path,
            checksum,
            listed.added_seqno,
            TREE_ID,
            self.cache.clone(),
            descriptors,
            pins,
            pins,
        )?;
        let file = File::open(&*table.path)?;
        let properties = Block::from_file(&file, table.regions.metadata, CompressionType::None)?;
        let properties = DataBlock::new(properties);
        let property = |name: &[u8]| {
            let bytes = properties.point_read(name, SeqNo::MAX).and_then(|record| record.value.first_chunk().copied());
            bytes.map(u64::from_le_bytes).ok_or(lsm_tree::Error::InvalidHeader("sorted file"))
        };
        let (data_bytes, oldest) = (property(b"user_data_size")?, property(b"seqno#min")? + listed.added_seqno);
        let descriptors = FileAccessor::DescriptorTable(self.descriptors.clone());
        // If the filter is damaged, the first lookup reports that.
        let small_filter =
            (pins && data_bytes <= SMALL_FILE_BYTES).then(|| only_filter_part(&table, &file).ok()?).flatten();
        Ok(Arc::new(SortedFile { table, descriptors, small_filter, data_bytes, oldest }))
    }

    /// Writes sorted records to durable files, which are in no list yet. `layout` gets the size of
    /// the records in the files so far, in bytes, and returns the layout of the next file.
    pub(super) fn write(
        &self,
        records: &mut dyn Iterator<Item = Record>,
        layout: &dyn Fn(u64) -> FileLayout,
    ) -> lsm_tree::Result<Vec<Arc<SortedFile>>> {
        let mut records = records.peekable();
        let mut files = Vec::new();
        let mut bytes = 0;
        while records.peek().is_some() {
            let number = self.next_number.fetch_add(1, Ordering::Relaxed);
            let path = self.path.join(number.to_string());
            let file = write_file(&path, number, &mut records, layout(bytes)).and_then(|file| self.open(&file, true));
            let file = file.inspect_err(|_| {
                // What remains is removed when the database is opened again.
                let _: io::Result<()> = fs::remove_file(&path);
            })?;
            file.set_listed(false);
            bytes += file.data_bytes;
            files.push(file);
        }
        Ok(files)
    }
}

/// Reads a filter that is divided into parts, if there is only one.
fn only_filter_part(table: &lsm_tree::Table, file: &File) -> lsm_tree::Result<Option<FilterBlock>> {
    let Some((top, filter)) = table.regions.filter_tli.zip(table.regions.filter) else { return Ok(None) };
    let parts = IndexBlock::new(Block::from_file(file, top, table.metadata.index_block_compression)?).len();
    (parts == 1).then(|| Block::from_file(file, filter, CompressionType::None).map(FilterBlock::new)).transpose()
}

/// Writes the next records, of which there is at least one, until the file is full.
fn write_file(
    path: &Path,
    number: u64,
    records: &mut Peekable<&mut dyn Iterator<Item = Record>>,
    layout: FileLayout,
) -> lsm_tree::Result<ListedFile> {
    let mut writer = Writer::new(path.to_owned(), number, 0)?
        .use_data_block_size(BLOCK_BYTES as u32)
        .use_data_block_compression(CompressionType::Lz4);
    if let Some(part_bytes) = layout.part_bytes {
        writer = writer.use_partitioned_index().use_partitioned_filter().use_meta_partition_size(part_bytes);
    }
    let (mut bytes, mut block_bytes, mut index_bytes) = (0, 0, 0);
    let mut is_long = false;
    let mut previous = Vec::new();
    for record in records {
        let mut record = record?;
        let key = &record.key.user_key;
        let record_bytes = key.len() + record.value.len();
        if is_long != (record_bytes >= LONG_RECORD_BYTES) {
            is_long = !is_long;
            writer = writer.use_data_block_size(if is_long { 2 * BLOCK_BYTES } else { BLOCK_BYTES } as u32);
        }
        bytes += (RECORD_BYTES + record_bytes - longest_shared_prefix_length(&previous, key)) as u64;
        // The filter has ten bits for each key, and the index has one key of each block.
        index_bytes += 2 + key.len() * record_bytes.min(BLOCK_BYTES) / BLOCK_BYTES;
        key[..].clone_into(&mut previous);
        block_bytes += record_bytes;
        if block_bytes >= if is_long { 2 * BLOCK_BYTES } else { BLOCK_BYTES } {
            // The index keeps this key, and with it the whole block that it was read from.
            (block_bytes, record.key.user_key) = (0, Slice::new(key));
        }
        writer.write(record)?;
        if bytes >= layout.bytes || index_bytes >= INDEX_BYTES_MAX {
            break;
        }
    }
    let (_, checksum) = writer.finish()?.expect("the file has a record");
    Ok(ListedFile { number, checksum: checksum.into_u128(), added_seqno: 0 })
}

#[cfg(test)]
mod tests {
    use lsm_tree::ValueType;

    use super::*;

    #[test]
    fn the_files_of_a_terabyte_keep_little_of_their_indexes_and_filters_in_memory() {
        const TIB: u64 = 1 << 40;
        let folder = tempfile::tempdir().expect("a directory");
        let files = FileFolder::new(folder.path().to_owned(), 0);
        for (value_bytes, mib_max) in [(1_000, 20), (100, 50)] {
            let value = Slice::from(vec![0; value_bytes]);
            let record =
                |key| Ok(InternalValue::from_components(format!("{key:030}"), value.clone(), 0, ValueType::Value));
            let written = files.write(&mut (100_000..200_000).map(record), &|_| FileLayout::of_run(16 << 20, TIB));
            let file = written.expect("writes").remove(0);
            let kept =
                file.pinned_block_index_size() as u64 + u64::from(file.regions.filter_tli.expect("parts").size());
            let mib = (kept * TIB / (100_000 * (30 + value_bytes as u64))) >> 20;
            assert!(mib <= mib_max && file.pinned_filter_size() == 0, "{mib} MiB with values of {value_bytes} bytes");
        }
    }
}
