//! Accepts incoming connections, and reads what peers and clients send.
//!
//! A connection without a valid certificate must cost little. New connections wait in a queue that
//! is fair to their source addresses, and known peers come first. Handshakes are started one at a
//! time, and other tasks on the node's thread run in between. The number of handshakes in progress
//! and their duration are limited. When there are many, a source address must first prove that it
//! is real (QUIC's Retry).
//!
//! Every rejected connection is counted and logged at debug level with its cause, and some also as
//! warnings. Invariant: only the newest connection of a peer is read.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

use outboard_identity::{CertificateIdentity, IdentityError, Principal};
use outboard_raft::NodeId;
use outboard_wire::audit::{Action, Actor, ActorKind, Outcome};
use quinn::crypto::rustls::HandshakeData;
use quinn::{Connecting, Connection, Incoming, RecvStream, SendStream, VarInt};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::bulk::BulkStream;
use crate::clients::ClientGuard;
use crate::counters::add;
use crate::driver::{self, FromPeer};
use crate::error::NetError;
use crate::event::NetEvent;
use crate::fair_queue::FairQueue;
use crate::frame::{FrameReader, Malformed, PEER_FRAME_BYTES_MAX, ReadEnd};
use crate::lane::{OPENING_TIMEOUT, StreamKind, greet, read_kind};
use crate::refusal::{CloseCause, CloseCode, RejectReason};
use crate::request_stream;
use crate::responder::{ClientInfo, Exchange};
use crate::revocation::ConnectionGuard;
use crate::shared::Shared;
use crate::{dial, join_server, tls, transport};

/// Maximum duration of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of new connections that wait for their handshake. Beyond it, the source address
/// with the most loses its oldest one, and the QUIC client there sends its first packet again.
const PENDING_HANDSHAKES_MAX: usize = 256;
/// Maximum number of waiting connections from the addresses of known peers.
const PEER_PENDING_HANDSHAKES_MAX: usize = 64;
/// Number of new connections that are handled before other tasks run. Some of them cost a
/// signature.
const HANDSHAKES_PER_TURN_MAX: usize = 16;

/// New connections that wait for their handshake.
pub(crate) struct PendingHandshakes {
    queues: Mutex<(VecDeque<Incoming>, FairQueue<Incoming>)>,
    added: Notify,
}

impl PendingHandshakes {
    pub(crate) fn new() -> PendingHandshakes {
        PendingHandshakes {
            queues: Mutex::new((VecDeque::new(), FairQueue::new(PENDING_HANDSHAKES_MAX))),
            added: Notify::new(),
        }
    }

    /// Adds a connection. Returns the one that must be dropped for it, if any.
    fn add(&self, incoming: Incoming, is_peer: bool) -> Option<Incoming> {
        let (peers, others) = &mut *self.lock();
        self.added.notify_one();
        if is_peer && peers.len() < PEER_PENDING_HANDSHAKES_MAX {
            peers.push_back(incoming);
            return None;
        }
        others.enter(incoming.remote_address(), incoming).1
    }

    async fn next(&self) -> Incoming {
        loop {
            {
                let (peers, others) = &mut *self.lock();
                if let Some(incoming) = peers.pop_front().or_else(|| others.take_next()) {
                    return incoming;
                }
            }
            self.added.notified().await;
        }
    }

    fn len(&self) -> usize {
        let (peers, others) = &*self.lock();
        peers.len() + others.len()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, (VecDeque<Incoming>, FairQueue<Incoming>)> {
        self.queues.lock().expect("no thread panics while it holds this lock")
    }
}

/// Accepts connections until the endpoint is closed.
pub(crate) async fn accept(shared: Arc<Shared>) {
    let mut looks = 0;
    while let Some(incoming) = shared.endpoint.accept().await {
        let under_way = shared.handshakes.taken() + shared.pending_handshakes.len();
        if under_way >= shared.limits.handshakes_unproven_max && incoming.may_retry() {
            // `retry` fails only for an address that has already been verified, which `may_retry`
            // rules out.
            incoming.retry().unwrap_or_else(|error| error.into_incoming().ignore());
        } else {
            let is_peer = shared.links.is_known(incoming.remote_address());
            if let Some(dropped) = shared.pending_handshakes.add(incoming, is_peer) {
                add(&shared.counters.refused_busy, 1);
                dropped.ignore();
            }
        }
        looks += 1;
        if looks % HANDSHAKES_PER_TURN_MAX == 0 {
            yield_now().await;
        }
    }
}

/// Starts the handshakes of the waiting connections, one at a time.
pub(crate) async fn begin_handshakes(shared: Arc<Shared>) {
    loop {
        let incoming = tokio::select! {
            incoming = shared.pending_handshakes.next() => incoming,
            () = shared.wait_closing() => return,
        };
        let address = incoming.remote_address();
        match driver::accept(incoming) {
            Ok((connecting, from_peer)) => {
                shared.client_tasks.spawn(handshake(shared.clone(), connecting, from_peer, address));
            }
            Err(error) => refuse(&shared, Actor::UNKNOWN, address, &CloseCause::of(&error).0),
        }
        yield_now().await;
    }
}

async fn handshake(shared: Arc<Shared>, connecting: Connecting, from_peer: FromPeer, address: SocketAddr) {
    let mut place = shared.handshakes.enter(address);
    let connected = tokio::select! {
        connected = timeout(HANDSHAKE_TIMEOUT, connecting) => connected,
        () = place.evicted(), if !shared.links.is_known(address) => {
            return refuse(&shared, Actor::UNKNOWN, address, &CloseCause::Refused(RejectReason::Busy));
        }
    };
    drop(place);
    let connection = match connected {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) => {
            let (cause, by_them) = CloseCause::of(&error);
            if by_them && cause == CloseCause::Refused(RejectReason::WrongCertificate) {
                shared.contacts.add(address);
            }
            let by_them = by_them && cause != CloseCause::BrokenOff;
            let cause =
                if by_them { CloseCause::Other(format!("the other side rejected this node: {cause}")) } else { cause };
            return refuse(&shared, Actor::UNKNOWN, address, &cause);
        }
        Err(_) => return refuse(&shared, Actor::UNKNOWN, address, &CloseCause::TimedOut),
    };
    let (purpose, identity) = match identify(&shared, &connection) {
        Ok((Purpose::Join, _)) => return join_server::serve(shared, connection).await,
        Ok((purpose, Ok(identity))) => (purpose, identity),
        // If joins are enabled, TLS requests a certificate but also accepts connections without
        // one.
        Ok((_, Err(_))) if connection.peer_identity().is_none() => {
            return reject(&shared, &connection, RejectReason::NoCertificate);
        }
        Ok((_, Err(_))) | Err(()) => return reject(&shared, &connection, RejectReason::BadCertificate),
    };
    match (&identity.principal, purpose) {
        _ if identity.cluster != shared.cluster => reject(&shared, &connection, RejectReason::Foreign),
        (&Principal::Node(node), Purpose::Peer) if node != shared.node => {
            match shared.registry.enter(&connection, &identity) {
                Ok(connection_guard) => {
                    from_peer.set();
                    connection.set_send_window(transport::CONNECTION_WINDOW_BYTES.into());
                    connection.set_receive_window(VarInt::from_u32(transport::CONNECTION_WINDOW_BYTES));
                    tokio::spawn(serve_peer(shared, connection, node, connection_guard));
                }
                Err(reason) => reject(&shared, &connection, reason),
            }
        }
        (&Principal::Node(node), Purpose::EarlierPeer) => {
            refuse(&shared, Actor::UNKNOWN, address, &CloseCause::Refused(RejectReason::Protocol));
            let code = if shared.registry.is_removed(node) { CloseCode::Recovered } else { CloseCode::Superseded };
            code.close(&connection, None);
        }
        // The certificate of a removed node must not stop a cluster. Its own cluster stops instead.
        (&Principal::Node(node), Purpose::LaterPeer) if shared.registry.is_removed(node) => {
            reject(&shared, &connection, RejectReason::Removed)
        }
        (Principal::Node(_), Purpose::LaterPeer) => {
            refuse(&shared, Actor::UNKNOWN, address, &CloseCause::Refused(RejectReason::Protocol));
            shared.record_superseded();
            CloseCode::Outdated.close(&connection, None);
        }
        (Principal::Node(_) | Principal::Client { .. }, Purpose::Peer | Purpose::EarlierPeer | Purpose::LaterPeer) => {
            reject(&shared, &connection, RejectReason::Role)
        }
        (_, Purpose::Client) => {
            let entered = shared.registry.enter(&connection, &identity);
            let entered = entered.and_then(|connection_guard| {
                Ok((connection_guard, shared.clients.enter(&connection, &identity.principal)?))
            });
            match entered {
                Ok((connection_guard, guard)) => {
                    serve_client(shared, connection, identity, connection_guard, guard).await
                }
                Err(reason) => reject(&shared, &connection, reason),
            }
        }
        (_, Purpose::Join) => unreachable!("joins were served above"),
    }
}

enum Purpose {
    Peer,
    /// A peer of an earlier incarnation of the cluster.
    EarlierPeer,
    /// A peer of a later one.
    LaterPeer,
    Client,
    Join,
}

/// Returns the purpose and the identity of a connection, from the protocol and certificate that TLS
/// has negotiated.
fn identify(
    shared: &Shared,
    connection: &Connection,
) -> Result<(Purpose, Result<CertificateIdentity, IdentityError>), ()> {
    let data = connection.handshake_data().and_then(|data| data.downcast::<HandshakeData>().ok());
    let purpose = match data.and_then(|data| data.protocol).ok_or(())?.as_slice() {
        tls::ALPN_CLIENT => Purpose::Client,
        tls::ALPN_JOIN => Purpose::Join,
        protocol if protocol == shared.peer_protocol => Purpose::Peer,
        protocol if tls::later_peer_protocols(shared.reception.incarnation).any(|it| it == protocol) => {
            Purpose::LaterPeer
        }
        // TLS accepts no other protocols.
        _ => Purpose::EarlierPeer,
    };
    Ok((purpose, tls::peer_identity(connection)))
}

fn reject(shared: &Shared, connection: &Connection, reason: RejectReason) {
    let actor = match tls::peer_identity(connection).map(|identity| (identity.cluster, identity.principal)) {
        Ok((cluster, Principal::Client { name })) if cluster == shared.cluster => Actor::new(ActorKind::Client, name),
        Ok(_) | Err(_) => Actor::UNKNOWN,
    };
    refuse(shared, actor, connection.remote_address(), &CloseCause::Refused(reason));
    reason.close_code().close(connection, Some(&reason));
}

fn refuse(shared: &Shared, actor: Actor, address: SocketAddr, cause: &CloseCause) {
    cause.count(&shared.counters);
    if let CloseCause::Refused(reason) = cause
        && let Some(detail) = reason.of_credentials()
    {
        shared.audit.add(Action::login().with([detail]).by(actor.at(address), Outcome::Denied));
    }
    tracing::debug!(%address, %cause, "connection rejected");
    // Peers that are starting often replace a connection attempt with a newer one, which is not an
    // error.
    if *cause != CloseCause::BrokenOff
        && let Some(held) = shared.counters.refusals.pass()
    {
        tracing::warn!(%address, suppressed = held, "connection rejected: {cause}");
    }
}

async fn serve_peer(shared: Arc<Shared>, connection: Connection, from: NodeId, _guard: ConnectionGuard) {
    let _open = Open::enter(shared.clone());
    add(&shared.counters.peers_accepted, 1);
    if let Some(older) = shared.replace_newest(from, &connection) {
        tracing::debug!(from = %shared.name_of(from), "the peer has opened a newer connection");
        CloseCode::Replaced.close(&older, None);
    }
    if let Some(link) = shared.links.get(from) {
        link.redial(connection.remote_address());
    } else if let Some(link) = shared.links.add_inbound_peer(from, connection.remote_address()) {
        // Peers dial from the port on which they listen.
        tokio::spawn(dial::run(shared.clone(), link));
    }
    loop {
        let (send, receive) = tokio::select! {
            stream = connection.accept_bi() => match stream {
                Ok((send, receive)) => (Some(send), receive),
                Err(error) => break shared.record_removal(from, &error),
            },
            stream = connection.accept_uni() => match stream {
                Ok(receive) => (None, receive),
                Err(error) => break shared.record_removal(from, &error),
            },
        };
        let shared = shared.clone();
        let connection = connection.clone();
        tokio::spawn(async move {
            let result = read_peer(&shared, from, send, receive).await;
            close_if_malformed(&shared, &connection, result);
        });
    }
    if shared.remove_newest(from, &connection) {
        shared.links.remove_inbound_peer(from);
    }
}

async fn read_peer(
    shared: &Shared,
    from: NodeId,
    send: Option<SendStream>,
    mut receive: RecvStream,
) -> Result<(), Malformed> {
    let kind = read_kind(&mut receive).await?;
    match (kind, send) {
        (None, _) => Ok(()),
        (Some(StreamKind::Control), Some(mut send)) => match greet(&mut send, StreamKind::Control).await {
            Ok(()) => read_lane(shared, from, receive).await,
            Err(_) => Ok(()),
        },
        (Some(StreamKind::Append | StreamKind::Forward), None) => read_lane(shared, from, receive).await,
        (Some(StreamKind::Bulk), Some(send)) => {
            submit_bulk(shared, BulkStream::accept(Principal::Node(from), send, receive, None)).await;
            Ok(())
        }
        (Some(kind), _) => Err(Malformed::UnknownKind(kind.byte())),
    }
}

async fn read_lane(shared: &Shared, from: NodeId, receive: RecvStream) -> Result<(), Malformed> {
    let mut reader = FrameReader::new(receive, PEER_FRAME_BYTES_MAX);
    loop {
        let mut frames = match reader.next().await {
            Ok(frames) => frames,
            Err(ReadEnd::Malformed(malformed)) => return Err(malformed),
            Err(ReadEnd::Closed) => return Ok(()),
        };
        // An empty frame is only a probe.
        frames.retain(|frame| !frame.is_empty());
        if frames.is_empty() {
            continue;
        }
        add(&shared.counters.frames_received, frames.len());
        add(&shared.counters.bytes_received, frames.iter().map(|frame| frame.len()).sum());
        shared.send_event(NetEvent::Peer { from, frames }).await;
    }
}

async fn serve_client(
    shared: Arc<Shared>,
    connection: Connection,
    identity: CertificateIdentity,
    _guard: ConnectionGuard,
    guard: ClientGuard,
) {
    let _open = Open::enter(shared.clone());
    add(&shared.counters.clients_accepted, 1);
    let client = Arc::new(ClientInfo {
        principal: identity.principal,
        serial: identity.serial,
        address: connection.remote_address(),
        connection: shared.connections_seen.fetch_add(1, Ordering::Relaxed),
    });
    let exchange = Exchange::new(connection.clone(), guard.account.clone(), shared.clients.clone());
    while let Ok((send, receive)) = connection.accept_bi().await {
        let client = client.clone();
        let exchange = exchange.clone();
        let served = read_client(shared.clone(), client, exchange, send, receive);
        shared.client_tasks.spawn(served);
    }
}

async fn read_client(
    shared: Arc<Shared>,
    client: Arc<ClientInfo>,
    exchange: Arc<Exchange>,
    send: SendStream,
    mut receive: RecvStream,
) {
    let connection = exchange.connection.clone();
    let result = match read_kind(&mut receive).await {
        Ok(None) => Ok(()),
        Ok(Some(StreamKind::Requests)) => request_stream::serve(&shared, client, exchange, send, receive).await,
        Ok(Some(StreamKind::Bulk)) => {
            let account = exchange.account.clone();
            account.widen(&connection);
            let accepted = BulkStream::accept(client.principal.clone(), send, receive, Some((account, client.address)));
            submit_bulk(&shared, accepted).await;
            Ok(())
        }
        Ok(Some(kind @ (StreamKind::Control | StreamKind::Append | StreamKind::Forward | StreamKind::Join))) => {
            Err(Malformed::UnknownKind(kind.byte()))
        }
        Err(malformed) => Err(malformed),
    };
    close_if_malformed(&shared, &connection, result);
}

async fn submit_bulk(shared: &Shared, accepted: impl Future<Output = Result<BulkStream, NetError>>) {
    match timeout(OPENING_TIMEOUT, accepted).await {
        Ok(Ok(stream)) => shared.send_event(NetEvent::Bulk(stream)).await,
        Ok(Err(error)) => tracing::debug!(%error, "bulk stream has no valid header"),
        Err(_) => tracing::debug!("timed out waiting for the header of a bulk stream"),
    }
}

/// Closes the connection if the peer or client has violated the format.
fn close_if_malformed(shared: &Shared, connection: &Connection, result: Result<(), Malformed>) {
    if let Err(malformed) = result {
        add(&shared.counters.malformed, 1);
        let address = connection.remote_address();
        tracing::debug!(%address, %malformed, "closing connection");
        if let Some(held) = shared.counters.refusals.pass() {
            tracing::warn!(%address, suppressed = held, "closing connection: {malformed}");
        }
        CloseCode::Malformed.close(connection, Some(&malformed));
    }
}

/// Counts a connection while it is open.
struct Open(Arc<Shared>);

impl Open {
    fn enter(shared: Arc<Shared>) -> Open {
        add(&shared.counters.connections_open, 1);
        Open(shared)
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.counters.connections_open.fetch_sub(1, Ordering::Relaxed);
    }
}
