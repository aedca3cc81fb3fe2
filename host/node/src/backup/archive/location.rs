//! Where an archive is. This module also keeps the failures of a store apart from damaged files.

use super::directory::Directory;
use super::folder::Folder;
use super::format::reason;
use super::name::{HEAD_FILE, LINK_PREFIX, Link, Name};
use super::{ArchiveError, Flaw};
use crate::backup::age::DecryptError;
use outboard_objects::{Error, ErrorKind, Object, Store, Upload};
use outboard_state::backup::BackupError;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

pub(super) type Source = Box<dyn Read + Send>;

/// A directory, or a prefix in a bucket.
#[derive(Clone)]
pub struct Location {
    pub(super) store: Arc<dyn Store>,
    /// The directory, or the address that messages show.
    pub(super) path: PathBuf,
    pub(super) is_directory: bool,
    on_read: Option<Arc<dyn Fn(u64) + Send + Sync>>,
}

impl std::fmt::Debug for Location {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.path.fmt(out)
    }
}

impl Location {
    /// A directory on this machine.
    pub fn directory(dir: &Path) -> Location {
        Location { store: Arc::new(Directory(dir.to_owned())), path: dir.to_owned(), is_directory: true, on_read: None }
    }

    /// The objects of a store, which messages call by this address.
    pub fn bucket(store: Arc<dyn Store>, address: &str) -> Location {
        Location { store, path: address.into(), is_directory: false, on_read: None }
    }

    /// Reports the number of bytes of every read.
    pub fn with_progress(self, on_read: impl Fn(u64) + Send + Sync + 'static) -> Location {
        Location { on_read: Some(Arc::new(on_read)), ..self }
    }

    /// A folder in this location.
    pub(super) fn folder(&self, name: &str) -> Location {
        let path = self.path.join(name);
        let store: Arc<dyn Store> = if self.is_directory {
            Arc::new(Directory(path.clone()))
        } else {
            Arc::new(Folder::new(self.store.clone(), name))
        };
        Location { store, path, ..self.clone() }
    }

    /// Whether a follower has been here, or a cluster has a folder here.
    pub fn has_archive(&self) -> Result<bool, Error> {
        let heads = self.store.list(HEAD_FILE, None)?;
        if heads.iter().any(|head| head.name == HEAD_FILE || Name::parse(&head.name).is_some()) {
            return Ok(true);
        }
        Ok(self.store.list(LINK_PREFIX, None)?.iter().any(|file| Link::parse(&file.name).is_some()))
    }

    pub(super) fn file(&self, name: impl ToString) -> File {
        File { location: self.clone(), name: name.to_string(), failure: Arc::default() }
    }

    pub(super) fn list(&self, prefix: &str) -> Result<Vec<Object>, ArchiveError> {
        self.store.list(prefix, None).map_err(|error| self.file("").failed(error))
    }

    pub(super) fn delete(&self, names: &[String]) -> Result<(), ArchiveError> {
        if names.is_empty() { Ok(()) } else { self.store.delete(names).map_err(|error| self.file("").failed(error)) }
    }
}

/// A file or object of an archive.
#[derive(Clone)]
pub(super) struct File {
    location: Location,
    pub(super) name: String,
    /// Why the store has broken off the download. The decoders see only that bytes are lacking.
    failure: Arc<OnceLock<Error>>,
}

impl File {
    pub(super) fn path(&self) -> PathBuf {
        self.location.path.join(&self.name)
    }

    pub(super) fn open(&self) -> Result<Source, ArchiveError> {
        let source = self.location.store.read(&self.name, 0).map_err(|error| self.not_read(error))?;
        Ok(Box::new(BufReader::new(Download { source, file: self.clone() })))
    }

    /// Whether the store delivers the bytes from an offset to the end.
    pub(super) fn delivers(&self, offset: u64) -> bool {
        let source = self.location.store.read(&self.name, offset);
        source.is_ok_and(|mut source| io::copy(&mut source, &mut io::sink()).is_ok())
    }

    pub(super) fn put(&self, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.location.store.put(&self.name, bytes).map_err(|error| self.failed(error))
    }

    pub(super) fn upload(&self) -> Result<Box<dyn Upload>, ArchiveError> {
        self.location.store.upload(&self.name).map_err(|error| self.failed(error))
    }

    /// Converts a failure of the store or the disk.
    pub(super) fn failed(&self, error: impl Into<io::Error>) -> ArchiveError {
        let source = error.into();
        match Error::within(&source).filter(|_| !self.location.is_directory) {
            Some(error) => ArchiveError::Store(error.clone()),
            None => ArchiveError::Io { path: self.path(), source },
        }
    }

    fn not_read(&self, error: Error) -> ArchiveError {
        let is_gone = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Changed);
        if is_gone { ArchiveError::Gone } else { self.failed(error) }
    }

    pub(super) fn flaw(&self, reason: impl Into<String>) -> Flaw {
        Flaw::Damaged { file: self.path(), reason: reason.into() }
    }

    /// The error for wrong content, unless the store has failed.
    pub(super) fn damaged(&self, reason: impl Into<String>) -> ArchiveError {
        self.failure.get().map_or_else(|| self.flaw(reason).into(), |error| self.not_read(error.clone()))
    }

    /// Converts the error of a decoder.
    pub(super) fn unreadable(&self, error: impl Into<BackupError>) -> ArchiveError {
        let error = error.into();
        if let BackupError::Io(error) = &error
            && let Some(error) = DecryptError::within(error).filter(|error| error.needs_key())
        {
            return ArchiveError::Key { file: self.path(), error };
        }
        self.damaged(reason(&error))
    }
}

struct Download {
    source: Source,
    file: File,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer).inspect_err(|error| {
            if let Some(error) = Error::within(error) {
                self.file.failure.get_or_init(|| error.clone());
            }
        })?;
        self.file.location.on_read.iter().for_each(|on_read| on_read(length as u64));
        Ok(length)
    }
}
