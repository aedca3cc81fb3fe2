//! An admitted component: its digest, its manifest, and its compiled code.

use hashbrown::HashTable;
use outboard_wire::level::Feature;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};

use wasmtime::component::{ComponentExportIndex, InstancePre};

use crate::contract::{Contract, HookExports};
use crate::diagnosis::Sources;
use crate::host::Host;
use outboard_tables::{Description, Trigger};
use outboard_wire::command::Conversion;
use outboard_wire::hooks::Hook;
use outboard_wire::invocation::Invocation;
use outboard_wire::manifest::{CommandSpec, KeyPositions, Manifest};
use outboard_wire::sender::WantedCallers;

/// The BLAKE3 hash of a component, which identifies it.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// Computes the digest of a component.
    pub fn of(bytes: &[u8]) -> Digest {
        Digest(blake3::hash(bytes).into())
    }

    /// The first eight hexadecimal digits, for display.
    pub fn short(&self) -> String {
        self.to_string()[..8].to_owned()
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&blake3::Hash::from_bytes(self.0).to_hex())
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Digest({self})")
    }
}

/// What a conversion does with a table that it does not keep as it is.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Fate {
    /// The conversion ignores the table, because the opposite conversion derives it again.
    Rebuilt,
    /// Every record comes back under its key, but its bytes may differ.
    Altered,
    /// The records need not come back.
    Dropped,
}

/// The exceptions of each conversion, by table, in the order of the manifest's `converts`. Empty
/// if the component cannot declare any.
pub(crate) type Exceptions = Vec<BTreeMap<u32, Fate>>;

/// An admitted component, created by [`Sandbox::admit`](crate::Sandbox::admit).
pub struct Component {
    pub(crate) digest: Digest,
    pub(crate) bytes_len: usize,
    pub(crate) manifest: Manifest,
    /// The commands that only the leader calls. They are taken out of the manifest.
    for_leader: Vec<CommandSpec>,
    exceptions: Exceptions,
    tables: Description,
    triggers: Vec<Trigger>,
    /// The format level that the lines of its description need.
    level_of_tables: u8,
    /// Name of the engine, which every instance uses for its log lines.
    pub(crate) name: Arc<str>,
    /// Index of each command in the manifest, by the [`name_hash`] of its name.
    places: HashTable<usize>,
    pub(crate) code: Code,
    /// The debug information of a quick build.
    pub(crate) sources: Option<Sources>,
}

/// The compiled code, linked to the host functions, and its exports.
pub(crate) struct Code {
    pub(crate) pre: InstancePre<Host>,
    pub(crate) contract: Contract,
    /// Whether it imports the interface `callers`.
    pub(crate) wanted_callers: WantedCallers,
    pub(crate) describe: ComponentExportIndex,
    pub(crate) open: ComponentExportIndex,
    pub(crate) apply: ComponentExportIndex,
    pub(crate) query: ComponentExportIndex,
    /// `buffered-commands.run`.
    pub(crate) run: Option<ComponentExportIndex>,
    /// `convert` and `records`. Components of the first contract don't have them.
    pub(crate) conversion: Option<[ComponentExportIndex; 2]>,
    /// The export is optional.
    pub(crate) exceptions: Option<ComponentExportIndex>,
    /// This one is optional too.
    pub(crate) describe_tables: Option<ComponentExportIndex>,
    pub(crate) hook_exports: HookExports,
    /// The hooks that these exports serve. The engine gets any others as commands.
    pub(crate) typed_hooks: Vec<Hook>,
}

/// Maximum length of a command name, in bytes.
pub(crate) const COMMAND_NAME_BYTES_MAX: usize = 64;

/// The command that sends a message to all subscribers of a channel. Nodes run it themselves, so it
/// works with every engine. If an engine has a command of this name, that one is used instead.
static PUBLISH: LazyLock<CommandSpec> = LazyLock::new(|| CommandSpec {
    name: "PUBLISH".to_owned(),
    summary: "PUBLISH channel message -- sends a message to the subscribers of a channel.".to_owned(),
    writes: true,
    waits: false,
    arguments_min: 2,
    arguments_max: Some(2),
    keys: KeyPositions { first: 0, last: 0, step: 0 },
});

impl Component {
    pub(crate) fn new(
        digest: Digest,
        bytes_len: usize,
        mut manifest: Manifest,
        exceptions: Exceptions,
        (tables, triggers): (Description, Vec<Trigger>),
        code: Code,
    ) -> Component {
        let is_hidden = |spec: &mut CommandSpec| code.contract.is_for_leader(&spec.name);
        let for_leader = manifest.commands.extract_if(.., is_hidden).collect();
        let name = Arc::from(manifest.name.as_str());
        let hash = |place: &usize| name_hash(manifest.commands[*place].name.bytes());
        let mut places = HashTable::with_capacity(manifest.commands.len());
        for place in 0..manifest.commands.len() {
            places.insert_unique(hash(&place), place, hash);
        }
        let level_of_tables = if tables.has_key_shapes() { Feature::KeyShapes.level() } else { 0 };
        Component {
            digest,
            bytes_len,
            manifest,
            for_leader,
            exceptions,
            tables,
            triggers,
            level_of_tables,
            name,
            places,
            code,
            sources: None,
        }
    }

    /// The digest, which identifies the component.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// Size of the component, in bytes.
    pub fn bytes_len(&self) -> usize {
        self.bytes_len
    }

    /// The format level from which all members of a cluster can run the component.
    pub fn format_level(&self) -> u8 {
        let of_kinds = if self.manifest.kinds.is_empty() { 0 } else { Feature::ConsumerReserve.level() };
        let has_kind = |trigger: &Trigger| trigger.kind != outboard_tables::TriggerKind::Unchecked;
        let of_triggers = if self.triggers().iter().any(has_kind) { Feature::CheckedTriggers.level() } else { 0 };
        self.code.contract.format_level().max(of_kinds).max(self.level_of_tables).max(of_triggers)
    }

    /// Whether its contract lets it declare returns.
    pub fn knows_returns(&self) -> bool {
        self.code.contract >= Contract::V0_8
    }

    /// Whether the engine keeps a command within the key patterns of its client.
    pub fn checks_patterns(&self) -> bool {
        self.has_wrappers(Hook::PATTERNS)
    }

    /// Whether the engine keeps a script within the commands that its client may run.
    pub fn checks_rules(&self) -> bool {
        self.has_wrappers(Hook::RULES)
    }

    fn has_wrappers(&self, hooks: [Hook; 2]) -> bool {
        Feature::EntryLimits.is_in(self.format_level()) && hooks.iter().all(|hook| self.hook(*hook).is_some())
    }

    /// The command that encodes the calls of a hook, if the engine offers it.
    pub fn hook(&self, hook: Hook) -> Option<&CommandSpec> {
        if hook.is_for_leader() {
            self.leader_command(&[hook.command()])
        } else {
            self.engine_command(hook.command().as_bytes())
        }
    }

    /// Whether the engine runs a timer that has these limits. Before contract 0.5, only an engine that
    /// enforces them does.
    pub fn runs_timer_within(&self, limits: outboard_wire::timers::Limits<'_>) -> bool {
        self.code.typed_hooks.contains(&Hook::RunTimers)
            || (limits.patterns.is_none() || self.checks_patterns()) && (limits.rules.is_none() || self.checks_rules())
    }

    /// Whether the engine enforces the limits of a command, if it has any.
    pub fn honours_sender<A: AsRef<[u8]>>(&self, command: Invocation<'_, A>) -> bool {
        let limits = command.sender().and_then(|sender| sender.limits);
        limits.is_none_or(|it| it.unchecked(command.name(), self.checks_patterns(), self.checks_rules()).is_none())
    }

    /// Whether the engine can ask who has sent a command.
    pub fn asks_for_callers(&self) -> bool {
        self.code.wanted_callers != WantedCallers::None
    }

    /// Which callers it needs for that.
    pub fn wanted_callers(&self) -> WantedCallers {
        self.code.wanted_callers
    }

    /// Whether the contract of the component lets it count its lookups.
    pub fn can_count_lookups(&self) -> bool {
        self.code.contract >= Contract::V0_4
    }

    /// Whether the engine was built with an SDK whose scripts [report their reads](outboard_wire::script_reads).
    pub fn can_report_script_reads(&self) -> bool {
        self.code.contract >= Contract::V0_8
    }

    /// The engine's description of itself.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// The tables that the engine declares. It has no parts if the engine describes none.
    pub fn tables(&self) -> &Description {
        &self.tables
    }

    /// The triggers of its extensions.
    pub fn triggers(&self) -> &[Trigger] {
        &self.triggers
    }

    /// The tables of its source layout that a conversion does not keep as they are. `None` if the
    /// component cannot declare them, or does not have the conversion.
    pub fn exceptions(&self, conversion: &Conversion) -> Option<&BTreeMap<u32, Fate>> {
        self.exceptions.get(self.manifest.converts.iter().position(|known| known == conversion)?)
    }

    /// Finds a command that clients can call, ignoring case: one of the engine, or PUBLISH.
    pub fn command(&self, name: &[u8]) -> Option<&CommandSpec> {
        self.engine_command(name).or_else(|| name.eq_ignore_ascii_case(b"PUBLISH").then(|| &*PUBLISH))
    }

    /// Finds the command or subcommand that these words call: one of the engine, or PUBLISH.
    pub fn find<A: AsRef<[u8]>>(&self, words: &[A]) -> Option<&CommandSpec> {
        self.find_in_engine(words).or_else(|| self.command(words.first()?.as_ref()))
    }

    /// Finds the command or subcommand of the engine that these words call.
    pub fn find_in_engine<A: AsRef<[u8]>>(&self, words: &[A]) -> Option<&CommandSpec> {
        self.place_of(words).map(|place| &self.manifest.commands[place])
    }

    /// Finds the command or subcommand that these words call among those that only the leader may.
    pub fn leader_command<A: AsRef<[u8]>>(&self, words: &[A]) -> Option<&CommandSpec> {
        self.for_leader.iter().find(|spec| {
            let is_word = |(at, word): (usize, &str)| words.get(at).is_some_and(|it| it.as_ref() == word.as_bytes());
            spec.name.split('|').enumerate().all(is_word)
        })
    }

    /// Like [`Component::find_in_engine`], including the commands that only the leader may call.
    pub fn find_for_leader<A: AsRef<[u8]>>(&self, words: &[A]) -> Option<&CommandSpec> {
        self.find_in_engine(words).or_else(|| self.leader_command(words))
    }

    /// The index in the manifest of the command or subcommand that these words call.
    pub fn place_of<A: AsRef<[u8]>>(&self, words: &[A]) -> Option<usize> {
        let name = words.first()?.as_ref();
        self.place_of_command(name).or_else(|| self.place_of_subcommand(name, words.get(1)?.as_ref()))
    }

    /// Whether this name is the first word of subcommands, ignoring case.
    pub fn has_subcommands(&self, name: &[u8]) -> bool {
        let mut first_words = self.manifest.commands.iter().filter_map(|spec| spec.name.split_once('|'));
        first_words.any(|(first, _)| first.as_bytes().eq_ignore_ascii_case(name))
    }

    /// Finds a command of the engine by its name, ignoring case.
    pub fn engine_command(&self, name: &[u8]) -> Option<&CommandSpec> {
        self.place_of_command(name).map(|place| &self.manifest.commands[place])
    }

    fn place_of_command(&self, name: &[u8]) -> Option<usize> {
        let is_it = |known: &[u8]| known.eq_ignore_ascii_case(name) && name.iter().all(|byte| *byte != b'|');
        self.place(name.iter().copied(), is_it)
    }

    fn place_of_subcommand(&self, first: &[u8], second: &[u8]) -> Option<usize> {
        let is_it = |known: &[u8]| match known.split_at_checked(first.len()) {
            Some((one, [b'|', other @ ..])) => one.eq_ignore_ascii_case(first) && other.eq_ignore_ascii_case(second),
            Some(_) | None => false,
        };
        self.place(first.iter().chain(b"|").chain(second).copied(), is_it)
    }

    fn place(&self, name: impl Iterator<Item = u8>, is_it: impl Fn(&[u8]) -> bool) -> Option<usize> {
        self.places.find(name_hash(name), |place| is_it(self.manifest.commands[*place].name.as_bytes())).copied()
    }
}

/// A hash of a command's name that ignores case, so that a lookup does not have to copy the name.
fn name_hash(name: impl Iterator<Item = u8>) -> u64 {
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte | 0x20)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    name.take(COMMAND_NAME_BYTES_MAX).fold(0, mix)
}

impl fmt::Debug for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Component({} {} {})", self.manifest.name, self.manifest.version, self.digest.short())
    }
}
