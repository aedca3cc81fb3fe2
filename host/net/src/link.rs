//! Links to peers, as the node's core sees them. Sending a frame never blocks.
//!
//! Invariants: frames are queued only while the link is connected, so a peer never gets a frame
//! from before its previous connection. The queues are bounded, and a full queue drops the newest
//! frame. `dial.rs` contains the task of a link.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use outboard_identity::Principal;
use outboard_raft::NodeId;
use outboard_wire::Parts;
use quinn::Connection;
use tokio::sync::{Notify, watch};

use crate::clients::{Account, Clients};
use crate::counters::{AtomicCounters, add};
use crate::frame::{Frame, PEER_FRAME_BYTES_MAX};
use crate::lane::Lane;
use crate::outbox::{Outbox, QueueLimits};
use crate::probe::is_port_closed;
use crate::socket::ClosedPorts;

/// Limits of the queue for a peer's control lane.
const CONTROL_LIMITS: QueueLimits = QueueLimits { frames_max: 4_096, bytes_max: 8 << 20 };
/// Limits of the queue for a peer's append lane, in addition to what QUIC has buffered.
const APPEND_LIMITS: QueueLimits = QueueLimits { frames_max: 4_096, bytes_max: 80 << 20 };
/// Limits of the queue for a peer's forward lane. The peer's account bounds its bytes.
const FORWARD_LIMITS: QueueLimits = QueueLimits { frames_max: 1 << 17, bytes_max: usize::MAX };

/// Sends frames to peers. It is cheap to clone, and can be used from any thread.
#[derive(Clone)]
pub struct PeerSender {
    links: Arc<Links>,
    counters: Arc<AtomicCounters>,
}

impl PeerSender {
    pub(crate) fn new(links: Arc<Links>, counters: Arc<AtomicCounters>) -> PeerSender {
        PeerSender { links, counters }
    }

    /// Queues a frame and returns true, which does not guarantee its delivery. The frame is dropped
    /// and counted if there is no connection, if the queue is full, or if the frame is empty or
    /// longer than [`PEER_FRAME_BYTES_MAX`]. Never blocks.
    pub fn send(&self, to: NodeId, lane: Lane, frame: impl Into<Parts>) -> bool {
        let frame = frame.into();
        let legal = (1..=PEER_FRAME_BYTES_MAX).contains(&frame.bytes());
        let sent = legal && self.links.get(to).is_some_and(|link| link.push(lane, frame));
        if !sent {
            match lane {
                Lane::Control => add(&self.counters.control_dropped, 1),
                Lane::Append => add(&self.counters.append_dropped, 1),
                Lane::Forward => add(&self.counters.forward_dropped, 1),
            }
        }
        sent
    }

    /// Whether there is a connection to this peer.
    pub fn is_up(&self, to: NodeId) -> bool {
        self.links.get(to).is_some_and(|link| link.connection().is_some())
    }
}

impl fmt::Debug for PeerSender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerSender").finish_non_exhaustive()
    }
}

/// The state of the link to a peer.
#[derive(Clone, Debug)]
pub struct LinkStatus {
    /// The peer.
    pub peer: NodeId,
    /// The address at which the peer is dialled.
    pub address: SocketAddr,
    /// The round-trip time that QUIC has measured. None if there is no connection.
    pub round_trip: Option<Duration>,
    /// When the connection began. None if there is no connection.
    pub connected_at: Option<Instant>,
}

/// The links to all peers. They can be added and removed at run time.
pub(crate) struct Links {
    links: RwLock<BTreeMap<NodeId, Arc<Link>>>,
    clients: Arc<Clients>,
}

impl Links {
    pub(crate) fn new(clients: Arc<Clients>) -> Links {
        Links { links: RwLock::default(), clients }
    }

    /// Whether a peer listens at this address. Peers also dial from it.
    pub(crate) fn is_known(&self, address: SocketAddr) -> bool {
        self.links.read().expect(UNPOISONED).values().any(|link| link.address() == address)
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<Arc<Link>> {
        self.links.read().expect(UNPOISONED).get(&node).cloned()
    }

    /// Updates the links to match `peers`. Returns the new links, which need a task.
    pub(crate) fn set(&self, peers: &BTreeMap<NodeId, SocketAddr>) -> Vec<Arc<Link>> {
        let mut links = self.links.write().expect(UNPOISONED);
        links.retain(|node, link| {
            let stays = peers.get(node).map_or_else(|| link.is_inbound_only(), |address| link.keeps_at(*address));
            if !stays {
                link.end();
            }
            stays
        });
        let mut new = Vec::new();
        for (&node, &address) in peers {
            let link = links.entry(node).or_insert_with(|| {
                let link = Arc::new(self.link(node, address));
                new.push(link.clone());
                link
            });
            link.is_inbound_only.store(false, Ordering::Relaxed);
        }
        new
    }

    /// Creates a link to an unknown peer that has dialled this node from this address. Returns the
    /// link if it is new and needs a task.
    pub(crate) fn add_inbound_peer(&self, node: NodeId, address: SocketAddr) -> Option<Arc<Link>> {
        let mut links = self.links.write().expect(UNPOISONED);
        let Entry::Vacant(vacant) = links.entry(node) else { return None };
        let link = self.link(node, address);
        link.is_inbound_only.store(true, Ordering::Relaxed);
        Some(vacant.insert(Arc::new(link)).clone())
    }

    fn link(&self, node: NodeId, address: SocketAddr) -> Link {
        Link::new(node, address, self.clients.account_of(&Principal::Node(node)))
    }

    /// Removes the link to a peer that no longer dials this node, if that was the only reason for
    /// the link.
    pub(crate) fn remove_inbound_peer(&self, node: NodeId) {
        let mut links = self.links.write().expect(UNPOISONED);
        if let Some(link) = links.get(&node).filter(|link| link.is_inbound_only()) {
            link.end();
            links.remove(&node);
        }
    }

    /// Stops accepting frames on all links. The links end when their queued frames are written.
    pub(crate) fn finish(&self) {
        for link in self.links.read().expect(UNPOISONED).values() {
            link.control.finish();
            link.append.finish();
            link.forward.finish();
        }
    }

    /// Dials all peers without a connection at once.
    pub(crate) fn redial_disconnected(&self) {
        for link in self.links.read().expect(UNPOISONED).values().filter(|link| link.connection().is_none()) {
            link.redial.notify_one();
        }
    }

    /// The peers that are connected, each with the address at which it has answered.
    pub(crate) fn reached(&self) -> BTreeMap<NodeId, SocketAddr> {
        let links = self.links.read().expect(UNPOISONED);
        let reached = links.values().filter_map(|link| Some((link.node, link.connection()?.remote_address())));
        reached.map(|(node, at)| (node, SocketAddr::new(at.ip().to_canonical(), at.port()))).collect()
    }

    pub(crate) fn status(&self) -> Vec<LinkStatus> {
        let links = self.links.read().expect(UNPOISONED);
        links
            .values()
            .map(|link| LinkStatus {
                peer: link.node,
                address: link.address(),
                round_trip: link.connection().map(|connection| connection.rtt()),
                connected_at: link.connection.lock().expect(UNPOISONED).as_ref().map(|(_, began)| *began),
            })
            .collect()
    }
}

const UNPOISONED: &str = "no thread panics while it holds this lock";

/// The state that the senders and the task of a link share.
pub(crate) struct Link {
    pub(crate) node: NodeId,
    addresses: Mutex<Addresses>,
    pub(crate) control: Outbox,
    pub(crate) append: Outbox,
    pub(crate) forward: Outbox,
    /// The account for frames on the forward lane that are queued or not acknowledged by the peer.
    account: Arc<Account>,
    /// The connection, and when it began.
    connection: Mutex<Option<(Connection, Instant)>>,
    redial: Notify,
    /// Whether the peer is not in the configured set. It is dialled only as long as it dials this
    /// node.
    is_inbound_only: AtomicBool,
    /// Whether a probe has found the port open while the peer was connected. A firewall may reject
    /// probes, which then say nothing about the peer.
    can_probe: AtomicBool,
    /// Whether the link was removed.
    ended: watch::Sender<bool>,
}

/// The addresses of a peer.
#[derive(Copy, Clone)]
struct Addresses {
    configured: SocketAddr,
    /// The address from which the peer has last dialled this node. If the peer has moved, this is
    /// its new address, because peers dial from the port on which they listen.
    observed: Option<SocketAddr>,
}

impl Link {
    fn new(node: NodeId, address: SocketAddr, account: Arc<Account>) -> Link {
        Link {
            node,
            addresses: Mutex::new(Addresses { configured: address, observed: None }),
            control: Outbox::new(CONTROL_LIMITS, false),
            append: Outbox::new(APPEND_LIMITS, false),
            forward: Outbox::new(FORWARD_LIMITS, false),
            account,
            connection: Mutex::new(None),
            redial: Notify::new(),
            is_inbound_only: AtomicBool::new(false),
            can_probe: AtomicBool::new(false),
            ended: watch::Sender::new(false),
        }
    }

    /// The configured address of the peer.
    pub(crate) fn address(&self) -> SocketAddr {
        self.addresses.lock().expect(UNPOISONED).configured
    }

    /// The address for the next connection attempt. If the last attempt at the configured address
    /// has failed, this is the one from which the peer has dialled this node.
    pub(crate) fn address_to_dial(&self, has_failed: bool) -> SocketAddr {
        let Addresses { configured, observed } = *self.addresses.lock().expect(UNPOISONED);
        observed.filter(|_| has_failed).unwrap_or(configured)
    }

    /// Whether the link can stay although its peer is now configured with this address: because it
    /// is the same one, or because the link is already connected to the new one.
    fn keeps_at(&self, address: SocketAddr) -> bool {
        // A socket on `[::]` reports an IPv4 address as a mapped one.
        let remote = self.connection().map(|connection| connection.remote_address());
        let is_there = remote.is_some_and(|at| at == address || address == (at.ip().to_canonical(), at.port()).into());
        let mut addresses = self.addresses.lock().expect(UNPOISONED);
        if is_there {
            addresses.configured = address;
        }
        addresses.configured == address
    }

    /// Returns the connection, if the link is connected.
    pub(crate) fn connection(&self) -> Option<Connection> {
        self.connection.lock().expect(UNPOISONED).as_ref().map(|(connection, _)| connection.clone())
    }

    /// Finds out whether probes reach the peer, which has just accepted a connection.
    pub(crate) async fn test_probe(&self) {
        self.can_probe.store(!is_port_closed(self.address()).await, Ordering::Relaxed);
    }

    /// Whether the machine of the peer reports that its port is closed.
    pub(crate) async fn has_peer_stopped(&self, closed_ports: &ClosedPorts) -> bool {
        let dialled = self.connection().map_or_else(|| self.address(), |connection| connection.remote_address());
        closed_ports.contains(dialled) || self.can_probe.load(Ordering::Relaxed) && is_port_closed(self.address()).await
    }

    /// Called when the peer has dialled this node from this address. Dials it at once or, if there
    /// is a connection, checks whether that still works.
    pub(crate) fn redial(&self, from: SocketAddr) {
        self.addresses.lock().expect(UNPOISONED).observed = Some(from);
        if self.connection().is_some() {
            // An empty frame is a probe. If the peer has restarted, it responds with a reset. If
            // the lane is full, its frames have the same effect.
            self.control.push(Frame::free(None, Bytes::new())).ok();
        } else {
            self.redial.notify_one();
        }
    }

    /// Waits until the link is notified that the peer has dialled this node.
    pub(crate) async fn redial_requested(&self) {
        self.redial.notified().await;
    }

    /// Waits for such a notification that arrives later than `after` from now. The attempt in
    /// progress is enough for earlier ones.
    pub(crate) async fn redial_requested_after(&self, after: Duration) {
        let began = Instant::now();
        loop {
            self.redial.notified().await;
            if began.elapsed() >= after {
                return;
            }
        }
    }

    fn push(&self, lane: Lane, frame: Parts) -> bool {
        let queue = match lane {
            Lane::Control => &self.control,
            Lane::Append => &self.append,
            Lane::Forward => {
                let Some(charge) = self.account.try_charge(frame.bytes()) else { return false };
                let frame = Frame { id: None, body: frame.first, rest: frame.rest, charge: Some(charge) };
                return self.forward.push(frame).is_ok();
            }
        };
        queue.push(Frame { rest: frame.rest, ..Frame::free(None, frame.first) }).is_ok()
    }

    fn is_inbound_only(&self) -> bool {
        self.is_inbound_only.load(Ordering::Relaxed)
    }

    fn end(&self) {
        self.ended.send_replace(true);
    }

    pub(crate) async fn wait_end(&self) {
        let mut ended = self.ended.subscribe();
        // An error means that the link was dropped, which also ends it.
        ended.wait_for(|ended| *ended).await.ok();
    }

    pub(crate) fn up(&self, connection: &Connection) {
        self.control.open();
        self.append.open();
        self.forward.open();
        *self.connection.lock().expect(UNPOISONED) = Some((connection.clone(), Instant::now()));
    }

    pub(crate) fn down(&self, counters: &AtomicCounters) {
        *self.connection.lock().expect(UNPOISONED) = None;
        let probes = |frames: &[Frame]| frames.iter().filter(|frame| frame.body.is_empty()).count();
        let control = self.control.close();
        add(&counters.control_dropped, control.len() - probes(&control));
        add(&counters.append_dropped, self.append.close().len());
        add(&counters.forward_dropped, self.forward.close().len());
    }
}
