//! One open database: its tree, its threads, and the lock of its directory.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use crate::{
    Batch, StoreError,
    disk::error::{self, OPENING},
    disk::options::Options,
    disk::tree::Tree,
    disk::worker::Worker,
};

const LOCK: &str = "lock";

/// Open tables and their applied index.
pub(crate) struct Opened {
    pub(crate) tables: Arc<Tables>,
    pub(crate) applied: u64,
}

/// An open database, shared by the store and all its views. The fields are dropped in this order:
/// the worker stops first, and the files are removed after they have been closed.
pub(crate) struct Tables {
    worker: Worker,
    tree: Arc<Tree>,
    number: u64,
    _lock: Lock,
    files: Files,
}

impl Tables {
    /// Opens the database in `folder`, and creates it if the directory is empty.
    pub(crate) fn open(folder: &Path, number: u64, options: &Options) -> Result<Tables, StoreError> {
        let lock = lock(folder)?;
        let tree = Arc::new(Tree::open(folder, options)?);
        let worker = Worker::start(tree.clone());
        let files = Files { folder: folder.to_owned(), deletes_on_drop: AtomicBool::new(false) };
        Ok(Tables { worker, tree, number, _lock: lock, files })
    }

    pub(crate) fn worker(&self) -> &Worker {
        &self.worker
    }

    pub(crate) fn tree(&self) -> &Arc<Tree> {
        &self.tree
    }

    /// Returns the number of this database in the store's directory.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Marks the files for removal as soon as nothing uses them.
    pub(crate) fn delete_on_drop(&self) {
        self.files.deletes_on_drop.store(true, Ordering::Relaxed);
    }

    /// Reverts [`Tables::delete_on_drop`].
    pub(crate) fn keep_on_drop(&self) {
        self.files.deletes_on_drop.store(false, Ordering::Relaxed);
    }

    /// Writes a batch into the write buffer. The caller runs one commit at a time.
    pub(crate) fn write(&self, batch: Batch) {
        self.tree.gaps().on_commit(&batch.writes);
        self.tree.write(batch);
    }
}

/// The lock of a directory.
pub(crate) struct Lock(File);

impl Drop for Lock {
    /// Closing the file is not enough: a child process that is just starting has it open, too.
    fn drop(&mut self) {
        // After an error, the lock ends when the file is closed everywhere.
        self.0.unlock().ok();
    }
}

/// Locks the directory for this process.
pub(crate) fn lock(folder: &Path) -> Result<Lock, StoreError> {
    let io = |source| error::classify_io(OPENING, source);
    let file = OpenOptions::new().create(true).truncate(false).write(true).open(folder.join(LOCK)).map_err(io)?;
    match file.try_lock() {
        Ok(()) => Ok(Lock(file)),
        Err(TryLockError::WouldBlock) => Err(StoreError::Locked { path: folder.into() }),
        Err(TryLockError::Error(error)) => Err(io(error)),
    }
}

/// The directory of a database. It is removed on drop if it is marked for removal.
struct Files {
    folder: PathBuf,
    deletes_on_drop: AtomicBool,
}

impl Drop for Files {
    fn drop(&mut self) {
        if *self.deletes_on_drop.get_mut() {
            // Ignore errors: what remains is removed when the store is opened again.
            let _: io::Result<()> = fs::remove_dir_all(&self.folder);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_released_although_a_child_process_has_inherited_its_file() {
        let folder = tempfile::tempdir().expect("a directory");
        let first = lock(folder.path()).expect("not locked");
        let _inherited = first.0.try_clone().expect("a second descriptor");
        assert!(lock(folder.path()).is_err());
        drop(first);
        assert!(lock(folder.path()).is_ok());
    }
}
