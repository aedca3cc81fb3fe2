//! Hints on stderr: what a command did, and which command to run next. `--quiet` disables them.
//! With `--log-format json`, every line on stderr is JSON, so hints are log events then.

use std::sync::atomic::{AtomicBool, Ordering};

static QUIET: AtomicBool = AtomicBool::new(false);
static JSON: AtomicBool = AtomicBool::new(false);

/// Enables or disables hints. Called once, after the command line is parsed.
pub(crate) fn set_quiet(quiet: bool) {
    QUIET.store(quiet, Ordering::Relaxed);
}

pub(crate) fn is_quiet() -> bool {
    QUIET.load(Ordering::Relaxed)
}

/// Sets whether every line on stderr is JSON.
pub(crate) fn set_json(json: bool) {
    JSON.store(json, Ordering::Relaxed);
}

pub(crate) fn is_json() -> bool {
    JSON.load(Ordering::Relaxed)
}

/// Prints one line to stderr, even with `--quiet`. Escapes line breaks and other control
/// characters.
pub(crate) fn say(text: &str) {
    if is_json() {
        tracing::info!("{text}");
    } else {
        eprintln!("{}", crate::terminal::one_line(text));
    }
}

/// Prints warnings, even with `--quiet`.
pub(crate) fn warn(warnings: &[String]) {
    warnings.iter().for_each(|warning| say(&format!("WARNING: {warning}")));
}

/// Like `eprintln!`, but prints exactly one line, as [`say`] does, and nothing with `--quiet`.
macro_rules! hint {
    ($($text:tt)*) => {
        if !crate::hint::is_quiet() {
            crate::hint::say(&format!($($text)*))
        }
    };
}
pub(crate) use hint;
