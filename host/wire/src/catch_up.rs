//! A node that catches up with a snapshot: the messages of the transfer, and the progress that the
//! node reports. `node/src/transfer/snapshot.rs` describes the protocol.

use crate::peer::WireSnapshotMeta;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

crate::deprecated::level!(SNAPSHOT_OFFER_LEVEL = SnapshotOffers);
/// The longest [`stall_timeout`].
pub const STALL_TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// How long the nodes wait for a catch-up that makes no progress, with tables of this size in bytes.
/// It is 30 s and 4 s for each GiB, because a new snapshot of large tables costs more.
pub fn stall_timeout(tables_bytes: u64) -> Duration {
    Duration::from_secs(30 + (tables_bytes >> 28)).min(STALL_TIMEOUT_MAX)
}

/// A catch-up counts as stalled after this time without progress, in milliseconds.
pub const STALLED_MS: u64 = 10_000;

/// The beginning of a transfer. The sender repeats it to continue after an interruption.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct SnapshotOffer {
    /// Distinguishes this transfer from others.
    pub id: u64,
    /// The term in which the sender led when it began.
    pub term: u64,
    /// The position and the membership of the snapshot.
    pub meta: WireSnapshotMeta,
    /// About how large the copy is at most, in bytes.
    pub bytes: u64,
    /// What the sender knows about the cluster. `None` if it continues a transfer, because it may
    /// no longer lead.
    pub cluster: Option<ClusterState>,
}

/// What a leader knows when it offers a snapshot.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ClusterState {
    /// The leader's log has all entries after this index.
    pub log_base: u64,
    /// Whether a majority of the voters has all committed entries, not counting the receiver.
    pub has_whole_majority: bool,
}

/// The receiver's answer to an offer, and to each part.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum SnapshotReply {
    /// The receiver waits for the next part.
    Continue {
        /// The table and the key of the last record that is durable on its disk.
        after: Option<(u64, Vec<u8>)>,
    },
    /// The receiver has all parts.
    Staged,
    /// The receiver is occupied with another stream.
    Busy,
    /// The receiver does not take the snapshot, for this reason.
    Declined(String),
    /// The receiver waits for the next part of a snapshot that is sent as files.
    ContinueFiles {
        /// The number of files that are durable on its disk.
        files: u64,
        /// How much it has of the next file, in bytes.
        bytes: u64,
    },
}

/// The progress of a node from the first offer of a snapshot until it has reached the others.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct CatchUp {
    /// What the node is doing.
    pub stage: CatchUpStage,
    /// The number of snapshots that it has begun to receive. More than one means that it had to
    /// start again.
    pub snapshots: u32,
    /// The time since its last progress, in milliseconds.
    pub stalled_ms: u64,
    /// The time until the end of the stage at the rate so far, in milliseconds. `None` at its
    /// beginning, and while the node does not come closer to the end.
    pub left_ms: Option<u64>,
    /// Why the last transfer has failed, unless there was progress since.
    pub failure: Option<String>,
}

/// A stage of a catch-up.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum CatchUpStage {
    /// The snapshot does not fit on the disk.
    NoRoom {
        /// How much more free space it needs, in bytes.
        missing_bytes: u64,
        /// Whether it would fit in place of the old tables, which the node keeps until a majority
        /// has all data without it.
        awaits_majority: bool,
    },
    /// The node receives a snapshot.
    Snapshot {
        /// The size of the files that it has written, in bytes.
        done_bytes: u64,
        /// The size of the sender's tables in bytes, unless the sender runs an earlier release.
        total_bytes: Option<u64>,
    },
    /// The node applies the entries after the snapshot.
    Log {
        /// The number of entries by which it is behind the others.
        entries: u64,
    },
}

impl fmt::Display for CatchUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.stage {
            CatchUpStage::NoRoom { missing_bytes, awaits_majority } => {
                let other = if awaits_majority { ", or a majority that has all data without this node" } else { "" };
                let mib = missing_bytes.div_ceil(1 << 20);
                return write!(f, "cannot catch up: the snapshot needs {mib} MiB more free space{other}");
            }
            CatchUpStage::Snapshot { done_bytes, total_bytes } => {
                let total = total_bytes.map(|total| total.max(done_bytes));
                let (shift, unit) = if total.unwrap_or(done_bytes) >= 10 << 30 { (30, "GiB") } else { (20, "MiB") };
                let total = total.map_or_else(String::new, |total| format!(" of {}", total.div_ceil(1 << shift)));
                write!(f, "catching up: {}{total} {unit}", done_bytes >> shift)?;
            }
            CatchUpStage::Log { entries } => write!(f, "catching up: {entries} entries behind after the snapshot")?,
        }
        match self.left_ms.map(|ms| ms.div_ceil(1_000)) {
            None if self.stalled_ms >= STALLED_MS => write!(f, ", no progress for {} s", self.stalled_ms / 1_000)?,
            None => {}
            Some(seconds @ ..120) => write!(f, ", about {seconds} s left")?,
            Some(seconds) => write!(f, ", about {} min left", seconds / 60)?,
        }
        if self.snapshots > 1 {
            write!(f, "; this is attempt {}", self.snapshots)?;
        }
        self.failure.as_ref().map_or(Ok(()), |reason| write!(f, "; the transfer has stopped: {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_catch_up_tells_its_progress_or_why_it_has_none() {
        let stage = CatchUpStage::Snapshot { done_bytes: 18 << 30, total_bytes: Some(30 << 30) };
        let going = CatchUp { stage, snapshots: 1, stalled_ms: 0, left_ms: Some(250_000), failure: None };
        assert_eq!(going.to_string(), "catching up: 18 of 30 GiB, about 4 min left");
        let stuck = CatchUp { snapshots: 3, stalled_ms: 12_000, left_ms: None, failure: Some("lost".into()), ..going };
        assert!(stuck.to_string().ends_with("no progress for 12 s; this is attempt 3; the transfer has stopped: lost"));
    }
}
