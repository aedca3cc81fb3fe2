//! The folder `replaced`, with the writes that a later leader has replaced in this node's log.
//!
//! Raft replaces only entries that were never committed, provided that no disk forgets anything. An old
//! copy of a node does forget, and if it elects a leader unnoticed, this log may be the only place that
//! still has an acknowledged write. Nobody can tell the two cases apart, so a node keeps such writes always.
//! They are replaced by other entries, by a snapshot, or in a repair: if both leaders have had the same
//! term, the node takes its entries for those of the cluster, applies them, and diverges.
//!
//! Each file is named `FIRST-LAST-TERM.jsonl` after the entries, and has a line for each write among them.
//!
//! Invariant: the file is durable before the log changes.

use crate::clock::rfc3339;
use crate::files::{remove_leftover, sync_dir};
use data_encoding::BASE64;
use outboard_raft::{Entry, Index, Payload};
use outboard_state::control::Milestones;
use outboard_wal::{Wal, WalError};
use outboard_wire::Blob;
use outboard_wire::command::TimestampedCommand;
use outboard_wire::command_outline::Outline;
use outboard_wire::invocation::Invocation;
use serde::{Serialize, Serializer};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

const FOLDER: &str = "replaced";
const FRESH: &str = "unfinished";
const EXTENSION: &str = "jsonl";
/// A file is deleted once the later ones have this size together, in bytes.
const LATER_BYTES_MAX: u64 = 64 << 20;
/// The least that a file counts for, in bytes. It limits the number of files.
const FILE_BYTES_MIN: u64 = 64 << 10;
/// The most that it counts for, so that a single large file does not displace all others.
const FILE_BYTES_MAX: u64 = LATER_BYTES_MAX / 4;
/// How much of the log is in memory at a time, in bytes. A single entry may be larger.
const READ_BYTES: usize = 1 << 20;

/// Where a node keeps the writes that are replaced. A simulated node may have no such place.
#[derive(Clone)]
pub(crate) struct ReplacedWrites(Option<PathBuf>);

impl ReplacedWrites {
    pub(crate) fn in_dir(dir: Option<&Path>) -> ReplacedWrites {
        ReplacedWrites(dir.map(|dir| dir.join(FOLDER)))
    }

    /// Keeps the writes that appending these entries removes. Returns what to tell the operator.
    #[inline]
    pub(crate) fn before_append(&self, wal: &mut Wal, entries: &[Entry]) -> Result<Option<String>, WalError> {
        let Some(first) = entries.first() else { return Ok(None) };
        let same = entries.iter().take_while(|entry| wal.position(entry.index) == Some(entry.position())).count();
        self.keep(wal, Index(first.index.0 + same as u64)..=wal.last().index)
    }

    /// Like [`ReplacedWrites::before_append`], for the writes that a snapshot with these milestones lacks.
    pub(crate) fn before_reset(&self, wal: &mut Wal, milestones: &Milestones) -> Result<Option<String>, WalError> {
        let mut index = wal.base().index.next();
        while let Some(position) = wal.position(index) {
            let is_replaced = milestones.contradict(position, || Ok(wal.read(index, index, 0)?.remove(0)));
            // A damaged part of the log is often the reason for the snapshot.
            if !matches!(is_replaced, Err(WalError::Corrupt { .. })) && is_replaced? {
                break;
            }
            index = index.next();
        }
        self.keep(wal, index..=wal.last().index)
    }

    /// Keeps the writes among these entries, as far as the log has them.
    pub(crate) fn keep(&self, wal: &mut Wal, entries: RangeInclusive<Index>) -> Result<Option<String>, WalError> {
        let (first, last) = (wal.base().index.next().max(*entries.start()), wal.last().index.min(*entries.end()));
        let Some(folder) = self.0.as_deref().filter(|_| first <= last) else { return Ok(None) };
        let term = wal.position(last).expect("the log has its entries").term;
        let path = folder.join(format!("{}-{}-{}.{EXTENSION}", first.0, last.0, term.0));
        let fresh = folder.join(FRESH);
        let count = write(wal, first..=last, &fresh, &path).inspect_err(|_| remove_leftover(&fresh))?;
        if count == 0 {
            return Ok(None);
        }

        prune(folder, &path).unwrap_or_else(|error| tracing::warn!(%error, "cannot delete old replaced writes"));
        let text = format!(
            "saved the writes that this node's log gives up ({count}) in {}; the cluster has all acknowledged writes, \
             unless a node has returned from an old copy",
            path.display()
        );
        tracing::warn!("{text}");
        Ok(Some(text))
    }
}

/// Saves the writes among these entries, and returns their number. Without any, it changes no file.
fn write(wal: &mut Wal, entries: RangeInclusive<Index>, fresh: &Path, path: &Path) -> Result<u64, WalError> {
    let failed = |source| WalError::of_io("write", path.display().to_string(), source);
    let folder = path.parent().expect("the file is in a folder");
    let create = || {
        fs::create_dir_all(folder)?;
        sync_dir(&folder.join(".."))?;
        File::create(fresh).map(BufWriter::new)
    };

    let (mut file, mut count, (mut next, last)) = (None, 0, entries.into_inner());
    let mut is_damaged = false;
    while next <= last {
        let entries = match wal.read(next, if is_damaged { next } else { last }, READ_BYTES) {
            Err(error @ WalError::Corrupt { .. }) => {
                // The rest is read entry by entry, and only the damaged ones are left out.
                if std::mem::replace(&mut is_damaged, true) {
                    next = next.next();
                } else {
                    tracing::error!(%error, "cannot save all writes that the log gives up");
                }
                continue;
            }
            read => read?,
        };
        for entry in entries {
            next = entry.index.next();
            let Payload::Command(bytes) = &entry.payload else { continue };
            let Ok(stamped) = TimestampedCommand::decode(bytes) else { continue };
            let Some(line) = Line::of(&entry, &stamped) else { continue };

            let file = match &mut file {
                Some(file) => file,
                None => file.insert(create().map_err(failed)?),
            };
            line.write(file).map_err(failed)?;
            count += 1;
        }
    }

    let finish = |file: BufWriter<File>| {
        file.into_inner()?.sync_all()?;
        fs::rename(fresh, path)?;
        sync_dir(folder)
    };
    file.map_or(Ok(()), finish).map_err(failed)?;
    Ok(count)
}

/// Deletes the oldest files, but never `newest`, whatever the clock has said.
fn prune(folder: &Path, newest: &Path) -> io::Result<()> {
    let mut files = Vec::new();
    for file in fs::read_dir(folder)? {
        let (path, metadata) = file.and_then(|file| Ok((file.path(), file.metadata()?)))?;
        if path.extension().is_some_and(|extension| extension == EXTENSION) {
            files.push((path == newest, metadata.modified()?, metadata.len(), path));
        }
    }

    files.sort();
    let mut later_bytes = 0;
    for (.., bytes, path) in files.iter().rev() {
        if later_bytes >= LATER_BYTES_MAX {
            tracing::info!(file = %path.display(), "deleting old replaced writes");
            remove_leftover(path);
        }
        later_bytes += (*bytes).clamp(FILE_BYTES_MIN, FILE_BYTES_MAX);
    }
    Ok(())
}

#[derive(Serialize)]
struct Line<'a> {
    index: u64,
    time: String,
    kind: &'static str,
    commands: Vec<Call<'a>>,
}

#[derive(Serialize)]
struct Call<'a> {
    database: u8,
    words: Vec<Word<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Word<'a> {
    Utf8(&'a str),
    Base64(#[serde(serialize_with = "base64")] &'a [u8]),
}

impl<'a> Line<'a> {
    /// Returns `None` for an entry that the cluster has written for itself.
    fn of(entry: &Entry, stamped: &'a TimestampedCommand<'a>) -> Option<Line<'a>> {
        let Outline { kind, commands, .. } = Some(stamped.command.outline()).filter(Outline::is_write)?;
        let commands = commands.iter().map(|words| Call::of(Invocation::decode(words))).collect();
        Some(Line { index: entry.index.0, time: rfc3339(stamped.time_ms), kind, commands })
    }

    fn write(&self, file: &mut impl Write) -> io::Result<()> {
        serde_json::to_writer(&mut *file, self)?;
        file.write_all(b"\n")
    }
}

impl<'a> Call<'a> {
    fn of(command: Invocation<'a, Blob<'a>>) -> Call<'a> {
        Call { database: command.context().database, words: command.words.iter().map(Word::of).collect() }
    }
}

impl<'a> Word<'a> {
    fn of(word: &Blob<'a>) -> Word<'a> {
        // JSON needs six bytes for each of these.
        let is_binary = word.0.iter().any(|byte| *byte < b' ' && !byte.is_ascii_whitespace());
        str::from_utf8(word.0).ok().filter(|_| !is_binary).map_or(Word::Base64(word.0), Word::Utf8)
    }
}

fn base64<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&BASE64.encode_display(bytes))
}

#[cfg(test)]
mod tests;
