//! What `module!` and `engine! { extends: … }` declare about the part that they add to a base.

use super::key_types::Declared;
use super::text::Text;
use crate::conversion::Conversion;
use crate::conversion::plan::Plan;
use crate::engine::{Command, Engine, Layout, Open, is_engine_name};
use crate::guest::ExportedEngine;
use crate::marks::EngineMark;
use crate::rows::import;
use crate::settings;
use crate::triggers::definition::Triggers;

/// What a module or an extension declares itself. The macros implement it.
pub trait Extension {
    /// The engine that it extends.
    type Base: ExportedEngine;
    /// Where it is defined, with its name and version.
    const MARK: Option<&'static EngineMark>;
    /// Whether `module!` has declared it.
    const IS_MODULE: bool;
    /// The name and number under which `MODULE LIST` shows it, if the author has chosen them.
    const LISTED_AS: Option<(&'static str, u32)>;
    /// Its layout, as the author has written it.
    const OWN_LAYOUT: Layout;
    /// The other layouts that it reads, each after that of the base.
    const READS: &'static [Layout];
    /// Its conversions, between layouts that follow that of the base.
    const CONVERSIONS: &'static [Conversion];
    /// The plans of its conversions, in the same order.
    const PLANS: &'static [Plan];
    /// Its declared tables, for `outboard import`.
    const IMPORTS: &'static [(&'static str, import::Write)];
    /// Its own commands.
    const COMMANDS: &'static [Command];
    /// The types of keys that it adds.
    const KEY_TYPES: &'static [Declared];
    /// Its settings.
    const SETTINGS: &'static [settings::declared::Declared] = &[];
    /// Fills its caches.
    const OPEN: Option<Open>;
    /// Whether it keeps data in memory between commands.
    const CACHES: bool;
    /// Whether its commands report every change of a key.
    const REPORTS_KEYS: bool;
    /// Whether it asks for arguments of more than 1 MiB.
    const LONG_ARGUMENTS: bool;
    /// What `on_change` declares.
    const TRIGGERS: Option<&'static Triggers> = None;

    /// The name of [`Extension::LAYOUT`].
    const LAYOUT_NAME: &'static Text = &layout_name(Self::Base::ENGINE.layout, Self::OWN_LAYOUT.name);
    /// The layout of the base and the extension together.
    const LAYOUT: Layout = Layout { name: Self::LAYOUT_NAME.as_str(), number: Self::OWN_LAYOUT.number };

    /// Appends the description of its tables and conversions.
    fn describe(out: &mut String);
}

const fn layout_name(base: Layout, own: &str) -> Text {
    assert!(is_engine_name(own), "a layout's name is 1 to 64 lowercase letters, digits and dashes");
    Text::of(&[base.name]).extended(base.number, own)
}

/// Returns a layout that the author has written, together with that of the base.
pub const fn layout<E: Extension>(own: Layout) -> Layout {
    assert!(
        own.name.eq_ignore_ascii_case(E::OWN_LAYOUT.name),
        "an extension reads and converts only layouts with the name of its own; it uses that of its base as it is"
    );
    Layout { name: E::LAYOUT.name, number: own.number }
}

/// Returns the engine at the bottom of this one.
pub const fn first_base<T: ExportedEngine>() -> &'static Engine {
    if let Some(base) = T::BASE { base } else { T::ENGINE }
}

pub(crate) const fn has_housekeeping(commands: &[Command]) -> bool {
    has(commands, "HOUSEKEEPING") && has(commands, "HOUSEKEEPING-DUE")
}

pub(crate) const fn has(mut commands: &[Command], name: &str) -> bool {
    while let [first, rest @ ..] = commands {
        if first.name.eq_ignore_ascii_case(name) {
            return true;
        }
        commands = rest;
    }
    false
}
