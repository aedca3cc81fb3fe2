//! The commands through which the interface `access` and timers run a command within limits.

use outboard_access::{Dialect, Limits, Rules, runs_script};
use outboard_sdk::reply::Encoded;
use outboard_sdk::{Command, OneOrMore, ReadAccess, Result, Store, Value, View};
use outboard_sdk::{command, commands, find_command, hook, timers};

use super::{check, check_timer, current, note_judged};
use crate::scripts::{libraries, refusal};

pub(crate) const COMMANDS: &[Command] = commands![
    within_limits,
    within_limits_ro,
    within_patterns,
    within_patterns_ro,
    within_rules,
    within_rules_ro,
    dry_run
];

type Words = Vec<Vec<u8>>;

/// The limits of a command, and the text whose last word may be a refusal of writes.
type Limited<'a> = (Limits, &'a [u8]);

/// HOUSEKEEPING-LIMITS limits command [arg ...] -- runs a command within the limits of a user.
#[command(write, name = "HOUSEKEEPING-LIMITS")]
fn within_limits(store: &mut Store, text: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    apply(store, (Limits::of_engine(&text), &text), words.0)
}

/// HOUSEKEEPING-LIMITS_RO limits command [arg ...] -- the same for a command that only reads.
#[command(read, name = "HOUSEKEEPING-LIMITS_RO")]
fn within_limits_ro(store: &View, text: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    query(store, (Limits::of_engine(&text), &text), words.0)
}

/// HOUSEKEEPING-PATTERNS patterns command [arg ...] -- runs a command that may use only the keys
/// and channels that match one of the patterns. Tests of extensions use it.
#[command(write, name = "HOUSEKEEPING-PATTERNS")]
fn within_patterns(store: &mut Store, patterns: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    apply(store, (Limits::join(None, Some(&patterns)), b""), words.0)
}

/// HOUSEKEEPING-PATTERNS_RO patterns command [arg ...] -- the same for a command that only reads.
#[command(read, name = "HOUSEKEEPING-PATTERNS_RO")]
fn within_patterns_ro(store: &View, patterns: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    query(store, (Limits::join(None, Some(&patterns)), b""), words.0)
}

/// HOUSEKEEPING-RULES rules command [arg ...] -- runs a script that may call only the commands
/// that the rules allow. The command may be HOUSEKEEPING-PATTERNS.
#[command(write, name = "HOUSEKEEPING-RULES")]
fn within_rules(store: &mut Store, rules: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    let (limits, words) = joined(&rules, words.0, "HOUSEKEEPING-PATTERNS");
    apply(store, (limits, &rules), words)
}

/// HOUSEKEEPING-RULES_RO rules command [arg ...] -- the same for a script that only reads.
#[command(read, name = "HOUSEKEEPING-RULES_RO")]
fn within_rules_ro(store: &View, rules: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    let (limits, words) = joined(&rules, words.0, "HOUSEKEEPING-PATTERNS_RO");
    query(store, (limits, &rules), words)
}

/// Returns the limits of these rules and of the patterns that may follow them, and the other words.
fn joined(rules: &[u8], mut words: Words, wrapper: &str) -> (Limits, Words) {
    let has_patterns = words.len() > 2 && words[0].eq_ignore_ascii_case(wrapper.as_bytes());
    let command = words.split_off(if has_patterns { 2 } else { 0 });
    (Limits::join(Some(rules), words.get(1).map(Vec::as_slice)), command)
}

fn apply(store: &mut Store<'_>, limited: Limited<'_>, words: Words) -> Result<Encoded> {
    let command = find_command(store.view().commands().unwrap_or_default(), &words)?;
    run(limited, command, words, |words| command.apply(store, words))
}

fn query(view: &View<'_>, limited: Limited<'_>, words: Words) -> Result<Encoded> {
    let command = find_command(view.commands().unwrap_or_default(), &words)?;
    run(limited, command, words, |words| command.query(view, words))
}

fn run(
    (mut limits, text): Limited<'_>,
    command: &Command,
    words: Words,
    run: impl FnOnce(Words) -> Result<Vec<u8>>,
) -> Result<Encoded> {
    // The rules do not concern what a command of an extension calls.
    if !runs_script(command.name.as_bytes()) {
        limits.rules = Rules::all(true, Dialect::Classes);
    }
    let checked = || {
        match command.name {
            "HOUSEKEEPING-CHECK" => {}
            _ if timers::is_running() => check_timer(command, &words)?,
            _ => check(command, &words)?,
        }
        note_judged(command, &words);
        refusal::during(text, || run(words))
    };
    current::within(limits, checked).map(Encoded)
}

/// Fails like a command of a limited user, as far as that is known before it runs.
#[hook(check_access)]
fn dry_run(store: &View, words: OneOrMore<Vec<u8>>) -> Result<()> {
    let command = find_command(store.commands().unwrap_or_default(), &words.0)?;
    check(command, &words.0)?;
    libraries::check_names(store, command, words.0)
}
