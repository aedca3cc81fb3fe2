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

mod needs;

use crate::command::{Described, Names};
pub(crate) use needs::needs;

/// Which arguments are keys, in the notation of Redis: the name of the command is argument 0.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct KeyPositions {
    /// Position of the first key; 0 if there are no keys.
    pub first: u32,
    /// Position of the last key. Negative numbers count from the end: -1 is the last argument.
    pub last: i32,
    /// Distance from one key to the next.
    pub step: u32,
}

/// A rule that finds keys. The name of the command is argument 0.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum KeyRule<'a> {
    /// The keys at these positions.
    Fixed(KeyPositions),
    /// An argument is the number of keys that follow it.
    Counted {
        /// The position of that argument.
        place: usize,
        /// Distance from one key to the next.
        step: usize,
    },
    /// The first half of the arguments after the option `STREAMS`.
    Streams,
    /// The value of the option with this token.
    Option(&'a str),
}

/// The token of [`KeyRule::Streams`].
pub const STREAMS: &str = "STREAMS";

/// How to find the keys of one command.
#[derive(Debug, Default)]
pub struct KeyRules<'a> {
    /// Each finds some of the keys.
    pub rules: Vec<KeyRule<'a>>,
    /// Position of the first argument that can be an option.
    pub options_from: usize,
    /// The token of each option, and its number of values.
    options: Vec<(&'a str, usize)>,
}

impl<'a> KeyRules<'a> {
    /// Returns the rules for keys at fixed positions only.
    pub fn fixed(positions: KeyPositions) -> KeyRules<'a> {
        let rules = (positions.first > 0).then_some(KeyRule::Fixed(positions)).into_iter().collect();
        KeyRules { rules, ..KeyRules::default() }
    }

    /// Returns the rules for a command, which has none unless it is an engine's.
    pub fn of_described(command: &Described<'a>) -> KeyRules<'a> {
        let Names::Keys { positions, summary, .. } = command.names else { return KeyRules::default() };
        KeyRules::of(command.name, positions, summary)
    }

    /// Returns the rules for a command of an engine, given what its manifest says.
    pub fn of(name: &str, positions: KeyPositions, summary: &'a str) -> KeyRules<'a> {
        let mut found = KeyRules::fixed(positions);
        let Some(usage) = split_summary(name, summary).0 else { return found };
        let (required, optional) = usage.split_at(usage.find(['[', '(']).unwrap_or(usage.len()));
        let name_words = name.split('|').count();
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
    pub fn are_movable(&self) -> bool {
        self.rules.iter().any(|rule| !matches!(rule, KeyRule::Fixed(_)))
    }

    /// Returns the keys among the arguments, or `None` if they don't fit the rules.
    pub fn find<'b, W: AsRef<[u8]>>(&self, arguments: &'b [W]) -> Option<Vec<&'b W>> {
        let mut keys = Vec::new();
        for rule in &self.rules {
            match *rule {
                KeyRule::Fixed(KeyPositions { first, last, step }) => {
                    let from_end = || arguments.len().checked_sub(last.unsigned_abs() as usize);
                    let last = usize::try_from(last).ok().or_else(from_end)?;
                    keys.extend(arguments.iter().take(last + 1).skip(first as usize).step_by(step.max(1) as usize));
                }
                KeyRule::Counted { place, step } => {
                    let count = str::from_utf8(arguments.get(place)?.as_ref()).ok()?.parse::<usize>().ok()?;
                    keys.extend(arguments[place + 1..].get(..count.checked_mul(step)?)?.iter().step_by(step));
                }
                KeyRule::Streams => {
                    let rest = self.after(STREAMS, arguments).next().filter(|rest| rest.len().is_multiple_of(2))?;
                    keys.extend(&rest[..rest.len() / 2]);
                }
                // If an option is repeated, its last value counts.
                KeyRule::Option(token) => keys.extend(self.after(token, arguments).last().and_then(<[W]>::first)),
            }
        }
        Some(keys)
    }

    /// Like [`Self::find`], but takes every word for an option that looks like one. The result has
    /// all keys, however the engine parses the options.
    pub fn find_possible<'b, W: AsRef<[u8]>>(&self, arguments: &'b [W]) -> Option<Vec<&'b W>> {
        let after = |token: &'a str, from: usize| {
            let places = (from..arguments.len()).filter(move |at| is(&arguments[*at], token));
            places.map(|at| &arguments[at + 1..])
        };
        let mut keys = self.find(arguments)?;
        for rule in &self.rules {
            match *rule {
                KeyRule::Streams => keys.extend(after(STREAMS, 1).flat_map(|rest| &rest[..rest.len() / 2])),
                KeyRule::Option(token) => keys.extend(after(token, self.options_from).filter_map(<[W]>::first)),
                KeyRule::Fixed(_) | KeyRule::Counted { .. } => {}
            }
        }
        Some(keys)
    }

    /// Returns the patterns by which SORT finds further keys.
    pub(crate) fn sort_patterns<'b, W: AsRef<[u8]>>(
        &self,
        name: &str,
        arguments: &'b [W],
    ) -> impl Iterator<Item = &'b [u8]> {
        let tokens: &[&str] = if matches!(name, "SORT" | "SORT_RO") { &["BY", "GET"] } else { &[] };
        tokens
            .iter()
            .flat_map(move |token| self.after(token, arguments))
            .filter_map(|rest| Some(rest.first()?.as_ref()))
    }

    /// Returns the arguments after each use of an option. Values of options are no options.
    fn after<'b, W: AsRef<[u8]>>(&self, token: &str, arguments: &'b [W]) -> impl Iterator<Item = &'b [W]> {
        let mut rest = arguments.get(self.options_from..).unwrap_or_default();
        std::iter::from_fn(move || {
            loop {
                let (word, after) = rest.split_first()?;
                let option = self.options.iter().find(|(known, _)| is(word, known));
                rest = after.get(option.map_or(0, |(_, values)| *values)..).unwrap_or_default();
                if option.is_some_and(|(known, _)| *known == token) {
                    return Some(after);
                }
            }
        })
    }
}

/// Splits the summary in a manifest into the usage after the command's name, and the description:
/// `SET key value -- stores the value`.
pub fn split_summary<'a>(name: &str, summary: &'a str) -> (Option<&'a str>, &'a str) {
    let Some((usage, description)) = summary.split_once(" -- ") else { return (None, summary) };
    let (usage, name) = (usage.trim(), name.replace('|', " "));
    let rest = usage.get(..name.len()).filter(|word| word.eq_ignore_ascii_case(&name)).map(|_| &usage[name.len()..]);
    (rest.filter(|rest| rest.is_empty() || rest.starts_with(' ')), description)
}

/// Returns whether a word is an option. Like Redis, engines ignore a zero byte and what follows it.
pub fn is(word: &impl AsRef<[u8]>, token: &str) -> bool {
    let parts = word.as_ref().split_at_checked(token.len());
    parts.is_some_and(|(start, rest)| start.eq_ignore_ascii_case(token.as_bytes()) && matches!(rest, [] | [0, ..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(usage: &str, first: u32, line: &str) -> Option<String> {
        let (summary, arguments) = (format!("{usage} -- does something."), Vec::from_iter(line.split(' ')));
        let positions = KeyPositions { first, last: first.cast_signed(), step: first };
        let found = KeyRules::of(usage.split(' ').next().expect("a name"), positions, &summary).find(&arguments)?;
        Some(found.into_iter().copied().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_summary_has_a_usage_only_if_it_begins_with_the_name() {
        assert_eq!(split_summary("GET", "GET key -- the value"), (Some(" key"), "the value"));
        assert_eq!(split_summary("DB|SIZE", "DB SIZE -- how many"), (Some(""), "how many"));
        assert_eq!(split_summary("GET", "tells the value"), (None, "tells the value"));
        assert_eq!(split_summary("GET", "GETS key -- the value"), (None, "the value"));
        assert_eq!(split_summary("GET", "\u{e4}\u{e4} -- the value"), (None, "the value"));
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
