//! The context of the async tasks that run beside the event loop, such as transfers and enrolment.
//! Through it they send requests to the cluster, as clients do, and open streams to other nodes.

use crate::clock::RealTime;
use crate::data_dir::incoming::Incoming;
use crate::listener_calls::ListenerCalls;
use crate::loop_sender::LoopSender;
use crate::published::PublishedState;
use crate::reply_sender::task_handle;
use crate::signer::Signer;
use crate::workers::persist::StoredSize;
use outboard_identity::ClusterId;
use outboard_net::{BulkStream, Net, NetError};
use outboard_raft::NodeId;
use outboard_replica::event::Event;
use outboard_replica::jobs::AppendJob;
use outboard_state::component_store::ComponentStore;
use outboard_state::control::{Control, InitialMembers};
use outboard_wire::audit::{Actor, Notes};
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::client::{Owner, Request, RequestBody, Response};
use outboard_wire::metrics::Metrics;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep};

/// Pause before a node asks for the read index again, for example because there is no leader.
const BARRIER_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The handles that a task needs. Clones share the same state.
#[derive(Clone)]
pub(crate) struct TaskContext {
    pub(crate) id: NodeId,
    pub(crate) cluster: ClusterId,
    /// How often the cluster was recovered.
    pub(crate) incarnation: u64,
    /// The nodes that the cluster was created with.
    pub(crate) founders: Arc<InitialMembers>,
    /// The data directory.
    pub(crate) dir: PathBuf,
    pub(crate) metrics: Arc<Metrics>,
    /// Takes the events for the audit trail.
    pub(crate) notes: Arc<Notes>,
    pub(crate) net: Arc<Net>,
    pub(crate) listener_calls: Arc<ListenerCalls>,
    pub(crate) component_store: ComponentStore,
    pub(crate) component_turns: Arc<ComponentTurns>,
    /// Sends messages to the event loop.
    pub(crate) loop_sender: LoopSender,
    /// The queue of the append worker. A task must not keep it, because the worker ends with it.
    pub(crate) log: Weak<Sender<AppendJob>>,
    pub(crate) real_time: RealTime,
    /// The published state of the tables.
    pub(crate) published: PublishedState,
    pub(crate) control: watch::Receiver<Arc<Control>>,
    /// The certificate authority, if this node has its key.
    pub(crate) signer: Signer,
    /// The place for a snapshot that this node receives.
    pub(crate) incoming: Arc<Incoming>,
    pub(crate) stored_size: Arc<StoredSize>,
    pub(crate) raft: Arc<RaftFacts>,
    /// The highest format level that this node supports.
    pub(crate) format_level: u8,
    /// A permit for each backup that may be sent at the same time.
    pub(crate) backups: Arc<Semaphore>,
    /// A permit for each client that may follow the log at the same time.
    pub(crate) log_streams: Arc<Semaphore>,
    /// How often such clients have reported what they have stored.
    pub(crate) archive_reports: Arc<AtomicU64>,
    /// A permit for each client that may read declared tables at the same time.
    pub(crate) table_views: Arc<Semaphore>,
}

/// The state of Raft at the last tick.
#[derive(Default)]
pub(crate) struct RaftFacts {
    /// The log has the entries after this index.
    pub(crate) log_base: AtomicU64,
    /// Whether this node knows a leader.
    pub(crate) has_leader: AtomicBool,
    /// Whether this node knows a leader other than itself.
    pub(crate) follows: AtomicBool,
    /// Whether this node has withdrawn, and knows a leader that serves its clients.
    pub(crate) redirects: AtomicBool,
    /// The peers that have withdrawn, and so apply no entries.
    pub(crate) withdrawn: watch::Sender<Vec<NodeId>>,
}

/// Permits that are held while a whole component is in memory, because it can be large: one that a
/// client pushes, one that comes from another node, and one that goes to another node.
pub(crate) struct ComponentTurns {
    pub(crate) pushing: Semaphore,
    pub(crate) fetching: Semaphore,
    pub(crate) sending: Semaphore,
    /// Held while an instance is opened for `status`.
    pub(crate) opening: Semaphore,
}

impl Default for ComponentTurns {
    fn default() -> ComponentTurns {
        ComponentTurns {
            pushing: Semaphore::new(1),
            fetching: Semaphore::new(1),
            sending: Semaphore::new(1),
            opening: Semaphore::new(1),
        }
    }
}

/// The event loop has ended and no longer answers requests.
#[derive(Debug, thiserror::Error)]
#[error("the node is stopping")]
pub(crate) struct Stopping;

impl TaskContext {
    /// The name of a node, for messages.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        self.control.borrow().directory.name_of(node)
    }

    /// The nodes that this one connects to.
    pub(crate) fn peers(&self) -> Vec<NodeId> {
        self.net.links().into_iter().map(|link| link.peer).collect()
    }

    /// Whether `node` is connected, or is this node itself.
    pub(crate) fn is_connected(&self, node: NodeId) -> bool {
        node == self.id || self.net.links().iter().any(|link| link.peer == node && link.round_trip.is_some())
    }

    /// Sends a request to the cluster through this node's event loop, and waits for the response.
    pub(crate) async fn request(&self, body: RequestBody, timeout: Duration) -> Result<Response, Stopping> {
        self.request_as(None, body, timeout).await
    }

    /// Like [`TaskContext::request`], on behalf of somebody whom the audit trail names.
    pub(crate) async fn request_as(
        &self,
        actor: Option<Actor>,
        body: RequestBody,
        timeout: Duration,
    ) -> Result<Response, Stopping> {
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let (reply, answered) = task_handle();
        let request = Request { timeout_ms, body };
        let owner = Owner::Node(self.id.0);
        self.loop_sender.event(Event::Request { request, encoded: None, owner, actor: actor.map(Arc::new), reply });
        answered.await.map_err(|_| Stopping)
    }

    /// Waits until this node's tables have every write that was acknowledged before. The error is
    /// the reason why that could not be confirmed.
    pub(crate) async fn await_read_index(&self, timeout: Duration) -> Result<(), String> {
        let deadline = Instant::now() + timeout;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let timeout_ms = u32::try_from(left.as_millis()).unwrap_or(u32::MAX);
            let (reply, answered) = task_handle();
            self.loop_sender.event(Event::ReadBarrier { timeout_ms, reply });
            let why = match answered.await {
                Ok(Response::Done) => return Ok(()),
                Ok(Response::NotDone(why)) => why,
                Ok(other) => return Err(format!("unexpected response: {other:?}")),
                Err(_) => return Err(Stopping.to_string()),
            };
            if Instant::now() + BARRIER_RETRY_INTERVAL >= deadline {
                return Err(why);
            }
            sleep(BARRIER_RETRY_INTERVAL).await;
        }
    }

    /// Sends a request to another node on a new stream. Returns the first answer, and the stream,
    /// on which more data may follow.
    pub(crate) async fn request_peer(
        &self,
        peer: NodeId,
        header: BulkHeader,
    ) -> Result<(BulkReply, BulkStream), String> {
        let text = |error: NetError| error.to_string();
        let mut stream = self.net.open_bulk(peer, header.encode().into()).await.map_err(text)?;
        stream.finish().await.map_err(text)?;
        let frame = stream.read_frame().await.map_err(text)?.ok_or("the node closed the stream without a response")?;
        let reply = BulkReply::decode(&frame).map_err(|error| error.to_string())?;
        Ok((reply, stream))
    }
}
