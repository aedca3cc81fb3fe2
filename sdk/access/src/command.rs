//! What the judgement has to know about a command.

use crate::categories::Categories;
use crate::keys::KeyPositions;

/// A command, as limits see it.
#[derive(Copy, Clone, Debug)]
pub struct Described<'a> {
    /// The name of a subcommand has a `|`. That of an engine's command is in capitals.
    pub name: &'a str,
    /// Its categories in Redis. Without any, only a rule with its name forbids it.
    pub categories: Categories,
    /// Its class, for [`Dialect::Classes`](crate::Dialect::Classes). If it has two, both must be allowed.
    pub classes: Categories,
    /// The name of the module that has it.
    pub module: Option<&'a str>,
    /// Whether it is refused for a reader.
    pub writes: bool,
    /// The keys or channels among its arguments.
    pub names: Names<'a>,
}

/// The keys or channels among the arguments of a command.
#[derive(Copy, Clone, Debug)]
pub enum Names<'a> {
    /// It has none.
    None,
    /// It is a command of an engine.
    Keys {
        /// The keys at fixed positions.
        positions: KeyPositions,
        /// Its summary, whose usage line tells the other keys. It may be empty if there are none.
        summary: &'a str,
        /// Whether the engine does not check the keys again, so that every possible key counts.
        is_last_check: bool,
    },
    /// All arguments are keys whose values it does not use.
    WatchedKeys,
    /// The first argument is a channel on which it publishes.
    Publishes,
    /// All arguments are channels.
    Channels,
    /// All arguments are patterns of channels.
    ChannelPatterns,
}

impl<'a> Described<'a> {
    /// Describes a command of the listener in one class, with the categories that it has in Redis.
    /// The name is in lower case.
    pub fn of_listener(name: &'a str, class: Categories) -> Described<'a> {
        Described {
            categories: Categories::of_command(name).unwrap_or(Categories::NONE),
            ..Described::in_class(name, class)
        }
    }

    /// Describes a command as an engine knows it: by its class, without categories.
    pub fn in_class(name: &'a str, class: Categories) -> Described<'a> {
        Described {
            name,
            categories: Categories::NONE,
            classes: class,
            module: None,
            writes: false,
            names: Names::None,
        }
    }

    /// Describes a command of an engine in the same way.
    pub fn in_engine(name: &'a str, writes: bool, positions: KeyPositions, summary: &'a str) -> Described<'a> {
        let class = if writes { Categories::WRITE } else { Categories::READ };
        let names = Names::Keys { positions, summary, is_last_check: false };
        Described { writes, names, ..Described::in_class(name, class) }
    }
}

/// Returns whether the engine's command with this name runs commands that its client chooses.
pub fn runs_script(name: &[u8]) -> bool {
    let scripts = ["EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO", "FCALL", "FCALL_RO"];
    scripts.iter().any(|script| script.as_bytes().eq_ignore_ascii_case(name))
}
