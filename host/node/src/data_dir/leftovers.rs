//! What a directory holds when its node can never run again, and how it makes room for a new node.

use super::create::DISKS;
use super::fence::FENCED;
use super::folder::{FormError, IDENTITY, NODE_FILE, REMOVED_FILE, RESTORING, holds_node, mark_removed, wrote};
use super::private_folder::LOST_AND_FOUND;
use crate::files::sync_dir;
use outboard_identity::{ClusterId, Credentials};
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::time::SystemTime;
use std::{fs, io};

/// A node that refuses to start.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Leftovers {
    /// Its cluster, unless an interrupted [`clear`] has deleted the certificate.
    pub cluster: Option<ClusterId>,
    /// When the cluster removed it. `None` if it is fenced, and so may have writes that no other
    /// node has.
    pub removed: Option<SystemTime>,
}

/// Returns `None` if the directory has no node, or one that may start.
pub fn leftovers(dir: &Path) -> Option<Leftovers> {
    let removed = fs::metadata(dir.join(REMOVED_FILE)).and_then(|file| file.modified()).ok();
    let cluster = || Credentials::load(&dir.join(IDENTITY)).ok().map(|credentials| credentials.cluster());
    (removed.is_some() || dir.join(FENCED).exists()).then(|| Leftovers { cluster: cluster(), removed })
}

/// Lets a fenced node count as removed, so that its data can be deleted.
pub fn give_up(dir: &Path) -> Result<(), FormError> {
    mark_removed(dir, "this node was left out of a recovery")
}

/// Deletes a removed node, or what an interrupted join, creation or restore has left. The caller
/// must know that the directory holds nothing else. After a crash, it can call this again.
pub fn clear(dir: &Path) -> Result<(), FormError> {
    if holds_node(dir) && leftovers(dir).is_none_or(|leftovers| leftovers.removed.is_none()) {
        return Err(FormError::NotEmpty(dir.to_owned()));
    }
    if !dir.exists() {
        return Ok(());
    }
    // These say that the rest may be deleted, so they go last.
    let marks = [NODE_FILE, IDENTITY, RESTORING, REMOVED_FILE];
    let clear = || {
        for disk in DISKS.map(|disk| dir.join(disk)).iter().filter(|disk| disk.is_dir()) {
            delete_all_but(disk, &[])?;
        }
        delete_all_but(dir, &[&DISKS[..], &marks].concat())?;
        (1..=marks.len()).try_for_each(|first| delete_all_but(dir, &[&DISKS[..], &marks[first..]].concat()))
    };
    clear().map_err(wrote(dir))
}

/// Keeps also what belongs to the file system, and the Unix socket of a listener.
fn delete_all_but(dir: &Path, kept: &[&str]) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let (name, kind) = (entry.file_name(), entry.file_type()?);
        if name != LOST_AND_FOUND && !kind.is_socket() && !kept.iter().any(|kept| name == *kept) {
            if kind.is_dir() { fs::remove_dir_all(entry.path()) } else { fs::remove_file(entry.path()) }?;
        }
    }
    sync_dir(dir)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_dir::create::{NodeSpec, create_cluster, is_vacant};
    use crate::data_dir::fence;
    use outboard_test_support::{temp_dir, write_file};

    #[test]
    fn only_a_removed_node_is_cleared_and_its_disks_stay() {
        let folder = temp_dir();
        let node = NodeSpec { name: "n1".into(), address: "db1:4410".into() };
        let formed = create_cluster(&folder.path().join("cluster"), &[node]).expect("formed");
        let (dir, disk) = (&formed.node_dirs[0], folder.path().join("disk"));
        fs::create_dir_all(disk.join(LOST_AND_FOUND)).expect("created");
        std::os::unix::fs::symlink(&disk, dir.join("log")).expect("linked");
        write_file(disk.join("1.log"), "entries");
        assert!(leftovers(dir).is_none() && clear(dir).is_err());

        fence::raise(dir, "recovered without it");
        assert_eq!(leftovers(dir), Some(Leftovers { cluster: Some(formed.cluster), removed: None }));
        assert!(clear(dir).is_err() && disk.join("1.log").exists());

        give_up(dir).and_then(|()| clear(dir)).expect("cleared");
        assert!(leftovers(dir).is_none() && !holds_node(dir) && is_vacant(dir).expect("readable"));
        assert!(dir.join("log").join(LOST_AND_FOUND).exists() && !disk.join("1.log").exists());
    }
}
