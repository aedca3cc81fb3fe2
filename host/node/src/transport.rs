//! Sending messages to other nodes.
//!
//! The core's messages leave it as actions, and the event loop sends them. Other threads send
//! messages directly: the log writer sends `then_send` after a sync, and the workers answer
//! requests that other nodes have forwarded.

use outboard_net::{Lane, PeerSender};
use outboard_raft::{Envelope, Message, NodeId};
use outboard_replica::relay::RelaySender;
use outboard_wire::Parts;
use outboard_wire::peer::PeerMessage;

/// Sends frames to peers. It never blocks, and may drop frames. The network implements this trait,
/// and so does the simulator.
pub(crate) trait PeerTransport: Send + Sync {
    /// Queues a frame. Returns false if it was dropped.
    fn send(&self, to: NodeId, lane: Lane, frame: Parts) -> bool;
}

impl PeerTransport for PeerSender {
    fn send(&self, to: NodeId, lane: Lane, frame: Parts) -> bool {
        PeerSender::send(self, to, lane, frame)
    }
}

/// Sends a Raft message. Entries use a separate lane, so that they never delay a heartbeat.
pub(crate) fn send(transport: &dyn PeerTransport, envelope: Envelope) {
    send_other(transport, envelope.to, &PeerMessage::Raft(envelope));
}

/// Like [`send`], for a leader whose entries for the standbys may go through one of them.
pub(crate) fn send_with(transport: &dyn PeerTransport, relay: &mut RelaySender, envelope: Envelope) {
    let (to, message) = relay.route(envelope);
    send_other(transport, to, &message);
}

fn lane_of(message: &Message) -> Lane {
    match message {
        Message::Append { .. }
        | Message::AppendAccept { .. }
        | Message::AppendReject { .. }
        | Message::Commit { .. } => Lane::Append,
        Message::PreVote { .. }
        | Message::PreVoteReply { .. }
        | Message::Vote { .. }
        | Message::VoteReply { .. }
        | Message::Heartbeat { .. }
        | Message::HeartbeatReply { .. }
        | Message::StaleTerm
        | Message::TimeoutNow
        | Message::Removed { .. }
        | Message::Suspended { .. }
        | Message::Readmitted { .. }
        | Message::ReadIndex { .. }
        | Message::ReadIndexReply { .. } => Lane::Control,
    }
}

/// Sends any message. Client requests and their replies use a separate lane. Returns false if
/// the message was dropped.
pub(crate) fn send_other(transport: &dyn PeerTransport, to: NodeId, message: &PeerMessage) -> bool {
    let lane = match message {
        PeerMessage::Forward { .. }
        | PeerMessage::ForwardReply { .. }
        | PeerMessage::ReadLocally { .. }
        | PeerMessage::StillWorking { .. } => Lane::Forward,
        PeerMessage::Raft(envelope) => lane_of(&envelope.message),
        PeerMessage::Relay { .. }
        | PeerMessage::Relayed(_)
        | PeerMessage::StateHashes(_)
        | PeerMessage::StateReport(_)
        | PeerMessage::DiskSpace(_) => Lane::Append,
        PeerMessage::Clock(_)
        | PeerMessage::ReceivingSnapshot(_)
        | PeerMessage::Program(_)
        | PeerMessage::Listener(_)
        | PeerMessage::Ports(_)
        | PeerMessage::Health(_)
        | PeerMessage::ReadLease(_)
        | PeerMessage::Succession(_)
        | PeerMessage::Claims(_)
        | PeerMessage::Lineage(_)
        | PeerMessage::Standby(_)
        | PeerMessage::Capacity(_) => Lane::Control,
    };
    transport.send(to, lane, message.encode_in_parts())
}
