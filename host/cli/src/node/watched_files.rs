//! Notices that files have changed, by looking at them at intervals. Unlike inotify, that also works on
//! network file systems, and for the symbolic links that Kubernetes swaps.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// Files that are read together.
#[derive(Clone, Default)]
pub(super) struct WatchedFiles {
    paths: Vec<PathBuf>,
    /// Their state before they were last read.
    read: Vec<Option<Stamp>>,
    /// Their state at the last check.
    seen: Vec<Option<Stamp>>,
}

/// What changes when a file is written or replaced, or when its permissions change.
#[derive(Copy, Clone, Eq, PartialEq)]
struct Stamp {
    inode: u64,
    bytes: u64,
    /// In seconds and nanoseconds.
    changed: (i64, i64),
}

impl WatchedFiles {
    /// Call this before the files are first read.
    pub(super) fn new(paths: Vec<PathBuf>) -> WatchedFiles {
        let now = stamps(&paths);
        WatchedFiles { paths, read: now.clone(), seen: now }
    }

    /// Returns whether the caller has to read the files now. Unless that `is_asked` for, they must have
    /// changed and then stayed the same since the last call, so that a file is not read half written.
    pub(super) fn are_due(&mut self, is_asked: bool) -> bool {
        let now = stamps(&self.paths);
        let is_due = is_asked || now == self.seen && now != self.read;
        if is_due {
            self.read.clone_from(&now);
        }
        self.seen = now;
        is_due
    }

    /// Returns whether the files have changed since they were due. They then become due again.
    pub(super) fn have_changed_meanwhile(&self) -> bool {
        stamps(&self.paths) != self.read
    }
}

/// A pipe has no stamp, because it cannot be read again.
fn stamps(paths: &[PathBuf]) -> Vec<Option<Stamp>> {
    let stamp = |path: &PathBuf| {
        let file = path.metadata().ok().filter(|file| file.is_file())?;
        Some(Stamp { inode: file.ino(), bytes: file.len(), changed: (file.ctime(), file.ctime_nsec()) })
    };
    paths.iter().map(stamp).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    #[test]
    fn files_are_due_once_after_they_have_stopped_changing() {
        let folder = tempfile::tempdir().expect("a folder");
        let [link, old, new] = ["link", "old", "new"].map(|name| folder.path().join(name));
        fs::write(&old, "a").and_then(|()| symlink(&old, &link)).expect("the folder is writable");
        let mut files = WatchedFiles::new(vec![link.clone()]);
        let mut check = || files.are_due(false);
        assert_eq!([check(), check()], [false, false]);
        for text in ["ab", "abc"] {
            fs::write(&old, text).expect("the file is writable");
            assert!(!check(), "it may be half written");
        }
        assert_eq!([check(), check()], [true, false]);
        fs::remove_file(&link).expect("the link exists");
        assert_eq!([check(), check(), check()], [false, true, false]);
        fs::write(&new, "abc").and_then(|()| symlink(&new, &link)).expect("the folder is writable");
        assert!(files.are_due(true), "a signal does not wait");
        assert!(!files.are_due(false));
    }
}
