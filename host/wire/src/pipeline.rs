//! The order of the writes of one connection.
//!
//! The node that holds a connection numbers its writes. Each carries its [`WriteOrder`] to the
//! leader and into its entry, and the state machine runs it only in its turn. So the queues and
//! retries in between cannot reorder writes.

use serde::{Deserialize, Serialize};

crate::deprecated::level!(PIPELINE_LEVEL = Pipelines);

/// The bit in the pipeline of a connection that was opened after a full disk had stopped the jobs, so that
/// its client holds none.
pub const LATE: u64 = 1 << 52;

/// The position of a write among those of its connection.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct WriteOrder {
    /// Identifies a series of writes in the whole cluster. A node lends it to one connection at a
    /// time.
    pub pipeline: u64,
    /// The number of the write in that series. The first has the number 1.
    pub number: u64,
    /// How far back the write is that this one must follow; 0 if all earlier ones are answered.
    pub distance: u64,
}

impl WriteOrder {
    /// Whether the write may run if the last one that has run in its pipeline has this number. It
    /// must neither overtake its predecessor nor follow a later write.
    pub fn is_due_after(self, last: u64) -> bool {
        last < self.number && (self.distance == 0 || self.number - last <= self.distance)
    }
}
