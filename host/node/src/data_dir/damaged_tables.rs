//! Sets damaged tables aside, so that a snapshot can replace them. They are deleted when the other
//! nodes have restored all data. Until then they might be the last copy of some, so they go earlier
//! only if the snapshot needs their room and a majority has all data (`replica/src/core/duties/catch_up.rs`).
//!
//! ```text
//! DIR/damaged/found      what is damaged; the next start moves the tables
//! DIR/damaged/reason     the same file, once the tables are moved
//! DIR/damaged/tables-N/  the damaged tables; N rises if their replacement is damaged too
//! ```
//!
//! If `DIR/tables` is a link or a mount point, it stays, and its content moves to
//! `DIR/tables/damaged/tables-N/`.
//!
//! Each step is one rename, so a start after a crash continues with the next one. Tests:
//! `tests/processes/nodes/tables.rs`.

use super::disk_space::bytes_in;
use crate::error::StartError;
use crate::files::sync_dir;
use outboard_store::DiskStore;
use std::fs::{self, File};
use std::io::ErrorKind::{CrossesDevices, ResourceBusy};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

const FOLDER: &str = "damaged";
/// The name of [`FOLDER`] while it is being deleted.
const OBSOLETE: &str = "damaged.old";
const FOUND: &str = "found";
const REASON: &str = "reason";
/// Maximum number of tables that are set aside at the same time. A disk that damages more of them
/// during one repair is broken.
const COPIES_MAX: u32 = 3;

/// The damaged tables in a data directory, if it has any.
#[derive(Clone)]
pub(crate) struct DamagedTables {
    dir: PathBuf,
}

impl DamagedTables {
    pub(crate) fn in_dir(dir: &Path) -> DamagedTables {
        DamagedTables { dir: dir.to_owned() }
    }

    /// Records durably that the tables are damaged. The caller knows that other voters exist.
    pub(crate) fn record(&self, what: &str) -> Result<(), StartError> {
        let folder = self.dir.join(FOLDER);
        let write = || {
            fs::create_dir_all(&folder)?;
            let mut file = File::create(folder.join(FOUND))?;
            // On a full disk, the name of the file must do.
            if let Err(error) = file.write_all(what.as_bytes()).and_then(|()| file.sync_all()) {
                tracing::warn!(%error, "cannot record how the tables are damaged");
            }
            sync_dir(&folder)?;
            sync_dir(&self.dir)
        };
        write().map_err(|source| StartError::Folder { path: folder.clone(), source })
    }

    /// Moves the tables if damage was recorded. Returns what is damaged, for as long as tables are
    /// set aside.
    pub(crate) fn set_aside(&self) -> Result<Option<String>, StartError> {
        let folder = self.dir.join(FOLDER);
        let failed = |source| StartError::Folder { path: folder.clone(), source };
        if let Some(what) = read(&folder.join(FOUND)).map_err(failed)? {
            let tables = self.dir.join("tables");
            if tables.try_exists().map_err(failed)? {
                let place = free_place(&folder, &what)?;
                let moved = if tables.is_symlink() { Err(CrossesDevices.into()) } else { fs::rename(&tables, &place) };
                let place = match moved {
                    Err(error) if matches!(error.kind(), CrossesDevices | ResourceBusy) => {
                        self.set_content_aside(&what)?
                    }
                    moved => moved.map(|()| place).map_err(failed)?,
                };
                sync_dir(&folder).and_then(|()| sync_dir(&self.dir)).map_err(failed)?;
                tracing::warn!(to = %place.display(), "set the damaged tables aside; a snapshot will replace them");
            }
            fs::rename(folder.join(FOUND), folder.join(REASON)).and_then(|()| sync_dir(&folder)).map_err(failed)?;
        }
        read(&folder.join(REASON)).map_err(failed)
    }

    /// Moves the content of the tables' directory within its disk. Returns where it is.
    fn set_content_aside(&self, what: &str) -> Result<PathBuf, StartError> {
        let tables = self.dir.join("tables");
        let aside = tables.join(DiskStore::ASIDE);
        let place = free_place(&aside, what)?;
        let parts = DiskStore::parts(&tables).map_err(|error| StartError::store(error, &self.dir))?;
        let move_all = || {
            fs::create_dir_all(&place)?;
            sync_dir(&aside)?;
            for part in &parts {
                fs::rename(part, place.join(part.file_name().unwrap_or_default()))?;
                sync_dir(&place)?;
                sync_dir(&tables)?;
            }
            Ok(())
        };
        move_all().map_err(|source| StartError::Folder { path: aside.clone(), source })?;
        Ok(place)
    }

    /// The directories of the tables that are set aside.
    fn places(&self) -> impl Iterator<Item = PathBuf> {
        let folders = [self.dir.join(FOLDER), self.dir.join("tables").join(DiskStore::ASIDE)];
        folders.into_iter().flat_map(places_in).filter(|place| place.exists())
    }

    /// The size of the tables that are set aside, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.places().map(|place| bytes_in(&place)).sum()
    }

    /// Deletes the tables that are set aside, but not the record that their data is missing.
    pub(crate) fn make_room(&self) -> io::Result<()> {
        tracing::warn!("deleting the tables that were set aside: the snapshot needs their room");
        self.places().try_for_each(fs::remove_dir_all)
    }

    /// Deletes the tables that were set aside, because this node has all data again.
    pub(crate) fn delete(&self) {
        let folder = self.dir.join(FOLDER);
        let obsolete = self.dir.join(OBSOLETE);
        let delete = || {
            if obsolete.try_exists()? {
                fs::remove_dir_all(&obsolete)?;
            }
            // New damage may have been recorded in the meantime.
            if folder.try_exists()? && !folder.join(FOUND).try_exists()? {
                let aside = self.dir.join("tables").join(DiskStore::ASIDE);
                if aside.try_exists()? {
                    fs::remove_dir_all(aside)?;
                }
                fs::rename(&folder, &obsolete)?;
                fs::remove_dir_all(&obsolete)?;
                tracing::info!("the tables are repaired; deleted the damaged ones");
            }
            io::Result::Ok(())
        };
        if let Err(error) = delete() {
            tracing::warn!(%error, "cannot delete the damaged tables; the next start tries again");
        }
    }
}

fn places_in(folder: PathBuf) -> impl Iterator<Item = PathBuf> {
    (1..=COPIES_MAX).map(move |number| folder.join(format!("tables-{number}")))
}

/// The first name for damaged tables that is free in this directory.
fn free_place(folder: &Path, what: &str) -> Result<PathBuf, StartError> {
    places_in(folder.to_owned()).find(|place| !place.exists()).ok_or_else(|| {
        StartError::Corrupt(format!(
            "{what}; this has happened more than {COPIES_MAX} times during one repair, so the disk is probably broken"
        ))
    })
}

/// Returns the text of a file, or `None` if it does not exist.
fn read(path: &Path) -> io::Result<Option<String>> {
    match fs::read(path) {
        Ok(bytes) if bytes.is_empty() => Ok(Some("the tables are damaged".into())),
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::{temp_dir, write_file};

    fn create_tables(dir: &Path, content: &str) {
        fs::create_dir(dir.join("tables")).expect("there are no tables");
        write_file(dir.join("tables/file"), content);
    }

    #[test]
    fn tables_are_moved_once_and_kept_until_they_are_deleted() {
        let dir = temp_dir();
        let damaged = DamagedTables::in_dir(dir.path());
        create_tables(dir.path(), "old");
        assert_eq!(damaged.set_aside().expect("nothing to do"), None);
        damaged.record("a flipped bit").expect("writable");
        damaged.delete();
        assert_eq!(damaged.set_aside().expect("moved").as_deref(), Some("a flipped bit"));
        create_tables(dir.path(), "new");
        assert_eq!(damaged.set_aside().expect("nothing to do").as_deref(), Some("a flipped bit"));
        let content = |path| fs::read_to_string(dir.path().join(path)).expect("the file exists");
        assert_eq!((content("damaged/tables-1/file"), content("tables/file")), ("old".into(), "new".into()));
        damaged.delete();
        assert_eq!(damaged.set_aside().expect("nothing to do"), None);
        assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 1, "only the new tables are left");
    }

    #[test]
    fn a_start_continues_after_a_crash_that_followed_the_move() {
        let dir = temp_dir();
        let damaged = DamagedTables::in_dir(dir.path());
        create_tables(dir.path(), "old");
        damaged.record("a flipped bit").expect("writable");
        fs::rename(dir.path().join("tables"), dir.path().join("damaged/tables-1")).expect("moved");
        assert_eq!(damaged.set_aside().expect("continued").as_deref(), Some("a flipped bit"));
        assert!(dir.path().join("damaged/tables-1/file").exists());
    }

    #[test]
    fn a_disk_that_damages_every_replacement_ends_the_repair() {
        let dir = temp_dir();
        let damaged = DamagedTables::in_dir(dir.path());
        for copy in 1..=COPIES_MAX + 1 {
            create_tables(dir.path(), "damaged");
            damaged.record("a flipped bit").expect("writable");
            assert_eq!(damaged.set_aside().is_ok(), copy <= COPIES_MAX);
        }
        assert!(dir.path().join("tables/file").exists());
    }
}
