//! Keeps the commands of a limited user away from all other keys, channels and commands.
//!
//! The interface `access` passes such a command to a function of `hooks`, which makes the limits
//! `current` while it runs. Three checks follow each other:
//!
//! 1. [`check`] refuses a command before it starts if the limits do not allow a key among its
//!    arguments, or if it is not known to stay within key patterns. [`check_call`] also asks the rules,
//!    for each call of a script.
//! 2. Every lookup of a key asks [`admits`]. A foreign key appears not to exist, and the whole
//!    command then fails. This covers the keys that the patterns of SORT name, and the calls of an
//!    extension. These need to read what they read, and to read and write what they change.
//! 3. The commands on whole databases see only the user's keys (`databases`).

mod current;
pub(crate) mod databases;
mod hooks;

use outboard_access::keys::{KeyPositions, KeyRules};
use outboard_access::{Categories, Denial, Described, Names, Patterns};
use outboard_sdk::engine::FINDS_KEYS;
use outboard_sdk::{Command, Error, Result, Set};

pub(crate) use current::{NO_KEY, admits, attempt, has_name, has_patterns, has_strayed};
pub use current::{may_change_prefix, may_read_key, may_use_prefix};
pub(crate) use hooks::COMMANDS;
pub(crate) use outboard_access::Access;

const NO_CHANNEL: Error = Error::constant("NOPERM No permissions to access a channel");

/// The commands without keys at fixed positions that stay within patterns. Those of a module declare
/// `finds_keys` instead.
const WITHOUT_DECLARED_KEYS: &str = "EVALSHA EVAL EVALSHA_RO EVAL_RO XREAD XREADGROUP LMPOP BLMPOP ZMPOP BZMPOP \
    SINTERCARD ZUNION ZINTER ZDIFF ZINTERCARD KEYS SCAN RANDOMKEY DBSIZE FLUSHDB FLUSHALL SCRIPT|LOAD SCRIPT|EXISTS \
    SCRIPT|KILL SCRIPT|DEBUG SCRIPT|HELP OBJECT|HELP MEMORY|HELP XINFO|HELP XGROUP|HELP FCALL FCALL_RO \
    FUNCTION|LOAD FUNCTION|DELETE FUNCTION|FLUSH FUNCTION|LIST FUNCTION|STATS FUNCTION|KILL FUNCTION|HELP \
    FUNCTION|DUMP FUNCTION|RESTORE MSETEX RDB.TYPES";

fn described(command: &Command) -> Described<'static> {
    let outboard_sdk::KeyPositions { first, last, step } = command.arguments.keys;
    // Reading a usage line costs about as much as a command.
    let has_movable_keys = first == 0
        || matches!(
            command.name,
            "SORT" | "SORT_RO" | "GEORADIUS" | "GEORADIUSBYMEMBER" | "ZDIFFSTORE" | "ZINTERSTORE" | "ZUNIONSTORE"
        );
    let summary = if has_movable_keys { command.summary } else { "" };
    Described::in_engine(command.name, command.writes(), KeyPositions { first, last, step }, summary)
}

fn error(denial: Denial<'_>, name: &str) -> Error {
    match denial {
        Denial::Command => {
            format!("NOPERM This user has no permissions to run the '{}' command", name.to_ascii_lowercase()).into()
        }
        Denial::Key(_) => NO_KEY,
        Denial::Channel(_) => NO_CHANNEL,
    }
}

fn has_declared_keys(command: &Command, words: &[Vec<u8>]) -> bool {
    (1..words.len()).contains(&(command.arguments.keys.first as usize))
}

/// Fails if there are key patterns, and a command may go beyond them in a way that no lookup notices.
fn check_reach(command: &Command, words: &[Vec<u8>]) -> Result<()> {
    let is_known =
        || command.code & FINDS_KEYS != 0 || WITHOUT_DECLARED_KEYS.split(' ').any(|name| name == command.name);
    let may_stray = || command.name.starts_with("HOUSEKEEPING") || !has_declared_keys(command, words) && !is_known();
    if has_patterns() && may_stray() { refuse(command.name) } else { Ok(()) }
}

/// Fails if the current key patterns do not allow a command to start with these words.
fn check(command: &Command, words: &[Vec<u8>]) -> Result<()> {
    check_reach(command, words)?;
    check_keys(command, words)
}

fn check_keys(command: &Command, words: &[Vec<u8>]) -> Result<()> {
    if !has_patterns() {
        return Ok(());
    }
    current::with(|limits| limits.judge_names(&described(command), words)).map_err(|it| error(it, command.name))
}

/// Like [`check`], for the command of a timer. That of an extension needs no keys, because it
/// continues a call that had some. Its lookups are checked all the same.
fn check_timer(command: &Command, words: &[Vec<u8>]) -> Result<()> {
    let is_of_redis = || crate::ENGINE.commands.iter().any(|known| known.name == command.name);
    if has_declared_keys(command, words) || is_of_redis() { check(command, words) } else { check_keys(command, words) }
}

/// Fails if the current limits do not let a script call a command of the engine.
#[inline(always)]
pub(crate) fn check_call(command: &Command, words: &[Vec<u8>]) -> Result<()> {
    if current::are_set() { judge_call(command, words) } else { Ok(()) }
}

#[inline(never)]
fn judge_call(command: &Command, words: &[Vec<u8>]) -> Result<()> {
    current::with(|limits| limits.judge(&described(command), words)).map_err(|it| error(it, command.name))?;
    check_reach(command, words)
}

/// The same for a command that normally belongs to the node. Its name is in capitals.
#[inline]
pub(crate) fn check_call_of_node(name: &[u8], words: &[Vec<u8>]) -> Result<()> {
    if !current::are_set() {
        return Ok(());
    }
    let name = String::from_utf8_lossy(name);
    let command = match name.ends_with("PUBLISH") {
        true => Described { names: Names::Publishes, ..Described::in_class(&name, Categories::PUBSUB) },
        false => Described::in_class(&name, Categories::CONNECTION),
    };
    current::with(|limits| limits.judge(&command, words)).map_err(|denial| error(denial, &name))
}

/// Lets a command that has passed its check look up its keys in any way, until [`forget_judged`].
#[inline(always)]
pub(crate) fn note_judged(command: &Command, words: &[Vec<u8>]) {
    if has_patterns() {
        note_keys(command, words);
    }
}

#[inline(never)]
fn note_keys(command: &Command, words: &[Vec<u8>]) {
    if current::with(|limits| limits.keys.as_ref().is_some_and(Patterns::has_one_way)) {
        current::set_judged(keys_of(command, words).into_iter().cloned().collect());
    }
}

/// Returns the keys among the words of a command.
pub(crate) fn keys_of<'a>(command: &Command, words: &'a [Vec<u8>]) -> Vec<&'a Vec<u8>> {
    KeyRules::of_described(&described(command)).find(words).unwrap_or_default()
}

#[inline]
pub(crate) fn forget_judged() {
    if has_patterns() {
        current::set_judged(Set::new());
    }
}

/// Fails if there are current patterns, because this command concerns the data of all users.
pub(crate) fn refuse(command: &str) -> Result<()> {
    if !has_patterns() {
        return Ok(());
    }
    let command = command.to_ascii_lowercase();
    Err(format!("NOPERM '{command}' cannot be limited to key patterns; run it as a user without patterns").into())
}

/// Fails unless the user may change the library or the function with this name.
pub(crate) fn check_name(name: &[u8]) -> Result<()> {
    if has_name(name, Access::WRITE) {
        return Ok(());
    }
    let name = name[..name.len().min(128)].escape_ascii();
    let advice = "give it a pattern for the names of its libraries and functions, or use a user without patterns";
    Err(format!("NOPERM the name '{name}' matches no key pattern of this user; {advice}").into())
}
