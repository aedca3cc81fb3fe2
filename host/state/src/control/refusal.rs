//! Why a change of the engine does not begin, does not go on, or cannot be reversed.
//!
//! The record of a change stores the message of the reason that has ended it.

use outboard_raft::NodeId;
use outboard_wire::command::{Digest, Layout};

/// The way forward for an engine that now extends another.
const GAINED_BASE: &str = "; an engine cannot gain a base in place, so start a new cluster with it, and move the rows of its \
                           declared tables with `outboard export` and `outboard import`";

/// A reason against a step of a change. `engine` is the title of the engine that it concerns.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant explains it")]
pub enum ChangeRefusal {
    #[error("the cluster has no engine yet")]
    NoEngine,
    #[error("the running engine is now {engine}: another upgrade came first")]
    Replaced { engine: String },
    #[error("no engine has a digest that begins with {}", .0.short())]
    UnknownEngine(Digest),
    #[error("{engine} is already running")]
    AlreadyRunning { engine: String },
    #[error("a change to {engine} is in progress; complete it, or cancel it with `outboard engine rollback`")]
    OtherChange { engine: String },
    #[error("{0} does not have the engine ready yet")]
    NotReady(NodeId),
    #[error("{node} cannot run the engine: {reason}")]
    CannotRun { node: NodeId, reason: String },
    #[error("{0} runs another version of the sandbox than the other voters")]
    OtherSandbox(NodeId),
    #[error("{engine} does not read version {number} of the tables")]
    UnknownVersion { engine: String, number: u32 },
    #[error(
        "{engine} can neither read nor convert {later}, of which the tables have records; build it again with the SDK \
         of this version"
    )]
    UnknownLaterLayout { engine: String, later: Layout },
    #[error(
        "{engine} has the layout {writes}; it can neither read nor convert {unknown}, of which the tables have records{}",
        if writes.parts().skip(1).any(|own| own.name == unknown.name) { GAINED_BASE } else { "" }
    )]
    UnknownLayout { engine: String, writes: Layout, unknown: Layout },
    #[error("{0}")]
    SeveralModules(String),
    #[error("the cluster would have to keep a description of more than {bytes_max} bytes; declare fewer tables")]
    LongDescription { bytes_max: usize },
    #[error("a disk is almost full, and the tables need space for converted records")]
    DiskFull,
    #[error("this change of the engine has already ended")]
    Ended,
    #[error("this change of the engine has moved on")]
    MovedOn,
    #[error("the cluster has not switched to the new engine yet")]
    NotSwitched,
    #[error("the switch would lose data: {lost}")]
    SwitchLoses { lost: String },
    #[error("the running engine does not convert the keys of the type {key_type}; `outboard status` names its fault")]
    KeysStalled { key_type: String },
    #[error("a table that was empty has got records meanwhile; repeat the upgrade")]
    TableFilled,
    #[error("{engine} cannot open the tables: {failure}")]
    CannotOpen { engine: String, failure: String },
    #[error("{reason} (see host/docs/engines/triggers.md)")]
    BrokenTrigger { reason: String },
    #[error("{engine} cannot list its records: {reason}")]
    CannotList { engine: String, reason: String },
    #[error("{record} cannot be converted: {reason}")]
    Unconvertible { record: String, reason: String },
    #[error("one command has changed too much data to convert it at once")]
    TooMuchData,
    #[error("one command has changed too many records to convert them at once")]
    TooManyRecords,
    #[error("the cluster cannot return to {engine}: {why}")]
    NoWayBack { engine: String, why: String },
    #[error("the return to the old engine would lose {lost}")]
    ReturnLoses { lost: String },
}
