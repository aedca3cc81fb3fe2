//! Compares what two versions of a user allow.
//!
//! The comparison uses only the texts of patterns and rules, so that it holds for every engine. In
//! doubt, it says that a version has more.

use super::rules::{MANAGING, grant};
use super::user::User;
use outboard_access::{Access, Channels, Limits, Patterns, Rules};

/// What one version of a user has, and another lacks. The text completes "the user would".
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub(super) enum Gain {
    #[error("need no password any more")]
    NoPassword,
    #[error("be turned on")]
    Login,
    #[error("get another password")]
    Password,
    #[error("get further keys or channels")]
    Names,
    #[error("get rules that may allow further commands")]
    Commands,
}

/// Returns something that a user gains by a change.
pub(super) fn gain(before: &User, after: &User) -> Option<Gain> {
    if after.is_on && after.needs_no_password && !before.needs_no_password {
        Some(Gain::NoPassword)
    } else if after.is_on && !before.is_on {
        Some(Gain::Login)
    } else if !has_passwords_of(before, after) && !before.needs_no_password {
        Some(Gain::Password)
    } else if !before.rights.show_all_of(&after.rights) {
        Some(Gain::Names)
    } else if before.rights.is_reader && !after.rights.is_reader || !has_commands_of(&before.rights, &after.rights) {
        Some(Gain::Commands)
    } else {
        None
    }
}

/// Returns whether a user has all passwords of the other one.
pub(super) fn has_passwords_of(user: &User, other: &User) -> bool {
    other.passwords.iter().all(|password| user.passwords.contains(password))
}

/// Returns the narrower keys, channels and commands of two limits. Where neither has all that the
/// other has, the result has those of `otherwise`.
pub(super) fn narrower(first: &Limits, second: &Limits, otherwise: &Limits) -> Limits {
    let choose = |has_all_of: fn(&Limits, &Limits) -> bool| {
        if has_all_of(second, first) {
            first
        } else if has_all_of(first, second) {
            second
        } else {
            otherwise
        }
    };
    let keys = choose(|wide, narrow| covers(wide.keys.as_ref(), narrow.keys.as_ref())).keys.clone();
    let rules = choose(has_commands_of).rules.clone();

    // Channels that follow the keys would change with them.
    let channels = if first.channels == second.channels {
        first.channels.clone()
    } else {
        let patterns =
            choose(|wide, narrow| covers(wide.channel_patterns(), narrow.channel_patterns())).channel_patterns();
        patterns.map_or(Channels::All, |patterns| Channels::Only(patterns.globs(Access::BOTH).collect()))
    };
    Limits { is_reader: first.is_reader || second.is_reader, keys, channels, rules }
}

/// As patterns, `None` matches every name.
fn covers(wide: Option<&Patterns>, narrow: Option<&Patterns>) -> bool {
    wide.is_none_or(|wide| narrow.is_some_and(|narrow| wide.covers_all(narrow)))
}

fn has_commands_of(wide: &Limits, narrow: &Limits) -> bool {
    if !wide.rules.allow_all() {
        return wide.rules.dialect() == narrow.rules.dialect() && is_narrowed(&wide.rules, &narrow.rules);
    }
    // `+@all` lacks the commands that need a rule with their name. With key patterns, there are
    // more of those.
    let names_command = |rule: &str| rule.starts_with('+') && !rule.starts_with("+@");
    match wide.keys {
        None => !MANAGING.iter().any(|name| grant(&narrow.rules, name)),
        Some(_) => !narrow.rules.iter().any(names_command),
    }
}

/// Returns whether rules result from wider ones by adding rules that forbid, and dropping rules
/// that allow.
fn is_narrowed(wide: &Rules, narrow: &Rules) -> bool {
    let (wide, narrow) = (Vec::from_iter(wide.iter()), Vec::from_iter(narrow.iter()));
    let (mut wide, mut narrow) = (&wide[..], &narrow[..]);
    loop {
        match (wide, narrow) {
            ([], []) => return true,
            ([own, rest @ ..], [other, others @ ..]) if own == other => (wide, narrow) = (rest, others),
            (_, [other, others @ ..]) if other.starts_with('-') && !wide.contains(other) => narrow = others,
            ([own, rest @ ..], _) if own.starts_with('+') => wide = rest,
            (_, [other, others @ ..]) if other.starts_with('-') => narrow = others,
            _ => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_access::{Categories, Described, Dialect};

    #[test]
    fn no_comparison_overlooks_a_key_a_channel_or_a_command() {
        let words: Vec<&str> = "~* ~a* ~ab* %R~a* %W~b &* &a* &b +@all -@all +@read -@read -@write +@string \
            -@dangerous +get -get +set -set +config -config|set +info -ping +acl|setuser"
            .split_whitespace()
            .collect();
        let commands = [
            ("get", Categories::READ),
            ("keys", Categories::READ),
            ("set", Categories::WRITE),
            ("flushall", Categories::WRITE),
            ("config|get", Categories::CONNECTION),
            ("config|set", Categories::ADMIN),
            ("info", Categories::CONNECTION),
            ("ping", Categories::CONNECTION),
        ];
        let rights = |limits: &Limits| -> Vec<bool> {
            let names = ["a", "abc", "b", "c"].map(str::as_bytes);
            let keys = names.iter().flat_map(|key| [Access::READ, Access::WRITE].map(|it| limits.has_key(key, it)));
            let commands = commands.map(|(name, class)| limits.rules.allow(&Described::of_listener(name, class)));
            let manages = grant(&limits.rules, "acl|setuser");
            keys.chain(names.map(|name| limits.has_channel(name))).chain(commands).chain([manages]).collect()
        };
        let is_within = |a: &Limits, b: &Limits| rights(a).into_iter().zip(rights(b)).all(|(a, b)| a <= b);

        let mut random = outboard_raft::SplitMix64::new(7);
        let mut without_gain = 0;
        for _ in 0..3_000 {
            let [before, after] = [(); 2].map(|()| {
                let dialect = if random.below(4) == 0 { Dialect::Classes } else { Dialect::Redis };
                let start = ["+@all", "-@all"][random.below(2) as usize];
                let further =
                    Vec::from_iter((0..random.below(5)).map(|_| words[random.below(words.len() as u64) as usize]));
                User { rights: Limits::parse([start].into_iter().chain(further), dialect), ..User::new("ana") }
            });
            let (first, second) = (&before.rights, &after.rights);
            if gain(&before, &after).is_none() {
                without_gain += 1;
                assert!(is_within(second, first), "{first} to {second}");
            }
            assert_eq!(gain(&before, &before), None, "{first}");
            let both = narrower(first, second, &User::nothing());
            assert!(is_within(&both, first) && is_within(&both, second), "{first} and {second}: {both}");
        }
        assert!(without_gain > 300, "{without_gain}");
    }
}
