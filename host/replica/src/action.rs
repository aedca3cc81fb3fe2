//! The output of the core: actions that its owner carries out.

use crate::jobs::{AppendJob, ApplyJob, ChangesRequest, DryRunJob, Query};
use crate::offer::OfferAnswer;
use crate::reply::Replies;
use outboard_raft::{Envelope, Index, NodeId, Position, SnapshotRequest};
use outboard_wire::audit::Actor;
use outboard_wire::command::EngineRecord;
use outboard_wire::engine_change::EngineChange;
use outboard_wire::lineage::Sightings;
use outboard_wire::peer::PeerMessage;
use outboard_wire::standby::HistoryOrder;
use outboard_wire::status::Divergence;
use std::sync::Arc;

/// An action that must be carried out.
pub enum Action {
    /// Send a Raft message to a peer immediately.
    Send(Envelope),
    /// Send any other message to a peer immediately.
    SendPeer {
        /// The peer.
        to: NodeId,
        /// The message.
        message: PeerMessage,
    },
    /// Deliver these answers.
    Replies(Replies),
    /// A job for the append worker, which owns the log.
    Log(AppendJob),
    /// A job for the apply worker, which owns the tables.
    Tables(ApplyJob),
    /// Run reads. The tables are recent enough for them.
    Query(Vec<Query>),
    /// Try a write on a view.
    DryRun(Box<DryRunJob>),
    /// Send changes of the data to a client, when there are any.
    Changes(ChangesRequest),
    /// Check all records of this change, and report `Event::ConversionChecked`.
    Census(Arc<EngineChange>),
    /// Make the tables durable soon.
    PersistTables,
    /// An action that the owner of the core carries out itself.
    Owner(OwnerAction),
}

/// An action for the owner of the core: the event loop, or the simulator.
pub enum OwnerAction {
    /// Send a snapshot of the tables to a peer, and report `Event::SnapshotSent`.
    SendSnapshot(SnapshotRequest),
    /// Pass this answer to the task that has reported `Event::SnapshotOffered`.
    AnswerOffer(OfferAnswer),
    /// Delete the staged snapshot at this position, which is not needed.
    DiscardSnapshot(Position),
    /// Fetch an engine if necessary, check and compile it, and report `Event::EnginePrepared`.
    PrepareEngine(EngineRecord),
    /// Find out whether the process of this peer has ended. If so, report `Event::PeerStopped`.
    ProbePeer(NodeId),
    /// Delete the tables that were set aside: this node has all data again.
    DeleteDamagedTables,
    /// Store these for the next start.
    SaveSightings(Sightings),
    /// Save the tables in a file, and report `Event::TablesSaved`.
    SaveTables {
        /// About how large it will be.
        bytes: u64,
        /// How much of the disk must stay free, in bytes.
        reserve: u64,
    },
    /// End the node. No further actions follow.
    End(StopReason),
}

/// How a node ends.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum StopReason {
    /// The operator has stopped it.
    Stopped,
    /// It was removed from the cluster at this log index.
    Removed(Index),
    /// Its tables differ from a majority's. Record that in the data directory, then restart the
    /// node without them.
    Diverged(Divergence),
    /// Its tables are damaged, as this text says. Record that in the data directory, then restart
    /// the node without them.
    Damaged(String),
    /// Its tables are damaged, and it is the only voter.
    LastCopyDamaged(String),
    /// It has no vote yet, and the cluster's limits need this memory budget, in bytes.
    TooLittleMemory(u64),
    /// It has to get another history. Record the order in the data directory, and carry it out
    /// before the node restarts.
    Ordered {
        /// What the node has to do.
        order: HistoryOrder,
        /// The admin, unless the node has decided that by itself.
        actor: Option<Arc<Actor>>,
    },
    /// It would cause a split brain, as this text says, and must not start again.
    Fenced(String),
}
