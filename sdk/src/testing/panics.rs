//! Catches the panics of engines and invariants, with the line that has raised them.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

thread_local! {
    /// The file, line and column of this thread's last panic.
    static LOCATION: Cell<Option<String>> = const { Cell::new(None) };
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// A panic that was caught.
pub(super) struct Panic {
    pub(super) message: String,
    location: Option<String>,
}

impl Panic {
    /// The location and the message, as in the log of a node.
    pub(super) fn into_text(self) -> String {
        match self.location {
            Some(location) => format!("panicked at {location}: {}", self.message),
            None => self.message,
        }
    }
}

pub(super) fn catch<T>(run: impl FnOnce() -> T) -> Result<T, Panic> {
    // A thread that panics can't change the hook.
    if !std::thread::panicking() {
        static HOOK: Once = Once::new();
        HOOK.call_once(add_hook);
    }
    LOCATION.set(None);
    panic::catch_unwind(AssertUnwindSafe(run)).map_err(|payload| {
        let message = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
        Panic { message: message.unwrap_or("a panic without a message").to_owned(), location: LOCATION.take() }
    })
}

/// Only a hook learns the location of a panic.
fn add_hook() {
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        // The variable is gone if the thread is ending.
        LOCATION.try_with(|last| last.set(panic.location().map(ToString::to_string))).ok();
        if !is_quiet() {
            previous(panic);
        }
    }));
}

/// Runs a function while this thread prints no panics and no lines of the engine's log.
pub(super) fn quietly<T>(run: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IS_QUIET.set(self.0);
        }
    }
    let _restore = Restore(IS_QUIET.replace(true));
    run()
}

pub(crate) fn is_quiet() -> bool {
    IS_QUIET.get()
}
