//! Encodes and decodes what nodes send: bases and entries. Format 1 stores them as they are.

use bytes::Bytes;
use outboard_raft::{Entry, Index, NodeId, Payload, Term};
use outboard_state::backup::BackupError;
use outboard_state::backup::piece::{Piece, Pieces};
use outboard_state::control::{InitialMembers, Member};
use outboard_state::snapshot::{self, StagedFrames};
use outboard_store::{RecordIter, StoreError, Table};
use outboard_wire::bulk::LogPoint;
use outboard_wire::command::Digest;
use outboard_wire::limits::COMPONENT_BYTES_MAX;
use outboard_wire::peer::WireMembership;
use outboard_wire::{Blob, numbered};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::{self, Read};

const MAGIC: &[u8; 16] = b"OUTBOARD-ARCHIVE";
pub(super) const VERSION: u8 = 2;

pub(super) const FIRST_HEAD: u8 = 1;
pub(super) const BASE: u8 = 2;
const ENGINE: u8 = 3;
const FRAME: u8 = 4;
pub(super) const SEGMENT: u8 = 5;
pub(super) const ENTRIES: u8 = 6;
pub(super) const CLUSTER: u8 = 7;
pub(super) const HEAD: u8 = 8;
pub(super) const BASE_LABEL: u8 = 9;
pub(super) const CHUNK: u8 = 10;
pub(super) const BASE_END: u8 = 11;
pub(super) const SEGMENT_LABEL: u8 = 12;
pub(super) const BATCH: u8 = 13;
pub(super) const DEADLINE: u8 = 14;
pub(super) const LINK: u8 = 15;

pub(super) const OTHER_CLUSTER: &str = "it is of another cluster";
pub(super) const OTHER_HISTORY: &str = "it is of another history of the cluster than the files beside it";
pub(super) const OTHER_CONTENT: &str = "its content does not match its label";

/// Maximum length of the content of a piece, in bytes. It is part of the format. Before format
/// level 8, no piece has more than 128 MiB.
pub(super) const PIECE_BYTES_MAX: usize = 336 << 20;
const _: () = assert!(outboard_wal::ENTRY_BYTES_MAX + COMPONENT_BYTES_MAX <= PIECE_BYTES_MAX);
/// A batch ends when its pieces have reached this size before compression, in bytes.
pub(super) const BATCH_BYTES: usize = 8 << 20;
/// No log reaches this index.
const INDEX_MAX: u64 = 1 << 53;

/// The content of the file `head` in format 1.
#[derive(Copy, Clone, Debug, Serialize, Deserialize)]
pub(super) struct FirstHead {
    pub(super) cluster: u128,
    pub(super) synced: LogPoint,
}

/// The first piece of a segment.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct SegmentHeader {
    pub(super) cluster: u128,
    pub(super) after: LogPoint,
    pub(super) run: Run,
}

/// Where the follower began to receive the log without a gap.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Run {
    /// The index before the first entry.
    pub(super) since: u64,
    /// The last index of the run before. If there was none, it is 0, or `since` in format 1.
    pub(super) previous_end: u64,
}

/// The first piece of a base.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct BaseHeader {
    pub(super) cluster: u128,
    pub(super) at: LogPoint,
    /// Id, name and address. They are the directory of a state that has none.
    founders: Vec<(u64, String, String)>,
    engines: Vec<Digest>,
}

impl BaseHeader {
    pub(super) fn founders(&self) -> InitialMembers {
        self.founders.iter().cloned().map(|(node, name, address)| (NodeId(node), Member { name, address })).collect()
    }
}

/// The version of a file that begins with a piece of this kind.
fn version(kind: u8) -> u8 {
    if kind < CLUSTER { 1 } else { VERSION }
}

/// Encodes the beginning of a file.
pub(super) fn begin(kind: u8, header: &impl Serialize) -> Vec<u8> {
    [&MAGIC[..], &[version(kind)], &Piece::of(kind, &encode(header))].concat()
}

/// Reads the beginning of a file.
pub(super) fn open<R: Read, T: DeserializeOwned>(source: R, kind: u8) -> Result<(T, Pieces<R>), BackupError> {
    // The largest piece can end a nearly full batch, which packing can enlarge a little.
    let mut pieces = Pieces::new(source, PIECE_BYTES_MAX + 2 * BATCH_BYTES).after_magic(MAGIC, version(kind))?;
    let (found, content) = pieces.require()?;
    match postcard::take_from_bytes(&content) {
        Ok((header, [])) if found == kind => Ok((header, pieces)),
        Ok(_) | Err(_) => Err(pieces.damaged("the description cannot be decoded")),
    }
}

/// Checks that a file is of the archive's cluster, if that is known, and was not renamed.
pub(super) fn check_label(own: Option<u128>, cluster: u128, fits_name: bool) -> Result<(), &'static str> {
    if own.is_some_and(|own| own != cluster) {
        return Err(OTHER_CLUSTER);
    }
    if fits_name { Ok(()) } else { Err("it was written under another name") }
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("postcard can encode all parts of an archive")
}

/// Says what is wrong with a file, and where.
pub(super) fn reason(error: &BackupError) -> String {
    match error {
        BackupError::Foreign => "it does not begin like a file of an archive".to_owned(),
        BackupError::Newer(version) => format!("it has the unknown format {version}"),
        BackupError::Cut { bytes, .. } => format!("it is cut off after {bytes} bytes"),
        BackupError::Damaged { what, piece_at } => format!("{what}, in the piece that begins at byte {piece_at}"),
        BackupError::Io(error) => error.to_string(),
    }
}

/// Passes the bytes of a base to `take`, and ends early if that returns false. The error is the
/// reason why the base cannot be completed.
pub(crate) fn write_base(
    (cluster, at): (u128, LogPoint),
    founders: &InitialMembers,
    (engines, component): (Vec<Digest>, impl Fn(&Digest) -> Option<Vec<u8>>),
    records: RecordIter,
    mut take: impl FnMut(Bytes) -> bool,
) -> Result<(), String> {
    let founders = founders.iter().map(|(node, it)| (node.0, it.name.clone(), it.address.clone())).collect();
    let header = BaseHeader { cluster, at, founders, engines };
    if !take(begin(BASE, &header).into()) {
        return Ok(());
    }
    for digest in &header.engines {
        let bytes = component(digest).ok_or_else(|| format!("the node does not have the engine {}", digest.short()))?;
        if !take(Piece::of(ENGINE, &bytes)) {
            return Ok(());
        }
    }
    snapshot::read_out(records, |frame| take(Piece::of(FRAME, &frame))).map_err(|error| error.to_string())
}

/// Reads a base: first its engines, then its records.
pub(super) struct BaseReader<R> {
    pub(super) header: BaseHeader,
    pieces: Pieces<R>,
    engines_read: usize,
}

impl<R: Read> BaseReader<R> {
    pub(super) fn open(source: R) -> Result<BaseReader<R>, BackupError> {
        open(source, BASE).map(|(header, pieces)| BaseReader { header, pieces, engines_read: 0 })
    }

    /// Returns the next component, or `None` where the records begin.
    pub(super) fn engine(&mut self) -> Result<Option<Bytes>, BackupError> {
        let Some(digest) = self.header.engines.get(self.engines_read) else { return Ok(None) };
        let (kind, component) = self.pieces.require()?;
        if kind != ENGINE || *blake3::hash(&component).as_bytes() != digest.0 {
            return Err(self.pieces.damaged("it is not the listed engine"));
        }
        self.engines_read += 1;
        Ok(Some(component))
    }

    /// The records. If anything is wrong, the last item is a [`StoreError::Snapshot`].
    pub(super) fn records(self) -> impl Iterator<Item = Result<(Table, Bytes, Bytes), StoreError>> {
        let mut pieces = self.pieces;
        let mut frame = move || {
            let (kind, frame) = pieces.require()?;
            if kind != FRAME || frame.first() == Some(&snapshot::END) && pieces.read()?.is_some() {
                return Err(pieces.damaged("the kind of the piece is wrong"));
            }
            Ok(frame)
        };
        StagedFrames::new(std::iter::repeat_with(move || frame().map_err(|error| io::Error::other(reason(&error)))))
    }

    /// Reads the rest. The error says what is wrong.
    pub(super) fn verify(mut self) -> Result<LogPoint, String> {
        while self.engine().map_err(|error| reason(&error))?.is_some() {}
        let at = self.header.at;
        match self.records().find_map(Result::err) {
            None => Ok(at),
            Some(StoreError::Snapshot { what }) => Err(what),
            Some(error) => Err(error.to_string()),
        }
    }
}

/// An entry, and the log's time after it.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Logged {
    /// The entry.
    pub entry: Entry,
    /// In milliseconds since 1970.
    pub time_ms: u64,
}

impl Logged {
    /// The moment after this entry.
    pub fn point(&self) -> LogPoint {
        LogPoint { index: self.entry.index.0, term: self.entry.term.0, time_ms: self.time_ms }
    }

    /// The encoded command, unless this is an entry of Raft itself.
    pub fn command(&self) -> Option<&[u8]> {
        if let Payload::Command(bytes) = &self.entry.payload { Some(bytes) } else { None }
    }
}

/// The content of one piece of the log. A piece without entries only shows that a node is there.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Entries {
    /// The entry before the first one.
    pub after: LogPoint,
    /// Consecutive entries.
    pub entries: Vec<Logged>,
    /// The component of the engine to which the last entry changes.
    pub engine: Option<Vec<u8>>,
    /// The node's hash chain after the last entry.
    pub chain: Option<[u8; 32]>,
}

#[derive(Serialize, Deserialize)]
struct StoredEntries<'a> {
    after: LogPoint,
    /// Term, time and payload.
    #[serde(borrow)]
    entries: Vec<(u64, u64, StoredPayload<'a>)>,
    #[serde(borrow)]
    engine: Option<Blob<'a>>,
    chain: Option<[u8; 32]>,
}

enum StoredPayload<'a> {
    Noop,
    Command(Blob<'a>),
    Membership(WireMembership),
}

numbered!(StoredPayload<'a> {
    0 => Noop,
    1 => Command(bytes),
    2 => Membership(membership),
});

impl Entries {
    /// The moment after all entries.
    pub fn last(&self) -> LogPoint {
        self.entries.last().map_or(self.after, Logged::point)
    }

    /// Keeps only the entries after the index `after`, up to `last`.
    pub(super) fn between(mut self, after: u64, last: u64) -> Entries {
        if self.last().index > last {
            self.entries.retain(|logged| logged.entry.index.0 <= last);
            (self.engine, self.chain) = (None, None);
        }
        let seen = self.entries.partition_point(|logged| logged.entry.index.0 <= after);
        self.after = self.entries.drain(..seen).next_back().map_or(self.after, |logged| logged.point());
        self
    }

    /// Encodes the piece.
    pub fn to_piece(&self) -> Bytes {
        let entries = self.entries.iter().map(|Logged { entry, time_ms }| {
            let payload = match &entry.payload {
                Payload::Noop => StoredPayload::Noop,
                Payload::Command(bytes) => StoredPayload::Command(Blob(bytes)),
                Payload::Membership(membership) => StoredPayload::Membership(WireMembership::from(&**membership)),
            };
            (entry.term.0, *time_ms, payload)
        });
        let engine = self.engine.as_deref().map(Blob);
        let stored = StoredEntries { after: self.after, entries: entries.collect(), engine, chain: self.chain };
        Piece::of(ENTRIES, &encode(&stored))
    }

    /// Decodes the content of a piece.
    pub fn decode(content: &[u8]) -> Option<Entries> {
        let (StoredEntries { after, entries, engine, chain }, []) = postcard::take_from_bytes(content).ok()? else {
            return None;
        };
        if after.index > INDEX_MAX {
            return None;
        }
        let entries = (after.index + 1..).zip(entries).map(|(index, (term, time_ms, payload))| {
            let payload = match payload {
                StoredPayload::Noop => Payload::Noop,
                StoredPayload::Command(bytes) => Payload::Command(bytes.0.into()),
                StoredPayload::Membership(membership) => Payload::Membership(Box::new(membership.into())),
            };
            Logged { entry: Entry { index: Index(index), term: Term(term), payload }, time_ms }
        });
        Some(Entries { after, entries: entries.collect(), engine: engine.map(|bytes| bytes.0.to_vec()), chain })
    }
}

/// Reads a segment.
pub(super) struct SegmentReader<R> {
    pub(super) header: SegmentHeader,
    /// The last entry that was read.
    pub(super) end: LogPoint,
    pub(super) pieces: Pieces<R>,
}

impl<R: Read> SegmentReader<R> {
    pub(super) fn open(source: R) -> Result<SegmentReader<R>, BackupError> {
        let (header, pieces): (SegmentHeader, _) = open(source, SEGMENT)?;
        Ok(SegmentReader { header, end: header.after, pieces })
    }

    /// Returns the next entries, or `None` at the end of the file.
    pub(super) fn read(&mut self) -> Result<Option<Entries>, BackupError> {
        let Some((kind, content)) = self.pieces.read()? else { return Ok(None) };
        let entries = Entries::decode(&content).filter(|entries| kind == ENTRIES && entries.after == self.end);
        let entries = entries.ok_or_else(|| self.pieces.damaged("it does not continue the log"))?;
        self.end = entries.last();
        Ok(Some(entries))
    }
}

/// Whether these bytes are an intact file of an archive. For the fuzz tests of the decoders.
pub fn check_file(bytes: &[u8]) -> bool {
    let is_segment = |mut segment: SegmentReader<&[u8]>| {
        std::iter::from_fn(|| segment.read().transpose()).all(|entries| entries.is_ok())
    };
    open::<_, FirstHead>(bytes, FIRST_HEAD).is_ok()
        || SegmentReader::open(bytes).is_ok_and(is_segment)
        || BaseReader::open(bytes).is_ok_and(|base| base.verify().is_ok())
}
