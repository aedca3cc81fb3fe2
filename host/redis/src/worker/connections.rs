//! The open connections of all threads: their IDs, their number, and the thread of the next one.
//!
//! A connection belongs to one thread, which alone uses its socket, its subscriptions and its
//! responses. Other threads lock it only to describe it, to close it, to take its memory, or to
//! add an invalidation that was redirected to it.
//!
//! Invariant: a thread locks one connection at a time, and holds no other lock when it does.

use crate::connection::Connection;
use crate::lock::{FairLock, Lock};
use crate::state::clients::Clients;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A connection, which its own task, the delivery task and other threads use in turns.
pub(crate) type ConnectionRef = Arc<FairLock<Connection>>;

/// The open connections.
pub(crate) struct AllConnections(Lock<Open>);

struct Open {
    by_id: BTreeMap<u64, ConnectionRef>,
    /// The number of connections of each thread.
    counts: Vec<usize>,
    /// The thread that has got the last connection.
    last_thread: usize,
}

impl AllConnections {
    pub(crate) fn new(threads: usize) -> AllConnections {
        AllConnections(Lock::new(Open { by_id: BTreeMap::new(), counts: vec![0; threads], last_thread: threads - 1 }))
    }

    /// Returns the thread with the fewest connections. Among equals, the threads take turns.
    pub(crate) fn next_thread(&self) -> usize {
        let open = self.0.lock();
        let in_turn = (1..=open.counts.len()).map(|step| (open.last_thread + step) % open.counts.len());
        in_turn.min_by_key(|thread| open.counts[*thread]).expect("a listener has a thread")
    }

    pub(crate) fn add(&self, thread: usize, id: u64, connection: ConnectionRef) {
        let mut open = self.0.lock();
        open.by_id.insert(id, connection);
        open.counts[thread] += 1;
        open.last_thread = thread;
    }

    pub(crate) fn remove(&self, thread: usize, id: u64) {
        let mut open = self.0.lock();
        open.by_id.remove(&id).expect("a connection is removed once");
        open.counts[thread] -= 1;
    }

    pub(crate) fn with_id(&self, id: u64) -> Option<ConnectionRef> {
        self.0.lock().by_id.get(&id).cloned()
    }

    /// Like [`Self::all`], but only those with these IDs if there are any.
    pub(crate) fn among(&self, ids: Option<&BTreeSet<u64>>) -> Vec<ConnectionRef> {
        let Some(ids) = ids else { return self.all() };
        let open = self.0.lock();
        ids.iter().filter_map(|id| open.by_id.get(id).cloned()).collect()
    }

    /// Returns all connections in the order of their IDs. Some may end before they are used.
    pub(crate) fn all(&self) -> Vec<ConnectionRef> {
        self.0.lock().by_id.values().cloned().collect()
    }
}

impl Clients for AllConnections {
    fn count(&self) -> usize {
        self.0.lock().by_id.len()
    }

    fn counts(&self) -> Vec<usize> {
        self.0.lock().counts.clone()
    }

    fn has(&self, id: u64) -> bool {
        self.0.lock().by_id.contains_key(&id)
    }
}
