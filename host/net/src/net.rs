//! The network layer of a node. It uses one UDP port, stays connected to the peers, and reports
//! everything that arrives on one event channel.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use outboard_identity::{Credentials, Principal};
use outboard_raft::NodeId;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::bulk::BulkStream;
use crate::counters::{Counters, add};
use crate::error::NetError;
use crate::event::NetEvent;
use crate::link::{LinkStatus, PeerSender};
use crate::options::Options;
use crate::refusal::{CloseCode, RejectReason};
use crate::revocation::RevocationList;
use crate::rivals::Rivals;
use crate::shared::Shared;
use crate::{dial, serve};

/// Time that `close` allows for sending queued frames and responses.
const FLUSH: Duration = Duration::from_millis(500);
/// Time that `close` allows for telling peers and clients that the connection is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);

/// The network layer of a node. Dropping it aborts all connections. [`Net::close`] sends queued
/// data first.
pub struct Net {
    shared: Arc<Shared>,
    tasks: Mutex<Vec<AbortHandle>>,
}

impl Net {
    /// Binds the UDP port, and starts to accept and dial connections. Runs on the current tokio
    /// runtime. Events are sent to `events`, whose capacity limits the number of waiting batches.
    /// While it is full, nothing more is read.
    pub async fn bind(options: Options, events: mpsc::Sender<NetEvent>) -> Result<Net, NetError> {
        let peers = options.peers.clone();
        let shared = Arc::new(Shared::bind(options, events)?);
        shared.client_tasks.spawn(serve::accept(shared.clone()));
        shared.client_tasks.spawn(serve::begin_handshakes(shared.clone()));
        let look_after_clients = tokio::spawn(shared.clients.clone().check_periodically()).abort_handle();
        let net = Net { shared, tasks: Mutex::new(vec![look_after_clients]) };
        net.set_peers(peers);
        Ok(net)
    }

    /// The local address of the UDP port.
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.endpoint.local_addr().expect("a bound socket has an address")
    }

    /// Returns a handle for sending frames to peers.
    pub fn sender(&self) -> PeerSender {
        PeerSender::new(self.shared.links.clone(), self.shared.counters.clone())
    }

    /// Returns the current values of all counters.
    pub fn counters(&self) -> Counters {
        self.shared.counters.read()
    }

    /// Returns the state of the links to all peers.
    pub fn links(&self) -> Vec<LinkStatus> {
        self.shared.links.status()
    }

    /// Sets the peers to stay connected to. This node itself is ignored. A peer whose address has
    /// changed is dialled again. Other nodes are dialled only as long as they dial this node. Must
    /// be called on the runtime of [`Net::bind`].
    pub fn set_peers(&self, mut peers: BTreeMap<NodeId, SocketAddr>) {
        peers.remove(&self.shared.node);
        let new = self.shared.links.set(&peers);
        let mut tasks = self.tasks.lock().expect("no thread panics while it holds this lock");
        tasks.retain(|task| !task.is_finished());
        tasks.extend(new.into_iter().map(|link| tokio::spawn(dial::run(self.shared.clone(), link)).abort_handle()));
    }

    /// Returns the connected peers, each with the address at which it has answered. That differs from
    /// the one in [`Net::links`] if the peer has moved.
    pub fn reached_peers(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.shared.links.reached()
    }

    /// Returns which node of the cluster listens at an address, according to its certificate.
    pub async fn identify(&self, address: SocketAddr) -> Result<NodeId, NetError> {
        dial::identify(&self.shared, address).await
    }

    /// Uses these credentials for all further incoming and outgoing connections. Open connections
    /// and requests in flight are not affected. The new credentials must have the same node,
    /// cluster and authority's key as the old ones.
    pub fn set_credentials(&self, credentials: Credentials) -> Result<(), NetError> {
        self.shared.set_credentials(credentials)?;
        // A peer that rejected the old credentials is dialled again at once.
        self.shared.links.redial_disconnected();
        Ok(())
    }

    /// The current credentials.
    pub fn credentials(&self) -> Credentials {
        self.shared.credentials()
    }

    /// Sets the clients, certificates and nodes that must not connect. The list applies to every
    /// later handshake, and to all open connections at once. A connection that is closed for this
    /// reason reports it to the other side. By default, every valid certificate is accepted.
    pub fn set_access(&self, revocations: RevocationList) {
        for (connection, principal, refusal) in self.shared.registry.set(revocations) {
            add(&self.shared.counters.refused_revoked, 1);
            tracing::info!(%principal, address = %connection.remote_address(), "closing connection: {refusal}");
            refusal.close_code().close(&connection, None);
        }
    }

    /// The peers that report that this node was removed or its certificate revoked, each with the
    /// reason. The report of a peer is deleted when it accepts a connection again. A single peer
    /// can be wrong or malicious, so rely only on a majority.
    pub fn removal_reports(&self) -> watch::Receiver<BTreeMap<NodeId, RejectReason>> {
        self.shared.removal_reports.subscribe()
    }

    /// The signs of other clusters that claim this node's place. Each new one is a change.
    pub fn rivals(&self) -> watch::Receiver<Rivals> {
        self.shared.reception.rivals.subscribe()
    }

    /// Adds an address at which a member may listen to those that [`Net::next_contact`] returns.
    pub fn add_contact(&self, address: SocketAddr) {
        self.shared.contacts.add(address);
    }

    /// Waits for an address at which a member may listen that this node does not know, such as that of a
    /// caller that has expected another node here. It is safe to cancel this.
    pub async fn next_contact(&self) -> SocketAddr {
        self.shared.contacts.next().await
    }

    /// Sets the names by which the log calls the peers.
    pub fn set_names(&self, names: BTreeMap<NodeId, String>) {
        self.shared.set_names(names);
    }

    /// Whether the machine of this peer reports that its port is closed. See
    /// [`is_port_closed`](crate::is_port_closed).
    pub fn has_peer_stopped(&self, peer: NodeId) -> impl Future<Output = bool> + use<> {
        let link = self.shared.links.get(peer);
        let closed_ports = self.shared.closed_ports.clone();
        async move {
            match link {
                Some(link) => link.has_peer_stopped(&closed_ports).await,
                None => false,
            }
        }
    }

    /// Opens a bulk stream to a connected peer. Waits if too many are open.
    pub async fn open_bulk(&self, to: NodeId, header: Bytes) -> Result<BulkStream, NetError> {
        let link = self.shared.links.get(to).ok_or(NetError::NotConnected(to))?;
        let connection = link.connection().ok_or(NetError::NotConnected(to))?;
        BulkStream::open(&connection, Principal::Node(to), header, None).await
    }

    /// Sends queued data for at most half a second, then closes all connections.
    pub async fn close(&self) {
        self.shared.closing.send_replace(true);
        self.shared.links.finish();
        if timeout(FLUSH, self.shared.writers.wait_none()).await.is_err() {
            tracing::debug!("closing before all queued data was sent");
        }
        self.shared.endpoint.close(CloseCode::Stopping.number(), b"the node is stopping");
        // Peers that are not reachable cannot confirm the close, so there is no need to wait
        // longer.
        timeout(CLOSE_TIMEOUT, self.shared.endpoint.wait_idle()).await.ok();
    }
}

impl fmt::Debug for Net {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Net")
            .field("node", &self.shared.node)
            .field("address", &self.local_addr())
            .finish_non_exhaustive()
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        self.shared.closing.send_replace(true);
        for task in self.tasks.lock().expect("no thread panics while it holds this lock").drain(..) {
            task.abort();
        }
        self.shared.endpoint.close(CloseCode::Stopping.number(), b"the node is stopping");
    }
}
