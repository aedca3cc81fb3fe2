//! A module as data, which an engine can hold in a list.

use super::definition::{Extension, first_base, has};
use super::key_types::Declared;
use super::{TableRange, run};
use crate::args::Args;
use crate::conversion::Conversion;
use crate::conversion::plan::Plan;
use crate::describe::line;
use crate::engine::{Command, Layout, Open};
use crate::error::Result;
use crate::guest::ExportedEngine;
use crate::hooks::name;
use crate::marks::EngineMark;
use crate::rows::import;
use crate::settings;
use crate::store::{Store, View};
use crate::triggers::definition::Triggers;

/// The commands and tables that a crate adds to a base. [`module!`](crate::module) defines it, and
/// `modules` in [`engine!`](crate::engine!) lists it.
///
/// Within the SDK, the part that an `engine! { extends: … }` adds itself is such a value too.
pub struct Module {
    pub(crate) mark: &'static EngineMark,
    /// Whether `module!` has declared it.
    pub(crate) is_module: bool,
    pub(crate) listed_as: Option<(&'static str, u32)>,
    /// The layout of the engine at the bottom of its base.
    pub(crate) bottom: Layout,
    /// The extensions within its base.
    pub(crate) needs: &'static [&'static Module],
    /// Its layout, as the author has written it.
    pub(crate) own_layout: Layout,
    /// Its layout after that of its base.
    pub(crate) layout: Layout,
    pub(crate) tables: TableRange,
    pub(crate) reads: &'static [Layout],
    pub(crate) conversions: &'static [Conversion],
    pub(crate) plans: &'static [Plan],
    pub(crate) imports: &'static [(&'static str, import::Write)],
    pub(crate) commands: &'static [Command],
    pub(crate) key_types: &'static [Declared],
    pub(crate) settings: &'static [settings::declared::Declared],
    pub(crate) triggers: Option<&'static Triggers>,
    pub(crate) caches: bool,
    /// Whether it has the hook `is_deleted`.
    pub(crate) deletes_keys: bool,
    pub(crate) long_arguments: bool,
    /// Runs any of its commands that writes, on its tables.
    pub(crate) write: fn(&mut Store<'_>, Args) -> Result<Vec<u8>>,
    /// Runs any of its commands that reads, on its tables.
    pub(crate) read: fn(&View<'_>, Args) -> Result<Vec<u8>>,
    pub(crate) open: Open,
    pub(crate) describe: fn(&mut String),
}

impl Module {
    /// Collects what the macros have declared.
    #[doc(hidden)]
    pub const fn of<E: Extension>() -> Module {
        assert!(
            has(E::COMMANDS, "HOUSEKEEPING") == has(E::COMMANDS, "HOUSEKEEPING-DUE"),
            "an extension defines both HOUSEKEEPING and HOUSEKEEPING-DUE, or none of them"
        );
        if let Some((name, _)) = E::LISTED_AS {
            assert!(is_listed_name(name.as_bytes()), "the name in `listed_as` is 1 to 64 letters, digits, - and _");
        }
        Module {
            mark: E::MARK.expect("the macros mark every engine"),
            is_module: E::IS_MODULE,
            listed_as: E::LISTED_AS,
            bottom: first_base::<E::Base>().layout,
            needs: E::Base::MODULES,
            own_layout: E::OWN_LAYOUT,
            layout: E::LAYOUT,
            tables: TableRange::of(E::LAYOUT),
            reads: E::READS,
            conversions: E::CONVERSIONS,
            plans: E::PLANS,
            imports: E::IMPORTS,
            commands: E::COMMANDS,
            key_types: E::KEY_TYPES,
            settings: E::SETTINGS,
            triggers: E::TRIGGERS,
            caches: E::CACHES,
            deletes_keys: has(E::COMMANDS, name::DELETED),
            long_arguments: E::LONG_ARGUMENTS,
            write: run::write::<E>,
            read: run::read::<E>,
            open: run::open::<E>,
            describe: E::describe,
        }
    }

    /// The name in its `module!`.
    pub const fn name(&self) -> &'static str {
        self.mark.name
    }

    /// The version in its `module!`.
    pub const fn version(&self) -> &'static str {
        self.mark.version
    }

    /// Its declared tables, above those of other parts.
    #[doc(hidden)]
    pub const fn imports_above(&self, base: Option<&'static import::Part>) -> import::Part {
        import::Part { layout: self.layout, caches: self.caches, tables: self.imports, base }
    }

    /// Its mark, above those of other parts.
    #[doc(hidden)]
    pub const fn mark_above(&self, base: Option<&'static EngineMark>) -> EngineMark {
        EngineMark { base, ..*self.mark }
    }

    /// Appends the description of its tables, triggers and key types, and the line for a module.
    pub(super) fn describe(&self, out: &mut String) {
        (self.describe)(out);
        self.triggers.inspect(|triggers| triggers.describe(out, self.version()));
        self.key_types.iter().for_each(|declared| declared.definition.describe(out));
        if self.is_module {
            let (name, version) = (self.name(), self.version());
            let (listed, number) = self.listed_as.unwrap_or_else(|| (name, version_number(version)));
            line(out, format_args!("module {name} {version} {listed} {number}"));
        }
    }

    pub(super) fn has_command(&self, name: &str) -> bool {
        self.commands.iter().any(|command| command.name == name)
    }
}

const fn is_listed_name(name: &[u8]) -> bool {
    let mut rest = name;
    while let [b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_', others @ ..] = rest {
        rest = others;
    }
    rest.is_empty() && matches!(name.len(), 1..=64)
}

/// Writes a version as Redis modules do: 1.2.3 is 10203.
fn version_number(version: &str) -> u32 {
    let numbers = version.split(['.', '-', '+']).take(3).map(|digits| digits.parse::<u32>().unwrap_or(0));
    numbers.zip([9_999, 99, 99]).fold(0, |sum, (number, max)| sum * 100 + number.min(max))
}
