//! The connections of one thread that get something without asking for it.

use super::shared::SharedState;
use crate::features::discovery::Answers;
use crate::features::monitor::Monitors;
use crate::features::subscriptions::Subscriptions;
use crate::features::tracking::Tracking;

/// Who gets messages, invalidations, lines of MONITOR and corrections of the master.
pub(crate) struct Recipients {
    pub(crate) subscriptions: Subscriptions,
    pub(crate) tracking: Tracking,
    /// The clients of MONITOR.
    pub(crate) command_monitors: Monitors,
    /// The clients of MONITOR CLUSTER.
    pub(crate) change_monitors: Monitors,
    /// Which master the connections were told lately.
    pub(crate) answers: Answers,
}

impl Recipients {
    pub(super) fn new(shared: &SharedState, thread: usize) -> Recipients {
        Recipients {
            subscriptions: Subscriptions::new(shared.subscriptions.clone(), thread),
            tracking: Tracking::new(shared.tracking.clone(), thread),
            command_monitors: Monitors::default(),
            change_monitors: Monitors::default(),
            answers: Answers::default(),
        }
    }

    /// Returns the memory of the subscriptions and tracked keys of all threads, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.subscriptions.memory().used() + self.tracking.held_bytes()
    }
}
