//! The commands and categories that a rule can name. A rule with any other name would forbid
//! nothing.
//!
//! Those of Redis, Valkey and the modules of Redis always count, also if this cluster lacks them,
//! so that the rules of a Redis server can be loaded. So do those of every engine that the node has
//! run since its start, so that a rollback invalidates no rule.

use outboard_access::{Categories, MODULE_PREFIX};
use outboard_wire::manifest::Manifest;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::LazyLock;

/// Maximum length of a name for which a similar one is sought, in bytes.
const SIMILAR_BYTES_MAX: usize = 64;
/// Minimum length of a name that is taken for a typo only because it is similar to another, in
/// bytes. Shorter words, such as `count`, are often similar by chance.
const TYPO_BYTES_MIN: usize = 6;
/// The same for a name that is similar to that of a module of Redis.
const MODULE_TYPO_BYTES_MIN: usize = 3;
const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyz._-|";

static FURTHER: LazyLock<BTreeSet<&str>> = LazyLock::new(|| {
    include_str!("names.txt").lines().filter(|line| !line.starts_with('#')).flat_map(str::split_whitespace).collect()
});

/// The known names, in lower case and without a sign. The default has those of no engine.
#[derive(Clone, Default, Debug)]
pub(crate) struct Names {
    of_engines: BTreeSet<String>,
}

/// Why a rule cannot have a name. It does not contain that name, which may be a misplaced password.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum NameError {
    /// No command has the name.
    Command {
        /// The most similar name.
        similar: Option<String>,
        /// Whether the name is a mistake whatever the engine is.
        is_certain: bool,
    },
    /// No category has the name.
    Category {
        /// The most similar name.
        similar: Option<String>,
    },
    /// The rule is about the first argument of a command.
    Argument,
}

impl NameError {
    /// Returns whether the name is a mistake whatever the engine is.
    pub(super) fn is_certain(&self) -> bool {
        match self {
            NameError::Command { is_certain, .. } => *is_certain,
            NameError::Category { .. } | NameError::Argument => true,
        }
    }
}

impl Names {
    /// Adds the commands and modules of an engine.
    pub(crate) fn add(&mut self, manifest: &Manifest) {
        for command in &manifest.commands {
            let name = command.name.to_ascii_lowercase();
            self.of_engines.extend(name.split_once('|').map(|(first, _)| first.to_owned()));
            self.of_engines.insert(name);
        }
        self.of_engines.extend(manifest.modules.iter().map(|module| module_category(&module.name)));
    }

    /// Returns whether a module has this name, unless a category of Redis has it.
    pub(crate) fn has_module(&self, name: &str) -> bool {
        !self.has(&format!("@{}", name.to_ascii_lowercase())) && self.has(&module_category(name))
    }

    /// Checks the name in a rule. `@module:NAME` may be about a module that is yet to be installed.
    pub(crate) fn check(&self, name: &str) -> Result<(), NameError> {
        if self.has(name) {
            return Ok(());
        }
        if let Some(category) = name.strip_prefix('@') {
            let module = category.strip_prefix(MODULE_PREFIX);
            let similar = self.similar_category(module.unwrap_or(category));
            let is_typo = |module: &str| {
                let is_like_module = |similar: &str| FURTHER.contains(similar) && module.len() >= MODULE_TYPO_BYTES_MIN;
                similar.as_deref().is_some_and(|similar| module.len() >= TYPO_BYTES_MIN || is_like_module(similar))
            };
            let is_meant = module.is_some_and(|module| !is_typo(module));
            return if is_meant { Ok(()) } else { Err(NameError::Category { similar }) };
        }

        let known_first = name.split_once('|').map(|(first, _)| first).filter(|first| self.has(first));
        if known_first.is_some_and(|first| !self.has_subcommands(first)) {
            return Err(NameError::Argument);
        }
        let category = Some(format!("@{name}")).filter(|category| self.has(category));
        let similar = category.or_else(|| variants(name).find(|variant| self.has(variant)));
        let is_certain = known_first.is_some() || similar.is_some() && name.len() >= TYPO_BYTES_MIN;
        Err(NameError::Command { similar, is_certain })
    }

    /// Returns whether a command or a category has this name.
    pub(super) fn has(&self, name: &str) -> bool {
        let is_of_redis = match name.strip_prefix('@') {
            Some(category) => category == "all" || Categories::named(category).is_some(),
            None => Categories::of_command(name).is_some(),
        };
        is_of_redis || FURTHER.contains(name) || self.of_engines.contains(name)
    }

    fn has_subcommands(&self, name: &str) -> bool {
        let start = format!("{name}|");
        self.has(&format!("{start}help")) || self.of_engines.iter().any(|other| other.starts_with(&start))
    }

    fn similar_category(&self, word: &str) -> Option<String> {
        let words = [word.to_owned()].into_iter().chain(variants(word));
        words.flat_map(|word| [format!("@{word}"), module_category(&word)]).find(|name| self.has(name))
    }
}

fn module_category(module: &str) -> String {
    format!("@{MODULE_PREFIX}{}", module.to_ascii_lowercase())
}

/// Returns the words that differ by one swapped, missing, superfluous or wrong letter.
fn variants(word: &str) -> impl Iterator<Item = String> {
    let word = word.as_bytes();
    let places = move || (0..=word.len()).filter(move |_| word.len() <= SIMILAR_BYTES_MAX).map(|at| word.split_at(at));
    let with_each_letter =
        |start: &[u8], end: &[u8]| Vec::from_iter(LETTERS.iter().map(|it| [start, &[*it], end].concat()));

    let swapped = places().filter_map(|(start, end)| Some([start, &[*end.get(1)?, end[0]], &end[2..]].concat()));
    let longer = places().flat_map(move |(start, end)| with_each_letter(start, end));
    let without_letter = move || places().filter_map(|(start, end)| Some((start, end.get(1..)?)));
    let shorter = without_letter().map(|(start, end)| [start, end].concat());
    let changed = without_letter().flat_map(move |(start, end)| with_each_letter(start, end));
    swapped.chain(longer).chain(shorter).chain(changed).filter_map(|bytes| String::from_utf8(bytes).ok())
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (similar, rest) = match self {
            NameError::Argument => {
                return f.write_str("this command has no subcommands, and a rule cannot depend on an argument");
            }
            NameError::Command { similar, .. } => {
                (similar, "if an engine of your own has this command or will have it, write it as engine:NAME")
            }
            NameError::Category { similar } => (
                similar,
                "the categories of commands are @all, those of Redis, such as @read and @dangerous, and @module:NAME",
            ),
        };
        // Redis has these words.
        f.write_str("Unknown command or category name in ACL")?;
        match similar {
            Some(similar) => write!(f, "; did you mean {similar}? Otherwise, {rest}"),
            None => write!(f, "; {rest}"),
        }
    }
}

impl std::error::Error for NameError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_name_is_refused_with_the_right_one() {
        for (wrong, right) in [
            ("flushal", "flushall"),
            ("fluhsall", "flushall"),
            ("flush_all", "flushall"),
            ("configset", "config|set"),
            ("config|sett", "config|set"),
            ("ft.dropindx", "ft.dropindex"),
            ("dangerous", "@dangerous"),
            ("@dangerus", "@dangerous"),
            ("@module:dangerus", "@dangerous"),
            ("@module:jsno", "@module:json"),
            ("@module:jsn", "@module:json"),
            ("@jsno", "@module:json"),
        ] {
            let error = Names::default().check(wrong).expect_err(wrong);
            assert!(error.is_certain() && error.to_string().contains(&format!("did you mean {right}?")), "{error}");
        }
    }

    #[test]
    fn only_its_engine_tells_whether_another_name_exists() {
        let (mut names, mut manifest) = (Names::default(), Manifest::clone(&crate::testing::manifest()));
        for name in ["order", "count", "stock|show"] {
            assert!(!names.check(name).expect_err(name).is_certain(), "{name}");
        }
        for (command, name) in manifest.commands.iter_mut().zip(["ORDER", "COUNT", "STOCK|SHOW"]) {
            command.name = name.into();
        }
        names.add(&manifest);
        for name in ["order", "count", "stock", "stock|show", "debug", "cf.add", "@module:shop"] {
            assert_eq!(names.check(name), Ok(()), "{name}");
        }
        assert_eq!(["order|x", "select|1"].map(|name| names.check(name)), [const { Err(NameError::Argument) }; 2]);
        assert!(names.check("stock|hide").is_err());
    }
}
