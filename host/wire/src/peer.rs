//! Messages between nodes: Raft messages, requests that are forwarded to the leader, and reports on
//! state, disk, clock, program and Redis listener.

use crate::audit::Actor;
use crate::client::Response;
use crate::codec::{self, Blob, CodecError, Parts};
use crate::command::Owner;
use crate::engine_change::LogMoment;
use crate::entry_limits::Capacity;
use crate::health::NodeHealth;
use crate::lineage::LineageReport;
use crate::listeners::{Announcement, FurtherPorts};
use crate::pipeline::WriteOrder;
use crate::standby::StandbyNews;
use crate::status::{DiskSpace, StateHash};
use crate::succession::SuccessionMessage;
use bytes::Bytes;
use outboard_raft::{Entry, Envelope, Index, Membership, Message, NodeId, Payload, Position, SnapshotMeta, Term};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::sync::Arc;

/// A decoded message between two nodes.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum PeerMessage {
    /// A Raft message. The sender and receiver of the envelope are taken from the connection, not
    /// from the bytes.
    Raft(Envelope),
    /// A client request that the sender forwards to the leader.
    Forward {
        /// The sender's number for this request.
        ticket: u64,
        /// The owner of the request, authenticated by the sender.
        owner: Owner,
        /// The sender's number for the client. The leader queues the requests of one client in
        /// the order of their arrival.
        client: u64,
        /// The position of a write among those of its connection, from format level 6 on.
        order: Option<WriteOrder>,
        /// Who has sent the request, if the audit trail may need that; from format level 7 on.
        actor: Option<Arc<Actor>>,
        /// An encoded [`crate::client::Request`].
        request: Bytes,
    },
    /// The response to a forwarded request.
    ForwardReply {
        /// The number from the request.
        ticket: u64,
        /// The kind of response.
        outcome: ForwardOutcome,
        /// The state that a read has seen or a write has left, from format level 6 on.
        seen: Option<LogMoment>,
        /// An encoded [`crate::client::ResponseFrame`].
        response: Bytes,
    },
    /// Tells the sender of a forwarded read to execute it on its own tables, because the reply is
    /// long. The leader has confirmed its leadership.
    ReadLocally {
        /// The number from the request.
        ticket: u64,
        /// The tables must have applied the log up to this index.
        index: Index,
        /// The time to pass to the engine, in milliseconds since 1970.
        time_ms: u64,
    },
    /// Recent state hashes of the sender, sent periodically. If the receiver has another hash at
    /// the same index, the two nodes have diverged.
    StateHashes(Vec<StateHash>),
    /// The sender's disk usage. Sent with every pulse, and immediately when free space falls below
    /// the reserve or is sufficient again.
    DiskSpace(DiskSpace),
    /// The sender's clocks. Sent every second and on each new connection.
    Clock(ClockReading),
    /// The sender's program version. Sent on each new connection.
    Program(Program),
    /// Takes the place of `StateHashes` from format level 4 on.
    StateReport(StateReport),
    /// The sender's Redis listener. Sent only to programs that support format level 4.
    Listener(Announcement),
    /// The sender's memory budget and refusals. Sent only to programs that support format level 5.
    Capacity(Capacity),
    /// The leader still works on a long write of this client, whose requests therefore keep waiting.
    /// Sent every second, from format level 5 on.
    StillWorking {
        /// The receiver's number for the client.
        client: u64,
    },
    /// The sender has received more of a snapshot, and will need the entries after this index. Sent
    /// only to programs that support format level 6.
    ReceivingSnapshot(Index),
    /// The further ports of the sender's Redis listener, if it has any. It precedes each
    /// `Listener`, for programs that support format level 5.
    Ports(FurtherPorts),
    /// The sender's faults. Sent only to programs that support format level 6.
    Health(NodeHealth),
    /// A step of the leader's read lease, from format level 6 on.
    ReadLease(LeaseMessage),
    /// A step before a planned change. Sent only to programs that support format level 7.
    Succession(SuccessionMessage),
    /// To the leader: the sender is still delivering the replies of these entries ([`crate::returns`]).
    Claims(Vec<u64>),
    /// How far the sender's history reaches. Sent only to programs that support format level 9.
    Lineage(LineageReport),
    /// News about the standbys, if the cluster has any.
    Standby(StandbyNews),
    /// From the leader: an Append that the receiver completes, and passes on to the standby that the
    /// envelope names.
    Relay {
        /// The Append lacks the entries between this position and its own `prev`, which the receiver has.
        after: Position,
        /// The Append.
        append: Envelope,
    },
    /// From a standby: an Append of the leader that the envelope names.
    Relayed(Envelope),
}

crate::deprecated::level!(READ_LEASE_LEVEL = ReadLease);

/// A message about the promises that let a leader serve reads without a round of heartbeats.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum LeaseMessage {
    /// The leader asks a voter to take part in no election for a fixed time.
    Ask(LeaseStamp),
    /// The voter promises that, in answer to this request.
    Promise(LeaseStamp),
    /// The leader no longer relies on the promises for this request and all earlier ones.
    Release(LeaseStamp),
}

/// Identifies a request for promises. Later requests have greater stamps.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
pub struct LeaseStamp {
    /// The term of the leader.
    pub term: u64,
    /// The leader's monotonic clock before it sent the request, in microseconds.
    pub asked_us: u64,
}

/// What a node tells its peers about its state, so that they can compare theirs with it.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct StateReport {
    /// Recent values of the sender's hash chain.
    pub chain: Vec<StateHash>,
    /// The newest hashes of slices of the sender's tables.
    pub content: Vec<StateHash>,
    /// The node whose state the sender has copied with a snapshot, until all members have had the
    /// same content as the copy.
    pub copied_from: Option<u64>,
}

/// The clocks of a node, all read at the same moment.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ClockReading {
    /// The wall clock, in milliseconds since 1970. It may be wrong, and may jump.
    pub wall_ms: u64,
    /// The monotonic clock, in microseconds since an arbitrary start.
    pub mono_us: u64,
    /// Log time, in microseconds since 1970. None if the node does not know how much time has
    /// passed since the last entry.
    pub log_us: Option<u64>,
}

/// The program that a node runs.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Program {
    /// The version, for messages.
    pub version: String,
    /// The highest format level that the program supports: see [`crate::FORMAT_LEVEL`].
    pub format_level: u8,
}

/// The part of the response to a forwarded request that the forwarding node acts on.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum ForwardOutcome {
    /// The response is final.
    Decided,
    /// The leader answered with [`Response::NotDone`].
    NotDone,
    /// The leader answered with [`Response::Overloaded`].
    Overloaded,
    /// The leader answered with [`Response::Unknown`].
    Unknown,
    /// The leader answered with [`Response::SessionExpired`].
    SessionGone,
}

impl From<&Response> for ForwardOutcome {
    fn from(response: &Response) -> ForwardOutcome {
        if let Response::NotDone(_) = response {
            ForwardOutcome::NotDone
        } else if let Response::Unknown(_) = response {
            ForwardOutcome::Unknown
        } else if *response == Response::Overloaded {
            ForwardOutcome::Overloaded
        } else if *response == Response::SessionExpired {
            ForwardOutcome::SessionGone
        } else {
            ForwardOutcome::Decided
        }
    }
}

impl PeerMessage {
    /// Encodes the message.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode_into(&Frame::from(self), Vec::with_capacity(self.size_hint()))
    }

    /// Encodes the message without copying long commands, requests and answers.
    #[expect(clippy::wildcard_enum_match_arm, reason = "any other message is copied, which is always right")]
    pub fn encode_in_parts(&self) -> Parts {
        let is_long = |bytes: &[u8]| bytes.len() >= codec::LONG_BYTES_MIN;
        let long = match self {
            PeerMessage::Raft(Envelope { message: Message::Append { entries, .. }, .. })
            | PeerMessage::Relay { append: Envelope { message: Message::Append { entries, .. }, .. }, .. }
            | PeerMessage::Relayed(Envelope { message: Message::Append { entries, .. }, .. }) => {
                let commands = entries.iter().filter_map(|entry| match &entry.payload {
                    Payload::Command(command) => Some(command),
                    Payload::Noop | Payload::Membership(_) => None,
                });
                commands.filter(|command| is_long(command)).map(|command| Bytes::from_owner(command.clone())).collect()
            }
            PeerMessage::Forward { request: body, .. } | PeerMessage::ForwardReply { response: body, .. }
                if is_long(body) =>
            {
                vec![body.clone()]
            }
            _ => Vec::new(),
        };
        codec::encode_in_parts(&Frame::from(self), self.size_hint(), long)
    }

    /// Estimates the encoded size, in bytes.
    fn size_hint(&self) -> usize {
        match self {
            PeerMessage::Raft(envelope)
            | PeerMessage::Relay { append: envelope, .. }
            | PeerMessage::Relayed(envelope) => envelope.message.bytes() + 64,
            PeerMessage::Lineage(_) | PeerMessage::Standby(_) => 64,
            PeerMessage::Forward { request: body, .. } | PeerMessage::ForwardReply { response: body, .. } => {
                body.len() + 48
            }
            PeerMessage::ReadLocally { .. } | PeerMessage::ReceivingSnapshot(_) | PeerMessage::ReadLease(_) => 32,
            PeerMessage::Succession(_) => 16,
            PeerMessage::Claims(entries) => entries.len() * 5 + 8,
            PeerMessage::Health(health) => health.faults.len() * 100 + 24,
            PeerMessage::StateHashes(marks) => marks.len() * 40 + 8,
            PeerMessage::StateReport(report) => (report.chain.len() + report.content.len()) * 40 + 16,
            PeerMessage::DiskSpace(_) | PeerMessage::Capacity(_) | PeerMessage::StillWorking { .. } => 32,
            PeerMessage::Clock(_) | PeerMessage::Program(_) | PeerMessage::Listener(_) | PeerMessage::Ports(_) => 40,
        }
    }

    /// Decodes a message that `from` sent to `to`.
    pub fn decode(bytes: &[u8], from: NodeId, to: NodeId) -> Result<PeerMessage, CodecError> {
        PeerMessage::read(bytes, from, to, Bytes::copy_from_slice)
    }

    /// Decodes a message without copying long requests and answers. They share the frame's memory
    /// and keep it alive.
    pub fn decode_shared(frame: &Bytes, from: NodeId, to: NodeId) -> Result<PeerMessage, CodecError> {
        PeerMessage::read(frame, from, to, |part| codec::keep(frame, part))
    }

    fn read(bytes: &[u8], from: NodeId, to: NodeId, keep: impl Fn(&[u8]) -> Bytes) -> Result<PeerMessage, CodecError> {
        Ok(match codec::decode::<Frame<'_>>(bytes)? {
            Frame::Raft { term, message } => {
                PeerMessage::Raft(Envelope { from, to, term: Term(term), message: message.into_message()? })
            }
            Frame::Forward { ticket, owner, client, request } => {
                PeerMessage::Forward { ticket, owner, client, order: None, actor: None, request: keep(request.0) }
            }
            Frame::ForwardInOrder { ticket, owner, client, order, request } => PeerMessage::Forward {
                ticket,
                owner,
                client,
                order: Some(order),
                actor: None,
                request: keep(request.0),
            },
            Frame::ForwardFrom { ticket, owner, client, order, actor, request } => {
                let actor = Some(Arc::new(actor.into_owned()));
                PeerMessage::Forward { ticket, owner, client, order, actor, request: keep(request.0) }
            }
            Frame::ForwardReply { ticket, outcome, response } => {
                PeerMessage::ForwardReply { ticket, outcome, seen: None, response: keep(response.0) }
            }
            Frame::ForwardReplyAt { ticket, outcome, seen, response } => {
                PeerMessage::ForwardReply { ticket, outcome, seen: Some(seen), response: keep(response.0) }
            }
            Frame::StateHashes(marks) => PeerMessage::StateHashes(marks),
            Frame::DiskSpace(space) => PeerMessage::DiskSpace(space),
            Frame::ReadLocally { ticket, index, time_ms } => {
                PeerMessage::ReadLocally { ticket, index: Index(index), time_ms }
            }
            Frame::ReceivingSnapshot(index) => PeerMessage::ReceivingSnapshot(Index(index)),
            Frame::Clock(reading) => PeerMessage::Clock(reading),
            Frame::Program(program) => PeerMessage::Program(program),
            Frame::StateReport(report) => PeerMessage::StateReport(report),
            Frame::Listener(announcement) => PeerMessage::Listener(announcement),
            Frame::Capacity(capacity) => PeerMessage::Capacity(capacity),
            Frame::StillWorking { client } => PeerMessage::StillWorking { client },
            Frame::Ports(ports) => PeerMessage::Ports(ports),
            Frame::Health(health) => PeerMessage::Health(health),
            Frame::ReadLease(message) => PeerMessage::ReadLease(message),
            Frame::Succession(message) => PeerMessage::Succession(message),
            Frame::Claims(entries) => PeerMessage::Claims(entries),
            Frame::Lineage(report) => PeerMessage::Lineage(report),
            Frame::Standby(news) => PeerMessage::Standby(news),
            Frame::Relay { to, after, term, message } => {
                let append = Envelope { from, to: NodeId(to), term: Term(term), message: message.into_message()? };
                PeerMessage::Relay { after: to_position(after), append }
            }
            Frame::Relayed { leader, term, message } => {
                let message = message.into_message()?;
                PeerMessage::Relayed(Envelope { from: NodeId(leader), to, term: Term(term), message })
            }
        })
    }
}

/// The encoded form of [`PeerMessage`]. It borrows all bytes.
#[derive(Serialize, Deserialize)]
enum Frame<'a> {
    Raft {
        term: u64,
        #[serde(borrow)]
        message: WireMessage<'a>,
    },
    Forward {
        ticket: u64,
        owner: Owner,
        client: u64,
        #[serde(borrow)]
        request: Blob<'a>,
    },
    ForwardReply {
        ticket: u64,
        outcome: ForwardOutcome,
        #[serde(borrow)]
        response: Blob<'a>,
    },
    StateHashes(Vec<StateHash>),
    DiskSpace(DiskSpace),
    ReadLocally {
        ticket: u64,
        index: u64,
        time_ms: u64,
    },
    Clock(ClockReading),
    Program(Program),
    StateReport(StateReport),
    Listener(Announcement),
    Capacity(Capacity),
    StillWorking {
        client: u64,
    },
    Ports(FurtherPorts),
    ForwardInOrder {
        ticket: u64,
        owner: Owner,
        client: u64,
        order: WriteOrder,
        #[serde(borrow)]
        request: Blob<'a>,
    },
    ForwardReplyAt {
        ticket: u64,
        outcome: ForwardOutcome,
        seen: LogMoment,
        #[serde(borrow)]
        response: Blob<'a>,
    },
    ReceivingSnapshot(u64),
    Health(NodeHealth),
    ReadLease(LeaseMessage),
    Succession(SuccessionMessage),
    ForwardFrom {
        ticket: u64,
        owner: Owner,
        client: u64,
        order: Option<WriteOrder>,
        actor: Cow<'a, Actor>,
        #[serde(borrow)]
        request: Blob<'a>,
    },
    Claims(Vec<u64>),
    Lineage(LineageReport),
    Standby(StandbyNews),
    Relay {
        to: u64,
        after: WirePosition,
        term: u64,
        #[serde(borrow)]
        message: WireMessage<'a>,
    },
    Relayed {
        leader: u64,
        term: u64,
        #[serde(borrow)]
        message: WireMessage<'a>,
    },
}

impl<'a> From<&'a PeerMessage> for Frame<'a> {
    fn from(message: &'a PeerMessage) -> Frame<'a> {
        match message {
            PeerMessage::Raft(envelope) => {
                Frame::Raft { term: envelope.term.0, message: WireMessage::from(&envelope.message) }
            }
            PeerMessage::Forward { ticket, owner, client, order, actor, request } => {
                let (ticket, owner, client, request) = (*ticket, owner.clone(), *client, Blob(request));
                match (*order, actor.as_deref().map(Cow::Borrowed)) {
                    (None, None) => Frame::Forward { ticket, owner, client, request },
                    (Some(order), None) => Frame::ForwardInOrder { ticket, owner, client, order, request },
                    (order, Some(actor)) => Frame::ForwardFrom { ticket, owner, client, order, actor, request },
                }
            }
            PeerMessage::ForwardReply { ticket, outcome, seen, response } => {
                let (ticket, outcome, response) = (*ticket, *outcome, Blob(response));
                match *seen {
                    None => Frame::ForwardReply { ticket, outcome, response },
                    Some(seen) => Frame::ForwardReplyAt { ticket, outcome, seen, response },
                }
            }
            PeerMessage::StateHashes(marks) => Frame::StateHashes(marks.clone()),
            PeerMessage::DiskSpace(space) => Frame::DiskSpace(*space),
            PeerMessage::ReadLocally { ticket, index, time_ms } => {
                Frame::ReadLocally { ticket: *ticket, index: index.0, time_ms: *time_ms }
            }
            PeerMessage::ReceivingSnapshot(index) => Frame::ReceivingSnapshot(index.0),
            PeerMessage::Clock(reading) => Frame::Clock(*reading),
            PeerMessage::Program(program) => Frame::Program(program.clone()),
            PeerMessage::StateReport(report) => Frame::StateReport(report.clone()),
            PeerMessage::Listener(announcement) => Frame::Listener(announcement.clone()),
            PeerMessage::Capacity(capacity) => Frame::Capacity(capacity.clone()),
            PeerMessage::StillWorking { client } => Frame::StillWorking { client: *client },
            PeerMessage::Ports(ports) => Frame::Ports(ports.clone()),
            PeerMessage::Health(health) => Frame::Health(health.clone()),
            PeerMessage::ReadLease(message) => Frame::ReadLease(*message),
            PeerMessage::Succession(message) => Frame::Succession(*message),
            PeerMessage::Claims(entries) => Frame::Claims(entries.clone()),
            PeerMessage::Lineage(report) => Frame::Lineage(report.clone()),
            PeerMessage::Standby(news) => Frame::Standby(news.clone()),
            PeerMessage::Relay { after, append: Envelope { to, term, message, .. } } => {
                Frame::Relay { to: to.0, after: from_position(*after), term: term.0, message: message.into() }
            }
            PeerMessage::Relayed(Envelope { from, term, message, .. }) => {
                Frame::Relayed { leader: from.0, term: term.0, message: message.into() }
            }
        }
    }
}

/// An index and a term.
type WirePosition = (u64, u64);

/// The encoded form of [`Message`]. The `outboard-raft` crate does not use serde, so its types can
/// change without changing the protocol.
#[derive(Serialize, Deserialize)]
enum WireMessage<'a> {
    PreVote {
        next_term: u64,
        last: WirePosition,
    },
    PreVoteReply {
        next_term: u64,
        granted: bool,
    },
    Vote {
        last: WirePosition,
        transfer: bool,
    },
    VoteReply {
        granted: bool,
    },
    Append {
        prev: WirePosition,
        commit: u64,
        #[serde(borrow)]
        entries: Vec<WireEntry<'a>>,
    },
    AppendAccept {
        matched: u64,
    },
    AppendReject {
        prev: u64,
        hint: WirePosition,
    },
    Heartbeat {
        commit: u64,
        read_round: u64,
    },
    HeartbeatReply {
        read_round: u64,
    },
    Commit {
        commit: u64,
    },
    StaleTerm,
    TimeoutNow,
    Removed {
        at: u64,
    },
    Suspended {
        loss_id: u64,
        fence: bool,
        needs_snapshot: bool,
        matched: Option<u64>,
    },
    Readmitted {
        loss_id: u64,
        upto: u64,
    },
    ReadIndex {
        ticket: u64,
    },
    ReadIndexReply {
        ticket: u64,
        index: u64,
    },
}

/// A log entry without its index, which follows from the position of the entry after `prev`.
#[derive(Serialize, Deserialize)]
struct WireEntry<'a> {
    term: u64,
    #[serde(borrow)]
    payload: WirePayload<'a>,
}

#[derive(Serialize, Deserialize)]
enum WirePayload<'a> {
    Noop,
    Command(#[serde(borrow)] Blob<'a>),
    Membership(WireMembership),
}

/// The members by node id.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct WireMembership {
    voters: Vec<u64>,
    outgoing: Vec<u64>,
    learners: Vec<u64>,
    learners_next: Vec<u64>,
    /// Each joining node, and the voter that it replaces.
    joining: Vec<(u64, Option<u64>)>,
}

/// The position and the membership of a snapshot.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct WireSnapshotMeta {
    position: WirePosition,
    membership: WireMembership,
}

impl<'a> From<&'a Message> for WireMessage<'a> {
    fn from(message: &'a Message) -> WireMessage<'a> {
        match message {
            Message::PreVote { next_term, last } => {
                WireMessage::PreVote { next_term: next_term.0, last: from_position(*last) }
            }
            Message::PreVoteReply { next_term, granted } => {
                WireMessage::PreVoteReply { next_term: next_term.0, granted: *granted }
            }
            Message::Vote { last, transfer } => WireMessage::Vote { last: from_position(*last), transfer: *transfer },
            Message::VoteReply { granted } => WireMessage::VoteReply { granted: *granted },
            Message::Append { prev, entries, commit } => WireMessage::Append {
                prev: from_position(*prev),
                commit: commit.0,
                entries: entries.iter().map(WireEntry::from).collect(),
            },
            Message::AppendAccept { matched } => WireMessage::AppendAccept { matched: matched.0 },
            Message::AppendReject { prev, hint } => {
                WireMessage::AppendReject { prev: prev.0, hint: from_position(*hint) }
            }
            Message::Heartbeat { commit, read_round } => {
                WireMessage::Heartbeat { commit: commit.0, read_round: *read_round }
            }
            Message::HeartbeatReply { read_round } => WireMessage::HeartbeatReply { read_round: *read_round },
            Message::Commit { commit } => WireMessage::Commit { commit: commit.0 },
            Message::StaleTerm => WireMessage::StaleTerm,
            Message::TimeoutNow => WireMessage::TimeoutNow,
            Message::Removed { at } => WireMessage::Removed { at: at.0 },
            Message::Suspended { loss_id, fence, needs_snapshot, matched } => WireMessage::Suspended {
                loss_id: *loss_id,
                fence: *fence,
                needs_snapshot: *needs_snapshot,
                matched: matched.map(|matched| matched.0),
            },
            Message::Readmitted { loss_id, upto } => WireMessage::Readmitted { loss_id: *loss_id, upto: upto.0 },
            Message::ReadIndex { ticket } => WireMessage::ReadIndex { ticket: *ticket },
            Message::ReadIndexReply { ticket, index } => {
                WireMessage::ReadIndexReply { ticket: *ticket, index: index.0 }
            }
        }
    }
}

impl WireMessage<'_> {
    fn into_message(self) -> Result<Message, CodecError> {
        Ok(match self {
            WireMessage::PreVote { next_term, last } => {
                Message::PreVote { next_term: Term(next_term), last: to_position(last) }
            }
            WireMessage::PreVoteReply { next_term, granted } => {
                Message::PreVoteReply { next_term: Term(next_term), granted }
            }
            WireMessage::Vote { last, transfer } => Message::Vote { last: to_position(last), transfer },
            WireMessage::VoteReply { granted } => Message::VoteReply { granted },
            WireMessage::Append { prev, commit, entries } => {
                Message::Append { prev: to_position(prev), entries: to_entries(prev, entries)?, commit: Index(commit) }
            }
            WireMessage::AppendAccept { matched } => Message::AppendAccept { matched: Index(matched) },
            WireMessage::AppendReject { prev, hint } => {
                Message::AppendReject { prev: Index(prev), hint: to_position(hint) }
            }
            WireMessage::Heartbeat { commit, read_round } => Message::Heartbeat { commit: Index(commit), read_round },
            WireMessage::HeartbeatReply { read_round } => Message::HeartbeatReply { read_round },
            WireMessage::Commit { commit } => Message::Commit { commit: Index(commit) },
            WireMessage::StaleTerm => Message::StaleTerm,
            WireMessage::TimeoutNow => Message::TimeoutNow,
            WireMessage::Removed { at } => Message::Removed { at: Index(at) },
            WireMessage::Suspended { loss_id, fence, needs_snapshot, matched } => {
                Message::Suspended { loss_id, fence, needs_snapshot, matched: matched.map(Index) }
            }
            WireMessage::Readmitted { loss_id, upto } => Message::Readmitted { loss_id, upto: Index(upto) },
            WireMessage::ReadIndex { ticket } => Message::ReadIndex { ticket },
            WireMessage::ReadIndexReply { ticket, index } => Message::ReadIndexReply { ticket, index: Index(index) },
        })
    }
}

impl<'a> From<&'a Entry> for WireEntry<'a> {
    fn from(entry: &'a Entry) -> WireEntry<'a> {
        let payload = match &entry.payload {
            Payload::Noop => WirePayload::Noop,
            Payload::Command(command) => WirePayload::Command(Blob(command)),
            Payload::Membership(membership) => WirePayload::Membership(membership.as_ref().into()),
        };
        WireEntry { term: entry.term.0, payload }
    }
}

fn from_position(position: Position) -> WirePosition {
    (position.index.0, position.term.0)
}

fn to_position((index, term): WirePosition) -> Position {
    Position::new(index, term)
}

/// Returns the entries after `prev`. Terms never decrease along a log, so entries whose terms do
/// are rejected here, before they reach the Raft core.
fn to_entries(prev: WirePosition, entries: Vec<WireEntry<'_>>) -> Result<Vec<Entry>, CodecError> {
    let (mut index, mut term) = prev;
    let mut out = Vec::with_capacity(entries.len());
    for entry in entries {
        index = index.checked_add(1).ok_or_else(|| CodecError::Malformed("the entry index overflows".into()))?;
        if entry.term < term {
            return Err(CodecError::Malformed("the terms of the entries decrease".into()));
        }
        term = entry.term;
        let payload = match entry.payload {
            WirePayload::Noop => Payload::Noop,
            WirePayload::Command(command) => Payload::Command(Arc::from(command.0)),
            WirePayload::Membership(membership) => Payload::Membership(Box::new(membership.into())),
        };
        out.push(Entry { index: Index(index), term: Term(term), payload });
    }
    Ok(out)
}

impl From<&Membership> for WireMembership {
    fn from(membership: &Membership) -> WireMembership {
        let numbers = |nodes: &std::collections::BTreeSet<NodeId>| nodes.iter().map(|n| n.0).collect();
        WireMembership {
            voters: numbers(&membership.voters),
            outgoing: numbers(&membership.outgoing),
            learners: numbers(&membership.learners),
            learners_next: numbers(&membership.learners_next),
            joining: membership.joining.iter().map(|(id, old)| (id.0, old.map(|old| old.0))).collect(),
        }
    }
}

impl From<WireMembership> for Membership {
    fn from(wire: WireMembership) -> Membership {
        let nodes = |numbers: Vec<u64>| numbers.into_iter().map(NodeId).collect();
        Membership {
            voters: nodes(wire.voters),
            outgoing: nodes(wire.outgoing),
            learners: nodes(wire.learners),
            learners_next: nodes(wire.learners_next),
            joining: wire.joining.into_iter().map(|(id, old)| (NodeId(id), old.map(NodeId))).collect(),
        }
    }
}

impl From<&SnapshotMeta> for WireSnapshotMeta {
    fn from(meta: &SnapshotMeta) -> WireSnapshotMeta {
        WireSnapshotMeta { position: from_position(meta.position), membership: (&meta.membership).into() }
    }
}

impl From<WireSnapshotMeta> for SnapshotMeta {
    fn from(wire: WireSnapshotMeta) -> SnapshotMeta {
        SnapshotMeta { position: to_position(wire.position), membership: wire.membership.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(message: Message) {
        let from = NodeId(1);
        let to = NodeId(2);
        let sent = PeerMessage::Raft(Envelope { from, to, term: Term(3), message });
        let bytes = sent.encode();
        assert_eq!(PeerMessage::decode_shared(&Bytes::copy_from_slice(&bytes), from, to).as_ref(), Ok(&sent));
        assert_eq!(sent.encode_in_parts().join(), bytes);
        assert_eq!(PeerMessage::decode(&bytes, from, to), Ok(sent));
        for cut in 0..bytes.len() {
            assert!(PeerMessage::decode(&bytes[..cut], from, to).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn consensus_messages_survive_and_every_truncation_is_an_error() {
        let last = Position::new(7, 2);
        let command = Payload::Command(Arc::from(&b"bytes"[..]));
        let entries = vec![
            Entry { index: Index(8), term: Term(2), payload: Payload::Noop },
            Entry { index: Index(9), term: Term(3), payload: command },
        ];
        round_trip(Message::PreVote { next_term: Term(4), last });
        round_trip(Message::Vote { last, transfer: true });
        round_trip(Message::Append { prev: last, entries, commit: Index(7) });
        round_trip(Message::AppendReject { prev: Index(9), hint: last });
        round_trip(Message::Heartbeat { commit: Index(7), read_round: 12 });
        round_trip(Message::TimeoutNow);
        round_trip(Message::Removed { at: Index(9) });
        round_trip(Message::Suspended { loss_id: 5, fence: true, needs_snapshot: true, matched: Some(Index(7)) });
        round_trip(Message::Readmitted { loss_id: 5, upto: Index(7) });
        round_trip(Message::ReadIndex { ticket: u64::MAX });
        round_trip(Message::ReadIndexReply { ticket: 1, index: Index(7) });
        let mut membership = Membership::of_voters([NodeId(1), NodeId(2)]);
        membership.learners = [NodeId(3), NodeId(4)].into();
        membership.joining = [(NodeId(3), None), (NodeId(4), Some(NodeId(2)))].into();
        let entries =
            vec![Entry { index: Index(8), term: Term(2), payload: Payload::Membership(Box::new(membership)) }];
        round_trip(Message::Append { prev: last, entries, commit: Index(7) });
    }

    #[test]
    fn long_commands_are_sent_from_where_they_lie() {
        let long: Arc<[u8]> = vec![7; codec::LONG_BYTES_MIN].into();
        let commands = [long.clone(), Arc::from(&b"short"[..]), long.clone(), long.clone()];
        let entry = |(index, command)| Entry { index: Index(index), term: Term(2), payload: Payload::Command(command) };
        let entries = (8..).zip(commands).map(entry).collect();
        let message = Message::Append { prev: Position::new(7, 2), entries, commit: Index(7) };
        let from = NodeId(1);
        let to = NodeId(2);
        let sent = PeerMessage::Raft(Envelope { from, to, term: Term(3), message });
        let parts = sent.encode_in_parts();
        assert_eq!(parts.rest.iter().filter(|part| part.as_ptr() == long.as_ptr()).count(), 3);
        assert_eq!(parts.bytes(), sent.encode().len());
        assert_eq!(parts.join(), sent.encode());
    }

    #[test]
    fn entries_whose_terms_go_back_are_refused() {
        let entries = vec![Entry { index: Index(8), term: Term(1), payload: Payload::Noop }];
        let message = Message::Append { prev: Position::new(7, 2), entries, commit: Index(7) };
        let from = NodeId(1);
        let to = NodeId(2);
        let bytes = PeerMessage::Raft(Envelope { from, to, term: Term(3), message }).encode();
        assert!(PeerMessage::decode(&bytes, from, to).is_err());
    }
}
