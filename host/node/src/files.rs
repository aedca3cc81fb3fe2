//! Durable changes of small files and of directories.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

/// Makes the names in a directory durable.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Creates or replaces a file by way of `fresh`, which is in the same directory. A crash leaves
/// either the old file or the new one.
pub(crate) fn replace(path: &Path, fresh: &Path, text: &str) -> io::Result<()> {
    let mut file = File::create(fresh)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(fresh, path)?;
    sync_dir(&path.with_file_name("."))
}

/// Deletes a file that is no longer needed, if it exists. A failure is only logged.
pub(crate) fn remove_leftover(path: &Path) {
    if let Err(error) = fs::remove_file(path)
        && error.kind() != ErrorKind::NotFound
    {
        tracing::warn!(file = %path.display(), %error, "cannot delete a file that is no longer needed");
    }
}
