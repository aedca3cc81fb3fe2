//! The state that commands, connections and tasks work on. [`ListenerState`] is the listener as one
//! thread sees it. It only holds the parts together: a worker, the turn of a connection and a command
//! have all of it, and lend other code the parts that it needs.
//!
//! | module | job |
//! | --- | --- |
//! | `recipients` | the connections that get messages, invalidations and lines of MONITOR |
//! | `shared` | what all threads have in common |
//! | `jobs` | the work that commands leave to the tasks of their thread |
//! | `requests` | the requests of a turn, on their way to the node |
//! | `peers` | what the listeners of two nodes say to each other |
//! | `accounts` | the memory budgets, the counters and the log |
//! | `clients` | how commands select connections |
//! | `log_throttle` | limits the rate of log lines |

pub(crate) mod accounts;
pub(crate) mod clients;
pub(crate) mod jobs;
pub(crate) mod log_throttle;
pub(crate) mod peers;
pub(crate) mod recipients;
pub(crate) mod requests;
pub(crate) mod shared;

use crate::backend::{Backend, DynBackend, Erased};
use crate::features::guards::{LastCount, Refusal};
use crate::options::Options;
use crate::replies::inbox::Inbox;
use accounts::Accounts;
use bytes::BytesMut;
use jobs::JobQueues;
use outboard_wire::limits::redis::READ_BYTES;
use recipients::Recipients;
use requests::Requests;
use shared::SharedState;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Instant;

/// The state of one thread.
pub(crate) struct ListenerState {
    pub(crate) shared: Arc<SharedState>,
    /// The index of this thread in [`SharedState::threads`].
    pub(crate) thread: usize,
    pub(crate) options: Options,
    pub(crate) backend: Box<dyn DynBackend>,
    pub(crate) requests: Requests,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) accounts: Accounts,
    pub(crate) buffers: Buffers,
    pub(crate) jobs: JobQueues,
    pub(crate) recipients: Recipients,
    replicas: LastCount,
}

/// The buffers that the connections of a thread use in turns.
pub(crate) struct Buffers {
    /// For what they read.
    pub(crate) input: RefCell<BytesMut>,
    /// For the replies that the listener writes itself.
    pub(crate) reply: RefCell<Vec<u8>>,
}

impl ListenerState {
    pub(crate) fn new(shared: Arc<SharedState>, thread: usize, backend: impl Backend) -> ListenerState {
        let handle = &shared.threads[thread];
        ListenerState {
            thread,
            options: shared.options.clone(),
            backend: Box::new(Erased(backend)),
            requests: Requests::new(shared.options.timeout_ms),
            inbox: handle.inbox.clone(),
            accounts: handle.accounts.clone(),
            buffers: Buffers { input: BytesMut::with_capacity(READ_BYTES).into(), reply: RefCell::default() },
            jobs: JobQueues::default(),
            recipients: Recipients::new(&shared, thread),
            replicas: LastCount::default(),
            shared,
        }
    }

    /// Returns why `maxmemory` or `min-replicas-to-write` refuses writes now.
    #[inline]
    pub(crate) fn refusal(&self, now: Instant) -> Option<Refusal> {
        self.shared.guards.refusal(&*self.backend, &self.replicas, now)
    }

    /// Returns the memory that the connections of all threads hold, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        let budgets = &self.accounts.budgets;
        budgets.requests.used() + budgets.replies.used() + self.recipients.held_bytes()
    }
}
