//! Where a connection reports what it holds, and what happens to it. Sending a connection a message
//! or closing it needs nothing else of the listener.

use super::log_throttle::{LogThrottle, LogTopic};
use crate::access::newcomers::Newcomers;
use crate::features::counters::Counters;
use crate::lock::Lock;
use crate::memory::{MemoryQuota, WaitingList};
use crate::options::Options;
use crate::protocol::stream::Address;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

/// The accounts of one thread. All threads share all but the counters.
#[derive(Clone)]
pub(crate) struct Accounts {
    pub(crate) counters: Arc<Counters>,
    pub(crate) budgets: Arc<Budgets>,
    pub(crate) newcomers: Arc<Lock<Newcomers>>,
    log_throttle: Arc<Lock<LogThrottle>>,
}

/// The memory of all connections.
pub(crate) struct Budgets {
    /// For requests, from their first byte until they are answered.
    pub(crate) requests: MemoryQuota,
    /// For replies, until they are read.
    pub(crate) replies: Arc<MemoryQuota>,
    /// Connections that wait for memory to read the rest of a request.
    pub(crate) requests_waiting: WaitingList,
    /// Connections that wait for memory to repeat a read whose reply was dropped.
    pub(crate) replies_waiting: WaitingList,
}

impl Accounts {
    pub(super) fn new(options: &Options) -> Accounts {
        let budgets = Budgets {
            requests: MemoryQuota::new(options.request_bytes_max),
            replies: Arc::new(MemoryQuota::new(options.reply_bytes_max)),
            requests_waiting: WaitingList::default(),
            replies_waiting: WaitingList::default(),
        };
        Accounts {
            counters: Arc::default(),
            budgets: Arc::new(budgets),
            newcomers: Arc::default(),
            log_throttle: Arc::default(),
        }
    }

    /// Returns the accounts of a further thread.
    pub(super) fn with_own_counters(&self) -> Accounts {
        Accounts { counters: Arc::default(), ..self.clone() }
    }

    /// Logs a warning about a client, unless there was one on the same topic a moment ago.
    pub(crate) fn log_event(&self, topic: LogTopic, peer: Address, what: fmt::Arguments<'_>) {
        let allowed = self.log_throttle.lock().allow(topic, Instant::now());
        if let Some(unsaid) = allowed {
            tracing::warn!(%peer, suppressed = unsaid, "Redis client: {what}");
        }
    }
}
