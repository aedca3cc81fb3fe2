//! Compares the files of a database with their checksums: before it is opened, and again and again
//! while it is in use.
//!
//! `lsm-tree` checks each block that it reads. It also stores a checksum of its list of files and
//! one of each whole file, but never compares them. With a wrong list it returns overwritten
//! values, and deletes the files that the list lacks. So the library only gets a database that has
//! passed [`before_opening`].
//!
//! Invariant: this module changes no file. Tests: `tests/store/damage.rs`.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    ops::Range,
    path::{Path, PathBuf},
};

use lsm_tree::AbstractTree;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use crate::{
    StoreError,
    disk::error::{self, OPENING},
    disk::tables::{TREE, Tree},
};

const CHECKING: &str = "checking the tables";

/// Total size of the sorted files that are read completely before a database is opened, in bytes.
/// More would delay the start. Of the others, only the table of contents is checked then.
const OPENING_BYTES_MAX: u64 = 64 << 20;
/// Size of one read, in bytes.
const READ_BYTES: usize = 256 << 10;
/// Alignment of the memory for a read that bypasses the page cache, in bytes.
const DIRECT_ALIGN: usize = 4 << 10;
/// Size of the end of a sorted file, in bytes: 6 for the format, then the checksum (16), the offset
/// (8) and the size (8) of its table of contents.
const TRAILER_BYTES: u64 = 38;

/// A sorted file, and the checksum that the list of files has for it.
struct SortedFile {
    path: PathBuf,
    checksum: u128,
}

/// Checks the database in `folder`, which the caller has locked.
pub(crate) fn before_opening(folder: &Path) -> Result<(), StoreError> {
    let list = current_list(&folder.join(TREE), OPENING)?;
    let mut budget = OPENING_BYTES_MAX;
    for file in listed_files(&list)? {
        let failed = |error| error::classify_read(&file.path, OPENING, error);
        let mut open = File::open(&file.path).map_err(failed)?;
        let bytes = open.metadata().map_err(failed)?.len();
        if let Some(left) = budget.checked_sub(bytes) {
            budget = left;
            file.compare(open, OPENING, &mut |_| true)?;
        } else if !has_intact_contents(&mut open, bytes).map_err(failed)? {
            return Err(error::corrupt(&file.path, OPENING, "the file is truncated, or its end is damaged"));
        }
    }
    Ok(())
}

/// Returns a number that is higher than those of all sorted files of an open tree.
pub(crate) fn next_number(tree: &Tree) -> u64 {
    tree.inner.next_table_id()
}

/// Checks the sorted file of an open tree with the lowest of these numbers. Returns its
/// number, or `None` if there is no such file or `on_read` has returned false.
pub(crate) fn next_file(
    tree: &Tree,
    numbers: Range<u64>,
    on_read: &mut dyn FnMut(u64) -> bool,
) -> Result<Option<u64>, StoreError> {
    let version = tree.inner.current_version();
    // This handle keeps a merge from deleting the file. The version would keep all of them.
    let table =
        version.iter_tables().filter(|table| numbers.contains(&table.id())).min_by_key(|table| table.id()).cloned();
    drop(version);
    let Some(table) = table else { return Ok(None) };
    let file = SortedFile { path: table.path.to_path_buf(), checksum: table.checksum().into_u128() };
    let open = open_uncached(&file.path).map_err(|error| error::classify_read(&file.path, CHECKING, error))?;
    Ok(file.compare(open, CHECKING, on_read)?.then_some(table.id()))
}

/// Whether the list of files of an open tree is intact. A merge that replaces the list at the same
/// moment can make it look damaged.
pub(crate) fn has_intact_list(tree: &Tree) -> bool {
    current_list(&tree.folder.join(TREE), CHECKING).is_ok()
}

/// Returns the path of the valid list of files, after comparing it with the checksum in `current`.
fn current_list(tree: &Path, operation: &'static str) -> Result<PathBuf, StoreError> {
    let read = |path: &Path| fs::read(path).map_err(|error| error::classify_read(path, operation, error));
    let current_path = tree.join("current");
    let current = read(&current_path)?;
    let mut rest = &current[..];
    let (Some(number), Some(checksum), [0]) = (take(&mut rest), take(&mut rest), rest) else {
        return Err(error::corrupt(&current_path, operation, "the file is truncated or invalid"));
    };
    let list = tree.join(format!("v{}", u64::from_le_bytes(number)));
    if xxh3_128(&read(&list)?) != u128::from_le_bytes(checksum) {
        return Err(error::corrupt(&list, operation, "the file does not match its checksum in `current`"));
    }
    Ok(list)
}

/// Returns the sorted files in an intact list, from the top level down.
fn listed_files(list: &Path) -> Result<Vec<SortedFile>, StoreError> {
    let section = || {
        let mut bytes = Vec::new();
        let reader = sfa::Reader::new(list).ok()?;
        reader.toc().section(b"tables")?.buf_reader(list).ok()?.read_to_end(&mut bytes).ok()?;
        Some(bytes)
    };
    let files = section().and_then(|bytes| parse_files(&bytes, &list.with_file_name("tables")));
    // The list matches its checksum, so another version of the library has written it.
    files.ok_or_else(|| StoreError::Format { found: "of a later lsm-tree".into(), known: "lsm-tree 3".into() })
}

/// Parses the levels of a list. Each has runs of files, and each file a number, the type and the
/// value of its checksum, and a sequence number.
fn parse_files(mut bytes: &[u8], folder: &Path) -> Option<Vec<SortedFile>> {
    let bytes = &mut bytes;
    let mut files = Vec::new();
    for _level in 0..u8::from_le_bytes(take(bytes)?) {
        for _run in 0..u8::from_le_bytes(take(bytes)?) {
            for _file in 0..u32::from_le_bytes(take(bytes)?) {
                let number = u64::from_le_bytes(take(bytes)?);
                let [0] = take(bytes)? else { return None };
                let checksum = u128::from_le_bytes(take(bytes)?);
                take::<8>(bytes)?;
                files.push(SortedFile { path: folder.join(number.to_string()), checksum });
            }
        }
    }
    Some(files)
}

/// Removes the first `N` bytes and returns them.
fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

impl SortedFile {
    /// Reads the whole file and compares it with its checksum. Returns false if `on_read` does.
    fn compare(
        &self,
        mut open: File,
        operation: &'static str,
        on_read: &mut dyn FnMut(u64) -> bool,
    ) -> Result<bool, StoreError> {
        let mut memory = vec![0; READ_BYTES + DIRECT_ALIGN];
        let start = memory.as_ptr().addr().wrapping_neg() % DIRECT_ALIGN;
        let buffer = &mut memory[start..start + READ_BYTES];
        let failed = |error| error::classify_read(&self.path, operation, error);
        let mut left = open.metadata().map_err(failed)?.len();
        let mut hasher = Xxh3Default::new();
        // A direct read at the end of the file, which is not aligned, would be an error.
        while left > 0 {
            let bytes = match open.read(buffer) {
                Ok(0) => break,
                Ok(bytes) => bytes,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(failed(error)),
            };
            hasher.update(&buffer[..bytes]);
            left = left.saturating_sub(bytes as u64);
            if !on_read(bytes as u64) {
                return Ok(false);
            }
        }
        if hasher.digest128() != self.checksum {
            return Err(error::corrupt(&self.path, operation, "the file does not match its checksum"));
        }
        Ok(true)
    }
}

/// Whether the table of contents of a sorted file matches its checksum. The library allocates
/// memory by a number in it before it compares that.
fn has_intact_contents(file: &mut File, file_bytes: u64) -> io::Result<bool> {
    /// A table of contents has fewer than ten entries.
    const CONTENTS_BYTES_MAX: u64 = 4 << 10;
    let Some(end) = file_bytes.checked_sub(TRAILER_BYTES) else { return Ok(false) };
    let start = end.saturating_sub(CONTENTS_BYTES_MAX);
    let mut tail = Vec::new();
    file.seek(SeekFrom::Start(start))?;
    file.read_to_end(&mut tail)?;
    let check = || {
        let (before, mut trailer) = tail.split_at_checked((end - start) as usize)?;
        take::<6>(&mut trailer)?;
        let checksum = u128::from_le_bytes(take(&mut trailer)?);
        let offset = u64::from_le_bytes(take(&mut trailer)?).checked_sub(start)?;
        Some(xxh3_128(before.get(usize::try_from(offset).ok()?..)?) == checksum)
    };
    Ok(check().unwrap_or(false))
}

/// Opens a file so that reads come from the disk, where the damage would be, and leave the page
/// cache to the data that clients use. Not every file system supports that.
fn open_uncached(path: &Path) -> io::Result<File> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{Mode, OFlags};
        if let Ok(file) = rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC | OFlags::DIRECT, Mode::empty()) {
            return Ok(file.into());
        }
    }
    File::open(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DiskStore, Options};

    #[test]
    fn damage_at_the_end_of_a_file_is_found_without_reading_all_of_it() {
        let folder = tempfile::tempdir().expect("a directory");
        drop(DiskStore::open(folder.path(), Options::default()).expect("new tables"));
        let list = current_list(&folder.path().join("1").join(TREE), OPENING).expect("intact");
        let path = listed_files(&list).expect("a known format").remove(0).path;
        let good = fs::read(&path).expect("a listed file");
        let is_intact = |bytes: &[u8]| {
            fs::write(&path, bytes).expect("writable");
            has_intact_contents(&mut File::open(&path).expect("written"), bytes.len() as u64).expect("readable")
        };
        assert!(is_intact(&good));
        assert!(!is_intact(&[]) && !is_intact(&good[..good.len() - 1]) && !is_intact(&good[..good.len() / 2]));
        let contents = good.windows(4).rposition(|magic| magic == b"TOC!").expect("a table of contents");
        for position in contents..good.len() - TRAILER_BYTES as usize {
            let mut flipped = good.clone();
            flipped[position] ^= 0x80;
            assert!(!is_intact(&flipped), "byte {position}");
        }
    }
}
