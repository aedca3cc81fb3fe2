//! The jobs that the core hands to the workers of a node.

use crate::event::Event;
use crate::proposer::Proposer;
use crate::reply::{ClientId, ReplyHandle};
use outboard_raft::{Entry, Index, LogRequest, Persist, Position, SnapshotMeta};
use outboard_state::dry_run::DryRun;
use outboard_wire::changes::{Change, ChangeFilter};
use outboard_wire::invocation::OwnedInvocation;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// A task for the append worker.
pub enum AppendJob {
    /// Write a batch, sync it, and report `Event::Persisted`.
    Persist(Persist),
    /// Read entries, and report `Event::LogRead`.
    Read(LogRequest),
    /// Read committed entries for a client.
    ReadCommitted(CommittedRead),
    /// Drop the entries up to this index.
    Compact(Index),
    /// Delete the record of a data loss, because peers have restored the lost data.
    ClearLoss,
    /// Record that this node has lost data that it had acknowledged, and halt.
    RecordLoss {
        /// The text with which the node halts.
        reason: String,
        /// When the loss was noticed, in milliseconds since 1970.
        at_ms: u64,
    },
    /// Check this segment, which may be damaged.
    CheckSegment(u32),
    /// A snapshot is about to be installed. Make all waiting batches durable first, because the
    /// tables must never be ahead of the log's term and vote.
    BeforeInstall {
        /// Describes the snapshot.
        meta: SnapshotMeta,
        /// The snapshot may lack the writes after this index, so save them outside the log.
        safe: Index,
    },
    /// A snapshot was installed: restart the log after it, then send this event.
    Reset {
        /// The last entry that the snapshot contains.
        base: Position,
        /// The event for the core.
        then: Box<Event>,
    },
}

/// A request for committed entries.
pub struct CommittedRead {
    /// The last entry that the client has.
    pub after: Position,
    /// An applied entry, which is not before `after`. No later one is read.
    pub upto: Position,
    /// The size of the entries, in bytes. A single one may be larger.
    pub bytes_max: usize,
    /// Receives the result.
    pub then: Box<dyn FnOnce(Result<Vec<Entry>, Unreadable>) + Send>,
}

/// Why a [`CommittedRead`] has no entries.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Unreadable {
    /// The log no longer has them, or they are damaged.
    Compacted,
    /// The log has another entry at the index of the client's last one.
    OtherHistory,
}

/// A task for the apply worker.
pub enum ApplyJob {
    /// Apply committed entries, and answer the requests that have proposed them.
    Entries {
        /// The entries, in order.
        entries: Vec<Entry>,
        /// The handles of those for which somebody waits on this node, by ascending index.
        replies: Vec<(Index, Proposer)>,
    },
    /// Continue, because the missing component has arrived.
    Resume,
    /// All members had the same content as this node at this index.
    ConfirmCopy(Index),
}

/// A write that the leader tries on a view. The result comes back as `Event::DryRunEnded`.
pub struct DryRunJob {
    /// Identifies the job.
    pub ticket: (ClientId, u64),
    /// Whether it goes before the jobs that wait.
    pub is_urgent: bool,
    /// The write. A job with the whole fuel has a thread of its own.
    pub write: DryRun,
}

/// A read that the query worker runs on the tables.
pub struct Query {
    /// The command. Without words, nothing runs, and the answer is `Done` (`Event::ReadBarrier`).
    pub command: OwnedInvocation,
    /// The log's time for this read, in milliseconds since 1970. If the node does not know it, this
    /// is `None`, and the time of the last applied entry is used.
    pub time_ms: Option<u64>,
    /// Who gets the response.
    pub reply: ReplyHandle,
    /// When the node received the request, on the core's monotonic clock, in microseconds.
    pub received_us: u64,
    /// Deadline on the core's monotonic clock, in microseconds. After it, the read is answered with
    /// `NotDone`.
    pub deadline_us: u64,
    /// Whether the read does not count as a use of its command.
    pub is_incidental: bool,
}

/// Appends reads to a group. If the group is empty, as it usually is, no read is copied.
pub fn join_groups(group: &mut Vec<Query>, more: Vec<Query>) {
    if group.is_empty() { *group = more } else { group.extend(more) }
}

/// The number of reads that the core has passed to the query worker and that are not finished. The
/// lowest bit is set while the core waits for their end.
#[derive(Clone, Default)]
pub struct RunningReads(Arc<AtomicUsize>);

const IS_AWAITED: usize = 1;
const ONE_READ: usize = 2;

impl RunningReads {
    /// Counts reads that are passed on.
    pub fn begin(&self, count: usize) {
        self.0.fetch_add(count * ONE_READ, Ordering::AcqRel);
    }

    /// Whether no read is running. If some are, the core gets an event when they are finished.
    pub(crate) fn are_finished(&self) -> bool {
        // The second check is needed because the reads may have finished before the bit was set.
        self.0.load(Ordering::Acquire) < ONE_READ || self.0.fetch_or(IS_AWAITED, Ordering::AcqRel) < ONE_READ
    }

    /// Whether no other reads than this many are unfinished.
    pub fn are_only(&self, count: usize) -> bool {
        self.0.load(Ordering::Acquire) / ONE_READ == count
    }

    /// Returns whether the core waits for the end of these reads, and no others are running.
    pub fn finish(&self, count: usize) -> bool {
        let before = self.0.fetch_sub(count * ONE_READ, Ordering::AcqRel);
        before == count * ONE_READ + IS_AWAITED && self.0.fetch_and(!IS_AWAITED, Ordering::AcqRel) & IS_AWAITED != 0
    }
}

/// A client that wants to see changes.
pub struct ChangesRequest {
    /// The first index of interest; `None` to learn where the future begins.
    pub from: Option<u64>,
    /// The leader has confirmed that the log ends before `from`.
    pub is_beyond_log: bool,
    /// Which changes it wants to see.
    pub filter: Selection,
    /// How long to wait if there are no changes yet.
    pub wait: Duration,
    /// Who gets the changes.
    pub reply: ReplyHandle,
}

/// The changes that a client wants to see, and whether it knows events and databases.
pub struct Selection {
    /// The keys, and whether messages count.
    pub filter: ChangeFilter,
    /// Whether the client knows events and databases.
    pub has_events: bool,
}

impl Selection {
    /// The part of a change that the client gets, if any.
    pub fn select(&self, change: &Change) -> Option<Change> {
        let selected = self.filter.select(change)?;
        if self.has_events { Some(selected) } else { selected.without_events() }
    }
}
