//! What the state machine reports about writes that exceed the limits of their entries.

use outboard_wire::entry_limits::Limit;
use std::sync::Arc;

/// A write that had no effect, and that has to be proposed again.
pub struct Deferred {
    /// Index of its entry.
    pub index: u64,
    /// The content of its entry.
    pub payload: Arc<[u8]>,
    /// Why it had no effect.
    pub cause: Cause,
}

/// Why a write was deferred.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Cause {
    /// It needs a grant: it has exceeded a limit, or had a grant and was behind one that has. If
    /// the second were forgotten, two long writes would defer each other for ever.
    Long,
    /// It was behind a long one.
    BehindLong,
    /// It was not its turn. Only the node that holds its connection can send it again.
    OutOfTurn,
}

/// A write that has failed at a limit.
pub struct Refused {
    /// Index of its entry.
    pub index: u64,
    /// The limit.
    pub limit: Limit,
    /// The name of the command, with the SHA of its script.
    pub command: String,
}
