//! A directory as a store of objects. A file gets its name when it is synced.

use super::name::{HEAD_FILE, Name};
use super::{ArchiveError, at};
use crate::files::{remove_leftover, sync_dir};
use outboard_objects::{Error, ErrorKind, Object, Store, Unfinished, Upload};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::ErrorKind::{InvalidInput, NotFound, PermissionDenied, ReadOnlyFilesystem};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use tempfile::NamedTempFile;

const LOCK_FILE: &str = "lock";
/// Ends the name of a file that is being written.
const UNFINISHED: &str = ".part";
/// How often a directory that keeps changing is read for one listing.
const PASSES_MAX: usize = 5;

pub(super) struct Directory(pub(super) PathBuf);

/// Creates a directory if necessary, locks it, and deletes what a killed writer has left unfinished.
pub(super) fn lock(dir: &Path) -> Result<File, ArchiveError> {
    let missing = dir.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.exists()).count();
    DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(at(dir))?;
    let path = dir.join(LOCK_FILE);
    let lock = create(&path).map_err(at(&path))?;
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => ArchiveError::Locked,
        TryLockError::Error(error) => at(&path)(error),
    })?;
    if !dir.join(HEAD_FILE).exists() {
        // Even a directory that was there may be new.
        sync_parents(dir, missing.max(1), sync_dir)?;
    }
    // Format 1 calls its unfinished files `base` and `file`.
    let is_own = |name: &str| matches!(name, HEAD_FILE | "base" | "file") || Name::parse(name).is_some();
    for name in names(dir, "").map_err(at(dir))? {
        if name.strip_suffix(UNFINISHED).is_some_and(is_own) {
            remove_leftover(&dir.join(name));
        }
    }
    Ok(lock)
}

fn names(dir: &Path, prefix: &str) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for file in fs::read_dir(dir)? {
        names.extend(file?.file_name().into_string().ok().filter(|name| name.starts_with(prefix)));
    }
    names.sort_unstable();
    Ok(names)
}

/// Locks a directory again if somebody has deleted its lock, or the whole directory.
pub(super) fn keep_locked(dir: &Path, held: &mut File) -> Result<(), ArchiveError> {
    let inode = |file: fs::Metadata| (file.dev(), file.ino());
    let found = fs::metadata(dir.join(LOCK_FILE)).ok().map(inode);
    if found.is_none() || found != held.metadata().ok().map(inode) {
        *held = lock(dir)?;
    }
    Ok(())
}

pub(super) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

fn failed(error: io::Error) -> Error {
    let other = if is_full(&error) { ErrorKind::Full } else { ErrorKind::Other };
    Error::new(if error.kind() == NotFound { ErrorKind::NotFound } else { other }, error.to_string())
}

impl Store for Directory {
    fn list(&self, prefix: &str, start_after: Option<&str>) -> Result<Vec<Object>, Error> {
        // A directory has no order, so one pass can miss both a merged file and its inputs.
        let mut found = names(&self.0, prefix).map_err(failed)?;
        for _ in 1..PASSES_MAX {
            if std::mem::replace(&mut found, names(&self.0, prefix).map_err(failed)?) == found {
                break;
            }
        }
        let object = |name: String| {
            // Whoever opens the file learns why it has no size.
            let file = fs::metadata(self.0.join(&name)).ok();
            let age = file.as_ref().and_then(|file| file.modified().ok()?.duration_since(UNIX_EPOCH).ok());
            let modified_ms = age.map_or(0, |age| age.as_millis() as u64);
            Object { name, bytes: file.map_or(0, |file| file.len()), modified_ms }
        };
        Ok(found.into_iter().filter(|name| Some(name.as_str()) > start_after).map(object).collect())
    }

    fn read(&self, name: &str, offset: u64) -> Result<Box<dyn Read + Send>, Error> {
        let mut file = File::open(self.0.join(name)).map_err(failed)?;
        file.seek(SeekFrom::Start(offset)).map_err(failed)?;
        Ok(Box::new(file))
    }

    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        let mut upload = self.upload(name)?;
        upload.write_all(bytes).map_err(failed)?;
        upload.finish()
    }

    fn upload(&self, name: &str) -> Result<Box<dyn Upload>, Error> {
        let file = tempfile::Builder::new().prefix(name).rand_bytes(0).suffix(UNFINISHED).make_in(&self.0, create);
        Ok(Box::new(NewFile { file: file.map_err(failed)?, path: self.0.join(name) }))
    }

    fn delete(&self, names: &[String]) -> Result<(), Error> {
        let mut errors = names.iter().filter_map(|name| fs::remove_file(self.0.join(name)).err());
        errors.find(|error| error.kind() != NotFound).map_or(Ok(()), |error| Err(failed(error)))
    }

    /// There are none to abort: [`lock`] has deleted those of earlier writers.
    fn unfinished(&self) -> Result<Vec<Unfinished>, Error> {
        Ok(Vec::new())
    }

    fn abort(&self, upload: &Unfinished) -> Result<(), Error> {
        self.delete(&[format!("{}{UNFINISHED}", upload.name)])
    }
}

struct NewFile {
    file: NamedTempFile,
    path: PathBuf,
}

impl Write for NewFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.as_file().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Upload for NewFile {
    fn finish(self: Box<Self>) -> Result<(), Error> {
        self.file.as_file().sync_all().map_err(failed)?;
        let renamed = self.file.persist(&self.path);
        renamed.map_err(io::Error::from).and_then(|_| sync_dir(&self.path.with_file_name("."))).map_err(failed)
    }
}

/// Creates or empties a file that only its owner can read.
fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Makes the name of a directory durable, and those of its parents, up to `levels` names in all.
fn sync_parents(dir: &Path, levels: usize, sync: impl Fn(&Path) -> io::Result<()>) -> Result<(), ArchiveError> {
    for parent in dir.canonicalize().map_err(at(dir))?.ancestors().skip(1).take(levels) {
        match sync(parent) {
            // The parent may belong to another user, or be the read-only root of a container.
            Err(error) if matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | InvalidInput) => {
                tracing::warn!(dir = %parent.display(), %error, "cannot sync a directory above the archive");
            }
            synced => synced.map_err(at(parent))?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_sync_of_a_parent_is_an_error_unless_it_is_not_allowed() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(sync_parents(dir.path(), 1, |_| Err(io::ErrorKind::StorageFull.into())).is_err());
        assert!(sync_parents(dir.path(), 1, |_| Err(PermissionDenied.into())).is_ok());
    }
}
