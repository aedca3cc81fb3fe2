//! [`Disk`] on a real file system.
//!
//! A new file reserves its blocks with `fallocate`. A full disk is therefore noticed when a segment
//! is created and not during an append, and later syncs do not have to write a new file size.
//! Tests: `tests/wal/files.rs`.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use rustix::io::Errno;

use crate::disk::{Disk, DiskFile};

/// Name of the lock file. It is never removed, because two processes could then lock two different
/// files.
const LOCK_FILE: &str = "lock";

/// More files than this are closed on another thread, so that appends do not wait for them.
const CLOSED_AT_ONCE_MAX: usize = 4;

/// A directory on a file system.
#[derive(Debug)]
pub struct FileDisk {
    folder: PathBuf,
    lock: Option<File>,
}

impl FileDisk {
    /// Creates the handle of a directory. [`Disk::lock`] creates the directory if it does not
    /// exist.
    pub fn new(folder: impl Into<PathBuf>) -> FileDisk {
        FileDisk { folder: folder.into(), lock: None }
    }
}

impl Drop for FileDisk {
    /// Closing the file is not enough: a child process that is just starting has it open, too.
    fn drop(&mut self) {
        if let Some(lock) = &self.lock {
            // After an error, the lock ends when the file is closed everywhere.
            lock.unlock().ok();
        }
    }
}

impl Disk for FileDisk {
    fn lock(&mut self) -> io::Result<()> {
        if !self.folder.is_dir() {
            fs::create_dir_all(&self.folder)?;
            // The new directory is durable only if its entry in the parent directory is.
            let parent = self.folder.parent().filter(|parent| !parent.as_os_str().is_empty());
            File::open(parent.unwrap_or(Path::new(".")))?.sync_all()?;
        }
        let path = self.folder.join(LOCK_FILE);
        let file = OpenOptions::new().create(true).truncate(false).write(true).open(path)?;
        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::ErrorKind::WouldBlock.into(),
            TryLockError::Error(error) => error,
        })?;
        self.lock = Some(file);
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            // Names that are not Unicode do not belong to the log.
            names.extend(entry?.file_name().into_string().ok());
        }
        Ok(names)
    }

    fn create(&self, name: &str, bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        let path = self.folder.join(name);
        let file = OpenOptions::new().create(true).truncate(true).read(true).write(true).open(&path)?;
        if let Err(error) = reserve(&file, bytes) {
            // Release the space that was reserved. An error here is less important than the first
            // one.
            let _ = fs::remove_file(&path);
            return Err(error);
        }
        Ok(Box::new(PlainFile(file)))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).open(self.folder.join(name))?;
        Ok(Box::new(PlainFile(file)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.folder.join(from), self.folder.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.folder.join(name))
    }

    fn close(&self, files: Vec<Box<dyn DiskFile>>) {
        if files.len() > CLOSED_AT_ONCE_MAX {
            // If no thread can be started, the files are dropped here.
            drop(std::thread::Builder::new().name("free-log".to_owned()).spawn(move || close_slowly(files)));
        }
    }

    fn sync_folder(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }

    fn path(&self) -> String {
        self.folder.display().to_string()
    }
}

/// Leaves three quarters of the time to the syncs of the log, which need the same journal.
fn close_slowly(files: Vec<Box<dyn DiskFile>>) {
    for file in files {
        let began = Instant::now();
        drop(file);
        std::thread::sleep(began.elapsed() * 3);
    }
}

/// Allocates the blocks of the whole file. Writes zeros if the file system does not support
/// `fallocate`.
fn reserve(file: &File, bytes: u64) -> io::Result<()> {
    match rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes) {
        // The first two are the same on Linux, but not on macOS.
        Err(error) if [Errno::OPNOTSUPP, Errno::NOTSUP, Errno::NOSYS].contains(&error) => write_zeros(file, bytes),
        other => Ok(other?),
    }
}

fn write_zeros(file: &File, bytes: u64) -> io::Result<()> {
    let zeros = vec![0; 1 << 20];
    let mut offset = 0;
    while offset < bytes {
        let piece = zeros.len().min(usize::try_from(bytes - offset).unwrap_or(usize::MAX));
        file.write_all_at(&zeros[..piece], offset)?;
        offset += piece as u64;
    }
    Ok(())
}

struct PlainFile(File);

impl DiskFile for PlainFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(into, offset)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        // On macOS, this is `F_FULLFSYNC`, which also empties the cache of the drive.
        self.0.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn forget_cached(&self) {
        // Ignore errors: some file systems do not support this, and the log works without it.
        rustix::fs::fadvise(&self.0, 0, None, rustix::fs::Advice::DontNeed).ok();
    }
}
