//! File permissions of the data directory. It contains keys, values and certificates, so only its
//! owner may read it.
//!
//! At startup, the node also deletes files in some subfolders. If such a subfolder were a symbolic
//! link, the node would delete files elsewhere, so it refuses to start. `log` and `tables` may be
//! links to other disks: in these, the node deletes only files that it has created.

use crate::error::StartError;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

/// Subfolders in which the node deletes unknown files.
const NO_LINKS: [&str; 2] = ["compiled", "engines"];

/// The directory that belongs to root at the top of many file systems. A node never enters it.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

const FOLDER_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;

/// Creates a directory, and its missing parents, that only the owner can access. An existing
/// directory is not changed.
pub(crate) fn create(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(FOLDER_MODE).create(folder)
}

/// Removes the permissions of all other users from the data directory and everything in it. Fails
/// if a subfolder in [`NO_LINKS`] is a symbolic link.
pub(crate) fn protect(data_dir: &Path) -> Result<(), StartError> {
    for name in NO_LINKS {
        let path = data_dir.join(name);
        if fs::symlink_metadata(&path).is_ok_and(|metadata| metadata.is_symlink()) {
            let what = "it is a symbolic link, and the node deletes files in this directory; \
                        remove the link and start the node again";
            return Err(StartError::Folder { path, source: io::Error::other(what) });
        }
    }
    match set_mode(data_dir, FOLDER_MODE) {
        // The root of a volume often belongs to root, and the node's group may write to it.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => tracing::warn!(
            dir = %data_dir.display(),
            "the data directory belongs to another user, so only its content is made private; whoever else may \
             write to it can replace that content"
        ),
        other => other.map_err(unusable(data_dir))?,
    }
    restrict_content(data_dir)
}

/// Removes the permissions of other users, recursively.
fn restrict_content(folder: &Path) -> Result<(), StartError> {
    for entry in fs::read_dir(folder).map_err(unusable(folder))? {
        let entry = entry.map_err(unusable(folder))?;
        let path = entry.path();
        let kind = entry.file_type().map_err(unusable(&path))?;
        if kind.is_dir() && entry.file_name() != LOST_AND_FOUND {
            set_mode(&path, FOLDER_MODE).map_err(unusable(&path))?;
            restrict_content(&path)?;
        } else if kind.is_file() {
            set_mode(&path, FILE_MODE).map_err(unusable(&path))?;
        }
    }
    Ok(())
}

fn unusable(path: &Path) -> impl FnOnce(io::Error) -> StartError {
    move |source| StartError::Folder { path: path.to_owned(), source }
}

/// Sets the mode, unless other users have no access already. Changing a mode requires ownership of
/// the file, which is then not needed.
fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    let is_private = fs::symlink_metadata(path)?.permissions().mode() & 0o077 == 0;
    if is_private { Ok(()) } else { fs::set_permissions(path, Permissions::from_mode(mode)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::{read_bytes, temp_dir, write_file};

    fn mode(path: &Path) -> u32 {
        fs::symlink_metadata(path).expect("it is there").permissions().mode() & 0o777
    }

    #[test]
    fn a_folder_that_others_could_read_is_closed_to_them_with_all_that_it_holds() {
        let home = temp_dir();
        let log = home.path().join("log");
        let segment = log.join("1.seg");
        fs::create_dir(&log).and_then(|()| fs::write(&segment, "values")).expect("written");
        for (path, open) in [(home.path(), 0o755), (log.as_path(), 0o775), (segment.as_path(), 0o644)] {
            fs::set_permissions(path, Permissions::from_mode(open)).expect("allowed");
        }
        protect(home.path()).expect("protected");
        assert_eq!([home.path(), &log, &segment].map(mode), [0o700, 0o700, 0o600]);
    }

    #[test]
    fn a_link_to_a_folder_elsewhere_is_refused_and_nothing_there_is_touched() {
        let home = temp_dir();
        let elsewhere = temp_dir();
        let file = elsewhere.path().join("precious");
        write_file(&file, "data");
        fs::set_permissions(&file, Permissions::from_mode(0o644)).expect("allowed");
        for name in NO_LINKS {
            let link = home.path().join(name);
            std::os::unix::fs::symlink(elsewhere.path(), &link).expect("linked");
            let refused = protect(home.path()).expect_err("a link").to_string();
            assert!(refused.contains(name) && refused.contains("symbolic link"), "{refused}");
            fs::remove_file(&link).expect("removed");
        }
        std::os::unix::fs::symlink(elsewhere.path(), home.path().join("log")).expect("linked");
        protect(home.path()).expect("the log may lie on another disk");
        assert_eq!((mode(&file), read_bytes(&file)), (0o644, b"data".to_vec()));
    }
}
