//! The signals with which a user or a supervisor ends the program.

use std::time::Instant;

use crate::error::{CliError, Code};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives a signal from now on, in place of its usual effect.
pub(crate) fn listen(kind: SignalKind) -> Result<Signal, CliError> {
    signal(kind).map_err(|error| CliError::new(Code::Other, format!("cannot receive signals: {error}")))
}

/// Receives SIGTERM and SIGINT.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub(crate) fn new() -> Result<Signals, CliError> {
        Ok(Signals { terminate: listen(SignalKind::terminate())?, interrupt: listen(SignalKind::interrupt())? })
    }

    pub(crate) async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits for the next signal at or after the given time. Ignores earlier signals.
    pub(crate) async fn next_after(&mut self, then: Instant) {
        loop {
            self.next().await;
            if Instant::now() >= then {
                return;
            }
        }
    }
}
