//! Tells systemd about the state of a node: when it serves, that it still works, and that it stops.
//! Without systemd, this does nothing.

use std::time::{Duration, Instant};

use outboard_node::Gateway;
use sd_notify::NotifyState;

/// The watchdog of systemd, which restarts a node that does not respond.
pub(crate) struct Watchdog {
    /// How often to report; `None` if systemd has no watchdog for this process.
    interval: Option<Duration>,
    reported: Instant,
}

impl Watchdog {
    /// Reports that the node serves.
    pub(crate) fn start(status: &str) -> Watchdog {
        send(&[NotifyState::Ready, NotifyState::Status(status)]);
        let interval = sd_notify::watchdog_enabled().map(|timeout| timeout / 3);
        Watchdog { interval, reported: Instant::now() }
    }

    /// Reports that the node works, unless its event loop has been silent for a whole interval.
    /// Call it often.
    pub(crate) fn report(&mut self, gateway: &Gateway) {
        let Some(interval) = self.interval.filter(|interval| self.reported.elapsed() >= *interval) else { return };
        if gateway.silent_for() < interval {
            send(&[NotifyState::Watchdog]);
            self.reported = Instant::now();
        }
    }
}

/// Reports that the node stops.
pub(crate) fn stopping() {
    send(&[NotifyState::Stopping]);
}

fn send(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "cannot notify systemd");
    }
}
