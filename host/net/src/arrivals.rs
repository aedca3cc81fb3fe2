//! Finds out which replies with [returns](outboard_wire::returns) have reached a client.
//!
//! quinn does not tell which bytes of an open stream are acknowledged. So a reply has arrived when the
//! connection has sent as many bytes as it has, and the client has acknowledged a packet since it was
//! queued. If the packet with the reply itself is lost, the client gets it again from its session.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use outboard_wire::returns::Receipt;
use quinn::{Connection, ConnectionError};
use tokio::sync::Notify;

/// Interval at which a connection without new requests looks for acknowledgements.
const CHECK_EVERY: Duration = Duration::from_millis(25);
/// A program that exits with the reply may not acknowledge it. So silence for this time counts as an
/// arrival, unless the request has blocked: that client may have died long ago.
const SILENCE: Duration = Duration::from_secs(1);

/// The replies of one connection that are under way, oldest first.
#[derive(Default)]
pub(crate) struct Arrivals {
    expected: Mutex<VecDeque<Expected>>,
    added: Notify,
}

struct Expected {
    receipt: Receipt,
    /// What the connection has sent at least when the reply is out, in bytes.
    sent_bytes: u64,
    /// The number of acknowledgements before the reply.
    acks: u64,
    silent_until: Option<Instant>,
}

impl Arrivals {
    /// A reply of this size is about to be queued.
    pub(crate) fn expect(&self, connection: &Connection, bytes: usize, has_blocked: bool, receipt: Receipt) {
        let (stats, mut all) = (connection.stats(), self.lock());
        let sent_bytes = all.back().map_or(0, |last| last.sent_bytes).max(stats.udp_tx.bytes) + bytes as u64;
        let silent_until = (!has_blocked).then(|| Instant::now() + SILENCE);
        all.push_back(Expected { receipt, sent_bytes, acks: stats.frame_rx.acks, silent_until });
        self.added.notify_one();
    }

    /// Confirms the replies that have arrived. Returns whether others are left.
    pub(crate) fn confirm(&self, connection: &Connection) -> bool {
        let mut all = self.lock();
        if all.is_empty() {
            return false;
        }
        let stats = connection.stats();
        let has_left = matches!(connection.close_reason(), Some(ConnectionError::ApplicationClosed(_)));
        let has_arrived = |reply: &mut Expected| {
            let is_silent = || reply.silent_until.is_some_and(|until| until <= Instant::now());
            stats.udp_tx.bytes >= reply.sent_bytes && (stats.frame_rx.acks > reply.acks || has_left || is_silent())
        };
        while let Some(reply) = all.pop_front_if(has_arrived) {
            reply.receipt.confirm();
        }
        !all.is_empty()
    }

    /// Confirms replies for as long as it runs.
    pub(crate) async fn watch(&self, connection: &Connection) {
        loop {
            self.added.notified().await;
            while self.confirm(connection) {
                tokio::time::sleep(CHECK_EVERY).await;
            }
        }
    }

    /// The connection has ended, so whatever has not arrived goes back.
    pub(crate) fn end(&self, connection: &Connection) {
        self.confirm(connection);
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Expected>> {
        self.expected.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
