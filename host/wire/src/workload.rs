//! What the Redis clients of one node do, for its status page.
//!
//! The page needs no login. So every text here comes from the program or from the engine's manifest,
//! and none from a client.

use std::time::Duration;

/// The report of a Redis listener. Each list has only its first few items.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Workload {
    /// The length of the recent period: a minute, or less after a start.
    pub period: Duration,
    /// The time that all commands took in the recent period.
    pub time: Duration,
    /// The commands of the recent period, beginning with the one that took the most time.
    pub commands: Vec<CommandTime>,
    /// The duration from which a command is slow. `None` if the slow log is turned off.
    pub slow_threshold: Option<Duration>,
    /// The commands that were slow, the latest first.
    pub slow: Vec<SlowCommand>,
    /// Number of error replies in the recent period.
    pub recent_errors: u64,
    /// The totals of error replies by code, the highest first.
    pub errors: Vec<(&'static str, u64)>,
    /// The setting `maxmemory`, which bounds the size of the data.
    pub stored_bytes_max: Option<u64>,
}

/// The calls of one command in a period.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct CommandTime {
    /// The name, such as `XINFO STREAM`.
    pub name: String,
    /// Number of calls.
    pub calls: u64,
    /// The sum of their durations.
    pub time: Duration,
}

/// The slow calls of one command.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct SlowCommand {
    /// The name, such as `XINFO STREAM`.
    pub name: String,
    /// Number of slow calls.
    pub calls: u64,
    /// The duration of the longest call.
    pub longest: Duration,
    /// Time since the last slow call.
    pub age: Duration,
}
