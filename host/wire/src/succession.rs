//! What a leader asks its peers before a planned change: a hand-over, or the removal of a member.
//!
//! Raft knows only how much of the log a peer has stored. Such a peer may still be compiling the
//! engine or applying that log, and could then answer no client as the leader.

use serde::{Deserialize, Serialize};

/// A question of the leader, which repeats it at every tick until the change is made, or its answer.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum SuccessionMessage {
    /// Asks whether the receiver could serve as the leader at once.
    Ask {
        /// The index up to which it must have applied the log for that.
        applied: u64,
        /// Whether the receiver is about to be removed, and has to send its clients away.
        is_retired: bool,
    },
    /// The answer to a question.
    Answer {
        /// Why the sender could not serve at once.
        obstacle: Option<Obstacle>,
        /// Whether the sender's Redis listener admits clients, or has yet to answer some.
        has_clients: bool,
    },
}

/// Why a node cannot serve as the leader at once.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum Obstacle {
    /// It lacks the component of the active engine.
    #[error("is still loading the engine")]
    LoadsEngine,
    /// It has not applied the entries that the leader has.
    #[error("is still applying the log")]
    AppliesLog,
    /// It has lost data, or its state is wrong.
    #[error("is restoring its data")]
    Restores,
    /// It is stopping, or about to be removed.
    #[error("is stopping")]
    Stops,
    /// The leader has no answer from it.
    #[error("does not respond")]
    Silent,
}
