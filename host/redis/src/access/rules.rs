//! Which rules for commands a user can have, and how ACL SETUSER adds one.
//!
//! Rules outlive engines, so they can name any module as `@module:NAME`, and can forbid what no engine
//! has yet. A category that is forbidden and not one of Redis is taken for a module.

use outboard_access::{Categories, Described, Dialect, MODULE_PREFIX, Rules};
use outboard_wire::adapter::is_reserved;
use outboard_wire::limits::redis::USER_RULES_BYTES_MAX;

/// The commands that change users. Only a rule with that very name allows one.
pub(crate) const MANAGING: [&str; 2] = ["acl|setuser", "acl|deluser"];

/// One valid rule, in lower case.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) struct Rule(String);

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

/// Checks the rules of a users file. Returns `None` if they limit nothing. A user whose first rule
/// allows something begins with no commands, and any other with all.
pub fn parse_rules<R: AsRef<str>>(rules: &[R]) -> Result<Option<Rules>, RulesError> {
    let list = rules.iter().map(|rule| Rule::parse(rule.as_ref())).collect::<Result<Vec<_>, _>>()?;
    let Some(first) = list.first() else { return Ok(None) };
    let start = (!first.is_about_all()).then_some(if first.allows() { "-@all" } else { "+@all" });
    let rules =
        within_limit(Rules::new(start.into_iter().chain(list.iter().map(|rule| &rule.0[..])), Dialect::Classes))?;
    Ok((!rules.allow_all()).then_some(rules))
}

/// Appends a rule as ACL SETUSER does, and drops those that it overrules.
pub(super) fn with_rule(rules: &Rules, rule: &Rule) -> Result<Rules, RulesError> {
    if rule.is_about_all() {
        let kept = MANAGING.into_iter().filter(|name| rule.allows() && grant(rules, name));
        return Ok(Rules::new([rule.0.clone()].into_iter().chain(kept.map(|name| format!("+{name}"))), Dialect::Redis));
    }
    let others = rules.iter().filter(|earlier| earlier[1..] != rule.0[1..]);
    let rules = Rules::new(others.chain([&rule.0[..]]), rules.dialect());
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
        let name = rule.strip_prefix(['+', '-']).ok_or(RulesError::Invalid)?.to_ascii_lowercase();
        let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
        let is_word = |word: &str| !word.is_empty() && word.bytes().all(is_letter);
        let (sign, allows) = (&rule[..1], rule.starts_with('+'));
        let is_valid = match name.strip_prefix('@') {
            Some(category) if category == "all" || Categories::named(category).is_some() => true,
            Some(category) if let Some(module) = category.strip_prefix(MODULE_PREFIX) => is_word(module),
            Some(module) if !allows && is_word(module) => return Ok(Rule(format!("-@{MODULE_PREFIX}{module}"))),
            Some(_) => return Err(RulesError::UnknownCategory),
            None if allows && is_reserved(name.as_bytes()) => return Err(RulesError::Housekeeping),
            None => name.splitn(2, '|').all(is_word),
        };
        is_valid.then(|| Rule(format!("{sign}{name}"))).ok_or(RulesError::Invalid)
    }

    pub(crate) fn allows(&self) -> bool {
        self.0.starts_with('+')
    }

    /// Returns the command that it names.
    pub(crate) fn command(&self) -> Option<&str> {
        Some(&self.0[1..]).filter(|name| !name.starts_with('@'))
    }

    pub(super) fn is_about_all(&self) -> bool {
        &self.0[1..] == "@all"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Option<Rules>, RulesError> {
        parse_rules(&text.split_whitespace().collect::<Vec<_>>())
    }

    #[test]
    fn the_first_rule_of_a_file_is_about_all_commands() {
        for (text, shown) in [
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
        assert_eq!(parse("+@json"), Err(RulesError::UnknownCategory));
        let hook = outboard_wire::hooks::Hook::ApplyInPatterns.command();
        assert_eq!(parse(&format!("+{hook}")), Err(RulesError::Housekeeping));
        assert_eq!(parse(&"+command ".repeat(500)), Err(RulesError::TooLong));
    }
}
