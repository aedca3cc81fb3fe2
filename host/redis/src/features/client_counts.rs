//! How many clients are subscribed or watch keys, for INFO and CLIENT LIST. A session holds its
//! share of each count, so a count falls however the session ends.

use crate::lock::Lock;
use outboard_wire::limits::WATCHED_KEYS_MAX;
use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the clients that hold a [`Member`].
#[derive(Debug, Default)]
pub(crate) struct Headcount(Arc<()>);

/// Counts until it is dropped.
#[derive(Debug)]
pub(crate) struct Member {
    _share: Arc<()>,
}

impl Headcount {
    pub(crate) fn join(&self) -> Member {
        Member { _share: self.0.clone() }
    }

    pub(crate) fn get(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

/// The keys that the clients of this node watch. The cluster has the keys themselves and limits
/// their number; these are only their hashes.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    pub(crate) clients: Headcount,
    clients_by_key: Lock<HashMap<u64, usize>>,
    /// The sum of those numbers of clients.
    total: AtomicUsize,
    hasher: RandomState,
}

impl Watches {
    pub(crate) fn key_count(&self) -> usize {
        self.clients_by_key.lock().len()
    }
}

/// The keys that one client watches.
#[derive(Debug, Default)]
pub(crate) struct WatchedKeys {
    hashes: BTreeSet<u64>,
    counted_in: Option<(Arc<Watches>, Member)>,
}

impl WatchedKeys {
    pub(crate) fn add(&mut self, all: &Arc<Watches>, database: u8, key: &[u8]) {
        self.counted_in.get_or_insert_with(|| (all.clone(), all.clients.join()));
        let hash = all.hasher.hash_one((database, key));
        // Beyond this many, the cluster has ended watchers whose connections still count their keys.
        if all.total.load(Ordering::Relaxed) < WATCHED_KEYS_MAX && self.hashes.insert(hash) {
            all.total.fetch_add(1, Ordering::Relaxed);
            *all.clients_by_key.lock().entry(hash).or_default() += 1;
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.hashes.len()
    }
}

impl Drop for WatchedKeys {
    fn drop(&mut self) {
        let Some((all, _)) = &self.counted_in else { return };
        all.total.fetch_sub(self.hashes.len(), Ordering::Relaxed);
        let mut clients_by_key = all.clients_by_key.lock();
        for hash in &self.hashes {
            let clients = clients_by_key.get_mut(hash).expect("the key was counted");
            *clients -= 1;
            if *clients == 0 {
                clients_by_key.remove(hash);
            }
        }
    }
}
