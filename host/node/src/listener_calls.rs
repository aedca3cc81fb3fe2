//! Carries requests between the Redis listeners of two nodes, each on a bulk stream. They pass neither
//! the event loop nor the log, so they need no leader.
//!
//! The receiver confirms a request at once, and sends the reply when its listener has one. So a dead
//! node is given up quickly, and a busy listener still has time.

use bytes::Bytes;
use outboard_net::{BulkStream, Net, NetError};
use outboard_raft::NodeId;
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::gateway::PeerCall;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

/// Time within which a node must confirm a request.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// Time without a confirmation after which the sender checks whether the other process has ended.
const PROBE_AFTER: Duration = Duration::from_millis(50);
/// Time within which the reply must have arrived.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of requests in progress to one node. The other bulk streams are left to transfers.
const REQUESTS_PER_PEER_MAX: usize = 2;

/// Connects a node's listener to those of its peers. It outlasts a restart within the process.
#[derive(Default)]
pub(crate) struct ListenerCalls(Mutex<State>);

#[derive(Default)]
struct State {
    net: Weak<Net>,
    /// Takes the requests for this node's listener.
    listener: Option<mpsc::Sender<PeerCall>>,
    queues: BTreeMap<NodeId, Arc<Queue>>,
}

/// The requests to one node.
struct Queue {
    turns: Semaphore,
    /// Ends the waiting requests when the node has not confirmed one.
    has_failed: Notify,
}

impl ListenerCalls {
    pub(crate) fn set_net(&self, net: &Arc<Net>) {
        self.state().net = Arc::downgrade(net);
    }

    pub(crate) fn set_listener(&self, calls: mpsc::Sender<PeerCall>) {
        self.state().listener = Some(calls);
    }

    /// The numbers of the other nodes, each with the time since which it is connected.
    pub(crate) fn peers(&self) -> BTreeMap<u64, Option<Instant>> {
        let net = self.state().net.upgrade();
        let links = net.iter().flat_map(|net| net.links());
        links.map(|link| (link.peer.0, link.connected_at)).collect()
    }

    /// Returns the reply of a peer's listener, or `None` if there is none in time.
    pub(crate) async fn ask(&self, peer: NodeId, request: Bytes) -> Option<Bytes> {
        let new_queue = || Arc::new(Queue { turns: Semaphore::new(REQUESTS_PER_PEER_MAX), has_failed: Notify::new() });
        let queue = self.state().queues.entry(peer).or_insert_with(new_queue).clone();
        let exchange = async {
            let _turn = tokio::select! {
                biased;
                () = queue.has_failed.notified() => return None,
                turn = queue.turns.acquire() => turn,
            };
            let Some((response, mut stream)) = self.send(peer, request).await else {
                queue.has_failed.notify_waiters();
                return None;
            };
            if response != BulkReply::Done {
                return None;
            }
            let mut reply = Vec::new();
            while let Some(chunk) = stream.read_chunk().await.ok()? {
                reply.extend_from_slice(&chunk);
            }
            Some(reply.into())
        };
        timeout(REPLY_TIMEOUT, exchange).await.ok()?
    }

    /// Returns the first response to a request, unless the peer is dead or silent.
    async fn send(&self, peer: NodeId, request: Bytes) -> Option<(BulkReply, BulkStream)> {
        let net = self.state().net.upgrade()?;
        let response = async {
            let mut stream = net.open_bulk(peer, BulkHeader::Listener.encode().into()).await.ok()?;
            stream.write_frame(request).await.ok()?;
            let frame = stream.read_frame().await.ok()??;
            Some((BulkReply::decode(&frame).ok()?, stream))
        };
        let has_stopped = async {
            sleep(PROBE_AFTER).await;
            net.has_peer_stopped(peer).await
        };
        tokio::select! {
            response = timeout(CONFIRM_TIMEOUT, response) => response.ok()?,
            true = has_stopped => None,
        }
    }

    /// Passes the request of a peer to this node's listener, and sends the reply.
    pub(crate) async fn serve(&self, stream: &mut BulkStream, from: NodeId) -> Result<(), NetError> {
        let Some(request) = stream.read_frame().await? else { return Ok(()) };
        let (sender, reply) = oneshot::channel();
        // An error means that the peer no longer waits.
        let call = PeerCall { from: from.0, request, reply: Box::new(|reply| drop(sender.send(reply))) };
        let is_taken = self.state().listener.as_ref().is_some_and(|listener| listener.try_send(call).is_ok());
        if !is_taken {
            stream.write_frame(BulkReply::Refused("this node serves no Redis clients".into()).encode().into()).await?;
            return stream.finish().await;
        }
        stream.write_frame(BulkReply::Done.encode().into()).await?;
        // Without a reply, the stream is aborted.
        let Ok(Ok(reply)) = timeout(REPLY_TIMEOUT, reply).await else { return Ok(()) };
        stream.write_all(reply).await?;
        stream.finish().await
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Each field is replaced as a whole, so a panic cannot leave one half-written.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
