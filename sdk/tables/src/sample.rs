//! What the triggers of an engine derive from some stored keys, and whether another engine agrees.
//!
//! An engine gives its sample as text: see `kind` in `wit/engine.wit`. Nothing in it is trusted.

use crate::triggers::Trigger;
use std::collections::BTreeMap;
use std::fmt;

/// Maximum length of a text from the engine, in bytes.
const TEXT_BYTES_MAX: usize = 400;

/// The reply of an engine to the command [`Sample::COMMAND`].
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// By the table and the key of each visit.
    triggers: BTreeMap<(u32, String), Keys>,
    broken: Option<String>,
    /// By the id of each key for which a function fails: how it fails.
    failures: BTreeMap<String, String>,
}

/// By the id of each key: a hash of what it derives, and its description.
type Keys = BTreeMap<String, (String, String)>;

/// Why a trigger starts again although its declaration has not changed.
#[derive(Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub enum Difference {
    /// The engines derive different things from the key that has this description.
    Key(String),
    /// Only one engine can say what it derives.
    Unknown,
}

impl Sample {
    /// Asks an engine with a [checked](Trigger::is_checked) trigger. Its writes must be discarded.
    pub const COMMAND: &str = "HOUSEKEEPING-SAMPLE";

    /// Reads the reply, which is a bulk string.
    pub fn of_reply(reply: &[u8]) -> Sample {
        let text = String::from_utf8_lossy(reply);
        let (mut sample, mut last) = (Sample::default(), None);
        for line in text.lines().skip(1) {
            match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
                ["trigger", table, key] => {
                    last = table.parse().ok().map(|table| (table, key.to_owned()));
                    sample.triggers.extend(last.clone().map(|visit| (visit, Keys::new())));
                }
                ["key", id, hash, title] => {
                    if let Some(keys) = last.as_ref().and_then(|visit| sample.triggers.get_mut(visit)) {
                        keys.insert(id.to_owned(), (hash.to_owned(), printable(title)));
                    }
                }
                ["fails", id, ..] => {
                    let text = line.splitn(3, ' ').nth(2).unwrap_or_default();
                    sample.failures.insert(id.to_owned(), printable(text));
                }
                _ => sample.broken = sample.broken.or_else(|| line.strip_prefix("broken ").map(printable)),
            }
        }
        sample
    }

    /// Says why this engine could not derive its tables in place of the running one: a trigger breaks
    /// a rule, or fails for a key for which it does not fail yet.
    pub fn refusal(&self, running: &Sample) -> Option<&str> {
        let mut failures = self.failures.iter().filter(|(id, _)| !running.failures.contains_key(*id));
        self.broken.as_deref().or_else(|| failures.next().map(|(_, text)| text.as_str()))
    }

    /// Compares what a trigger derives in two engines that declare it alike. An engine that is too old
    /// for a sample, or that has failed, has the default one.
    pub fn difference(&self, other: &Sample, trigger: &Trigger) -> Option<Difference> {
        let visit = (trigger.table, trigger.key.clone());
        match (self.triggers.get(&visit), other.triggers.get(&visit)) {
            (None, None) => None,
            (Some(one), Some(other)) => {
                let differs =
                    |(id, (hash, _)): &(&String, &(String, String))| other.get(*id).is_some_and(|it| it.0 != *hash);
                one.iter().find(differs).map(|(_, (_, title))| Difference::Key(title.clone()))
            }
            (Some(_), None) | (None, Some(_)) => Some(Difference::Unknown),
        }
    }
}

fn printable(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].replace(char::is_control, " ")
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Difference::Key(title) => write!(f, "it derives something else from {title}"),
            Difference::Unknown => f.write_str("only one of the engines can say what it derives"),
        }
    }
}
