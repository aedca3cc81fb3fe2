//! Messages for `outboard engine logs` and the node's log. The host truncates them to 4 KiB and
//! keeps the first 16 of a command. They are never part of the replicated state.

#[cfg(target_family = "wasm")]
use crate::bindings::outboard::engine::log as host;

/// The severity of a message.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub enum Level {
    /// Details for debugging the engine.
    Trace,
    /// Information for analyzing a problem.
    Debug,
    /// Information for operators.
    Info,
    /// Something unexpected that does not stop the engine from working.
    Warn,
    /// A failure.
    Error,
}

/// Writes a message. In native tests it goes to stderr, which the test harness captures.
pub fn write(level: Level, message: &str) {
    #[cfg(target_family = "wasm")]
    {
        let level = match level {
            Level::Trace => host::Level::Trace,
            Level::Debug => host::Level::Debug,
            Level::Info => host::Level::Info,
            Level::Warn => host::Level::Warn,
            Level::Error => host::Level::Error,
        };
        host::write(level, message);
    }
    #[cfg(not(target_family = "wasm"))]
    {
        #![allow(clippy::print_stderr)]
        if !crate::testing::is_quiet() {
            eprintln!("{level:?}: {message}");
        }
    }
}

/// Writes a message for operators.
pub fn info(message: &str) {
    write(Level::Info, message);
}

/// Writes a warning.
pub fn warn(message: &str) {
    write(Level::Warn, message);
}

/// Writes an error.
pub fn error(message: &str) {
    write(Level::Error, message);
}
