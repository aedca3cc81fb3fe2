//! What this node tells the leader about the replies with [returns](outboard_wire::returns) that it
//! delivers: which have arrived, and which are still under way.

use outboard_wire::client::{Request, RequestBody, Response, UpdateRequest};
use outboard_wire::returns::Receipts;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of entries in one confirmation, or in one message with claims.
pub(crate) const ENTRIES_PER_MESSAGE: usize = 1 << 14;
/// Time after which a confirmation is sent again, in milliseconds.
const TIMEOUT_MS: u32 = 2_000;

/// The replies whose delivery the log does not know of yet.
#[derive(Default)]
pub(crate) struct Deliveries {
    receipts: Arc<Receipts>,
    /// The confirmations that are under way, by their numbers.
    sent: BTreeMap<u64, Vec<u64>>,
    /// The entries of confirmations that have failed.
    unsent: Vec<u64>,
    count: u64,
    /// The newest entry that was under way when the claims were last collected.
    newest_seen: u64,
}

impl Deliveries {
    pub(crate) fn receipts(&self) -> &Arc<Receipts> {
        &self.receipts
    }

    /// Whether a node that ended now would cause returns.
    pub(crate) fn is_busy(&self) -> bool {
        !self.sent.is_empty() || !self.unsent.is_empty() || self.receipts.is_busy()
    }

    /// Returns the requests that confirm the latest deliveries, each with its number.
    pub(crate) fn confirmations(&mut self, with_failed: bool) -> Vec<(u64, Request)> {
        let mut entries = self.receipts.take_delivered();
        if with_failed {
            entries.append(&mut self.unsent);
        }
        let confirm = |entries: &[u64]| {
            self.count += 1;
            self.sent.insert(self.count, entries.to_vec());
            let body = RequestBody::Update(UpdateRequest::Delivered(entries.to_vec()));
            (self.count, Request { timeout_ms: TIMEOUT_MS, body })
        };
        entries.chunks(ENTRIES_PER_MESSAGE).map(confirm).collect()
    }

    pub(crate) fn on_answer(&mut self, number: u64, response: &Response) {
        let entries = self.sent.remove(&number).unwrap_or_default();
        if *response != Response::Done {
            self.unsent.extend(entries);
        }
    }

    /// The entries whose returns must not run. Most replies arrive within a moment, so the newest ones are
    /// left out until the next call.
    pub(crate) fn claims(&mut self) -> Vec<u64> {
        let mut entries = self.receipts.held();
        entries.extend(self.sent.values().flatten().chain(&self.unsent));
        let newest = entries.iter().copied().max().unwrap_or(0).max(self.newest_seen);
        let seen = std::mem::replace(&mut self.newest_seen, newest);
        entries.retain(|entry| *entry <= seen);
        entries
    }
}
