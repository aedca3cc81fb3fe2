//! The content worker. It hashes slices of the tables at a low priority
//! (`state/src/control/content.rs`).
//!
//! Invariant: at most one slice waits, because a slice keeps files and write buffers alive. A node
//! that catches up skips the checks that the others have long finished.

use crate::loop_sender::LoopSender;
use crate::threads::lower_priority;
use outboard_replica::event::Event;
use outboard_state::control::content::{SLICE_BYTES, Slice};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};

type Waiting = Arc<Mutex<Option<Slice>>>;

/// Passes slices to the worker, which ends when this is dropped.
pub(crate) struct SliceSender {
    waiting: Waiting,
    wake: SyncSender<()>,
}

/// The content worker.
pub(crate) struct ContentWorker {
    waiting: Waiting,
    woken: Receiver<()>,
    loop_sender: LoopSender,
}

/// Creates the worker and its queue.
pub(crate) fn new(loop_sender: LoopSender) -> (SliceSender, ContentWorker) {
    let waiting = Waiting::default();
    let (wake, woken) = sync_channel(1);
    (SliceSender { waiting: waiting.clone(), wake }, ContentWorker { waiting, woken, loop_sender })
}

impl SliceSender {
    /// Replaces the slice that waits.
    pub(crate) fn send(&self, slice: Slice) {
        *self.waiting.lock().unwrap_or_else(PoisonError::into_inner) = Some(slice);
        // An error means that the worker is about to wake up anyway, or that the node is stopping.
        self.wake.try_send(()).ok();
    }
}

impl ContentWorker {
    /// Runs until the sender is dropped.
    pub(crate) fn run(self) {
        lower_priority();
        while self.woken.recv().is_ok() {
            self.step();
        }
    }

    /// Hashes the slice that waits, if there is one.
    pub(crate) fn step(&self) {
        let Some(slice) = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).take() else { return };
        match slice.hash(SLICE_BYTES) {
            Ok(slice) => self.loop_sender.event(Event::SliceHashed(slice)),
            Err(error) => self.loop_sender.fail(error.into()),
        }
    }
}
