//! The settings `maxmemory` and `min-replicas-to-write`, and whether they refuse writes now.
//!
//! They belong to one listener, which decides before a command reaches the log. So the nodes cannot
//! diverge, even if their settings or the sizes of their files differ.
//!
//! A client that chooses a policy of eviction means `maxmemory` as the size of its cache, and expects
//! that no write fails. A node evicts nothing, so that size then never lowers the operator's bound.

use crate::backend::DynBackend;
use crate::lock::Lock;
use crate::options::Options;
use std::cell::Cell;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Time for which a thread keeps its count of replicas, which takes a lock of the node.
const COUNT_AGE_MAX: Duration = Duration::from_millis(50);

/// The values of `maxmemory-policy`. The last is the default, and the only one that a node follows.
pub(crate) const POLICIES: [&str; 10] = [
    "volatile-lru",
    "volatile-lfu",
    "volatile-random",
    "volatile-ttl",
    "volatile-lrm",
    "allkeys-lru",
    "allkeys-lfu",
    "allkeys-random",
    "allkeys-lrm",
    NO_EVICTION,
];
pub(crate) const NO_EVICTION: &str = "noeviction";

/// Why writes are refused.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Refusal {
    NoReplicas,
    /// It concerns only the writes that can add data.
    Oom,
}

/// The settings, which all threads share. Each is 0 unless it is set.
pub(crate) struct Guards {
    /// The bound that is in effect.
    stored_bytes_max: AtomicU64,
    /// The bound with which the node was started.
    configured_bytes_max: u64,
    wish: Lock<MemoryWish>,
    replicas_min: AtomicU32,
}

/// `maxmemory` and `maxmemory-policy`, as clients have set them.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct MemoryWish {
    pub(crate) bytes_max: u64,
    pub(crate) policy: &'static str,
}

/// The last number of replicas that one thread has seen, and when.
#[derive(Default)]
pub(crate) struct LastCount(Cell<Option<(u32, Instant)>>);

impl Guards {
    pub(crate) fn new(options: &Options) -> Guards {
        Guards {
            stored_bytes_max: options.stored_bytes_max.into(),
            configured_bytes_max: options.stored_bytes_max,
            wish: Lock::new(MemoryWish { bytes_max: options.stored_bytes_max, policy: NO_EVICTION }),
            replicas_min: options.replicas_min.into(),
        }
    }

    pub(crate) fn stored_bytes_max(&self) -> u64 {
        self.stored_bytes_max.load(Ordering::Relaxed)
    }

    pub(crate) fn wish(&self) -> MemoryWish {
        *self.wish.lock()
    }

    /// Changes one or both settings together. Returns them if they differ from before.
    pub(crate) fn change_wish(
        &self,
        bytes_max: Option<u64>,
        policy: Option<&'static str>,
        backend: &dyn DynBackend,
    ) -> Option<MemoryWish> {
        let mut wish = self.wish.lock();
        let new = MemoryWish { bytes_max: bytes_max.unwrap_or(wish.bytes_max), policy: policy.unwrap_or(wish.policy) };
        if std::mem::replace(&mut *wish, new) == new {
            return None;
        }
        let bound = if new.policy == NO_EVICTION {
            new.bytes_max
        } else if new.bytes_max == 0 || self.configured_bytes_max == 0 {
            0
        } else {
            new.bytes_max.max(self.configured_bytes_max)
        };
        self.stored_bytes_max.store(bound, Ordering::Relaxed);
        backend.bound_stored_bytes(bound);
        Some(new)
    }

    pub(crate) fn replicas_min(&self) -> u32 {
        self.replicas_min.load(Ordering::Relaxed)
    }

    pub(crate) fn set_replicas_min(&self, count: u32) {
        self.replicas_min.store(count, Ordering::Relaxed);
    }

    /// Returns why writes are refused now. Without settings, it asks the node nothing.
    #[inline]
    pub(crate) fn refusal(&self, backend: &dyn DynBackend, last: &LastCount, now: Instant) -> Option<Refusal> {
        let (bytes_max, replicas_min) = (self.stored_bytes_max(), self.replicas_min());
        if replicas_min > 0 && last.replicas(backend, now) < replicas_min {
            Some(Refusal::NoReplicas)
        } else {
            (bytes_max > 0 && backend.stored_bytes() > bytes_max).then_some(Refusal::Oom)
        }
    }
}

impl LastCount {
    fn replicas(&self, backend: &dyn DynBackend, now: Instant) -> u32 {
        let recent = self.0.get().filter(|(_, at)| now.saturating_duration_since(*at) < COUNT_AGE_MAX);
        let (count, at) = recent.unwrap_or_else(|| (replicas(backend), now));
        self.0.set(Some((count, at)));
        count
    }
}

/// Returns the number of live voters, without the one that a Redis client takes for the master.
pub(crate) fn replicas(backend: &dyn DynBackend) -> u32 {
    backend.summary().live_voters.saturating_sub(1)
}
