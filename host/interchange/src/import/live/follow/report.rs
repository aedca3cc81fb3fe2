//! What a move tells its user, and asks.

use std::time::Duration;

/// The user of a move.
pub trait Operator {
    /// The move has reached a step.
    fn on_step(&self, step: Step);

    /// Receives the lag about once a second, from the end of a copy on.
    fn on_lag(&self, lag: Lag);

    /// Whether the switch should begin. It is asked often, from [`Step::Following`] on.
    fn wants_switch(&self) -> bool;
}

/// A step of a move. After a new snapshot or a failed switch, steps are repeated.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Step {
    /// The source prepares and sends a snapshot.
    Receiving,
    /// The keys of a snapshot are being written.
    Copying,
    /// They are written.
    Copied {
        /// Their number.
        keys: u64,
        /// The time for writing them.
        elapsed: Duration,
    },
    /// The cluster has caught up with the changes during the copy.
    Following,
    /// All keys are being compared, while the writers run.
    Comparing {
        /// The number of keys so far.
        done: u64,
        /// The number of keys that the source had at the beginning.
        total: u64,
    },
    /// The writers of the source are paused.
    Paused,
}

/// How far the cluster is behind the source.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Lag {
    /// The time for which the oldest change that is not applied has been here; `None` while there is
    /// no connection to the source.
    pub time: Option<Duration>,
    /// The number of the source's writes that were applied per second, lately.
    pub writes_per_second: u64,
}

/// The result of a move: both sides have the same keys, and the writers of the source are paused.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Switched {
    /// The number of keys.
    pub keys: u64,
    /// The number of large keys that were written during the comparison, and of which only the
    /// type, the length and the expiry were compared after that.
    pub outlined: u64,
    /// How often a key was copied again.
    pub copied_again: u64,
    /// The number of things other than keys that were named as left out.
    pub left_out: u64,
    /// The time from the beginning of the pause to the end of the comparison.
    pub pause: Duration,
}
