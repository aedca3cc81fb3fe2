//! The limits of the running command.
//!
//! They are not part of its store, because scripts and extensions create stores of their own.
//! Nothing here outlasts a command, so no command depends on an earlier one.

use std::cell::{Cell, RefCell};

use outboard_access::glob::literal_prefix;
use outboard_access::{Access, Limits, Patterns};
use outboard_sdk::{Error, Result, Set, timers, triggers};

pub(crate) const NO_KEY: Error = Error::constant("NOPERM No permissions to access a key");

thread_local! {
    /// Whether there are limits, and whether they have key patterns. A command without limits reads
    /// nothing else here.
    static ARE_SET: Cell<bool> = const { Cell::new(false) };
    static HAS_PATTERNS: Cell<bool> = const { Cell::new(false) };
    static LIMITS: RefCell<Option<Limits>> = const { RefCell::new(None) };
    /// The keys of the running call that were judged by what it does with them, if a pattern is
    /// read-only or write-only. A lookup does not tell that: APPEND reads its key, and COPY opens its
    /// source like a write.
    static JUDGED: RefCell<Set<Vec<u8>>> = const { RefCell::new(Set::new()) };
    /// Whether the command has looked up a key that it may not use.
    static HAS_STRAYED: Cell<bool> = const { Cell::new(false) };
}

/// Removes the limits, also after a panic in a native test.
struct Reset;

impl Drop for Reset {
    fn drop(&mut self) {
        ARE_SET.set(false);
        HAS_PATTERNS.set(false);
        timers::set_pattern_check(None);
        HAS_STRAYED.set(false);
        LIMITS.take();
        JUDGED.take();
    }
}

/// Runs a command within limits. Fails if it has looked up another key.
pub(super) fn within<T>(limits: Limits, run: impl FnOnce() -> Result<T>) -> Result<T> {
    if are_set() {
        return Err(Error::constant("NOPERM a command cannot replace its limits"));
    }
    let _reset = Reset;
    ARE_SET.set(true);
    HAS_PATTERNS.set(limits.keys.is_some());
    LIMITS.set(Some(limits));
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

/// Whether limits concern what is running. They never concern a trigger.
#[inline]
pub(super) fn are_set() -> bool {
    ARE_SET.get() && !triggers::is_running()
}

/// Whether key patterns do.
#[inline]
pub(crate) fn has_patterns() -> bool {
    HAS_PATTERNS.get() && !triggers::is_running()
}

/// Calls a function with the limits, which must be set.
pub(super) fn with<T>(ask: impl FnOnce(&Limits) -> T) -> T {
    LIMITS.with_borrow(|limits| ask(limits.as_ref().expect("the limits are set")))
}

/// Whether there are no key patterns, or a function accepts them.
fn patterns_allow(accepts: impl FnOnce(&Patterns) -> bool) -> bool {
    !has_patterns() || with(|limits| limits.keys.as_ref().is_none_or(accepts))
}

/// Replaces the keys that any lookup may use.
pub(super) fn set_judged(keys: Set<Vec<u8>>) {
    JUDGED.set(keys);
}

/// Whether the command has looked up another key, and so is going to fail.
pub(crate) fn has_strayed() -> bool {
    HAS_STRAYED.get()
}

/// Whether the command may look up a key in this way. If not, it is going to fail.
#[inline]
pub(crate) fn admits(key: &[u8], need: Access) -> bool {
    !has_patterns() || admits_within_patterns(key, need)
}

#[inline(never)]
fn admits_within_patterns(key: &[u8], need: Access) -> bool {
    let is_own = has_name(key, need) || JUDGED.with_borrow(|keys| keys.contains(key));
    HAS_STRAYED.set(has_strayed() || !is_own);
    is_own
}

/// Whether the key patterns, if there are any, permit something for a key, a library or a function.
pub(crate) fn has_name(name: &[u8], need: Access) -> bool {
    patterns_allow(|patterns| patterns.has(name, need))
}

/// Whether the user of the running command may read a key. Check it before you reveal what your own
/// tables know about the key.
pub fn may_read_key(key: &[u8]) -> bool {
    has_name(key, Access::READ)
}

/// Whether the user of the running command may read every key that begins with `prefix`: the user has
/// no key patterns, or one such as `app:*` for the prefix `app:orders:`. Check it before you reveal
/// what your own tables know about such keys.
pub fn may_use_prefix(prefix: &[u8]) -> bool {
    patterns_allow(|patterns| patterns.has_prefix(prefix, Access::READ))
}

/// Like [`may_use_prefix`], for reading and changing these keys.
pub fn may_change_prefix(prefix: &[u8]) -> bool {
    patterns_allow(|patterns| patterns.has_prefix(prefix, Access::BOTH))
}

/// Returns sorted prefixes, none of which begins another. They cover the keys that begin with `start`,
/// and for which the patterns permit something.
pub(super) fn prefixes(start: &[u8], need: Access) -> Vec<Vec<u8>> {
    let narrowed = |glob: &str| {
        let prefix = literal_prefix(glob.as_bytes());
        let (short, long) = if prefix.len() < start.len() { (prefix, start) } else { (start, prefix) };
        long.starts_with(short).then(|| long.to_vec())
    };
    let mut prefixes: Vec<Vec<u8>> =
        with(|limits| limits.keys.iter().flat_map(|keys| keys.globs(need)).filter_map(narrowed).collect());
    prefixes.sort_unstable();
    prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
    prefixes
}
