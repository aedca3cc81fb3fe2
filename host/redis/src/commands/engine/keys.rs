//! Which arguments of a command are keys, for key patterns, COMMAND GETKEYS and the key
//! specifications of COMMAND INFO. Cluster clients need to know this before they send a command.
//!
//! A manifest has only fixed positions. Keys at other positions are found with the command's usage
//! line, by the words that Redis uses there:
//!
//! | words | keys |
//! | --- | --- |
//! | `numkeys`, before any optional argument | as many as this argument says, after it |
//! | the same, with `[key value ...]` | as many, each before its value |
//! | `STREAMS key` | the first half of the arguments after `STREAMS` |
//! | an option such as `[STORE key]` or `[STORE destination]` | the value of the option |

use super::usage;
use crate::protocol::request::integer;
use bytes::Bytes;
use outboard_wire::manifest::{CommandSpec, KeyPositions};

/// A rule that finds keys. The name of the command is argument 0.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum KeyRule<'a> {
    Fixed(KeyPositions),
    /// The argument at `place` is the number of keys that follow it, `step` arguments apart.
    Counted {
        place: usize,
        step: usize,
    },
    /// The first half of the arguments after the option `STREAMS`.
    Streams,
    /// The value of the option with this token.
    Option(&'a str),
}

pub(crate) const STREAMS: &str = "STREAMS";

/// How to find the keys of one command.
#[derive(Debug, Default)]
pub(crate) struct KeyRules<'a> {
    pub(crate) rules: Vec<KeyRule<'a>>,
    /// Position of the first argument that can be an option.
    pub(crate) options_from: usize,
    /// The token of each option, and its number of values.
    options: Vec<(&'a str, usize)>,
}

impl<'a> KeyRules<'a> {
    /// Returns the rules for keys at fixed positions only.
    pub(crate) fn fixed(positions: KeyPositions) -> KeyRules<'a> {
        let rules = (positions.first > 0).then_some(KeyRule::Fixed(positions)).into_iter().collect();
        KeyRules { rules, ..KeyRules::default() }
    }

    /// Returns the rules for a command of the engine.
    pub(crate) fn of(spec: &'a CommandSpec) -> KeyRules<'a> {
        let mut found = KeyRules::fixed(spec.keys);
        let Some(usage) = usage::split(&spec.name.replace('|', " "), &spec.summary).0 else { return found };
        let (required, optional) = usage.split_at(usage.find(['[', '(']).unwrap_or(usage.len()));
        let name_words = spec.name.split('|').count();
        let count = required.split_whitespace().position(|word| word == "numkeys");
        let repeated = optional.strip_prefix("[key ").and_then(|rest| rest.split(']').next()?.strip_suffix("..."));
        let step = 1 + repeated.map_or(0, |values| values.split_whitespace().count());
        found.rules.extend(count.map(|place| KeyRule::Counted { place: name_words + place, step }));
        found.options_from = name_words + required.split_whitespace().count();
        for option in optional.split(['[', ']', '(', ')', '|']) {
            let words: Vec<&str> = option.split_whitespace().filter(|word| *word != "...").collect();
            let [token, values @ ..] = &words[..] else { continue };
            if token.bytes().any(|byte| byte.is_ascii_lowercase()) {
                continue;
            }
            found.options.push((token, values.len()));
            match (*token, values) {
                (STREAMS, ["key"]) => found.rules.push(KeyRule::Streams),
                (token, ["key" | "destination"]) => found.rules.push(KeyRule::Option(token)),
                _ => {}
            }
        }
        found
    }

    /// Returns whether the positions of the keys depend on the arguments.
    pub(crate) fn are_movable(&self) -> bool {
        self.rules.iter().any(|rule| !matches!(rule, KeyRule::Fixed(_)))
    }

    /// Returns the keys among the arguments, or `None` if they don't fit the rules.
    pub(crate) fn find<'b>(&self, arguments: &'b [Bytes]) -> Option<Vec<&'b Bytes>> {
        let mut keys = Vec::new();
        for rule in &self.rules {
            match *rule {
                KeyRule::Fixed(KeyPositions { first, last, step }) => {
                    let from_end = || arguments.len().checked_sub(last.unsigned_abs() as usize);
                    let last = usize::try_from(last).ok().or_else(from_end)?;
                    keys.extend(arguments.iter().take(last + 1).skip(first as usize).step_by(step.max(1) as usize));
                }
                KeyRule::Counted { place, step } => {
                    let count = usize::try_from(integer(arguments.get(place)?)?).ok()?;
                    keys.extend(arguments[place + 1..].get(..count.checked_mul(step)?)?.iter().step_by(step));
                }
                KeyRule::Streams => {
                    let rest = self.after(STREAMS, arguments).next().filter(|rest| rest.len().is_multiple_of(2))?;
                    keys.extend(&rest[..rest.len() / 2]);
                }
                // If an option is repeated, its last value counts.
                KeyRule::Option(token) => keys.extend(self.after(token, arguments).last().and_then(<[Bytes]>::first)),
            }
        }
        Some(keys)
    }

    /// Like [`Self::find`], but takes every word for an option that looks like one. The result has
    /// all keys, however the engine parses the options.
    pub(crate) fn find_possible<'b>(&self, arguments: &'b [Bytes]) -> Option<Vec<&'b Bytes>> {
        let after = |token: &'a str, from: usize| {
            let places =
                (from..arguments.len()).filter(move |at| arguments[*at].eq_ignore_ascii_case(token.as_bytes()));
            places.map(|at| &arguments[at + 1..])
        };
        let mut keys = self.find(arguments)?;
        for rule in &self.rules {
            match *rule {
                KeyRule::Streams => keys.extend(after(STREAMS, 1).flat_map(|rest| &rest[..rest.len() / 2])),
                KeyRule::Option(token) => keys.extend(after(token, self.options_from).filter_map(<[Bytes]>::first)),
                KeyRule::Fixed(_) | KeyRule::Counted { .. } => {}
            }
        }
        Some(keys)
    }

    /// Returns the arguments after each use of an option. Values of options are no options.
    fn after<'b>(&self, token: &str, arguments: &'b [Bytes]) -> impl Iterator<Item = &'b [Bytes]> {
        let mut rest = arguments.get(self.options_from..).unwrap_or_default();
        std::iter::from_fn(move || {
            loop {
                let (word, after) = rest.split_first()?;
                let option = self.options.iter().find(|(known, _)| word.eq_ignore_ascii_case(known.as_bytes()));
                rest = after.get(option.map_or(0, |(_, values)| *values)..).unwrap_or_default();
                if option.is_some_and(|(known, _)| *known == token) {
                    return Some(after);
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::words;

    fn keys(usage: &str, first: u32, line: &str) -> Option<String> {
        let spec = CommandSpec {
            name: usage.split(' ').next().expect("a name").into(),
            summary: format!("{usage} -- does something."),
            writes: true,
            waits: false,
            arguments_min: 0,
            arguments_max: None,
            keys: KeyPositions { first, last: first.cast_signed(), step: first },
        };
        let arguments = words(line);
        let found = KeyRules::of(&spec).find(&arguments)?;
        Some(found.iter().map(|key| String::from_utf8_lossy(key)).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_count_of_keys_must_fit_the_arguments() {
        let run = |line| keys("RUN script numkeys [key ...] [arg ...]", 0, line);
        assert_eq!((run("run s 2 a b c"), run("run s 0 a")), (Some("a b".into()), Some(String::new())));
        for line in ["run s 3 a b", "run s -1 a", "run s x a", "run s 9223372036854775807 a", "run s"] {
            assert_eq!(run(line), None, "{line}");
        }
    }

    #[test]
    fn counted_keys_may_have_values_between_them() {
        let set = |line| keys("PUT numkeys key value [key value ...] [NX|XX] [EX seconds]", 0, line);
        assert_eq!((set("put 2 a 1 b 2 ex 5"), set("put 1 a b nx")), (Some("a b".into()), Some("a".into())));
        assert_eq!((set("put 2 a 1 b"), set("put 9223372036854775807 a 1")), (None, None));
    }

    #[test]
    fn a_value_that_looks_like_an_option_is_not_one() {
        let read = |line| keys("READ GROUP group [COUNT count] STREAMS key [key ...] id [id ...]", 0, line);
        assert_eq!(read("read group streams count streams streams streams b 0 0"), Some("streams b".into()));
        assert_eq!((read("read group g streams a b 0"), read("read group g count 1")), (None, None));
        let sort = |line| keys("SORT key [BY pattern] [GET pattern ...] [ALPHA] [STORE destination]", 1, line);
        assert_eq!(sort("sort store by store alpha"), Some("store".into()));
        assert_eq!(sort("sort a store b get store store c"), Some("a c".into()));
    }
}
