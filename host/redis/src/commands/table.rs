//! The command table: the commands that the listener implements, and those of the active engine as
//! its manifest lists them.

use super::builtins::BUILTINS;
use super::errors::wrong_number;
use super::keys::KeyRules;
use super::spec::{Spec, flag};
use super::{docs, info};
use crate::features::command_stats::CommandStats;
use crate::options::UpgradeHint;
use crate::state::ListenerState;
use bytes::Bytes;
use hashbrown::HashMap;
use outboard_resp::{Protocol, Writer};
use outboard_wire::client::argument_bytes;
use outboard_wire::entry_limits::{Oversize, RequestLimits};
use outboard_wire::hooks::Hook;
use outboard_wire::manifest::{CommandSpec, Manifest};
use std::cell::OnceCell;
use std::sync::Arc;

/// Maximum length of a command name, in bytes. The sandbox rejects longer names.
const NAME_BYTES_MAX: usize = 64;

/// The command table. It is rebuilt when the engine changes.
pub(crate) struct Commands {
    manifest: Option<Arc<Manifest>>,
    /// Commands by name in upper case.
    by_name: HashMap<Box<[u8]>, CommandRef>,
    containers: Vec<Container>,
    hint: Option<UpgradeHint>,
    /// Replies that describe all commands, by kind and protocol version. They are long and stay the
    /// same until the engine changes, so they are cached.
    listings: [[OnceCell<Vec<u8>>; 2]; 2],
    checks_patterns: bool,
    checks_rules: bool,
    /// Whether the cluster's format level lets a command name its caller.
    pub(crate) has_callers: bool,
    /// Whether it lets that caller have limits.
    pub(crate) has_limited_callers: bool,
    /// For each command of the engine, whether the positions of its keys depend on its arguments.
    movable_keys: OnceCell<Vec<bool>>,
    pub(crate) stats: Arc<CommandStats>,
    /// How large a command may be.
    pub(crate) limits: RequestLimits,
}

/// The subcommands of the engine that have the same first word.
pub(crate) struct Container {
    /// The first word, in upper case.
    pub(crate) name: String,
    /// The second word of each, and its index in the manifest.
    subcommands: Vec<(String, usize)>,
}

impl Container {
    /// Returns the index in the manifest of the subcommand with this second word, ignoring case.
    pub(crate) fn find(&self, word: &[u8]) -> Option<usize> {
        self.subcommands.iter().find(|(name, _)| name.as_bytes().eq_ignore_ascii_case(word)).map(|(_, place)| *place)
    }

    /// Returns the subcommands that the listener adds to those of the engine.
    pub(crate) fn of_listener(&self) -> impl Iterator<Item = &'static Spec> {
        let own = BUILTINS.iter().filter(|spec| spec.name.eq_ignore_ascii_case(&self.name));
        let is_added = |spec: &&Spec| spec.has(flag::BESIDE_ENGINE) && self.find(spec.last_name().as_bytes()).is_none();
        own.flat_map(|spec| spec.subcommands).filter(is_added)
    }
}

/// A reply that describes all commands.
#[derive(Copy, Clone, Debug)]
pub(crate) enum Listing {
    /// COMMAND, and COMMAND INFO without names.
    Info,
    /// COMMAND DOCS without names.
    Docs,
}

/// Which command a name refers to.
#[derive(Copy, Clone, Debug)]
pub(crate) enum CommandRef {
    /// A command of the listener.
    Builtin(&'static Spec),
    /// A command of the engine, by its index in the manifest.
    Engine(usize),
    /// The first word of subcommands of the engine, by its index among the containers.
    Container(usize),
}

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
    /// The command was skipped, because other connections needed its memory.
    NoMemory,
    /// A header or the body of an HTTP request. A web page may be making a browser send commands.
    HttpRequest,
}

impl ParsedCommand {
    /// Returns the memory that the command uses, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        match self {
            ParsedCommand::Builtin { arguments, .. } | ParsedCommand::Engine { arguments, .. } => {
                argument_bytes(arguments)
            }
            ParsedCommand::Rejected { error, .. } => error.len(),
            ParsedCommand::NoEngineYet | ParsedCommand::NoMemory | ParsedCommand::HttpRequest => 0,
        }
    }
}

impl Commands {
    pub(crate) fn new(manifest: Option<Arc<Manifest>>, hint: Option<UpgradeHint>) -> Commands {
        let mut by_name: HashMap<Box<[u8]>, CommandRef> = HashMap::new();
        let mut containers: Vec<Container> = Vec::new();
        for (place, spec) in manifest.iter().flat_map(|manifest| &manifest.commands).enumerate() {
            let Some((first, second)) = spec.name.split_once('|') else {
                by_name.insert(spec.name.as_bytes().into(), CommandRef::Engine(place));
                continue;
            };
            let named = by_name.entry(first.as_bytes().into()).or_insert_with(|| {
                containers.push(Container { name: first.to_owned(), subcommands: Vec::new() });
                CommandRef::Container(containers.len() - 1)
            });
            if let CommandRef::Container(index) = *named {
                containers[index].subcommands.push((second.to_owned(), place));
            }
        }
        // It would let a client bypass the rules of the engine.
        by_name.remove(Hook::ImportRows.command().as_bytes());
        // The commands of the listener take precedence, because clients rely on them.
        for spec in BUILTINS {
            let name: Box<[u8]> = spec.name.to_ascii_uppercase().into_bytes().into();
            if !spec.has(flag::REPLACEABLE) || !by_name.contains_key(&name) {
                by_name.insert(name, CommandRef::Builtin(spec));
            }
        }
        let stats = Arc::new(CommandStats::new(manifest.clone()));
        Commands {
            checks_patterns: Hook::PATTERNS.iter().all(|hook| by_name.contains_key(hook.command().as_bytes())),
            checks_rules: Hook::RULES.iter().all(|hook| by_name.contains_key(hook.command().as_bytes())),
            has_callers: false,
            has_limited_callers: false,
            movable_keys: OnceCell::new(),
            manifest,
            by_name,
            containers,
            hint,
            listings: Default::default(),
            stats,
            limits: RequestLimits::default(),
        }
    }

    /// Returns the number of databases of the engine.
    pub(crate) fn databases(&self) -> usize {
        self.manifest.as_ref().map_or(1, |manifest| manifest.databases as usize)
    }

    /// Returns whether the engine is `redis` or one that builds on its commands.
    pub(crate) fn is_redis(&self) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.layout.base().name == "redis")
    }

    /// Returns whether the engine has this hook.
    pub(crate) fn offers(&self, hook: Hook) -> bool {
        self.by_name.contains_key(hook.command().as_bytes())
    }

    /// Returns whether the engine keeps a command within the key patterns of its user.
    pub(crate) fn checks_patterns(&self) -> bool {
        self.checks_patterns
    }

    /// Returns whether the engine keeps a script within the commands that its user may run.
    pub(crate) fn checks_rules(&self) -> bool {
        self.checks_rules
    }

    /// Returns whether the command with this index in the manifest has keys at other than fixed
    /// positions.
    pub(crate) fn has_movable_keys(&self, place: usize) -> bool {
        let specs = self.manifest.iter().flat_map(|manifest| &manifest.commands);
        self.movable_keys.get_or_init(|| specs.map(|spec| KeyRules::of(spec).are_movable()).collect())[place]
    }

    /// Returns the version of Redis to report. Some clients choose their commands based on it.
    pub(crate) fn redis_version(&self) -> &'static str {
        if self.is_redis() { "7.2.4" } else { info::REDIS_VERSION }
    }

    /// Appends the advice to upgrade to an error, if there is an engine and the upgrade `helps`.
    pub(crate) fn with_hint(&self, error: Vec<u8>, helps: impl FnOnce(&UpgradeHint) -> bool) -> Vec<u8> {
        match self.hint.filter(|hint| self.manifest.is_some() && helps(hint)) {
            Some(hint) => [error.trim_ascii_end(), b" ", hint.text.as_bytes()].concat(),
            None => error,
        }
    }

    /// Returns the error for a command that exceeds a limit, and reports it to the node.
    pub(crate) fn refusal(&self, how: Oversize, listener: &ListenerState) -> String {
        how.limit().into_iter().for_each(|limit| listener.backend.on_refusal(limit));
        self.limits.refusal(how)
    }

    pub(crate) fn manifest(&self) -> Option<&Arc<Manifest>> {
        self.manifest.as_ref()
    }

    /// Returns a reply that describes all commands. It is created once.
    pub(crate) fn listing(&self, listing: Listing, protocol: Protocol) -> &[u8] {
        self.listings[listing as usize][usize::from(protocol == Protocol::Resp3)].get_or_init(|| {
            let mut reply = Vec::new();
            let mut writer = Writer::new(&mut reply, protocol);
            match listing {
                Listing::Info => docs::all_info(self, &mut writer),
                Listing::Docs => docs::all_docs(self, &mut writer),
            }
            reply
        })
    }

    /// Returns the commands of the listener that clients can call.
    pub(crate) fn of_listener(&self) -> impl Iterator<Item = &'static Spec> {
        BUILTINS.iter().filter(|spec| matches!(self.find(spec.name.as_bytes()), Some(CommandRef::Builtin(_))))
    }

    /// Returns the containers of the engine that clients can call.
    pub(crate) fn containers(&self) -> impl Iterator<Item = &Container> {
        self.containers.iter().filter(|it| matches!(self.find(it.name.as_bytes()), Some(CommandRef::Container(_))))
    }

    /// Returns the container with this index.
    pub(crate) fn container(&self, index: usize) -> &Container {
        &self.containers[index]
    }

    /// Returns the subcommands in a container.
    pub(crate) fn subcommands(&self, container: &Container) -> impl Iterator<Item = &CommandSpec> {
        container.subcommands.iter().filter_map(|(_, place)| self.engine_command(*place))
    }

    /// Returns the commands of the engine that clients are shown, without subcommands.
    pub(crate) fn of_engine(&self) -> impl Iterator<Item = &CommandSpec> {
        let commands = self.manifest.iter().flat_map(|manifest| manifest.listed_commands());
        commands.filter(|spec| matches!(self.find(spec.name.as_bytes()), Some(CommandRef::Engine(_))))
    }

    /// Returns the command with this index in the manifest.
    pub(crate) fn engine_command(&self, place: usize) -> Option<&CommandSpec> {
        self.manifest.as_ref()?.commands.get(place)
    }

    /// Returns the command of the engine that these words call, and its index in the manifest.
    pub(crate) fn spec_of(&self, words: &[Bytes]) -> Option<(usize, &CommandSpec)> {
        let place = match self.find(words.first()?)? {
            CommandRef::Engine(place) => place,
            CommandRef::Container(index) => self.container(index).find(words.get(1)?)?,
            CommandRef::Builtin(_) => return None,
        };
        Some((place, self.engine_command(place)?))
    }

    /// Finds a command by name, ignoring case.
    pub(crate) fn find(&self, name: &[u8]) -> Option<CommandRef> {
        let mut capitals = [0; NAME_BYTES_MAX];
        let capitals = capitals.get_mut(..name.len())?;
        capitals.copy_from_slice(name);
        capitals.make_ascii_uppercase();
        self.by_name.get(&*capitals).copied()
    }

    /// Checks the name and the number of arguments, in the same order and with the same error texts
    /// as Redis.
    pub(crate) fn parse_command(&self, arguments: Vec<Bytes>) -> ParsedCommand {
        let name = &arguments[0];
        match self.find(name) {
            Some(CommandRef::Builtin(spec)) if self.lacks_subcommand(spec, &arguments) => {
                let error = self.with_hint(unknown_subcommand(spec.name, &arguments[1]), |_| true);
                ParsedCommand::Rejected { error, exec: false }
            }
            Some(CommandRef::Builtin(spec)) => builtin_call(spec, arguments),
            Some(CommandRef::Engine(place)) => self.engine_call(place, arguments),
            Some(CommandRef::Container(index)) => {
                let container = self.container(index);
                let error = match arguments.get(1) {
                    None => wrong_number(&container.name.to_ascii_lowercase()),
                    Some(word) => match container.find(word) {
                        Some(place) => return self.engine_call(place, arguments),
                        None => match container.of_listener().find(|spec| spec.is_called(word)) {
                            Some(spec) => return builtin_call(spec, arguments),
                            None => unknown_subcommand(&container.name, word),
                        },
                    },
                };
                ParsedCommand::Rejected { error, exec: false }
            }
            None if is_http(name) => ParsedCommand::HttpRequest,
            None if self.manifest.is_none() => ParsedCommand::NoEngineYet,
            None => {
                let is_listed =
                    |hint: &UpgradeHint| hint.commands.iter().any(|it| name.eq_ignore_ascii_case(it.as_bytes()));
                ParsedCommand::Rejected { error: self.with_hint(unknown(&arguments), is_listed), exec: false }
            }
        }
    }

    /// Returns whether the listener lacks a subcommand of a container that the upgrade replaces.
    fn lacks_subcommand(&self, spec: &Spec, arguments: &[Bytes]) -> bool {
        let is_listed = |hint: UpgradeHint| hint.commands.iter().any(|it| it.eq_ignore_ascii_case(spec.name));
        spec.handler.is_none()
            && arguments.get(1).is_some_and(|word| spec.subcommand(word).is_none())
            && self.hint.is_some_and(is_listed)
    }

    fn engine_call(&self, place: usize, arguments: Vec<Bytes>) -> ParsedCommand {
        let spec = self.engine_command(place).expect("the table was built from this manifest");
        let count = arguments.len() - 1;
        if count < spec.arguments_min as usize || spec.arguments_max.is_some_and(|max| count > max as usize) {
            return ParsedCommand::Rejected { error: wrong_number(&spec.name.to_ascii_lowercase()), exec: false };
        }
        let takes_one_key = count == 1 && spec.keys.first == 1;
        ParsedCommand::Engine { place, writes: spec.writes, waits: spec.waits, takes_one_key, arguments }
    }
}

/// Returns whether Redis clients cannot reach an engine's command with this first word, because the
/// listener answers it. It passes PUBLISH on.
pub fn is_answered_by_listener(word: &str) -> bool {
    BUILTINS.iter().any(|spec| spec.name.eq_ignore_ascii_case(word) && !spec.has(flag::REPLACEABLE | flag::PUBLISHES))
}

/// Returns whether the name of an unknown command is a word of an HTTP request.
pub(super) fn is_http(name: &[u8]) -> bool {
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

pub(super) fn unknown_subcommand(container: &str, name: &[u8]) -> Vec<u8> {
    let container = container.to_ascii_uppercase();
    [b"ERR unknown subcommand '", c_string(name, 128), b"'. Try ", container.as_bytes(), b" HELP."].concat()
}

/// Returns the error for an unknown command. Like Redis, it shows up to 128 bytes of the arguments,
/// including quotes and spaces.
pub(super) fn unknown(arguments: &[Bytes]) -> Vec<u8> {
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
    use crate::testing::{manifest, words};

    fn judged(line: &str) -> String {
        match Commands::new(Some(manifest()), None).parse_command(words(line)) {
            ParsedCommand::Builtin { spec, .. } => format!("builtin {}", spec.name),
            ParsedCommand::Engine { place, writes, .. } => format!("engine {place} {writes}"),
            ParsedCommand::Rejected { error, exec } => {
                format!("{}{}", String::from_utf8_lossy(&error), if exec { " (exec)" } else { "" })
            }
            ParsedCommand::NoEngineYet | ParsedCommand::NoMemory => "unready".to_owned(),
            ParsedCommand::HttpRequest => "attack".to_owned(),
        }
    }

    #[test]
    fn an_engine_keeps_its_own_command_with_the_name_of_a_replaceable_one() {
        for name in BUILTINS.iter().filter(|spec| spec.has(flag::REPLACEABLE)).map(|spec| spec.name) {
            let mut manifest = Manifest::clone(&manifest());
            manifest.commands[0].name = name.to_ascii_uppercase();
            let parsed = Commands::new(Some(Arc::new(manifest)), None).parse_command(words(&format!("{name} ana")));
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
        assert!(matches!(Commands::new(None, None).parse_command(words("get k")), ParsedCommand::NoEngineYet));
        assert!(matches!(Commands::new(None, None).parse_command(words("ping")), ParsedCommand::Builtin { .. }));
        assert_eq!(
            judged(&"x".repeat(100)),
            format!("ERR unknown command '{}', with args beginning with: ", "x".repeat(100))
        );
    }
}
