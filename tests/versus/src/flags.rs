//! Reads the flags of a benchmark. Its usage declares them: `--rounds 5` has a default,
//! `--valkey <dir>` has none, and `--json` takes no value.

use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Each flag with its value: first the defaults, and then the arguments.
pub(crate) struct Flags(Vec<(String, String)>);

impl Flags {
    /// Accepts the flags of all parts of `usage`.
    pub(crate) fn parse(mut args: impl Iterator<Item = String>, usage: &[&str]) -> Result<Flags> {
        let usage = usage.join(" ");
        let mut words = usage.split(' ').peekable();
        let mut takes_value = BTreeMap::new();
        let mut values = Vec::new();
        while let Some(flag) = words.next() {
            let value = words.next_if(|word| !word.starts_with("--"));
            takes_value.insert(flag, value.is_some());
            if let Some(default) = value.filter(|value| !value.starts_with('<')) {
                values.push((flag.to_owned(), default.to_owned()));
            }
        }
        while let Some(flag) = args.next() {
            let value = match takes_value.get(flag.as_str()).copied() {
                Some(true) => args.next().with_context(|| format!("{flag} needs a value"))?,
                Some(false) => String::new(),
                None => bail!("unknown argument {flag}; these are the flags, with their defaults: {usage}"),
            };
            values.push((flag, value));
        }
        Ok(Flags(values))
    }

    /// Returns every value of a flag that can be repeated.
    pub(crate) fn all(&self, flag: &str) -> Vec<&str> {
        self.0.iter().filter(|(name, _)| name == flag).map(|(_, value)| value.as_str()).collect()
    }

    /// Returns the last value of a flag.
    pub(crate) fn get(&self, flag: &str) -> Option<&str> {
        self.all(flag).pop()
    }

    pub(crate) fn path(&self, flag: &str) -> Option<PathBuf> {
        self.get(flag).map(PathBuf::from)
    }

    pub(crate) fn text(&self, flag: &str) -> &str {
        self.get(flag).expect("the usage gives the flag a default")
    }

    pub(crate) fn number(&self, flag: &str) -> Result<u64> {
        let number = self.text(flag).parse::<u64>().ok().filter(|number| *number > 0);
        number.with_context(|| format!("{flag} needs a whole number above 0"))
    }

    /// Returns the numbers of a list with commas, which has at least one.
    pub(crate) fn numbers(&self, flag: &str) -> Result<Vec<u64>> {
        let numbers = self.text(flag).split(',').map(|word| word.parse::<u64>().ok().filter(|number| *number > 0));
        numbers.collect::<Option<_>>().with_context(|| format!("{flag} needs whole numbers above 0, with commas"))
    }

    /// Returns the choices that a list with commas names, in their own order.
    pub(crate) fn chosen<T: Copy>(&self, flag: &str, choices: &[(&str, T)]) -> Result<Vec<T>> {
        let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
        let words: Vec<&str> = self.text(flag).split(',').collect();
        if let Some(word) = words.iter().copied().find(|word| !names.contains(word)) {
            bail!("{flag} has no choice {word}; choose from {}", names.join(", "));
        }
        Ok(choices.iter().filter(|(name, _)| words.contains(name)).map(|(_, choice)| *choice).collect())
    }
}
