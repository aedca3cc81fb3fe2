//! Snapshot transfers. A view of the tables is split into frames (`state/src/snapshot.rs`). The
//! receiver stores them as chunks (`data_dir/incoming.rs`), which a manifest lists by their hashes.
//!
//! ```text
//! sender                                        receiver
//! header: term and position                ─▶
//! frames: LIST and up to 8192 hashes …, END ─▶   checks which chunks it already has
//!                                          ◀─   Wanted: one bit for each chunk
//! frames: the wanted chunks, in order      ─▶   checks and stores each chunk immediately
//!                                          ◀─   Done, or the reason for a failure
//! ```
//!
//! The view does not change, so it is read twice: once for the hashes, and once for the wanted
//! chunks. If a transfer is interrupted, the receiver keeps the chunks. The next transfer sends
//! only the others, even if it comes from another leader or has newer data, because most chunks are
//! the same.
//!
//! Invariants: a snapshot is installed only if it is complete and intact. Entries are still applied
//! while a snapshot is sent, and its rate is limited. The log after the snapshot is kept until the
//! transfer has ended. `tests/nodes` has more tests.

use super::answer;
use super::frames::Frames;
use crate::data_dir::incoming::{self, CHUNKS_MAX, HASHES_MAX, IncomingSnapshot, LIST, Manifest, staged_path};
use crate::task_context::TaskContext;
use crate::threads::blocking;
use bytes::Bytes;
use outboard_net::{BulkStream, NetError};
use outboard_raft::{NodeId, Position, SnapshotMeta, SnapshotRequest, Term};
use outboard_replica::event::Event;
use outboard_state::snapshot::{END, FRAME_BYTES_MAX, read_out};
use outboard_state::state_machine::Published;
use outboard_store::RecordIter;
use outboard_wire::bulk::{BulkHeader, BulkReply};
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;

/// Maximum number of frames that are buffered between disk and network.
const FRAMES_WAITING: usize = 8;

/// Sends the current tables to a peer, and reports the result to the core.
pub(crate) async fn send(context: TaskContext, request: SnapshotRequest) {
    let published = context.published.get();
    let meta = published.state.snapshot_meta();
    let to = context.name_of(request.to);
    let at = meta.position;
    tracing::info!(%to, %at, "sending a snapshot");
    let sent = stream_out(&context, request, &meta, published).await;
    match &sent {
        Ok((sent, all)) => {
            tracing::info!(%to, %at, sent, all, "the snapshot was sent; the peer already had the other chunks")
        }
        Err(reason) => tracing::warn!(%to, %at, reason, "the snapshot could not be sent"),
    }
    context.loop_sender.event(Event::SnapshotSent { to: request.to, at, ok: sent.is_ok() });
}

/// Sends the snapshot. Returns the number of chunks that were sent, and that of all chunks.
async fn stream_out(
    context: &TaskContext,
    request: SnapshotRequest,
    meta: &SnapshotMeta,
    published: Published,
) -> Result<(usize, usize), String> {
    let header = BulkHeader::Snapshot { term: request.term.0, meta: meta.into() };
    let mut stream = context.net.open_bulk(request.to, header.encode().into()).await.map_err(text)?;
    // Both iterators are created now, so that the view can be dropped. It would keep all write
    // buffers in memory that are filled during the transfer.
    let [all, again] = [(); 2].map(|()| context.loop_sender.reporting_damage(published.snapshot_records(context.id)));
    drop(published);
    let chunks = send_list(&mut stream, all).await?;
    let reply = read_reply(&mut stream).await?;
    let BulkReply::Wanted { chunks: wanted } = reply else { return Err(reply.into_refusal()) };
    if wanted.len() != chunks.div_ceil(8) {
        return Err("the peer's list of wanted chunks has the wrong length".to_owned());
    }
    let sent = send_wanted(&mut stream, again, &wanted).await?;
    stream.finish().await.map_err(text)?;
    let reply = read_reply(&mut stream).await?;
    if reply == BulkReply::Done { Ok((sent, chunks)) } else { Err(reply.into_refusal()) }
}

async fn read_reply(stream: &mut BulkStream) -> Result<BulkReply, String> {
    let frame = stream.read_frame().await.map_err(text)?.ok_or("the peer closed the stream without a reply")?;
    BulkReply::decode(&frame).map_err(|error| error.to_string())
}

fn text(error: NetError) -> String {
    error.to_string()
}

/// Sends the manifest: the hashes of all chunks, and the last frame. Returns the number of chunks.
async fn send_list(stream: &mut BulkStream, records: RecordIter) -> Result<usize, String> {
    let mut frames = frames_of(records);
    let mut list = vec![LIST];
    let mut count = 0;
    while let Some(frame) = frames.next().await {
        if frame.first() == Some(&END) {
            stream.write_frame(std::mem::take(&mut list).into()).await.map_err(text)?;
            stream.write_frame(frame).await.map_err(text)?;
            break;
        }
        list.extend_from_slice(blake3::hash(&frame).as_bytes());
        count += 1;
        if count % HASHES_MAX == 0 {
            stream.write_frame(std::mem::replace(&mut list, vec![LIST]).into()).await.map_err(text)?;
        }
    }
    frames.end().await?;
    if count > CHUNKS_MAX { Err("the tables are too large for a snapshot".into()) } else { Ok(count) }
}

async fn send_wanted(stream: &mut BulkStream, records: RecordIter, wanted: &[u8]) -> Result<usize, String> {
    if wanted.iter().all(|bits| *bits == 0) {
        return Ok(0);
    }
    let mut frames = frames_of(records);
    let mut number = 0;
    let mut sent = 0;
    while let Some(frame) = frames.next().await {
        if wanted.get(number / 8).is_some_and(|bits| bits & 1 << (number % 8) != 0) {
            stream.write_frame(frame).await.map_err(text)?;
            sent += 1;
        }
        number += 1;
    }
    frames.end().await.map(|()| sent)
}

fn frames_of(records: RecordIter) -> Frames {
    Frames::from_reader(move |take| read_out(records, take).map_err(|error| error.to_string()))
}

/// Receives a snapshot from a leader: stores the missing chunks, and asks the core whether to
/// install it.
pub(super) async fn on_snapshot(
    context: &TaskContext,
    stream: &mut BulkStream,
    from: NodeId,
    term: u64,
    meta: SnapshotMeta,
) -> Result<(), NetError> {
    let staged = match context.receiving.try_lock() {
        Ok(_turn) => receive(context, stream, &meta).await?,
        Err(_) => Err("this node is already receiving another snapshot".into()),
    };
    match staged {
        Ok(()) => {
            context.loop_sender.event(Event::SnapshotStaged { from, term: Term(term), meta });
            answer(stream, BulkReply::Done).await
        }
        Err(reason) => {
            let from = context.name_of(from);
            tracing::warn!(%from, reason, "a snapshot was not received completely; the received chunks are kept");
            answer(stream, BulkReply::Refused(reason)).await
        }
    }
}

async fn receive(
    context: &TaskContext,
    stream: &mut BulkStream,
    meta: &SnapshotMeta,
) -> Result<Result<(), String>, NetError> {
    let manifest = match receive_list(stream).await? {
        Ok(manifest) => manifest,
        Err(reason) => return Ok(Err(reason)),
    };
    let incoming = context.incoming.clone();
    let incoming_snapshot = match blocking(move || IncomingSnapshot::begin(&incoming, manifest)).await {
        Ok(incoming_snapshot) => incoming_snapshot,
        Err(error) => return Ok(Err(error.to_string())),
    };
    let missing = incoming_snapshot.missing();
    stream.write_frame(BulkReply::Wanted { chunks: incoming_snapshot.wanted() }.encode().into()).await?;
    let (chunks, mut waiting) = mpsc::channel::<Bytes>(FRAMES_WAITING);
    let at = meta.position;
    let writing = tokio::task::spawn_blocking(move || {
        let mut incoming_snapshot = incoming_snapshot;
        while let Some(chunk) = waiting.blocking_recv() {
            incoming_snapshot.take(&chunk)?;
        }
        incoming_snapshot.stage(at)
    });
    let mut cut = Ok(());
    for _ in 0..missing {
        match stream.read_frame().await {
            Ok(Some(chunk)) if chunk.len() <= FRAME_BYTES_MAX => {
                if chunks.send(chunk).await.is_err() {
                    break;
                }
            }
            Ok(_) => break,
            Err(error) => {
                cut = Err(error);
                break;
            }
        }
    }
    drop(chunks);
    let written = match writing.await {
        Ok(written) => written.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    cut.map(|()| written)
}

async fn receive_list(stream: &mut BulkStream) -> Result<Result<Manifest, String>, NetError> {
    let mut manifest = Manifest::default();
    while let Some(frame) = stream.read_frame().await? {
        match manifest.take(frame) {
            Ok(false) => {}
            Ok(true) => return Ok(Ok(manifest)),
            Err(reason) => return Ok(Err(reason.into())),
        }
    }
    Ok(Err("the list of chunks ended early".into()))
}

/// Receives a snapshot from these frames, those of the manifest and then the chunks, and reads it
/// as for an installation. Returns the number of records. For the fuzz tests of the decoders.
pub fn receive_snapshot(incoming: &Path, frames: impl IntoIterator<Item = Bytes>) -> Result<usize, String> {
    let mut manifest = Manifest::default();
    let mut frames = frames.into_iter();
    while !manifest.take(frames.next().ok_or("the list of chunks ended early")?)? {}
    let io = |error: std::io::Error| error.to_string();
    let mut incoming_snapshot = IncomingSnapshot::begin(incoming, manifest).map_err(io)?;
    let missing = incoming_snapshot.missing();
    for chunk in frames.take(missing) {
        incoming_snapshot.take(&chunk).map_err(io)?;
    }
    incoming_snapshot.stage(Position::ZERO).map_err(io)?;
    read_staged(incoming)
}

/// Reads a staged snapshot from the disk in the same way.
pub fn read_staged(incoming: &Path) -> Result<usize, String> {
    let records = incoming::read(&staged_path(incoming, Position::ZERO));
    records
        .map(|record| record.map_err(|error| error.to_string()))
        .try_fold(0, |count, record| record.map(|_| count + 1))
}

/// Discards a staged snapshot that is not needed.
pub(crate) async fn discard(path: PathBuf) {
    blocking(move || incoming::release(Path::new(&path))).await;
}
