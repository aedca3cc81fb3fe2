//! Keeps the owner of a data directory when root works on it. The service's user could not read the
//! files that root creates there.
//!
//! The process cannot become that user instead, because its other files, and under systemd the way
//! to the directory, may be open to root only.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use outboard_node::formation;
use rustix::fs::{Dir, Mode, OFlags, openat};
use rustix::io::Errno;

/// The parts of a data directory that may be links to other disks.
const LINKS: [&str; 2] = ["log", "tables"];

/// When dropped, gives all that root has at a path to the owner that the path had before.
#[must_use = "the files get their owner when this is dropped"]
pub(crate) struct KeepOwner {
    path: PathBuf,
    owner: Option<Owner>,
}

#[derive(Copy, Clone)]
struct Owner {
    user: u32,
    group: u32,
}

impl KeepOwner {
    /// For a file, a data directory, or a directory that is to become one. Does nothing for others.
    pub(crate) fn of(path: &Path) -> KeepOwner {
        let is_ours = path.is_file() || formation::holds_node(path) || formation::is_vacant(path).unwrap_or(false);
        // The root of a volume may belong to root while its content does not.
        let found = [path.to_owned(), path.join("identity")].into_iter().filter_map(|path| fs::metadata(path).ok());
        let owner = found.map(|it| Owner { user: it.uid(), group: it.gid() }).find(|owner| owner.user != 0);
        KeepOwner { path: path.to_owned(), owner: owner.filter(|_| is_ours && rustix::process::geteuid().is_root()) }
    }

    fn restore(&self, owner: Owner) -> io::Result<()> {
        let top = File::open(&self.path)?;
        if !top.metadata()?.is_dir() {
            return owner.take(&top);
        }
        for link in LINKS.map(|name| self.path.join(name)).iter().filter(|path| path.is_symlink() && path.is_dir()) {
            let folder = File::open(link)?;
            if folder.metadata()?.uid() == owner.user {
                owner.take_content(&folder)?;
            }
        }
        owner.take_content(&top)
    }
}

impl Drop for KeepOwner {
    fn drop(&mut self) {
        let Some(owner) = self.owner else { return };
        if let Err(error) = self.restore(owner) {
            let (path, Owner { user, group }) = (self.path.display(), owner);
            tracing::error!("cannot give the new files to their owner: {error}; run chown -R {user}:{group} {path}");
        }
    }
}

impl Owner {
    /// The owner controls the directory, so this follows no link, neither a symbolic nor a hard one.
    fn take_content(self, folder: &File) -> io::Result<()> {
        for entry in Dir::read_from(folder)? {
            let entry = entry?;
            if [c".", c"..", c"lost+found"].contains(&entry.file_name()) {
                continue;
            }
            let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
            match openat(folder, entry.file_name(), flags, Mode::empty()) {
                Ok(opened) => self.take(&File::from(opened))?,
                // A link, a file that the running node has just deleted, or a socket.
                Err(Errno::LOOP | Errno::NOENT | Errno::NXIO) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn take(self, file: &File) -> io::Result<()> {
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            self.take_content(file)?;
        }
        if metadata.uid() == 0 && (metadata.is_dir() || metadata.is_file() && metadata.nlink() == 1) {
            fchown(file, Some(self.user), Some(self.group))?;
        }
        Ok(())
    }
}
