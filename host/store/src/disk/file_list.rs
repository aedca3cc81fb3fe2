//! Reads and writes the list of the sorted files that are valid. `FORMAT.md` describes it.
//!
//! The format is that of `lsm-tree`, with which earlier releases open the same directory. The
//! library's own tree is not used, because each change of it takes quadratic time in the number of
//! files, and its caller cannot choose the files of a merge.

use std::{
    collections::HashSet,
    fs::{self, File},
    io::{self, Cursor, Write},
    path::{Path, PathBuf},
};

use xxhash_rust::xxh3::xxh3_128;

use crate::{StoreError, disk::error};

/// Name of the directory with the lists, in the directory of a database.
const TREE: &str = "tree";
/// Name of the file with the number and the checksum of the valid list.
const CURRENT: &str = "current";
const NEXT_CURRENT: &str = "current.new";
/// Number of levels in a list. Only the first of them may have several runs.
const LEVELS: u8 = 7;
/// Maximum number of runs in a list.
pub(super) const RUNS_MAX: usize = u8::MAX as usize;

/// One version of the list.
#[derive(Default)]
pub(super) struct FileList {
    pub(super) version: u64,
    /// The runs, newest first.
    pub(super) runs: Vec<Vec<ListedFile>>,
}

/// What the list says about a sorted file.
pub(super) struct ListedFile {
    pub(super) number: u64,
    pub(super) checksum: u128,
    /// What is added to the sequence numbers in the file. Only earlier releases have set it.
    pub(super) added_seqno: u64,
}

/// Returns the directory of the sorted files of a database.
pub(super) fn sorted_files(database: &Path) -> PathBuf {
    database.join(TREE).join("tables")
}

fn list_path(database: &Path, version: u64) -> PathBuf {
    database.join(TREE).join(format!("v{version}"))
}

impl FileList {
    /// Gives a database an empty list, unless it has a list.
    pub(super) fn create(database: &Path) -> io::Result<()> {
        if database.join(TREE).join(CURRENT).try_exists()? {
            return Ok(());
        }
        fs::create_dir_all(sorted_files(database))?;
        sync(database)?;
        let empty = FileList::default();
        empty.write(database)?;
        empty.confirm(database)
    }

    /// Reads the valid list of a database, and compares it with its checksum.
    pub(super) fn read(database: &Path, operation: &'static str) -> Result<FileList, StoreError> {
        let read = |path: &Path| fs::read(path).map_err(|error| error::classify_read(path, operation, error));
        let current_path = database.join(TREE).join(CURRENT);
        let current = read(&current_path)?;
        let mut rest = &current[..];
        let (Some(version), Some(checksum), [0]) = (take(&mut rest), take(&mut rest), rest) else {
            return Err(error::corrupt(&current_path, operation, "the file is truncated or invalid"));
        };
        let version = u64::from_le_bytes(version);
        let path = list_path(database, version);
        let bytes = read(&path)?;
        if xxh3_128(&bytes) != u128::from_le_bytes(checksum) {
            return Err(error::corrupt(&path, operation, "the file does not match its checksum in `current`"));
        }
        // The list matches its checksum, so its format is no accident.
        let unknown = || StoreError::Format { found: "of a later lsm-tree".into(), known: "lsm-tree 3".into() };
        Ok(FileList { version, runs: decode(&bytes).ok_or_else(unknown)? })
    }

    /// Makes this the valid list. After an error, the previous list is valid. Until
    /// [`FileList::confirm`] has succeeded, a crash can leave either of them.
    pub(super) fn write(&self, database: &Path) -> io::Result<()> {
        let tree = database.join(TREE);
        let bytes = self.encode()?;
        let current = [&self.version.to_le_bytes()[..], &xxh3_128(&bytes).to_le_bytes(), &[0]].concat();
        for (path, bytes) in [(list_path(database, self.version), bytes), (tree.join(NEXT_CURRENT), current)] {
            let mut file = File::create(path)?;
            file.write_all(&bytes)?;
            file.sync_all()?;
        }
        sync(&tree)?;
        fs::rename(tree.join(NEXT_CURRENT), tree.join(CURRENT))
    }

    /// Makes [`FileList::write`] durable, and removes the previous list.
    pub(super) fn confirm(&self, database: &Path) -> io::Result<()> {
        sync(&database.join(TREE))?;
        if let Some(previous) = self.version.checked_sub(1) {
            // What remains is removed when the database is opened again.
            let _: io::Result<()> = fs::remove_file(list_path(database, previous));
        }
        Ok(())
    }

    /// Removes what a crash has left: all other lists, and the sorted files that are not in this one.
    pub(super) fn remove_others(&self, database: &Path) -> io::Result<()> {
        let listed: HashSet<u64> = self.runs.iter().flatten().map(|file| file.number).collect();
        let mut others = Vec::new();
        for (folder, prefix, valid) in
            [(database.join(TREE), "v", HashSet::from([self.version])), (sorted_files(database), "", listed)]
        {
            for entry in fs::read_dir(folder)? {
                let entry = entry?;
                let number = entry.file_name().to_str().and_then(|name| name.strip_prefix(prefix)?.parse().ok());
                others.extend(number.filter(|number| !valid.contains(number)).map(|_: u64| entry.path()));
            }
        }
        if !others.is_empty() {
            // The process may have ended before it confirmed this list.
            sync(&database.join(TREE))?;
        }
        others.into_iter().try_for_each(fs::remove_file)
    }

    fn encode(&self) -> io::Result<Vec<u8>> {
        // The oldest runs get a level each, from the last level up.
        let (top, lower) = self.runs.split_at(self.runs.len().saturating_sub(usize::from(LEVELS) - 1));
        let empty = std::iter::repeat_n(&[][..], usize::from(LEVELS) - 1 - lower.len());
        let mut levels = vec![LEVELS];
        for level in std::iter::once(top).chain(empty).chain(lower.chunks(1)) {
            levels.push(u8::try_from(level.len()).expect("there are at most RUNS_MAX runs"));
            for run in level {
                levels.extend((run.len() as u32).to_le_bytes());
                for file in run {
                    levels.extend(file.number.to_le_bytes());
                    levels.push(0);
                    levels.extend(file.checksum.to_le_bytes());
                    levels.extend(file.added_seqno.to_le_bytes());
                }
            }
        }
        let sections: [(&str, &[u8]); 7] = [
            ("format_version", &[3]),
            ("tree_type", &[0]),
            ("level_count", &[LEVELS]),
            ("filter_hash_type", &[0]),
            ("tables", &levels),
            ("blob_files", &[0; 4]),
            ("blob_gc_stats", &[0; 4]),
        ];
        let mut writer = sfa::Writer::from_writer(Cursor::new(Vec::new()));
        for (name, bytes) in sections {
            writer.start(name)?;
            writer.write_all(bytes)?;
        }
        Ok(writer.into_inner().map_err(io::Error::other)?.into_inner())
    }
}

fn decode(list: &[u8]) -> Option<Vec<Vec<ListedFile>>> {
    let reader = sfa::Reader::from_reader(&mut Cursor::new(list)).ok()?;
    let section = |name: &[u8]| {
        let section = reader.toc().section(name)?;
        list.get(section.pos() as usize..)?.get(..section.len() as usize)
    };
    let ([3], [0]) = (section(b"format_version")?, section(b"tree_type")?) else { return None };
    let bytes = &mut section(b"tables")?;
    let mut runs = Vec::new();
    for _level in 0..u8::from_le_bytes(take(bytes)?) {
        for _run in 0..u8::from_le_bytes(take(bytes)?) {
            let mut files = Vec::new();
            for _file in 0..u32::from_le_bytes(take(bytes)?) {
                let number = u64::from_le_bytes(take(bytes)?);
                let [0] = take(bytes)? else { return None };
                let checksum = u128::from_le_bytes(take(bytes)?);
                files.push(ListedFile { number, checksum, added_seqno: u64::from_le_bytes(take(bytes)?) });
            }
            runs.push(files);
        }
    }
    Some(runs)
}

/// Removes the first `N` bytes and returns them.
pub(super) fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}
