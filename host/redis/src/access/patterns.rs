//! The patterns of a user's keys, or of its channels.

use crate::protocol::glob::{fits_exactly, literal_prefix};
use outboard_wire::limits::redis::{PATTERN_BYTES_MAX, USER_PATTERNS_BYTES_MAX};
use std::fmt;
use std::sync::Arc;

/// The globs of which one has to match each key or channel of a user. Cheap to clone.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Patterns(
    /// Separated by spaces, as in a context word.
    Arc<str>,
);

/// Why key patterns are invalid.
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum PatternsError {
    /// One pattern is invalid.
    #[error("a key pattern has 1 to {PATTERN_BYTES_MAX} bytes and no white space; ? matches a space")]
    Invalid,
    /// All together are too long.
    #[error("the key patterns of a user have at most {USER_PATTERNS_BYTES_MAX} bytes together; use a common prefix")]
    TooLong,
}

impl Patterns {
    /// Checks a list of globs. Returns `None` for an empty one, which limits nothing.
    pub fn new<P: AsRef<str>>(patterns: &[P]) -> Result<Option<Patterns>, PatternsError> {
        let patterns: Vec<&str> = patterns.iter().map(AsRef::as_ref).collect();
        let is_valid = |pattern: &&str| {
            (1..=PATTERN_BYTES_MAX).contains(&pattern.len())
                && !pattern.contains(|letter: char| letter.is_whitespace() || letter.is_control())
        };
        if !patterns.iter().all(is_valid) {
            return Err(PatternsError::Invalid);
        }
        let joined = patterns.join(" ");
        if joined.len() > USER_PATTERNS_BYTES_MAX {
            return Err(PatternsError::TooLong);
        }
        Ok((!joined.is_empty()).then(|| Patterns(joined.into())))
    }

    /// No patterns, so that no name matches.
    pub(crate) fn none() -> Patterns {
        Patterns("".into())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the patterns as a context word has them. It needs one, so that of `none` matches nothing.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        if self.is_empty() { b"~[]" } else { self.0.as_bytes() }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator(' ')
    }

    /// Returns whether each of the other patterns is one of these.
    pub(crate) fn includes(&self, other: &Patterns) -> bool {
        other.iter().all(|pattern| self.iter().any(|own| own == pattern))
    }

    /// Returns whether every name that fits a glob certainly fits one of these.
    pub(crate) fn cover(&self, glob: &[u8]) -> bool {
        self.iter().map(str::as_bytes).any(|own| {
            let prefix = own.strip_suffix(b"*").filter(|prefix| literal_prefix(own) == *prefix);
            let start = literal_prefix(glob);
            own == glob
                || prefix.is_some_and(|prefix| start.starts_with(prefix))
                || start == glob && fits_exactly(own, glob)
        })
    }

    /// Returns whether every name that fits one of the other patterns certainly fits one of these.
    pub(crate) fn covers_all(&self, other: &Patterns) -> bool {
        other.iter().all(|glob| self.cover(glob.as_bytes()))
    }

    pub(crate) fn has_key(&self, key: &[u8]) -> bool {
        self.iter().any(|pattern| fits_exactly(pattern.as_bytes(), key))
    }
}

/// Shows the patterns as a users file has them: `~app:* ~shared`.
impl fmt::Display for Patterns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "~{}", self.0.replace(' ', " ~"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_short_and_have_no_spaces() {
        for pattern in ["", "a b", "a\n", "a\u{a0}", &"a".repeat(257)] {
            assert_eq!(Patterns::new(&[pattern]), Err(PatternsError::Invalid), "{pattern:?}");
        }
        assert_eq!(Patterns::new(&["abcdefghi"; 103]), Err(PatternsError::TooLong));
    }
}
