//! Snapshot transfers. The sender reads a view of its tables once, and sends it in *parts*. A part
//! has sorted files as they are (`store/FORMAT.md`), or records (`state/src/snapshot.rs`).
//!
//! ```text
//! sender                                 receiver
//! header: the offer, with the size  ─▶   asks its core whether it needs it and has the room
//!                                   ◀─   Continue after what it has, or why not
//! a part                            ─▶   checks or writes sorted files, and adds them durably
//!                                   ◀─   Continue; the sender releases the files that are done
//! …
//! the last part                     ─▶   completes the tables
//!                                   ◀─   Staged
//! ```
//!
//! The sender offers files unless they are mostly garbage (`source.rs`). If the receiver refuses
//! them, the sender offers records, and then the chunks of the earliest releases (`chunks.rs`).
//!
//! After a lost connection or a restart of the receiver, the sender repeats its offer, and the
//! transfer continues. It also continues if the sender no longer leads, unless the sender's disk is
//! slow. Another sender has to start from the beginning.
//!
//! Invariants: a snapshot is installed only if it is complete and intact. Every wait for the other
//! node, and for the sender's disk, ends after `stall_timeout`. Tests: `tests/processes/catching_up.rs`.

mod chunks;
mod receiver;
mod sender;
mod source;
mod stream;

pub(crate) use receiver::{discard, discard_abandoned, on_chunks, on_offer};
pub(crate) use sender::send;

use bytes::Bytes;
use outboard_state::snapshot::StagedFrames;

/// Reads a snapshot of an earlier release from these frames, those of the list and then the chunks.
/// Returns the number of records. For the fuzz tests of the decoders.
pub fn receive_snapshot(frames: impl IntoIterator<Item = Bytes>) -> Result<usize, String> {
    let mut list = chunks::List::default();
    let mut frames = frames.into_iter();
    let end = loop {
        if let Some(end) = list.take(frames.next().ok_or("the list of chunks ended early")?)? {
            break end;
        }
    };
    let mut records = StagedFrames::new(frames.take(list.chunks).chain([end]).map(Ok));
    records.try_fold(0, |count, record| record.map(|_| count + 1)).map_err(|error| error.to_string())
}
