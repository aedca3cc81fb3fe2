//! The names of the listener's commands, for programs that compare them with those of a server.

use super::builtins::BUILTINS;

/// Returns the names of the listener's commands and subcommands, such as `ping` and `client|id`.
pub fn listener_commands() -> impl Iterator<Item = &'static str> {
    BUILTINS.iter().flat_map(|spec| [spec].into_iter().chain(spec.subcommands)).map(|spec| spec.name)
}
