//! Why an import has not begun, or has ended early.

use std::io;
use std::path::PathBuf;

use crate::loss::{Losses, NotAllowed};
use outboard_client::ClientError;
use outboard_wire::command::Layout;

/// Why an import has not begun, or has ended early. A record that cannot be imported is no error;
/// the [`Tally`](super::Tally) counts it.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// A file cannot be opened or read.
    #[error("cannot read {}: {}", .0.display(), .1)]
    Read(PathBuf, io::Error),
    /// A file cannot be read or is damaged, and none of it was imported.
    #[error("nothing was imported: cannot read {}: {}", .0.display(), .1)]
    Check(PathBuf, io::Error),
    /// A pipe cannot be copied to this directory for temporary files.
    #[error(
        "nothing was imported, because the input must be copied before it is checked: cannot write {}: {}",
        .0.display(),
        .1
    )]
    Copy(PathBuf, io::Error),
    /// A file has a known format that cannot be imported.
    #[error("nothing was imported, because {} is {format}", name.display())]
    OtherFormat {
        /// The name of the file.
        name: PathBuf,
        /// What the file is, such as `a tar archive`.
        format: &'static str,
        /// How to get at its keys.
        remedy: String,
    },
    /// A file is neither a text nor of a known format.
    #[error("nothing was imported, because {} is binary data in an unknown format", .0.display())]
    UnknownFormat(PathBuf),
    /// The options say whether a file has a header, but its format has none.
    #[error("only CSV has a header, and {} is not read as CSV", .0.display())]
    NotCsv(PathBuf),
    /// A CSV or TSV file can be read in several ways.
    #[error("nothing was imported: {0}")]
    Ambiguous(#[from] Ambiguity),
    /// The address of a Redis server is invalid. The reason does not repeat the address, which may
    /// contain a password.
    #[error("{0}")]
    Url(&'static str),
    /// There are certificates for this `HOST:PORT`, but its address asks for no TLS.
    #[error("certificates are given, but redis:// has no TLS")]
    NoTls(String),
    /// No certificate can be valid for this host.
    #[error("{0} is not the name of a host")]
    HostName(String),
    /// Neither the system nor the options name a certificate authority.
    #[error("no certificate authority is known")]
    NoAuthority,
    /// A file lacks a certificate.
    #[error("{} has no certificate in the PEM format", .0.display())]
    NoCertificate(PathBuf),
    /// A file lacks a private key.
    #[error("{} has no unencrypted private key in the PEM format", .0.display())]
    NoPrivateKey(PathBuf),
    /// The client certificate in a file cannot be used with its key.
    #[error("cannot use {}: {}", .0.display(), .1)]
    ClientCertificate(PathBuf, rustls::Error),
    /// A Redis server cannot be reached or read.
    #[error("cannot import from {url}: {reason}")]
    Redis {
        /// The address of the server, without the user.
        url: String,
        /// How far the connection got.
        stage: Stage,
        /// What the server or the system has said.
        reason: String,
    },
    /// A Redis cannot be followed, or cannot be switched from. Its writers are not paused.
    #[error("cannot move {url}: {obstacle}")]
    Follow {
        /// The address of the server, without the user.
        url: String,
        /// What is in the way.
        obstacle: Obstacle,
    },
    /// The data of a server cannot be kept in this directory for temporary files.
    #[error("cannot keep the data of the server in {}: {}", .0.display(), .1)]
    Spool(PathBuf, String),
    /// The timers cannot be kept in this directory for temporary files.
    #[error("cannot keep the timers in {} until the data is written: {}", .0.display(), .1)]
    KeepTimers(PathBuf, io::Error),
    /// The input is not meant for the engine of the cluster.
    #[error("{} line {line}: {misfit}", if *has_written { "the import stopped at" } else { "nothing was imported:" })]
    Unfit {
        /// The first line that shows it.
        line: u64,
        /// What does not fit.
        misfit: Misfit,
        /// Whether anything before that line was imported.
        has_written: bool,
    },
    /// The import would leave out something that the user has not allowed.
    #[error("nothing was imported, because {0}")]
    NotAllowed(#[from] NotAllowed),
    /// A file of commands must not run in this cluster.
    #[error("nothing was imported: {unit} {at}: {objection}")]
    Commands {
        /// What the file counts, such as `line`.
        unit: &'static str,
        /// The number of the first command that shows it.
        at: u64,
        /// What is in the way.
        objection: Objection,
    },
    /// A file of commands has run up to some that the engine has rejected.
    #[error("the import stopped at {unit} {at}, because the later commands may depend on the rejected one")]
    Rejected {
        /// What the file counts, such as `line`.
        unit: &'static str,
        /// The number of the first command that has not run.
        at: u64,
        /// The value of `--allow-loss` with which the import goes on.
        needed: Losses,
    },
    /// A file of commands has run up to a point, and a write has failed there.
    #[error("the import stopped at {unit} {at}: {source}")]
    Interrupted {
        /// What the file counts, such as `line`.
        unit: &'static str,
        /// The number of the first command whose outcome is open.
        at: u64,
        /// The error of the write.
        source: ClientError,
    },
    /// The engine no longer uses the layout for which the rows were checked.
    #[error("the layout has changed from {0} to {1} during the import, so later rows were not converted")]
    LayoutChanged(Layout, Layout),
    /// The cluster has not said what its engine accepts.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// A write has failed for a reason that is not its record.
    #[error("the import stopped at {unit} {at}: {source}")]
    Stopped {
        /// What the source counts: `line` or `key`.
        unit: &'static str,
        /// The number of the line or the key, starting at 1.
        at: u64,
        /// The error of the write.
        source: ClientError,
    },
}

impl ImportError {
    pub(super) fn unfit(line: u64, misfit: Misfit) -> ImportError {
        ImportError::Unfit { line, misfit, has_written: false }
    }
}

/// Why rows or timers are not meant for an engine.
#[derive(Debug, thiserror::Error)]
pub enum Misfit {
    /// They have a layout that the engine cannot use as it is.
    #[error("the input has the layout {found}, and the engine has {own}, in which its values may mean something else")]
    Layout {
        /// Their layout, in a readable form.
        found: String,
        /// The layout of the base or the extension that would get them.
        own: Layout,
    },
    /// They name a layout without its number, and the engine cannot use every number.
    #[error(
        "the input does not say which layout of {name} it has, like all exports before version 0.4.0; the engine has \
         {own}, in which the values of an earlier layout may mean something else"
    )]
    NoNumber {
        /// The name of their layout.
        name: String,
        /// The layout of the base or the extension that would get them.
        own: Layout,
    },
    /// The cluster cannot run a timer.
    #[error("the timer {command} cannot run: {why}")]
    Timer {
        /// The name of its command.
        command: String,
        /// What is missing.
        why: String,
    },
    /// The time of a timer has passed.
    #[error("the timer {command} is due, so it may have run already, at its source or after an earlier import")]
    DueTimer {
        /// The name of its command.
        command: String,
        /// The value of `--allow-loss` with which it runs.
        needed: Losses,
    },
}

/// Why a file of commands must not run.
#[derive(Debug, thiserror::Error)]
pub enum Objection {
    /// The engine has no command with this name.
    #[error("the engine has no command {0}")]
    Unknown(String),
    /// The result would depend on keys that the cluster has, or would remove them.
    #[error("{command} {harm}")]
    ExistingKeys {
        /// The name of the command.
        command: String,
        /// What it would do.
        harm: Harm,
        /// The value of `--allow-loss` with which it runs.
        needed: Losses,
    },
}

/// What a command of a file would do to the keys of the cluster.
#[derive(Debug, thiserror::Error)]
pub enum Harm {
    /// It takes away keys that it does not name.
    #[error("would remove or move the keys that the cluster has")]
    Flushes,
    /// A second run would repeat its effect on this key.
    #[error("would work on the value that {0} already has in the cluster")]
    AddsTo(String),
    /// It deletes this key, and no new value takes effect together with that.
    #[error("would delete the value that {0} has in the cluster, before a new one is complete")]
    Deletes(String),
    /// It changes this key at the very end of the file.
    #[error("would change the value that {0} has in the cluster, and the file may be cut off there")]
    MayBeCut(String),
}

/// What keeps a Redis from being moved while it is in use.
#[derive(Debug, thiserror::Error)]
pub enum Obstacle {
    /// It has refused PSYNC, with this error.
    #[error("it forbids replication: {0}")]
    NoReplication(String),
    /// It has refused CLIENT PAUSE, with this error.
    #[error("it cannot pause its writers: {0}")]
    NoPause(String),
    /// It is a replica of this `HOST:PORT`.
    #[error("it is a replica of {0}, so it cannot pause the writers")]
    Replica(String),
    /// It was the primary, and this `HOST:PORT` has replaced it.
    #[error("it is no longer the primary, because {0} has taken over")]
    Demoted(String),
    /// Its user lacks these ACL rules.
    #[error("its user lacks the ACL rules {}", .0.join(" "))]
    Rights(Vec<String>),
    /// It has denied its user a command during the switch, with this error.
    #[error("its user lacks a right: {0}")]
    Denied(String),
    /// Sentinels watch it, and could replace it by a replica.
    #[error("the switch is unsafe, because Sentinels would take the pause for a failure: {promotion}")]
    Sentinels {
        /// What they could do.
        promotion: Promotion,
        /// The name under which they know it, if one has said so.
        master_name: Option<String>,
        /// The `HOST:PORT` of each replica that is known to run.
        replicas: Vec<String>,
    },
    /// Its clients have used these commands during the move, and nobody is there to decide.
    #[error("its clients are using commands that the cluster lacks: {}", .0.join(", "))]
    MissingCommands(Vec<String>),
    /// It is a Redis Cluster with this many shards.
    #[error("it is a cluster of {0} shards, and only a single primary can be followed")]
    Shards(usize),
    /// The target names one database, but the source does not.
    #[error("the address does not say which database to follow")]
    NoDatabase,
    /// It uses the database with this number, which the engine lacks.
    #[error("it uses database {0}, which the cluster lacks")]
    Database(u64),
    /// The engine has only strings.
    #[error("the engine has only strings")]
    OnlyStrings,
    /// Keys of the source have a type with this name, for which the engine has no module.
    #[error("it has keys of the type {}, and the engine has no module for them", super::describe_type(.0))]
    NoModule(String),
    /// The database with this number has keys in the cluster.
    #[error("database {0} of the cluster has keys, and must become equal to the source")]
    NotEmpty(u8),
    /// These keys, in a readable form, differ even after they were copied again.
    #[error("these keys cannot be made equal on both sides: {0}")]
    Unequal(String),
    /// Every attempt to switch has failed, the last for this reason.
    #[error("the switch has failed several times: {0}")]
    NoSwitch(String),
}

/// Which replica the Sentinels of a source could make the primary.
#[derive(Debug, thiserror::Error)]
pub enum Promotion {
    /// That with this `HOST:PORT`.
    #[error("they can promote the replica {0}, whose writes would never reach the cluster")]
    Of(String),
    /// One that does not tell its priority.
    #[error("they may promote the replica {replica}, whose priority is unknown ({why})")]
    OfUnknown {
        /// Its `HOST:PORT`.
        replica: String,
        /// What it or the system has said.
        why: String,
    },
    /// That with this `HOST:PORT`, which is down or cut off from the source.
    #[error("they may promote the replica {0}, which is down or disconnected, when it comes back")]
    OfDown(String),
    /// One that is away, because none is connected.
    #[error("they may promote a replica that is not connected now")]
    OfAbsent,
}

/// What the beginning of a CSV or TSV file leaves open.
#[derive(Debug, thiserror::Error)]
pub enum Ambiguity {
    /// Two characters divide the rows equally well.
    #[error("both commas and semicolons could separate the columns")]
    Separator,
    /// There are more columns than a key and a value.
    #[error("line {line} has {count} columns, and no header says which to import")]
    Columns {
        /// The first such line.
        line: u64,
        /// The number of its columns.
        count: usize,
    },
    /// A header is not the first row.
    #[error("line {header} looks like a header, but line {record} before it looks like a record")]
    LateHeader {
        /// The line of the header.
        header: u64,
        /// The line of the first row.
        record: u64,
    },
    /// A line of a text that would be read literally has the names of columns.
    #[error("line {0} looks like the header of a spreadsheet, but TSV has no header")]
    TsvHeader(u64),
    /// The first row has usual names of columns, but not `key` and `value`.
    #[error("line {line} ({names}) can be a header or a record")]
    FirstRow {
        /// The line of the row.
        line: u64,
        /// Its cells, in a readable form.
        names: String,
    },
}

/// The step at which the connection to a Redis server has failed.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Stage {
    /// Connecting or logging in.
    Connect,
    /// Checking the server's certificate.
    Certificate,
    /// Another part of the TLS handshake.
    Handshake,
    /// Anything after the login.
    Read,
}
