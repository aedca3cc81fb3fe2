//! Writes the description of an engine's tables, for `engine!` and the derive macros. The crate
//! `outboard-tables` defines the text.

use std::fmt::Write;

use crate::conversion::Conversion;
use crate::conversion::plan::ConvertRow;
use crate::engine::{Command, FREES, Layout, TAKES};
use crate::extension::TableRange;
use crate::guest::ExportedEngine;
use crate::rows::{Encoding, Field};

/// Begins the tables of an engine. `commands` are those that it adds to a base.
pub fn part(out: &mut String, layout: Layout, commands: &[Command]) {
    let name = layout.name.rsplit('+').next().unwrap_or(layout.name);
    line(out, format_args!("part {name} {}", TableRange::of(layout).stored(0)));
    let names = commands.iter().map(|command| command.name).filter(|name| !name.starts_with("HOUSEKEEPING"));
    let names: String = names.flat_map(|name| [" ", name]).collect();
    if !names.is_empty() {
        line(out, format_args!("commands{names}"));
    }
}

/// Lists the commands of each kind that writes can declare.
pub(crate) fn kinds(out: &mut String, commands: &[Command]) {
    for (kind, flag) in [("frees", FREES), ("takes", TAKES)] {
        let declared = commands.iter().filter(|command| command.code & flag != 0);
        let names: String = declared.flat_map(|command| [" ", command.name]).collect();
        if !names.is_empty() {
            line(out, format_args!("{kind}{names}"));
        }
    }
}

/// Begins the rules of a conversion.
pub fn conversion(out: &mut String, Conversion { source, target, .. }: &Conversion, others: &str) {
    line(out, format_args!("converts {source} {target} {others}"));
}

/// Describes a rule.
pub fn rule(out: &mut String, tables: &[u32], action: &str) {
    tables.iter().for_each(|table| line(out, format_args!("rule {table} {action}")));
}

/// The action of the rule `rows(function)`, with the fields of the rows that it takes.
pub fn rows_action<M, F: ConvertRow<M>>(_: F) -> String {
    format!("{} {}", if F::KEEPS_TABLE { "keeps" } else { "other" }, F::FIELDS)
}

/// Describes a field of a row. `label` is its name and a colon, after a `#` if it is in the key.
pub fn field<T: Field>(out: &mut String, label: &str, default: Option<T>) {
    out.push_str(label);
    T::describe(out);
    if let Some(default) = default {
        encoded_default(out, &default);
    }
}

fn encoded_default(out: &mut String, default: &impl Field) {
    let mut bytes = Vec::new();
    default.write(&mut bytes, Encoding::Compact);
    out.push('=');
    bytes.iter().for_each(|byte| text(out, format_args!("{byte:02x}")));
}

/// Begins a text in which members and variants have their earlier names and their defaults.
const LABELED: char = '@';

/// The notation of the value of a key, with earlier names and defaults: `struct{east|x:u32,seed=03:u8}`.
pub fn labeled(describe: fn(&mut String)) -> String {
    let mut out = String::from(LABELED);
    describe(&mut out);
    out.split_off(LABELED.len_utf8())
}

/// Follows the name of a member or variant with its earlier names, as in `|x`, if the text is [`labeled`].
pub fn earlier_names(out: &mut String, names: &str) {
    if out.starts_with(LABELED) {
        out.push_str(names);
    }
}

/// The same for the default of a member.
pub fn member_default<T: Field>(out: &mut String, default: T) {
    if out.starts_with(LABELED) {
        encoded_default(out, &default);
    }
}

/// Describes a rename within the rows whose line has begun. Its own line comes before that one.
pub fn renamed(out: &mut String, old: &str, new: &str) {
    let start = out.rfind('\n').map_or(0, |end| end + 1);
    if let Some(number) = out[start..].split(' ').nth(2) {
        out.insert_str(start, &format!("renamed {number} {old} {new}\n"));
    }
}

/// Describes a type that consists of others: `map<K,V>`.
pub(crate) fn generic(out: &mut String, name: &str, parameters: &[fn(&mut String)]) {
    out.push_str(name);
    for (position, describe) in parameters.iter().enumerate() {
        out.push(if position == 0 { '<' } else { ',' });
        describe(out);
    }
    out.push('>');
}

pub(crate) fn text(out: &mut String, text: std::fmt::Arguments<'_>) {
    out.write_fmt(text).expect("a string takes any text");
}

pub(crate) fn line(out: &mut String, line: std::fmt::Arguments<'_>) {
    text(out, line);
    out.push('\n');
}

/// The description of an engine. One with a storage has none, because the node does not store the
/// tables that it declares.
pub(crate) fn of<T: ExportedEngine>() -> String {
    let mut out = String::new();
    if T::ENGINE.storage.is_none() {
        T::describe_own_tables(&mut out);
    }
    out
}

#[cfg(not(target_family = "wasm"))]
thread_local! {
    /// An [`Engine`](crate::Engine) has no field for its description. So a native test leaves an
    /// empty text here and calls the engine's `open`, which then only fills it.
    pub(crate) static QUESTION: std::cell::RefCell<Option<String>> = const { std::cell::RefCell::new(None) };
}

/// Whether `open` was called only to learn the description or the modules.
pub fn answers<T: ExportedEngine>() -> bool {
    #[cfg(not(target_family = "wasm"))]
    return crate::extension::running::native::answers(T::MODULES)
        || QUESTION.with_borrow_mut(|question| question.as_mut().map(|text| *text = of::<T>()).is_some());
    #[cfg(target_family = "wasm")]
    false
}
