//! The key patterns of the running command.
//!
//! They are not part of its store, because scripts and extensions create stores of their own.
//! Nothing here outlasts a command, so no command depends on an earlier one.

use std::cell::{Cell, RefCell};

use outboard_sdk::glob::Glob;
use outboard_sdk::{Error, Result, timers, triggers};

pub(crate) const NO_KEY: Error = Error::constant("NOPERM No permissions to access a key");

enum Pattern {
    /// The usual `prefix*`, which needs no parsing.
    Prefix(Vec<u8>),
    Other(Glob),
}

thread_local! {
    /// The only one of these that a command without patterns reads.
    static ARE_SET: Cell<bool> = const { Cell::new(false) };
    static PATTERNS: RefCell<Vec<Pattern>> = const { RefCell::new(Vec::new()) };
    /// Whether the command has looked up a key that does not match.
    static HAS_STRAYED: Cell<bool> = const { Cell::new(false) };
}

/// Removes the patterns, also after a panic in a native test.
struct Reset;

impl Drop for Reset {
    fn drop(&mut self) {
        ARE_SET.set(false);
        timers::set_pattern_check(None);
        HAS_STRAYED.set(false);
        PATTERNS.take();
    }
}

/// Runs a command with these patterns, which are separated by spaces. Fails if it has looked up
/// another key.
pub(super) fn within<T>(patterns: &[u8], run: impl FnOnce() -> Result<T>) -> Result<T> {
    if are_set() {
        return Err(Error::constant("NOPERM a command cannot replace its key patterns"));
    }
    let parse = |pattern: &[u8]| match pattern.strip_suffix(b"*") {
        Some(prefix) if !prefix.iter().any(|byte| matches!(byte, b'*' | b'?' | b'[' | b'\\')) => {
            Pattern::Prefix(prefix.to_vec())
        }
        Some(_) | None => Pattern::Other(Glob::new(pattern)),
    };
    let _reset = Reset;
    PATTERNS.set(patterns.split(|byte| *byte == b' ').map(parse).collect());
    ARE_SET.set(true);
    timers::set_pattern_check(Some(super::check_timer));
    attempt(run)
}

/// Runs a part of a command, and fails if it has looked up another key. The command can continue
/// then, so the part must not write.
pub(crate) fn attempt<T>(run: impl FnOnce() -> Result<T>) -> Result<T> {
    let before = HAS_STRAYED.replace(false);
    let result = run();
    if HAS_STRAYED.replace(before) { Err(NO_KEY) } else { result }
}

/// Whether patterns limit what is running. They never limit a trigger.
#[inline]
pub(crate) fn are_set() -> bool {
    ARE_SET.get() && !triggers::is_running()
}

/// Whether the command has looked up another key, and so is going to fail.
pub(crate) fn has_strayed() -> bool {
    HAS_STRAYED.get()
}

/// Whether the command may look up a key. If not, it is going to fail.
#[inline]
pub(crate) fn admits(key: &[u8]) -> bool {
    !are_set() || admits_within_patterns(key)
}

#[inline(never)]
fn admits_within_patterns(key: &[u8]) -> bool {
    let is_own = matches(key);
    HAS_STRAYED.set(has_strayed() || !is_own);
    is_own
}

/// Whether one of the patterns matches a name.
pub(super) fn matches(name: &[u8]) -> bool {
    let fits = |pattern: &Pattern| match pattern {
        Pattern::Prefix(prefix) => name.starts_with(prefix),
        Pattern::Other(glob) => glob.matches(name),
    };
    PATTERNS.with_borrow(|patterns| patterns.iter().any(fits))
}

/// Whether the user of the running command may use every key that begins with `prefix`: the user has
/// no key patterns, or one such as `app:*` for the prefix `app:orders:`. Check it before you reveal
/// what your own tables know about such keys.
pub fn may_use_prefix(prefix: &[u8]) -> bool {
    let covers = |pattern: &Pattern| matches!(pattern, Pattern::Prefix(start) if prefix.starts_with(start));
    !are_set() || PATTERNS.with_borrow(|patterns| patterns.iter().any(covers))
}

/// Returns sorted prefixes, none of which begins another. They cover the matching keys that begin
/// with `start`.
pub(super) fn prefixes(start: &[u8]) -> Vec<Vec<u8>> {
    let narrowed = |pattern: &Pattern| {
        let prefix = match pattern {
            Pattern::Prefix(prefix) => prefix,
            Pattern::Other(glob) => glob.literal_prefix(),
        };
        let (short, long) = if prefix.len() < start.len() { (prefix, start) } else { (start, prefix) };
        long.starts_with(short).then(|| long.to_vec())
    };
    let mut prefixes: Vec<Vec<u8>> = PATTERNS.with_borrow(|patterns| patterns.iter().filter_map(narrowed).collect());
    prefixes.sort_unstable();
    prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
    prefixes
}
