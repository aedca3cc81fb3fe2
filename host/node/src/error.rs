//! Errors that prevent a node from starting. They are classified by what the operator has to do
//! next.

use outboard_identity::CredentialsError;
use outboard_net::NetError;
use outboard_sandbox::{AdmissionError, SandboxError};
use outboard_state::{Halt, HaltKind};
use outboard_store::StoreError;
use outboard_wal::WalError;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Why a node did not start. Its data directory is unchanged, except for repairs of the log.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Another process uses the data directory. What to do: stop that process.
    #[error("the data directory {} is in use by another process", dir.display())]
    Locked {
        /// The data directory.
        dir: PathBuf,
    },
    /// The directory does not contain a node. What to do: create one with `cluster init`, or pass
    /// the right directory.
    #[error("{} does not contain a node: {what}", dir.display())]
    NotANode {
        /// The data directory.
        dir: PathBuf,
        /// What is missing or wrong.
        what: String,
    },
    /// The directory contains files of two clusters. What to do: pass the right directory.
    #[error("the data directory {} contains files of two clusters: {what}", dir.display())]
    OtherCluster {
        /// The data directory.
        dir: PathBuf,
        /// Which files contradict each other.
        what: String,
    },
    /// The node in this directory was removed from its cluster. What to do: delete the directory.
    /// To return, the machine joins as a new node.
    #[error("the node in {} was removed from its cluster: {why}", dir.display())]
    Removed {
        /// The data directory.
        dir: PathBuf,
        /// Why the node was removed.
        why: String,
    },
    /// The node would be a second master beside another cluster. What to do: join that cluster as a
    /// new node.
    #[error("{0}")]
    Fenced(String),
    /// A newer version of Outboard has written the data. What to do: start that version, or a later
    /// one.
    #[error("{0}")]
    NewerFormat(String),
    /// The memory budget is too small for the cluster's limits. What to do: give the node more.
    #[error("{0}")]
    TooLittleMemory(String),
    /// Durable data is damaged. What to do: do not delete anything. The other nodes still have the
    /// data.
    #[error("{0}")]
    Corrupt(String),
    /// The tables are damaged, and no other voter can replace them. What to do: do not delete
    /// anything, and restore a backup.
    #[error("{0}")]
    DamagedTables(String),
    /// The disk is full. What to do: free some space and start the node again.
    #[error("{0}")]
    Full(String),
    /// The directory or a file in it cannot be read or written. What to do: correct its owner and
    /// permissions.
    #[error("cannot use {}: {source}", path.display())]
    Folder {
        /// Path of the directory or file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Another process uses the address. What to do: stop that process, or pass another address.
    #[error("the address {0} is in use")]
    AddressInUse(SocketAddr),
    /// The certificate or key cannot be used.
    #[error("{0}")]
    Identity(#[from] CredentialsError),
    /// The file passed with `--engine` is not an engine.
    #[error("the file passed with --engine is not an engine: {0}")]
    Engine(#[from] AdmissionError),
    /// WebAssembly cannot run on this machine.
    #[error("{0}")]
    Sandbox(#[from] SandboxError),
    /// The node's own name has no address. What to do: start the node again when it has one.
    #[error("{0}")]
    Unresolved(String),
    /// The network cannot be used.
    #[error("{0}")]
    Net(String),
    /// Any other error of the log or the tables.
    #[error("{0}")]
    Storage(String),
}

impl StartError {
    pub(crate) fn wal(error: WalError, dir: &std::path::Path) -> StartError {
        match error {
            WalError::Locked { .. } => StartError::Locked { dir: dir.to_owned() },
            WalError::OtherCluster { .. } => StartError::OtherCluster { dir: dir.to_owned(), what: error.to_string() },
            WalError::Corrupt { .. } => StartError::Corrupt(error.to_string()),
            WalError::Full { .. } => StartError::Full(error.to_string()),
            WalError::Io { source, file, .. } => StartError::Folder { path: file.into(), source },
            WalError::Version { .. } => StartError::NewerFormat(error.to_string()),
            WalError::NotInLog { .. } | WalError::Halted => StartError::Storage(error.to_string()),
        }
    }

    pub(crate) fn store(error: StoreError, dir: &std::path::Path) -> StartError {
        match error {
            StoreError::Locked { .. } => StartError::Locked { dir: dir.to_owned() },
            StoreError::Corrupt { .. } => StartError::DamagedTables(error.to_string()),
            StoreError::Full { .. } => StartError::Full(error.to_string()),
            StoreError::Format { .. } => StartError::NewerFormat(error.to_string()),
            StoreError::Io { source, .. } => StartError::Folder { path: dir.join("tables"), source },
            StoreError::NotAStore { .. }
            | StoreError::Halted { .. }
            | StoreError::KeyTooLong { .. }
            | StoreError::NotInMemory
            | StoreError::Snapshot { .. } => StartError::Storage(error.to_string()),
        }
    }

    pub(crate) fn net(error: NetError) -> StartError {
        StartError::Net(error.to_string())
    }
}

/// The halt that an error of the log causes.
pub(crate) fn log_halt(error: WalError) -> Halt {
    let kind = match &error {
        WalError::Corrupt { .. } => HaltKind::Corruption,
        WalError::Full { .. } => HaltKind::Full,
        WalError::Version { .. } => HaltKind::NewerFormat,
        WalError::Locked { .. }
        | WalError::OtherCluster { .. }
        | WalError::NotInLog { .. }
        | WalError::Io { .. }
        | WalError::Halted => HaltKind::Disk,
    };
    Halt { kind, reason: error.to_string() }
}
