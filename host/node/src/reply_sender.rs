//! Delivers answers to those who wait for them: QUIC clients, listeners, other nodes, tasks, and
//! the core itself. The event loop and the workers share this code.

use crate::loop_sender::LoopSender;
use crate::transport::{self, PeerTransport};
use outboard_net::Responder;
use outboard_raft::Index;
use outboard_replica::event::Event;
use outboard_replica::reply::{
    Answer, Connection, ForwardedAnswer, PeerReply, Replies, ReplyHandle, has_left_listener,
};
use outboard_wire::client::{NodeAddress, Response, ResponseFrame};
use outboard_wire::engine_change::LogMoment;
use outboard_wire::level::Feature;
use outboard_wire::metrics::{Metrics, ResponseKind};
use outboard_wire::peer::{ForwardOutcome, PeerMessage};
use outboard_wire::returns::{Receipt, Receipts};
use outboard_wire::wakeups;
use std::any::Any;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Sends answers from any thread, and counts them. It never blocks.
#[derive(Clone)]
pub(crate) struct ReplySender {
    pub(crate) transport: Arc<dyn PeerTransport>,
    pub(crate) loop_sender: LoopSender,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) receipts: Arc<Receipts>,
}

impl ReplySender {
    /// Sends the answers of the core. Each receiving thread is woken once.
    pub(crate) fn send_answers(&self, replies: Replies) {
        wakeups::after(|| {
            for (to, answer) in replies {
                match answer {
                    Answer::Response(response) => self.send(to, response),
                    Answer::Redirect(response, leader) => self.deliver(to, response, leader, None),
                    Answer::Forwarded(answer) => self.pass_on(to, answer),
                }
            }
        });
    }

    /// Sends the responses of a batch. Each receiving thread is woken once.
    pub(crate) fn send_all(&self, replies: impl IntoIterator<Item = (ReplyHandle, Response)>) {
        wakeups::after(|| replies.into_iter().for_each(|(to, response)| self.send(to, response)));
    }

    /// Sends a response that names the leader.
    pub(crate) fn redirect(&self, to: ReplyHandle, response: Response, leader: NodeAddress) {
        self.deliver(to, response, Some(leader), None);
    }

    /// Sends one response.
    pub(crate) fn send(&self, to: ReplyHandle, response: Response) {
        self.deliver(to, response, None, None);
    }

    /// Like [`Self::send_all`], with the state that each read has seen or each write has left. A
    /// listener orders the reads and the subscriptions of a connection by it.
    pub(crate) fn send_seen(&self, replies: impl IntoIterator<Item = (ReplyHandle, Response, Option<LogMoment>)>) {
        wakeups::after(|| replies.into_iter().for_each(|(to, response, seen)| self.deliver(to, response, None, seen)));
    }

    /// Tells the node that has forwarded a read to run it itself, once it has applied `index`.
    pub(crate) fn hand_read_back(&self, to: PeerReply, index: Index, time_ms: u64) {
        let message = PeerMessage::ReadLocally { ticket: to.ticket, index, time_ms };
        if !transport::send_other(&*self.transport, to.to, &message) {
            // That node sends the read again.
            let why = "the leader has too many pending replies for the node that forwarded the read";
            self.send_to_peer(to, Response::NotDone(why.into()), None, None);
        }
    }

    /// Sends a response, and tells a client the leader's address.
    fn deliver(&self, to: ReplyHandle, response: Response, leader: Option<NodeAddress>, seen: Option<LogMoment>) {
        if matches!(response, Response::Taken { .. } | Response::TakenAll { .. }) && !matches!(to, ReplyHandle::Peer(_))
        {
            return self.hand_over(to, ResponseFrame { leader, response }, seen);
        }
        match to {
            ReplyHandle::Client(connection) => {
                self.metrics.count_response(ResponseKind::from(&response));
                responder(connection).send(ResponseFrame { leader, response }.encode().into());
            }
            ReplyHandle::Gateway(reply) => {
                self.metrics.count_response(ResponseKind::from(&response));
                reply.send(response, seen);
            }
            ReplyHandle::Peer(peer) => self.send_to_peer(peer, response, leader, seen),
            ReplyHandle::Local(answer) => answer(response),
            ReplyHandle::Core(request) => self.loop_sender.event(Event::Answered { request, response }),
            ReplyHandle::Discard => {}
        }
    }

    /// Sends a reply with returns to a receiver on this node, which confirms it when its client has it.
    fn hand_over(&self, to: ReplyHandle, mut answer: ResponseFrame, seen: Option<LogMoment>) {
        let receipt = answer.response.take_open_entry().map(|entry| self.receipts.issue(entry));
        match (to, receipt) {
            (ReplyHandle::Discard, _) => {}
            (ReplyHandle::Gateway(reply), Some(receipt)) => {
                self.metrics.count_response(ResponseKind::from(&answer.response));
                reply.send_with_receipt(answer.response, seen, receipt);
            }
            (ReplyHandle::Client(connection), Some(receipt)) => {
                self.metrics.count_response(ResponseKind::from(&answer.response));
                responder(connection).send_with_receipt(answer.encode().into(), receipt);
            }
            (to, receipt) => {
                self.deliver(to, answer.response, answer.leader, seen);
                receipt.into_iter().for_each(Receipt::confirm);
            }
        }
    }

    fn send_to_peer(&self, peer: PeerReply, response: Response, leader: Option<NodeAddress>, seen: Option<LogMoment>) {
        let PeerReply { to, ticket, own_address, .. } = peer;
        let send = |answer: &ResponseFrame| {
            let outcome = ForwardOutcome::from(&answer.response);
            let message = PeerMessage::ForwardReply { ticket, outcome, seen, response: answer.encode().into() };
            transport::send_other(&*self.transport, to, &message)
        };
        if ResponseKind::of_forwarded(ForwardOutcome::from(&response)).is_none() {
            self.metrics.count_response(ResponseKind::from(&response));
        }
        let answer = ResponseFrame { leader: Some(leader.unwrap_or_else(|| (*own_address).clone())), response };
        if !send(&answer) {
            // Report the loss in a short message. The other node then sends the request again if
            // that is safe.
            let what = "the reply was dropped: too many replies are queued for the node that forwarded the request";
            send(&ResponseFrame { response: Response::Unknown(what.into()), ..answer });
        }
    }

    /// Sends an encoded response that came from another node.
    fn pass_on(&self, to: ReplyHandle, ForwardedAnswer { encoded, outcome, seen }: ForwardedAnswer) {
        if ResponseFrame::is_taken(&encoded)
            && let Ok(ResponseFrame { leader, response }) = ResponseFrame::decode(&encoded)
        {
            return self.deliver(to, response, leader, seen);
        }
        if let ReplyHandle::Client(_) | ReplyHandle::Gateway(_) = &to
            && let Some(kind) = ResponseKind::of_forwarded(outcome)
        {
            self.metrics.count_response(kind);
        }
        let decode = || match ResponseFrame::decode_shared(&encoded) {
            Ok(answer) => answer.response,
            Err(error) => Response::Unknown(format!("cannot decode the leader's response: {error}")),
        };
        match to {
            ReplyHandle::Client(connection) => responder(connection).send(encoded),
            ReplyHandle::Gateway(reply) => reply.send(decode(), seen),
            ReplyHandle::Peer(_) | ReplyHandle::Local(_) | ReplyHandle::Core(_) => self.send(to, decode()),
            ReplyHandle::Discard => {}
        }
    }
}

/// Whether the receiver of a response can be told its state, in a cluster with this format level.
pub(crate) fn accepts_seen(to: &ReplyHandle, format_level: u8) -> bool {
    Feature::Pipelines.is_in(format_level) || !matches!(to, ReplyHandle::Peer(_))
}

/// The connection of a QUIC client.
struct QuicClient(Responder);

const ONLY_QUIC: &str = "`client_handle` creates all handles of connected clients";

impl Connection for QuicClient {
    fn id(&self) -> usize {
        self.0.client().id()
    }

    fn is_disconnected(&self) -> bool {
        self.0.client().is_disconnected()
    }
}

fn responder(connection: Box<dyn Any>) -> Responder {
    connection.downcast::<QuicClient>().expect(ONLY_QUIC).0
}

/// The reply handle of a request from a QUIC client.
pub(crate) fn client_handle(responder: Responder) -> ReplyHandle {
    ReplyHandle::Client(Box::new(QuicClient(responder)))
}

/// A reply handle for a task of this node, and the channel on which the task gets the response.
pub(crate) fn task_handle() -> (ReplyHandle, oneshot::Receiver<Response>) {
    let (sender, receiver) = oneshot::channel();
    // An error means that the task has ended.
    (ReplyHandle::Local(Box::new(|response| drop(sender.send(response)))), receiver)
}

/// Tells the network layer that the response may take long, although the node is not busy.
pub(crate) fn expect_no_reply_soon(reply: &mut ReplyHandle) {
    if let ReplyHandle::Client(connection) = reply {
        let connection: &mut dyn Any = &mut **connection;
        connection.downcast_mut::<QuicClient>().expect(ONLY_QUIC).0.expect_no_reply_soon();
    }
}

/// Returns a function that says whether the client has disconnected, and that outlives the handle.
pub(crate) fn watch_client(reply: &ReplyHandle) -> Arc<dyn Fn() -> bool + Send + Sync> {
    match reply {
        ReplyHandle::Client(connection) => {
            let connection: &dyn Any = &**connection;
            let client = connection.downcast_ref::<QuicClient>().expect(ONLY_QUIC).0.client();
            Arc::new(move || client.is_disconnected())
        }
        ReplyHandle::Gateway(reply) => {
            let client = reply.client.clone();
            Arc::new(move || has_left_listener(&client))
        }
        ReplyHandle::Peer(_) | ReplyHandle::Local(_) | ReplyHandle::Core(_) | ReplyHandle::Discard => {
            Arc::new(|| false)
        }
    }
}

#[cfg(test)]
impl ReplySender {
    /// A sender on a node without peers and without an event loop.
    pub(crate) fn alone() -> ReplySender {
        struct Nowhere;

        impl PeerTransport for Nowhere {
            fn send(&self, _: outboard_raft::NodeId, _: outboard_net::Lane, _: outboard_wire::Parts) -> bool {
                false
            }
        }

        let loop_sender = LoopSender(tokio::sync::mpsc::unbounded_channel().0);
        ReplySender { transport: Arc::new(Nowhere), loop_sender, metrics: Arc::default(), receipts: Arc::default() }
    }
}
