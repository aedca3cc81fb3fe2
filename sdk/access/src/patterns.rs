//! The patterns of a user's keys, or of its channels.

use crate::glob::{fits_exactly, literal_prefix};
use std::fmt;

/// What a pattern permits, or what a command needs.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Access {
    reads: bool,
    writes: bool,
}

impl Access {
    /// Neither, as for the type or the length of a value. Every pattern permits it.
    pub const ANY: Access = Access { reads: false, writes: false };
    /// Returning the value, or copying it.
    pub const READ: Access = Access { reads: true, writes: false };
    /// Changing the value.
    pub const WRITE: Access = Access { reads: false, writes: true };
    /// Both. As in Redis, one pattern has to permit both. It is also what a channel needs.
    pub const BOTH: Access = Access { reads: true, writes: true };

    /// Returns whether it permits what the other one does.
    pub fn includes(self, other: Access) -> bool {
        self.or(other) == self
    }

    fn or(self, other: Access) -> Access {
        Access { reads: self.reads || other.reads, writes: self.writes || other.writes }
    }

    /// Splits a rule such as `~a:*`, `%R~a:*` or `%wr~a:*` into its permission and its glob.
    pub fn of_rule(rule: &str) -> Option<(Access, &str)> {
        if let Some(glob) = rule.strip_prefix('~') {
            return Some((Access::BOTH, glob));
        }
        match rule.strip_prefix('%')?.split_once('~')? {
            ("R" | "r", glob) => Some((Access::READ, glob)),
            ("W" | "w", glob) => Some((Access::WRITE, glob)),
            (both, glob) if both.eq_ignore_ascii_case("rw") || both.eq_ignore_ascii_case("wr") => {
                Some((Access::BOTH, glob))
            }
            _ => None,
        }
    }

    /// Returns what precedes the glob in a rule for keys.
    pub fn sign(self) -> &'static str {
        match self {
            Access::READ => "%R~",
            Access::WRITE => "%W~",
            _ => "~",
        }
    }
}

/// Globs without white space, each with what it permits. The default has none, and matches no name.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Patterns(Vec<(Access, String)>);

impl Patterns {
    /// Adds a glob. If it is already there, it gets both permissions.
    pub fn add(&mut self, access: Access, glob: &str) {
        match self.0.iter_mut().find(|(_, own)| own == glob) {
            Some((own, _)) => *own = own.or(access),
            None => self.0.push((access, glob.to_owned())),
        }
    }

    /// Returns whether there is no glob.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns each glob with what it permits.
    pub fn iter(&self) -> impl Iterator<Item = (Access, &str)> {
        self.0.iter().map(|(access, glob)| (*access, glob.as_str()))
    }

    /// Returns the globs that permit something.
    pub fn globs(&self, need: Access) -> impl Iterator<Item = &str> {
        self.iter().filter_map(move |(access, glob)| access.includes(need).then_some(glob))
    }

    /// Returns whether a glob is read-only or write-only.
    pub fn has_one_way(&self) -> bool {
        self.iter().any(|(access, _)| access != Access::BOTH)
    }

    /// Returns whether they permit something for a key or a channel.
    pub fn has(&self, name: &[u8], need: Access) -> bool {
        self.globs(need).map(str::as_bytes).any(|glob| match only_prefix(glob) {
            Some(prefix) => name.starts_with(prefix),
            None => fits_exactly(glob, name),
        })
    }

    /// Returns whether they certainly permit it for every name that begins with a prefix.
    pub fn has_prefix(&self, start: &[u8], need: Access) -> bool {
        self.globs(need).any(|own| only_prefix(own.as_bytes()).is_some_and(|prefix| start.starts_with(prefix)))
    }

    /// Returns whether they may permit it for some name that begins with a prefix.
    pub(crate) fn may_have_prefix(&self, start: &[u8], need: Access) -> bool {
        let mut prefixes = self.globs(need).map(|own| literal_prefix(own.as_bytes()));
        prefixes.any(|prefix| prefix.starts_with(start) || start.starts_with(prefix))
    }

    /// Returns whether they certainly permit it for every name that fits a glob.
    pub fn cover(&self, glob: &[u8], need: Access) -> bool {
        let start = literal_prefix(glob);
        self.globs(need).any(|own| own.as_bytes() == glob)
            || self.has_prefix(start, need)
            || start == glob && self.has(glob, need)
    }

    /// Returns whether they certainly permit all that the other patterns do.
    pub fn covers_all(&self, other: &Patterns) -> bool {
        other.iter().all(|(access, glob)| self.cover(glob.as_bytes(), access))
    }
}

/// Returns the prefix of the usual glob `prefix*`, which needs no parsing.
fn only_prefix(glob: &[u8]) -> Option<&[u8]> {
    glob.strip_suffix(b"*").filter(|prefix| !prefix.iter().any(|byte| matches!(byte, b'*' | b'?' | b'[' | b'\\')))
}

/// Takes globs that permit everything.
impl<'a> FromIterator<&'a str> for Patterns {
    fn from_iter<I: IntoIterator<Item = &'a str>>(globs: I) -> Patterns {
        Patterns(globs.into_iter().map(|glob| (Access::BOTH, glob.to_owned())).collect())
    }
}

/// Shows them as rules for keys: `~app:* %R~shared`.
impl fmt::Display for Patterns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rules: Vec<String> = self.iter().map(|(access, glob)| [access.sign(), glob].concat()).collect();
        f.write_str(&rules.join(" "))
    }
}
