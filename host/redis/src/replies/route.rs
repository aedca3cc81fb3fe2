//! The way from the node back to a connection.

use super::inbox::{Inbox, Ticket};
use outboard_wire::client::Response;
use outboard_wire::engine_change::LogMoment;
use outboard_wire::gateway::{ReplySink, ReplyTo};
use outboard_wire::returns::Receipt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The way back to one connection, which all its requests share. The tag of a request is twice its
/// sequence number, plus one if it is a read.
pub(crate) struct ReplyRoute {
    queue: Arc<Inbox>,
    connection: u64,
    /// See [`ReplyRoute::last_entry`]. The inbox orders the accesses.
    last_entry: AtomicU64,
}

impl ReplyRoute {
    pub(crate) fn new(queue: &Arc<Inbox>, connection: u64) -> Arc<ReplyRoute> {
        Arc::new(ReplyRoute { queue: queue.clone(), connection, last_entry: AtomicU64::new(0) })
    }

    pub(crate) fn connection(&self) -> u64 {
        self.connection
    }

    /// Returns the index of the last answered write, which this node may not have applied yet.
    pub(crate) fn last_entry(&self) -> u64 {
        self.last_entry.load(Ordering::Relaxed)
    }

    pub(crate) fn ticket(&self, sequence: u64) -> Ticket {
        Ticket { connection: self.connection, sequence }
    }

    /// Returns where the response to a request goes. A read changes nothing, and can therefore be
    /// repeated.
    pub(crate) fn reply_to(self: &Arc<Self>, sequence: u64, is_read: bool) -> ReplyTo {
        ReplyTo::sink(self.clone(), 2 * sequence + u64::from(is_read))
    }

    /// Like [`Self::reply_to`], for the second attempt of a read whose reply has this many bytes.
    /// The budget must have room for them.
    pub(crate) fn reply_to_retry(self: &Arc<Self>, sequence: u64, bytes: usize) -> ReplyTo {
        self.queue.quota.change(0, bytes);
        ReplyTo::sink(Arc::new(Reserved { route: self.clone(), bytes }), sequence)
    }
}

impl ReplySink for ReplyRoute {
    fn take(&self, tag: u64, response: Response, seen: Option<LogMoment>) {
        let is_read = tag % 2 == 1;
        if let Some(seen) = seen.filter(|_| !is_read) {
            self.last_entry.fetch_max(seen.index, Ordering::Relaxed);
        }
        self.queue.answer(self.ticket(tag / 2), response, seen, is_read, 0);
    }

    fn take_with_receipt(&self, tag: u64, response: Response, seen: Option<LogMoment>, receipt: Receipt) {
        self.last_entry.fetch_max(seen.map_or(0, |seen| seen.index), Ordering::Relaxed);
        self.queue.answer_once(self.ticket(tag / 2), response, Some(receipt));
    }
}

/// The way back for one read, with the memory that is reserved for its reply.
struct Reserved {
    route: Arc<ReplyRoute>,
    bytes: usize,
}

impl ReplySink for Reserved {
    fn take(&self, sequence: u64, response: Response, seen: Option<LogMoment>) {
        self.route.queue.answer(self.route.ticket(sequence), response, seen, true, self.bytes);
    }
}
