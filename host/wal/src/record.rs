//! Encodes and decodes the log's file format: segment headers, batch headers and entries. Keep this
//! file and `FORMAT.md` in sync.
//!
//! Decoding validates every length and never panics. This module does no I/O.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use outboard_raft::{Entry, HardState, Index, Membership, NodeId, Payload, Position, SplitMix64, Term};

/// Maximum size of a command in an entry, in bytes. The node must reject larger ones before they
/// reach the log.
pub const ENTRY_BYTES_MAX: usize = 272 << 20;

/// Format version in the header of every segment.
pub(crate) const FORMAT: u32 = 1;
pub(crate) const SEGMENT_HEADER_BYTES: u32 = 64;
pub(crate) const BATCH_HEADER_BYTES: u32 = 96;
pub(crate) const ENTRY_HEADER_BYTES: usize = 25;
/// Alignment of batches, in bytes. It makes it possible to search for the batches after a damaged
/// one.
pub(crate) const ALIGN: u32 = 8;

const MAGIC: [u8; 8] = *b"OUTBDWAL";
const KIND_NOOP: u8 = 0;
const KIND_COMMAND: u8 = 1;
const KIND_MEMBERSHIP: u8 = 2;

/// Header of a segment. It is written once and is durable before the file gets the name of a
/// segment.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct SegmentHeader {
    pub(crate) cluster: u128,
    pub(crate) segment: u32,
    pub(crate) capacity: u32,
}

/// Why a segment header was rejected.
#[derive(Debug, Eq, PartialEq)]
pub(crate) enum BadHeader {
    Damaged,
    Version(u32),
}

impl SegmentHeader {
    /// Returns the value at the start of every batch in this segment. A reused file gets a new
    /// segment number and therefore a new salt, so its old batches are never mistaken for new ones.
    pub(crate) fn salt(&self) -> u64 {
        let folded = (self.cluster as u64) ^ ((self.cluster >> 64) as u64).rotate_left(32);
        SplitMix64::mix(SplitMix64::mix(folded) ^ u64::from(self.segment))
    }

    pub(crate) fn encode(&self) -> [u8; SEGMENT_HEADER_BYTES as usize] {
        let mut bytes = [0; SEGMENT_HEADER_BYTES as usize];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&FORMAT.to_le_bytes());
        bytes[16..32].copy_from_slice(&self.cluster.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.segment.to_le_bytes());
        bytes[36..40].copy_from_slice(&self.capacity.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.salt().to_le_bytes());
        let crc = crc32c(&bytes);
        bytes[12..16].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8; SEGMENT_HEADER_BYTES as usize]) -> Result<SegmentHeader, BadHeader> {
        let mut unsigned = *bytes;
        unsigned[12..16].fill(0);
        if bytes[..8] != MAGIC || crc32c(&unsigned) != u32_at(bytes, 12) {
            return Err(BadHeader::Damaged);
        }
        if u32_at(bytes, 8) != FORMAT {
            return Err(BadHeader::Version(u32_at(bytes, 8)));
        }
        let mut cluster = [0; 16];
        cluster.copy_from_slice(&bytes[16..32]);
        let header = SegmentHeader {
            cluster: u128::from_le_bytes(cluster),
            segment: u32_at(bytes, 32),
            capacity: u32_at(bytes, 36),
        };
        if header.salt() == u64_at(bytes, 40) { Ok(header) } else { Err(BadHeader::Damaged) }
    }
}

/// How a batch changes the log.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum BatchKind {
    /// Truncates the log after `prev` and appends the entries of the batch.
    Append,
    /// Empties the log, which then starts after `base`. Written when a snapshot is installed.
    Reset,
    /// Ends a segment. The next segment is durable before this batch is written.
    Close,
}

/// Header of a batch. Every header contains the complete hard state and the base, so the last valid
/// batch defines them.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct BatchHeader {
    pub(crate) kind: BatchKind,
    /// Offset of this header in its segment, in bytes.
    pub(crate) offset: u32,
    /// Offset up to which the segment was durable before this batch was written.
    pub(crate) durable_to: u32,
    /// The epoch: how many times the log had been recovered. It distinguishes batches written after
    /// a torn tail was cut off from the batches of that tail.
    pub(crate) epoch: u64,
    pub(crate) entries: u32,
    /// Size of the payload after the header, a multiple of [`ALIGN`].
    pub(crate) payload_bytes: u32,
    pub(crate) payload_crc: u32,
    pub(crate) hard_state: HardState,
    pub(crate) base: Position,
    /// Position of the entry before the first entry of this batch.
    pub(crate) prev: Position,
}

impl BatchHeader {
    pub(crate) fn encode(&self, salt: u64) -> [u8; BATCH_HEADER_BYTES as usize] {
        let mut bytes = [0; BATCH_HEADER_BYTES as usize];
        bytes[..8].copy_from_slice(&salt.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.payload_crc.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.offset.to_le_bytes());
        bytes[20..24].copy_from_slice(&self.durable_to.to_le_bytes());
        bytes[24..28].copy_from_slice(&self.payload_bytes.to_le_bytes());
        bytes[28..32].copy_from_slice(&self.entries.to_le_bytes());
        bytes[32..40].copy_from_slice(&self.epoch.to_le_bytes());
        bytes[40] = match self.kind {
            BatchKind::Append => 1,
            BatchKind::Reset => 2,
            BatchKind::Close => 3,
        };
        bytes[41] = u8::from(self.hard_state.vote.is_some());
        bytes[48..56].copy_from_slice(&self.hard_state.term.0.to_le_bytes());
        bytes[56..64].copy_from_slice(&self.hard_state.vote.map_or(0, |vote| vote.0).to_le_bytes());
        bytes[64..72].copy_from_slice(&self.base.index.0.to_le_bytes());
        bytes[72..80].copy_from_slice(&self.base.term.0.to_le_bytes());
        bytes[80..88].copy_from_slice(&self.prev.index.0.to_le_bytes());
        bytes[88..96].copy_from_slice(&self.prev.term.0.to_le_bytes());
        // The checksum includes the salt. Otherwise a header torn right after the salt could
        // combine with the rest of an old header in a reused file.
        let crc = crc32c(&bytes);
        bytes[8..12].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes the header at this offset of the segment with this salt. Returns `None` if there is
    /// no valid one.
    pub(crate) fn decode(salt: u64, offset: u32, bytes: &[u8; BATCH_HEADER_BYTES as usize]) -> Option<BatchHeader> {
        if u64_at(bytes, 0) != salt || u32_at(bytes, 16) != offset {
            return None;
        }
        let mut unsigned = *bytes;
        unsigned[8..12].fill(0);
        if crc32c(&unsigned) != u32_at(bytes, 8) {
            return None;
        }
        let kind = match bytes[40] {
            1 => BatchKind::Append,
            2 => BatchKind::Reset,
            3 => BatchKind::Close,
            _ => return None,
        };
        let vote = (bytes[41] != 0).then(|| NodeId(u64_at(bytes, 56)));
        Some(BatchHeader {
            kind,
            offset,
            durable_to: u32_at(bytes, 20),
            epoch: u64_at(bytes, 32),
            entries: u32_at(bytes, 28),
            payload_bytes: u32_at(bytes, 24),
            payload_crc: u32_at(bytes, 12),
            hard_state: HardState { term: Term(u64_at(bytes, 48)), vote },
            base: position_at(bytes, 64),
            prev: position_at(bytes, 80),
        })
    }
}

/// Header of an entry, which is enough to skip the entry without reading its payload.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct EntryHeader {
    crc: u32,
    kind: u8,
    pub(crate) payload_bytes: u32,
    pub(crate) position: Position,
}

impl EntryHeader {
    /// Returns `None` if the bytes cannot be the header of an entry.
    pub(crate) fn decode(bytes: &[u8]) -> Option<EntryHeader> {
        if bytes.len() < ENTRY_HEADER_BYTES || bytes[24] > KIND_MEMBERSHIP {
            return None;
        }
        let payload_bytes = u32_at(bytes, 4);
        let header =
            EntryHeader { crc: u32_at(bytes, 0), kind: bytes[24], payload_bytes, position: position_at(bytes, 8) };
        (payload_bytes as usize <= ENTRY_BYTES_MAX).then_some(header)
    }

    /// Returns the size of the header and the payload together.
    pub(crate) fn entry_bytes(&self) -> usize {
        ENTRY_HEADER_BYTES + self.payload_bytes as usize
    }
}

/// Returns the number of bytes that [`encode_entry`] writes.
pub(crate) fn entry_bytes(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        Payload::Noop => 0,
        Payload::Command(command) => command.len(),
        Payload::Membership(membership) => {
            let sets: usize = sets(membership).iter().map(|set| 4 + 8 * set.len()).sum();
            sets + 4 + 16 * membership.joining.len()
        }
    };
    assert!(payload <= ENTRY_BYTES_MAX, "an entry above the limit must be refused before it reaches the log");
    ENTRY_HEADER_BYTES + payload
}

/// Appends an encoded entry to the buffer.
pub(crate) fn encode_entry(buffer: &mut Vec<u8>, entry: &Entry) {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; ENTRY_HEADER_BYTES]);
    let kind = match &entry.payload {
        Payload::Noop => KIND_NOOP,
        Payload::Command(command) => {
            buffer.extend_from_slice(command);
            KIND_COMMAND
        }
        Payload::Membership(membership) => {
            encode_membership(buffer, membership);
            KIND_MEMBERSHIP
        }
    };
    let bytes = &mut buffer[start..];
    let payload_bytes = u32::try_from(bytes.len() - ENTRY_HEADER_BYTES).expect("an entry is below its limit");
    bytes[4..8].copy_from_slice(&payload_bytes.to_le_bytes());
    bytes[8..16].copy_from_slice(&entry.index.0.to_le_bytes());
    bytes[16..24].copy_from_slice(&entry.term.0.to_le_bytes());
    bytes[24] = kind;
    let crc = crc32c(&bytes[4..]);
    bytes[..4].copy_from_slice(&crc.to_le_bytes());
}

/// Decodes the entry that occupies exactly these bytes, or returns what is wrong with them.
pub(crate) fn decode_entry(bytes: &[u8]) -> Result<Entry, &'static str> {
    let header = EntryHeader::decode(bytes).ok_or("there is no valid entry header")?;
    if bytes.len() != header.entry_bytes() || crc32c(&bytes[4..]) != header.crc {
        return Err("the checksum of the entry does not match");
    }
    let payload = &bytes[ENTRY_HEADER_BYTES..];
    let payload = match header.kind {
        KIND_NOOP if payload.is_empty() => Payload::Noop,
        KIND_COMMAND => Payload::Command(Arc::from(payload)),
        KIND_MEMBERSHIP => {
            Payload::Membership(Box::new(decode_membership(payload).ok_or("the membership entry is invalid")?))
        }
        _ => return Err("the payload does not fit the kind of the entry"),
    };
    Ok(Entry { index: header.position.index, term: header.position.term, payload })
}

fn encode_membership(buffer: &mut Vec<u8>, membership: &Membership) {
    for set in sets(membership) {
        let count = u32::try_from(set.len()).expect("a membership fits an entry");
        buffer.extend_from_slice(&count.to_le_bytes());
        for node in set {
            buffer.extend_from_slice(&node.0.to_le_bytes());
        }
    }
    let count = u32::try_from(membership.joining.len()).expect("a membership fits an entry");
    buffer.extend_from_slice(&count.to_le_bytes());
    for (node, replaced) in &membership.joining {
        buffer.extend_from_slice(&node.0.to_le_bytes());
        buffer.extend_from_slice(&replaced.unwrap_or(*node).0.to_le_bytes());
    }
}

fn decode_membership(mut bytes: &[u8]) -> Option<Membership> {
    let mut next_set = || -> Option<BTreeSet<NodeId>> {
        let (count, rest) = bytes.split_at_checked(4)?;
        let (ids, rest) = rest.split_at_checked((u32_at(count, 0) as usize).checked_mul(8)?)?;
        bytes = rest;
        Some(ids.as_chunks::<8>().0.iter().map(|id| NodeId(u64_at(id, 0))).collect())
    };
    let [voters, outgoing, learners, learners_next] = [next_set()?, next_set()?, next_set()?, next_set()?];
    let (count, pairs) = bytes.split_at_checked(4)?;
    if pairs.len() != (u32_at(count, 0) as usize).checked_mul(16)? {
        return None;
    }
    let pair = |pair: &[u8; 16]| {
        let node = NodeId(u64_at(pair, 0));
        let replaced = NodeId(u64_at(pair, 8));
        (node, (replaced != node).then_some(replaced))
    };
    let joining = pairs.as_chunks().0.iter().map(pair).collect();
    Some(Membership { voters, outgoing, learners, learners_next, joining })
}

/// Returns the node sets of a membership in the order in which they are written.
fn sets(membership: &Membership) -> [&BTreeSet<NodeId>; 4] {
    [&membership.voters, &membership.outgoing, &membership.learners, &membership.learners_next]
}

/// Computes the CRC-32C (Castagnoli) checksum, as in iSCSI.
pub(crate) fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Rounds up to the next multiple of [`ALIGN`].
pub(crate) fn padded(bytes: usize) -> usize {
    bytes.next_multiple_of(ALIGN as usize)
}

fn position_at(bytes: &[u8], at: usize) -> Position {
    Position { index: Index(u64_at(bytes, at)), term: Term(u64_at(bytes, at + 8)) }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(array(bytes, at..at + 4))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(array(bytes, at..at + 8))
}

fn array<const N: usize>(bytes: &[u8], range: Range<usize>) -> [u8; N] {
    bytes[range].try_into().expect("the range has the array's length")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(payload: Payload) -> Entry {
        Entry { index: Index(7), term: Term(3), payload }
    }

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn entries() -> Vec<Entry> {
        let membership = Membership {
            voters: nodes(&[1, 2, 3]),
            outgoing: nodes(&[1]),
            learners: nodes(&[5, 6]),
            learners_next: nodes(&[9]),
            joining: [(NodeId(5), None), (NodeId(6), Some(NodeId(2)))].into(),
        };
        vec![
            entry(Payload::Noop),
            entry(Payload::Command(Arc::from(&b""[..]))),
            entry(Payload::Command(Arc::from(&b"SET a 1"[..]))),
            entry(Payload::Membership(Box::new(membership))),
        ]
    }

    #[test]
    fn the_checksum_is_castagnoli() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
    }

    #[test]
    fn an_entry_reads_back_and_no_flipped_bit_passes() {
        for entry in entries() {
            let mut bytes = Vec::new();
            encode_entry(&mut bytes, &entry);
            assert_eq!(bytes.len(), entry_bytes(&entry));
            assert_eq!(decode_entry(&bytes), Ok(entry));
            for bit in 0..bytes.len() * 8 {
                bytes[bit / 8] ^= 1 << (bit % 8);
                assert!(decode_entry(&bytes).is_err(), "bit {bit}");
                bytes[bit / 8] ^= 1 << (bit % 8);
            }
        }
    }

    #[test]
    fn a_truncated_entry_is_an_error() {
        for entry in entries() {
            let mut bytes = Vec::new();
            encode_entry(&mut bytes, &entry);
            for end in 0..bytes.len() {
                assert!(decode_entry(&bytes[..end]).is_err());
            }
        }
    }

    #[test]
    fn a_membership_with_a_lying_count_is_refused() {
        for count in [1u32, 2, u32::MAX] {
            let mut bytes = vec![0; 16];
            bytes[..4].copy_from_slice(&count.to_le_bytes());
            assert_eq!(decode_membership(&bytes), None);
        }
    }

    #[test]
    fn a_batch_header_is_valid_only_with_its_own_offset_and_salt() {
        let header = BatchHeader {
            kind: BatchKind::Append,
            offset: 64,
            durable_to: 64,
            epoch: 2,
            entries: 1,
            payload_bytes: 32,
            payload_crc: 5,
            hard_state: HardState { term: Term(4), vote: Some(NodeId(0)) },
            base: Position { index: Index(1), term: Term(1) },
            prev: Position { index: Index(6), term: Term(3) },
        };
        let mut bytes = header.encode(11);
        assert_eq!(BatchHeader::decode(11, 64, &bytes), Some(header));
        assert_eq!(BatchHeader::decode(12, 64, &bytes), None);
        assert_eq!(BatchHeader::decode(11, 72, &bytes), None);
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(BatchHeader::decode(11, 64, &bytes), None, "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }

    #[test]
    fn a_header_that_is_torn_after_its_salt_is_invalid_even_if_an_old_header_follows() {
        let header = BatchHeader {
            kind: BatchKind::Append,
            offset: 64,
            durable_to: 64,
            epoch: 1,
            entries: 0,
            payload_bytes: 0,
            payload_crc: 0,
            hard_state: HardState { term: Term(1), vote: None },
            base: Position { index: Index(0), term: Term(0) },
            prev: Position { index: Index(0), term: Term(0) },
        };
        let mut bytes = header.encode(11);
        bytes[..8].copy_from_slice(&12u64.to_le_bytes());
        assert_eq!(BatchHeader::decode(12, 64, &bytes), None);
    }

    #[test]
    fn a_segment_header_reads_back_and_a_file_used_again_has_another_salt() {
        let header = SegmentHeader { cluster: 3 << 64 | 5, segment: 9, capacity: 4096 };
        let mut bytes = header.encode();
        assert_eq!(SegmentHeader::decode(&bytes), Ok(header.clone()));
        assert_ne!(header.salt(), SegmentHeader { segment: 10, ..header.clone() }.salt());
        assert_ne!(header.salt(), SegmentHeader { cluster: 5 << 64 | 3, ..header }.salt());
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(SegmentHeader::decode(&bytes), Err(BadHeader::Damaged), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }

    #[test]
    fn a_newer_format_is_named() {
        let mut bytes = SegmentHeader { cluster: 1, segment: 1, capacity: 4096 }.encode();
        bytes[8] = 2;
        bytes[12..16].fill(0);
        let crc = crc32c(&bytes);
        bytes[12..16].copy_from_slice(&crc.to_le_bytes());
        assert_eq!(SegmentHeader::decode(&bytes), Err(BadHeader::Version(2)));
    }
}
