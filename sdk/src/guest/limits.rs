//! The limits of a user as words before a command. The hooks of `access` take this form, and timers
//! are stored in it.
//!
//! An engine with the hook `HOUSEKEEPING-LIMITS` gets their text whole. One with only the earlier
//! hooks gets the rules and the key patterns, each behind its own hook.

use outboard_access::{Limits, Split, runs_script};

use crate::bindings::exports::outboard::engine::access::Refusal;
use crate::hooks::name;

/// The commands that run a write within rules and within patterns.
pub(crate) const WRITING: [&str; 2] = [name::RULES, name::PATTERNS];
/// The same for a read.
const READING: [&str; 2] = [name::RULES_RO, name::PATTERNS_RO];

/// Separates the words of a timer into its limits and its command.
pub(crate) fn unwrap(mut words: &[Vec<u8>]) -> (Split, &[Vec<u8>]) {
    let [rules, patterns] = WRITING.map(|wrapper| match words {
        [name, limit, rest @ ..] if !rest.is_empty() && name.eq_ignore_ascii_case(wrapper.as_bytes()) => {
            words = rest;
            Some(limit.clone())
        }
        _ => None,
    });
    (Split { rules, patterns }, words)
}

/// Returns the words of a command behind the two earlier hooks.
pub(crate) fn wrap(split: Split, wrappers: [&str; 2], command: impl IntoIterator<Item = Vec<u8>>) -> Vec<Vec<u8>> {
    let limits = wrappers.into_iter().zip([split.rules, split.patterns]);
    limits.filter_map(|(wrapper, limit)| Some([wrapper.into(), limit?])).flatten().chain(command).collect()
}

/// Returns the words of a command behind the text of its limits.
pub(crate) fn wrap_whole(text: String, writes: bool, command: impl Iterator<Item = Vec<u8>>) -> Vec<Vec<u8>> {
    let mut words = Vec::with_capacity(8);
    words.extend([if writes { name::LIMITS } else { name::LIMITS_RO }.into(), text.into_bytes()]);
    words.extend(command);
    words
}

/// Like [`wrap_whole`] for an engine with the earlier hooks. `refusal` ends the rules.
pub(super) fn wrap_split(text: &str, refusal: &str, writes: bool, command: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let mut split = Limits::of_engine(text.as_bytes()).split(writes);
    split.rules.take_if(|_| !command.first().is_some_and(|name| runs_script(name)));
    if !refusal.is_empty() {
        split.rules.get_or_insert_with(|| b"+@all".to_vec()).extend(refusal.bytes());
    }
    wrap(split, if writes { WRITING } else { READING }, command)
}

/// Returns a refusal of writes as the last word of the limits, with the space before it.
pub(super) fn refusal_word(refusal: Option<Refusal>) -> String {
    match refusal {
        None => String::new(),
        Some(Refusal::NoReplicas) => " !@noreplicas".to_owned(),
        Some(Refusal::OutOfMemory(allowed)) => format!(" !@oom={}", allowed.join(",")),
    }
}
