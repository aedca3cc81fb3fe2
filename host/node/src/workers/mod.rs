//! The worker threads, one for each kind of blocking work: appending to the log, applying entries,
//! running queries, telling clients about changes, making the tables durable, hashing their content,
//! checking conversions and the files of the log and the tables, and measuring disk space.
//! Each thread takes jobs from a queue, reports results to the core, and ends when the sender of
//! the queue is dropped.
//!
//! The queues have no limits of their own, because their input is limited: the core hands out
//! entries within the limits of `outboard_raft::Config`, and requests within
//! `PENDING_REQUESTS_MAX`.

pub(crate) mod append;
pub(crate) mod apply;
pub(crate) mod census;
pub(crate) mod changes;
pub(crate) mod content;
pub(crate) mod persist;
pub(crate) mod query;
pub(crate) mod scrub;
pub(crate) mod space;
pub(crate) mod threads;

use crate::core::{Event, Now};
use outboard_raft::SnapshotMeta;
use outboard_state::state_machine::Published;
use outboard_state::{Halt, HaltKind};
use outboard_store::{RecordIter, StoreError};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::mpsc::UnboundedSender;

/// A message from a worker or a transfer to the event loop.
pub(crate) enum LoopMessage {
    Event(Event),
    /// All batches from before this snapshot are durable, so the tables can install it.
    Install(SnapshotMeta),
    /// An error that halts this node.
    Halt(Halt),
    /// This node was removed from the cluster, for this reason.
    Removed(String),
    /// Stop immediately without any cleanup, as `kill -9` does.
    Kill,
}

/// Sends messages to the event loop from any thread or task.
#[derive(Clone)]
pub(crate) struct LoopSender(pub(crate) UnboundedSender<LoopMessage>);

impl LoopSender {
    pub(crate) fn event(&self, event: Event) {
        self.send(LoopMessage::Event(event));
    }

    /// Reports the error with which a worker ends. It halts the node, except that the core decides
    /// about damaged tables.
    pub(crate) fn fail(&self, halt: Halt) {
        if halt.kind == HaltKind::DamagedTables {
            self.event(Event::TablesDamaged(halt.reason));
        } else {
            self.send(LoopMessage::Halt(halt));
        }
    }

    /// Passes records on, and tells the event loop if reading them finds damage.
    pub(crate) fn reporting_damage(&self, records: RecordIter) -> RecordIter {
        let sender = self.clone();
        Box::new(records.inspect(move |record| {
            if let Err(error @ StoreError::Corrupt { .. }) = record {
                sender.event(Event::TablesDamaged(error.to_string()));
            }
        }))
    }

    pub(crate) fn send(&self, message: LoopMessage) {
        // An error means that the loop has ended. The queue of the sending worker is closed then,
        // too.
        self.0.send(message).unwrap_or_default();
    }
}

/// The clocks of one node. The event loop and the log read the time only here.
#[derive(Copy, Clone)]
pub(crate) struct Clock(Instant);

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock(Instant::now())
    }

    pub(crate) fn mono_us(&self) -> u64 {
        u64::try_from(self.0.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// The moment at which the monotonic clock shows this time.
    pub(crate) fn instant(&self, mono_us: u64) -> Instant {
        self.0 + Duration::from_micros(mono_us)
    }

    pub(crate) fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now { wall_ms: u64::try_from(wall.as_millis()).unwrap_or(u64::MAX), mono_us: self.mono_us() }
    }
}

/// Real time, estimated from the wall clocks of a majority of the voters, for tasks outside the
/// event loop. Clones share the value.
#[derive(Clone)]
pub(crate) struct RealTime {
    clock: Clock,
    /// Difference between real time and this node's monotonic clock, in microseconds; 0 while it is
    /// unknown.
    ahead_us: Arc<AtomicU64>,
}

impl RealTime {
    pub(crate) fn new(clock: Clock) -> RealTime {
        RealTime { clock, ahead_us: Arc::default() }
    }

    /// Sets the estimate: it was `real_us` microseconds after 1970 when the monotonic clock was at
    /// `mono_us`.
    pub(crate) fn set(&self, real_us: Option<u64>, mono_us: u64) {
        self.ahead_us.store(real_us.map_or(0, |real_us| real_us.saturating_sub(mono_us)), Ordering::Relaxed);
    }

    /// The current real time; `None` while the clocks of a majority are unknown.
    pub(crate) fn now(&self) -> Option<SystemTime> {
        let ahead_us = self.ahead_us.load(Ordering::Relaxed);
        let since_1970 = Duration::from_micros(ahead_us.saturating_add(self.clock.mono_us()));
        if ahead_us == 0 { None } else { UNIX_EPOCH.checked_add(since_1970) }
    }
}

/// The latest state for queries and snapshots. The apply worker writes it, and all others read it.
#[derive(Clone)]
pub(crate) struct PublishedState(Arc<Mutex<Published>>);

impl PublishedState {
    pub(crate) fn new(published: Published) -> PublishedState {
        PublishedState(Arc::new(Mutex::new(published)))
    }

    pub(crate) fn put(&self, published: Published) {
        // The old state is dropped after the lock is released, because dropping the last reference
        // to a view can take time.
        drop(std::mem::replace(&mut *self.lock(), published));
    }

    pub(crate) fn get(&self) -> Published {
        self.lock().clone()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Published> {
        // The value is only ever replaced as a whole, so it is valid even if a thread panicked.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
