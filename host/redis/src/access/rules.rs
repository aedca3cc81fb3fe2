//! Which rules for commands a user can have, and how ACL SETUSER adds one.
//!
//! Parsing a rule does not check its name, because stored rules outlive engines. Each way in which
//! a new rule arrives checks it with [`Rule::check`].

use super::names::{NameError, Names};
use outboard_access::{Categories, Described, Dialect, MODULE_PREFIX, Rules};
use outboard_wire::adapter::is_reserved;
use outboard_wire::limits::redis::USER_RULES_BYTES_MAX;

/// The commands that change users. Only a rule with that very name allows one.
pub(crate) const MANAGING: [&str; 2] = ["acl|setuser", "acl|deluser"];

/// Precedes a name that is meant as it stands, although the node may not know it.
const ENGINE_PREFIX: &str = "engine:";

/// One well-formed rule.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct Rule {
    /// The sign and the name, in lower case.
    text: String,
    has_engine_prefix: bool,
}

/// The checked rules of one line of a users file.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct FileRules {
    /// `None` if they limit nothing.
    pub(super) rules: Option<Rules>,
    /// The rules as the line has them.
    pub words: Vec<String>,
    /// The rules with a name that only an engine can confirm.
    pub unverified: Vec<String>,
}

/// Why rules are invalid. A word of a users file may be a misplaced password, so none is shown.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum RulesError {
    /// A rule has no sign or no valid name.
    #[error("a rule for commands is + or - and one name, such as +get, +order|place or -@write")]
    Invalid,
    /// A command or a category does not exist.
    #[error(transparent)]
    Name(#[from] NameError),
    /// A rule allows a command that only nodes run.
    #[error("a user that is limited to certain commands cannot run the hooks of an engine; remove that rule")]
    Housekeeping,
    /// All together are too long.
    #[error("the rules of a user have at most {USER_RULES_BYTES_MAX} bytes together; use categories such as +@read")]
    TooLong,
}

/// Checks the rules of a users file, as far as that is possible without the engine. A user whose
/// first rule allows something begins with no commands, and any other with all.
pub fn parse_rules<R: AsRef<str>>(rules: &[R]) -> Result<FileRules, RulesError> {
    let names = Names::default();
    let parse = |text: &str| match text.strip_prefix("-@") {
        Some(module) if names.has_module(module) => Rule::parse(&format!("-@{MODULE_PREFIX}{module}")),
        Some(_) | None => Rule::parse(text),
    };
    let mut list = rules.iter().map(|rule| parse(rule.as_ref())).collect::<Result<Vec<_>, _>>()?;
    match list.first() {
        Some(first) if first.is_about_all() => {}
        Some(first) if first.allows() => list.insert(0, Rule::parse("-@all")?),
        Some(_) | None => list.insert(0, Rule::parse("+@all")?),
    }
    let rules = within_limit(Rules::new(list.iter().map(|rule| &rule.text), Dialect::Classes))?;

    let mut unverified = Vec::new();
    for rule in &list {
        match rule.check(&names) {
            Ok(()) => {}
            Err(error) if error.is_certain() => return Err(error.into()),
            Err(_) => unverified.push(rule.text.clone()),
        }
    }
    let rules = (!rules.allow_all()).then_some(rules);
    let words = list.iter().filter(|_| rules.is_some()).map(Rule::word).collect();
    Ok(FileRules { rules, words, unverified })
}

/// Appends a rule as ACL SETUSER does, and drops those that it overrules.
pub(super) fn with_rule(rules: &Rules, rule: &Rule) -> Result<Rules, RulesError> {
    if rule.is_about_all() {
        let kept = MANAGING.into_iter().filter(|name| rule.allows() && grant(rules, name));
        return Ok(Rules::new(
            [rule.text.clone()].into_iter().chain(kept.map(|name| format!("+{name}"))),
            Dialect::Redis,
        ));
    }
    let others = rules.iter().filter(|earlier| earlier[1..] != rule.text[1..]);
    let rules = Rules::new(others.chain([&rule.text[..]]), rules.dialect());
    // A later rule could replace the one that has taken such a right away.
    let is_lost =
        |rule: &str| rule.strip_prefix('+').is_some_and(|name| MANAGING.contains(&name) && !grant(&rules, name));
    within_limit(Rules::new(rules.iter().filter(|rule| !is_lost(rule)), rules.dialect()))
}

/// Returns whether rules allow one of [`MANAGING`].
pub(crate) fn grant(rules: &Rules, name: &str) -> bool {
    rules.grant(&Described::of_listener(name, Categories::ADMIN))
}

fn within_limit(rules: Rules) -> Result<Rules, RulesError> {
    if rules.to_string().len() > USER_RULES_BYTES_MAX { Err(RulesError::TooLong) } else { Ok(rules) }
}

impl Rule {
    pub(crate) fn parse(rule: &str) -> Result<Rule, RulesError> {
        let word = rule.strip_prefix(['+', '-']).ok_or(RulesError::Invalid)?.to_ascii_lowercase();
        let name = word.strip_prefix(ENGINE_PREFIX).unwrap_or(&word);
        let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
        let is_word = |word: &str| !word.is_empty() && word.bytes().all(is_letter);
        let (sign, allows) = (&rule[..1], rule.starts_with('+'));
        let is_valid = match name.strip_prefix('@') {
            Some(category) if let Some(module) = category.strip_prefix(MODULE_PREFIX) => is_word(module),
            // No engine can add a category of this form.
            Some(_) => Names::default().check(name).map(|()| true)?,
            None if allows && is_reserved(name.as_bytes()) => return Err(RulesError::Housekeeping),
            None => name.splitn(2, '|').all(is_word),
        };
        let rule = Rule { text: format!("{sign}{name}"), has_engine_prefix: name.len() < word.len() };
        is_valid.then_some(rule).ok_or(RulesError::Invalid)
    }

    /// Checks that its command or category exists.
    pub(crate) fn check(&self, names: &Names) -> Result<(), NameError> {
        if self.has_engine_prefix { Ok(()) } else { names.check(&self.text[1..]) }
    }

    /// Returns the word from which [`Rule::parse`] makes this rule.
    fn word(&self) -> String {
        let (sign, name) = self.text.split_at(1);
        [sign, if self.has_engine_prefix { ENGINE_PREFIX } else { "" }, name].concat()
    }

    pub(crate) fn allows(&self) -> bool {
        self.text.starts_with('+')
    }

    /// Returns the command that it names.
    pub(crate) fn command(&self) -> Option<&str> {
        Some(&self.text[1..]).filter(|name| !name.starts_with('@'))
    }

    pub(super) fn is_about_all(&self) -> bool {
        &self.text[1..] == "@all"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Option<Rules>, RulesError> {
        parse_rules(&text.split_whitespace().collect::<Vec<_>>()).map(|checked| checked.rules)
    }

    #[test]
    fn the_first_rule_of_a_file_is_about_all_commands() {
        for (text, shown) in [
            ("-engine:Order", "+@all -order"),
            ("+GET", "-@all +get"),
            ("-set +@module:Shop", "+@all -set +@module:shop"),
            ("+@all -@timeseries -ts.add", "+@all -@module:timeseries -ts.add"),
        ] {
            let rules = parse(text).expect("valid").expect("they limit");
            assert_eq!((rules.to_string(), parse(shown)), (shown.to_owned(), Ok(Some(rules))));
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
            let add = |rules, rule| with_rule(&rules, &Rule::parse(rule).expect("valid")).expect("short");
            let changed = text.split(' ').fold(Rules::all(false, Dialect::Redis), add);
            for rules in [parse(text).expect("valid").expect("they limit"), changed] {
                assert_eq!(grant(&rules, "acl|setuser"), is_granted, "{text}");
            }
        }
    }

    #[test]
    fn malformed_rules_are_refused() {
        for text in ["get", "+", "+a|", "+a|b|c", "+get,set", "+g*", "+\u{e4}", "\u{e4}", "+a\0"] {
            assert_eq!(parse(text), Err(RulesError::Invalid), "{text}");
        }
        for text in ["+@json", "-@dangerus", "-@shop", "-flushal", "+hgetal", "-config|nothing", "-select|1"] {
            assert!(matches!(parse(text), Err(RulesError::Name(_))), "{text}");
        }
        let hook = outboard_wire::hooks::Hook::ApplyInPatterns.command();
        assert_eq!(parse(&format!("+{hook}")), Err(RulesError::Housekeeping));
        assert_eq!(parse(&"+command ".repeat(500)), Err(RulesError::TooLong));
    }
}
