//! Changes the list of sorted files durably, and removes the replaced files when no view reads them
//! any more. Opening and each change take linear time in the number of files.

use std::{
    collections::HashSet,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use crate::{
    StoreError,
    disk::error::{self, OPENING},
    disk::file_list::FileList,
    disk::runs::{Run, Runs},
    disk::sorted_file::{FileFolder, SortedFile},
};

/// A run with more files is not that of a write buffer, so its indexes and filters do not stay in
/// memory, even if an earlier release has written them without parts.
const PINNED_FILES_MAX: usize = 8;
/// Maximum number of files that are removed at a time, so that merges continue after a large discard.
const REMOVED_FILES_MAX: usize = 64;

/// The versions of the list of one database.
pub(super) struct Versions {
    database: PathBuf,
    /// The valid version, or `None` if a failed sync has left that open. Locked during a change.
    current: Mutex<Option<Arc<Runs>>>,
    /// The files that have left the list. These handles keep a reader from being the one that
    /// removes a file, which takes time.
    replaced: Mutex<Vec<Arc<SortedFile>>>,
}

impl Versions {
    /// Opens the files of a database, and returns the valid version too.
    pub(super) fn open(database: &Path, folder: &FileFolder) -> Result<(Versions, Arc<Runs>), StoreError> {
        let failed = |error| error::classify_io(OPENING, error);
        FileList::create(database).map_err(failed)?;
        let list = FileList::read(database, OPENING)?;
        let runs = list.runs.iter().map(|run| {
            let files = run.iter().map(|file| folder.open(file, run.len() <= PINNED_FILES_MAX));
            files.collect::<Result<_, _>>().map(Run::new)
        });
        // The library panics on some kinds of damage. That must be an error, because the files are
        // untrusted input.
        let runs = match error::catch_panic(|| runs.collect()) {
            Ok(Ok(runs)) => Arc::new(Runs::new(list.version, runs)),
            Ok(Err(error)) => return Err(error::classify(database, OPENING, error)),
            Err(said) => return Err(error::corrupt(database, OPENING, &format!("lsm-tree panicked: {said}"))),
        };
        list.remove_others(database).map_err(failed)?;
        let current = Mutex::new(Some(runs.clone()));
        Ok((Versions { database: database.to_owned(), current, replaced: Mutex::default() }, runs))
    }

    /// Lets `edit` change the runs, and passes the new version to `publish` when it is durable.
    /// After an error for a full disk, nothing has changed.
    pub(super) fn change(&self, edit: impl FnOnce(&mut Vec<Run>), publish: impl FnOnce(Arc<Runs>)) -> io::Result<()> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let old = current.clone().ok_or_else(|| io::Error::other("the list of files could not be synced"))?;
        let mut runs = old.runs.clone();
        edit(&mut runs);
        let new = Arc::new(Runs::new(old.version + 1, runs));
        let is_sorted = |run: &Run| run.files.is_sorted_by(|one, next| one.last_key() < next.first_key());
        assert!(new.runs.iter().all(is_sorted), "the files of a run are sorted and do not overlap");

        let runs = new.runs.iter().map(|run| run.files.iter().map(|file| file.listed()).collect()).collect();
        let list = FileList { version: new.version, runs };
        list.write(&self.database)?;
        new.files().for_each(|file| file.set_listed(true));
        *current = None;
        // Whatever its cause, this error must not count as a full disk, for which the store waits.
        list.confirm(&self.database).map_err(io::Error::other)?;
        *current = Some(new.clone());

        let kept: HashSet<u64> = new.files().map(|file| file.id()).collect();
        let replaced = old.files().filter(|file| !kept.contains(&file.id()));
        self.replaced().extend(replaced.inspect(|file| file.set_listed(false)).cloned());
        publish(new);
        Ok(())
    }

    /// Removes replaced files that no view reads. Returns whether there may be more of them.
    pub(super) fn remove_unused(&self) -> bool {
        let is_unused = |file: &mut Arc<SortedFile>| Arc::strong_count(file) == 1;
        let unused: Vec<_> = self.replaced().extract_if(.., is_unused).take(REMOVED_FILES_MAX).collect();
        unused.len() == REMOVED_FILES_MAX
    }

    /// Returns the disk space of the files that were replaced but not removed yet, in bytes.
    pub(super) fn replaced_bytes(&self) -> u64 {
        self.replaced().iter().map(|file| file.disk_bytes()).sum()
    }

    fn replaced(&self) -> MutexGuard<'_, Vec<Arc<SortedFile>>> {
        self.replaced.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
