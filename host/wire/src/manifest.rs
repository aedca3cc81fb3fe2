//! What an engine says about itself. The sandbox reads and checks it; listeners learn the engine's
//! commands from it.

use crate::adapter::{FREEING_BY_NAME, is_internal};
use crate::command::{Conversion, Layout};
use crate::hooks::Hook;
use outboard_access::Categories;
use serde::{Deserialize, Serialize};

pub use outboard_access::keys::KeyPositions;
pub use outboard_access::runs_script;

/// The description of an engine, checked at admission. `wit/engine.wit` explains the fields.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Manifest {
    /// Name of the engine: lowercase letters, digits and dashes.
    pub name: String,
    /// Semantic version. That of an extension also names its bases: see [`crate::engine_version`].
    pub version: String,
    /// The layout of the records that the engine writes.
    pub layout: Layout,
    /// Other layouts that the engine can use as they are.
    pub reads: Vec<Layout>,
    /// The conversions between layouts that the engine supports.
    pub converts: Vec<Conversion>,
    /// The layout in which the engine describes its data, if its tables cannot be converted.
    pub publishes: Option<Layout>,
    /// Whether the engine caches data in memory between commands.
    pub caches: bool,
    /// The number of databases: 1 to 256.
    pub databases: u32,
    /// Whether the engine reports every change of a key.
    pub reports_keys: bool,
    /// Whether the engine is of contract 0.3 or later, and so receives the context of a command.
    pub has_context: bool,
    /// Whether the commands accept arguments of more than 1 MiB.
    pub long_arguments: bool,
    /// The commands, each with a unique name. Among them are those that encode the calls of hooks.
    pub commands: Vec<CommandSpec>,
    /// The modules, which the description of the tables names.
    pub modules: Vec<ModuleSpec>,
    /// The commands for which that description declares ACL categories.
    pub categories: Vec<(String, Categories)>,
    /// The writes for which it declares a kind. A command can have several.
    pub kinds: Vec<(String, WriteKind)>,
}

/// What a write does to the space and the queues of an engine.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum WriteKind {
    /// It removes data, or adds next to none.
    Frees,
    /// It hands a job to a consumer, or acknowledges one.
    Takes,
    /// It adds a job to a queue.
    Feeds,
    /// Workers record their own state with it.
    Tracks,
}

impl WriteKind {
    /// The kind whose line in the description of an engine begins with this word.
    pub fn named(word: &str) -> Option<WriteKind> {
        match word {
            "frees" => Some(WriteKind::Frees),
            "takes" => Some(WriteKind::Takes),
            "feeds" => Some(WriteKind::Feeds),
            "tracks" => Some(WriteKind::Tracks),
            _ => None,
        }
    }
}

/// The description of a module.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ModuleSpec {
    /// Its name, which is also the ACL category of its commands.
    pub name: String,
    /// Its version.
    pub version: String,
    /// The name under which Redis clients look for it.
    pub listed_name: String,
    /// The number that they take for its version.
    pub listed_version: u32,
    /// The name of its part of the engine's layout.
    pub layout: String,
    /// The names of its commands.
    pub commands: Vec<String>,
}

impl Manifest {
    /// The commands that users are shown: all but those of hooks.
    pub fn listed_commands(&self) -> impl Iterator<Item = &CommandSpec> {
        self.commands.iter().filter(|command| !command.is_hook())
    }

    /// Whether the engine declares this kind for the command with this name, in any case.
    pub fn declares(&self, name: &[u8], kind: WriteKind) -> bool {
        self.kinds.iter().any(|(known, declared)| *declared == kind && known.as_bytes().eq_ignore_ascii_case(name))
    }

    /// The names of the writes that run above `maxmemory`.
    pub fn freeing_commands(&self) -> impl Iterator<Item = &str> {
        let declared = self.kinds.iter().filter(|(_, kind)| matches!(kind, WriteKind::Frees | WriteKind::Takes));
        let assumed = self.kinds.is_empty().then(|| FREEING_BY_NAME.split(','));
        declared.map(|(name, _)| name.as_str()).chain(assumed.into_iter().flatten())
    }

    /// Whether a transaction can continue after a rejected command. The instance of an engine with
    /// caches or published records might remember its writes.
    pub fn can_keep_going(&self) -> bool {
        self.has_context && !self.caches && self.publishes.is_none()
    }
}

/// The description of a command.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct CommandSpec {
    /// Name of the command, in uppercase; `XINFO|STREAM` for a subcommand.
    pub name: String,
    /// One line of help text.
    pub summary: String,
    /// Whether the command writes. If so, it runs through the log and `apply`, otherwise with
    /// `query`.
    pub writes: bool,
    /// Whether the command may let its client wait.
    pub waits: bool,
    /// Minimum number of arguments after the name.
    pub arguments_min: u32,
    /// Maximum number of arguments after the name; `None` if there is no limit.
    pub arguments_max: Option<u32>,
    /// Which arguments are keys.
    pub keys: KeyPositions,
}

impl CommandSpec {
    /// Whether the command encodes the calls of a hook, or serves only the engine's own commits,
    /// timers and settings. No list of commands shows it.
    pub fn is_hook(&self) -> bool {
        Hook::of_listed(&self.name).is_some() || is_internal(self.name.as_bytes())
    }
}
