//! Reads an archive, also while a follower writes to it.

use super::format::{self, BaseReader, Entries, HEAD, Head, Logged, SegmentReader, reason};
use super::{ArchiveError, Flaw, at};
use outboard_identity::ClusterId;
use outboard_state::backup::BackupError;
use outboard_wire::bulk::LogPoint;
use std::fs::File;
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};

pub(super) const HEAD_FILE: &str = "head";
const INDEX_DIGITS: usize = 20;

type Source = BufReader<File>;

/// The files that an archive had when it was opened.
#[derive(Debug)]
pub struct Archive {
    dir: PathBuf,
    /// `None` if no file tells it.
    pub(super) cluster: Option<u128>,
    head: Result<Head, Flaw>,
    /// The indexes of the bases, in ascending order.
    pub(super) bases: Vec<u64>,
    /// For each segment, the index before its first entry, in ascending order.
    pub(super) segments: Vec<u64>,
}

/// Consecutive moments that can be restored.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Span {
    /// The oldest one.
    pub first: LogPoint,
    /// The newest one.
    pub last: LogPoint,
}

/// What the check of all files has found.
#[derive(Debug, Default)]
pub struct Verified {
    /// What can be restored, oldest first.
    pub spans: Vec<Span>,
    /// The intact bases, oldest first.
    pub bases: Vec<LogPoint>,
    /// The number of intact entries.
    pub entries: u64,
    /// All gaps and all damage.
    pub flaws: Vec<Flaw>,
}

pub(super) fn base_path(dir: &Path, index: u64) -> PathBuf {
    dir.join(format!("{index:0INDEX_DIGITS$}.base"))
}

/// The segment that begins after this index.
pub(super) fn segment_path(dir: &Path, after: u64) -> PathBuf {
    dir.join(format!("{:0INDEX_DIGITS$}.log", after + 1))
}

fn index_in(name: &str, extension: &str) -> Option<u64> {
    let is_index = |digits: &&str| digits.len() == INDEX_DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit());
    name.strip_suffix(extension).filter(is_index)?.parse().ok()
}

pub(super) fn damaged(file: &Path, error: &BackupError) -> Flaw {
    Flaw::Damaged { file: file.to_owned(), reason: reason(error) }
}

/// Opens a file. `None` means that it is gone, as when the follower has dropped it.
fn open<T>(path: &Path, read: impl FnOnce(Source) -> Result<T, BackupError>) -> Result<Option<T>, BackupError> {
    match File::open(path) {
        Ok(file) => read(BufReader::new(file)).map(Some),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

impl Archive {
    /// Lists the files of an archive.
    pub fn open(dir: &Path) -> Result<Archive, ArchiveError> {
        // It is read first, so that the listed files have all that it names.
        let path = dir.join(HEAD_FILE);
        let head = open(&path, |file| format::open::<_, Head>(file, HEAD).map(|(head, _)| head));
        let (mut bases, mut segments) = (Vec::new(), Vec::new());
        for file in std::fs::read_dir(dir).map_err(at(dir))? {
            let name = file.map_err(at(dir))?.file_name();
            let name = name.to_string_lossy();
            bases.extend(index_in(&name, ".base"));
            segments.extend(index_in(&name, ".log").and_then(|first| first.checked_sub(1)));
        }
        bases.sort_unstable();
        segments.sort_unstable();
        let head = match head {
            Ok(Some(head)) => Ok(head),
            Ok(None) if bases.is_empty() && segments.is_empty() => return Err(ArchiveError::Foreign),
            Ok(None) => Err(Flaw::Damaged { file: path, reason: "the file is missing".to_owned() }),
            Err(BackupError::Newer(version)) => return Err(ArchiveError::Newer(version)),
            Err(BackupError::Io(error)) => return Err(at(&path)(error)),
            Err(error) => Err(damaged(&path, &error)),
        };
        let cluster = head.as_ref().ok().map(|head| head.cluster);
        let mut archive = Archive { dir: dir.to_owned(), cluster, head, bases, segments };
        archive.cluster = cluster
            .or_else(|| archive.segments.iter().find_map(|it| Some(archive.segment(*it).ok()??.header.cluster)))
            .or_else(|| archive.bases.iter().find_map(|it| Some(archive.base(*it).ok()??.header.cluster)));
        Ok(archive)
    }

    /// The cluster whose backups these are, unless all files are damaged.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster.map(ClusterId)
    }

    /// The last entry that the follower is known to have synced.
    pub fn synced(&self) -> Result<LogPoint, Flaw> {
        self.head.clone().map(|head| head.synced)
    }

    /// Whether unreadable bytes after this entry of the last segment were never synced.
    pub(super) fn is_torn_after(&self, end: LogPoint) -> bool {
        self.head.as_ref().is_ok_and(|head| head.synced.index <= end.index)
    }

    pub(super) fn segment(&self, after: u64) -> Result<Option<SegmentReader<Source>>, BackupError> {
        open(&segment_path(&self.dir, after), |file| {
            let segment = SegmentReader::open(file)?;
            self.check_header(segment.header.cluster, segment.header.after.index == after).map(|()| segment)
        })
    }

    pub(super) fn base(&self, index: u64) -> Result<Option<BaseReader<Source>>, BackupError> {
        open(&self.base_path(index), |file| {
            let base = BaseReader::open(file)?;
            self.check_header(base.header.cluster, base.header.at.index == index).map(|()| base)
        })
    }

    pub(super) fn base_path(&self, index: u64) -> PathBuf {
        base_path(&self.dir, index)
    }

    fn check_header(&self, cluster: u128, fits_name: bool) -> Result<(), BackupError> {
        let wrong = |what| Err(BackupError::Damaged { what, piece_at: 0 });
        if self.cluster.is_some_and(|own| own != cluster) {
            return wrong("it is of another cluster");
        }
        if fits_name { Ok(()) } else { wrong("its index is not the one in the name of the file") }
    }

    /// The moments of the bases whose first piece can be read, oldest first.
    pub(super) fn base_points(&self) -> impl DoubleEndedIterator<Item = LogPoint> {
        self.bases.iter().filter_map(|index| Some(self.base(*index).ok()??.header.at))
    }

    /// Reads a whole base. `None` means that it is gone.
    pub(super) fn verify_base(&self, index: u64) -> Result<Option<LogPoint>, Flaw> {
        let file = self.base_path(index);
        let base = self.base(index).map_err(|error| damaged(&file, &error))?;
        base.map(BaseReader::verify).transpose().map_err(|reason| Flaw::Damaged { file, reason })
    }

    /// The index before the oldest entry that the archive has or needs.
    pub fn first_index(&self) -> u64 {
        self.bases.first().into_iter().chain(self.segments.first()).min().copied().unwrap_or(0)
    }

    /// Reads the entries after an index.
    pub fn log_after(&self, index: u64) -> Log<'_> {
        let next = self.segments.partition_point(|after| *after <= index).saturating_sub(1);
        Log { archive: self, next, segment: None, reached: index, has_ended: false }
    }

    /// The last readable moment that is not after this time. If the log's time was stepped back, a
    /// time can occur twice, and the later moment counts.
    pub fn last_until(&self, time_ms: u64) -> Option<LogPoint> {
        let is_early = |point: &LogPoint| point.time_ms <= time_ms;
        let mut next_begins = None;
        let logged = self.segments.iter().rev().find_map(|after| {
            let ends = next_begins.take();
            let mut segment = self.segment(*after).ok()??;
            let begins = segment.header.after;
            next_begins = Some(begins.time_ms);
            if !is_early(&begins) && ends.is_some_and(|ends| ends >= begins.time_ms) {
                return None;
            }
            let pieces = std::iter::from_fn(|| segment.read().ok()?);
            let found = pieces.filter_map(|piece| piece.entries.iter().map(Logged::point).rfind(is_early));
            found.last().or(Some(begins).filter(is_early))
        });
        logged.into_iter().chain(self.base_points().rfind(is_early)).max_by_key(|point| point.index)
    }

    /// The index of the state that the cluster had at this time.
    pub fn index_at(&self, time_ms: u64) -> Result<u64, ArchiveError> {
        let point = self.last_until(time_ms).ok_or(ArchiveError::TooEarly)?;
        // Only the next entry shows that nothing else happened until then.
        match self.log_after(point.index).next() {
            Some(Err(flaw)) => Err(ArchiveError::Log { flaw, reached: point.index }),
            None if point.time_ms < time_ms => Err(ArchiveError::TooLate(point)),
            Some(Ok(_)) | None => Ok(point.index),
        }
    }

    /// Checks every piece.
    pub fn verify(&self) -> Verified {
        let mut verified = Verified::default();
        let mut runs: Vec<Span> = Vec::new();
        for piece in self.log_after(self.first_index()) {
            let Ok(piece) = piece.map_err(|flaw| verified.flaws.push(flaw)) else { continue };
            verified.entries += piece.entries.len() as u64;
            let first = runs.pop_if(|run| run.last == piece.after).map_or(piece.after, |run| run.first);
            runs.push(Span { first, last: piece.last() });
        }
        for index in &self.bases {
            let base = self.verify_base(*index).map_err(|flaw| verified.flaws.push(flaw));
            let Ok(Some(first)) = base else { continue };
            verified.bases.push(first);
            if verified.spans.last().is_none_or(|span| span.last.index < first.index) {
                let run = runs.iter().find(|run| (run.first.index..=run.last.index).contains(&first.index));
                verified.spans.push(Span { first, last: run.map_or(first, |run| run.last) });
            }
        }
        verified
    }
}

/// The entries of an archive in their order, each once. Where some are absent, an item names the
/// flaw, and the later ones follow.
pub struct Log<'a> {
    archive: &'a Archive,
    /// The number of the segment after the current one.
    next: usize,
    segment: Option<SegmentReader<Source>>,
    /// The last index that was returned or named as absent.
    reached: u64,
    has_ended: bool,
}

impl Log<'_> {
    fn read(&mut self) -> Result<Option<Entries>, Flaw> {
        loop {
            let next = self.archive.segments.get(self.next).copied();
            // A follower that finds damage at its start copies those entries again.
            let current = self.segment.take().filter(|segment| next.is_none_or(|after| after > segment.end.index));
            let Some(mut segment) = current else {
                let Some(after) = next else { return self.end() };
                self.begin_segment(after)?;
                continue;
            };
            match segment.read() {
                Ok(Some(piece)) => {
                    self.segment = Some(segment);
                    if piece.last().index > self.reached {
                        return Ok(Some(self.unseen(piece)));
                    }
                }
                Ok(None) => {}
                Err(BackupError::Cut { .. } | BackupError::Damaged { .. })
                    if next.is_none() && self.archive.is_torn_after(segment.end) => {}
                Err(error) => {
                    return Err(damaged(&segment_path(&self.archive.dir, segment.header.after.index), &error));
                }
            }
        }
    }

    fn begin_segment(&mut self, after: u64) -> Result<(), Flaw> {
        self.next += 1;
        let opened = self.archive.segment(after);
        self.segment = opened.map_err(|error| damaged(&segment_path(&self.archive.dir, after), &error))?;
        let Some(segment) = self.segment.as_ref().filter(|_| after > self.reached) else { return Ok(()) };
        let is_gap = segment.header.run.since == after && segment.header.run.previous_end <= self.reached;
        let (first, last) = (self.reached + 1, after);
        self.reached = after;
        Err(if is_gap { Flaw::Gap { first, last } } else { Flaw::Missing { first, last } })
    }

    /// Leaves out the entries that are not after [`Log::reached`].
    fn unseen(&mut self, mut piece: Entries) -> Entries {
        let seen = piece.entries.partition_point(|logged| logged.entry.index.0 <= self.reached);
        piece.after = piece.entries.drain(..seen).next_back().map_or(piece.after, |logged| logged.point());
        self.reached = piece.last().index;
        piece
    }

    fn end(&mut self) -> Result<Option<Entries>, Flaw> {
        if std::mem::replace(&mut self.has_ended, true) {
            return Ok(None);
        }
        let last = self.archive.synced()?.index;
        if last > self.reached { Err(Flaw::Missing { first: self.reached + 1, last }) } else { Ok(None) }
    }
}

impl Iterator for Log<'_> {
    type Item = Result<Entries, Flaw>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}
