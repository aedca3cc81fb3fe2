//! Signs that another cluster serves the clients of this node. The node decides what follows.

use std::collections::BTreeSet;

use outboard_identity::ClusterId;
use outboard_raft::NodeId;

/// What this node has heard of other clusters that claim its place.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Rivals {
    /// The cluster that has last dialled this node as one of its own members. Neither side accepts
    /// the other's certificate, so anyone who reaches the port can claim this.
    pub caller: Option<ClusterId>,
    /// The peers that say that the cluster was recovered without this node. Their certificates are
    /// verified.
    pub survivors: BTreeSet<NodeId>,
    /// Whether a verified peer belongs to a later incarnation, and counts this node as a member.
    pub is_superseded: bool,
}
