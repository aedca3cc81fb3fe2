//! What a node without `--cluster-file` remembers outside of its data directory, so that a disk that
//! is lost or not mounted does not lead to a second cluster.
//!
//! Each data directory has a file in `$XDG_STATE_HOME/outboard/nodes`. Unlike a cluster file, which an
//! operator has asked for, it lets a developer delete the directory of a single node and begin
//! again. So it forbids a new cluster only if the old one had other members, or if the directory
//! is no longer on its file system.

use super::cluster_file::{refuse_founding, resolved, write_durably};
use crate::error::CliError;
use outboard_node::formation::Resident;
use outboard_sandbox::Digest;
use serde::{Deserialize, Serialize};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The record of one data directory.
pub(crate) struct Footprint {
    /// `None` if the user has no home directory.
    path: Option<PathBuf>,
    data_dir: PathBuf,
    record: Option<Record>,
    /// Whether the record is the only protection, so that its lack is worth a warning.
    pub(crate) is_relied_on: bool,
}

#[derive(Eq, PartialEq, Debug, Serialize, Deserialize)]
struct Record {
    /// For the reader, because the name of the file is a hash.
    data_dir: String,
    cluster: String,
    name: String,
    has_had_peers: bool,
    mount_point: String,
}

impl Footprint {
    pub(crate) fn of(data_dir: &Path) -> Footprint {
        let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|dir| dir.is_absolute());
        Footprint::below(state.or_else(|| Some(std::env::home_dir()?.join(".local/state"))), data_dir)
    }

    fn below(state: Option<PathBuf>, data_dir: &Path) -> Footprint {
        // A link may lead to the disk that is missing, so only the parents are resolved.
        let absolute = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        let data_dir = match (absolute.parent(), absolute.file_name()) {
            (Some(parent), Some(name)) => resolved(parent).join(name),
            (None, _) | (_, None) => resolved(&absolute),
        };

        let name = Digest::of(data_dir.as_os_str().as_bytes()).to_string();
        let path = state.map(|state| state.join(format!("outboard/nodes/{}.toml", &name[..32])));
        let record = path.as_ref().and_then(|path| toml::from_str(&fs::read_to_string(path).ok()?).ok());
        Footprint { path, data_dir, record, is_relied_on: true }
    }

    /// Fails unless a new cluster may begin in the empty directory.
    pub(crate) fn check_founding(&self) -> Result<(), CliError> {
        match (&self.path, &self.record) {
            (Some(path), Some(record)) if record.has_had_peers || record.mount_point != self.mount_point() => {
                let what = format!("was the node {} of {}", record.name, record.cluster);
                Err(refuse_founding(&self.data_dir, path, &what, &record.name))
            }
            _ => Ok(()),
        }
    }

    /// Records the node in the directory. A failure is only logged, because the node is needed more.
    pub(crate) fn record(&mut self, node: &Resident, has_peers: bool) {
        let cluster = node.cluster.to_string();
        let had_peers = self.record.as_ref().is_some_and(|it| it.cluster == cluster && it.has_had_peers);
        let record = Record {
            data_dir: self.data_dir.display().to_string(),
            cluster,
            name: node.name.clone(),
            has_had_peers: has_peers || had_peers,
            mount_point: self.mount_point(),
        };

        // A single node that shares the file system of the record leaves none.
        let is_apart = self.path.as_deref().is_some_and(|path| mount_point(path) != record.mount_point);
        let is_needed = record.has_had_peers || is_apart || self.record.is_some();
        if !is_needed || self.record.as_ref() == Some(&record) {
            return;
        }

        let text = toml::to_string(&record).expect("TOML can represent every field of a record");
        let written = self.path.as_deref().map(|path| write_durably(path, &text).map_err(|error| error.to_string()));
        if let Err(why) = written.unwrap_or_else(|| Err("this user has no home directory".to_owned()))
            && self.is_relied_on
        {
            tracing::warn!(
                why,
                "cannot record the cluster outside of the data directory, so its loss could lead to a second \
                 cluster; set --cluster-file"
            );
        }
        self.record = Some(record);
    }

    /// The cluster that the record names.
    pub(crate) fn cluster(&self) -> Option<outboard_identity::ClusterId> {
        self.record.as_ref()?.cluster.parse().ok()
    }

    /// Whether the record says that the cluster has had other members.
    pub(crate) fn has_had_peers(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.has_had_peers)
    }

    fn mount_point(&self) -> String {
        mount_point(&self.data_dir)
    }
}

/// The highest directory on the file system that a path is on, or would be created on.
fn mount_point(path: &Path) -> String {
    let path = resolved(path);
    let mut existing = path.ancestors().filter_map(|dir| Some((dir, dir.metadata().ok()?.dev()))).peekable();
    let device = existing.peek().map(|(_, device)| *device);
    let highest = existing.take_while(|(_, other)| Some(*other) == device).last();
    highest.map_or_else(String::new, |(dir, _)| dir.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_identity::ClusterId;
    use outboard_test_support::{read, temp_dir, write_file};

    #[test]
    fn a_new_cluster_is_refused_where_a_node_had_peers_or_another_file_system() {
        let folder = temp_dir();
        let open = |dir: &str| Footprint::below(Some(folder.path().join("state")), &folder.path().join(dir));
        let node = Resident { cluster: ClusterId(7), name: "oslo".into() };

        open("data").record(&node, false);
        assert!(open("data").check_founding().is_ok() && !folder.path().join("state").exists());

        open("data").record(&node, true);
        open("data").record(&node, false);
        for path in ["data", "data/", "./data", "other/../data"] {
            let refused = open(path).check_founding().expect_err("a second cluster");
            assert!(refused.help.is_some_and(|help| help.contains("member replace oslo")), "{path}");
        }
        assert!(open("data2").check_founding().is_ok());

        // A restored cluster has had no peers.
        open("data").record(&Resident { cluster: ClusterId(8), ..node }, false);
        assert!(open("data").check_founding().is_ok());

        let path = open("data").path.expect("a state directory");
        write_file(&path, read(&path).replace("mount_point = \"", "mount_point = \"/mnt"));
        assert!(open("data").check_founding().is_err());
    }
}
