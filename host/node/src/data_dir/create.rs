//! The three ways to create a data directory: all directories of a new cluster at once (offline),
//! that of the first node of a new cluster, and that of a node that joins.

use super::fence::{FOUNDED, mark_founded};
use super::folder::{AUTHORITY, FormError, IDENTITY, MemberFile, NodeFile, holds_node, wrote};
use super::private_folder::{self, LOST_AND_FOUND};
use outboard_identity::{Authority, ClusterId, Credentials, Principal};
use outboard_raft::NodeId;
use outboard_state::control::{InitialMembers, Member, is_name};
use outboard_wire::limits::MEMBERS_MAX;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

/// Files that a directory may contain before a node is created in it.
const BEGINNINGS: [&str; 7] =
    [IDENTITY, AUTHORITY, FOUNDED, "admin.toml", "admin.toml.new", "node.toml.new", LOST_AND_FOUND];
/// The parts that may be links or mount points, and then exist before the node.
pub(crate) const DISKS: [&str; 2] = ["log", "tables"];
/// How the name of a temporary directory begins.
const TEMPORARY: &str = "outboard-tmp-";

/// Maximum number of nodes in a cluster. More nodes would make it slower, but not safer.
pub const NODES_MAX: usize = MEMBERS_MAX;

/// A node of a new cluster.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct NodeSpec {
    /// The node's name: 1 to 64 lowercase letters, digits and dashes.
    pub name: String,
    /// `host:port` at which the other nodes reach this one. The node also listens on it.
    pub address: String,
}

/// A cluster that was created.
#[derive(Debug)]
pub struct NewCluster {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The data directories, in the order of the requested nodes.
    pub node_dirs: Vec<PathBuf>,
    /// Credentials for the operator's client.
    pub admin: Credentials,
}

/// Who issues certificates in a cluster that is created offline.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Signing {
    /// Every node gets the authority's key, so join tokens and certificate renewals work.
    Nodes,
    /// The nodes do not get the authority's key. It stays in `OUT/ca/`, and the operator issues
    /// certificates by hand.
    Offline,
}

/// Creates a cluster whose nodes issue certificates. See [`form_with`].
pub fn create_cluster(out: &Path, nodes: &[NodeSpec]) -> Result<NewCluster, FormError> {
    form_with(out, nodes, Signing::Nodes)
}

/// Creates `OUT/ca/` with the cluster's certificate authority, and for every node a data directory
/// `OUT/<name>/`, from which `outboard start` can run it. Fails if `OUT` is not empty.
pub fn form_with(out: &Path, nodes: &[NodeSpec], signing: Signing) -> Result<NewCluster, FormError> {
    check_plan(nodes)?;
    private_folder::create(out).map_err(wrote(out))?;
    if !is_empty(out).map_err(wrote(out))? {
        return Err(FormError::NotEmpty(out.to_owned()));
    }
    let cluster = ClusterId::random();
    let authority = Authority::create(cluster)?;
    authority.save(&out.join(AUTHORITY))?;
    let members: Vec<MemberFile> = (1..)
        .zip(nodes)
        .map(|(id, node)| MemberFile { id, name: node.name.clone(), address: node.address.clone() })
        .collect();
    let mut node_dirs = Vec::new();
    for member in &members {
        let dir = out.join(&member.name);
        private_folder::create(&dir).map_err(wrote(&dir))?;
        authority.issue_node(NodeId(member.id))?.save(&dir.join(IDENTITY))?;
        if signing == Signing::Nodes {
            authority.save(&dir.join(AUTHORITY))?;
        }
        NodeFile::new(cluster, member.clone(), members.clone(), Vec::new()).write(&dir)?;
        node_dirs.push(dir);
    }
    let admin = authority.issue_client("admin")?;
    Ok(NewCluster { cluster, node_dirs, admin })
}

/// Whether the directory is empty, or the root of a new file system.
pub fn is_empty(dir: &Path) -> io::Result<bool> {
    Ok(std::fs::read_dir(dir)?.all(|entry| entry.is_ok_and(|entry| entry.file_name() == LOST_AND_FOUND)))
}

/// Whether a join was begun in this directory and is not complete. The directory then contains the
/// key with which the join continues, but no certificate authority.
pub fn has_begun_join(dir: &Path) -> bool {
    !holds_node(dir) && dir.join(IDENTITY).exists() && !dir.join(AUTHORITY).exists()
}

/// Creates a directory in `TMPDIR`, which is deleted when it is dropped. In a container, `TMPDIR` is
/// also the data directory, which stays vacant if a killed process leaves such a directory behind.
pub fn temporary_dir() -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix(TEMPORARY).tempdir()
}

/// Whether a node can be created in this directory: it does not exist, is empty, or contains only
/// the files of an interrupted creation, empty disks, and the Unix socket of a listener.
pub fn is_vacant(dir: &Path) -> Result<bool, FormError> {
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        Err(error) => return Err(wrote(dir)(error)),
    };
    for entry in entries {
        let entry = entry.map_err(wrote(dir))?;
        let name = entry.file_name();
        let is_empty_disk = || DISKS.iter().any(|disk| name == *disk) && is_empty(&dir.join(&name)).unwrap_or(false);
        let is_temporary =
            name.to_string_lossy().starts_with(TEMPORARY) || entry.file_type().is_ok_and(|kind| kind.is_socket());
        if !BEGINNINGS.iter().any(|known| name == *known) && !is_temporary && !is_empty_disk() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// A new cluster of one node, for which the certificate authority and the administrator's
/// credentials exist. [`FirstNodeSetup::finish`] creates the node.
#[derive(Debug)]
pub struct FirstNodeSetup {
    dir: PathBuf,
    member: MemberFile,
    /// The cluster's id.
    pub cluster: ClusterId,
    /// Credentials for the operator's client. Save them before calling [`FirstNodeSetup::finish`]:
    /// without them, no client can access the cluster.
    pub admin: Credentials,
}

impl FirstNodeSetup {
    /// Starts the creation, or continues an interrupted one.
    pub fn begin(dir: &Path, node: &NodeSpec) -> Result<FirstNodeSetup, FormError> {
        check_plan(std::slice::from_ref(node))?;
        if holds_node(dir) || !is_vacant(dir)? {
            return Err(FormError::NotEmpty(dir.to_owned()));
        }
        private_folder::create(dir).map_err(wrote(dir))?;
        let home = dir.join(AUTHORITY);
        let authority = match Authority::load(&home) {
            Ok(authority) => authority,
            // An authority that was only partly written has not issued any certificates, so it can
            // be replaced.
            Err(_) => {
                let authority = Authority::create(ClusterId::random())?;
                authority.save(&home)?;
                authority
            }
        };
        let member = MemberFile { id: 1, name: node.name.clone(), address: node.address.clone() };
        authority.issue_node(NodeId(member.id))?.save(&dir.join(IDENTITY))?;
        let cluster = authority.cluster();
        let admin = authority.issue_client("admin")?;
        Ok(FirstNodeSetup { dir: dir.to_owned(), member, cluster, admin })
    }

    /// Writes `node.toml`. From now on the directory contains a node.
    pub fn finish(self) -> Result<(), FormError> {
        mark_founded(&self.dir)?;
        NodeFile::new(self.cluster, self.member.clone(), vec![self.member], Vec::new()).write(&self.dir)
    }
}

/// Writes `node.toml` for a node that has joined a cluster. Its credentials are already saved in
/// the directory.
pub(crate) fn write_node_folder(
    dir: &Path,
    credentials: &Credentials,
    own: Member,
    initial_members: &InitialMembers,
    known: &InitialMembers,
    incarnation: u64,
) -> Result<(), FormError> {
    let Principal::Node(node) = *credentials.principal() else {
        return Err(FormError::Plan("these credentials belong to a client, not to a node".to_owned()));
    };
    let list = |members: &InitialMembers| members.iter().map(|(node, member)| MemberFile::new(*node, member)).collect();
    let file = NodeFile::new(credentials.cluster(), MemberFile::new(node, &own), list(initial_members), list(known));
    NodeFile { incarnation, ..file }.write(dir)
}

/// Checks the number, names and addresses of the nodes of a new cluster.
pub(super) fn check_plan(nodes: &[NodeSpec]) -> Result<(), FormError> {
    let wrong = |text: String| Err(FormError::Plan(text));
    if nodes.is_empty() || nodes.len() > NODES_MAX {
        return wrong(format!("a cluster has 1 to {NODES_MAX} nodes, not {}", nodes.len()));
    }
    let mut names = BTreeSet::from([AUTHORITY]);
    let mut addresses = BTreeSet::new();
    for NodeSpec { name, address } in nodes {
        if !is_name(name) {
            return wrong(format!("{name:?} is not a valid name (1 to 64 lowercase letters, digits and dashes)"));
        }
        if !names.insert(name) {
            return wrong(format!("the node name {name} is used twice, or is reserved"));
        }
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        if port.is_none_or(|port| port == 0) {
            return wrong(format!("the address {address:?} of {name} is not HOST:PORT"));
        }
        if !addresses.insert(address) {
            return wrong(format!("two nodes have the address {address}"));
        }
    }
    Ok(())
}
