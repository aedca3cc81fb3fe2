//! Reply handles, and the replies that leave the core.
//!
//! A reply handle says who waits for the response to a request. It travels with the request, for
//! example with the log entry of a write, and is used exactly once. It cannot send anything: the
//! core pairs it with an answer, and the owner of the core delivers that.

use crate::pipelined::Pipelined;
use bytes::Bytes;
use outboard_raft::NodeId;
use outboard_wire::client::{NodeAddress, Response, ResponseFrame};
use outboard_wire::engine_change::LogMoment;
use outboard_wire::gateway::{Connected, ReplyTo};
use outboard_wire::peer::ForwardOutcome;
use outboard_wire::pipeline::WriteOrder;
use outboard_wire::returns::Receipt;
use std::any::Any;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// Takes the response to one request. Only the owner of the core calls it.
pub(crate) type Callback = Box<dyn FnOnce(Response) + Send>;

/// Who waits for the response to a request.
pub enum ReplyHandle {
    /// A client that is connected to this node.
    Client(Box<dyn Connection>),
    /// Another node, which has forwarded a client's request.
    Peer(PeerReply),
    /// An async task of this node.
    Local(Callback),
    /// A client of a listener on this node.
    Gateway(GatewayReply),
    /// The core itself. The response comes back as `Event::Answered`.
    Core(OwnRequest),
    /// Nobody: the response is ignored.
    Discard,
}

/// What the core may ask about the connection on which a request has arrived.
pub trait Connection: Any + Send {
    /// An id that is unique among the open connections.
    fn id(&self) -> usize;

    /// Whether the client has disconnected.
    fn is_disconnected(&self) -> bool;
}

/// Where the response to a forwarded request goes.
pub struct PeerReply {
    /// The node that has forwarded the request.
    pub to: NodeId,
    /// The number of the client on that node.
    pub client: u64,
    /// The number by which that node recognizes the response.
    pub ticket: u64,
    /// The position of a write among those of its connection on that node.
    pub order: Option<WriteOrder>,
    /// Whether that node keeps applying entries, so that it can produce a long reply itself.
    pub follows_log: bool,
    /// The address of this node. The response passes it on, so that the client finds the leader.
    pub own_address: Arc<NodeAddress>,
}

/// Where the response to a client of a listener goes.
pub struct GatewayReply {
    /// Identifies the client as long as anybody holds `client`.
    pub(crate) id: usize,
    /// Can be upgraded until the client disconnects. It is `Weak::new()` for an unknown client.
    pub client: Weak<Connected>,
    /// Passes the response to the listener.
    answer: ReplyTo,
    /// Marks the request id as in use, if this node has assigned one from its own session.
    id_guard: Option<RequestIdGuard>,
    /// Set for the writes of a known client.
    pub(crate) pipelined: Option<Pipelined>,
}

impl GatewayReply {
    /// Creates the handle of a request without an id from this node's session.
    pub fn new(client: Weak<Connected>, answer: ReplyTo) -> GatewayReply {
        GatewayReply::with_id(client.as_ptr() as usize, client, answer)
    }

    /// Like [`GatewayReply::new`], for a simulation, which must not depend on memory addresses.
    pub fn with_id(id: usize, client: Weak<Connected>, answer: ReplyTo) -> GatewayReply {
        GatewayReply { id, client, answer, id_guard: None, pipelined: None }
    }

    /// Passes the response to the listener. `seen` is the point of the log at which it was made.
    pub fn send(self, response: Response, seen: Option<LogMoment>) {
        if let Some(write) = self.pipelined {
            write.end(&response);
        }
        self.answer.send_seen(response, seen);
    }

    /// Like [`GatewayReply::send`], for a reply whose delivery the listener has to confirm.
    pub fn send_with_receipt(self, response: Response, seen: Option<LogMoment>, receipt: Receipt) {
        if let Some(write) = self.pipelined {
            write.end(&response);
        }
        self.answer.send_with_receipt(response, seen, receipt);
    }

    pub(crate) fn attach_id(&mut self, guard: RequestIdGuard) {
        self.id_guard = Some(guard);
    }
}

/// Whether the client of a listener has disconnected. Always false for an unknown client.
pub fn has_left_listener(client: &Weak<Connected>) -> bool {
    client.strong_count() == 0 && !client.ptr_eq(&Weak::new())
}

/// A request that the core has made itself.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum OwnRequest {
    /// A command for the part of the engine's background work that has this id.
    Housekeeping(u32),
    /// The step of a change of the engine that has this number.
    ChangeStep(u64),
    /// The confirmation of delivered replies that has this number.
    Delivered(u64),
}

/// Identifies a client among those that exist at the same time.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum ClientId {
    /// A client that is connected to this node.
    Connection(usize),
    /// A client of a listener on this node.
    Listener(usize),
    /// A client of another node, with the number that it has there.
    Remote(NodeId, u64),
    /// This node itself.
    Own,
    /// A part of the engine's background work. A long write of one holds up no other.
    Housekeeping(u32),
}

impl ClientId {
    /// The number by which other nodes distinguish this client in forwarded requests.
    pub fn number(self) -> u64 {
        match self {
            // Both ids are memory addresses, so the highest bit is free to tell the two kinds
            // apart.
            ClientId::Connection(id) => id as u64,
            ClientId::Listener(id) => id as u64 | 1 << 63,
            ClientId::Remote(_, client) => client,
            ClientId::Own | ClientId::Housekeeping(_) => 0,
        }
    }

    /// Whether it is the client of a listener, on this node or on another one.
    pub(crate) fn is_of_listener(self) -> bool {
        self.number() >> 63 == 1
    }
}

/// Marks a request id of the node's own session as in use until this value is dropped. It is part
/// of the reply handle, so that is when the reply is used or dropped.
pub(crate) struct RequestIdGuard {
    sequence: u64,
    outstanding: Arc<Mutex<BTreeSet<u64>>>,
}

impl RequestIdGuard {
    /// Creates the mark for `sequence`, which the caller added to `outstanding`. Dropping the mark
    /// removes it from there.
    pub(crate) fn new(sequence: u64, outstanding: Arc<Mutex<BTreeSet<u64>>>) -> RequestIdGuard {
        RequestIdGuard { sequence, outstanding }
    }
}

impl Drop for RequestIdGuard {
    fn drop(&mut self) {
        self.outstanding.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.sequence);
    }
}

impl ReplyHandle {
    /// Whether this node assigned the request id.
    pub(crate) fn has_node_request_id(&self) -> bool {
        matches!(self, ReplyHandle::Gateway(GatewayReply { id_guard: Some(_), .. }))
    }

    /// The id of the connection and the position of the request, if it is a write of a listener.
    pub(crate) fn pipelined(&self) -> Option<(usize, &Pipelined)> {
        let ReplyHandle::Gateway(reply) = self else { return None };
        Some((reply.id, reply.pipelined.as_ref()?))
    }

    /// Whether a client waits for the reply, and not this node itself.
    pub fn is_for_client(&self) -> bool {
        matches!(self, ReplyHandle::Client(_) | ReplyHandle::Peer(_) | ReplyHandle::Gateway(_))
    }

    /// The client that waits for this reply.
    pub fn client(&self) -> ClientId {
        match self {
            ReplyHandle::Client(connection) => ClientId::Connection(connection.id()),
            ReplyHandle::Gateway(reply) => ClientId::Listener(reply.id),
            ReplyHandle::Peer(reply) => ClientId::Remote(reply.to, reply.client),
            ReplyHandle::Core(OwnRequest::Housekeeping(id)) => ClientId::Housekeeping(*id),
            ReplyHandle::Local(_) | ReplyHandle::Core(_) | ReplyHandle::Discard => ClientId::Own,
        }
    }

    /// Whether the client has disconnected. Always false for clients of other nodes.
    pub fn is_disconnected(&self) -> bool {
        match self {
            ReplyHandle::Client(connection) => connection.is_disconnected(),
            ReplyHandle::Gateway(reply) => has_left_listener(&reply.client),
            ReplyHandle::Peer(_) | ReplyHandle::Local(_) | ReplyHandle::Core(_) | ReplyHandle::Discard => false,
        }
    }
}

/// What the sender of a request is told.
pub enum Answer {
    /// A response of this node.
    Response(Response),
    /// A response of this node, with the address of the leader if it knows one.
    Redirect(Response, Option<NodeAddress>),
    /// A response of another node.
    Forwarded(ForwardedAnswer),
}

/// The response to a request that this node has forwarded.
pub struct ForwardedAnswer {
    /// An encoded `ResponseFrame`.
    pub encoded: Bytes,
    /// Its kind.
    pub outcome: ForwardOutcome,
    /// The state that a read has seen or a write has left.
    pub seen: Option<LogMoment>,
}

/// Answers that are not sent yet, each with its receiver, in order.
#[derive(Default)]
pub struct Replies(Vec<(ReplyHandle, Answer)>);

impl Replies {
    /// Adds a response of this node.
    pub(crate) fn push(&mut self, to: ReplyHandle, response: Response) {
        self.push_answer(to, Answer::Response(response));
    }

    pub(crate) fn push_answer(&mut self, to: ReplyHandle, answer: Answer) {
        if !matches!(to, ReplyHandle::Discard) {
            self.0.push((to, answer));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether an answer has returns. It gets its receipt only when it is sent.
    pub(crate) fn has_taken(&self) -> bool {
        self.0.iter().any(|(_, answer)| match answer {
            Answer::Response(response) | Answer::Redirect(response, _) => {
                matches!(response, Response::Taken { .. } | Response::TakenAll { .. })
            }
            Answer::Forwarded(answer) => ResponseFrame::is_taken(&answer.encoded),
        })
    }
}

impl IntoIterator for Replies {
    type Item = (ReplyHandle, Answer);
    type IntoIter = std::vec::IntoIter<(ReplyHandle, Answer)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

#[cfg(test)]
impl ReplyHandle {
    /// The handle of a request from a client of another node.
    pub(crate) fn of_peer(client: u64, ticket: u64) -> ReplyHandle {
        let own_address = Arc::new(NodeAddress { node: 1, address: String::new() });
        ReplyHandle::Peer(PeerReply { to: NodeId(2), client, ticket, order: None, follows_log: true, own_address })
    }

    pub(crate) fn ticket(&self) -> u64 {
        let ReplyHandle::Peer(reply) = self else { panic!("only the requests of peers have tickets") };
        reply.ticket
    }
}

#[cfg(test)]
impl Replies {
    /// Removes all responses, and returns them with the tickets of their requests.
    pub(crate) fn take_responses(&mut self) -> Vec<(u64, Response)> {
        let with_ticket = |(to, answer): (ReplyHandle, Answer)| {
            let Answer::Response(response) = answer else { panic!("the answer is no plain response") };
            (to.ticket(), response)
        };
        self.0.drain(..).map(with_ticket).collect()
    }
}
