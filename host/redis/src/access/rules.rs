//! The rules that limit a user to certain commands, such as `+order +get` or `-@dangerous`.
//!
//! As in Redis, the last rule that names a command, its first word or one of its categories decides.
//! Rules from `ACL SETUSER` have the categories of Redis. In a users file, seven of them have another
//! meaning: each command is in one of these *classes*, and `@all` does not concern the two classes
//! that libraries use by themselves.
//!
//! The commands of a module of the engine are in the category `@module:NAME`. Rules outlive engines,
//! so they can name any module. `ACL SETUSER` also takes `@NAME` for one that is running.
//!
//! `engines/redis-commands/src/scripts/rules.rs` knows only the classes. So a script gets further
//! rules for the commands about which the engine would decide otherwise.

use super::categories::Categories;
use outboard_wire::adapter::is_reserved;
use outboard_wire::limits::redis::USER_RULES_BYTES_MAX;
use std::fmt;

/// The commands that change users. Only a rule with that very name allows one.
pub(crate) const MANAGING: [&str; 2] = ["acl|setuser", "acl|deluser"];

/// Precedes the name of a module in its category.
pub(crate) const MODULE_PREFIX: &str = "module:";

/// The commands that a user may run.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Rules {
    /// The first one is about `@all`.
    list: Vec<Rule>,
    pub(super) dialect: Dialect,
}

/// What the categories in rules mean.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Dialect {
    File,
    Redis,
}

/// One rule.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct Rule {
    pub(super) allows: bool,
    subject: Subject,
}

#[derive(Clone, Eq, PartialEq, Debug)]
enum Subject {
    All,
    Category(Categories),
    /// In lower case.
    Module(String),
    /// In lower case.
    Command(String),
}

/// What rules can say about a command.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Described<'a> {
    /// The name of a subcommand has a `|`.
    pub(crate) name: &'a str,
    /// Its categories in Redis. Without any, only a rule with its name forbids it.
    pub(crate) categories: Categories,
    /// Its class. If it has two, both must be allowed.
    pub(crate) classes: Categories,
    /// The name of the module that has it.
    pub(crate) module: Option<&'a str>,
}

/// Why rules are invalid. A word of a users file may be a misplaced password, so none is shown.
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum RulesError {
    /// A rule has no sign or no valid name.
    #[error("a rule for commands is + or - and one name, such as +get, +order|place or -@write")]
    Invalid,
    /// A category does not exist.
    #[error("the categories of commands are @all, those of Redis, such as @read and @dangerous, and @module:NAME")]
    UnknownCategory,
    /// A rule allows a command that only nodes run.
    #[error("a user that is limited to certain commands cannot run the hooks of an engine; remove that rule")]
    Housekeeping,
    /// All together are too long.
    #[error("the rules of a user have at most {USER_RULES_BYTES_MAX} bytes together; use categories such as +@read")]
    TooLong,
}

impl Rules {
    /// Checks the rules of a users file. Returns `None` if they limit nothing. A user whose first
    /// rule allows something begins with no commands, and any other with all.
    pub fn new<R: AsRef<str>>(rules: &[R]) -> Result<Option<Rules>, RulesError> {
        let mut list = rules.iter().map(|rule| Rule::parse(rule.as_ref())).collect::<Result<Vec<_>, _>>()?;
        if let Some(first) = list.first().filter(|first| first.subject != Subject::All) {
            list.insert(0, Rule { allows: !first.allows, subject: Subject::All });
        }
        let rules = Rules { list, dialect: Dialect::File }.within_limit()?;
        Ok((!rules.list.is_empty() && !rules.allow_all()).then_some(rules))
    }

    /// `+@all` or `-@all`.
    pub(super) fn all(allows: bool, dialect: Dialect) -> Rules {
        Rules { list: vec![Rule { allows, subject: Subject::All }], dialect }
    }

    /// Appends a rule as ACL SETUSER does, and drops those that it overrules.
    pub(super) fn push(&mut self, rule: Rule) {
        if rule.is_about_all() {
            let kept = MANAGING.into_iter().filter(|name| rule.allows && self.grant(&Described::managing(name)));
            let kept: Vec<Rule> =
                kept.map(|name| Rule { allows: true, subject: Subject::Command(name.into()) }).collect();
            *self = Rules { list: [rule].into_iter().chain(kept).collect(), dialect: Dialect::Redis };
        } else {
            self.list.retain(|earlier| earlier.subject != rule.subject);
            self.list.push(rule);
            // A later rule could replace the one that has taken such a right away.
            let lost = MANAGING.map(|name| (!self.grant(&Described::managing(name))).then_some(name));
            self.list.retain(|rule| !(rule.allows && rule.command().is_some() && lost.contains(&rule.command())));
        }
    }

    pub(super) fn within_limit(self) -> Result<Rules, RulesError> {
        if self.to_string().len() > USER_RULES_BYTES_MAX { Err(RulesError::TooLong) } else { Ok(self) }
    }

    /// Returns whether they are only `+@all`.
    pub(crate) fn allow_all(&self) -> bool {
        matches!(self.list[..], [Rule { allows: true, subject: Subject::All }])
    }

    pub(crate) fn are_of_file(&self) -> bool {
        self.dialect == Dialect::File
    }

    /// Returns whether the user may run a command.
    pub(crate) fn allow(&self, command: &Described<'_>) -> bool {
        self.allow_in(self.dialect, command)
    }

    /// Returns whether an engine, which knows only classes, would let a script call the command.
    pub(crate) fn allow_by_class(&self, command: &Described<'_>) -> bool {
        self.allow_in(Dialect::File, &Described { categories: Categories::NONE, module: None, ..*command })
    }

    /// Returns whether a rule with exactly the command's name allows it, and no later one forbids it.
    pub(crate) fn grant(&self, command: &Described<'_>) -> bool {
        let is_express = |rule: &Rule| matches!(&rule.subject, Subject::Command(name) if name == command.name);
        let mut matching = self.matching(command, command.categories, false);
        matching.find(|rule| !rule.allows || is_express(rule)).is_some_and(|rule| rule.allows)
    }

    /// Returns whether a rule allows the command by its name or its first word.
    pub(crate) fn name(&self, command: &Described<'_>) -> bool {
        let mut matching = self.matching(command, command.categories, false);
        let last = matching.find(|rule| !rule.allows || rule.command().is_some());
        last.is_some_and(|rule| rule.allows)
    }

    fn allow_in(&self, dialect: Dialect, command: &Described<'_>) -> bool {
        use Categories as C;
        let decide = |categories, is_basic| {
            self.matching(command, categories, is_basic).next().map_or(is_basic, |rule| rule.allows)
        };
        if dialect == Dialect::Redis {
            return decide(command.categories, command.categories == C::NONE);
        }
        let basic = C::CONNECTION | C::TRANSACTION;
        let others = command.categories.without(basic | C::READ | C::WRITE | C::SCRIPTING | C::PUBSUB | C::ADMIN);
        command.classes.each().all(|class| decide(class | others, class.overlaps(basic)))
    }

    /// Returns the rules about a command, the last one first. `@all` does not concern a basic command.
    fn matching(&self, command: &Described<'_>, categories: Categories, is_basic: bool) -> impl Iterator<Item = &Rule> {
        let Described { name, module, .. } = *command;
        let first_word = name.split_once('|').map_or(name, |(first, _)| first);
        self.list.iter().rev().filter(move |rule| match &rule.subject {
            Subject::All => !is_basic,
            Subject::Category(category) => category.overlaps(categories),
            Subject::Module(named) => module == Some(named),
            Subject::Command(named) => named.eq_ignore_ascii_case(name) || named.eq_ignore_ascii_case(first_word),
        })
    }
}

impl Described<'_> {
    /// Describes one of [`MANAGING`].
    pub(crate) fn managing(name: &str) -> Described<'_> {
        Described {
            name,
            categories: Categories::of_command(name).expect("Redis has it"),
            classes: Categories::ADMIN,
            module: None,
        }
    }
}

impl Rule {
    pub(crate) fn parse(rule: &str) -> Result<Rule, RulesError> {
        let name = rule.strip_prefix(['+', '-']).ok_or(RulesError::Invalid)?.to_ascii_lowercase();
        let allows = rule.starts_with('+');
        let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
        let subject = match name.strip_prefix('@') {
            Some("all") => Subject::All,
            Some(category) if let Some(module) = category.strip_prefix(MODULE_PREFIX) => {
                let is_valid = !module.is_empty() && module.bytes().all(is_letter);
                is_valid.then(|| Subject::Module(module.to_owned())).ok_or(RulesError::Invalid)?
            }
            Some(category) => Subject::Category(Categories::named(category).ok_or(RulesError::UnknownCategory)?),
            None if allows && is_reserved(name.as_bytes()) => return Err(RulesError::Housekeeping),
            None if name.splitn(2, '|').all(|word| !word.is_empty() && word.bytes().all(is_letter)) => {
                Subject::Command(name)
            }
            None => return Err(RulesError::Invalid),
        };
        Ok(Rule { allows, subject })
    }

    /// Returns the command that it names, in lower case.
    pub(crate) fn command(&self) -> Option<&str> {
        if let Subject::Command(name) = &self.subject { Some(name) } else { None }
    }

    pub(super) fn is_about_all(&self) -> bool {
        self.subject == Subject::All
    }
}

/// Shows the rules as a users file, ACL LIST and a context word have them: `-@all +get`.
impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, Rule { allows, subject }) in self.list.iter().enumerate() {
            write!(f, "{}{}", if place == 0 { "" } else { " " }, if *allows { '+' } else { '-' })?;
            match subject {
                Subject::All => f.write_str("@all")?,
                Subject::Category(category) => category.names().try_for_each(|name| write!(f, "@{name}"))?,
                Subject::Module(name) => write!(f, "@{MODULE_PREFIX}{name}")?,
                Subject::Command(name) => f.write_str(name)?,
            }
        }
        Ok(())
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
            ("GET", Categories::READ),
            ("SET", Categories::WRITE),
            ("ORDER|PLACE", Categories::WRITE),
            ("ORDER|SHOW", Categories::READ),
            ("info", Categories::CONNECTION),
        ];
        let commands = commands.map(|(name, classes)| Described {
            name,
            classes,
            module: name.starts_with("ORDER").then_some("shop"),
            categories: Categories::of_command(&name.to_lowercase()).unwrap_or(classes),
        });
        for (text, allowed) in [
            ("+GET", "GET info"),
            ("-set", "GET ORDER|PLACE ORDER|SHOW info"),
            ("+order -order|place", "ORDER|SHOW info"),
            ("-@write +order|place -info", "GET ORDER|PLACE ORDER|SHOW"),
            ("+order|place -@write +@read", "GET ORDER|SHOW info"),
            ("+set -@all", "info"),
            ("+order|place -@connection", "ORDER|PLACE"),
            ("+@module:Shop -@write", "ORDER|SHOW info"),
            ("-@module:shop -@module:other +order|show", "GET SET ORDER|SHOW info"),
            ("+@string -@dangerous", "GET SET"),
            ("+@all -@dangerous -@fast +info", "SET ORDER|PLACE ORDER|SHOW info"),
        ] {
            let rules = parse(text).expect("valid").expect("they limit");
            let names = commands.iter().filter(|command| rules.allow(command)).map(|command| command.name);
            assert_eq!(names.collect::<Vec<_>>().join(" "), allowed, "{text}");
            assert_eq!(parse(&rules.to_string()), Ok(Some(rules)));
        }
        assert_eq!([parse(""), parse("+@all")], [Ok(None), Ok(None)]);
    }

    #[test]
    fn only_its_own_name_grants_a_command_that_changes_users() {
        for (text, is_granted) in [
            ("+@all +@admin +acl", false),
            ("+acl|deluser", false),
            ("+acl|setuser", true),
            ("+acl|setuser +@all +acl", true),
            ("+acl|setuser -@dangerous +@all", false),
            ("+acl|setuser -acl", false),
            ("+acl|setuser -acl +acl", false),
            ("+acl|setuser -@dangerous +@dangerous", false),
        ] {
            let mut changed = Rules::all(false, Dialect::Redis);
            text.split(' ').for_each(|rule| changed.push(Rule::parse(rule).expect("valid")));
            for rules in [parse(text).expect("valid").expect("they limit"), changed] {
                assert_eq!(rules.grant(&Described::managing("acl|setuser")), is_granted, "{text}");
            }
        }
    }

    #[test]
    fn malformed_rules_are_refused() {
        for text in ["get", "+", "+a|", "+a|b|c", "+get,set", "+g*", "+\u{e4}", "\u{e4}", "+a\0"] {
            assert_eq!(parse(text), Err(RulesError::Invalid), "{text}");
        }
        assert_eq!(parse("-@json"), Err(RulesError::UnknownCategory));
        let hook = outboard_wire::hooks::Hook::ApplyInPatterns.command();
        assert_eq!(parse(&format!("+{hook}")), Err(RulesError::Housekeeping));
        assert_eq!(parse(&"+command ".repeat(500)), Err(RulesError::TooLong));
    }
}
