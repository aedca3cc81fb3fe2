//! The catalog: which command each name refers to, and what the active engine can do.

use crate::access::names::Names;
use crate::backend::DynBackend;
use crate::features::command_stats::CommandStats;
use crate::options::UpgradeHint;
use bytes::Bytes;
use hashbrown::HashMap;
use outboard_access::Categories;
use outboard_resp::{Protocol, Writer};
use outboard_wire::adapter::setting_of;
use outboard_wire::entry_limits::{Oversize, RequestLimits};
use outboard_wire::hooks::Hook;
use outboard_wire::manifest::{CommandSpec, Manifest, ModuleSpec};
use outboard_wire::permission::Judge;
use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Maximum length of a command name, in bytes. The sandbox rejects longer names.
const NAME_BYTES_MAX: usize = 64;

/// The Redis version whose protocol and replies this listener implements with any engine.
pub(crate) const REDIS_VERSION: &str = "7.0.15";

/// The commands that clients can call. They are collected again when the engine changes.
pub(crate) struct Commands {
    /// No other catalog has this number.
    pub(crate) number: u64,
    manifest: Option<Arc<Manifest>>,
    /// Commands by name in upper case.
    by_name: HashMap<Box<[u8]>, CommandRef>,
    containers: Vec<Container>,
    /// The names of the settings of modules.
    pub(crate) settings: Vec<String>,
    pub(crate) hint: Option<UpgradeHint>,
    /// Replies that describe all commands, by kind and protocol version. They are long and stay the
    /// same until the engine changes, so they are cached.
    listings: [[OnceCell<Vec<u8>>; 2]; 2],
    /// Whether the node takes no commands yet.
    pub(crate) is_starting: bool,
    /// Judges the commands of limited users, if there is an engine.
    pub(crate) judge: Option<Judge>,
    /// The names that the rules of users can have.
    pub(crate) names: Arc<Names>,
    /// The cluster's format level, which decides what a command can say about its user.
    pub(crate) format_level: u8,
    /// The word that lets a PUBLISH count the subscribers of the other nodes, if the cluster can.
    pub(crate) except_own: Option<Bytes>,
    /// Whether a script can tell which keys it has read.
    pub(crate) reports_script_reads: bool,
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
    /// A command of the listener, by the index of its row in the table.
    Builtin(usize),
    /// A command of the engine, by its index in the manifest.
    Engine(usize),
    /// The first word of subcommands of the engine, by its index among the containers.
    Container(usize),
}

impl Commands {
    /// `builtins` has the name of each row of the table, and whether an engine can replace it.
    pub(crate) fn new(
        manifest: Option<Arc<Manifest>>,
        hint: Option<UpgradeHint>,
        builtins: &[(&str, bool)],
    ) -> Commands {
        let mut by_name: HashMap<Box<[u8]>, CommandRef> = HashMap::new();
        let mut containers: Vec<Container> = Vec::new();
        let mut settings = Vec::new();
        for (place, spec) in manifest.iter().flat_map(|manifest| &manifest.commands).enumerate() {
            if let Some(name) = setting_of(&spec.name) {
                settings.push(name);
                continue;
            }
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
        for (row, (name, is_replaceable)) in builtins.iter().enumerate() {
            let name: Box<[u8]> = name.to_ascii_uppercase().into_bytes().into();
            if !is_replaceable || !by_name.contains_key(&name) {
                by_name.insert(name, CommandRef::Builtin(row));
            }
        }
        let stats = Arc::new(CommandStats::new(manifest.clone()));
        static CATALOGS: AtomicU64 = AtomicU64::new(0);
        Commands {
            number: CATALOGS.fetch_add(1, Ordering::Relaxed),
            judge: manifest.clone().map(Judge::new),
            names: Arc::default(),
            is_starting: false,
            format_level: 0,
            except_own: None,
            reports_script_reads: false,
            manifest,
            by_name,
            containers,
            settings,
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

    /// Returns whether the engine keeps a script within the commands that its user may run.
    pub(crate) fn checks_rules(&self) -> bool {
        self.judge.as_ref().is_some_and(|judge| judge.checks_rules)
    }

    /// Returns the modules of the engine.
    pub(crate) fn modules(&self) -> &[ModuleSpec] {
        self.manifest.as_ref().map_or(&[], |manifest| &manifest.modules)
    }

    /// Finds the module whose name is an ACL category. Those of Redis take precedence.
    pub(crate) fn module_category(&self, name: &[u8]) -> Option<&ModuleSpec> {
        let is_free = Categories::named(name).is_none() && !name.eq_ignore_ascii_case(b"all");
        self.modules().iter().find(|module| is_free && module.name.as_bytes().eq_ignore_ascii_case(name))
    }

    /// Returns the version of Redis to report. Some clients choose their commands based on it,
    /// and ask only once, so a node without an engine expects the default one.
    pub(crate) fn redis_version(&self) -> &'static str {
        if self.is_redis() || self.manifest.is_none() { "7.4.0" } else { REDIS_VERSION }
    }

    /// Returns the advice to upgrade for a command that the engine lacks.
    pub(crate) fn hint_for(&self, name: &[u8]) -> Option<String> {
        let hint = (self.hint?.command)(str::from_utf8(name).ok()?)?;
        let family = name.iter().position(|byte| *byte == b'.').map(|dot| name[..=dot].to_ascii_uppercase());
        let has_family = family.is_some_and(|family| self.by_name.keys().any(|known| known.starts_with(&family)));
        (!has_family).then_some(hint)
    }

    /// Appends the advice to upgrade to an error, if there is an engine.
    pub(crate) fn with_hint(&self, error: Vec<u8>, hint: Option<impl AsRef<str>>) -> Vec<u8> {
        match hint.filter(|_| self.manifest.is_some()) {
            Some(hint) => [error.trim_ascii_end(), b" (", hint.as_ref().as_bytes(), b")"].concat(),
            None => error,
        }
    }

    /// Returns the error for a command that exceeds a limit, and reports it to the node.
    pub(crate) fn refusal(&self, how: Oversize, backend: &dyn DynBackend) -> String {
        how.limit().into_iter().for_each(|limit| backend.on_refusal(limit));
        self.limits.refusal(how)
    }

    pub(crate) fn manifest(&self) -> Option<&Arc<Manifest>> {
        self.manifest.as_ref()
    }

    /// Returns a reply that describes all commands. `write` creates it once.
    pub(crate) fn listing(&self, listing: Listing, protocol: Protocol, write: impl FnOnce(&mut Writer<'_>)) -> &[u8] {
        self.listings[listing as usize][usize::from(protocol == Protocol::Resp3)].get_or_init(|| {
            let mut reply = Vec::new();
            write(&mut Writer::new(&mut reply, protocol));
            reply
        })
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
}
