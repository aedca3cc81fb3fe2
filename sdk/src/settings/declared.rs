//! The lists that `settings` in `module!` and `engine!` declares, and the checks of them.

use super::Setting;
use crate::error::{Error, Result};
use crate::extension::text::refuse;
use crate::extension::{Module, running};

/// An entry of `settings`, without the type of its value.
pub struct Declared {
    pub(crate) name: &'static str,
    pub(super) default: &'static str,
    pub(super) parser: &'static dyn Parser,
}

pub(super) trait Parser: Sync {
    /// Fails if the setting refuses a text.
    fn check(&self, text: &str) -> Result<()>;
}

impl<T> Parser for Setting<T> {
    fn check(&self, text: &str) -> Result<()> {
        (self.parse)(text).map(drop)
    }
}

impl Declared {
    /// Creates the entry for a setting.
    pub const fn of<T>(setting: &'static Setting<T>) -> Declared {
        Declared { name: setting.name, default: setting.default, parser: setting }
    }
}

/// The settings of the running engine.
pub(super) fn all() -> impl Iterator<Item = &'static Declared> {
    running::modules().iter().flat_map(|module| module.settings)
}

/// The error of a parser without its code.
pub(super) fn reason(error: &Error) -> &str {
    error.text().strip_prefix("ERR ").unwrap_or(error.text())
}

/// Names a setting that refuses its own default.
pub(crate) fn refusal(settings: &[Declared]) -> Option<String> {
    settings.iter().find_map(|Declared { name, default, parser }| {
        let error = parser.check(default).err()?;
        Some(format!("the setting {name} refuses its own default '{default}': {}", reason(&error)))
    })
}

/// Refuses two settings with the same name. Runs at compile time.
pub(crate) const fn assert_distinct(module: &Module, earlier: &[&Module]) {
    let mut settings = module.settings;
    while let [Declared { name, .. }, rest @ ..] = settings {
        if has(rest, name) {
            refuse(&[module.name(), " lists the setting ", name, " twice"]);
        }
        let mut others = earlier;
        while let [other, later @ ..] = others {
            if has(other.settings, name) {
                refuse(&[other.name(), " and ", module.name(), " both have the setting ", name, "; rename one"]);
            }
            others = later;
        }
        settings = rest;
    }
}

const fn has(mut settings: &[Declared], name: &str) -> bool {
    while let [first, rest @ ..] = settings
        && !first.name.eq_ignore_ascii_case(name)
    {
        settings = rest;
    }
    !settings.is_empty()
}
