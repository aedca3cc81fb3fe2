//! The node that the listener shows. A trait, because this crate and that of the node do not depend
//! on each other.

use outboard_net::Counters;
use outboard_wire::gateway::GatewayRequest;
use outboard_wire::manifest::Manifest;
use outboard_wire::metrics::{Metrics, NodeReport};
use std::sync::Arc;
use std::time::Duration;

/// A node.
pub trait Backend: 'static {
    /// Submits a request. This never blocks.
    fn submit(&self, request: GatewayRequest);

    /// What the node measures about its requests and its disk.
    fn metrics(&self) -> &Metrics;

    /// The manifest of the active engine, if the node has it.
    fn manifest(&self) -> Option<Arc<Manifest>>;

    /// The size of the node's tables without their dead records, in bytes, once it is measured.
    fn stored_bytes(&self) -> Option<u64>;

    /// The state that the node has published last. `None` while it starts.
    fn state(&self) -> Option<NodeState>;
}

/// The state that a node has published.
#[derive(Clone, Debug)]
pub struct NodeState {
    /// The id of the node's cluster.
    pub cluster: String,
    /// The state of the node.
    pub report: Arc<NodeReport>,
    /// The counters of its network layer.
    pub counters: Counters,
    /// Time since the node has published this.
    pub age: Duration,
}
