//! An opened data directory, and its file `node.toml`.

use crate::error::StartError;
use crate::files;
use outboard_identity::{Authority, ClusterId, Credentials, CredentialsError, Principal};
use outboard_raft::NodeId;
use outboard_state::control::{InitialMembers, Member};
use outboard_wire::status::{Divergence, DivergenceStage};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

/// Version of the format of `node.toml`.
const FORMAT: u32 = 2;
/// The previous version, which can still be read. It names this node only in the list of members.
const FORMAT_BEFORE: u32 = 1;
/// The same format, in a directory that was migrated from the first release (`migration.rs`). The
/// number keeps out the releases that would misread its log or its tables.
const FORMAT_MIGRATED: u32 = 3;
pub(super) const NODE_FILE: &str = "node.toml";
pub(super) const REMOVED_FILE: &str = "removed";
/// Present and locked while a restore is in progress. After a crash it is present and not locked.
pub(crate) const RESTORING: &str = "restoring";
/// The directory with the node's certificate and key.
pub(crate) const IDENTITY: &str = "identity";
/// The directory with the certificate authority.
pub(crate) const AUTHORITY: &str = "ca";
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

pub(super) fn wrote(path: &Path) -> impl FnOnce(io::Error) -> FormError + use<> {
    let path = path.to_owned();
    move |source| FormError::Io { path, source }
}

/// Whether the directory contains a node.
pub fn holds_node(dir: &Path) -> bool {
    dir.join(NODE_FILE).exists()
}

/// The node in a data directory.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Resident {
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// Its name.
    pub name: String,
}

/// Returns the node in this directory.
pub fn resident(dir: &Path) -> Result<Resident, StartError> {
    DataFolder::open(dir).map(|folder| Resident { cluster: folder.cluster, name: folder.own.name })
}

/// Returns how often the cluster of the node in this directory was recovered.
pub fn incarnation(dir: &Path) -> Result<u64, StartError> {
    DataFolder::open(dir).map(|folder| folder.incarnation)
}

/// Whether the directory contains tables. A node creates them when it first starts.
pub fn has_tables(dir: &Path) -> bool {
    outboard_store::DiskStore::exists(dir.join("tables")).unwrap_or(true)
}

/// Records that this node was removed from its cluster. It refuses to start from now on.
pub(crate) fn mark_removed(dir: &Path, why: &str) -> Result<(), FormError> {
    let path = dir.join(REMOVED_FILE);
    std::fs::write(&path, format!("{why}\n")).map_err(wrote(&path))
}

/// The content of `node.toml`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeFile {
    pub(super) format: u32,
    pub(super) cluster: String,
    pub(super) node: u64,
    /// How often the cluster was recovered by hand.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) incarnation: u64,
    /// Whether the log was created. If it is missing afterwards, it was lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) begun: bool,
    /// The number of the last data loss that the log has recorded.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) last_loss: u64,
    /// Present since format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) name: Option<String>,
    /// Present since format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<String>,
    /// The nodes that the cluster was created with.
    pub(super) members: Vec<MemberFile>,
    /// Other nodes that this node knew when it joined. It connects to them until its tables list
    /// the current members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) known: Vec<MemberFile>,
    /// Set if this node's state differed from a majority's and is not replaced yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) diverged: Option<DivergedFile>,
}

/// What `node.toml` has in every format.
#[derive(Deserialize)]
struct FormatOnly {
    format: u32,
}

/// A [`Divergence`] in `node.toml`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DivergedFile {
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
pub(super) struct MemberFile {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) address: String,
}

impl MemberFile {
    pub(super) fn new(node: NodeId, member: &Member) -> MemberFile {
        MemberFile { id: node.0, name: member.name.clone(), address: member.address.clone() }
    }
}

impl NodeFile {
    pub(super) fn new(
        cluster: ClusterId,
        own: MemberFile,
        members: Vec<MemberFile>,
        known: Vec<MemberFile>,
    ) -> NodeFile {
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
    pub(super) fn write(&self, dir: &Path) -> Result<(), FormError> {
        let text = toml::to_string(self).expect("TOML can represent every field of a node file");
        let path = dir.join(NODE_FILE);
        let fresh = dir.join("node.toml.new");
        files::replace(&path, &fresh, &text).map_err(wrote(&path))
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
        files::replace(&path, &fresh, &table.to_string())
    });
    changed.map_err(|source| StartError::Folder { path, source })
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}
