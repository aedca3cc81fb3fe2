//! Checks the manifest of an engine and converts it to the host's types.

use std::collections::{BTreeMap, BTreeSet};

use crate::component::{COMMAND_NAME_BYTES_MAX, Fate};
use crate::contract::{Contract, WitCommandSpec, WitException, WitKeyPositions, WitManifest};
use outboard_access::Categories;
use outboard_tables::{DESCRIPTION_BYTES_MAX, Description, Malformed, Module, Part, range_of};
use outboard_wire::command::{Conversion, Layout};
use outboard_wire::hooks::Hook;
use outboard_wire::manifest::{CommandSpec, KeyPositions, Manifest, ModuleSpec, WriteKind};

const NAME_BYTES_MAX: usize = 64;
const VERSION_BYTES_MAX: usize = 64;
const SUMMARY_BYTES_MAX: usize = 512;
const LAYOUTS_MAX: usize = 64;
/// From contract 0.5 on, an engine can have many modules: the maximum number of layouts in each of
/// its lists, of parts in a layout, and of bytes in the name of a layout.
const LAYOUTS_WITH_MODULES_MAX: usize = 512;
const PARTS_MAX: usize = 64;
const LAYOUT_WITH_MODULES_BYTES_MAX: usize = 1_024;
const COMMANDS_MAX: usize = 1024;
const EXCEPTIONS_MAX: usize = 4096;

impl Contract {
    /// Whether a component of this contract offers the command only to the leader.
    pub(crate) fn is_for_leader(self, name: &str) -> bool {
        self >= Contract::V0_4 && Hook::of_listed(name).is_some_and(Hook::is_for_leader)
    }
}

/// Returns the converted manifest, or a description of the first error.
pub(crate) fn checked(manifest: WitManifest, contract: Contract) -> Result<Manifest, String> {
    let WitManifest {
        name,
        version,
        layout,
        reads,
        converts,
        publishes,
        caches,
        databases,
        reports_keys,
        long_arguments,
        commands,
    } = manifest;
    let has_context = contract >= Contract::V0_3;
    let layout = Layout::from(layout);
    let reads: Vec<Layout> = reads.into_iter().map(Layout::from).collect();
    let converts: Vec<Conversion> = converts.into_iter().map(Conversion::from).collect();
    let publishes = publishes.map(Layout::from);
    check(is_name(&name), || {
        format!("its name {name:?} is not valid (1 to {NAME_BYTES_MAX} lowercase letters, digits and dashes)")
    })?;
    check(is_version(&version), || format!("its version {version:?} is not a semantic version such as 1.2.3"))?;
    let (layouts_max, layout_bytes_max) = match contract >= Contract::V0_5 {
        true => (LAYOUTS_WITH_MODULES_MAX, LAYOUT_WITH_MODULES_BYTES_MAX),
        false => (LAYOUTS_MAX, NAME_BYTES_MAX),
    };
    check(reads.len() <= layouts_max, || format!("it reads more than {layouts_max} layouts"))?;
    check(converts.len() <= layouts_max, || format!("it has more than {layouts_max} conversions"))?;
    let converted = converts.iter().flat_map(|conversion| [&conversion.source, &conversion.target]);
    for layout in [&layout].into_iter().chain(&reads).chain(converted).chain(&publishes) {
        let parts: Vec<Layout> = layout.parts().collect();
        let has_valid_parts = (1..=PARTS_MAX).contains(&parts.len()) && parts.iter().all(|part| is_name(&part.name));
        check(has_valid_parts && layout.name.len() <= layout_bytes_max, || {
            format!(
                "the name of its layout {:?} is not valid (1 to {NAME_BYTES_MAX} lowercase letters, digits and dashes)",
                layout.name
            )
        })?;
    }
    check((1..=256).contains(&databases), || format!("it has {databases} databases instead of 1 to 256"))?;
    let for_clients = commands.iter().filter(|spec| !contract.is_for_leader(&spec.name)).count();
    check(for_clients > 0, || "it has no commands".into())?;
    check(for_clients <= COMMANDS_MAX && commands.len() <= 2 * COMMANDS_MAX, || {
        format!("it has more than {COMMANDS_MAX} commands")
    })?;
    let mut names = BTreeSet::new();
    for spec in &commands {
        check_command(spec, has_context)?;
        check(names.insert(&spec.name), || format!("it has two commands {}", spec.name))?;
    }
    for (first, _) in commands.iter().filter_map(|spec| spec.name.split_once('|')) {
        check(!names.contains(&first.to_owned()), || format!("its command {first} also has subcommands"))?;
    }
    let commands = commands.into_iter().map(command).collect();
    Ok(Manifest {
        name,
        version,
        layout,
        reads,
        converts,
        publishes,
        caches,
        databases,
        reports_keys,
        has_context,
        long_arguments,
        commands,
        modules: Vec::new(),
        categories: Vec::new(),
        kinds: Vec::new(),
    })
}

/// Returns the exceptions of a conversion by table, or a description of the first error.
pub(crate) fn checked_exceptions(
    Conversion { source, target }: &Conversion,
    declared: &[WitException],
) -> Result<BTreeMap<u32, Fate>, String> {
    check(declared.len() <= EXCEPTIONS_MAX, || {
        format!("its conversion from {source} to {target} declares more than {EXCEPTIONS_MAX} exceptions")
    })?;
    let mut exceptions = BTreeMap::new();
    for &WitException { table, fate } in declared {
        check(exceptions.insert(table, fate.into()).is_none(), || {
            format!("its conversion from {source} to {target} declares two exceptions for table {table}")
        })?;
    }
    Ok(exceptions)
}

/// Returns the description of the tables, or its first error. Adds the modules, the categories and
/// the kinds of writes that it names to the manifest.
pub(crate) fn checked_tables(text: &str, manifest: &mut Manifest) -> Result<Description, String> {
    check(text.len() <= DESCRIPTION_BYTES_MAX, || {
        format!("the description of its tables has more than {DESCRIPTION_BYTES_MAX} bytes")
    })?;
    let tables: Description = text.parse().map_err(|error: Malformed| error.to_string())?;
    for Part { name, first, tables, .. } in &tables.parts {
        let mut extensions = manifest.layout.parts().skip(1);
        check(*first == 0 || extensions.any(|own| range_of(&own.name) == *first), || {
            format!("it describes the tables of {name}, which is not part of its layout")
        })?;
        check(tables.iter().all(|table| !table.is_left), || format!("it describes a table of {name} as left"))?;
    }
    for Module { name, version, listed_name, listed_version, layout, .. } in Module::all(text) {
        let is_new = manifest.modules.iter().all(|other| other.layout != layout && other.name != name);
        check(is_name(&name) && is_new, || format!("the name of its module {name} is not valid or not unique"))?;
        let commands = tables.part(range_of(&layout)).map(|part| part.commands.clone()).unwrap_or_default();
        manifest.modules.push(ModuleSpec { name, version, listed_name, listed_version, layout, commands });
    }
    for (command, names) in text.lines().filter_map(|line| line.strip_prefix("categories ")?.split_once(' ')) {
        check(manifest.commands.iter().any(|spec| spec.name == command), || {
            format!("it declares categories for {command}, which is not among its commands")
        })?;
        let add = |all, name| Categories::named(name).map(|one| all | one).ok_or(name);
        let categories = names.split(' ').try_fold(Categories::NONE, add);
        let categories = categories.map_err(|name| format!("@{name} of {command} is not an ACL category of Redis"))?;
        manifest.categories.push((command.to_owned(), categories));
    }
    for (word, commands) in text.lines().filter_map(|line| line.split_once(' ')) {
        let Some(kind) = WriteKind::named(word) else { continue };
        for command in commands.split(' ') {
            check(manifest.commands.iter().any(|spec| spec.name == command && spec.writes), || {
                format!("it declares that {command} {word}, which is not among its writes")
            })?;
            if !manifest.declares(command.as_bytes(), kind) {
                manifest.kinds.push((command.to_owned(), kind));
            }
        }
    }
    Ok(tables)
}

fn check_command(spec: &WitCommandSpec, has_subcommands: bool) -> Result<(), String> {
    let name = &spec.name;
    let mut words = name.splitn(if has_subcommands { 2 } else { 1 }, '|');
    check(name.len() <= COMMAND_NAME_BYTES_MAX && words.all(is_command_name), || {
        format!(
            "the command name {name:?} is not valid (1 to {COMMAND_NAME_BYTES_MAX} uppercase letters, digits, dots, \
             dashes and underscores)"
        )
    })?;
    let one_line = spec.summary.len() <= SUMMARY_BYTES_MAX && !spec.summary.contains(char::is_control);
    check(one_line, || format!("the summary of {name} is not one line of at most {SUMMARY_BYTES_MAX} bytes"))?;
    check(spec.arguments_max.is_none_or(|max| spec.arguments_min <= max), || {
        format!("the minimum number of arguments of {name} is larger than the maximum: at least {}", spec.arguments_min)
    })?;
    check(are_key_positions(&spec.keys, spec.arguments_max), || {
        let WitKeyPositions { first, last, step } = spec.keys;
        format!("the key positions ({first}, {last}, {step}) of {name} don't match its number of arguments")
    })
}

fn check(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise()) }
}

fn is_name(name: &str) -> bool {
    let letters = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    letters && (1..=NAME_BYTES_MAX).contains(&name.len())
}

/// Three numbers, optionally followed by `-` or `+` and more text. The version is only displayed,
/// so this check is not strict.
fn is_version(version: &str) -> bool {
    let letters = version.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'+'));
    let numbers = version.split(['-', '+']).next().unwrap_or_default();
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    letters
        && version.len() <= VERSION_BYTES_MAX
        && numbers.split('.').count() == 3
        && numbers.split('.').all(is_number)
}

fn is_command_name(name: &str) -> bool {
    let letters = name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'_'));
    letters && !name.is_empty()
}

/// Whether a call can have keys at these positions. Whether a given call does is checked when it
/// arrives.
fn are_key_positions(keys: &WitKeyPositions, arguments_max: Option<u32>) -> bool {
    let WitKeyPositions { first, last, step } = *keys;
    if first == 0 {
        return last == 0 && step == 0;
    }
    let in_reach = |place: u32| arguments_max.is_none_or(|max| place <= max);
    let last_fits = match u32::try_from(last) {
        Ok(last) => last >= first && in_reach(last),
        Err(_) => in_reach(last.unsigned_abs()),
    };
    step > 0 && in_reach(first) && last_fits
}

fn command(spec: WitCommandSpec) -> CommandSpec {
    let WitCommandSpec { name, summary, writes, waits, arguments_min, arguments_max, keys } = spec;
    let WitKeyPositions { first, last, step } = keys;
    CommandSpec { name, summary, writes, waits, arguments_min, arguments_max, keys: KeyPositions { first, last, step } }
}
