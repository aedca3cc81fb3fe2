//! Messages from the workers and the async tasks to the event loop.

use outboard_raft::SnapshotMeta;
use outboard_replica::event::Event;
use outboard_state::{Halt, HaltKind};
use outboard_store::{RecordIter, StoreError};
use tokio::sync::mpsc::UnboundedSender;

/// A message from a worker or a transfer to the event loop.
#[allow(clippy::large_enum_variant, reason = "nearly all messages are events")]
pub(crate) enum LoopMessage {
    Event(Event),
    /// All batches from before this snapshot are durable, so the tables can install it.
    Install(SnapshotMeta),
    /// An error that halts this node.
    Halt(Halt),
    /// A panic. It halts this node also if that is about to restart, which a listener outlives.
    Panicked(Halt),
    /// The log has recorded that it lacks entries, as this text says. The node restarts to restore them.
    LostEntries(String),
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

    /// Returns a guard for a thread or task that the node cannot do without. If that panics, the
    /// node halts. Otherwise it could go on leading the cluster while it answers nothing.
    pub(crate) fn halt_on_panic(&self, part: &str) -> PanicGuard {
        PanicGuard { sender: self.clone(), part: part.to_owned() }
    }

    pub(crate) fn send(&self, message: LoopMessage) {
        // An error means that the loop has ended. The queue of the sending worker is closed then,
        // too.
        self.0.send(message).ok();
    }
}

/// Halts the node if it is dropped by a panic.
#[must_use]
pub(crate) struct PanicGuard {
    sender: LoopSender,
    part: String,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let reason = format!("{} panicked; the reason is in the log above", self.part);
            self.sender.send(LoopMessage::Panicked(Halt { kind: HaltKind::Machine, reason }));
        }
    }
}
