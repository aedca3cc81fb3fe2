//! Limits as two words: the rules, and key patterns that are also those of the channels.
//!
//! Engines before contract 0.6 understand only this form, and get limits that allow no more than the
//! user's. Timers have it too, so that such an engine can run them after a rollback. What the two
//! words cannot say follows a timer's rules, in words that begin with `!`. These engines skip them.

use crate::limits::{Channels, Limits};
use crate::patterns::{Access, Patterns};
use crate::rules::{Dialect, Rules};

/// Stands for no patterns at all. It matches nothing.
const NO_KEYS: &str = "~[]";
/// Begins the keys and channels among the rules of a timer.
const WHOLE: &str = "!";

/// Rules and key patterns, each with spaces between them.
#[derive(Clone, Default, Eq, PartialEq, Debug)]
pub struct Split {
    /// The commands that a script may call; `None` for all.
    pub rules: Option<Vec<u8>>,
    /// The globs of the keys and channels; `None` for all.
    pub patterns: Option<Vec<u8>>,
}

impl Limits {
    /// Returns what an engine before contract 0.6 enforces for a command that writes, or for one that
    /// does not. The rules must be [for an engine](Rules::for_engine).
    pub fn split(&self, writes: bool) -> Split {
        self.split_around(writes, "")
    }

    /// Returns the limits as a timer stores them.
    pub fn stored(&self) -> Split {
        let is_exact =
            !self.keys.as_ref().is_some_and(Patterns::has_one_way) && self.channel_patterns() == self.keys.as_ref();
        let words = [String::new()].into_iter().chain(self.key_words()).chain(self.channel_words());
        self.split_around(true, &words.filter(|_| !is_exact).map(|word| format!(" {WHOLE}{word}")).collect::<String>())
    }

    fn split_around(&self, writes: bool, whole: &str) -> Split {
        let keys = self.keys_for(writes);
        // The engine lets a script publish on the channels that match the key patterns.
        let has_channels =
            self.channel_patterns().is_none_or(|own| keys.as_ref().is_some_and(|keys| own.covers_all(keys)));
        let rules = format!("{}{whole}{}", self.rules, if has_channels { "" } else { " -publish -spublish" });
        let globs = keys.map(|keys| keys.globs(Access::BOTH).collect::<Vec<_>>().join(" "));
        Split {
            rules: (rules != "+@all").then(|| rules.into()),
            patterns: globs.map(|globs| if globs.is_empty() { NO_KEYS.into() } else { globs.into() }),
        }
    }

    /// Returns the keys that such an engine may use in any way during a command.
    pub fn keys_for(&self, writes: bool) -> Option<Patterns> {
        self.keys.as_ref().map(|keys| keys.globs(if writes { Access::BOTH } else { Access::READ }).collect())
    }

    /// Reads the words of [`Limits::split`] or [`Limits::stored`].
    pub fn join(rules: Option<&[u8]>, patterns: Option<&[u8]>) -> Limits {
        let text = String::from_utf8_lossy(rules.unwrap_or(b"+@all"));
        let rules = text.split_ascii_whitespace().take_while(|word| !word.starts_with(WHOLE));
        if text.split_ascii_whitespace().any(|word| word == WHOLE) {
            let names = text.split_ascii_whitespace().filter_map(|word| word.strip_prefix(WHOLE));
            return Limits::parse(rules.chain(names), Dialect::Classes);
        }
        let keys = patterns.map(|globs| String::from_utf8_lossy(globs).split(' ').collect());
        Limits { is_reader: false, keys, channels: Channels::OfKeys, rules: Rules::new(rules, Dialect::Classes) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(split: &Split) -> [&str; 2] {
        [&split.rules, &split.patterns].map(|word| str::from_utf8(word.as_deref().unwrap_or(b"none")).expect("text"))
    }

    #[test]
    fn an_older_engine_gets_no_more_than_the_user_has() {
        for (text, write, read) in [
            ("~* &* +@all", ["none", "none"], ["none", "none"]),
            ("~a:* &* -@all +get", ["-@all +get", "a:*"], ["-@all +get", "a:*"]),
            ("~* &news +@all", ["+@all -publish -spublish", "none"], ["+@all -publish -spublish", "none"]),
            ("~a %R~r %W~w &a +@all", ["none", "a"], ["+@all -publish -spublish", "a r"]),
            ("%W~w &* +@all", ["none", "~[]"], ["none", "~[]"]),
        ] {
            let limits = Limits::of_engine(text.as_bytes());
            assert_eq!([words(&limits.split(true)), words(&limits.split(false))], [write, read], "{text}");
        }
    }

    #[test]
    fn a_timer_has_fixed_words_from_which_the_whole_limits_come_back() {
        for (text, stored) in [
            ("~* &* +@all", ["none", "none"]),
            ("~a:* &a:* +@all", ["none", "a:*"]),
            ("~a:* &* +@all", ["+@all ! !~a:* !&*", "a:*"]),
            ("~* &news -@all +publish", ["-@all +publish ! !~* !&news -publish -spublish", "none"]),
            ("~a %R~r %W~w +@all", ["+@all ! !~a !%R~r !%W~w -publish -spublish", "a"]),
        ] {
            let split = Limits::of_engine(text.as_bytes()).stored();
            assert_eq!(words(&split), stored);
            assert_eq!(Limits::join(split.rules.as_deref(), split.patterns.as_deref()).to_string(), text);
        }
    }
}
