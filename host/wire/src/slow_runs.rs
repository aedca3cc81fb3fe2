//! The commands that have run for long on this node, for `SLOWLOG` and the status page.
//!
//! The threads that run commands measure them. So the time that a command has waited for others, for a disk or
//! for another node does not count.

use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;

/// A shorter run is not reported.
pub const SLOW_RUN_MIN: Duration = Duration::from_millis(1);

/// One run of a command or a transaction.
pub struct SlowRun<'a> {
    /// The name of the command in the engine's manifest, or `EXEC`.
    pub name: &'a str,
    /// The name as it was sent, and the arguments. A transaction has only `EXEC`.
    pub words: &'a [&'a [u8]],
    /// How long it has run.
    pub time: Duration,
}

/// Takes slow runs, on any thread.
pub type SlowRunWatcher = Box<dyn Fn(SlowRun<'_>) + Send + Sync>;

/// Passes the slow runs of a node to its listener.
#[derive(Default)]
pub struct SlowRuns(OnceLock<SlowRunWatcher>);

impl SlowRuns {
    /// From now on, passes the runs to this function. A node has only one.
    pub fn watch(&self, watcher: SlowRunWatcher) {
        self.0.get_or_init(|| watcher);
    }

    /// Reports a run.
    pub fn report(&self, run: SlowRun<'_>) {
        if let Some(watcher) = self.0.get() {
            watcher(run);
        }
    }
}

impl fmt::Debug for SlowRuns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SlowRuns").finish_non_exhaustive()
    }
}
