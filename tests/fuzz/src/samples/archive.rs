//! Samples of the files of an archive.

use super::Sample;
use crate::archive::{content_of, file_of};
use crate::snapshot::last_frame;
use bytes::Bytes;
use outboard_node::backup::archive::{Entries, Logged};
use outboard_raft::{Entry, Index, Membership, NodeId, Payload, Term};
use outboard_wire::bulk::LogPoint;

pub(super) fn files() -> Vec<Sample> {
    let piece = |kind: u8, content: &[u8]| [&[kind, content.len() as u8], content].concat();
    // The cluster 7, and the entry 9 of term 2 at the time 100.
    let origin = [7, 9, 2, 100];
    let membership = Payload::Membership(Box::new(Membership::of_voters([NodeId(1), NodeId(2)])));
    let entries = (10..).zip([Payload::Noop, membership, Payload::Command(b"a command"[..].into())]);
    let entries = entries.map(|(index, payload)| Entry { index: Index(index), term: Term(3), payload });
    let entries = content_of(&Entries {
        after: LogPoint { index: 9, term: 2, time_ms: 100 },
        entries: entries.map(|entry| Logged { entry, time_ms: 101 }).collect(),
        engine: Some(b"engine".to_vec()),
        chain: Some([5; 32]),
    });
    let segment = [piece(5, &[&origin[..], &[9, 4]].concat()), piece(6, &entries)].concat();
    let header = [&origin[..], b"\x01\x01\x02n1\x03h:1\x01", blake3::hash(b"engine").as_bytes()].concat();
    let frame = Bytes::from([&[1][..], &[0; 8], &[1, 0, 0, 0, 1, 0, 0, 0], b"kv"].concat());
    let end = last_frame(std::slice::from_ref(&frame), 1);
    let base = [piece(2, &header), piece(3, b"engine"), piece(4, &frame), piece(4, &end)].concat();
    vec![
        ("whole-segment", [vec![0], file_of(&segment)].concat()),
        ("entries", [vec![1], entries].concat()),
        ("head", [vec![2], piece(1, &origin)].concat()),
        ("segment", [vec![2], segment].concat()),
        ("base", [vec![2], base].concat()),
    ]
}
