//! What a log entry is about, for the places that show entries to people.

use crate::Blob;
use crate::command::{Command, Owner};

/// The kind of an entry with several commands for the engine.
pub const TRANSACTION: &str = "transaction";
/// The kinds without commands for the engine that change what users have stored or set.
const OTHER_WRITES: [&str; 6] = ["timers", "upgrade", "users", "limits", "queues", "access"];

/// The parts of a [`Command`] that mean something to a user.
pub struct Outline<'a> {
    /// `command`, `transaction`, or the name of an entry of the cluster itself.
    pub kind: &'static str,
    /// Its encoded commands for the engine.
    pub commands: &'a [Vec<Blob<'a>>],
    /// Its owner, if it has one.
    pub owner: Option<&'a Owner>,
}

impl Outline<'_> {
    /// Whether a user could miss the entry.
    pub fn is_write(&self) -> bool {
        !self.commands.is_empty() || OTHER_WRITES.contains(&self.kind)
    }
}

impl Command<'_> {
    /// Returns what this command is about.
    pub fn outline(&self) -> Outline<'_> {
        let (kind, owner) = match self {
            Command::Engine(words) => {
                return Outline { kind: "command", commands: std::slice::from_ref(words), owner: None };
            }
            Command::SessionCommand { arguments, owner, .. } => {
                return Outline { kind: "command", commands: std::slice::from_ref(arguments), owner: Some(owner) };
            }
            Command::Transaction { commands, owner, .. } => {
                return Outline { kind: TRANSACTION, commands, owner: Some(owner) };
            }
            Command::Watch { owner, .. } | Command::WatchIn { owner, .. } | Command::Unwatch { owner, .. } => {
                ("watcher", Some(owner))
            }
            Command::SessionOpen { owner } | Command::SessionClose { owner, .. } => ("session", Some(owner)),
            Command::EditTimers { owner, .. } => ("timers", Some(owner)),
            Command::Refusal { owner, .. } => ("refusal", Some(owner)),
            Command::InitEngine(_)
            | Command::Upgrade(_)
            | Command::EngineConvert(_)
            | Command::EngineChangeEnd { .. }
            | Command::EngineReturn(_) => ("upgrade", None),
            Command::EngineStage(_)
            | Command::EngineReadiness(_)
            | Command::EngineConvertStep { .. }
            | Command::EngineChecked { .. }
            | Command::EngineAllowLoss { .. }
            | Command::EngineRemove(_) => ("engine", None),
            Command::Archive(_) => ("archive", None),
            Command::Audit(_) => ("audit", None),
            Command::Rebuild(_) => ("rebuild", None),
            Command::RedisUsers(_) => ("users", None),
            Command::Limits(_) => ("limits", None),
            Command::Grant => ("grant", None),
            Command::Resume => ("resume", None),
            Command::Delivered { .. } => ("delivered", None),
            Command::Return { .. } => ("return", None),
            Command::Queues(_) => ("queues", None),
            Command::Pause(_) => ("pause", None),
            Command::Access(_) => ("access", None),
            Command::FullDisks { .. } | Command::ConsumerReserve { .. } => ("disks", None),
            Command::FormatLevel(_) => ("format", None),
            Command::CheckContent { .. } => ("check", None),
            Command::StepTimeBack { .. } => ("step-back", None),
            Command::Subscribers { .. } => ("subscribers", None),
        };
        Outline { kind, commands: &[], owner }
    }
}
