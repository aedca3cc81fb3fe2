//! Tells whether other voters exist when the tables, which list them, are damaged.
//!
//! The newest membership in the log decides. A compacted log may have none, so a node also keeps
//! the numbers of the voters in the file `DIR/voters`.

use crate::data_dir::folder::DataFolder;
use crate::files;
use crate::threads::blocking;
use outboard_raft::{Index, NodeId};
use outboard_state::control::Control;
use outboard_wal::Inspection;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;

const FILE: &str = "voters";

/// Whether the cluster has a voter besides the node in this directory.
pub(crate) fn has_other_voter(folder: &DataFolder, log: &Inspection) -> bool {
    let in_log = match log {
        Inspection::Intact(log) => log.newest_membership(Index(0)).ok().flatten(),
        Inspection::Damaged(_) => None,
    };
    let in_log = in_log.map(|membership| membership.voters.union(&membership.outgoing).copied().collect());
    let voters = in_log.or_else(|| read(&folder.dir)).unwrap_or_else(|| folder.known.keys().copied().collect());
    voters.iter().any(|voter| *voter != folder.node)
}

/// Keeps the file up to date until the node ends.
pub(crate) async fn maintain(dir: PathBuf, mut control: watch::Receiver<Arc<Control>>) {
    let mut written = None;
    loop {
        let current = control.borrow_and_update().clone();
        // Tables that wait for a snapshot have no engine, and list the founders as the voters.
        if current.active.is_some() && written.as_ref() != Some(&current.voters) {
            let (dir, voters) = (dir.clone(), current.voters.clone());
            match blocking(move || write(&dir, &voters)).await {
                Ok(()) => written = Some(current.voters.clone()),
                Err(error) => tracing::warn!(%error, "cannot record the voters in the data directory"),
            }
        }
        if control.changed().await.is_err() {
            return;
        }
    }
}

fn read(dir: &Path) -> Option<BTreeSet<NodeId>> {
    let text = std::fs::read_to_string(dir.join(FILE)).ok()?;
    // The end of the line shows that the file is complete.
    text.strip_suffix('\n')?.split(' ').map(|number| number.parse().ok().map(NodeId)).collect()
}

fn write(dir: &Path, voters: &BTreeSet<NodeId>) -> io::Result<()> {
    if read(dir).as_ref() == Some(voters) {
        return Ok(());
    }
    let numbers: Vec<String> = voters.iter().map(|voter| voter.0.to_string()).collect();
    files::replace(&dir.join(FILE), &dir.join(FILE).with_extension("new"), &(numbers.join(" ") + "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_voters_are_read_back_unless_the_file_is_incomplete() {
        let dir = tempfile::tempdir().expect("a directory");
        let voters = BTreeSet::from([1, 20, 3].map(NodeId));
        write(dir.path(), &voters).expect("writable");
        assert_eq!(std::fs::read_to_string(dir.path().join(FILE)).expect("written"), "1 3 20\n");
        assert_eq!(read(dir.path()), Some(voters));
        for damaged in ["", "\n", "1 3 2", "1 # 20\n"] {
            std::fs::write(dir.path().join(FILE), damaged).expect("writable");
            assert_eq!(read(dir.path()), None, "{damaged:?}");
        }
    }
}
