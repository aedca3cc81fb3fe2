//! What a node and the listeners on it exchange in memory: requests, and a summary of the node's
//! state.

use crate::audit::Actor;
use crate::client::{NodeAddress, RequestBody, Response};
use crate::command::EngineRecord;
use crate::engine_change::LogMoment;
use crate::entry_limits::EntryLimits;
use crate::listeners::{Endpoint, Listeners, Port};
use crate::pause::Pause;
use crate::returns::Receipt;
use crate::subscribers::OwnList;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// Lives as long as a client is connected.
#[derive(Debug, Default)]
pub struct Connected {
    /// When it has connected, in milliseconds since 1970.
    pub at_ms: u64,
}

/// A request to the cluster.
pub struct GatewayRequest {
    /// The request itself. A write needs no [`crate::client::RequestId`]: the node assigns
    /// one if that makes the write safe to retry.
    pub body: RequestBody,
    /// How long to wait for the response, in milliseconds.
    pub timeout_ms: u32,
    /// Identifies the client. All requests of a client hold the same pointer, which can be upgraded
    /// until the client disconnects. Its writes take effect in order. Long reads are scheduled
    /// fairly between clients, and end when their client disconnects. Use `Weak::new()` if the
    /// client is not known.
    pub client: Weak<Connected>,
    /// Called once with the response, on one of the node's threads. It must not block: pass the
    /// response on and return.
    pub reply: Box<dyn FnOnce(Response) + Send>,
}

/// What a node passes to a listener that has asked for an RDB file.
#[derive(Debug)]
pub enum RdbPart {
    /// The length of the file, in bytes. It comes first.
    Length(u64),
    /// The next bytes of the file.
    Bytes(bytes::Bytes),
    /// Why the file does not begin, or does not go on.
    Failed(String),
}

/// A request from the listener of another node. Only listeners know what its bytes mean.
pub struct PeerCall {
    /// The number of that node.
    pub from: u64,
    /// The request.
    pub request: bytes::Bytes,
    /// Takes the reply. If it is dropped, the other listener gets none.
    pub reply: Box<dyn FnOnce(bytes::Bytes) + Send>,
}

/// Like [`GatewayRequest`], but its way back needs no allocation.
pub struct Submission {
    /// See [`GatewayRequest::body`].
    pub body: RequestBody,
    /// See [`GatewayRequest::timeout_ms`].
    pub timeout_ms: u32,
    /// See [`GatewayRequest::client`].
    pub client: Weak<Connected>,
    /// Where the response goes.
    pub reply: ReplyTo,
    /// Who has sent the request, if it [needs that](RequestBody::needs_actor).
    pub actor: Option<Arc<Actor>>,
}

impl From<GatewayRequest> for Submission {
    fn from(GatewayRequest { body, timeout_ms, client, reply }: GatewayRequest) -> Submission {
        Submission { body, timeout_ms, client, reply: ReplyTo::callback(reply), actor: None }
    }
}

impl From<Submission> for GatewayRequest {
    fn from(Submission { body, timeout_ms, client, reply, .. }: Submission) -> GatewayRequest {
        GatewayRequest { body, timeout_ms, client, reply: Box::new(|response| reply.send(response)) }
    }
}

/// Takes the responses to many requests, such as all those of one connection.
pub trait ReplySink: Send + Sync {
    /// Takes the response to the request with this tag, on one of the node's threads. It must not
    /// block. `seen` is the state that a read has seen or a write has left, if that is known.
    fn take(&self, tag: u64, response: Response, seen: Option<LogMoment>);

    /// The same for a reply whose receipt has to be confirmed when the client has it.
    fn take_with_receipt(&self, tag: u64, response: Response, seen: Option<LogMoment>, receipt: Receipt) {
        self.take(tag, response, seen);
        receipt.confirm();
    }
}

/// Where the response to one request goes.
pub struct ReplyTo(Target);

enum Target {
    Callback(Box<dyn FnOnce(Response) + Send>),
    Courier(Box<dyn FnOnce(Response, Option<Receipt>) + Send>),
    Sink(Tagged),
}

struct Tagged {
    /// `None` once it has the response.
    sink: Option<Arc<dyn ReplySink>>,
    tag: u64,
}

impl ReplyTo {
    /// The response goes to a function, as with [`GatewayRequest::reply`], and then counts as delivered.
    pub fn callback(callback: Box<dyn FnOnce(Response) + Send>) -> ReplyTo {
        ReplyTo(Target::Callback(callback))
    }

    /// The response goes to a function that has yet to deliver it, and confirms its receipt then.
    pub fn courier(courier: Box<dyn FnOnce(Response, Option<Receipt>) + Send>) -> ReplyTo {
        ReplyTo(Target::Courier(courier))
    }

    /// The response goes to a sink. If this is dropped without one, the sink gets
    /// [`Response::Unknown`], so that its client does not wait forever.
    pub fn sink(sink: Arc<dyn ReplySink>, tag: u64) -> ReplyTo {
        ReplyTo(Target::Sink(Tagged { sink: Some(sink), tag }))
    }

    /// Sends the response.
    pub fn send(self, response: Response) {
        self.send_seen(response, None);
    }

    /// Sends the response, with the state that a read has seen or a write has left.
    pub fn send_seen(self, response: Response, seen: Option<LogMoment>) {
        match self.0 {
            Target::Callback(callback) => callback(response),
            Target::Courier(courier) => courier(response, None),
            Target::Sink(mut tagged) => tagged.take_sink().take(tagged.tag, response, seen),
        }
    }

    /// Like [`Self::send_seen`], for a reply whose delivery has to be confirmed.
    pub fn send_with_receipt(self, response: Response, seen: Option<LogMoment>, receipt: Receipt) {
        match self.0 {
            Target::Callback(callback) => {
                callback(response);
                receipt.confirm();
            }
            Target::Courier(courier) => courier(response, Some(receipt)),
            Target::Sink(mut tagged) => tagged.take_sink().take_with_receipt(tagged.tag, response, seen, receipt),
        }
    }
}

impl Tagged {
    #[inline]
    fn take_sink(&mut self) -> Arc<dyn ReplySink> {
        self.sink.take().expect("a response is sent once")
    }
}

impl Drop for Tagged {
    fn drop(&mut self) {
        if let Some(sink) = &self.sink {
            sink.take(self.tag, Response::Unknown("the node did not respond".into()), None);
        }
    }
}

/// Whether a node admits the clients of its listener.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub enum Service {
    /// It serves them.
    #[default]
    Open,
    /// It is about to be removed. The listener finishes the commands that it has begun, and closes
    /// all connections. If the removal does not happen, the service opens again.
    Draining,
    /// Like `Draining`, but the node is going to end, so the listener closes its ports too.
    Closing,
}

/// A summary of a node's state. It may be a moment old.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct NodeSummary {
    /// The version of the program.
    pub version: String,
    /// The node's number.
    pub node: u64,
    /// The name that the operator gave it.
    pub name: String,
    /// The cluster's id.
    pub cluster: String,
    /// The node's role: `leader`, `follower`, `candidate` or `pre-candidate`.
    pub role: String,
    /// The current leader, as far as the node knows it. It may be the node itself.
    pub leader: Option<NodeAddress>,
    /// The current term.
    pub term: u64,
    /// The node's commit index.
    pub commit: u64,
    /// Index of the last entry that the node has applied.
    pub applied: u64,
    /// Number of voters. Learners don't count.
    pub voters: u32,
    /// Number of voters from which the node has heard lately, including itself if it is one. Those
    /// that have withdrawn do not count.
    pub live_voters: u32,
    /// What an acknowledged write survives: `sync` if it is synced to disk, or `none`.
    pub durability: String,
    /// Time since the node started, in milliseconds.
    pub uptime_ms: u64,
    /// The log's time, by which keys expire, in microseconds since 1970.
    pub time_us: u64,
    /// Whether the node has yet to learn the log's time. Until then, `time_us` is its wall clock.
    pub awaits_time: bool,
    /// The active engine. `None` before the first leader has proposed one, and while this node does
    /// not have its component.
    pub engine: Option<EngineRecord>,
    /// The Redis listeners of the cluster.
    pub listeners: Arc<Listeners>,
    /// The further ports of those listeners, by node id.
    pub ports: Arc<BTreeMap<(u64, Port), Endpoint>>,
    /// The limits of entries; `None` until an entry has set them.
    pub limits: Option<EntryLimits>,
    /// The format level of the cluster.
    pub format_level: u8,
    /// The node's list of subscribers; `None` while the cluster's format level has no such lists.
    pub subscribers: Option<OwnList>,
    /// Whether the node has stopped applying entries because of its disk, while another node serves.
    pub is_withdrawn: bool,
    /// Whether an operation on the node's disk does not end, and requests may be stuck behind it.
    pub is_hung: bool,
    /// Whether the node wants clients.
    pub service: Service,
    /// The latest pause that the node has applied.
    pub pause: Pause,
    /// Whether the active engine is recent enough to know [`crate::script_reads`], if it has scripts.
    pub reports_script_reads: bool,
}

/// Takes the summaries of a node while a pause is in progress, and when it has changed.
pub type PauseWatcher = Box<dyn Fn(&NodeSummary) + Send + Sync>;
