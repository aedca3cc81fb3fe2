//! The offer of a snapshot as the core of its receiver sees it, and the core's answer.

use outboard_raft::{Index, NodeId, Term};
use outboard_wire::catch_up::ClusterState;

/// A snapshot that another node wants to send.
#[derive(Copy, Clone, Debug)]
pub struct Offer {
    /// The sender.
    pub from: NodeId,
    /// The term in which it led.
    pub term: Term,
    /// The last entry that the snapshot contains.
    pub index: Index,
    /// The size of the sender's tables in bytes, unless it runs an earlier release.
    pub bytes: Option<u64>,
    /// What the sender knows about the cluster. `None` if it runs an earlier release, or continues
    /// an interrupted transfer.
    pub cluster: Option<ClusterState>,
    /// The space on the disk of the receiver's tables.
    pub room: Room,
}

/// The space for a snapshot, in bytes.
#[derive(Copy, Clone, Debug, Default)]
pub struct Room {
    /// The free space, including what the parts of an earlier transfer take.
    pub free: u64,
    /// The space that must stay free.
    pub margin: u64,
    /// The size of the tables in use.
    pub tables: u64,
    /// The size of the tables that are set aside.
    pub set_aside: u64,
}

/// What to do with an offer.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum OfferAnswer {
    /// Receive the snapshot.
    Accept,
    /// Delete the tables that are set aside, and then receive the snapshot.
    DeleteSetAside,
    /// Decline it, while the node restarts to set its tables aside.
    SetTablesAside,
    /// Decline it, because the node may not replace its tables now.
    Busy,
    /// Decline it, because the sender's log has all that this node lacks.
    NotNeeded,
    /// Decline it, because it needs this many more bytes of free space.
    NoRoom(u64),
}

/// News from the task that receives a snapshot.
#[derive(Clone, Debug)]
pub enum Reception {
    /// More records have arrived. The new tables have this size now, in bytes.
    Advanced(u64),
    /// The transfer has stopped, for this reason.
    Failed(String),
    /// The disk had no more room when the new tables had this size, in bytes. They are deleted.
    Outgrown(u64),
}
