//! The transfer to and from a release below format level 6. It calls the frames of a snapshot
//! *chunks*, and has only one part, so an interrupted transfer starts again.
//!
//! ```text
//! sender                                         receiver
//! header: term and position                 ─▶
//! frames: LIST and up to 8192 hashes …, END ─▶
//!                                           ◀─   Wanted: one bit for each chunk
//! frames: the wanted chunks, in order       ─▶
//!                                           ◀─   Done, or the reason for a failure
//! ```

use super::stream::{PartFrames, StallTimeout, Stop};
use bytes::Bytes;
use outboard_net::BulkStream;
use outboard_state::snapshot::END;
use outboard_store::RecordIter;
use outboard_wire::bulk::BulkReply;

/// The first byte of a frame of hashes.
const LIST: u8 = 3;
/// Maximum number of chunks of a snapshot.
const CHUNKS_MAX: usize = 1 << 22;

/// Counts the chunks in the list. Their hashes are not needed, because the last frame has the hash
/// of all chunks.
#[derive(Default)]
pub(super) struct List {
    pub(super) chunks: usize,
}

impl List {
    /// Adds a frame of the list. Returns it if it is the last frame of the snapshot.
    pub(super) fn take(&mut self, frame: Bytes) -> Result<Option<Bytes>, &'static str> {
        match frame.split_first() {
            Some((&END, _)) => return Ok(Some(frame)),
            Some((&LIST, hashes)) if hashes.len() % blake3::OUT_LEN == 0 => {
                self.chunks += hashes.len() / blake3::OUT_LEN
            }
            Some(_) | None => return Err("the list of chunks is invalid"),
        }
        if self.chunks > CHUNKS_MAX { Err("the snapshot has too many chunks") } else { Ok(None) }
    }

    /// The reply that asks for every chunk.
    pub(super) fn want_all(&self) -> BulkReply {
        let mut chunks = vec![u8::MAX; self.chunks / 8];
        chunks.extend(Some((1 << (self.chunks % 8)) - 1).filter(|bits| *bits != 0));
        BulkReply::Wanted { chunks }
    }
}

/// Sends a snapshot after its header. `records` is called twice, and returns the same records.
pub(super) async fn send(
    stream: &mut BulkStream,
    records: impl Fn() -> RecordIter,
    timeout: StallTimeout,
) -> Result<(), Stop> {
    let mut frames = PartFrames::read(records(), u64::MAX, timeout);
    while let Some(frame) = frames.next().await? {
        let listed =
            if frame[0] == END { frame } else { [&[LIST], &blake3::hash(&frame).as_bytes()[..]].concat().into() };
        timeout.peer(stream.write_frame(listed)).await?;
    }
    let reply = timeout.reply(stream).await?;
    let BulkReply::Wanted { chunks: wanted } = reply else { return Err(Stop::Failed(reply.into_refusal())) };
    let mut wanted = wanted.into_iter().flat_map(|bits| (0..8).map(move |bit| bits & 1 << bit != 0));
    let mut frames = PartFrames::read(records(), u64::MAX, timeout);
    while let Some(frame) = frames.next().await? {
        if wanted.next() == Some(true) {
            timeout.peer(stream.write_frame(frame)).await?;
        }
    }
    let reply = timeout.reply(stream).await?;
    if reply == BulkReply::Done { Ok(()) } else { Err(Stop::Failed(reply.into_refusal())) }
}
