//! The directory of a [`crate::DiskStore`], which contains numbered databases. `FORMAT.md`
//! describes it.
//!
//! A new database is named `N.new` and is renamed to its number when it is complete and durable.
//! The database with the highest number is the store. All others are left over from a crash and are
//! removed when the directory is opened, except for the next one if it holds a part of a snapshot.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;

use crate::{
    StoreError,
    disk::error::classify_io,
    disk::meta,
    disk::options::Options,
    disk::tables::{self, Opened, Tables},
    disk::verify,
};

/// Suffix of an incomplete database.
const UNFINISHED: &str = ".new";
/// The file in an incomplete database that names its snapshot.
const SNAPSHOT: &str = "snapshot";

/// A directory among the databases that the store never enters, for those that were set aside.
pub(crate) const ASIDE: &str = "damaged";
/// The directory at the top of many file systems.
const LOST_AND_FOUND: &str = "lost+found";

/// Opens the directory, and creates an empty database if there is none.
pub(crate) fn open(folder: &Path, options: &Options) -> Result<Opened, StoreError> {
    let contents = FolderContents::in_folder(folder)?;
    let number = match contents.numbers.iter().max() {
        Some(number) => *number,
        None => {
            let builder = DatabaseBuilder::start(folder, 1, options)?;
            builder.fill(0, &mut std::iter::empty())?;
            builder.finish().switch()?
        }
    };
    let opened = open_number(folder, number, options)?;
    // Remove the other databases only while holding the lock, because they could belong to an
    // install of another process.
    contents.remove_all_but(folder, number)?;
    Ok(opened)
}

/// Whether the directory contains a complete database.
pub(crate) fn has_database(folder: &Path) -> Result<bool, StoreError> {
    Ok(!FolderContents::in_folder(folder)?.numbers.is_empty())
}

/// The paths of all databases. The one that is the store comes last.
pub(crate) fn databases(folder: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let FolderContents { mut numbers, unfinished } = FolderContents::in_folder(folder)?;
    numbers.sort_unstable();
    Ok(unfinished.into_iter().chain(numbers.iter().map(|number| folder.join(number.to_string()))).collect())
}

/// Opens the database with this number, unless its files are damaged.
pub(crate) fn open_number(folder: &Path, number: u64, options: &Options) -> Result<Opened, StoreError> {
    let database = folder.join(number.to_string());
    super::fjall::refuse(&database)?;
    let lock = tables::lock(&database)?;
    verify::before_opening(&database)?;
    drop(lock);
    let tables = Tables::open(&database, number, options)?;
    let applied = tables.tree().applied()?;
    Ok(Opened { tables: Arc::new(tables), applied })
}

/// The path of the database with this number while it is incomplete.
pub(crate) fn unfinished(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("{number}{UNFINISHED}"))
}

/// Removes a closed database, if it exists.
pub(crate) fn remove(database: &Path) -> Result<(), StoreError> {
    match fs::remove_dir_all(database) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(classify_io("removing obsolete tables", error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Sets or removes the name of the snapshot that an incomplete database belongs to.
pub(crate) fn set_name(unfinished: &Path, name: Option<&str>) -> Result<(), StoreError> {
    let file = unfinished.join(SNAPSHOT);
    name.map_or_else(|| fs::remove_file(&file), |name| fs::write(&file, name)).map_err(build_error)?;
    sync(unfinished)
}

/// Whether an incomplete database exists and belongs to the snapshot with this name.
pub(crate) fn has_name(unfinished: &Path, name: &str) -> bool {
    fs::read(unfinished.join(SNAPSHOT)).is_ok_and(|found| found == name.as_bytes())
}

/// An incomplete database, which is open. It is removed if it is dropped before `finish`, unless it
/// has a name.
pub(crate) struct DatabaseBuilder {
    tables: Tables,
    file_bytes: u64,
    unfinished: PathBuf,
    folder: PathBuf,
}

impl DatabaseBuilder {
    /// Creates an empty database that will get this number.
    pub(crate) fn start(folder: &Path, number: u64, options: &Options) -> Result<DatabaseBuilder, StoreError> {
        let unfinished = unfinished(folder, number);
        remove(&unfinished)?;
        fs::create_dir_all(&unfinished).map_err(build_error)?;
        let tables = Tables::open(&unfinished, number, &options.without_caches())?;
        tables.delete_on_drop();
        Ok(DatabaseBuilder { tables, file_bytes: options.file_bytes, unfinished, folder: folder.to_owned() })
    }

    /// Writes the applied index and the records, durably. The records must be sorted by their
    /// encoded keys.
    pub(crate) fn fill(
        &self,
        applied: u64,
        records: &mut dyn Iterator<Item = Result<(Bytes, Bytes), StoreError>>,
    ) -> Result<(), StoreError> {
        let (first, last) = (meta::first_record(applied), meta::last_record());
        self.append(&mut [Ok(first)].into_iter().chain(records).chain([Ok(last)]))
    }

    /// Adds sorted records after the last one, in one durable step.
    pub(crate) fn append(
        &self,
        records: &mut dyn Iterator<Item = Result<(Bytes, Bytes), StoreError>>,
    ) -> Result<(), StoreError> {
        self.tables.tree().append(self.file_bytes, records)
    }

    /// Returns the encoded key of the last record.
    pub(crate) fn last_key(&self) -> Option<Bytes> {
        self.tables.tree().runs().files().map(|file| file.last_key()).max().map(Bytes::copy_from_slice)
    }

    /// Sets or removes the name by which [`DatabaseBuilder::resume`] finds this database.
    pub(crate) fn set_name(&self, name: Option<&str>) -> Result<(), StoreError> {
        set_name(&self.unfinished, name)?;
        if name.is_some() {
            self.tables.keep_on_drop()
        } else {
            self.tables.delete_on_drop()
        }
        Ok(())
    }

    /// Opens the incomplete database with this number, if it has this name and is intact.
    pub(crate) fn resume(folder: &Path, number: u64, options: &Options, name: &str) -> Option<DatabaseBuilder> {
        let unfinished = unfinished(folder, number);
        if !has_name(&unfinished, name) {
            return None;
        }
        verify::before_opening(&unfinished).ok()?;
        let tables = Tables::open(&unfinished, number, &options.without_caches()).ok()?;
        Some(DatabaseBuilder { tables, file_bytes: options.file_bytes, unfinished, folder: folder.to_owned() })
    }

    /// Closes the complete database.
    pub(crate) fn finish(self) -> BuiltDatabase {
        self.tables.keep_on_drop();
        BuiltDatabase::new(self.folder, self.tables.number())
    }
}

/// A complete database that does not have its final name yet.
pub(crate) struct BuiltDatabase {
    number: u64,
    folder: PathBuf,
}

impl BuiltDatabase {
    /// The database in `folder` that will get this number. It must be complete, durable and closed.
    pub(crate) fn new(folder: PathBuf, number: u64) -> BuiltDatabase {
        BuiltDatabase { number, folder }
    }

    /// Gives the database its final name, durably, and returns its number.
    pub(crate) fn switch(self) -> Result<u64, StoreError> {
        let finished = self.folder.join(self.number.to_string());
        fs::rename(unfinished(&self.folder, self.number), finished).map_err(build_error)?;
        sync(&self.folder)?;
        if self.number == 1 {
            // The directory itself may have just been created.
            sync(self.folder.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")))?;
        }
        Ok(self.number)
    }
}

/// The databases in a directory.
#[derive(Default)]
struct FolderContents {
    numbers: Vec<u64>,
    unfinished: Vec<PathBuf>,
}

impl FolderContents {
    fn in_folder(folder: &Path) -> Result<FolderContents, StoreError> {
        let failed = |error| classify_io("reading the directory of the tables", error);
        let not_a_store = |what| StoreError::NotAStore { path: folder.into(), what };
        let entries = match fs::read_dir(folder) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(FolderContents::default()),
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
                return Err(not_a_store("it is a file".into()));
            }
            Err(error) => return Err(failed(error)),
        };
        let mut contents = FolderContents::default();
        for entry in entries {
            let name = entry.map_err(failed)?.file_name();
            if name == ASIDE || name == LOST_AND_FOUND {
                continue;
            }
            let known = name.to_str().and_then(|name| match name.strip_suffix(UNFINISHED) {
                Some(number) => parse_number(number).map(|_| contents.unfinished.push(folder.join(name))),
                None => parse_number(name).map(|number| contents.numbers.push(number)),
            });
            known.ok_or_else(|| not_a_store(format!("it contains {name:?}")))?;
        }
        Ok(contents)
    }

    fn remove_all_but(self, folder: &Path, kept: u64) -> Result<(), StoreError> {
        let replaced = self.numbers.into_iter().filter(|number| *number != kept);
        let replaced = replaced.map(|number| folder.join(number.to_string()));
        let is_staged = |path: &PathBuf| *path == unfinished(folder, kept + 1) && path.join(SNAPSHOT).exists();
        replaced.chain(self.unfinished).filter(|path| !is_staged(path)).try_for_each(|path| remove(&path))
    }
}

/// Parses a database number. Accepts only the exact form in which this module writes numbers.
fn parse_number(name: &str) -> Option<u64> {
    name.parse().ok().filter(|number: &u64| number.to_string() == name)
}

/// Makes the names in a directory durable.
pub(crate) fn sync(folder: &Path) -> Result<(), StoreError> {
    File::open(folder).and_then(|folder| folder.sync_all()).map_err(build_error)
}

fn build_error(error: io::Error) -> StoreError {
    classify_io("creating the directory of the tables", error)
}
