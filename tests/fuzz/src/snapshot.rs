//! A received snapshot. The input is a list of frames, each after its length (2 bytes). The first
//! byte selects their meaning:
//!
//! - Even, below 128: records, and the last frame.
//! - Odd, below 128: records. A matching last frame is generated, so that the records are parsed
//!   and not only hashed.
//! - Even, from 128 on: the frames of a manifest, then the chunks that it lists.
//! - Odd, from 128 on: chunks. A matching manifest is generated.

use bytes::Bytes;
use outboard_node::stepped::{Now, Settings, SteppedNode, receive_snapshot};
use outboard_raft::{Membership, NodeId, Position, SnapshotMeta, Term};
use outboard_sandbox::{Limits, Sandbox};
use outboard_store::MemoryStore;
use outboard_wal::MemDisk;
use std::cell::RefCell;
use std::sync::Arc;

const NOW: Now = Now { wall_ms: 1_700_000_000_000, mono_us: 0 };

thread_local! {
    static NODE: RefCell<SteppedNode> = RefCell::new(node());
}

/// Receives a snapshot.
pub fn receive(bytes: &[u8]) -> bool {
    match bytes.first() {
        Some(kind @ 128..) => receive_chunks(*kind, split(&bytes[1..])),
        Some(..128) | None => stage(bytes),
    }
}

/// Receives frames from a node of an earlier release.
fn receive_chunks(kind: u8, frames: Vec<Bytes>) -> bool {
    let manifest = (kind % 2 == 1).then(|| [manifest_frame(&frames), last_frame(&frames, u64::from(kind % 128 / 2))]);
    receive_snapshot(manifest.into_iter().flatten().chain(frames)).is_ok()
}

/// Returns the frame of a manifest that lists these chunks.
pub fn manifest_frame(chunks: &[Bytes]) -> Bytes {
    let hashes = chunks.iter().flat_map(|chunk| *blake3::hash(chunk).as_bytes());
    std::iter::once(3).chain(hashes).collect::<Vec<u8>>().into()
}

/// Receives frames from a peer. A snapshot at the start of the log is checked like any other, but
/// contains nothing new, so it does not change the node.
fn stage(bytes: &[u8]) -> bool {
    let frames = frames(bytes);
    let meta = SnapshotMeta { position: Position::ZERO, membership: Membership::of_voters([NodeId(1)]) };
    NODE.with_borrow_mut(|node| {
        let staged = node.on_snapshot(NodeId(2), Term(0), meta, frames, NOW);
        node.flush(NOW).expect("the node does not halt");
        node.take_frames();
        staged.is_ok()
    })
}

fn frames(bytes: &[u8]) -> Vec<Bytes> {
    let Some((kind, rest)) = bytes.split_first() else { return Vec::new() };
    let mut frames = split(rest);
    if kind % 2 == 1 {
        frames.push(last_frame(&frames, u64::from(kind / 2)));
    }
    frames
}

/// Splits the input into frames.
pub(crate) fn split(mut rest: &[u8]) -> Vec<Bytes> {
    let mut frames = Vec::new();
    while let Some((length, after)) = rest.split_first_chunk() {
        let length = usize::from(u16::from_le_bytes(*length)).min(after.len());
        frames.push(Bytes::copy_from_slice(&after[..length]));
        rest = &after[length..];
    }
    frames
}

/// Returns the last frame for these frames and this number of records.
pub fn last_frame(frames: &[Bytes], records: u64) -> Bytes {
    let mut hasher = blake3::Hasher::new();
    for frame in frames {
        hasher.update(frame);
    }
    [&[2], &records.to_le_bytes()[..], hasher.finalize().as_bytes()].concat().into()
}

fn node() -> SteppedNode {
    let sandbox = Sandbox::new(Limits::default(), None).expect("the sandbox can be created");
    let engine = sandbox.admit(outboard_embedded::KV_BASIC).expect("the embedded engine is valid");
    let settings = Settings { cluster: 1, ..Settings::new(1, 2, &sandbox, &engine) };
    SteppedNode::open(settings, Box::new(MemDisk::new()), Arc::new(MemoryStore::new()), NOW)
        .expect("a node starts on empty disks")
}
