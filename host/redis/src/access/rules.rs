//! The rules that limit a user to certain commands, such as `+order +get` or `-flushall`.
//!
//! As in Redis, the last rule that names a command, its first word or its category decides. A user
//! whose first rule allows something begins with no commands, and any other with all. Unlike in
//! Redis, `@all` does not concern the commands that libraries send by themselves.
//!
//! `engines/redis-commands/src/scripts/rules.rs` reads the rules in the same way for the commands
//! that a script calls.

use outboard_wire::adapter::is_reserved;
use outboard_wire::limits::redis::USER_RULES_BYTES_MAX;
use std::fmt;
use std::sync::Arc;

const ALL: &str = "@all";

/// The commands that a user may run. Cheap to clone.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Rules(
    /// In lower case and separated by spaces, as in a context word. The first one is about `@all`.
    Arc<str>,
);

/// Why rules are invalid. A word of a users file may be a misplaced password, so none is shown.
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum RulesError {
    /// A rule has no sign or no valid name.
    #[error("a rule for commands is + or - and one name, such as +get, +order|place or -@write")]
    Invalid,
    /// A category does not exist.
    #[error(
        "the categories of commands are @all, @read, @write, @scripting, @pubsub, @admin, @connection and @transaction"
    )]
    UnknownCategory,
    /// A rule allows a command that only nodes run.
    #[error("a user that is limited to certain commands cannot run the hooks of an engine; remove that rule")]
    Housekeeping,
    /// All together are too long.
    #[error("the rules of a user have at most {USER_RULES_BYTES_MAX} bytes together; use categories such as +@read")]
    TooLong,
}

/// A group of commands. Each command is in one.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Category {
    Read,
    Write,
    Scripting,
    PubSub,
    /// Commands of the listener that concern other clients.
    Admin,
    /// Commands that set up a connection or describe the server.
    Connection,
    Transaction,
}

const CATEGORIES: [(Category, &str); 7] = [
    (Category::Read, "@read"),
    (Category::Write, "@write"),
    (Category::Scripting, "@scripting"),
    (Category::PubSub, "@pubsub"),
    (Category::Admin, "@admin"),
    (Category::Connection, "@connection"),
    (Category::Transaction, "@transaction"),
];

impl Rules {
    /// Checks a list of rules. Returns `None` if they limit nothing.
    pub fn new<R: AsRef<str>>(rules: &[R]) -> Result<Option<Rules>, RulesError> {
        let mut rules: Vec<String> = rules.iter().map(|rule| rule.as_ref().to_ascii_lowercase()).collect();
        rules.iter().try_for_each(|rule| check(rule))?;
        if let Some(first) = rules.first().filter(|first| &first[1..] != ALL) {
            rules.insert(0, format!("{}{ALL}", if first.starts_with('+') { '-' } else { '+' }));
        }
        let joined = rules.join(" ");
        if joined.len() > USER_RULES_BYTES_MAX {
            return Err(RulesError::TooLong);
        }
        Ok((!matches!(&*joined, "" | "+@all")).then(|| Rules(joined.into())))
    }

    /// Returns the rules as a context word has them.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// Returns whether the user may run a command. The name of a subcommand has a `|`.
    pub(crate) fn allow(&self, name: &str, category: Category) -> bool {
        let is_basic = matches!(category, Category::Connection | Category::Transaction);
        let category = CATEGORIES.iter().find(|(known, _)| *known == category).map_or("", |(_, name)| name);
        let subjects = [name, name.split('|').next().unwrap_or(name), category, if is_basic { category } else { ALL }];
        let mut rules = self.0.rsplit(' ').map(|rule| rule.split_at(1));
        let last = rules.find(|(_, subject)| subjects.iter().any(|known| known.eq_ignore_ascii_case(subject)));
        last.map_or(is_basic, |(sign, _)| sign == "+")
    }
}

fn check(rule: &str) -> Result<(), RulesError> {
    let subject = rule.strip_prefix(['+', '-']).ok_or(RulesError::Invalid)?;
    let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    if subject.starts_with('@') {
        let is_known = subject == ALL || CATEGORIES.iter().any(|(_, name)| *name == subject);
        if is_known { Ok(()) } else { Err(RulesError::UnknownCategory) }
    } else if rule.starts_with('+') && is_reserved(subject.as_bytes()) {
        Err(RulesError::Housekeeping)
    } else if subject.splitn(2, '|').all(|word| !word.is_empty() && word.bytes().all(is_letter)) {
        Ok(())
    } else {
        Err(RulesError::Invalid)
    }
}

/// Shows the rules as a users file and ACL LIST have them: `-@all +get`.
impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Option<Rules>, RulesError> {
        Rules::new(&text.split_whitespace().collect::<Vec<_>>())
    }

    #[test]
    fn the_last_rule_that_names_a_command_decides() {
        let commands = [
            ("GET", Category::Read),
            ("SET", Category::Write),
            ("ORDER|PLACE", Category::Write),
            ("ORDER|SHOW", Category::Read),
            ("info", Category::Connection),
        ];
        for (text, allowed) in [
            ("+GET", "GET info"),
            ("-set", "GET ORDER|PLACE ORDER|SHOW info"),
            ("+order -order|place", "ORDER|SHOW info"),
            ("-@write +order|place -info", "GET ORDER|PLACE ORDER|SHOW"),
            ("+order|place -@write +@read", "GET ORDER|SHOW info"),
            ("+set -@all", "info"),
            ("+order|place -@connection", "ORDER|PLACE"),
        ] {
            let rules = parse(text).expect("valid").expect("they limit");
            let names = commands.iter().filter(|(name, category)| rules.allow(name, *category)).map(|(name, _)| *name);
            assert_eq!(names.collect::<Vec<_>>().join(" "), allowed, "{text}");
            assert_eq!(parse(&rules.to_string()), Ok(Some(rules)));
        }
        assert_eq!([parse(""), parse("+@all")], [Ok(None), Ok(None)]);
    }

    #[test]
    fn malformed_rules_are_refused() {
        for text in ["get", "+", "+a|", "+a|b|c", "+get,set", "+g*", "+\u{e4}", "\u{e4}", "+a\0"] {
            assert_eq!(parse(text), Err(RulesError::Invalid), "{text}");
        }
        assert_eq!(parse("-@dangerous"), Err(RulesError::UnknownCategory));
        let hook = outboard_wire::hooks::Hook::ApplyInPatterns.command();
        assert_eq!(parse(&format!("+{hook}")), Err(RulesError::Housekeeping));
        assert_eq!(parse(&"+command ".repeat(500)), Err(RulesError::TooLong));
    }
}
