//! The heads of an archive, which say whose it is and what it must contain.

use super::format::{self, CLUSTER, DEADLINE, FIRST_HEAD, FirstHead, HEAD, Run};
use super::location::{File, Location};
use super::name::{HEAD_FILE, Name};
use super::{ArchiveError, Flaw, flaw_of};
use outboard_state::backup::BackupError;
use outboard_state::backup::piece::Piece;
use outboard_wire::bulk::LogPoint;
use serde::{Deserialize, Serialize};
use std::io::Read;

/// No more of a head is read, in bytes.
const HEAD_BYTES_MAX: u64 = 16 << 20;
/// How often the heads are listed while new followers delete them.
const ATTEMPTS: usize = 5;
pub(super) const MISSING: &str = "the file is missing";

/// What one follower knows to be stored.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) cluster: u128,
    /// The last entry, and its run.
    pub(super) end: Option<(LogPoint, Run)>,
    /// The index and the epoch of each base.
    pub(super) bases: Vec<(u64, u64)>,
    /// Retention has given up all moments before this index.
    pub(super) floor: u64,
    pub(super) is_encrypted: bool,
    /// A live follower replaces this head before this time, in milliseconds since 1970. It has a piece
    /// of its own, which earlier releases do not read.
    #[serde(skip)]
    pub(super) deadline_ms: Option<u64>,
}

impl Head {
    pub(super) fn encode(&self) -> Vec<u8> {
        let deadline = self.deadline_ms.map(|time_ms| Piece::of(DEADLINE, &format::encode(&time_ms)));
        [&format::begin(HEAD, self)[..], &deadline.unwrap_or_default()].concat()
    }

    fn decode(bytes: &[u8]) -> Result<Head, BackupError> {
        let (head, mut pieces) = format::open(bytes, HEAD)?;
        let piece = pieces.read()?.filter(|(kind, _)| *kind == DEADLINE);
        Ok(Head { deadline_ms: piece.and_then(|(_, content)| postcard::from_bytes(&content).ok()), ..head })
    }
}

/// Whether the newest follower has recorded this entry in its head.
pub(crate) fn is_recorded(location: &Location, index: u64) -> Result<bool, ArchiveError> {
    Ok(Heads::load(location)?.newest.end.is_some_and(|(end, _)| end.index >= index))
}

/// All heads together.
#[derive(Default)]
pub(super) struct Heads {
    /// The cluster that the file `head` names, or else those of all other heads.
    pub(super) clusters: Vec<u128>,
    /// Whether the file `head` is intact, and keeps the releases of format 1 away.
    pub(super) is_marked: bool,
    /// The epochs that have a head, in ascending order.
    pub(super) epochs: Vec<u64>,
    /// The newest head, with the highest floor of all; encrypted if any head says so.
    pub(super) newest: Head,
    pub(super) flaw: Option<Flaw>,
    pub(super) is_empty: bool,
}

impl Heads {
    pub(super) fn load(location: &Location) -> Result<Heads, ArchiveError> {
        let mut attempts = (0..ATTEMPTS).map(|_| Heads::read(location));
        attempts.find(|heads| !matches!(heads, Err(ArchiveError::Gone))).unwrap_or(Err(ArchiveError::Gone))
    }

    fn read(location: &Location) -> Result<Heads, ArchiveError> {
        let mut heads =
            Heads { flaw: Some(location.file(HEAD_FILE).flaw(MISSING)), is_empty: true, ..Heads::default() };
        let mut owner = None;
        for object in location.list(HEAD_FILE)? {
            let file = location.file(&object.name);
            if object.name == HEAD_FILE {
                heads.flaw = flaw_of(heads.read_first(&file))?.err();
                (owner, heads.is_empty) = (heads.clusters.first().copied(), false);
            } else if let Some(Name::Head(epoch)) = Name::parse(&object.name) {
                heads.epochs.push(epoch);
                heads.is_empty = false;
                let head = Head::decode(&content(&file)?);
                match flaw_of(head.map_err(|error| file.unreadable(error)))? {
                    Ok(head) if owner.is_none_or(|owner| owner == head.cluster) => heads.add(head),
                    Ok(_) => heads.flaw = Some(file.flaw(format::OTHER_CLUSTER)),
                    Err(flaw) => heads.flaw = Some(flaw),
                }
            }
        }
        Ok(heads)
    }

    fn read_first(&mut self, file: &File) -> Result<(), ArchiveError> {
        let bytes = content(file)?;
        let head = match format::open(&bytes[..], FIRST_HEAD) {
            Ok((FirstHead { cluster, synced }, _)) => {
                Head { cluster, end: (synced.index > 0).then_some((synced, Run::default())), ..Head::default() }
            }
            Err(BackupError::Newer(format::VERSION)) => {
                let (cluster, _) = format::open(&bytes[..], CLUSTER).map_err(|error| file.unreadable(error))?;
                self.is_marked = true;
                Head { cluster, ..Head::default() }
            }
            Err(BackupError::Newer(version)) => return Err(ArchiveError::Newer(version)),
            Err(error) => return Err(file.unreadable(error)),
        };
        self.add(head);
        Ok(())
    }

    fn add(&mut self, head: Head) {
        self.clusters.push(head.cluster);
        let (floor, is_encrypted) = (head.floor.max(self.newest.floor), head.is_encrypted || self.newest.is_encrypted);
        self.newest = Head { floor, is_encrypted, ..head };
    }

    /// Whether unreadable bytes after this entry of the last segment of format 1 were never synced.
    pub(super) fn is_torn_after(&self, end: LogPoint) -> bool {
        self.flaw.is_none() && self.newest.end.is_none_or(|(synced, _)| synced.index <= end.index)
    }
}

fn content(file: &File) -> Result<Vec<u8>, ArchiveError> {
    let mut bytes = Vec::new();
    file.open()?.take(HEAD_BYTES_MAX).read_to_end(&mut bytes).map_err(|error| file.unreadable(error))?;
    Ok(bytes)
}
