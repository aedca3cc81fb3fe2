//! The room for putting back what was handed out, even if a producer has used its space meanwhile.
//!
//! A scheduler can take thousands of jobs at once, and then queue them one by one. It may do so through
//! any connection of its pool, so all connections that take jobs share this room.

use super::CONNECTIONS_MAX;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The room is at most one in this many bytes of the overdraft, unless one reply has handed out more.
/// Most jobs never come back, so it would grow without end.
const PART: u64 = 2;

#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Taken {
    /// What was handed out, less what these connections have added, in bytes.
    bytes: u64,
    /// The connections that have taken jobs, the latest at the back.
    connections: VecDeque<u64>,
}

impl Taken {
    pub(super) fn add(&mut self, size: u64, connection: u64, bytes: u64) {
        let bytes_max = (size / PART).max(bytes).max(self.bytes);
        self.bytes = self.bytes.saturating_add(bytes).min(bytes_max);

        self.connections.retain(|other| *other != connection);
        self.connections.push_back(connection);
        if self.connections.len() > CONNECTIONS_MAX {
            self.connections.pop_front();
        }
    }

    /// Whether this connection may add so many bytes. If so, they are counted.
    pub(super) fn put_back(&mut self, connection: u64, bytes: u64) -> bool {
        let fits = bytes <= self.bytes && self.connections.contains(&connection);
        if fits {
            self.bytes -= bytes;
        }
        fits
    }

    /// The overdraft shrinks to this size, because the disk has lost most of its free space.
    pub(super) fn shrink(&mut self, size: u64) {
        self.bytes = self.bytes.min(size);
    }
}
