//! Restores files after a change that has failed.

use std::path::PathBuf;
use std::{fs, io};

use crate::error::{CliError, unreadable};
use crate::hint;

/// The earlier contents of files, which are written back when this is dropped. A file that did not
/// exist is removed.
pub(super) struct Undo(Vec<(PathBuf, Option<Vec<u8>>)>);

impl Undo {
    pub(super) fn of<'a>(files: impl IntoIterator<Item = &'a PathBuf>) -> Result<Undo, CliError> {
        let read = |file: &PathBuf| match fs::read(file) {
            Ok(bytes) => Ok((file.clone(), Some(bytes))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((file.clone(), None)),
            Err(error) => Err(unreadable(file, &error)),
        };
        files.into_iter().map(read).collect::<Result<_, _>>().map(Undo)
    }

    pub(super) fn keep_changes(mut self) {
        self.0.clear();
    }
}

impl Drop for Undo {
    fn drop(&mut self) {
        for (file, before) in self.0.iter().filter(|(file, before)| fs::read(file).ok() != *before) {
            if let Err(error) = before.as_ref().map_or_else(|| fs::remove_file(file), |bytes| fs::write(file, bytes)) {
                hint::warn(&[format!("failed to restore {}: {error}", file.display())]);
            }
        }
    }
}
