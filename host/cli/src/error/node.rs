//! Converts the errors of nodes: a data directory that could not be created, a node that did not
//! start, a node that halted, and a name that no node has.

use crate::did_you_mean;
use crate::error::{CliError, Code};
use outboard_node::formation::FormError;
use outboard_node::{Halt, HaltKind, RecoverError, StartError};

/// Maximum length of a short node name such as `n1`, in bytes. All short names are similar, so none
/// is suggested for another.
const SHORT_NAME: usize = 3;
const REJOIN_HELP: &str = "to join again, delete the data directory and run: outboard join HOST:PORT TOKEN";
const FENCED_HELP: &str = "to join the living cluster, empty the data directory, delete the file of --cluster-file, \
                           and as an admin of that cluster run outboard member replace NODE, or outboard token create \
                           if it no longer lists the node; see outboard explain OB6006";
const NEWER: &str = "start the node with the version that the other nodes run, or with the one that wrote the data";
const FREE_SPACE_HELP: &str = "free some disk space and start the node again";
const MORE_MEMORY: &str = "start the node with that --memory; to use less, first run: outboard limits fit SIZE";
const DELETE_NOTHING: &str = "do not delete anything; see outboard explain OB8001";
const RESTORE_BACKUP: &str = "do not delete anything; check your newest backup with outboard backup verify FILE, and \
                              restore it with outboard backup restore FILE --data-dir NEW_DIR";

/// Converts the error of creating the data directory of a node or of a cluster.
pub(crate) fn not_formed(error: FormError) -> CliError {
    let message = error.to_string();
    match error {
        FormError::Plan(_) => CliError::new(Code::Usage, message),
        FormError::NotEmpty(_) => CliError::new(Code::FolderNotEmpty, message).help("use a new or empty directory"),
        FormError::Io { .. } => CliError::new(Code::WriteFile, message),
        FormError::Credentials(_) => CliError::new(Code::WriteFile, message),
    }
}

/// The error for stored data in a format that this version cannot read.
pub(crate) fn unknown_format(message: String, advice: &str) -> CliError {
    let version = env!("CARGO_PKG_VERSION");
    let level = outboard_wire::FORMAT_LEVEL;
    CliError::new(Code::NewerFormat, message)
        .help(format!("this is outboard {version}, with format level {level}; {advice}"))
}

/// Converts the error of a node that did not start.
pub(crate) fn not_started(error: StartError) -> CliError {
    let message = error.to_string();
    match error {
        StartError::Locked { .. } => CliError::new(Code::Locked, message).help("stop the other node first"),
        StartError::NotANode { .. } => CliError::new(Code::NotANode, message)
            .help("to create a node, run outboard start --data-dir DIR with a new or empty directory"),
        StartError::OtherCluster { .. } => {
            CliError::new(Code::NotANode, message).help("check that --data-dir is the right directory")
        }
        StartError::Removed { .. } => CliError::new(Code::Removed, message).help(REJOIN_HELP),
        StartError::Fenced(_) => CliError::new(Code::SecondMaster, message).help(FENCED_HELP),
        StartError::Corrupt(_) => CliError::new(Code::Corrupt, message).help(DELETE_NOTHING),
        StartError::DamagedTables(_) => CliError::new(Code::Corrupt, message).help(RESTORE_BACKUP),
        StartError::NewerFormat(_) => unknown_format(message, NEWER),
        StartError::TooLittleMemory(_) => CliError::new(Code::Usage, message).help(MORE_MEMORY),
        StartError::Full(_) => CliError::new(Code::DiskFull, message).help(FREE_SPACE_HELP),
        StartError::Folder { .. } => CliError::new(Code::Folder, message),
        StartError::AddressInUse(_) => {
            CliError::new(Code::AddressInUse, message).help("find the program with ss -lunp, or use --listen IP:PORT")
        }
        StartError::Identity(_) => CliError::new(Code::Credentials, message),
        StartError::Engine(_) => CliError::new(Code::NotAnEngine, message).help("outboard engine inspect FILE"),
        StartError::Unresolved(_) => {
            CliError::new(Code::Unavailable, message).help("check the name of this node, or use --listen IP:PORT")
        }
        StartError::Sandbox(_) | StartError::Net(_) | StartError::Storage(_) => CliError::new(Code::Other, message),
    }
}

/// Converts the error of a node that halted.
pub(crate) fn halted(halt: Halt) -> CliError {
    let message = halt.to_string();
    match halt.kind {
        HaltKind::Corruption => CliError::new(Code::Corrupt, message).help(DELETE_NOTHING),
        HaltKind::DamagedTables => CliError::new(Code::Corrupt, message).help(RESTORE_BACKUP),
        HaltKind::Removed => CliError::new(Code::Removed, message).help(REJOIN_HELP),
        HaltKind::Fenced => CliError::new(Code::SecondMaster, message).help(FENCED_HELP),
        HaltKind::NewerFormat => unknown_format(message, NEWER),
        HaltKind::TooLittleMemory => CliError::new(Code::Usage, message).help(MORE_MEMORY),
        HaltKind::Full => CliError::new(Code::DiskFull, message).help(FREE_SPACE_HELP),
        HaltKind::Disk | HaltKind::Machine => CliError::new(Code::Halted, message).help("outboard explain OB1009"),
    }
}

/// Converts the error of a recovery.
pub(crate) fn not_recovered(error: RecoverError) -> CliError {
    let message = error.to_string();
    match error {
        RecoverError::Folder { dir, source } => {
            let told = source.to_string();
            // Most of these messages already contain the path of the directory.
            let message = if told.contains(&*dir.display().to_string()) { told } else { message };
            let is_none = matches!(source, StartError::NotANode { .. });
            CliError { message, ..not_started(source) }
                .help_if(is_none, "use the data directories of the remaining nodes")
        }
        RecoverError::Mixed(_) => {
            CliError::new(Code::Usage, message).help("use each directory once, and only those of one cluster")
        }
        RecoverError::NotNeeded(_) => CliError::new(Code::QuorumAvailable, message).help(
            "start each node: outboard start --data-dir DIR; if their addresses have changed, add --listen and \
             --advertise with the new one, and --join with the new address of one of them",
        ),
    }
}

/// Creates the error for an unknown node. Suggests the most similar name, or lists all names.
pub(crate) fn no_such_node<'a>(text: &str, names: impl Iterator<Item = &'a str>) -> CliError {
    let names: Vec<&str> = names.collect();
    let error = CliError::new(Code::UnknownNode, format!("there is no node {text}"));
    let near = did_you_mean::nearest(text, names.iter().copied()).filter(|_| text.len() > SHORT_NAME);
    error.help(match (&names[..], near) {
        ([only], _) => format!("the only node is {only}"),
        (all, Some(near)) => format!("did you mean {near}? The nodes are {}", all.join(", ")),
        (all, None) => format!("the nodes are {}", all.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corruption_has_an_exit_code_of_its_own_and_a_full_disk_a_code() {
        let halt = |kind| halted(Halt { kind, reason: "log/3 at 77".into() }).code;
        assert_eq!((halt(HaltKind::Corruption).exit(), halt(HaltKind::Disk).exit()), (8, 1));
        assert_eq!((halt(HaltKind::Full).text(), halt(HaltKind::Disk).text()), ("OB1007", "OB1009"));
        assert_eq!(not_started(StartError::Corrupt(String::new())).code.exit(), 8);
    }
}
