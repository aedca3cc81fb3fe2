//! The state that all tasks of a node's network layer share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, RwLock};

use outboard_identity::{ClusterId, Credentials, Principal};
use outboard_raft::NodeId;
use outboard_wire::audit::Notes;
use outboard_wire::limits::REQUESTS_BEFORE_LOOP_MAX;
use quinn::{ClientConfig, Connection, ConnectionError, Endpoint, ServerConfig};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::clients::Clients;
use crate::contacts::Contacts;
use crate::counters::AtomicCounters;
use crate::driver::NodeRuntime;
use crate::error::NetError;
use crate::event::NetEvent;
use crate::fair_queue::EvictingSlots;
use crate::join_server::JoinRequest;
use crate::link::Links;
use crate::options::{Limits, Listen, Options, TimeSource};
use crate::refusal::{CloseCause, CloseCode, RejectReason};
use crate::revocation::ConnectionRegistry;
use crate::serve::PendingHandshakes;
use crate::socket::ClosedPorts;
use crate::tasks::ClientTasks;
use crate::tls::Reception;
use crate::{socket, tls, transport};

/// The state that all tasks of a node's network layer share.
pub(crate) struct Shared {
    pub(crate) node: NodeId,
    pub(crate) cluster: ClusterId,
    /// The protocol name for connections between nodes. It depends on the cluster's incarnation.
    pub(crate) peer_protocol: Vec<u8>,
    pub(crate) endpoint: Endpoint,
    pub(crate) closed_ports: ClosedPorts,
    pub(crate) reception: Reception,
    identity: RwLock<Identity>,
    /// The names of the peers, for the log.
    names: RwLock<BTreeMap<NodeId, String>>,
    time: TimeSource,
    pub(crate) registry: Arc<ConnectionRegistry>,
    pub(crate) removal_reports: watch::Sender<BTreeMap<NodeId, RejectReason>>,
    pub(crate) contacts: Contacts,
    pub(crate) joins: Option<mpsc::Sender<JoinRequest>>,
    pub(crate) audit: Arc<Notes>,
    /// Joining connections that have not sent their request yet.
    pub(crate) idle_joins: EvictingSlots,
    /// Join requests that are waiting for the node's decision.
    pub(crate) joins_under_way: EvictingSlots,
    pub(crate) limits: Limits,
    pub(crate) counters: Arc<AtomicCounters>,
    pub(crate) clients: Arc<Clients>,
    pub(crate) client_tasks: ClientTasks,
    /// Limits the client requests in the event queue.
    pub(crate) requests_before_loop: Arc<Semaphore>,
    events: mpsc::Sender<NetEvent>,
    pub(crate) links: Arc<Links>,
    /// The newest incoming connection of each peer.
    newest: Mutex<BTreeMap<NodeId, Connection>>,
    pub(crate) pending_handshakes: PendingHandshakes,
    pub(crate) handshakes: EvictingSlots,
    pub(crate) connections_seen: AtomicU64,
    pub(crate) writers: Writers,
    pub(crate) closing: watch::Sender<bool>,
}

/// The node's current credentials, which are always replaced as a whole.
struct Identity {
    credentials: Credentials,
    client_config: ClientConfig,
}

impl Identity {
    fn new(credentials: Credentials, peer_protocol: &[u8], time: &TimeSource) -> Result<Identity, NetError> {
        let mut client_config = ClientConfig::new(Arc::new(tls::client_config(&credentials, peer_protocol, time)?));
        client_config.transport_config(transport::peer_transport());
        Ok(Identity { credentials, client_config })
    }
}

impl Shared {
    /// Binds the UDP port. Does not accept or dial any connection yet.
    pub(crate) fn bind(options: Options, events: mpsc::Sender<NetEvent>) -> Result<Shared, NetError> {
        let Options { listen, credentials, peers: _, limits, joins, audit, incarnation, time } = options;
        let peer_protocol = tls::peer_protocol(incarnation);
        let Principal::Node(node) = *credentials.principal() else {
            return Err(NetError::NotANode { principal: credentials.principal().to_string() });
        };
        let client_tasks = ClientTasks::start();
        let runtime = Arc::new(NodeRuntime(client_tasks.clone()));
        let reception = Reception { incarnation, accepts_joins: joins.is_some(), rivals: watch::Sender::default() };
        let server = transport::server_config(&credentials, &reception, &time)?;
        let (endpoint, closed_ports) = endpoint(listen, &credentials, server, runtime)?;
        let counters = Arc::<AtomicCounters>::default();
        let clients = Clients::new(&limits, counters.clone());
        Ok(Shared {
            node,
            cluster: credentials.cluster(),
            endpoint,
            closed_ports,
            reception,
            names: RwLock::default(),
            identity: RwLock::new(Identity::new(credentials, &peer_protocol, &time)?),
            time,
            peer_protocol,
            registry: ConnectionRegistry::new(),
            removal_reports: watch::Sender::default(),
            contacts: Contacts::default(),
            joins,
            audit,
            idle_joins: EvictingSlots::new(limits.idle_joins_max),
            joins_under_way: EvictingSlots::new(limits.joins_max),
            pending_handshakes: PendingHandshakes::new(),
            handshakes: EvictingSlots::new(limits.handshakes_max),
            limits,
            counters,
            links: Arc::new(Links::new(clients.clone())),
            clients,
            client_tasks,
            requests_before_loop: Arc::new(Semaphore::new(REQUESTS_BEFORE_LOOP_MAX)),
            events,
            newest: Mutex::default(),
            connections_seen: AtomicU64::new(0),
            writers: Writers::default(),
            closing: watch::Sender::new(false),
        })
    }

    /// The current credentials.
    pub(crate) fn credentials(&self) -> Credentials {
        self.identity.read().expect("no thread panics while it holds this lock").credentials.clone()
    }

    /// Uses these credentials for all further connections.
    pub(crate) fn set_credentials(&self, credentials: Credentials) -> Result<(), NetError> {
        let server = transport::server_config(&credentials, &self.reception, &self.time)?;
        let next = Identity::new(credentials, &self.peer_protocol, &self.time)?;
        let mut identity = self.identity.write().expect("no thread panics while it holds this lock");
        identity
            .credentials
            .check_replacement(&next.credentials)
            .map_err(|what| NetError::Tls { what: format!("cannot replace the credentials: {what}") })?;
        *identity = next;
        self.endpoint.set_server_config(Some(server));
        Ok(())
    }

    /// The current configuration for dialling peers.
    pub(crate) fn client_config(&self) -> ClientConfig {
        self.identity.read().expect("no thread panics while it holds this lock").client_config.clone()
    }

    /// The configuration for a connection on which this node is a client of another one.
    pub(crate) fn config_as_client(&self) -> Result<ClientConfig, NetError> {
        Ok(Identity::new(self.credentials(), tls::ALPN_CLIENT, &self.time)?.client_config)
    }

    pub(crate) fn set_names(&self, names: BTreeMap<NodeId, String>) {
        *self.names.write().expect("no thread panics while it holds this lock") = names;
    }

    /// The name of a peer, or its number as `#4`.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        let names = self.names.read().expect("no thread panics while it holds this lock");
        names.get(&node).cloned().unwrap_or_else(|| format!("#{}", node.0))
    }

    /// Called when a connection with a peer has ended. Records it if the peer reports that this
    /// node was removed or revoked, or left out of a recovery.
    pub(crate) fn record_removal(&self, by: NodeId, error: &ConnectionError) {
        if CloseCode::Recovered.has_ended(error) {
            self.reception.rivals.send_if_modified(|rivals| rivals.survivors.insert(by));
        }
        if CloseCode::Superseded.has_ended(error) {
            self.record_superseded();
        }
        let Some(cause) = CloseCause::peer_reject_reason(error).filter(|cause| cause.is_permanent()) else { return };
        if self.removal_reports.send_if_modified(|reports| reports.insert(by, cause) != Some(cause)) {
            tracing::error!(peer = %self.name_of(by), "{cause}");
        }
    }

    /// Records that a later incarnation of the cluster counts this node as a member.
    pub(crate) fn record_superseded(&self) {
        self.reception.rivals.send_if_modified(|rivals| !std::mem::replace(&mut rivals.is_superseded, true));
    }

    /// Called when a peer has accepted a connection. Deletes its earlier report that this node was
    /// removed or revoked.
    pub(crate) fn clear_removal(&self, by: NodeId) {
        self.removal_reports.send_if_modified(|reports| reports.remove(&by).is_some());
    }

    /// Sends an event to the node. Waits while the event queue is full, and drops the event when
    /// the network layer closes.
    pub(crate) async fn send_event(&self, event: NetEvent) {
        tokio::select! {
            biased;
            // An error means that the receiver was dropped.
            _ = self.events.send(event) => {}
            () = self.wait_closing() => {}
        }
    }

    pub(crate) fn is_closing(&self) -> bool {
        *self.closing.borrow()
    }

    pub(crate) async fn wait_closing(&self) {
        self.closing.subscribe().wait_for(|closing| *closing).await.expect("`self` has the sender");
    }

    /// Records the newest connection of a peer, and returns the previous one.
    pub(crate) fn replace_newest(&self, node: NodeId, connection: &Connection) -> Option<Connection> {
        self.newest.lock().expect("no thread panics while it holds this lock").insert(node, connection.clone())
    }

    /// Deletes the record of a connection that has ended. Returns false if there is a newer one.
    pub(crate) fn remove_newest(&self, node: NodeId, connection: &Connection) -> bool {
        let mut newest = self.newest.lock().expect("no thread panics while it holds this lock");
        let is_newest = newest.get(&node).is_some_and(|known| known.stable_id() == connection.stable_id());
        if is_newest {
            newest.remove(&node);
        }
        is_newest
    }
}

fn endpoint(
    listen: Listen,
    credentials: &Credentials,
    server: ServerConfig,
    runtime: Arc<NodeRuntime>,
) -> Result<(Endpoint, ClosedPorts), NetError> {
    let socket = match listen {
        Listen::Address(address) => transport::bind(address)?,
        Listen::Socket(socket) => {
            transport::enlarge_buffers(&socket);
            socket
        }
    };
    let unspecified = SocketAddr::from(([0, 0, 0, 0], 0));
    let address = socket.local_addr().unwrap_or(unspecified);
    let config = transport::endpoint_config(credentials.key_pem().as_bytes());
    let failed = |source| NetError::Bind { address, source };
    let (socket, closed_ports) = socket::wrap(socket).map_err(failed)?;
    Ok((Endpoint::new_with_abstract_socket(config, Some(server), socket, runtime).map_err(failed)?, closed_ports))
}

/// Counts the tasks that `close` waits for.
#[derive(Default)]
pub(crate) struct Writers(watch::Sender<usize>);

impl Writers {
    pub(crate) fn enter(&self) -> Writing<'_> {
        self.0.send_modify(|count| *count += 1);
        Writing(self)
    }

    pub(crate) async fn wait_none(&self) {
        self.0.subscribe().wait_for(|count| *count == 0).await.expect("`self` has the sender");
    }
}

/// Registers such a task until it is dropped.
pub(crate) struct Writing<'a>(&'a Writers);

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.0.0.send_modify(|count| *count -= 1);
    }
}
