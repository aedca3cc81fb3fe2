//! What the sender of a snapshot reads: the sorted files of a view, or its records.

use super::stream::{PartFrames, StallTimeout};
use crate::data_dir::incoming::Form;
use crate::loop_sender::LoopSender;
use crate::task_context::TaskContext;
use outboard_replica::event::Event;
use outboard_state::state_machine::{Published, SnapshotSource};
use outboard_store::{FilePosition, OutgoingFiles, Store, StoreError, Table};
use outboard_wire::bulk::BulkHeader;
use outboard_wire::catch_up::{SnapshotOffer, SnapshotReply};
use outboard_wire::level::Feature;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

/// The part of a snapshot that its receiver does not have yet.
#[derive(Clone)]
pub(super) enum Source {
    Files {
        /// The thread that reads a part holds the lock.
        files: Arc<Mutex<OutgoingFiles>>,
        /// The most that the receiver has had.
        furthest: FilePosition,
    },
    Records(SnapshotSource),
}

impl Source {
    /// Returns the source, and about how large the copy is at most, in bytes. It has files only if
    /// those are wanted and are the better way. This uses the disk.
    pub(super) fn open(
        context: &TaskContext,
        published: &Published,
        wanted: Form,
    ) -> Result<(Source, u64), StoreError> {
        let report = |error: &StoreError| report_damage(&context.loop_sender, error);
        let store = &context.incoming.store;
        let files = published.snapshot_files(context.id).inspect_err(report)?;
        let bytes = files.as_ref().map_or_else(|| store.bytes_on_disk() + store.buffered_bytes(), OutgoingFiles::bytes);
        // Without an estimate, nothing counts as garbage.
        let live = Some(context.stored_size.bytes.load(Ordering::Relaxed)).filter(|live| *live > 0).unwrap_or(bytes);
        // The write buffers become files on this node's disk first.
        let has_room = context.incoming.room().is_ok_and(|room| room.free > room.margin + store.buffered_bytes());
        let is_better = has_room && live >= bytes / 2 && Feature::SnapshotFiles.is_in(context.format_level);
        if let Some(files) = files.filter(|_| wanted == Form::Files && is_better) {
            let files = Arc::new(Mutex::new(files));
            return Ok((Source::Files { files, furthest: FilePosition::default() }, bytes));
        }
        let records = published.snapshot_source(context.id).inspect_err(report)?;
        // An eighth is four standard errors of the estimate.
        Ok((Source::Records(records), bytes.min(live + bytes / 8)))
    }

    /// Returns the header that offers this source.
    pub(super) fn header(&self, offer: SnapshotOffer) -> BulkHeader {
        match self {
            Source::Files { .. } => BulkHeader::SnapshotFiles(offer),
            Source::Records(_) => BulkHeader::SnapshotOffer(offer),
        }
    }

    /// Returns what the receiver asks for, and releases the files before it. Returns `None` if some
    /// of that was released before. This uses the disk.
    pub(super) fn rest(self, request: SnapshotReply) -> Option<Source> {
        match (self, request) {
            (Source::Files { files, furthest }, SnapshotReply::ContinueFiles { files: count, bytes }) => {
                let position = FilePosition { files: count, bytes };
                let continues = files.lock().unwrap_or_else(PoisonError::into_inner).continue_at(position);
                continues.then_some(Source::Files { files, furthest: furthest.max(position) })
            }
            (Source::Records(records), SnapshotReply::Continue { after }) => {
                records.after(after.map(|(table, key)| (Table(table), key.into()))).map(Source::Records)
            }
            _ => None,
        }
    }

    /// Whether the receiver has advanced since it lacked `earlier`.
    pub(super) fn is_ahead_of(&self, earlier: &Source) -> bool {
        match (self, earlier) {
            (Source::Files { furthest, .. }, Source::Files { furthest: before, .. }) => furthest > before,
            (Source::Records(records), Source::Records(before)) => records.is_ahead_of(before),
            _ => false,
        }
    }

    /// Begins to read the next part, which has about this size in bytes.
    pub(super) fn read_part(&self, bytes: u64, timeout: StallTimeout, to_loop: &LoopSender) -> PartFrames {
        match self {
            Source::Files { files, .. } => {
                let files = files.clone();
                let to_loop = to_loop.clone();
                PartFrames::from_reader(timeout, move |take| {
                    let read = files.lock().unwrap_or_else(PoisonError::into_inner).read_part(bytes, take);
                    read.inspect_err(|error| report_damage(&to_loop, error))
                })
            }
            Source::Records(records) => PartFrames::read(to_loop.reporting_damage(records.records()), bytes, timeout),
        }
    }
}

fn report_damage(to_loop: &LoopSender, error: &StoreError) {
    if matches!(error, StoreError::Corrupt { .. }) {
        to_loop.event(Event::TablesDamaged(error.to_string()));
    }
}
