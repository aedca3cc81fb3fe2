//! What the leader reports about an engine's background work that fails.

use serde::{Deserialize, Serialize};

/// Background work of the engine that does not get done.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct HousekeepingFault {
    /// The name of the engine or extension whose work it is.
    pub engine: String,
    /// Whether the work is that of timers.
    pub is_timer: bool,
    /// What goes wrong, on one line. It quotes no data.
    pub problem: String,
    /// The engine's error or the message of its panic, on one line. It can contain keys and values.
    pub detail: Option<String>,
}
