//! Tables of format 1, which the first release kept in a database of the library fjall: reads them,
//! and replaces them by tables of the current format. `FORMAT.md` describes the files.
//!
//! fjall itself is not used, because it changes a database when it opens it: it cuts journals,
//! deletes files that it does not expect, and starts to merge. Its sorted files are a tree of
//! `lsm-tree`, which also deletes files. That tree is therefore opened through links in a scratch
//! directory.
//!
//! Invariant: no file of the old database changes before the new one is durable under its name.
//! `outboard-node` has tests with real databases, in `migration/tests.rs`.

mod journal;

use super::directory::{BuiltDatabase, DatabaseBuilder};
use super::error::{self, OPENING, READING};
use super::options::Options;
use crate::store::InstallCheck;
use crate::{StoreError, Table, key};
use bytes::Bytes;
use journal::Journal;
use lsm_tree::{AbstractTree, AnyTree, Cache, Config, DescriptorTable, Guard, SeqNo};
use std::cmp::Ordering;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use xxhash_rust::xxh3::Xxh3;

/// The key of the record with the format and the applied index.
const META_KEY: &[u8] = &[0];
/// The tree with all records, in the directory of a database.
const TREE: &str = "keyspaces/1";
/// The scratch directory. It has the name of an incomplete database, so every release deletes it if
/// a crash leaves it behind.
const SCRATCH: &str = "0.new";
/// Every block is read once, so a small cache is enough. In bytes.
const CACHE_BYTES: u64 = 4 << 20;
const OPEN_FILES_MAX: usize = 64;

type Record = Result<(Table, Bytes, Bytes), StoreError>;

/// Tables of format 1, opened for reading.
pub struct FjallTables {
    tree: AnyTree,
    journal: Journal,
    applied: u64,
    folder: PathBuf,
    number: u64,
    _scratch: Removed,
}

/// Complete and durable tables of the current format, which have not replaced the old ones yet.
/// They are deleted if they are dropped.
pub struct Replacement {
    built: BuiltDatabase,
    _unfinished: Removed,
}

impl FjallTables {
    /// Opens the tables in `folder` and checks all their files. Returns `None` unless they have
    /// format 1. The caller holds the lock of the node's log, which keeps other processes out.
    ///
    /// The node's log has all entries after the index `log_base`. The end of the journal is left
    /// out if it is torn or damaged, so the caller must check that the log continues the tables.
    pub fn open(folder: &Path, log_base: u64) -> Result<Option<FjallTables>, StoreError> {
        let Some(number) = newest(folder).filter(|number| is_fjall(&folder.join(number.to_string()))) else {
            return Ok(None);
        };
        let database = folder.join(number.to_string());
        let scratch = Removed(folder.join(SCRATCH));
        let tree = open_tree(&database, &scratch.0)?;
        let meta = tree.get(META_KEY, SeqNo::MAX).map_err(|error| error::classify(&database, OPENING, error))?;
        let sorted = meta.map(|meta| parse_meta(&database, &meta)).transpose()?;
        let journal = Journal::read(&database, sorted, log_base)?;
        let missing = || error::corrupt(&database, OPENING, "the record of the applied index is missing");
        let applied = journal.applied().ok_or_else(missing)?;
        let folder = folder.to_owned();
        Ok(Some(FjallTables { tree, journal, applied, folder, number, _scratch: scratch }))
    }

    /// Returns the index of the last log entry whose writes are in the tables.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// Iterates over all records, sorted by table and key. Holds only a few of them in memory.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let failed = |error| error::classify(&self.database(), READING, error);
        let mut sorted = self.tree.iter(SeqNo::MAX, None).map(move |item| item.into_inner().map_err(failed)).peekable();
        let mut newer = self.journal.writes().peekable();
        let merged = std::iter::from_fn(move || {
            let order = match (sorted.peek(), newer.peek()) {
                (Some(Ok((old, _))), Some((new, _))) => old[..].cmp(new),
                (Some(_), _) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            if order == Ordering::Less {
                return Some(sorted.next()?.map(|(encoded, value)| (Bytes::from(encoded), Some(Bytes::from(value)))));
            }
            if order == Ordering::Equal {
                sorted.next();
            }
            let (encoded, write) = newer.next()?;
            Some(self.journal.value(write).map(|value| (encoded.clone(), value)))
        });
        // The record of the applied index belongs to no table.
        let decode = |(encoded, value): (Bytes, Option<Bytes>)| {
            let (table, key) = key::decode(&encoded)?;
            Some((table, key, value?))
        };
        merged.filter_map(move |record| record.map(decode).transpose())
    }

    /// Writes tables of the current format with these records, which must be sorted, next to the
    /// old ones. After an error, nothing is left of them.
    pub fn prepare_replacement(
        &self,
        options: &Options,
        records: &mut dyn Iterator<Item = Record>,
    ) -> Result<Replacement, StoreError> {
        let unfinished = Removed(self.folder.join(format!("{}.new", self.number + 1)));
        let builder = DatabaseBuilder::start(&self.folder, self.number + 1, options)?;
        let mut check = InstallCheck::new(0, self.applied)?;
        let mut encoded = records.map(|record| {
            let (table, key, value) = record?;
            Ok((check.admit(table, &key)?, value))
        });
        builder.fill(self.applied, &mut encoded)?;
        Ok(Replacement { built: builder.finish(), _unfinished: unfinished })
    }

    fn database(&self) -> PathBuf {
        self.folder.join(self.number.to_string())
    }
}

impl Replacement {
    /// Makes these the tables of their directory, durably. [`crate::DiskStore::open`] then deletes
    /// the old ones.
    pub fn switch(self) -> Result<(), StoreError> {
        self.built.switch().map(drop)
    }
}

/// Returns an error if a database has format 1.
pub(crate) fn refuse(database: &Path) -> Result<(), StoreError> {
    let known = "it only for a migration, when the node starts".to_owned();
    if is_fjall(database) { Err(StoreError::Format { found: "1".to_owned(), known }) } else { Ok(()) }
}

/// Whether the directory of a database has any file that only fjall writes. It may have a `tree`
/// too, which a release that could not read it has left there.
fn is_fjall(database: &Path) -> bool {
    ["version", "keyspaces"].iter().any(|name| database.join(name).exists())
}

/// The highest number of a complete database.
fn newest(folder: &Path) -> Option<u64> {
    let entries = fs::read_dir(folder).ok()?.flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).max()
}

/// Opens the sorted files of a database through links in `scratch`, and compares every file with
/// its checksum.
fn open_tree(database: &Path, scratch: &Path) -> Result<AnyTree, StoreError> {
    let damaged = |what: String| error::corrupt(database, OPENING, &what);
    let failed = |name: &str, error: io::Error| {
        if error.kind() == io::ErrorKind::NotFound {
            return damaged(format!("{TREE}/{name} is missing"));
        }
        error::classify_io(OPENING, error)
    };
    let tree = database.join(TREE);
    let check = |name: &str, expected: u128| match checksum(&tree.join(name)) {
        Ok(found) if found == expected => Ok(()),
        Ok(_) => Err(damaged(format!("{TREE}/{name} does not match its checksum"))),
        Err(error) => Err(failed(name, error)),
    };
    let current = fs::read(tree.join("current")).map_err(|error| failed("current", error))?;
    let parsed = current.split_first_chunk().and_then(|(number, rest)| Some((number, rest.first_chunk()?)));
    let (number, expected): (&[u8; 8], &[u8; 16]) =
        parsed.ok_or_else(|| damaged(format!("{TREE}/current is truncated")))?;
    let list = format!("v{}", u64::from_le_bytes(*number));
    check(&list, u128::from_le_bytes(*expected))?;

    link_files(&tree, &list, scratch).map_err(|error| failed("tables", error))?;
    let config = Config::new(scratch, Default::default(), Default::default())
        .use_cache(Arc::new(Cache::with_capacity_bytes(CACHE_BYTES)))
        .use_descriptor_table(Some(Arc::new(DescriptorTable::new(OPEN_FILES_MAX))));
    let opened = error::catch_panic(|| config.open()).map_err(|said| damaged(format!("lsm-tree panicked: {said}")))?;
    let opened = opened.map_err(|error| {
        // The system refuses to seek before the beginning of a file that is too short.
        if matches!(&error, lsm_tree::Error::Io(error) if error.kind() == io::ErrorKind::InvalidInput) {
            return damaged(format!("a file in {TREE}/tables is truncated"));
        }
        error::classify(database, OPENING, error)
    })?;
    for table in opened.current_version().iter_tables() {
        check(&format!("tables/{}", table.id()), table.checksum().into_u128())?;
    }
    Ok(opened)
}

/// Fills `scratch` with links to the files of a tree.
fn link_files(tree: &Path, list: &str, scratch: &Path) -> io::Result<()> {
    remove(scratch);
    fs::create_dir_all(scratch.join("tables"))?;
    let tree = tree.canonicalize()?;
    let mut names = vec![PathBuf::from("current"), PathBuf::from(list)];
    for entry in fs::read_dir(tree.join("tables"))? {
        names.push(Path::new("tables").join(entry?.file_name()));
    }
    names.iter().try_for_each(|name| std::os::unix::fs::symlink(tree.join(name), scratch.join(name)))
}

/// The checksum that `lsm-tree` records for a whole file.
fn checksum(path: &Path) -> io::Result<u128> {
    let mut file = File::open(path)?;
    let mut hasher = Xxh3::new();
    let mut buffer = vec![0; 256 << 10];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.digest128()),
            bytes => hasher.update(&buffer[..bytes]),
        }
    }
}

/// Returns the applied index in the value of [`META_KEY`].
fn parse_meta(database: &Path, value: &[u8]) -> Result<u64, StoreError> {
    let applied = value.strip_prefix(&[1]).and_then(|applied| applied.try_into().ok());
    applied.map(u64::from_le_bytes).ok_or_else(|| error::corrupt(database, OPENING, "the applied index is invalid"))
}

/// A directory that is removed on drop.
struct Removed(PathBuf);

impl Drop for Removed {
    fn drop(&mut self) {
        remove(&self.0);
    }
}

/// Ignores errors: what remains is removed when the tables are opened again.
fn remove(path: &Path) {
    fs::remove_dir_all(path).or_else(|_| fs::remove_file(path)).ok();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DiskStore;
    use lsm_tree::CompressionType;
    use lsm_tree::config::CompressionPolicy;

    /// A real database has compressed files only if it is too large for a fixture.
    #[test]
    fn compressed_files_are_read_and_only_by_a_migration() {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("4").join(TREE);
        let config = Config::new(path, Default::default(), Default::default());
        let config = config.data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4));
        let tree = config.open().expect("created");
        let record = (Table::engine(1, 0), Bytes::from_static(b"key"), Bytes::from(vec![7; 100_000]));
        let mut ingestion = tree.ingestion().expect("begun");
        ingestion.write(META_KEY, &[1u8, 9, 0, 0, 0, 0, 0, 0, 0][..]).expect("written");
        ingestion.write(key::encode(record.0, &record.1), record.2.clone()).expect("written");
        ingestion.finish().expect("finished");
        assert!(tree.disk_space() < 10_000);
        drop(tree);

        assert!(matches!(DiskStore::open(folder.path(), Options::default()), Err(StoreError::Format { .. })));
        let old = FjallTables::open(folder.path(), 0).expect("intact").expect("format 1");
        assert_eq!(old.applied(), 9);
        assert_eq!(old.records().collect::<Result<Vec<_>, _>>().expect("readable"), [record]);
    }
}
