//! The clients that wait for data, their memory, and the signal that ends their waiting. Each of
//! their commands runs alone on its connection, in a task of its own.

use super::request_ids::RequestIds;
use crate::access::user::UserId;
use crate::lock::Lock;
use crate::memory::MemoryQuota;
use crate::replies::inbox::Ticket;
use outboard_wire::audit::Actor;
use outboard_wire::client::Consistency;
use outboard_wire::gateway::Connected;
use outboard_wire::invocation::OwnedInvocation;
use outboard_wire::limits::redis::SMALL_BYTES;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tokio::sync::Notify;

/// Why a client stops waiting before its timeout.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Stop {
    /// It has closed the connection.
    Left,
    /// The listener closes the connection, after the reply to an attempt that is in progress.
    Dismissed,
    /// CLIENT UNBLOCK, with the reply of a timeout.
    Timeout,
    /// CLIENT UNBLOCK, with an error.
    Error,
}

/// Tells the task of a command to stop, from any thread.
#[derive(Debug, Default)]
pub(crate) struct StopSignal {
    stop: Lock<Option<Stop>>,
    changed: Notify,
}

impl StopSignal {
    pub(crate) fn send(&self, stop: Stop) {
        let mut current = self.stop.lock();
        if *current != Some(Stop::Left) {
            *current = Some(stop);
            drop(current);
            self.changed.notify_one();
        }
    }

    pub(crate) fn get(&self) -> Option<Stop> {
        *self.stop.lock()
    }

    pub(crate) fn has_left(&self) -> bool {
        self.get() == Some(Stop::Left)
    }

    pub(crate) async fn until(&self, is_reason: impl Fn(Stop) -> bool) {
        while !self.get().is_some_and(&is_reason) {
            self.changed.notified().await;
        }
    }
}

/// A command that may let its client wait.
pub(crate) struct BlockingCommand {
    pub(crate) ticket: Ticket,
    pub(crate) invocation: OwnedInvocation,
    pub(crate) writes: bool,
    /// The consistency of the first attempt.
    pub(crate) consistency: Consistency,
    pub(crate) client: Weak<Connected>,
    pub(crate) user: Option<UserId>,
    /// The client as the audit trail names it.
    pub(crate) actor: Arc<Actor>,
    pub(crate) signal: Arc<StopSignal>,
}

/// What a connection keeps while its blocking command runs.
#[derive(Debug)]
pub(crate) struct Wait {
    pub(crate) signal: Arc<StopSignal>,
    /// The memory of the command, in bytes.
    bytes: usize,
    /// Whether an invalidation was sent in the meantime.
    pub(crate) is_overtaken: bool,
    /// Whether the leader judges each attempt by the rights that the user has then.
    pub(crate) is_judged_again: bool,
}

/// The waiting clients of all threads.
pub(crate) struct BlockedClients {
    /// The clients that have asked for their turn, by the IDs of their connections.
    by_id: Lock<HashMap<u64, BlockedClient>>,
    pub(crate) ids: RequestIds,
    /// The part of the budget for requests that their commands may take, for any time.
    memory: MemoryQuota,
    /// The most that one command counts for, in bytes. So one command with very many keys fits
    /// beside the usual ones, and a second does not.
    command_bytes_max: usize,
    /// The number of the next waiter.
    next_number: AtomicU64,
}

/// A client that has asked for its turn.
pub(crate) struct BlockedClient {
    pub(crate) signal: Arc<StopSignal>,
    pub(crate) user: Option<UserId>,
    /// The hashes of the keys at which it waits.
    pub(crate) keys: Vec<u64>,
    /// Whether it reads in a consumer group, so that its waiting ends if a key is removed.
    pub(crate) needs_keys: bool,
}

impl BlockedClients {
    /// Waiters are numbered from the log's time on, because a restarted node must not reuse numbers
    /// that the leader still knows.
    pub(crate) fn new(time_us: u64, bytes_max: usize) -> BlockedClients {
        BlockedClients {
            by_id: Lock::default(),
            ids: RequestIds::default(),
            memory: MemoryQuota::new(bytes_max),
            command_bytes_max: bytes_max / 2,
            next_number: AtomicU64::new(time_us + 1),
        }
    }

    /// Claims the memory for a command whose arguments have this many bytes. Returns `None` if
    /// there is not enough.
    pub(crate) fn begin(&self, argument_bytes: usize) -> Option<Wait> {
        // The engine may answer with a copy of the command, for the next attempt.
        let needed = (2 * argument_bytes).min(self.command_bytes_max);
        let _claim = self.memory.claim(0, needed)?;
        let bytes = needed.saturating_sub(SMALL_BYTES);
        self.memory.change(0, bytes);
        Some(Wait { signal: Arc::default(), bytes, is_overtaken: false, is_judged_again: false })
    }

    /// Returns a number that no other waiter has.
    pub(crate) fn next_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::Relaxed)
    }

    /// Records that the client of this connection has asked for its turn.
    pub(crate) fn add(&self, connection: u64, client: BlockedClient) {
        self.by_id.lock().insert(connection, client);
    }

    /// Stops the command of this connection, and releases its memory.
    pub(crate) fn end(&self, connection: u64, wait: Wait) {
        wait.signal.send(Stop::Left);
        self.by_id.lock().remove(&connection);
        self.memory.change(wait.bytes, 0);
    }

    pub(crate) fn blocked_count(&self) -> usize {
        self.by_id.lock().len()
    }

    /// Returns at how many keys clients wait, and how many of these a client needs to exist.
    pub(crate) fn key_counts(&self) -> (usize, usize) {
        let mut keys: HashMap<u64, bool> = HashMap::new();
        for client in self.by_id.lock().values() {
            client.keys.iter().for_each(|key| *keys.entry(*key).or_default() |= client.needs_keys);
        }
        (keys.len(), keys.values().filter(|is_needed| **is_needed).count())
    }

    pub(crate) fn is_blocked(&self, connection: u64) -> bool {
        self.by_id.lock().contains_key(&connection)
    }

    /// Ends the waiting of a client. Returns false if it does not wait, or is not `only_user`'s.
    pub(crate) fn unblock(&self, connection: u64, stop: Stop, only_user: Option<UserId>) -> bool {
        let mut by_id = self.by_id.lock();
        let is_meant = by_id.get(&connection).is_some_and(|client| only_user.is_none() || client.user == only_user);
        let client = is_meant.then(|| by_id.remove(&connection)).flatten();
        drop(by_id);
        client.map(|client| client.signal.send(stop)).is_some()
    }
}
