//! The key patterns of a user: which keys it may use, and which channels.
//!
//! | channel | the user may subscribe | and receives |
//! | --- | --- | --- |
//! | `__keyspace@N__:KEY` | if the key matches | all events |
//! | `__keyevent@N__:EVENT` | always | the keys that match |
//! | those of Sentinel, and `__redis__:invalidate` | always | what the listener itself sends |
//! | any other | if the channel matches | all messages |
//!
//! It may publish only on the last kind.

use crate::protocol::glob::{fits_exactly, literal_prefix};
use outboard_wire::limits::redis::{PATTERN_BYTES_MAX, USER_PATTERNS_BYTES_MAX};
use std::fmt;
use std::sync::Arc;

/// The globs of which one has to match each key and each channel of a user. Cheap to clone.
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

/// What the name of a channel stands for.
enum Channel<'a> {
    /// The events of this key.
    Keyspace(&'a [u8]),
    /// The keys of an event.
    Keyevent,
    /// The listener's own messages.
    Listener,
    Application,
}

impl Channel<'_> {
    fn of(name: &[u8]) -> Channel<'_> {
        if let Some(rest) = name.strip_prefix(b"__keyspace@") {
            let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
            rest[digits..].strip_prefix(b"__:").map_or(Channel::Listener, Channel::Keyspace)
        } else if name.starts_with(b"__keyevent@") {
            Channel::Keyevent
        } else if matches!(name, [b'+' | b'-' | 0, ..] | b"__sentinel__:hello" | b"__redis__:invalidate") {
            Channel::Listener
        } else {
            Channel::Application
        }
    }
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

    /// Returns the patterns as a context word has them.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split(' ')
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

    pub(crate) fn has_key(&self, key: &[u8]) -> bool {
        self.iter().any(|pattern| fits_exactly(pattern.as_bytes(), key))
    }

    /// Returns whether a channel belongs to the user, so that it may see its name in a list.
    pub(crate) fn has_channel(&self, channel: &[u8]) -> bool {
        match Channel::of(channel) {
            Channel::Keyspace(key) => self.has_key(key),
            Channel::Application => self.has_key(channel),
            Channel::Keyevent | Channel::Listener => false,
        }
    }

    pub(crate) fn may_publish(&self, channel: &[u8]) -> bool {
        matches!(Channel::of(channel), Channel::Application) && self.has_key(channel)
    }

    pub(crate) fn may_subscribe(&self, channel: &[u8]) -> bool {
        matches!(Channel::of(channel), Channel::Keyevent | Channel::Listener) || self.has_channel(channel)
    }

    /// Returns whether the user may receive a message from the log.
    pub(crate) fn may_receive(&self, channel: &[u8], text: &[u8]) -> bool {
        if matches!(Channel::of(channel), Channel::Keyevent) { self.has_key(text) } else { self.has_channel(channel) }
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
    fn no_pattern_opens_the_events_of_other_keys_or_the_channels_of_the_listener() {
        let patterns = Patterns::new(&["_*", "*er", "*ed"]).expect("valid").expect("not empty");
        for channel in ["__keyspace@0__:x", "__keyspace@x", "__keyevent@0__:expired", "+switch-master", "\0shard\0er"] {
            let channel = channel.as_bytes();
            assert!(!patterns.may_publish(channel) && !patterns.may_receive(channel, b"x"));
        }
        assert!(
            patterns.may_receive(b"__keyspace@15__:_x", b"set") && patterns.may_receive(b"__keyevent@0__:set", b"_x")
        );
    }

    #[test]
    fn patterns_are_short_and_have_no_spaces() {
        for pattern in ["", "a b", "a\n", "a\u{a0}", &"a".repeat(257)] {
            assert_eq!(Patterns::new(&[pattern]), Err(PatternsError::Invalid), "{pattern:?}");
        }
        assert_eq!(Patterns::new(&["abcdefghi"; 103]), Err(PatternsError::TooLong));
    }
}
