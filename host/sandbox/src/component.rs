//! An admitted component: its digest, its manifest, and its compiled code.

use hashbrown::HashTable;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};

use wasmtime::component::{ComponentExportIndex, InstancePre};

use crate::contract::Contract;
use crate::host::Host;
use outboard_wire::command::Conversion;
use outboard_wire::manifest::{CommandSpec, KeyPositions, Manifest};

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
    exceptions: Exceptions,
    /// Name of the engine, which every instance uses for its log lines.
    pub(crate) name: Arc<str>,
    /// Index of each command in the manifest, by the [`name_hash`] of its name.
    places: HashTable<usize>,
    pub(crate) code: Code,
}

/// The compiled code, linked to the host functions, and its exports.
pub(crate) struct Code {
    pub(crate) pre: InstancePre<Host>,
    pub(crate) contract: Contract,
    pub(crate) describe: ComponentExportIndex,
    pub(crate) open: ComponentExportIndex,
    pub(crate) apply: ComponentExportIndex,
    pub(crate) query: ComponentExportIndex,
    /// `convert` and `records`. Components of the first contract don't have them.
    pub(crate) conversion: Option<[ComponentExportIndex; 2]>,
    /// The export is optional.
    pub(crate) exceptions: Option<ComponentExportIndex>,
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
        manifest: Manifest,
        exceptions: Exceptions,
        code: Code,
    ) -> Component {
        let name = Arc::from(manifest.name.as_str());
        let hash = |place: &usize| name_hash(manifest.commands[*place].name.bytes());
        let mut places = HashTable::with_capacity(manifest.commands.len());
        for place in 0..manifest.commands.len() {
            places.insert_unique(hash(&place), place, hash);
        }
        Component { digest, bytes_len, manifest, exceptions, name, places, code }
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
        self.code.contract.format_level()
    }

    /// The engine's description of itself.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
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
