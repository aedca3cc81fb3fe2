//! Sends responses to clients. A reply is charged to the client until the client has read it.
//! `clients.rs` disconnects a client that does not read its replies.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use outboard_identity::{Principal, Serial};
use outboard_wire::returns::Receipt;
use quinn::Connection;

use crate::arrivals::Arrivals;
use crate::clients::{Account, Charge, Clients};
use crate::frame::{CLIENT_FRAME_BYTES_MAX, Frame, ID_BYTES};
use crate::outbox::{Outbox, QueueLimits};
use crate::refusal::CloseCode;

/// The client that has sent a request.
#[derive(Clone, Debug)]
pub struct ClientInfo {
    /// The owner of the certificate. A node can also act as a client.
    pub principal: Principal,
    /// The serial number of the certificate. It allows a single certificate to be revoked instead
    /// of the client.
    pub serial: Serial,
    /// The client's network address.
    pub address: SocketAddr,
    /// The number of the connection, which is unique on this node.
    pub connection: u64,
}

/// Sends the response to one request. If it is dropped without a response, the client gets none,
/// but its memory is released.
pub struct Responder {
    id: u64,
    charge: Charge,
    exchange: Arc<Exchange>,
    translate: fn(Bytes) -> Bytes,
}

impl Responder {
    pub(crate) fn new(id: u64, charge: Charge, exchange: Arc<Exchange>) -> Responder {
        Responder { id, charge, exchange, translate: std::convert::identity }
    }

    /// Passes the response through this function before it is sent, for a client that speaks an
    /// older protocol.
    pub fn translate_with(&mut self, translate: fn(Bytes) -> Bytes) {
        self.translate = translate;
    }

    /// A handle to the client that waits for the response.
    pub fn client(&self) -> ClientHandle {
        ClientHandle(self.exchange.clone())
    }

    /// Declares that the response waits for an event and not for work of the node. The request then
    /// no longer counts among those that the connection has in flight.
    pub fn expect_no_reply_soon(&mut self) {
        self.charge.set_aside();
    }

    /// Like [`Self::send`], and confirms the receipt when the client has the response.
    pub fn send_with_receipt(mut self, response: Bytes, receipt: Receipt) {
        if !self.client().is_disconnected() {
            self.id = self.exchange.arrivals.expect(self.id, receipt);
        }
        self.send(response);
    }

    /// Queues the response. Never blocks. If the response does not fit into
    /// [`CLIENT_FRAME_BYTES_MAX`] with its id, the connection is closed.
    pub fn send(self, response: Bytes) {
        let Responder { id, mut charge, exchange, translate, .. } = self;
        let response = translate(response);
        if response.len() > CLIENT_FRAME_BYTES_MAX - ID_BYTES {
            tracing::error!(bytes = response.len(), "response is too long for a frame");
            return CloseCode::TooLarge.close(&exchange.connection, None);
        }
        if exchange.account.is_closed() {
            return;
        }
        charge.on_reply(response.len());
        // An error means that the client has disconnected.
        if exchange.responses.push(Frame { charge: Some(charge), ..Frame::free(Some(id), response) }).is_ok() {
            exchange.clients.enforce_reply_budget();
        }
    }
}

/// A client connection that waits for a response.
#[derive(Clone)]
pub struct ClientHandle(Arc<Exchange>);

impl ClientHandle {
    /// The id of the connection, which is unique among the open connections.
    pub fn id(&self) -> usize {
        self.0.connection.stable_id()
    }

    /// Whether the client has disconnected, so that the response is not needed.
    pub fn is_disconnected(&self) -> bool {
        self.0.account.is_closed() || self.0.responses.is_closed()
    }
}

impl fmt::Debug for Responder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder").field("id", &self.id).finish_non_exhaustive()
    }
}

/// The state that the reader, the writer and the responders of a connection share.
pub(crate) struct Exchange {
    pub(crate) connection: Connection,
    pub(crate) account: Arc<Account>,
    clients: Arc<Clients>,
    pub(crate) responses: Outbox,
    pub(crate) arrivals: Arrivals,
}

impl Exchange {
    pub(crate) fn new(connection: Connection, account: Arc<Account>, clients: Arc<Clients>) -> Arc<Exchange> {
        // The client's account limits the queued responses.
        let responses = Outbox::new(QueueLimits { frames_max: usize::MAX, bytes_max: usize::MAX }, true);
        Arc::new(Exchange { connection, account, clients, responses, arrivals: Arrivals::new() })
    }
}
