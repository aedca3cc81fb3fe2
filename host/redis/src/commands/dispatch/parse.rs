//! Finds a command of the listener or of the engine, and checks its number of arguments.

use crate::backend::DynBackend;
use crate::commands::context::errors::wrong_number;
use crate::commands::engine::catalog::{CommandRef, Commands};
use crate::commands::spec::{Spec, added_to, flag};
use crate::commands::table::builtins::BUILTINS;
use crate::commands::table::sentinel_port::{HANG_UP, OWN, SHARED, SHARED_OF_CLIENT};
use crate::features::discovery::is_cut_off;
use bytes::Bytes;
use outboard_wire::client::argument_bytes;

/// A command whose name and number of arguments have been checked.
#[derive(Debug)]
pub(crate) enum ParsedCommand {
    /// A command that the listener implements.
    Builtin { spec: &'static Spec, arguments: Vec<Bytes> },
    /// A command of the engine, by its index in the manifest, whether it writes, whether it may
    /// let its client wait, and whether its only argument is a key.
    Engine { place: usize, writes: bool, waits: bool, takes_one_key: bool, arguments: Vec<Bytes> },
    /// An unknown command, or a wrong number of arguments. `exec` is true if the command was
    /// EXEC, because an invalid EXEC ends the transaction.
    Rejected { error: Vec<u8>, exec: bool },
    /// The command is unknown, but there is no engine yet that could define it.
    NoEngineYet,
    /// The command is parsed when the node has started.
    Postponed { arguments: Vec<Bytes> },
    /// The command was skipped, because other connections needed its memory.
    NoMemory,
    /// A header or the body of an HTTP request. A web page may be making a browser send commands.
    HttpRequest,
}

impl ParsedCommand {
    /// Returns the memory that the command uses, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        match self {
            ParsedCommand::Builtin { arguments, .. }
            | ParsedCommand::Engine { arguments, .. }
            | ParsedCommand::Postponed { arguments } => argument_bytes(arguments),
            ParsedCommand::Rejected { error, .. } => error.len(),
            ParsedCommand::NoEngineYet | ParsedCommand::NoMemory | ParsedCommand::HttpRequest => 0,
        }
    }
}

/// Checks the name and the number of arguments, in the same order and with the same error texts
/// as Redis.
pub(crate) fn parse_command(commands: &Commands, arguments: Vec<Bytes>) -> ParsedCommand {
    let name = &arguments[0];
    match commands.find(name) {
        Some(CommandRef::Builtin(row)) if lacks_subcommand(commands, &BUILTINS[row], &arguments) => {
            let name = BUILTINS[row].name;
            let error = commands.with_hint(unknown_subcommand(name, &arguments[1]), commands.hint_for(name.as_bytes()));
            ParsedCommand::Rejected { error, exec: false }
        }
        Some(CommandRef::Builtin(row)) => builtin_call(&BUILTINS[row], arguments),
        Some(CommandRef::Engine(place)) => engine_call(commands, place, arguments),
        Some(CommandRef::Container(index)) => {
            let container = commands.container(index);
            let error = match arguments.get(1) {
                None => wrong_number(&container.name.to_ascii_lowercase()),
                Some(word) => match container.find(word) {
                    Some(place) => return engine_call(commands, place, arguments),
                    None => match added_to(container, BUILTINS).find(|spec| spec.is_called(word)) {
                        Some(spec) => return builtin_call(spec, arguments),
                        None => unknown_subcommand(&container.name, word),
                    },
                },
            };
            ParsedCommand::Rejected { error, exec: false }
        }
        None if is_http(name) => ParsedCommand::HttpRequest,
        None if commands.manifest().is_none() => ParsedCommand::NoEngineYet,
        None => {
            let error = commands.with_hint(unknown(&arguments), commands.hint_for(name));
            ParsedCommand::Rejected { error, exec: false }
        }
    }
}

/// Returns whether the listener lacks a subcommand of a container that the upgrade replaces.
fn lacks_subcommand(commands: &Commands, spec: &Spec, arguments: &[Bytes]) -> bool {
    spec.handler.is_none()
        && arguments.get(1).is_some_and(|word| spec.subcommand(word).is_none())
        && commands.hint_for(spec.name.as_bytes()).is_some()
}

fn engine_call(commands: &Commands, place: usize, arguments: Vec<Bytes>) -> ParsedCommand {
    let spec = commands.engine_command(place).expect("the table was built from this manifest");
    let count = arguments.len() - 1;
    if count < spec.arguments_min as usize || spec.arguments_max.is_some_and(|max| count > max as usize) {
        return ParsedCommand::Rejected { error: wrong_number(&spec.name.to_ascii_lowercase()), exec: false };
    }
    let takes_one_key = count == 1 && spec.keys.first == 1;
    ParsedCommand::Engine { place, writes: spec.writes, waits: spec.waits, takes_one_key, arguments }
}

/// Finds a command of the Sentinel port, and checks its number of arguments.
pub(crate) fn parse_for_sentinel(
    commands: &Commands,
    arguments: Vec<Bytes>,
    backend: &dyn DynBackend,
) -> ParsedCommand {
    if commands.is_starting || is_cut_off(&backend.summary()) {
        return ParsedCommand::Builtin { spec: &HANG_UP, arguments };
    }
    let is = |word: &Bytes, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    let shared = BUILTINS.iter().filter(|spec| SHARED.contains(&spec.name));
    let error = match (OWN.iter().chain(shared).find(|spec| is(&arguments[0], spec.name)), arguments.get(1)) {
        (Some(Spec { name: "client", .. }), Some(word)) if !SHARED_OF_CLIENT.iter().any(|name| is(word, name)) => {
            unknown_subcommand("client", word)
        }
        (Some(spec), _) => return builtin_call(spec, arguments),
        (None, _) if is_http(&arguments[0]) => return ParsedCommand::HttpRequest,
        (None, _) => [&unknown(&arguments)[..], b"(this is the Sentinel port; the data is on the Redis port)"].concat(),
    };
    ParsedCommand::Rejected { error, exec: false }
}

/// Returns whether the name of an unknown command is a word of an HTTP request.
fn is_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}

pub(super) fn builtin_call(spec: &'static Spec, arguments: Vec<Bytes>) -> ParsedCommand {
    let exec = spec.has(flag::EXEC);
    // As in Redis, an unknown subcommand takes precedence over a wrong number of arguments.
    if spec.takes(arguments.len())
        && let (false, Some(name)) = (spec.subcommands.is_empty(), arguments.get(1))
    {
        return match spec.subcommand(name) {
            Some(subcommand) => builtin_call(subcommand, arguments),
            None => ParsedCommand::Rejected { error: unknown_subcommand(spec.name, name), exec },
        };
    }
    if spec.handler.is_some() && spec.takes(arguments.len()) {
        ParsedCommand::Builtin { spec, arguments }
    } else {
        ParsedCommand::Rejected { error: wrong_number(spec.name), exec }
    }
}

fn unknown_subcommand(container: &str, name: &[u8]) -> Vec<u8> {
    let container = container.to_ascii_uppercase();
    [b"ERR unknown subcommand '", c_string(name, 128), b"'. Try ", container.as_bytes(), b" HELP."].concat()
}

/// Returns the error for an unknown command. Like Redis, it shows up to 128 bytes of the arguments,
/// including quotes and spaces.
fn unknown(arguments: &[Bytes]) -> Vec<u8> {
    let mut shown: Vec<u8> = Vec::new();
    for argument in &arguments[1..] {
        if shown.len() >= UNKNOWN_BYTES_SHOWN {
            break;
        }
        let room = UNKNOWN_BYTES_SHOWN - shown.len();
        shown.push(b'\'');
        shown.extend_from_slice(c_string(argument, room));
        shown.extend_from_slice(b"' ");
    }
    let name = c_string(&arguments[0], UNKNOWN_BYTES_SHOWN);
    [b"ERR unknown command '", name, b"', with args beginning with: ", &shown].concat()
}

/// Maximum part of an unknown command that the error repeats, in bytes.
const UNKNOWN_BYTES_SHOWN: usize = 128;

/// Returns up to `length_max` bytes, ending before the first NUL, as a C string would.
fn c_string(bytes: &[u8], length_max: usize) -> &[u8] {
    let bytes = &bytes[..bytes.len().min(length_max)];
    bytes.split(|byte| *byte == 0).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::table::builtins::catalog;
    use crate::testing::{manifest, words};
    use outboard_wire::manifest::Manifest;
    use std::sync::Arc;

    fn judged(line: &str) -> String {
        match parse_command(&catalog(Some(manifest()), None), words(line)) {
            ParsedCommand::Builtin { spec, .. } => format!("builtin {}", spec.name),
            ParsedCommand::Engine { place, writes, .. } => format!("engine {place} {writes}"),
            ParsedCommand::Rejected { error, exec } => {
                format!("{}{}", String::from_utf8_lossy(&error), if exec { " (exec)" } else { "" })
            }
            ParsedCommand::NoEngineYet | ParsedCommand::Postponed { .. } | ParsedCommand::NoMemory => {
                "unready".to_owned()
            }
            ParsedCommand::HttpRequest => "attack".to_owned(),
        }
    }

    #[test]
    fn an_engine_keeps_its_own_command_with_the_name_of_a_replaceable_one() {
        for name in BUILTINS.iter().filter(|spec| spec.has(flag::REPLACEABLE)).map(|spec| spec.name) {
            let mut manifest = Manifest::clone(&manifest());
            manifest.commands[0].name = name.to_ascii_uppercase();
            let parsed = parse_command(&catalog(Some(Arc::new(manifest)), None), words(&format!("{name} ana")));
            assert!(matches!(parsed, ParsedCommand::Engine { place: 0, .. }), "{name}");
        }
    }

    #[test]
    fn a_command_belongs_to_the_listener_or_the_engine_or_is_unknown() {
        assert_eq!(judged("ping"), "builtin ping");
        assert_eq!(judged("Client SetName x"), "builtin client|setname");
        assert_eq!(judged("COMMAND"), "builtin command");
        assert_eq!(judged("set k v"), "engine 1 true");
        assert_eq!(judged("GET k"), "engine 0 false");
        assert_eq!(judged("quit now"), "builtin quit");
        assert_eq!(judged("get"), "ERR wrong number of arguments for 'get' command");
        assert_eq!(judged("GET a b"), "ERR wrong number of arguments for 'get' command");
        assert_eq!(judged("exec x"), "ERR wrong number of arguments for 'exec' command (exec)");
        assert_eq!(judged("client id x"), "ERR wrong number of arguments for 'client|id' command");
        assert_eq!(judged("client"), "ERR wrong number of arguments for 'client' command");
        assert_eq!(judged("Client foo"), "ERR unknown subcommand 'foo'. Try CLIENT HELP.");
        assert_eq!(judged("FOO a b"), "ERR unknown command 'FOO', with args beginning with: 'a' 'b' ");
        assert_eq!(judged("HOST: x"), "attack");
        assert!(matches!(parse_command(&catalog(None, None), words("get k")), ParsedCommand::NoEngineYet));
        assert!(matches!(parse_command(&catalog(None, None), words("ping")), ParsedCommand::Builtin { .. }));
        assert_eq!(
            judged(&"x".repeat(100)),
            format!("ERR unknown command '{}', with args beginning with: ", "x".repeat(100))
        );
    }
}
