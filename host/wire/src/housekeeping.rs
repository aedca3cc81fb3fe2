//! The commands with which the leader runs an engine's background work, and what it reports about
//! work that fails. `wit/engine.wit` describes the commands.

use serde::{Deserialize, Serialize};

/// Does a small part of the work of the engine and all its extensions.
pub const RUN: &str = "HOUSEKEEPING";
/// Returns when [`RUN`] has work.
pub const DUE: &str = "HOUSEKEEPING-DUE";
/// Like [`RUN`], for only the base or one extension.
pub const PART: &str = "HOUSEKEEPING-PART";
/// Returns when [`PART`] has work.
pub const PART_DUE: &str = "HOUSEKEEPING-PART-DUE";
/// Runs some timers.
pub const TIMERS: &str = "HOUSEKEEPING-TIMERS";
/// Returns when [`TIMERS`] has work.
pub const TIMERS_DUE: &str = "HOUSEKEEPING-TIMERS-DUE";
/// Postpones a timer whose command has failed.
pub const TIMERS_FAILED: &str = "HOUSEKEEPING-TIMERS-FAILED";

/// Whether only the leader may call this command or subcommand.
pub fn is_for_leader(name: &[u8]) -> bool {
    let first_word = name.split(|byte| *byte == b'|').next().unwrap_or_default();
    [PART, PART_DUE, TIMERS, TIMERS_DUE, TIMERS_FAILED].iter().any(|known| known.as_bytes() == first_word)
}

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
