//! What an engine says about itself. The sandbox reads and checks it; listeners learn the engine's
//! commands from it.

use crate::command::{Conversion, Layout};
use crate::hooks::Hook;
use serde::{Deserialize, Serialize};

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
    /// Whether the command encodes the calls of a hook. No list of commands shows it.
    pub fn is_hook(&self) -> bool {
        Hook::of_listed(&self.name).is_some()
    }
}

/// Which arguments are keys, in the notation of Redis: the name of the command is argument 0.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct KeyPositions {
    /// Position of the first key; 0 if there are no keys.
    pub first: u32,
    /// Position of the last key. Negative numbers count from the end: -1 is the last argument.
    pub last: i32,
    /// Distance from one key to the next.
    pub step: u32,
}

/// Returns whether the engine's command with this name runs commands that its client chooses.
pub fn runs_script(name: &[u8]) -> bool {
    let scripts = ["EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO", "FCALL", "FCALL_RO"];
    scripts.iter().any(|script| script.as_bytes().eq_ignore_ascii_case(name))
}
