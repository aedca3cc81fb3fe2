//! A client's connection to one node. Many requests can be in flight on one stream, and are
//! answered in any order.
//!
//! This module never retries or reconnects. It only reports whether a request may have reached the
//! node. `outboard-client` (`host/client`) selects another node or repeats a request with the same
//! id.

use std::collections::HashMap;
use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use outboard_identity::{CertificateIdentity, Credentials, Principal, cluster_server_name, crypto};
use outboard_wire::limits::REQUESTS_PER_CONNECTION_MAX;
use quinn::{ClientConfig, Connection, Endpoint, RecvStream, SendStream, TokioRuntime};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use crate::arrivals::{NOTICE, Notice, TELLS};
use crate::bulk::BulkStream;
use crate::dial::connect_error;
use crate::error::NetError;
use crate::frame::{
    CLIENT_FRAME_BYTES_MAX, Frame, FrameReader, FrameWriter, ID_BYTES, REQUEST_FRAME_BYTES_MAX, ReadEnd,
};
use crate::lane::{StreamKind, open_greeted};
use crate::options::TimeSource;
use crate::outbox::{Outbox, QueueLimits};
use crate::probe::is_port_closed;
use crate::refusal::{CloseCause, CloseCode, RejectReason, describe};
use crate::socket::ClosedPorts;
use crate::{socket, tls, transport};

/// Maximum duration of one connection attempt.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum number of request units in flight on one connection. Each request counts as one unit,
/// plus one for every [`UNIT_BYTES`]. This allows as many small requests as a node reads, or 64
/// MiB.
const REQUEST_UNITS_MAX: usize = REQUESTS_PER_CONNECTION_MAX;
/// Request bytes that count as one more unit.
const UNIT_BYTES: usize = 8 << 10;
/// Length from which the arrival of a part of a response is noted, in bytes.
const LONG_RESPONSE_BYTES: usize = 1 << 20;
/// How long a response waits for its notice to leave: at first without a timer, whose steps are longer, and
/// at most.
const NOTICE_WAITS: (Duration, Duration) = (Duration::from_micros(200), Duration::from_millis(50));

/// Opens connections to nodes with one identity. It uses one UDP socket for each IP version that is
/// needed.
pub struct Connector {
    identity: RwLock<Identity>,
    server_name: String,
    v4: Mutex<Option<(Endpoint, ClosedPorts)>>,
    v6: Mutex<Option<(Endpoint, ClosedPorts)>>,
}

/// The current identity, which is always replaced as a whole.
struct Identity {
    credentials: Credentials,
    config: ClientConfig,
}

impl Identity {
    fn new(credentials: &Credentials) -> Result<Identity, NetError> {
        let crypto = tls::client_config(credentials, tls::ALPN_CLIENT, &TimeSource::default())?;
        let mut config = ClientConfig::new(Arc::new(crypto));
        config.transport_config(transport::client_transport());
        Ok(Identity { credentials: credentials.clone(), config })
    }
}

impl Connector {
    /// Creates a connector. Nothing is sent before [`Connector::connect`].
    pub fn new(credentials: &Credentials) -> Result<Connector, NetError> {
        Ok(Connector {
            identity: RwLock::new(Identity::new(credentials)?),
            server_name: cluster_server_name(credentials.cluster()),
            v4: Mutex::default(),
            v6: Mutex::default(),
        })
    }

    /// Uses these credentials for all further connections. Open connections are not affected. The
    /// new credentials must have the same principal, cluster and authority's key as the old ones.
    pub fn set_credentials(&self, credentials: &Credentials) -> Result<(), NetError> {
        let new = Identity::new(credentials)?;
        let mut identity = self.identity.write().expect(UNPOISONED);
        identity
            .credentials
            .check_replacement(credentials)
            .map_err(|what| NetError::Tls { what: format!("cannot replace the credentials: {what}") })?;
        *identity = new;
        Ok(())
    }

    /// The current credentials.
    pub fn credentials(&self) -> Credentials {
        self.identity.read().expect(UNPOISONED).credentials.clone()
    }

    /// Connects to the node at this address, which can be any node of the cluster. Needs a tokio
    /// runtime.
    pub async fn connect(&self, address: SocketAddr) -> Result<ClientConnection, NetError> {
        let config = self.identity.read().expect(UNPOISONED).config.clone();
        let (endpoint, closed_ports) = self.endpoint(address)?;
        let connecting = endpoint
            .connect_with(config, address, &self.server_name)
            .map_err(|error| NetError::lost(format!("cannot connect to {address}: {error}")))?;
        let connect = async {
            let connection = connecting.await?;
            let (send, receive) = open_greeted(&connection, StreamKind::Requests).await?;
            Ok((connection, send, receive))
        };
        match timeout(CONNECT_TIMEOUT, connect).await {
            Ok(Ok((connection, send, receive))) => {
                closed_ports.remove(address);
                ClientConnection::start(connection, send, receive, closed_ports)
            }
            Ok(Err(error)) => Err(connect_error(address, CONNECT_TIMEOUT, &error)),
            Err(_) => Err(NetError::NoAnswer { address, seconds: CONNECT_TIMEOUT.as_secs() }),
        }
    }

    /// Whether the machine at this address reports that no process listens on the port, in answer
    /// to a connection attempt or to a probe. Takes up to 100 ms.
    pub async fn is_port_closed(&self, address: SocketAddr) -> bool {
        self.endpoint(address).is_ok_and(|(_, closed)| closed.contains(address)) || is_port_closed(address).await
    }

    fn endpoint(&self, address: SocketAddr) -> Result<(Endpoint, ClosedPorts), NetError> {
        let (slot, any) = match address {
            SocketAddr::V4(_) => (&self.v4, SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0))),
            SocketAddr::V6(_) => (&self.v6, SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0))),
        };
        let mut slot = slot.lock().expect("no thread panics while it holds this lock");
        if let Some(endpoint) = &*slot {
            return Ok(endpoint.clone());
        }
        let failed = |source| NetError::Bind { address: any, source };
        let (socket, closed_ports) = socket::wrap(transport::bind(any)?).map_err(failed)?;
        let config = transport::endpoint_config(&crypto::random_bytes::<32>());
        let endpoint = Endpoint::new_with_abstract_socket(config, None, socket, Arc::new(TokioRuntime));
        Ok(slot.insert((endpoint.map_err(failed)?, closed_ports)).clone())
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").field("credentials", &self.credentials()).finish_non_exhaustive()
    }
}

const UNPOISONED: &str = "no thread panics while it holds this lock";

/// A connection to one node. Clones share it. It closes when the last clone and the last bulk
/// stream on it are dropped.
#[derive(Clone)]
pub struct ClientConnection {
    shared: Arc<Shared>,
    _last: Arc<CloseOnDrop>,
}

impl ClientConnection {
    /// Connects with a new UDP socket. Use [`Connector`] for many connections.
    pub async fn connect(address: SocketAddr, credentials: &Credentials) -> Result<ClientConnection, NetError> {
        Connector::new(credentials)?.connect(address).await
    }

    /// Sends a request and waits for its response. Any number of requests can be sent concurrently.
    /// At 8,192 requests or 64 MiB in flight, further ones wait. If this future is dropped, the
    /// request may still be executed, but what it has popped goes back.
    pub async fn request(&self, body: Bytes) -> Result<Bytes, RequestError> {
        if body.len() > REQUEST_FRAME_BYTES_MAX - ID_BYTES {
            return Err(RequestError::TooLarge { bytes: body.len() });
        }
        let shared = &*self.shared;
        let room = shared.capacity.acquire_many(units(body.len()) as u32).await;
        let Ok(_room) = room else { return Err(RequestError::NotSent(shared.close_reason())) };
        let id = shared.next_id.fetch_add(1, Ordering::Relaxed) | TELLS;
        let (sender, answered) = oneshot::channel();
        let _waiting = Waiting::enter(shared, id, sender);
        if shared.requests.push(Frame::free(Some(id), body)).is_err() {
            return Err(RequestError::NotSent(shared.close_reason()));
        }
        match answered.await {
            Ok(Ok((body, None))) => Ok(body),
            Ok(Ok((body, Some(handover)))) => {
                handover.complete().await;
                Ok(body)
            }
            Ok(Err(error)) => Err(error),
            Err(_) => Err(RequestError::Lost(shared.close_reason())),
        }
    }

    /// When a part of a long response has last arrived. That shows that the node works, although no
    /// request has its response yet.
    pub fn long_response_at(&self) -> Option<Instant> {
        *self.shared.long_response_at.lock().expect("no thread panics while it holds this lock")
    }

    /// Opens a bulk stream on this connection.
    pub async fn open_bulk(&self, header: Bytes) -> Result<BulkStream, NetError> {
        let keep = Some(self._last.clone() as _);
        BulkStream::open(&self.shared.connection, self.shared.node.clone(), header, keep).await
    }

    /// Whether the connection has ended, so that no more requests can be sent.
    pub fn is_closed(&self) -> bool {
        self.shared.connection.close_reason().is_some()
    }

    /// Waits until the connection ends, and returns the reason.
    pub async fn closed(&self) -> String {
        describe(&self.shared.connection.closed().await)
    }

    /// Returns the reason if the connection ended because the node rejected this client, for
    /// example because it was revoked. Returns None in all other cases.
    pub fn reject_reason(&self) -> Option<RejectReason> {
        CloseCause::peer_reject_reason(&self.shared.connection.close_reason()?)
    }

    /// The node at the other end, as its certificate identifies it.
    pub fn node(&self) -> &Principal {
        &self.shared.node
    }

    /// The address of the node.
    pub fn address(&self) -> SocketAddr {
        self.shared.connection.remote_address()
    }

    /// Whether the machine of the node reports that its port is closed. Takes up to 100 ms.
    pub async fn has_node_stopped(&self) -> bool {
        self.shared.closed_ports.contains(self.address()) || is_port_closed(self.address()).await
    }

    /// The round-trip time that QUIC has measured.
    pub fn round_trip(&self) -> Duration {
        self.shared.connection.rtt()
    }

    /// Closes the connection. Requests in flight fail with [`RequestError::Lost`].
    pub fn close(&self) {
        CloseCode::Done.close(&self.shared.connection, None);
    }

    fn start(
        connection: Connection,
        send: SendStream,
        receive: RecvStream,
        closed_ports: ClosedPorts,
    ) -> Result<ClientConnection, NetError> {
        let CertificateIdentity { principal: node, .. } = tls::peer_identity(&connection).map_err(NetError::lost)?;
        let shared = Arc::new(Shared {
            connection: connection.clone(),
            node,
            closed_ports,
            // The semaphore limits the requests in flight, so the queue needs no limit of its own.
            requests: Outbox::new(QueueLimits { frames_max: usize::MAX, bytes_max: usize::MAX }, true),
            capacity: Semaphore::new(REQUEST_UNITS_MAX),
            next_id: AtomicU64::new(0),
            waiting: Mutex::default(),
            long_response_at: Mutex::default(),
        });
        tokio::spawn(drive(shared.clone(), send, receive));
        Ok(ClientConnection { shared, _last: Arc::new(CloseOnDrop(connection)) })
    }
}

impl fmt::Debug for ClientConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientConnection").field("node", &self.shared.node).finish_non_exhaustive()
    }
}

/// Why a request got no response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RequestError {
    /// The request was not sent. It is safe to send it to another node.
    #[error("not sent: {0}")]
    NotSent(String),
    /// The connection ended while the request was in flight. It may have been executed.
    #[error("the connection was lost: {0}")]
    Lost(String),
    /// The request is too long for a frame.
    #[error("a request of {bytes} bytes is too long (maximum: {} bytes)", REQUEST_FRAME_BYTES_MAX - ID_BYTES)]
    TooLarge {
        /// The length of the request, in bytes.
        bytes: usize,
    },
}

type ResponseSender = oneshot::Sender<Result<(Bytes, Option<Handover>), RequestError>>;

struct Shared {
    connection: Connection,
    node: Principal,
    closed_ports: ClosedPorts,
    requests: Outbox,
    capacity: Semaphore,
    next_id: AtomicU64,
    waiting: Mutex<HashMap<u64, ResponseSender>>,
    /// See [`ClientConnection::long_response_at`].
    long_response_at: Mutex<Option<Instant>>,
}

impl Shared {
    fn take_waiting(&self, id: u64) -> Option<ResponseSender> {
        self.waiting.lock().expect("no thread panics while it holds this lock").remove(&id)
    }

    fn close_reason(&self) -> String {
        self.connection.close_reason().map_or_else(|| "the request stream ended".to_string(), |error| describe(&error))
    }
}

/// Removes a request from the list when its wait ends for any reason.
struct Waiting<'a> {
    shared: &'a Shared,
    id: u64,
}

impl<'a> Waiting<'a> {
    fn enter(shared: &'a Shared, id: u64, sender: ResponseSender) -> Waiting<'a> {
        shared.waiting.lock().expect("no thread panics while it holds this lock").insert(id, sender);
        Waiting { shared, id }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.shared.take_waiting(self.id);
    }
}

/// Tells the node what becomes of a response that asks for [notices](crate::arrivals).
struct Handover {
    shared: Arc<Shared>,
    id: u64,
    /// What it tells when it is dropped.
    last: Notice,
}

impl Handover {
    /// The caller must pass the response on without waiting again.
    async fn complete(mut self) {
        let frames_sent = || self.shared.connection.stats().frame_tx.stream;
        let (before, since) = (frames_sent(), Instant::now());
        self.tell(Notice::Arrived);
        while frames_sent() == before && since.elapsed() < NOTICE_WAITS.1 {
            if since.elapsed() < NOTICE_WAITS.0 {
                tokio::task::yield_now().await;
            } else {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
        self.last = Notice::Taken;
    }

    fn tell(&self, notice: Notice) {
        // An error means that the connection has ended, which the node notices too.
        self.shared.requests.push(Frame::free(Some(self.id), Bytes::copy_from_slice(&[notice as u8]))).ok();
    }
}

impl Drop for Handover {
    fn drop(&mut self) {
        self.tell(self.last);
    }
}

/// The number of units that a request of this length counts for.
fn units(bytes: usize) -> usize {
    // A longer request takes nearly all units. The rest lets short ones pass while it is executed.
    (1 + bytes / UNIT_BYTES).min(REQUEST_UNITS_MAX / 16 * 15)
}

struct CloseOnDrop(Connection);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        CloseCode::Done.close(&self.0, None);
    }
}

/// Writes requests and delivers responses until the connection ends, then fails all requests that
/// still wait.
async fn drive(shared: Arc<Shared>, send: SendStream, receive: RecvStream) {
    tokio::select! {
        () = write(&shared, send) => {}
        () = read(&shared, receive) => {}
        _ = shared.connection.closed() => {}
    }
    // A node that ends the stream closes the connection right after that, with the reason.
    timeout(Duration::from_millis(200), shared.connection.closed()).await.ok();
    let why = shared.close_reason();
    CloseCode::Done.close(&shared.connection, None);
    shared.capacity.close();
    // Sending fails if the request was cancelled.
    for frame in shared.requests.close() {
        if let Some(sender) = frame.id.and_then(|id| shared.take_waiting(id)) {
            sender.send(Err(RequestError::NotSent(why.clone()))).ok();
        }
    }
    let waiting = std::mem::take(&mut *shared.waiting.lock().expect("no thread panics while it holds this lock"));
    for (_, sender) in waiting {
        sender.send(Err(RequestError::Lost(why.clone()))).ok();
    }
}

async fn write(shared: &Shared, mut send: SendStream) {
    let mut writer = FrameWriter::new();
    let mut frames = Vec::new();
    while shared.requests.take_all(&mut frames).await {
        if writer.write(&mut send, &mut frames).await.is_err() {
            return;
        }
    }
}

async fn read(shared: &Arc<Shared>, receive: RecvStream) {
    let mut reader = FrameReader::new(receive, CLIENT_FRAME_BYTES_MAX);
    let mut frames = Vec::new();
    loop {
        match reader.read(&mut frames).await {
            Ok(_) => {}
            Err(ReadEnd::Closed) => return,
            Err(ReadEnd::Malformed(malformed)) => {
                return CloseCode::Malformed.close(&shared.connection, Some(&malformed));
            }
        }
        if reader.unfinished().is_some_and(|bytes| bytes >= LONG_RESPONSE_BYTES) {
            let now = Instant::now();
            *shared.long_response_at.lock().expect("no thread panics while it holds this lock") = Some(now);
        }
        let mut waiting = shared.waiting.lock().expect("no thread panics while it holds this lock");
        for mut body in frames.drain(..) {
            if body.len() < ID_BYTES {
                return CloseCode::Malformed.close(&shared.connection, None);
            }
            let id = body.get_u64_le();
            let handover = (id & NOTICE != 0).then(|| Handover { shared: shared.clone(), id, last: Notice::Dropped });
            // Without an entry, the request was cancelled or the id is unknown. Both are ignored.
            if let Some(sender) = waiting.remove(&(id & !NOTICE)) {
                sender.send(Ok((body, handover))).ok();
            }
        }
    }
}
