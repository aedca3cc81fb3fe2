//! A disk of a few megabytes, to test full and read-only disks. Requires root.

use crate::require;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A mounted in-memory file system. Dropping it unmounts it.
#[derive(Debug)]
pub struct Tmpfs {
    path: PathBuf,
}

impl Tmpfs {
    /// Mounts a file system at a new directory. Fails the test if this process has no permission.
    pub fn mount(path: &Path, megabytes: u32) -> Tmpfs {
        let mounted = Tmpfs::try_mount(path, megabytes);
        require(mounted.is_some(), "root, with the permission to mount a tmpfs");
        mounted.expect("it is required above")
    }

    /// Like [`Tmpfs::mount`], but returns `None` without the permission.
    pub fn try_mount(path: &Path, megabytes: u32) -> Option<Tmpfs> {
        std::fs::create_dir_all(path).expect("the directory can be created");
        let options = format!("size={megabytes}m,mode=700");
        mount(&["-t", "tmpfs", "-o", &options, "tmpfs"], path).then(|| Tmpfs { path: path.to_owned() })
    }

    /// Remounts the file system as read-only.
    pub fn make_read_only(&self) {
        assert!(mount(&["-o", "remount,ro"], &self.path), "the file system can be remounted as read-only");
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        // A lazy unmount also succeeds while a process has a file open.
        Command::new("umount").arg("-l").arg(&self.path).output().ok();
    }
}

fn mount(arguments: &[&str], path: &Path) -> bool {
    let output = Command::new("mount").args(arguments).arg(path).output();
    output.is_ok_and(|output| output.status.success())
}
