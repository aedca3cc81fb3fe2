//! Compares the files of a database with their checksums: before it is opened, and again and again
//! while it is in use.
//!
//! `lsm-tree` checks each block that it reads, but damage in a block that nobody reads would go
//! unnoticed, and the library trusts the end of a file. So it only gets the files of a database
//! that has passed [`before_opening`].
//!
//! Invariant: this module changes no file. Tests: `tests/store/damage.rs`.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    sync::Arc,
};

use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use crate::{
    StoreError,
    disk::error::{self, OPENING},
    disk::file_list::{self, FileList, ListedFile, take},
    disk::tree::Tree,
};

const CHECKING: &str = "checking the tables";
const DAMAGED_END: &str = "the file is truncated, or its end is damaged";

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
struct CheckedFile {
    path: PathBuf,
    checksum: u128,
}

/// Checks the database in `folder`, which the caller has locked.
pub(crate) fn before_opening(folder: &Path) -> Result<(), StoreError> {
    let mut budget = OPENING_BYTES_MAX;
    for file in listed_files(folder)? {
        let failed = |error| error::classify_read(&file.path, OPENING, error);
        let mut open = File::open(&file.path).map_err(failed)?;
        let bytes = open.metadata().map_err(failed)?.len();
        if let Some(left) = budget.checked_sub(bytes) {
            budget = left;
            file.compare(open, OPENING, &mut |_| true)?;
        } else if !has_intact_contents(&mut open, bytes).map_err(failed)? {
            return Err(error::corrupt(&file.path, OPENING, DAMAGED_END));
        }
    }
    Ok(())
}

/// Checks a sorted file in `folder` that no database has opened yet.
pub(super) fn whole_file(folder: &Path, listed: &ListedFile, operation: &'static str) -> Result<(), StoreError> {
    let file = CheckedFile { path: folder.join(listed.number.to_string()), checksum: listed.checksum };
    let failed = |error| error::classify_read(&file.path, operation, error);
    let mut open = File::open(&file.path).map_err(failed)?;
    let bytes = open.metadata().map_err(failed)?.len();
    if !has_intact_contents(&mut open, bytes).map_err(failed)? {
        return Err(error::corrupt(&file.path, operation, DAMAGED_END));
    }
    open.rewind().map_err(failed)?;
    file.compare(open, operation, &mut |_| true).map(drop)
}

/// The error for a sorted file that differs from its checksum.
pub(super) fn mismatch(path: &Path, operation: &str) -> StoreError {
    error::corrupt(path, operation, "the file does not match its checksum")
}

/// Checks the sorted files that an open tree has now, until `on_read` returns false.
pub(crate) fn open_files(tree: &Tree, on_read: &mut dyn FnMut(u64) -> bool) -> Result<(), StoreError> {
    // Only the file that is being read stays on the disk if a merge replaces it.
    let mut files: Vec<_> = tree.runs().files().map(|file| (file.id(), Arc::downgrade(file))).collect();
    files.sort_unstable_by_key(|(number, _)| *number);
    for held in files.into_iter().filter_map(|(_, file)| file.upgrade()).filter(|file| file.is_listed()) {
        let file = CheckedFile { path: held.path.to_path_buf(), checksum: held.listed().checksum };
        let open = open_uncached(&file.path).map_err(|error| error::classify_read(&file.path, CHECKING, error))?;
        if !file.compare(open, CHECKING, on_read)? {
            break;
        }
    }
    Ok(())
}

/// Whether the list of files of an open tree is intact. A merge that replaces the list at the same
/// moment can make it look damaged.
pub(crate) fn has_intact_list(tree: &Tree) -> bool {
    FileList::read(&tree.folder, CHECKING).is_ok()
}

/// Returns the sorted files of a database, beginning with the newest run.
fn listed_files(database: &Path) -> Result<Vec<CheckedFile>, StoreError> {
    let folder = file_list::sorted_files(database);
    let files = FileList::read(database, OPENING)?.runs.into_iter().flatten();
    Ok(files.map(|file| CheckedFile { path: folder.join(file.number.to_string()), checksum: file.checksum }).collect())
}

impl CheckedFile {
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
            return Err(mismatch(&self.path, operation));
        }
        Ok(true)
    }
}

/// Whether the table of contents of a sorted file matches its checksum, and has room for its
/// entries. The library allocates memory by their number before it checks anything.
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
        let contents = before.get(usize::try_from(offset).ok()?..)?;
        let entries = u32::from_le_bytes(take(&mut contents.strip_prefix(b"TOC!")?)?);
        Some(xxh3_128(contents) == checksum && entries as usize <= contents.len())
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
    use outboard_test_support::{read_bytes, temp_dir, write_file};

    #[test]
    fn damage_at_the_end_of_a_file_is_found_without_reading_all_of_it() {
        let folder = temp_dir();
        drop(DiskStore::open(folder.path(), Options::default()).expect("new tables"));
        let path = listed_files(&folder.path().join("1")).expect("a known format").remove(0).path;
        let good = read_bytes(&path);
        let is_intact = |bytes: &[u8]| {
            write_file(&path, bytes);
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
