//! The rules that limit a user to certain commands, such as `+order +get` or `-@dangerous`.
//!
//! As in Redis, the last rule that names a command, its first word or one of its categories decides.
//! The commands of a module are also in the category `@module:NAME`.

use crate::categories::Categories;
use crate::command::Described;
use std::fmt;

/// Precedes the name of a module in its category.
pub const MODULE_PREFIX: &str = "module:";

/// The categories that have another meaning in [`Dialect::Classes`], and those that `@all` leaves out.
const CLASSES: Categories = Categories::union(&[
    BASIC,
    Categories::READ,
    Categories::WRITE,
    Categories::SCRIPTING,
    Categories::PUBSUB,
    Categories::ADMIN,
]);
const BASIC: Categories = Categories::union(&[Categories::CONNECTION, Categories::TRANSACTION]);

/// The commands that a user may run.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Rules {
    /// Separated by spaces. Categories are in lower case.
    text: String,
    dialect: Dialect,
}

/// What the categories in rules mean.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Dialect {
    /// What they mean in Redis.
    Redis,
    /// Seven of them are *classes*: each command is in one, and `@all` does not concern the two that
    /// libraries use by themselves. A users file has this dialect, and an engine knows only classes.
    Classes,
}

impl Rules {
    /// `+@all` or `-@all`.
    pub fn all(allows: bool, dialect: Dialect) -> Rules {
        Rules { text: if allows { "+@all" } else { "-@all" }.to_owned(), dialect }
    }

    /// Takes rules that each begin with `+` or `-`.
    pub fn new<R: AsRef<str>>(rules: impl IntoIterator<Item = R>, dialect: Dialect) -> Rules {
        let mut all = Rules { text: String::new(), dialect };
        rules.into_iter().for_each(|rule| all.push(rule.as_ref()));
        all
    }

    pub(crate) fn push(&mut self, rule: &str) {
        self.text.extend([if self.text.is_empty() { "" } else { " " }, rule]);
    }

    /// Returns each rule with its sign.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.text.split_terminator(' ')
    }

    /// Returns what their categories mean.
    pub fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// Returns whether they are only `+@all`.
    #[inline]
    pub fn allow_all(&self) -> bool {
        self.text == "+@all"
    }

    /// Returns whether the user may run a command.
    pub fn allow(&self, command: &Described<'_>) -> bool {
        let decide = |categories, is_basic| {
            self.matching(command, categories, is_basic).next().map_or(is_basic, |(allows, _)| allows)
        };
        match self.dialect {
            _ if self.allow_all() => true,
            Dialect::Redis => decide(command.categories, command.categories == Categories::NONE),
            Dialect::Classes => {
                let others = command.categories.without(CLASSES);
                command.classes.each().all(|class| decide(class | others, class.overlaps(BASIC)))
            }
        }
    }

    /// Returns whether a rule with exactly the command's name allows it, and no later one forbids it.
    pub fn grant(&self, command: &Described<'_>) -> bool {
        self.allow_by(command, |subject| subject == command.name)
    }

    /// Returns whether a rule allows the command by its name or its first word, and no later one
    /// forbids it.
    pub fn name(&self, command: &Described<'_>) -> bool {
        self.allow_by(command, |subject| !subject.starts_with('@'))
    }

    fn allow_by(&self, command: &Described<'_>, counts: impl Fn(&str) -> bool) -> bool {
        let mut matching = self.matching(command, command.categories, false);
        matching.find(|(allows, subject)| !allows || counts(subject)).is_some_and(|(allows, _)| allows)
    }

    /// Returns the sign and the subject of the rules about a command, the last one first. `@all` does
    /// not concern a basic command.
    fn matching(
        &self,
        command: &Described<'_>,
        categories: Categories,
        is_basic: bool,
    ) -> impl Iterator<Item = (bool, &str)> {
        let Described { name, module, .. } = *command;
        let first_word = name.split_once('|').map_or(name, |(first, _)| first);
        let rules = self.text.as_bytes().rsplit(|byte| *byte == b' ').filter_map(<[u8]>::split_first);
        let is_about = move |subject: &[u8]| match subject {
            b"@all" => !is_basic,
            [b'@', category @ ..] => match category.strip_prefix(MODULE_PREFIX.as_bytes()) {
                Some(named) => module.map(str::as_bytes) == Some(named),
                None => categories.names().any(|own| own.as_bytes() == category),
            },
            named => named.eq_ignore_ascii_case(name.as_bytes()) || named.eq_ignore_ascii_case(first_word.as_bytes()),
        };
        let rules = rules.filter(move |(_, subject)| is_about(subject));
        rules.map(|(sign, subject)| (*sign == b'+', str::from_utf8(subject).unwrap_or_default()))
    }

    /// Returns rules that decide alike about these commands for an engine, which knows only their
    /// names and classes.
    pub fn for_engine<'a>(&self, commands: impl Iterator<Item = Described<'a>>) -> Rules {
        let is_known = |rule: &&str| {
            let category = rule.get(1..).and_then(|subject| subject.strip_prefix('@'));
            category.is_none_or(|name| name == "all" || CLASSES.names().any(|class| class == name))
        };
        let known = Rules::new(self.iter().filter(is_known), Dialect::Classes);
        let mut rules = known.clone();
        for command in commands.filter(|_| !self.allow_all()) {
            let allows = self.allow(&command);
            if allows != known.allow(&Described::in_class(command.name, command.classes)) {
                rules.push(&[if allows { "+" } else { "-" }, &command.name.to_ascii_lowercase()].concat());
            }
        }
        rules
    }
}

/// Shows the rules as a users file and ACL LIST have them: `-@all +get`.
impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_rule_that_names_a_command_decides_also_in_an_engine() {
        let commands = [
            ("GET", Categories::READ),
            ("SET", Categories::WRITE),
            ("ORDER|PLACE", Categories::WRITE),
            ("ORDER|SHOW", Categories::READ),
            ("info", Categories::CONNECTION),
        ];
        let commands = commands.map(|(name, class)| Described {
            module: name.starts_with("ORDER").then_some("shop"),
            categories: Categories::of_command(&name.to_lowercase()).unwrap_or(class),
            ..Described::in_class(name, class)
        });
        for (text, in_classes, in_redis) in [
            ("-@all +get", "GET info", "GET"),
            ("+@all -set", "GET ORDER|PLACE ORDER|SHOW info", "GET ORDER|PLACE ORDER|SHOW info"),
            ("-@all +order -order|place", "ORDER|SHOW info", "ORDER|SHOW"),
            ("+@all -@write +order|place -info", "GET ORDER|PLACE ORDER|SHOW", "GET ORDER|PLACE ORDER|SHOW"),
            ("-@all +order|place -@write +@read", "GET ORDER|SHOW info", "GET ORDER|SHOW"),
            ("-@all +set -@all", "info", ""),
            ("-@all +order|place -@connection", "ORDER|PLACE", "ORDER|PLACE"),
            ("-@all +@module:shop -@write", "ORDER|SHOW info", "ORDER|SHOW"),
            ("+@all -@module:shop -@module:other +order|show", "GET SET ORDER|SHOW info", "GET SET ORDER|SHOW info"),
            ("-@all +@string -@dangerous", "GET SET", "GET SET"),
            ("+@all -@dangerous -@fast -@write +info", "ORDER|SHOW info", "ORDER|SHOW info"),
        ] {
            for (dialect, allowed) in [(Dialect::Classes, in_classes), (Dialect::Redis, in_redis)] {
                let rules = Rules::new(text.split(' '), dialect);
                let names = commands.iter().filter(|command| rules.allow(command)).map(|command| command.name);
                assert_eq!(names.collect::<Vec<_>>().join(" "), allowed, "{text}");
                let of_engine = rules.for_engine(commands.into_iter());
                for command in commands {
                    let seen = Described::in_class(command.name, command.classes);
                    assert_eq!(of_engine.allow(&seen), rules.allow(&command), "{of_engine}");
                }
            }
        }
    }
}
