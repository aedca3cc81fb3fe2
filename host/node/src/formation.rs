//! The data directory of a node, and the three ways to create one: all directories of a new cluster
//! at once (offline), the directory of the first node of a new cluster, and the directory of a node
//! that joins.
//!
//! ```text
//! DIR/node.toml    the node's id, the cluster's first members, and the state of recoveries
//! DIR/identity/    certificate, key (0600), the cluster's CA certificate
//! DIR/ca/          the certificate authority with its key (0600), if this node issues certificates
//!                  (`enrolment.rs` describes which nodes do)
//! DIR/admin.toml   the administrator's context with its key (0600), on the node that created the
//!                  cluster
//! DIR/removed      why this node was removed from the cluster; it then refuses to start
//! DIR/listen       the address on which the node has last listened, if it was given one
//! DIR/moving       exists until the cluster has confirmed a new address
//! DIR/log/         the log                        (host/wal/FORMAT.md)
//! DIR/tables/      the tables                     (host/store/FORMAT.md)
//! DIR/damaged/     damaged tables, until a snapshot has replaced them (`damaged_tables.rs`)
//! DIR/voters       the voters, for a start with damaged tables (`last_voters.rs`)
//! DIR/repairs.toml when the tables were discarded because they had diverged (`repairs.rs`)
//! DIR/engines/     engine components, named by digest
//! DIR/compiled/    compiled engine components: a cache, which may be deleted
//! DIR/incoming/    incomplete snapshots: received chunks survive a restart
//! DIR/scratch/     temporary tables while a conversion is checked; a start deletes them
//! DIR/ballast      reserves disk space, which the node frees when it starts on a full disk
//!                  (`disk_space.rs`)
//! ```
//!
//! `node.toml` is written last and atomically. A directory without it does not contain a node yet,
//! and an interrupted creation continues where it stopped. The file's `members` are the nodes that
//! the cluster was created with. They never change, because they are the state before the first log
//! entry. The tables hold the current members.
//!
//! These values in `node.toml` change:
//!
//! - `format` rises when the directory of the first release is migrated.
//! - `address` is the address that this node has last told the cluster (`own_address.rs`).
//! - `incarnation` counts how often the cluster was recovered by hand.
//! - `begun` is set at the first start, once the log exists. If the log is missing later, it was
//!   lost, whatever the tables contain. The node's acknowledgements then do not count until peers
//!   have restored the data.
//! - `last_loss` is the number of the last data loss.
//! - `diverged` is set if this node's state differs from that of a majority. It is written before
//!   the tables are discarded, and removed once they are replaced.

use crate::error::StartError;
use crate::own_address;
use crate::private_folder::{self, LOST_AND_FOUND};
use outboard_identity::{Authority, ClusterId, Credentials, CredentialsError, Principal};
use outboard_raft::NodeId;
use outboard_state::control::{InitialMembers, Member, is_name};
use outboard_wire::limits::MEMBERS_MAX;
use outboard_wire::status::{Divergence, DivergenceStage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

/// Version of the format of `node.toml`.
const FORMAT: u32 = 2;
/// The previous version, which can still be read. It names this node only in the list of members.
const FORMAT_BEFORE: u32 = 1;
/// The same format, in a directory that was migrated from the first release (`migration.rs`). The
/// number keeps out the releases that would misread its log or its tables.
const FORMAT_MIGRATED: u32 = 3;
const NODE_FILE: &str = "node.toml";
const REMOVED_FILE: &str = "removed";
/// The directory with the node's certificate and key.
pub(crate) const IDENTITY: &str = "identity";
/// The directory with the certificate authority.
pub(crate) const AUTHORITY: &str = "ca";
/// Files that a directory may contain before a node is created in it.
const BEGINNINGS: [&str; 6] = [IDENTITY, AUTHORITY, "admin.toml", "admin.toml.new", "node.toml.new", LOST_AND_FOUND];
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

/// Why a cluster could not be created.
#[derive(Debug, thiserror::Error)]
pub enum FormError {
    /// The requested nodes are not valid.
    #[error("{0}")]
    Plan(String),
    /// The directory is not empty. Nothing was changed.
    #[error("the directory {} is not empty", .0.display())]
    NotEmpty(PathBuf),
    /// A directory or file cannot be written.
    #[error("cannot write {}: {source}", path.display())]
    Io {
        /// Path of the directory or file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Keys or certificates could not be created or saved.
    #[error("{0}")]
    Credentials(#[from] CredentialsError),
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

fn wrote(path: &Path) -> impl FnOnce(io::Error) -> FormError + use<> {
    let path = path.to_owned();
    move |source| FormError::Io { path, source }
}

/// Whether the directory is empty, or the root of a new file system.
pub fn is_empty(dir: &Path) -> io::Result<bool> {
    Ok(std::fs::read_dir(dir)?.all(|entry| entry.is_ok_and(|entry| entry.file_name() == LOST_AND_FOUND)))
}

/// The address of the node in this directory, and then those of the nodes that it knew when it was
/// created.
pub fn known_addresses(dir: &Path) -> Result<Vec<String>, StartError> {
    let DataFolder { node, own, known, .. } = DataFolder::open(dir)?;
    let others = known.into_iter().filter(|(other, member)| *other != node && member.address != own.address);
    Ok([own.address.clone()].into_iter().chain(others.map(|(_, member)| member.address)).collect())
}

/// Whether the directory contains a node.
pub fn holds_node(dir: &Path) -> bool {
    dir.join(NODE_FILE).exists()
}

/// Whether the directory contains tables. A node creates them when it first starts.
pub fn has_tables(dir: &Path) -> bool {
    dir.join("tables").exists()
}

/// The address that others know this node by, and the new one if it is started with these settings
/// and they lead to another one.
pub fn new_address(dir: &Path, listen: Option<SocketAddr>, advertise: Option<&str>) -> Option<(String, String)> {
    let before = DataFolder::open(dir).ok()?.own.address;
    let after = own_address::new_address(&before, own_address::last_listen(dir), listen, advertise)?;
    Some((before, after))
}

/// Whether a join was begun in this directory and is not complete. The directory then contains the
/// key with which the join continues, but no certificate authority.
pub fn has_begun_join(dir: &Path) -> bool {
    !holds_node(dir) && dir.join(IDENTITY).exists() && !dir.join(AUTHORITY).exists()
}

/// Whether a node can be created in this directory: it does not exist, is empty, or contains only
/// the files of an interrupted creation.
pub fn is_vacant(dir: &Path) -> Result<bool, FormError> {
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        Err(error) => return Err(wrote(dir)(error)),
    };
    for entry in entries {
        let name = entry.map_err(wrote(dir))?.file_name();
        if !BEGINNINGS.iter().any(|known| name == *known) {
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

/// Records that this node was removed from its cluster. It refuses to start from now on.
pub(crate) fn mark_removed(dir: &Path, why: &str) -> Result<(), FormError> {
    let path = dir.join(REMOVED_FILE);
    std::fs::write(&path, format!("{why}\n")).map_err(wrote(&path))
}

/// Checks the number, names and addresses of the nodes of a new cluster.
fn check_plan(nodes: &[NodeSpec]) -> Result<(), FormError> {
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

/// The content of `node.toml`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeFile {
    format: u32,
    cluster: String,
    node: u64,
    /// How often the cluster was recovered by hand.
    #[serde(default, skip_serializing_if = "is_zero")]
    incarnation: u64,
    /// Whether the log was created. If it is missing afterwards, it was lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    begun: bool,
    /// The number of the last data loss that the log has recorded.
    #[serde(default, skip_serializing_if = "is_zero")]
    last_loss: u64,
    /// Present since format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// Present since format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    /// The nodes that the cluster was created with.
    members: Vec<MemberFile>,
    /// Other nodes that this node knew when it joined. It connects to them until its tables list
    /// the current members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    known: Vec<MemberFile>,
    /// Set if this node's state differed from a majority's and is not replaced yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    diverged: Option<DivergedFile>,
}

/// What `node.toml` has in every format.
#[derive(Deserialize)]
struct FormatOnly {
    format: u32,
}

/// A [`Divergence`] in `node.toml`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DivergedFile {
    with: u64,
    equal_at: u64,
    differs_at: u64,
    engine: String,
    /// Whether the tables were discarded.
    discarded: bool,
}

/// A member in `node.toml`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MemberFile {
    id: u64,
    name: String,
    address: String,
}

impl MemberFile {
    fn new(node: NodeId, member: &Member) -> MemberFile {
        MemberFile { id: node.0, name: member.name.clone(), address: member.address.clone() }
    }
}

impl NodeFile {
    fn new(cluster: ClusterId, own: MemberFile, members: Vec<MemberFile>, known: Vec<MemberFile>) -> NodeFile {
        let name = Some(own.name);
        let address = Some(own.address);
        NodeFile {
            format: FORMAT,
            cluster: cluster.to_string(),
            node: own.id,
            incarnation: 0,
            begun: false,
            last_loss: 0,
            name,
            address,
            members,
            known,
            diverged: None,
        }
    }

    /// Writes the file atomically, so that the directory contains a complete node or none.
    fn write(&self, dir: &Path) -> Result<(), FormError> {
        let text = toml::to_string(self).expect("TOML can represent every field of a node file");
        let path = dir.join(NODE_FILE);
        let fresh = dir.join("node.toml.new");
        let write = || {
            let mut file = File::create(&fresh)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            std::fs::rename(&fresh, &path)?;
            std::fs::File::open(dir)?.sync_all()
        };
        write().map_err(wrote(&path))
    }
}

/// An opened data directory.
#[derive(Debug)]
pub(crate) struct DataFolder {
    pub(crate) dir: PathBuf,
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    /// How often the cluster was recovered by hand. Nodes with different values reject each other.
    pub(crate) incarnation: u64,
    /// Whether the log was created. If it is missing afterwards, it was lost.
    pub(crate) begun: bool,
    /// The number of the last data loss that the log has recorded. The next loss gets a higher
    /// number, even if the clock was set back or the record was lost.
    pub(crate) last_loss: u64,
    pub(crate) own: Member,
    pub(crate) initial_members: InitialMembers,
    /// The nodes that this node knew when its directory was created, including the founders.
    pub(crate) known: InitialMembers,
    pub(crate) credentials: Credentials,
    /// The certificate authority, if this node issues certificates.
    pub(crate) authority: Option<Arc<Authority>>,
    /// Set if this node's state differed from a majority's and is not replaced yet. The tables are
    /// already discarded unless the stage is `Isolated`.
    pub(crate) diverged: Option<Divergence>,
}

impl DataFolder {
    /// Reads and checks the directory's files. Writes nothing.
    pub(crate) fn open(dir: &Path) -> Result<DataFolder, StartError> {
        let not_a_node = |what: String| StartError::NotANode { dir: dir.to_owned(), what };
        if let Ok(why) = std::fs::read_to_string(dir.join(REMOVED_FILE)) {
            return Err(StartError::Removed { dir: dir.to_owned(), why: why.trim().to_owned() });
        }
        let path = dir.join(NODE_FILE);
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(not_a_node("node.toml is missing".into()));
            }
            Err(source) => return Err(StartError::Folder { path, source }),
        };
        let invalid = |error: toml::de::Error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            not_a_node(format!("node.toml: line {}: {}", before.matches('\n').count() + 1, error.message()))
        };
        // Another format may have other fields.
        let FormatOnly { format } = toml::from_str(&text).map_err(invalid)?;
        if !(FORMAT_BEFORE..=FORMAT_MIGRATED).contains(&format) {
            return Err(StartError::NewerFormat(format!(
                "{} has format {format}, but this version of outboard supports only {FORMAT_BEFORE} to \
                 {FORMAT_MIGRATED}",
                path.display()
            )));
        }
        let file: NodeFile = toml::from_str(&text).map_err(invalid)?;
        let cluster: ClusterId = file
            .cluster
            .parse()
            .map_err(|_| not_a_node(format!("node.toml has an invalid cluster id: {:?}", file.cluster)))?;
        let node = NodeId(file.node);
        let list = |members: Vec<MemberFile>| -> InitialMembers {
            let member = |file: MemberFile| (NodeId(file.id), Member { name: file.name, address: file.address });
            members.into_iter().map(member).collect()
        };
        let incarnation = file.incarnation;
        let begun = file.begun;
        let last_loss = file.last_loss;
        let initial_members = list(file.members);
        let own = match (file.name, file.address) {
            (Some(name), Some(address)) => Some(Member { name, address }),
            (None, _) | (_, None) => initial_members.get(&node).cloned(),
        };
        let own = own.ok_or_else(|| not_a_node(format!("node.toml does not list {node} among the members")))?;
        let mut known = initial_members.clone();
        known.extend(list(file.known));
        let credentials = Credentials::load(&dir.join(IDENTITY))?;
        let diverged = file.diverged.map(|diverged| {
            let DivergedFile { with, equal_at, differs_at, engine, discarded } = diverged;
            let stage = if discarded { DivergenceStage::Restoring } else { DivergenceStage::Isolated };
            Divergence { with, equal_at, differs_at, engine, stage }
        });
        let home = dir.join(AUTHORITY);
        let authority = if Authority::is_kept_in(&home) { Some(Arc::new(Authority::load(&home)?)) } else { None };
        let folder = DataFolder {
            dir: dir.to_owned(),
            cluster,
            node,
            incarnation,
            begun,
            last_loss,
            own,
            initial_members,
            known,
            credentials,
            authority,
            diverged,
        };
        folder.check_identity()?;
        Ok(folder)
    }

    /// Checks that the certificate and the authority belong to the node and the cluster in
    /// `node.toml`.
    fn check_identity(&self) -> Result<(), StartError> {
        let mixed = |what| Err(StartError::OtherCluster { dir: self.dir.clone(), what });
        if self.credentials.cluster() != self.cluster {
            let theirs = self.credentials.cluster();
            return mixed(format!("node.toml says {}, the certificate in identity/ says {theirs}", self.cluster));
        }
        if *self.credentials.principal() != Principal::Node(self.node) {
            let theirs = self.credentials.principal();
            return mixed(format!("node.toml says {}, the certificate in identity/ says {theirs}", self.node));
        }
        if let Some(authority) = self.authority.as_ref().filter(|ca| ca.pin() != self.credentials.authority_pin()) {
            return mixed(format!(
                "the certificate authority in ca/ belongs to {} and did not issue the certificate in identity/",
                authority.cluster()
            ));
        }
        Ok(())
    }

    /// Sets the incarnation that applies from the next start. Nothing else in `node.toml` changes.
    pub(crate) fn set_incarnation(&self, incarnation: u64) -> Result<(), StartError> {
        let number = i64::try_from(incarnation).expect("a cluster is recovered fewer than 2^63 times");
        self.change("incarnation", Some(toml::Value::Integer(number)))
    }

    /// Records that the log exists, so that a later start detects its loss, and the number of the
    /// last data loss.
    pub(crate) fn mark_log_created(&self, loss: Option<u64>) -> Result<(), StartError> {
        if !self.begun {
            self.change("begun", Some(toml::Value::Boolean(true)))?;
        }
        match loss.filter(|loss| *loss > self.last_loss).and_then(|loss| i64::try_from(loss).ok()) {
            Some(loss) => self.change("last_loss", Some(toml::Value::Integer(loss))),
            None => Ok(()),
        }
    }

    /// Records that this node's state differs from a majority's. The next start discards the tables
    /// if the stage is `Isolated`. `None` removes the record once the tables are replaced.
    pub(crate) fn note_divergence(&self, found: Option<&Divergence>) -> Result<(), StartError> {
        let note = found.map(|found| DivergedFile {
            with: found.with,
            equal_at: found.equal_at,
            differs_at: found.differs_at,
            engine: found.engine.clone(),
            discarded: found.stage != DivergenceStage::Isolated,
        });
        let note =
            note.map(|note| toml::Value::try_from(note).expect("TOML can represent every field of a divergence"));
        self.change("diverged", note)
    }

    /// Records that the directory is migrated from the first release, so that older releases refuse
    /// it.
    pub(crate) fn mark_migrated(&self) -> Result<(), StartError> {
        self.change("format", Some(toml::Value::Integer(FORMAT_MIGRATED.into())))
    }

    /// Changes or removes a value in `node.toml`.
    fn change(&self, key: &str, value: Option<toml::Value>) -> Result<(), StartError> {
        change_file(&self.dir, [(key, value)])
    }
}

/// Records the address at which others reach this node.
pub(crate) fn set_own_address(dir: &Path, own: &Member) -> Result<(), StartError> {
    let text = |text: &str| Some(toml::Value::String(text.to_owned()));
    // The previous format has neither, and both are needed.
    change_file(dir, [("name", text(&own.name)), ("address", text(&own.address))])
}

/// Changes or removes values in `node.toml`.
fn change_file<const N: usize>(dir: &Path, values: [(&str, Option<toml::Value>); N]) -> Result<(), StartError> {
    /// Held while the file is changed, so that no change is lost.
    static CHANGING: Mutex<()> = Mutex::new(());
    let _changing = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
    let path = dir.join(NODE_FILE);
    let fresh = dir.join("node.toml.new");
    let changed = std::fs::read_to_string(&path).and_then(|text| {
        let mut table: toml::Table = text.parse().map_err(io::Error::other)?;
        for (key, value) in values {
            match value {
                Some(value) => table.insert(key.to_owned(), value),
                None => table.remove(key),
            };
        }
        let mut file = File::create(&fresh)?;
        file.write_all(table.to_string().as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&fresh, &path)?;
        File::open(dir)?.sync_all()
    });
    changed.map_err(|source| StartError::Folder { path, source })
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Returns the addresses of `HOST:PORT`, at least one. This blocks, and may take long for a name.
pub fn resolve(address: &str) -> Result<Vec<SocketAddr>, String> {
    let unknown = |why: String| format!("cannot resolve {address}: {why}");
    let found: Vec<SocketAddr> = address.to_socket_addrs().map_err(|error| unknown(error.to_string()))?.collect();
    if found.is_empty() { Err(unknown("it has no address".into())) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(nodes: &[(&str, &str)]) -> Vec<NodeSpec> {
        nodes.iter().map(|(name, address)| NodeSpec { name: (*name).into(), address: (*address).into() }).collect()
    }

    #[test]
    fn every_node_of_a_formed_cluster_finds_itself_and_the_others() {
        let folder = tempfile::tempdir().expect("a directory");
        let out = folder.path().join("cluster");
        let formed =
            create_cluster(&out, &plan(&[("n1", "127.0.0.1:4410"), ("n2", "127.0.0.1:4411")])).expect("formed");
        let second = DataFolder::open(&formed.node_dirs[1]).expect("a data directory");
        assert_eq!((second.node, second.cluster, second.initial_members.len()), (NodeId(2), formed.cluster, 2));
        assert_eq!((second.own.name.as_str(), &second.known), ("n2", &second.initial_members));
        assert_eq!(resolve(&second.own.address), Ok(vec![SocketAddr::from(([127, 0, 0, 1], 4411))]));
        assert!(second.authority.is_some());
    }

    #[test]
    fn a_folder_that_holds_something_is_left_alone() {
        let folder = tempfile::tempdir().expect("a directory");
        std::fs::write(folder.path().join("mine"), "x").expect("writable");
        let error = create_cluster(folder.path(), &plan(&[("n1", "127.0.0.1:4410")])).expect_err("not empty");
        assert!(matches!(error, FormError::NotEmpty(_)));
        assert_eq!(std::fs::read_dir(folder.path()).expect("the directory").count(), 1);
    }

    #[test]
    fn invalid_cluster_plans_are_rejected_with_the_reason() {
        let refused = |nodes: &[(&str, &str)]| check_plan(&plan(nodes)).expect_err("senseless").to_string();
        assert!(refused(&[]).contains("1 to 15 nodes"));
        assert!(refused(&[("N1", "h:1")]).contains("\"N1\""));
        assert!(refused(&[("ca", "h:1")]).contains("reserved"));
        assert!(refused(&[("a", "h:1"), ("a", "h:2")]).contains("used twice"));
        assert!(refused(&[("a", "h")]).contains("HOST:PORT"));
        assert!(refused(&[("a", "h:1"), ("b", "h:1")]).contains("h:1"));
    }

    #[test]
    fn a_folder_of_two_clusters_is_refused() {
        let folder = tempfile::tempdir().expect("a directory");
        let formed =
            |name| form_with(&folder.path().join(name), &plan(&[("n1", "h:1")]), Signing::Offline).expect("formed");
        let one = formed("one");
        let two = formed("two");
        assert!(DataFolder::open(&one.node_dirs[0]).expect("a node").authority.is_none());
        std::fs::copy(two.node_dirs[0].join("node.toml"), one.node_dirs[0].join("node.toml")).expect("copied");
        assert!(matches!(DataFolder::open(&one.node_dirs[0]), Err(StartError::OtherCluster { .. })));
        assert!(matches!(DataFolder::open(folder.path()), Err(StartError::NotANode { .. })));
    }

    #[test]
    fn an_interrupted_cluster_creation_continues_with_the_same_authority() {
        let folder = tempfile::tempdir().expect("a directory");
        let dir = folder.path().join("n1");
        let node = plan(&[("n1", "127.0.0.1:4410")]).remove(0);
        let first = FirstNodeSetup::begin(&dir, &node).expect("begun");
        assert!(is_vacant(&dir).expect("readable") && !holds_node(&dir));
        let again = FirstNodeSetup::begin(&dir, &node).expect("begun again");
        assert_eq!(first.cluster, again.cluster);
        again.finish().expect("finished");
        let opened = DataFolder::open(&dir).expect("a node");
        assert_eq!((opened.node, opened.initial_members.len()), (NodeId(1), 1));
        assert!(matches!(FirstNodeSetup::begin(&dir, &node), Err(FormError::NotEmpty(_))));
    }

    #[test]
    fn the_directory_of_a_removed_node_cannot_be_opened() {
        let folder = tempfile::tempdir().expect("a directory");
        let formed = create_cluster(&folder.path().join("one"), &plan(&[("n1", "h:1")])).expect("formed");
        mark_removed(&formed.node_dirs[0], "n1 was removed").expect("writable");
        Authority::delete(&formed.node_dirs[0].join(AUTHORITY)).expect("writable");
        let error = DataFolder::open(&formed.node_dirs[0]).expect_err("removed");
        assert!(matches!(&error, StartError::Removed { why, .. } if why == "n1 was removed"), "{error}");
        assert!(!formed.node_dirs[0].join(AUTHORITY).exists());
    }

    #[test]
    fn an_incomplete_authority_is_ignored_and_can_be_saved_again() {
        let folder = tempfile::tempdir().expect("a directory");
        let formed = create_cluster(&folder.path().join("one"), &plan(&[("n1", "h:1")])).expect("formed");
        let dir = &formed.node_dirs[0];
        let home = formed.node_dirs[0].join(AUTHORITY);
        let whole = Authority::load(&home).expect("whole");
        for half in ["ca.pem", "ca-key.pem"] {
            std::fs::remove_file(home.join(half)).expect("it was there");
            assert!(DataFolder::open(dir).expect("a node").authority.is_none(), "without {half}");
            whole.save(&home).expect("writable");
            assert!(DataFolder::open(dir).expect("a node").authority.is_some());
        }
        Authority::delete(&home).expect("writable");
        Authority::delete(&home).expect("nothing to do");
        assert!(!home.exists() && DataFolder::open(dir).expect("a node").authority.is_none());
    }

    #[test]
    fn a_folder_of_the_format_before_is_read() {
        let folder = tempfile::tempdir().expect("a directory");
        let formed = form_with(&folder.path().join("one"), &plan(&[("n1", "h:1")]), Signing::Offline).expect("formed");
        let path = formed.node_dirs[0].join(NODE_FILE);
        let members = "[[members]]\nid = 1\nname = \"oslo\"\naddress = \"h:1\"\n";
        let text = format!("format = 1\ncluster = \"{}\"\nnode = 1\n{members}", formed.cluster);
        std::fs::write(&path, &text).expect("writable");
        assert_eq!(DataFolder::open(&formed.node_dirs[0]).expect("a node").own.name, "oslo");
        std::fs::write(&path, text.replace("format = 1", "format = 9\nunknown = 1")).expect("writable");
        assert!(matches!(DataFolder::open(&formed.node_dirs[0]), Err(StartError::NewerFormat(_))));
    }
}
