//! Builds the definition of an extension at compile time, for `engine! { extends: … }`.

use super::range::SEPARATOR;
use super::{TableRange, run};
use crate::engine::{Command, Engine, Handler, Layout, Open, is_engine_name};
use crate::guest::ExportedEngine;
use crate::store::View;

/// What an extension declares itself. `engine!` implements it.
pub trait Extension {
    /// The engine that it extends.
    type Base: ExportedEngine;
    /// Its layout, as the author has written it.
    const OWN_LAYOUT: Layout;
    /// Its own commands.
    const COMMANDS: &'static [Command];
    /// Fills its caches.
    const OPEN: Option<Open>;
    /// Whether its commands report every change of a key.
    const REPORTS_KEYS: bool;

    /// The name of [`Extension::LAYOUT`].
    const LAYOUT_NAME: &'static Text = &layout_name(Self::Base::ENGINE.layout, Self::OWN_LAYOUT.name);
    /// The layout of the base and the extension together.
    const LAYOUT: Layout = Layout { name: Self::LAYOUT_NAME.as_str(), number: Self::OWN_LAYOUT.number };
}

/// A text that is put together at compile time.
pub struct Text {
    bytes: [u8; 256],
    length: usize,
}

impl Text {
    const EMPTY: Text = Text { bytes: [0; _], length: 0 };

    const fn then(mut self, text: &[u8]) -> Text {
        self.bytes.split_at_mut(self.length).1.split_at_mut(text.len()).0.copy_from_slice(text);
        self.length += text.len();
        self
    }

    const fn then_number(self, number: u32) -> Text {
        let before = if number < 10 { self } else { self.then_number(number / 10) };
        before.then(&[b'0' + (number % 10) as u8])
    }

    const fn as_str(&self) -> &str {
        match str::from_utf8(self.bytes.split_at(self.length).0) {
            Ok(text) => text,
            Err(_) => panic!("all parts are text"),
        }
    }
}

const fn layout_name(base: Layout, own: &str) -> Text {
    assert!(is_engine_name(own), "a layout's name is 1 to 64 lowercase letters, digits and dashes");
    let base = Text::EMPTY.then(base.name.as_bytes()).then(b"/").then_number(base.number);
    let name = base.then(&[SEPARATOR]).then(own.as_bytes());
    assert!(name.length <= 64, "the layouts of an extension and its base have at most 64 characters together");
    let range = TableRange::named(name.as_str());
    let mut rest = name.as_str();
    while let Some(before) = before_last_number(rest) {
        assert!(
            !TableRange::named(before).is(range),
            "the extended engine already has the tables of a layout with this name; choose another one"
        );
        rest = before;
    }
    name
}

const fn before_last_number(text: &str) -> Option<&str> {
    let mut at = text.len();
    while at > 0 {
        at -= 1;
        if text.as_bytes()[at] == b'/' {
            return Some(text.split_at(at).0);
        }
    }
    None
}

/// Returns a layout that the author has written, together with that of the base.
pub const fn layout<E: Extension>(own: Layout) -> Layout {
    assert!(
        own.name.eq_ignore_ascii_case(E::OWN_LAYOUT.name),
        "an extension reads and converts only layouts with the name of its own; it uses that of its base as it is"
    );
    Layout { name: E::LAYOUT.name, number: own.number }
}

/// Returns the layouts that the base reads, and then these.
pub const fn reads<E: Extension, const N: usize>(own: &[Layout]) -> [Layout; N] {
    let mut all = [E::LAYOUT; N];
    let (of_base, rest) = all.split_at_mut(E::Base::ENGINE.reads.len());
    of_base.copy_from_slice(E::Base::ENGINE.reads);
    rest.copy_from_slice(own);
    all
}

/// Fills the caches of both engines.
pub fn open<E: Extension>(view: &View<'_>) {
    run::open::<E>(view);
}

/// The number of [`commands`].
pub const fn command_count<E: Extension>() -> usize {
    let (mut count, mut base, mut own) = (0, E::Base::ENGINE.commands, E::COMMANDS);
    while let [command, rest @ ..] = base {
        count += !is_replaced::<E>(command) as usize;
        base = rest;
    }
    while let [command, rest @ ..] = own {
        count += shared_with::<E>(E::Base::ENGINE.commands, command).is_none() as usize;
        own = rest;
    }
    count
}

/// Returns the commands of the base, and then those of the extension.
pub const fn commands<E: Extension, const N: usize>() -> [Command; N] {
    let base = E::Base::ENGINE;
    assert!(
        E::Base::IS_LIBRARY || !cfg!(target_family = "wasm"),
        "the extended engine exports a component itself; add `outboard-library = []` to its [features], and depend on \
         it with that feature"
    );
    assert!(base.storage.is_none(), "an engine with a `storage` cannot be extended");
    assert!(!base.commands.is_empty(), "an engine without commands cannot be extended");
    assert!(
        has(E::COMMANDS, "HOUSEKEEPING") == has(E::COMMANDS, "HOUSEKEEPING-DUE"),
        "an extension defines both HOUSEKEEPING and HOUSEKEEPING-DUE, or none of them"
    );
    let mut all = [base.commands[0]; N];
    let (mut filled, mut of_base, mut own) = (0, base.commands, E::COMMANDS);
    while let [command, rest @ ..] = of_base {
        if !is_replaced::<E>(command) {
            all[filled] = *command;
            filled += 1;
        }
        of_base = rest;
    }
    let kept = filled;
    while let [command, rest @ ..] = own {
        if let Some(at) = shared_with::<E>(all.split_at(kept).0, command) {
            let both = [Handler::Read(run::read_both::<E>), Handler::Write(run::write_both::<E>)];
            all[at].run = both[command.writes() as usize];
        } else {
            let alone = [Handler::Read(run::read::<E>), Handler::Write(run::write::<E>)];
            all[filled] = Command { run: alone[command.writes() as usize], ..*command };
            filled += 1;
        }
        own = rest;
    }
    all
}

/// Returns [`ExportedEngine::BASE`] of an extension of this engine.
pub const fn first_base<T: ExportedEngine>() -> &'static Engine {
    if let Some(base) = T::BASE { base } else { T::ENGINE }
}

/// Returns [`ExportedEngine::HOUSEKEEPERS`] of an extension.
pub const fn housekeepers<E: Extension>() -> u64 {
    let (mut level, mut name) = (0, E::LAYOUT.name.as_bytes());
    while let [first, rest @ ..] = name {
        (level, name) = (level + (*first == SEPARATOR) as u32, rest);
    }
    E::Base::HOUSEKEEPERS | ((has_housekeeping(E::COMMANDS) as u64) << level)
}

pub(crate) const fn has_housekeeping(commands: &[Command]) -> bool {
    has(commands, "HOUSEKEEPING") && has(commands, "HOUSEKEEPING-DUE")
}

const fn has(mut commands: &[Command], name: &str) -> bool {
    while let [first, rest @ ..] = commands {
        if first.name.eq_ignore_ascii_case(name) {
            return true;
        }
        commands = rest;
    }
    false
}

/// Finds the housekeeping command of the base that runs together with this one. Refuses any other
/// command that clients could not tell from one of the base.
const fn shared_with<E: Extension>(base: &[Command], command: &Command) -> Option<usize> {
    let mut at = 0;
    while at < base.len() && (!clash(&base[at], command) || is_replaced::<E>(&base[at])) {
        at += 1;
    }
    if at == base.len() {
        return None;
    }
    let one = std::slice::from_ref(command);
    if has(one, "HOUSEKEEPING") || has(one, "HOUSEKEEPING-DUE") || has(one, "HOUSEKEEPING-WATCH") {
        assert!(command.writes() == base[at].writes(), "HOUSEKEEPING-DUE reads, and the other two commands write");
        return Some(at);
    }
    let message = Text::EMPTY.then(b"the extended engine already has the command ").then(base[at].name.as_bytes());
    panic!("{}", message.then(b"; give ").then(command.name.as_bytes()).then(b" another name").as_str());
}

/// Whether a command of the base gives way to one of the extension.
const fn is_replaced<E: Extension>(of_base: &Command) -> bool {
    let (mut names, mut own) = (E::Base::REPLACEABLE, E::COMMANDS);
    while let [name, rest @ ..] = names
        && !hides(name, of_base.name)
    {
        names = rest;
    }
    while !names.is_empty()
        && let [command, rest @ ..] = own
    {
        if clash(of_base, command) {
            return true;
        }
        own = rest;
    }
    false
}

const fn clash(one: &Command, other: &Command) -> bool {
    hides(one.name, other.name) || hides(other.name, one.name)
}

/// Whether `other` is the same name, or that of a subcommand of `name`.
const fn hides(name: &str, other: &str) -> bool {
    match other.as_bytes().split_at_checked(name.len()) {
        Some((start, [] | [b'|', ..])) => start.eq_ignore_ascii_case(name.as_bytes()),
        Some(_) | None => false,
    }
}
