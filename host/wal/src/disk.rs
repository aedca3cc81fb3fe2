//! The file operations that the log needs: one flat directory of files with a fixed size.
//! Implemented by [`crate::FileDisk`] and [`crate::MemDisk`].
//!
//! Recovery relies on the following contract, and the in-memory disk simulates its worst cases:
//! - Written data is durable only after a `sync` of its file. If the machine crashes before, any
//!   part of the write may be on disk.
//! - A created, renamed or removed name is durable only after `sync_folder`. If the machine crashes
//!   before, each single change may or may not survive.
//! - A failed call may have done any part of its work.

use std::io;

/// A directory of log files. Returns [`io::ErrorKind::StorageFull`] when the disk is full.
pub trait Disk: Send {
    /// Locks the directory for this value, and creates the directory if it does not exist. Returns
    /// [`io::ErrorKind::WouldBlock`] if the directory is locked already. The lock is released when
    /// the value is dropped or its process ends.
    fn lock(&mut self) -> io::Result<()>;

    /// Returns the names of all files, in any order.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Creates a file of `bytes` zeros and reserves its space on the disk. Replaces an existing
    /// file of that name.
    fn create(&self, name: &str, bytes: u64) -> io::Result<Box<dyn DiskFile>>;

    /// Opens an existing file.
    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;

    /// Renames a file. Open files remain usable.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Closes files, now or soon. A file system frees the blocks of a removed file only when the
    /// file is closed, and takes long for that.
    fn close(&self, files: Vec<Box<dyn DiskFile>>) {
        drop(files);
    }

    /// Makes all created, renamed and removed names durable.
    fn sync_folder(&self) -> io::Result<()>;

    /// Returns the path of this directory, for error messages.
    fn path(&self) -> String;
}

/// One open file.
pub trait DiskFile: Send {
    /// Returns the size of the file, in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Fills `into` with the bytes at `offset`. Fails if the file ends before that.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;

    /// Writes all of `bytes` at `offset`.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes everything written so far durable, including the metadata that is needed to read it.
    fn sync(&self) -> io::Result<()>;

    /// Asks the system to drop the file from its page cache, so that later reads come from the disk
    /// and reveal damage there. Has no effect where this is not supported.
    fn forget_cached(&self) {}
}
