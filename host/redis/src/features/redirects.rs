//! The state of CLIENT TRACKING … REDIRECT between nodes. A *tracker* is the connection that reads, and
//! its *target* is the connection that gets its invalidations.
//!
//! The node of the tracker queues the invalidations for the node of the target. Adding one never
//! waits: if the queue is full, the target is told to empty its cache instead.

use crate::access::user::UserId;
use crate::lock::Lock;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;
use tokio::sync::Notify;

/// Maximum size of the invalidations that wait for one node, in bytes.
const QUEUE_BYTES_MAX: usize = 2 << 20;
/// Memory for an invalidation in addition to its keys, in bytes.
const OVERHEAD_BYTES: usize = 48;

/// From where to where invalidations go.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Serialize, Deserialize)]
pub(crate) struct Route {
    pub(crate) tracker: u64,
    pub(crate) target: u64,
    /// The user that the target must have, if the tracker has key patterns.
    pub(crate) only_user: Option<UserId>,
}

/// The changed keys as an array in RESP; `None` if all keys may have changed.
pub(crate) type Invalidation = Option<Vec<u8>>;
/// The invalidations for the connections of one node, in their order.
pub(crate) type Batch = BTreeMap<Route, Vec<Invalidation>>;

/// The redirections of all threads from and to other nodes.
#[derive(Default)]
pub(crate) struct Redirects {
    /// By the node of the targets. A queue exists for as long as a task sends it.
    queues: Lock<BTreeMap<u64, Queue>>,
    /// The nodes whose queues have no task yet.
    unserved: Lock<Vec<u64>>,
    has_unserved: Notify,
    /// The targets on this node, by the node of their trackers.
    targets: Lock<BTreeMap<u64, Targets>>,
}

#[derive(Default)]
struct Queue {
    batch: Batch,
    bytes: usize,
}

struct Targets {
    ids: BTreeSet<u64>,
    /// When the connection to the other node began, as of the last check. A quick restart of that
    /// node changes only this time.
    connected_at: Option<Instant>,
}

impl Redirects {
    // ---- On the node of the tracker

    /// Queues an invalidation for a target on this node.
    pub(crate) fn add(&self, node: u64, route: Route, keys: Option<&[u8]>) {
        let mut queues = self.queues.lock();
        let is_new = !queues.contains_key(&node);
        queues.entry(node).or_default().add(route, keys);
        drop(queues);
        if is_new {
            self.unserved.lock().push(node);
            self.has_unserved.notify_one();
        }
    }

    /// Waits for queues that need a task, and returns their nodes.
    pub(crate) async fn until_unserved(&self) -> Vec<u64> {
        self.has_unserved.notified().await;
        std::mem::take(&mut *self.unserved.lock())
    }

    /// Takes what waits for a node. If that is nothing, the queue ends, and its task must end too.
    pub(crate) fn take(&self, node: u64) -> Option<Batch> {
        let mut queues = self.queues.lock();
        let Queue { batch, .. } = std::mem::take(queues.get_mut(&node)?);
        if batch.is_empty() {
            queues.remove(&node);
            return None;
        }
        Some(batch)
    }

    // ---- On the node of the target

    /// Records that a connection gets invalidations from this node.
    pub(crate) fn add_target(&self, node: u64, connected_at: Option<Instant>, id: u64) {
        self.targets.lock().entry(node).or_insert(Targets { ids: BTreeSet::new(), connected_at }).ids.insert(id);
    }

    /// Forgets a connection that has ended.
    pub(crate) fn remove_target(&self, id: u64) {
        self.targets.lock().retain(|_, targets| {
            targets.ids.remove(&id);
            !targets.ids.is_empty()
        });
    }

    pub(crate) fn has_targets(&self) -> bool {
        !self.targets.lock().is_empty()
    }

    /// Returns the targets that may have missed invalidations, because a connection to the node of
    /// their trackers has ended or begun since the last call.
    pub(crate) fn targets_in_doubt(&self, connected_at: impl Fn(u64) -> Option<Instant>) -> BTreeSet<u64> {
        let mut in_doubt = BTreeSet::new();
        for (node, targets) in self.targets.lock().iter_mut() {
            let now = connected_at(*node);
            if std::mem::replace(&mut targets.connected_at, now) != now {
                in_doubt.extend(&targets.ids);
            }
        }
        in_doubt
    }
}

impl Queue {
    fn add(&mut self, route: Route, keys: Option<&[u8]>) {
        let waiting = self.batch.entry(route).or_default();
        let mut keys = keys;
        if self.bytes + held_bytes(keys) > QUEUE_BYTES_MAX {
            self.bytes -= waiting.iter().map(|earlier| held_bytes(earlier.as_deref())).sum::<usize>();
            *waiting = Vec::new();
            keys = None;
        }
        self.bytes += held_bytes(keys);
        waiting.push(keys.map(<[u8]>::to_vec));
    }
}

fn held_bytes(keys: Option<&[u8]>) -> usize {
    OVERHEAD_BYTES + keys.map_or(0, <[u8]>::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(tracker: u64) -> Route {
        Route { tracker, target: 9, only_user: None }
    }

    #[test]
    fn a_full_queue_empties_the_cache_of_the_target_instead_of_growing() {
        let redirects = Redirects::default();
        redirects.add(2, route(1), Some(b"a"));
        for _ in 0..1_000 {
            redirects.add(2, route(2), Some(&[0; 64 << 10]));
            assert!(redirects.queues.lock()[&2].bytes <= QUEUE_BYTES_MAX);
        }
        let batch = redirects.take(2).expect("invalidations wait");
        assert_eq!(batch[&route(1)], [Some(b"a".to_vec())]);
        assert_eq!(batch[&route(2)].first(), Some(&None));
        assert_eq!(*redirects.unserved.lock(), [2], "one task sends them all");
        assert_eq!(redirects.take(2), None);
        redirects.add(2, route(1), None);
        assert_eq!(*redirects.unserved.lock(), [2, 2], "that task has ended");
    }

    #[test]
    fn a_target_is_in_doubt_once_when_the_other_node_leaves_returns_or_restarts() {
        let redirects = Redirects::default();
        let began = Instant::now();
        let [first, second, third] = [0, 1, 2].map(|seconds| Some(began + std::time::Duration::from_secs(seconds)));
        redirects.add_target(2, first, 20);
        redirects.add_target(3, first, 30);
        let in_doubt = [first, None, None, second, second, third]
            .map(|of_2| redirects.targets_in_doubt(|node| if node == 2 { of_2 } else { first }));
        assert_eq!(in_doubt.map(Vec::from_iter), [vec![], vec![20], vec![], vec![20], vec![], vec![20]]);
        redirects.remove_target(20);
        redirects.remove_target(30);
        assert!(!redirects.has_targets());
    }
}
