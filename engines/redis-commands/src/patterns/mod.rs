//! Keeps the commands of a user with key patterns away from all other keys and channels.
//!
//! The interface `access` passes such a command to HOUSEKEEPING-PATTERNS, which makes the patterns
//! `current` while it runs. Three checks follow each other:
//!
//! 1. [`check`] refuses a command before it starts if a key at a declared position does not match,
//!    or if the command is not known to stay within patterns.
//! 2. Every lookup of a key asks [`admits`]. A foreign key appears not to exist, and the whole
//!    command then fails. This covers keys that a command finds in another way: by counts, options,
//!    the patterns of SORT, and the calls of an extension.
//! 3. The commands on whole databases see only matching keys (`databases`).

mod current;
pub(crate) mod databases;

use outboard_sdk::args::parse_i64;
use outboard_sdk::reply::Encoded;
use outboard_sdk::{Command, Error, KeyPositions, OneOrMore, ReadAccess, Result, Store, Value, View};
use outboard_sdk::{command, commands, find_command, timers};

pub use current::may_use_prefix;
pub(crate) use current::{NO_KEY, admits, are_set, attempt, has_strayed};

pub(crate) const COMMANDS: &[Command] = commands![within_patterns, within_patterns_ro];

const NO_CHANNEL: Error = Error::constant("NOPERM No permissions to access a channel");

/// The commands without keys at fixed positions that stay within patterns.
const WITHOUT_DECLARED_KEYS: &str = "EVALSHA EVAL EVALSHA_RO EVAL_RO XREAD XREADGROUP LMPOP BLMPOP ZMPOP BZMPOP \
    SINTERCARD ZUNION ZINTER ZDIFF ZINTERCARD KEYS SCAN RANDOMKEY DBSIZE FLUSHDB FLUSHALL SCRIPT|LOAD SCRIPT|EXISTS \
    SCRIPT|KILL SCRIPT|DEBUG SCRIPT|HELP OBJECT|HELP MEMORY|HELP XINFO|HELP XGROUP|HELP FCALL FCALL_RO \
    FUNCTION|LOAD FUNCTION|DELETE FUNCTION|FLUSH FUNCTION|LIST FUNCTION|STATS FUNCTION|KILL FUNCTION|HELP \
    FUNCTION|DUMP FUNCTION|RESTORE MSETEX RDB.TYPES";

/// HOUSEKEEPING-PATTERNS patterns command [arg ...] -- runs a command that may use only the keys
/// and channels that match one of the patterns. The node runs it for users with key patterns.
#[command(write, name = "HOUSEKEEPING-PATTERNS")]
fn within_patterns(store: &mut Store, patterns: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    let words = words.0;
    let command = find_command(store.view().commands().unwrap_or_default(), &words)?;
    let check = if timers::is_running() { check_timer } else { check };
    current::within(&patterns, || check(command, &words).and_then(|()| command.apply(store, words))).map(Encoded)
}

/// HOUSEKEEPING-PATTERNS_RO patterns command [arg ...] -- the same for a command that only reads.
#[command(read, name = "HOUSEKEEPING-PATTERNS_RO")]
fn within_patterns_ro(store: &View, patterns: Value, words: OneOrMore<Vec<u8>>) -> Result<Encoded> {
    let words = words.0;
    let command = find_command(store.commands().unwrap_or_default(), &words)?;
    current::within(&patterns, || check(command, &words).and_then(|()| command.query(store, words))).map(Encoded)
}

/// Fails if the current patterns do not allow a command to start with these words.
pub(crate) fn check(command: &Command, words: &[Vec<u8>]) -> Result<()> {
    if !are_set() {
        return Ok(());
    }
    let KeyPositions { first, last, step } = key_positions(command, words);
    let end = usize::try_from(last).unwrap_or(words.len().saturating_sub(last.unsigned_abs() as usize)) + 1;
    let keys = words.get(first as usize..end.min(words.len())).filter(|_| first > 0).unwrap_or_default();
    let is_known = || WITHOUT_DECLARED_KEYS.split(' ').any(|name| name == command.name);
    if command.name.starts_with("HOUSEKEEPING") || keys.is_empty() && !is_known() {
        return refuse(command.name);
    }
    if keys.iter().step_by(step.max(1) as usize).all(|key| current::matches(key)) { Ok(()) } else { Err(NO_KEY) }
}

/// Returns the declared positions of a command's keys. Those of MSETEX follow from its count, so
/// that it is refused before it writes, like MSET.
fn key_positions(command: &Command, words: &[Vec<u8>]) -> KeyPositions {
    let count = words.get(1).filter(|_| command.name == "MSETEX").and_then(|count| parse_i64(count));
    let last = count.and_then(|count| i32::try_from(count).ok()?.checked_mul(2)).filter(|last| *last > 0);
    last.map_or(command.arguments.keys, |last| KeyPositions { first: 2, last, step: 2 })
}

/// Like [`check`], for the command of a timer. That of an extension needs no keys, because it
/// continues a call that had some. Its lookups are checked all the same.
fn check_timer(command: &Command, words: &[Vec<u8>]) -> Result<()> {
    let has_keys = (1..words.len()).contains(&(command.arguments.keys.first as usize));
    let is_of_redis = || crate::ENGINE.commands.iter().any(|known| known.name == command.name);
    if has_keys || is_of_redis() { check(command, words) } else { Ok(()) }
}

/// Fails if there are current patterns, because this command concerns the data of all users.
pub(crate) fn refuse(command: &str) -> Result<()> {
    if !are_set() {
        return Ok(());
    }
    let command = command.to_ascii_lowercase();
    Err(format!("NOPERM '{command}' cannot be limited to key patterns; run it as a user without patterns").into())
}

/// Whether the current patterns, if there are any, match the name of a library or a function.
pub(crate) fn has_name(name: &[u8]) -> bool {
    !are_set() || current::matches(name)
}

/// Fails unless the user [has a name](has_name).
pub(crate) fn check_name(name: &[u8]) -> Result<()> {
    if has_name(name) {
        return Ok(());
    }
    let name = name[..name.len().min(128)].escape_ascii();
    let advice = "give it a pattern for the names of its libraries and functions, or use a user without patterns";
    Err(format!("NOPERM the name '{name}' matches no key pattern of this user; {advice}").into())
}

/// Fails if the current patterns do not allow a message on this channel. The channels of events and
/// of Sentinel are the node's, whatever the patterns are.
pub(crate) fn check_channel(channel: &[u8]) -> Result<()> {
    const RESERVED: [&[u8]; 5] = [b"__keyspace@", b"__keyevent@", b"\0", b"+", b"-"];
    let is_allowed = || current::matches(channel) && !RESERVED.iter().any(|start| channel.starts_with(start));
    if !are_set() || is_allowed() { Ok(()) } else { Err(NO_CHANNEL) }
}
