//! A command of a sequence, and how its replies are compared.

use std::fmt;

use outboard_test_support::{Value, quoted};

use super::Outcome;

type Words = Vec<Vec<u8>>;

/// How two replies are compared. Errors must always be equal.
#[derive(Copy, Clone)]
pub(crate) enum Compare {
    Exact,
    /// The elements may have any order.
    Unordered,
    /// Pairs may have any order, in a map, a flat array or an array of pairs.
    UnorderedPairs,
    /// A function of the engine's reply and that of Redis says whether they agree.
    Custom(fn(&Value, &Value) -> bool),
}

#[derive(Clone)]
pub(crate) struct Step {
    pub(crate) words: Words,
    compare: Compare,
    compares_events: bool,
    for_redis: Option<fn(&Step, &Value) -> Words>,
}

impl Step {
    pub(crate) fn new(words: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Step {
        Step::from(Vec::new()).args(words)
    }

    /// Parses a command that is written as for `redis-cli`.
    pub(crate) fn line(line: &str) -> Step {
        Step::new(outboard_sdk::testing::words(line))
    }

    pub(crate) fn arg(self, word: impl AsRef<[u8]>) -> Step {
        self.args([word])
    }

    pub(crate) fn args(mut self, words: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Step {
        self.words.extend(words.into_iter().map(|word| word.as_ref().to_vec()));
        self
    }

    pub(crate) fn compare(self, compare: Compare) -> Step {
        Step { compare, ..self }
    }

    pub(crate) fn ignore_events(self) -> Step {
        Step { compares_events: false, ..self }
    }

    /// Gives Redis another command, which follows from the engine's reply: for example SREM with
    /// the members that SPOP has chosen. If the engine fails, Redis gets the same command.
    pub(crate) fn for_redis(self, words: fn(&Step, &Value) -> Words) -> Step {
        Step { for_redis: Some(words), ..self }
    }

    pub(super) fn words_for_redis(&self, ours: &Value) -> Words {
        self.for_redis.filter(|_| !ours.is_error()).map_or_else(|| self.words.clone(), |words| words(self, ours))
    }

    /// Whether this is the command of this name, in any case.
    pub(crate) fn is(&self, name: &str) -> bool {
        self.words[0].eq_ignore_ascii_case(name.as_bytes())
    }

    /// Describes how the engine's outcome differs from that of Redis, if it does.
    pub(super) fn difference(&self, ours: &Outcome, theirs: &Outcome) -> Option<String> {
        let differ = |what: &str, ours: &dyn fmt::Debug, theirs: &dyn fmt::Debug| {
            Some(format!("the {what} of {self} differ\n  engine: {ours:?}\n  Redis:  {theirs:?}"))
        };
        if !self.accepts(&ours.reply, &theirs.reply) {
            differ("replies", &ours.reply, &theirs.reply)
        } else if self.compares_events && ours.events != theirs.events {
            differ("events", &ours.events, &theirs.events)
        } else if ours.messages != theirs.messages {
            differ("messages", &ours.messages, &theirs.messages)
        } else {
            None
        }
    }

    fn accepts(&self, ours: &Value, theirs: &Value) -> bool {
        match self.compare {
            Compare::Custom(agree) if !ours.is_error() && !theirs.is_error() => agree(ours, theirs),
            Compare::Exact | Compare::Custom(_) => ours == theirs,
            Compare::Unordered => ours.sorted(1) == theirs.sorted(1),
            Compare::UnorderedPairs => {
                let group = if matches!(theirs.elements(), [Value::Many(..), ..]) { 1 } else { 2 };
                ours.sorted(group) == theirs.sorted(group)
            }
        }
    }
}

impl From<Words> for Step {
    fn from(words: Words) -> Step {
        Step { words, compare: Compare::Exact, compares_events: true, for_redis: None }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<String> = self.words.iter().take(40).map(|word| quoted(word)).collect();
        write!(f, "{}{}", words.join(" "), if self.words.len() > words.len() { " …" } else { "" })
    }
}
