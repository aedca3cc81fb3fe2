//! Writes an archive. One thread appends the log while another adds or drops bases, so that the log
//! of a node is not compacted away during a long transfer.

use super::format::{self, BaseReader, ENTRIES, Entries, HEAD, Head, PIECE_BYTES_MAX, Run, SEGMENT, SegmentHeader};
use super::reader::{Archive, HEAD_FILE, base_path, damaged, segment_path};
use super::{ArchiveError, at};
use crate::files::{remove_leftover, sync_dir};
use outboard_identity::ClusterId;
use outboard_state::backup::BackupError;
use outboard_state::backup::piece::{Piece, Pieces};
use outboard_wire::bulk::LogPoint;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A segment ends when it has reached this size, in bytes.
const SEGMENT_BYTES: u64 = 64 << 20;
const LOCK_FILE: &str = "lock";
/// A base, and any other file, before it gets its name.
const NEW_BASE: &str = "base.part";
const NEW_FILE: &str = "file.part";

/// The only writer of an archive.
#[derive(Debug)]
pub struct ArchiveWriter {
    dir: PathBuf,
    cluster: u128,
    /// The open segment and its size in bytes. It is locked during a write.
    segment: Mutex<Option<(File, u64)>>,
    /// It is never locked for long.
    progress: Mutex<Progress>,
    _lock: File,
}

#[derive(Debug, Default)]
struct Progress {
    /// The last synced entry, and its run.
    end: Option<(LogPoint, Run)>,
    /// Whether a node has continued the log since the start. Until then, the cluster may have
    /// another history than the archive.
    is_continued: bool,
    newest_base: Option<LogPoint>,
    /// The bases that have failed their check.
    damaged_bases: BTreeSet<u64>,
}

/// Where the log from a node begins.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Began {
    /// The entry before its first one.
    pub after: LogPoint,
    /// The last entry of the archive, if there is a gap between the two.
    pub gap_after: Option<LogPoint>,
}

impl ArchiveWriter {
    /// Opens the archive of a cluster, or creates it. Cuts off a torn tail.
    pub fn open(dir: &Path, cluster: ClusterId) -> Result<ArchiveWriter, ArchiveError> {
        let missing = dir.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.exists()).count();
        DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(at(dir))?;
        let path = dir.join(LOCK_FILE);
        let lock = create(&path).map_err(at(&path))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => ArchiveError::Locked,
            TryLockError::Error(error) => at(&path)(error),
        })?;
        let (segment, progress) = Default::default();
        let writer = ArchiveWriter { dir: dir.to_owned(), cluster: cluster.0, segment, progress, _lock: lock };
        match Archive::open(dir) {
            Ok(archive) => writer.resume(&archive)?,
            Err(ArchiveError::Foreign) => {
                // Even a directory that was there may be new.
                sync_parents(dir, missing.max(1), sync_dir)?;
                writer.write_head(LogPoint::default())?;
            }
            Err(error) => return Err(error),
        }
        remove_leftover(&dir.join(NEW_BASE));
        Ok(writer)
    }

    fn resume(&self, archive: &Archive) -> Result<(), ArchiveError> {
        if let Some(other) = archive.cluster().filter(|other| other.0 != self.cluster) {
            return Err(ArchiveError::OtherCluster(other));
        }
        let end = archive.segments.iter().rev().find_map(|after| self.end_of(archive, *after).transpose());
        let newest_base = archive.base_points().next_back();
        *self.progress() = Progress { end: end.transpose()?, newest_base, ..Progress::default() };
        Ok(())
    }

    /// The last readable entry of the last segment. A segment that cannot be opened is set aside.
    fn end_of(&self, archive: &Archive, after: u64) -> Result<Option<(LogPoint, Run)>, ArchiveError> {
        let path = segment_path(&self.dir, after);
        let mut segment = match archive.segment(after) {
            Ok(Some(segment)) => segment,
            Ok(None) => return Ok(None),
            Err(BackupError::Io(error)) => return Err(at(&path)(error)),
            Err(error) => {
                tracing::warn!("{}; it gets the extension .damaged", damaged(&path, &error));
                return fs::rename(&path, path.with_extension("damaged")).map(|()| None).map_err(at(&path));
            }
        };
        let error = std::iter::from_fn(|| segment.read().transpose()).find_map(Result::err);
        match error {
            Some(BackupError::Io(error)) => return Err(at(&path)(error)),
            Some(error) if !archive.is_torn_after(segment.end) => {
                tracing::warn!("{}; its entries are copied again if a node has them", damaged(&path, &error));
            }
            // After a kill, the last whole piece may not be synced either.
            Some(_) | None => {
                let file = File::options().write(true).open(&path).map_err(at(&path))?;
                file.set_len(segment.pieces.piece_at()).and_then(|()| file.sync_all()).map_err(at(&path))?;
            }
        }
        Ok(Some((segment.end, segment.header.run)))
    }

    /// The last entry of the archive.
    pub fn end(&self) -> Option<LogPoint> {
        self.progress().end.map(|(end, _)| end)
    }

    /// Stores the log that a node sends, until the source ends. Only its first piece may leave a
    /// gap. `on_begin` is called when that piece is stored.
    pub fn append_log(&self, source: impl Read, on_begin: impl FnOnce(Began)) -> Result<(), ArchiveError> {
        let mut pieces = Pieces::new(source, PIECE_BYTES_MAX);
        let mut on_begin = Some(on_begin);
        while let Some((kind, content)) = pieces.read().map_err(|error| unusable(&error))? {
            let known = self.end();
            let fits =
                |after: LogPoint| known.is_none_or(|end| end == after || on_begin.is_some() && end.index < after.index);
            let entries = Entries::decode(&content).filter(|entries| kind == ENTRIES && fits(entries.after));
            let (after, last) = entries
                .map(|entries| (entries.after, entries.last()))
                .ok_or_else(|| unusable(&pieces.damaged("it does not continue the log")))?;
            if known != Some(last) {
                self.append(after, last, &content)?;
            }
            if let Some(on_begin) = on_begin.take() {
                self.progress().is_continued = true;
                on_begin(Began { after, gap_after: known.filter(|end| *end != after) });
            }
        }
        Ok(())
    }

    /// Writes and syncs one piece. After an error, the next piece begins a new segment.
    fn append(&self, after: LogPoint, last: LogPoint, content: &[u8]) -> Result<(), ArchiveError> {
        let mut segment = self.segment();
        let known = self.progress().end;
        let continued = known.filter(|(end, _)| *end == after).map(|(_, run)| run);
        let previous_end = known.map_or(after.index, |(end, _)| end.index);
        let run = continued.unwrap_or(Run { since: after.index, previous_end });
        let (mut file, mut bytes) = match segment.take() {
            Some((file, bytes)) if continued.is_some() && bytes < SEGMENT_BYTES => (file, bytes),
            Some(_) | None => {
                let header = format::begin(SEGMENT, &SegmentHeader { cluster: self.cluster, after, run });
                (self.write_file(&segment_path(&self.dir, after.index), &header)?, 0)
            }
        };
        if last != after {
            let piece = Piece::of(ENTRIES, content);
            file.write_all(&piece).and_then(|()| file.sync_data()).map_err(at(&self.dir))?;
            bytes += piece.len() as u64;
        }
        self.progress().end = Some((last, run));
        self.write_head(last)?;
        *segment = Some((file, bytes));
        Ok(())
    }

    fn write_head(&self, synced: LogPoint) -> Result<(), ArchiveError> {
        let head = format::begin(HEAD, &Head { cluster: self.cluster, synced });
        self.write_file(&self.dir.join(HEAD_FILE), &head).map(drop)
    }

    /// Creates or replaces a file in one durable step, and returns it for appending.
    fn write_file(&self, path: &Path, content: &[u8]) -> Result<File, ArchiveError> {
        let new = self.dir.join(NEW_FILE);
        let write = || {
            let mut file = create(&new)?;
            file.write_all(content)?;
            file.sync_all()?;
            fs::rename(&new, path)?;
            sync_dir(&self.dir).map(|()| file)
        };
        write().map_err(at(path))
    }

    /// Whether the newest moments have no base, or one that is at least this old in the log's time.
    pub fn needs_base(&self, age_ms: u64) -> bool {
        let progress = self.progress();
        let Some((end, run)) = progress.end.filter(|_| progress.is_continued) else { return false };
        progress.newest_base.is_none_or(|base| {
            base.index < run.since || base.index < end.index && base.time_ms.abs_diff(end.time_ms) >= age_ms
        })
    }

    /// Checks and stores a base that a node sends. Returns its moment and its size in bytes.
    pub fn add_base(&self, mut source: impl Read) -> Result<(LogPoint, u64), ArchiveError> {
        // The log before a base is dropped in whole segments.
        self.segment().take();
        let new = self.dir.join(NEW_BASE);
        let mut add = || {
            let mut file = create(&new).map_err(at(&new))?;
            let bytes = io::copy(&mut source, &mut file).map_err(at(&new))?;
            let stored = File::open(&new).map_err(at(&new))?;
            let base = BaseReader::open(BufReader::new(stored)).map_err(|error| unusable(&error))?;
            if base.header.cluster != self.cluster {
                return Err(ArchiveError::Received("the base is of another cluster".to_owned()));
            }
            let point = base.verify().map_err(ArchiveError::Received)?;
            let path = base_path(&self.dir, point.index);
            file.sync_all()
                .and_then(|()| fs::rename(&new, &path))
                .and_then(|()| sync_dir(&self.dir))
                .map_err(at(&path))?;
            self.progress().newest_base = Some(point);
            Ok((point, bytes))
        };
        add().inspect_err(|_| remove_leftover(&new))
    }

    /// Deletes the files that no moment from this time on needs. If there were any, returns the
    /// oldest moment that remains.
    pub fn drop_before(&self, time_ms: u64) -> Result<Option<LogPoint>, ArchiveError> {
        let archive = Archive::open(&self.dir)?;
        let mut old_bases = archive.base_points().rev().filter(|base| base.time_ms <= time_ms);
        let is_oldest = |base: &LogPoint| archive.bases.first() == Some(&base.index);
        let Some(kept) = old_bases.find(|base| is_oldest(base) || self.is_intact(&archive, base.index)) else {
            return Ok(None);
        };
        let bases = archive.bases.iter().filter(|index| **index < kept.index).map(|index| base_path(&self.dir, *index));
        let segments = archive.segments.windows(2).filter(|pair| pair[1] <= kept.index);
        let old: Vec<PathBuf> = bases.chain(segments.map(|pair| segment_path(&self.dir, pair[0]))).collect();
        old.iter().try_for_each(|path| fs::remove_file(path).map_err(at(path)))?;
        Ok((!old.is_empty()).then_some(kept))
    }

    /// Reads a base before an older one is dropped, which could stand in for it.
    fn is_intact(&self, archive: &Archive, index: u64) -> bool {
        if self.progress().damaged_bases.contains(&index) {
            return false;
        }
        let verified = archive.verify_base(index).inspect_err(|flaw| {
            tracing::warn!("{flaw}; the base before it is kept");
            self.progress().damaged_bases.insert(index);
        });
        matches!(verified, Ok(Some(_)))
    }

    // Both values are valid at every point at which a thread could panic.
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn segment(&self) -> MutexGuard<'_, Option<(File, u64)>> {
        self.segment.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn unusable(error: &BackupError) -> ArchiveError {
    ArchiveError::Received(format::reason(error))
}

/// Creates or empties a file that only its owner can read.
fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Makes the name of a directory durable, and those of its parents, up to `levels` names in all.
fn sync_parents(dir: &Path, levels: usize, sync: impl Fn(&Path) -> io::Result<()>) -> Result<(), ArchiveError> {
    for parent in dir.canonicalize().map_err(at(dir))?.ancestors().skip(1).take(levels) {
        match sync(parent) {
            // The parent may belong to another user, or be the read-only root of a container.
            Err(error) if matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | InvalidInput) => {
                tracing::warn!(dir = %parent.display(), %error, "cannot sync a directory above the archive");
            }
            synced => synced.map_err(at(parent))?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_sync_of_a_parent_is_an_error_unless_it_is_not_allowed() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(sync_parents(dir.path(), 1, |_| Err(io::ErrorKind::StorageFull.into())).is_err());
        assert!(sync_parents(dir.path(), 1, |_| Err(PermissionDenied.into())).is_ok());
    }
}
