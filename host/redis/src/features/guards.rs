//! The settings `maxmemory` and `min-replicas-to-write`, and whether they refuse writes now.
//!
//! They belong to one listener, which decides before a command reaches the log. So the nodes cannot
//! diverge, even if their settings or the sizes of their files differ.

use crate::backend::DynBackend;
use crate::options::Options;
use std::cell::Cell;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Time for which a thread keeps its count of replicas, which takes a lock of the node.
const COUNT_AGE_MAX: Duration = Duration::from_millis(50);

/// Why writes are refused.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Refusal {
    NoReplicas,
    /// It concerns only the writes that can add data.
    Oom,
}

/// The settings, which all threads share. Each is 0 unless it is set.
pub(crate) struct Guards {
    stored_bytes_max: AtomicU64,
    replicas_min: AtomicU32,
}

/// The last number of replicas that one thread has seen, and when.
#[derive(Default)]
pub(crate) struct LastCount(Cell<Option<(u32, Instant)>>);

impl Guards {
    pub(crate) fn new(options: &Options) -> Guards {
        Guards { stored_bytes_max: options.stored_bytes_max.into(), replicas_min: options.replicas_min.into() }
    }

    pub(crate) fn stored_bytes_max(&self) -> u64 {
        self.stored_bytes_max.load(Ordering::Relaxed)
    }

    pub(crate) fn set_stored_bytes_max(&self, bytes: u64, backend: &dyn DynBackend) {
        self.stored_bytes_max.store(bytes, Ordering::Relaxed);
        backend.bound_stored_bytes(bytes);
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
