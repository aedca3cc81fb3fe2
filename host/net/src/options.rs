//! Options of a node's network layer, and the limits for clients and unauthenticated connections.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use outboard_identity::Credentials;
use outboard_raft::NodeId;
use outboard_wire::audit::Notes;
use outboard_wire::limits::{self, MemoryBudget};
use tokio::sync::mpsc;

use crate::join_server::JoinRequest;

/// The UDP socket to listen on.
#[derive(Debug)]
pub enum Listen {
    /// Binds a socket to this address. Port 0 selects a free port.
    Address(SocketAddr),
    /// Uses this socket, which is already bound.
    Socket(UdpSocket),
}

impl From<SocketAddr> for Listen {
    fn from(address: SocketAddr) -> Listen {
        Listen::Address(address)
    }
}

impl From<UdpSocket> for Listen {
    fn from(socket: UdpSocket) -> Listen {
        Listen::Socket(socket)
    }
}

/// The options of a node's network layer.
#[derive(Debug)]
pub struct Options {
    /// The UDP socket to listen on.
    pub listen: Listen,
    /// The credentials of this node.
    pub credentials: Credentials,
    /// The nodes to stay connected to. This node itself is ignored.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The limits for clients and unauthenticated connections.
    pub limits: Limits,
    /// The channel for join requests, which the node decides about. Without it, the node does not
    /// offer `outboard-join/1`, and a connection without a certificate already fails during the TLS
    /// handshake.
    pub joins: Option<mpsc::Sender<JoinRequest>>,
    /// Takes the connections that are rejected for their credentials.
    pub audit: Arc<Notes>,
    /// The number of times that the cluster was recovered from the loss of its majority. Nodes with
    /// different incarnations reject each other's connections.
    pub incarnation: u64,
    /// The clock for checking certificates.
    pub time: TimeSource,
}

impl Options {
    /// Creates options with the default limits and without joins.
    pub fn new(listen: impl Into<Listen>, credentials: Credentials, peers: BTreeMap<NodeId, SocketAddr>) -> Options {
        Options {
            listen: listen.into(),
            credentials,
            peers,
            limits: Limits::default(),
            joins: None,
            audit: Arc::default(),
            incarnation: 0,
            time: TimeSource::default(),
        }
    }
}

/// The clock for checking certificates. The default is the wall clock of this machine. A node can
/// provide a better one.
#[derive(Clone)]
pub struct TimeSource(Arc<dyn Fn() -> SystemTime + Send + Sync>);

impl TimeSource {
    /// Uses this function as the clock.
    pub fn new(now: impl Fn() -> SystemTime + Send + Sync + 'static) -> TimeSource {
        TimeSource(Arc::new(now))
    }

    pub(crate) fn now(&self) -> SystemTime {
        (self.0)()
    }
}

impl Default for TimeSource {
    fn default() -> TimeSource {
        TimeSource::new(SystemTime::now)
    }
}

impl fmt::Debug for TimeSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TimeSource").field(&self.now()).finish()
    }
}

/// Limits for clients and unauthenticated connections. [`outboard_wire::limits`] describes what
/// happens when each is reached.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum number of connections from clients.
    pub connections_max: usize,
    /// Maximum number of connections from one client.
    pub connections_per_client_max: usize,
    /// Maximum size of the requests and unread replies of all clients together, in bytes.
    pub client_memory_bytes_max: usize,
    /// Maximum number of handshakes in progress.
    pub handshakes_max: usize,
    /// Number of handshakes in progress from which a new one must prove that its source address is
    /// real.
    pub handshakes_unproven_max: usize,
    /// Maximum number of joining connections that have not sent their request yet.
    pub idle_joins_max: usize,
    /// Maximum number of join requests in progress.
    pub joins_max: usize,
    /// Time within which a joining node or client must send its request.
    pub join_request_timeout: Duration,
}

impl Limits {
    /// The usual limits, within the memory that a node may use.
    pub fn within(budget: MemoryBudget) -> Limits {
        Limits {
            connections_max: limits::CLIENT_CONNECTIONS_MAX,
            connections_per_client_max: limits::CONNECTIONS_PER_CLIENT_MAX,
            client_memory_bytes_max: usize::try_from(budget.quic_clients()).unwrap_or(usize::MAX),
            handshakes_max: limits::HANDSHAKES_MAX,
            handshakes_unproven_max: limits::HANDSHAKES_MAX / 8,
            idle_joins_max: limits::IDLE_JOINS_MAX,
            joins_max: limits::JOINS_MAX,
            join_request_timeout: limits::JOIN_REQUEST_TIMEOUT,
        }
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits::within(MemoryBudget::default())
    }
}
