//! COMMAND: describes all commands in the format that `redis-cli` and client libraries expect. The
//! descriptions of the engine's commands come from its manifest.

use super::fields;
use crate::commands::context::call::Call;
use crate::commands::context::errors::SYNTAX;
use crate::commands::engine::catalog::{CommandRef, Commands, Container, Listing, REDIS_VERSION};
use crate::commands::engine::guards;
use crate::commands::engine::usage;
use crate::commands::engine::usage::{Argument, Kind};
use crate::commands::permission::categories_of;
use crate::commands::spec::{Spec, added_to, flag};
use crate::protocol::glob::fits;
use bytes::Bytes;
use outboard_access::Categories;
use outboard_access::keys::{KeyRule, KeyRules, STREAMS, split_summary};
use outboard_resp::Writer;
use outboard_wire::limits::redis::NAMES_MAX;
use outboard_wire::manifest::{CommandSpec, KeyPositions, ModuleSpec};
use outboard_wire::permission::{categories, key_rules};

const TOO_MANY_NAMES: &str = "ERR too many command names; request fewer at once, or omit the names to get all";

/// A command of the listener or of the engine.
#[derive(Copy, Clone)]
enum Listed<'a> {
    Builtin(&'static Spec),
    Engine(&'a CommandSpec),
    /// The first word of subcommands of the engine.
    Container(&'a Container, &'a Commands, &'static [Spec]),
}

fn listed<'a>(commands: &'a Commands, table: &'static [Spec]) -> impl Iterator<Item = Listed<'a>> {
    let builtins =
        table.iter().filter(|spec| matches!(commands.find(spec.name.as_bytes()), Some(CommandRef::Builtin(_))));
    let containers = commands.containers().map(move |container| Listed::Container(container, commands, table));
    commands.of_engine().map(Listed::Engine).chain(containers).chain(builtins.map(Listed::Builtin))
}

fn find<'a>(name: &[u8], commands: &'a Commands, table: &'static [Spec]) -> Option<Listed<'a>> {
    if let Some(bar) = name.iter().position(|byte| *byte == b'|') {
        let subcommands = find(&name[..bar], commands, table)?.subcommands();
        return subcommands.into_iter().find(|sub| sub.name().as_bytes().eq_ignore_ascii_case(name));
    }
    match commands.find(name)? {
        CommandRef::Builtin(row) => Some(Listed::Builtin(&table[row])),
        CommandRef::Engine(place) => commands.engine_command(place).filter(|spec| !spec.is_hook()).map(Listed::Engine),
        CommandRef::Container(index) => Some(Listed::Container(commands.container(index), commands, table)),
    }
}

pub(crate) fn count(call: &Call<'_>, table: &'static [Spec], _: &[Bytes], writer: &mut Writer<'_>) {
    writer.integer(listed(call.commands, table).count() as i64);
}

/// Answers COMMAND and COMMAND INFO.
pub(crate) fn info(call: &Call<'_>, table: &'static [Spec], arguments: &[Bytes], writer: &mut Writer<'_>) {
    let (names, commands) = (arguments.get(2..).unwrap_or_default(), call.commands);
    if names.is_empty() {
        return writer.raw(commands.listing(Listing::Info, call.session.protocol, |writer| {
            writer.array(listed(commands, table).count());
            listed(commands, table).for_each(|command| details(command, commands, writer));
        }));
    }
    if names.len() > NAMES_MAX {
        return writer.error(TOO_MANY_NAMES);
    }
    writer.array(names.len());
    for name in names {
        match find(name, commands, table) {
            Some(command) => details(command, commands, writer),
            None => writer.nil(),
        }
    }
}

/// Answers COMMAND DOCS.
pub(crate) fn docs(call: &Call<'_>, table: &'static [Spec], arguments: &[Bytes], writer: &mut Writer<'_>) {
    let (names, commands) = (arguments.get(2..).unwrap_or_default(), call.commands);
    if names.is_empty() {
        return writer.raw(commands.listing(Listing::Docs, call.session.protocol, |writer| {
            writer.map(listed(commands, table).count());
            listed(commands, table).for_each(|command| documentation(command, commands, writer));
        }));
    }
    if names.len() > NAMES_MAX {
        return writer.error(TOO_MANY_NAMES);
    }
    let found: Vec<Listed<'_>> = names.iter().filter_map(|name| find(name, commands, table)).collect();
    writer.map(found.len());
    for command in found {
        documentation(command, commands, writer);
    }
}

/// Answers COMMAND GETKEYS. Clients recognize the errors by their texts, which are those of Redis.
pub(crate) fn get_keys(call: &Call<'_>, table: &'static [Spec], arguments: &[Bytes], writer: &mut Writer<'_>) {
    let (arguments, commands) = (&arguments[2..], call.commands);
    let command = find(&arguments[0], commands, table).and_then(|command| match arguments.get(1) {
        Some(word) if !command.subcommands().is_empty() => {
            find(&[&arguments[0][..], b"|", word].concat(), commands, table)
        }
        Some(_) | None => Some(command),
    });
    let Some(command) = command else { return writer.error("ERR Invalid command specified") };
    let rules = command.key_rules();
    if rules.rules.is_empty() {
        return writer.error("ERR The command has no key arguments");
    }
    let (arity, count) = (command.arity(), arguments.len() as i64);
    if count < arity.abs() || arity > 0 && count > arity {
        return writer.error("ERR Invalid number of arguments specified for command");
    }
    let Some(keys) = rules.find(arguments) else { return writer.error("ERR Invalid arguments specified for command") };
    writer.array(keys.len());
    keys.into_iter().for_each(|key| writer.bulk(key));
}

/// Answers COMMAND LIST. As in Redis, it has the subcommands too, which COMMAND COUNT leaves out.
pub(crate) fn list(call: &Call<'_>, table: &'static [Spec], arguments: &[Bytes], writer: &mut Writer<'_>) {
    let commands = call.commands;
    let all = || with_subcommands(commands, table).map(|command| command.name());
    let names: Vec<String> = match &arguments[2..] {
        [] => all().collect(),
        [filterby, kind, value] if filterby.eq_ignore_ascii_case(b"filterby") => {
            match kind.to_ascii_lowercase().as_slice() {
                b"module" => {
                    let is_it = |module: &&ModuleSpec| module.listed_name.as_bytes().eq_ignore_ascii_case(value);
                    commands.modules().iter().filter(is_it).flat_map(names_of).collect()
                }
                b"aclcat" => names_in(value, commands, table).unwrap_or_default(),
                b"pattern" => all().filter(|name| fits(value, name.as_bytes())).collect(),
                _ => return writer.error(SYNTAX),
            }
        }
        _ => return writer.error(SYNTAX),
    };
    writer.array(names.len());
    names.iter().for_each(|name| writer.bulk(name));
}

/// Returns the names of the commands in a category, if there is such a category.
pub(super) fn names_in(category: &[u8], commands: &Commands, table: &'static [Spec]) -> Option<Vec<String>> {
    if let Some(module) = commands.module_category(category) {
        return Some(names_of(module).collect());
    }
    let category = Categories::named(category)?;
    Some(
        with_subcommands(commands, table)
            .filter(|it| it.categories(commands).overlaps(category))
            .map(|it| it.name())
            .collect(),
    )
}

fn names_of(module: &ModuleSpec) -> impl Iterator<Item = String> {
    module.commands.iter().map(|name| name.to_ascii_lowercase())
}

fn with_subcommands<'a>(commands: &'a Commands, table: &'static [Spec]) -> impl Iterator<Item = Listed<'a>> {
    listed(commands, table).flat_map(|command| [command].into_iter().chain(command.subcommands()))
}

impl<'a> Listed<'a> {
    fn subcommands(self) -> Vec<Listed<'a>> {
        match self {
            Listed::Builtin(spec) => spec.subcommands.iter().map(Listed::Builtin).collect(),
            Listed::Engine(_) => Vec::new(),
            Listed::Container(container, commands, table) => commands
                .subcommands(container)
                .map(Listed::Engine)
                .chain(added_to(container, table).map(Listed::Builtin))
                .collect(),
        }
    }

    fn name(&self) -> String {
        match self {
            Listed::Builtin(spec) => spec.name.to_owned(),
            Listed::Engine(spec) => spec.name.to_ascii_lowercase(),
            Listed::Container(container, ..) => container.name.to_ascii_lowercase(),
        }
    }

    fn arity(&self) -> i64 {
        match self {
            Listed::Builtin(spec) => spec.arity,
            Listed::Container(..) => -2,
            Listed::Engine(spec) => {
                let least = i64::from(spec.arguments_min) + 1;
                if spec.arguments_max == Some(spec.arguments_min) { least } else { -least }
            }
        }
    }

    fn flags(&self) -> &'static [&'static str] {
        match self {
            Listed::Builtin(spec) if spec.has(flag::NO_AUTH) => &["noscript", "loading", "stale", "fast", "no_auth"],
            Listed::Builtin(spec) if spec.name == "ping" => &["stale", "fast"],
            Listed::Builtin(spec) if spec.group == "pubsub" => &["pubsub", "noscript", "loading", "stale", "fast"],
            Listed::Builtin(_) => &["noscript", "loading", "stale", "fast"],
            Listed::Engine(spec) => match (spec.writes, spec.waits) {
                (true, true) => &["write", "blocking"],
                (true, false) => &["write"],
                (false, true) => &["readonly", "blocking"],
                (false, false) => &["readonly"],
            },
            Listed::Container(..) => &[],
        }
    }

    fn categories(&self, commands: &Commands) -> Categories {
        match self {
            Listed::Builtin(spec) => categories_of(spec),
            Listed::Engine(spec) => commands.manifest().map_or(Categories::NONE, |engine| categories(engine, spec)),
            Listed::Container(..) => Categories::SLOW,
        }
    }

    fn keys(&self) -> KeyPositions {
        match self {
            Listed::Builtin(spec) if spec.has(flag::KEYS) => KeyPositions { first: 1, last: -1, step: 1 },
            Listed::Builtin(_) | Listed::Container(..) => KeyPositions { first: 0, last: 0, step: 0 },
            Listed::Engine(spec) => spec.keys,
        }
    }

    fn key_rules(self) -> KeyRules<'a> {
        match self {
            Listed::Engine(spec) => key_rules(spec),
            Listed::Builtin(_) | Listed::Container(..) => KeyRules::fixed(self.keys()),
        }
    }
}

/// Writes the ten elements of COMMAND INFO.
fn details(command: Listed<'_>, commands: &Commands, writer: &mut Writer<'_>) {
    let KeyPositions { first, last, step } = command.keys();
    writer.array(10);
    writer.bulk(command.name());
    writer.integer(command.arity());
    let movable = command.key_rules().are_movable().then_some(&"movablekeys");
    let mut flags = Vec::from_iter(command.flags().iter().chain(movable).copied());
    if let Listed::Engine(spec) = command {
        flags.splice(1..1, guards::oom_flag(commands, spec));
    }
    writer.set(flags.len());
    flags.iter().for_each(|flag| writer.simple(flag));
    writer.integer(first.into());
    writer.integer(last.into());
    writer.integer(step.into());
    let categories = command.categories(commands);
    writer.set(categories.names().count());
    categories.names().for_each(|name| writer.simple(&format!("@{name}")));
    writer.set(0);
    key_specifications(command, writer);
    let subcommands = command.subcommands();
    if subcommands.is_empty() {
        return writer.set(0);
    }
    writer.array(subcommands.len());
    subcommands.into_iter().for_each(|sub| details(sub, commands, writer));
}

/// Writes the rules for the keys in the newer format: where the search begins, and how it goes on.
fn key_specifications(command: Listed<'_>, writer: &mut Writer<'_>) {
    let KeyRules { rules, options_from, .. } = command.key_rules();
    let flags: &[&str] =
        if matches!(command, Listed::Engine(spec) if spec.writes) { &["RW", "update"] } else { &["RO", "access"] };
    writer.set(rules.len());
    for rule in rules {
        writer.map(3);
        writer.bulk("flags");
        writer.set(flags.len());
        flags.iter().for_each(|flag| writer.simple(flag));
        let index =
            |index: i64, writer: &mut Writer<'_>| step("begin_search", "index", None, &[("index", index)], writer);
        let keyword = |token: &str, writer: &mut Writer<'_>| {
            step("begin_search", "keyword", Some(token), &[("startfrom", options_from as i64)], writer);
        };
        // The last key is counted from the first. With a limit of 2, half of the rest are keys.
        let range = |last: i64, distance: i64, limit: i64, writer: &mut Writer<'_>| {
            step("find_keys", "range", None, &[("lastkey", last), ("keystep", distance), ("limit", limit)], writer);
        };
        match rule {
            KeyRule::Fixed(KeyPositions { first, last, step }) => {
                index(first.into(), writer);
                range(if last < 0 { last.into() } else { i64::from(last) - i64::from(first) }, step.into(), 0, writer);
            }
            KeyRule::Counted { place, step: distance } => {
                index(place as i64, writer);
                let numbers = [("keynumidx", 0), ("firstkey", 1), ("keystep", distance as i64)];
                step("find_keys", "keynum", None, &numbers, writer);
            }
            KeyRule::Streams => {
                keyword(STREAMS, writer);
                range(-1, 1, 2, writer);
            }
            KeyRule::Option(token) => {
                keyword(token, writer);
                range(0, 1, 0, writer);
            }
        }
    }
}

/// Writes one of the two steps of a key specification.
fn step(name: &str, kind: &str, keyword: Option<&str>, numbers: &[(&str, i64)], writer: &mut Writer<'_>) {
    writer.bulk(name);
    writer.map(2);
    fields::texts(writer, &[("type", kind)]);
    writer.bulk("spec");
    writer.map(usize::from(keyword.is_some()) + numbers.len());
    if let Some(keyword) = keyword {
        fields::texts(writer, &[("keyword", keyword)]);
    }
    fields::numbers(writer, numbers);
}

/// Writes a name and its entry of COMMAND DOCS.
fn documentation(command: Listed<'_>, commands: &Commands, writer: &mut Writer<'_>) {
    let engine = || commands.manifest().expect("an engine command comes from a manifest");
    let version = || outboard_wire::engine_version::own_version(&engine().version, &engine().layout);
    let (since, group, summary, usage) = match command {
        Listed::Builtin(spec) => (REDIS_VERSION, spec.group, spec.summary, Some(spec.usage)),
        Listed::Engine(spec) => {
            let (usage, summary) = split_summary(&spec.name, &spec.summary);
            (version(), engine().name.as_str(), summary, usage)
        }
        Listed::Container(..) => (version(), engine().name.as_str(), "A container for subcommands.", None),
    };
    let subcommands = command.subcommands();
    let arguments = usage.and_then(usage::parse).unwrap_or_default();
    writer.bulk(command.name());
    writer.map(3 + usize::from(!arguments.is_empty()) + usize::from(!subcommands.is_empty()));
    fields::texts(writer, &[("summary", summary), ("since", since), ("group", group)]);
    if !arguments.is_empty() {
        writer.bulk("arguments");
        write_arguments(&arguments, command.keys().first > 0, writer);
    }
    if !subcommands.is_empty() {
        writer.bulk("subcommands");
        writer.map(subcommands.len());
        subcommands.into_iter().for_each(|sub| documentation(sub, commands, writer));
    }
}

fn write_arguments(arguments: &[Argument], has_keys: bool, writer: &mut Writer<'_>) {
    writer.array(arguments.len());
    for Argument { kind, optional, multiple } in arguments {
        let (name, kind_name, token, inner): (&str, _, _, &[Argument]) = match kind {
            Kind::Value { token, name } => {
                let is_key = has_keys && name == "key";
                (name, if is_key { "key" } else { "string" }, token.as_deref(), &[])
            }
            Kind::Token(token) => (token, "pure-token", Some(token.as_str()), &[]),
            Kind::OneOf(inner) => ("one", "oneof", None, inner),
            Kind::Block(inner) => ("block", "block", None, inner),
        };
        let flags: Vec<&str> = [("optional", optional), ("multiple", multiple)]
            .into_iter()
            .filter_map(|(name, set)| set.then_some(name))
            .collect();
        let is_key = kind_name == "key";
        let pairs = [is_key, token.is_some(), !flags.is_empty(), !inner.is_empty()];
        writer.map(2 + pairs.iter().filter(|there| **there).count());
        fields::texts(writer, &[("name", name.to_ascii_lowercase())]);
        fields::texts(writer, &[("type", kind_name)]);
        if is_key {
            writer.bulk("key_spec_index");
            writer.integer(0);
        }
        if let Some(token) = token {
            fields::texts(writer, &[("token", token)]);
        }
        if !flags.is_empty() {
            writer.bulk("flags");
            writer.set(flags.len());
            flags.iter().for_each(|flag| writer.simple(flag));
        }
        if !inner.is_empty() {
            writer.bulk("arguments");
            write_arguments(inner, has_keys, writer);
        }
    }
}
