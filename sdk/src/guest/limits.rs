//! The limits of a user as words before a command. The hooks of `access` take this form, and timers
//! are stored in it.

use crate::bindings::exports::outboard::engine::access::Refusal;
use crate::bindings::outboard::engine::types::{Category, Rule, Subject, UserLimits};
use crate::hooks::name;

/// The commands that run a write within rules and within patterns.
pub(crate) const WRITING: [&str; 2] = [name::RULES, name::PATTERNS];
/// The same for a read.
pub(crate) const READING: [&str; 2] = [name::RULES_RO, name::PATTERNS_RO];

/// Rules and key patterns, each with spaces between them.
#[derive(Clone, Default, Eq, PartialEq)]
pub(crate) struct Limits {
    pub(crate) rules: Option<Vec<u8>>,
    pub(crate) patterns: Option<Vec<u8>>,
}

impl From<UserLimits> for Limits {
    fn from(UserLimits { patterns, rules }: UserLimits) -> Limits {
        let rules = rules.map(|rules| rules.iter().map(rule).collect::<Vec<_>>().join(&b' '));
        Limits { rules, patterns: patterns.map(|patterns| patterns.join(&b' ')) }
    }
}

fn rule(Rule { allows, subject }: &Rule) -> Vec<u8> {
    let subject = match subject {
        Subject::All => "@all",
        Subject::Category(Category::Read) => "@read",
        Subject::Category(Category::Write) => "@write",
        Subject::Category(Category::Scripting) => "@scripting",
        Subject::Category(Category::Pubsub) => "@pubsub",
        Subject::Category(Category::Admin) => "@admin",
        Subject::Category(Category::Connection) => "@connection",
        Subject::Category(Category::Transaction) => "@transaction",
        Subject::Command(name) => name,
    };
    [if *allows { b"+" } else { b"-" }, subject.as_bytes()].concat()
}

impl Limits {
    /// Separates the words of a timer into its limits and its command.
    pub(crate) fn split(mut words: &[Vec<u8>]) -> (Limits, &[Vec<u8>]) {
        let [rules, patterns] = WRITING.map(|wrapper| match words {
            [name, limit, rest @ ..] if !rest.is_empty() && name.eq_ignore_ascii_case(wrapper.as_bytes()) => {
                words = rest;
                Some(limit.clone())
            }
            _ => None,
        });
        (Limits { rules, patterns }, words)
    }

    /// Adds a refusal of writes as the last rule.
    pub(super) fn refusing(mut self, refusal: Option<Refusal>) -> Limits {
        let last = match refusal {
            None => return self,
            Some(Refusal::NoReplicas) => " !@noreplicas".to_owned(),
            Some(Refusal::OutOfMemory(allowed)) => format!(" !@oom={}", allowed.join(",")),
        };
        self.rules.get_or_insert_with(|| b"+@all".to_vec()).extend(last.bytes());
        self
    }

    /// Returns the words of a command behind these limits.
    pub(crate) fn wrap(self, wrappers: [&str; 2], command: impl IntoIterator<Item = Vec<u8>>) -> Vec<Vec<u8>> {
        let mut words = Vec::with_capacity(8);
        for (wrapper, limit) in wrappers.into_iter().zip([self.rules, self.patterns]) {
            if let Some(limit) = limit {
                words.extend([wrapper.into(), limit]);
            }
        }
        words.extend(command);
        words
    }
}
