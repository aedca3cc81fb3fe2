//! The files of an identity. They are small and private, and a crash leaves either the old or the
//! new content.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The private key of a node or client.
pub(crate) const KEY_FILE: &str = "key.pem";
/// Maximum size of a file that is read as a certificate or key, in bytes.
const FILE_BYTES_MAX: u64 = 256 * 1024;

/// A function that reads the text of a file.
pub(crate) type ReadText = fn(&Path) -> io::Result<String>;

/// Reads a small text file that this crate has written.
pub(crate) fn read_text(path: &Path) -> Result<String, CredentialsError> {
    read_with(path, read_utf8)
}

pub(crate) fn read_with(path: &Path, read: ReadText) -> Result<String, CredentialsError> {
    read(path).map_err(|source| CredentialsError::Read { path: path.to_path_buf(), source })
}

pub(crate) fn read_utf8(path: &Path) -> io::Result<String> {
    if fs::metadata(path)?.len() > FILE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "too large for a certificate or a key"));
    }
    fs::read_to_string(path)
}

/// Writes a file that only its owner can read. A crash leaves either the old file or the new one.
pub(crate) fn write_private(dir: &Path, name: &str, content: &[u8]) -> Result<(), CredentialsError> {
    let path = dir.join(name);
    let write = || {
        private_dir(dir)?;
        let fresh = dir.join(format!("{name}.new"));
        match fs::remove_file(&fresh) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let mut options = OpenOptions::new();
        options.write(true).create_new(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let mut file = options.open(&fresh)?;
        // If root renews the credentials of a node, the node must still be able to read them.
        #[cfg(unix)]
        if let Ok(key) = fs::symlink_metadata(dir.join(KEY_FILE)) {
            use std::os::unix::fs::{MetadataExt, fchown};
            // Only root is allowed to do this.
            let is_required = file.metadata()?.uid() == 0 && key.uid() != 0;
            fchown(&file, Some(key.uid()), Some(key.gid())).or_else(|e| if is_required { Err(e) } else { Ok(()) })?;
        }
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&fresh, &path)?;
        fs::File::open(dir)?.sync_all()
    };
    write().map_err(|source| CredentialsError::Write { path: path.clone(), source })
}

/// Replaces a file by another one in the same directory.
pub(crate) fn rename(dir: &Path, from: &str, to: &str) -> Result<(), CredentialsError> {
    let path = dir.join(to);
    fs::rename(dir.join(from), &path).map_err(|source| CredentialsError::Write { path, source })
}

fn private_dir(dir: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(dir)
}

/// Logs a warning if users other than the owner can read a key.
pub(crate) fn warn_of_open_key(path: &Path) {
    #[cfg(unix)]
    if let Ok(metadata) = fs::metadata(path) {
        let mode = std::os::unix::fs::PermissionsExt::mode(&metadata.permissions());
        if mode & 0o077 != 0 {
            tracing::warn!("other users can read {} (mode {:o}): run chmod 600 on it", path.display(), mode & 0o777);
        }
    }
}

/// Why credentials cannot be used. Each error names the file.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The file cannot be written.
    #[error("cannot write {}: {source}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The content of the file is invalid.
    #[error("{}: {what}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with the content.
        what: String,
    },
    /// A certificate cannot be issued.
    #[error("certificate error: {what}")]
    Issue {
        /// The cause.
        what: String,
    },
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt, chown};

    #[test]
    #[ignore = "needs outside programs"]
    fn outside_credentials_keep_their_owner_when_root_replaces_them() {
        let folder = tempfile::tempdir().expect("a directory");
        write_private(folder.path(), KEY_FILE, b"old").expect("writable");
        chown(folder.path().join(KEY_FILE), Some(4410), None).expect("this test needs root, to change an owner");
        for name in [KEY_FILE, "other.pem"] {
            write_private(folder.path(), name, b"new").expect("writable");
            assert_eq!(fs::metadata(folder.path().join(name)).expect("written").uid(), 4410);
        }
    }
}
