//! What a write of a listener's connection carries until it is answered.
//!
//! Most responses do not pass through the core. So the writes of a pipeline share their
//! [`Progress`] with it, and the thread that sends a response updates that.

use outboard_wire::client::Response;
use outboard_wire::pipeline::WriteOrder;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering, fence};

/// How far the writes of one pipeline are answered.
pub(crate) struct Progress(Arc<Shared>);

struct Shared {
    pipeline: u64,
    /// The last write of which an entry is known to have decided the outcome.
    decided: AtomicU64,
    /// The last write whose client was told that its outcome is unknown.
    unknown: AtomicU64,
}

/// A write that is not answered yet.
pub(crate) struct Pipelined {
    shared: Arc<Shared>,
    pub(crate) number: u64,
    /// See [`WriteOrder::distance`]. It is set anew for every retry.
    pub(crate) distance: u64,
}

impl Progress {
    pub(crate) fn new(pipeline: u64) -> Progress {
        Progress(Arc::new(Shared { pipeline, decided: AtomicU64::new(0), unknown: AtomicU64::new(0) }))
    }

    pub(crate) fn pipeline(&self) -> u64 {
        self.0.pipeline
    }

    /// Begins the next write, which has this number.
    pub(crate) fn begin(&self, number: u64) -> Pipelined {
        let distance = u64::from(self.unanswered() > 0);
        Pipelined { shared: self.0.clone(), number, distance }
    }

    /// Number of writes that are not answered yet.
    pub(crate) fn unanswered(&self) -> usize {
        let count = Arc::strong_count(&self.0) - 1;
        // What the other writes have noted is visible from here on.
        fence(Ordering::Acquire);
        count
    }

    /// Whether a write that is answered may still take effect.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.0.unknown.load(Ordering::Acquire) > self.0.decided.load(Ordering::Acquire)
    }
}

impl Pipelined {
    pub(crate) fn order(&self) -> WriteOrder {
        WriteOrder { pipeline: self.shared.pipeline, number: self.number, distance: self.distance }
    }

    /// Whether a later write has taken effect.
    pub(crate) fn is_overtaken(&self) -> bool {
        self.shared.decided.load(Ordering::Acquire) > self.number
    }

    /// Notes the response. Call it before the client can see that.
    pub(crate) fn end(self, response: &Response) {
        // An error of the engine cannot be told from a refusal that has never reached the log.
        if let Response::Reply(_) | Response::Replies(_) | Response::WatchFailed = response {
            self.shared.decided.fetch_max(self.number, Ordering::Release);
        } else if let Response::Unknown(_) = response {
            self.shared.unknown.fetch_max(self.number, Ordering::Release);
        }
    }
}
