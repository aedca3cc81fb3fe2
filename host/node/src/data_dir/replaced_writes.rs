//! The folder `replaced`, with the writes that this node has given up and that the cluster may lack.
//!
//! Raft replaces only entries that were never committed, provided that no disk forgets anything. An old
//! copy of a node does forget, and if it leads or votes unnoticed, this node may be the only one that
//! still has an acknowledged write. Nobody can tell the two cases apart, so a node always keeps the writes
//! that other entries replace. `replica/src/core/duties/rescue.rs` decides which it keeps before a snapshot
//! or a repair.
//!
//! A file `FIRST-LAST-TERM.jsonl` has a line for each write among these entries. `INDEX.backup` has the tables.
//!
//! Invariant: the file is durable before the log or the tables change.

use crate::clock::rfc3339;
use crate::files::{remove_leftover, sync_dir};
use data_encoding::BASE64;
use outboard_raft::{Entry, Index, Payload, Position};
use outboard_wal::{Wal, WalError};
use outboard_wire::Blob;
use outboard_wire::command::TimestampedCommand;
use outboard_wire::command_outline::Outline;
use outboard_wire::invocation::Invocation;
use serde::{Serialize, Serializer};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

const FOLDER: &str = "replaced";
const FRESH: &str = "unfinished";
const FRESH_TABLES: &str = "unfinished-tables";
const WRITES: &str = "jsonl";
const TABLES: &str = "backup";
/// A file is deleted once the later ones have this size together, in bytes.
const LATER_BYTES_MAX: u64 = 64 << 20;
/// The least that a file counts for, in bytes. It limits the number of files.
const FILE_BYTES_MIN: u64 = 64 << 10;
/// The most that it counts for, so that a single large file does not displace all others.
const FILE_BYTES_MAX: u64 = LATER_BYTES_MAX / 4;

/// Where a node keeps the writes that are replaced. A simulated node may have no such place.
#[derive(Clone)]
pub(crate) struct ReplacedWrites(Option<PathBuf>);

impl ReplacedWrites {
    pub(crate) fn in_dir(dir: Option<&Path>) -> ReplacedWrites {
        ReplacedWrites(dir.map(|dir| dir.join(FOLDER)))
    }

    /// Keeps the writes that appending these entries removes. Returns what to tell the operator.
    #[inline]
    pub(crate) fn before_append(&self, wal: &Wal, entries: &[Entry]) -> Result<Option<String>, WalError> {
        let Some(first) = entries.first().filter(|first| first.index <= wal.last().index) else { return Ok(None) };
        let same = entries.iter().take_while(|entry| wal.position(entry.index) == Some(entry.position())).count();
        let after = Index(first.index.0 + same as u64 - 1);
        self.keep(after, wal.last(), wal.entries_after(after))
    }

    /// Keeps the writes among the entries of a log from after an index to its end.
    pub(crate) fn keep(
        &self,
        after: Index,
        last: Position,
        entries: impl Iterator<Item = Result<Entry, WalError>>,
    ) -> Result<Option<String>, WalError> {
        let Some(folder) = self.0.as_deref().filter(|_| after < last.index) else { return Ok(None) };
        let path = folder.join(format!("{}-{}-{}.{WRITES}", after.next().0, last.index.0, last.term.0));
        let fresh = folder.join(FRESH);
        let count = write(entries, &fresh, &path).inspect_err(|_| remove_leftover(&fresh))?;
        Ok((count > 0).then(|| on_saved(folder, &path, &format!("the writes that this node's log gives up ({count})"))))
    }
}

/// Keeps the tables as of an entry. `save` gets the names of a temporary file and of the final one, and returns
/// whether there is any data.
pub(crate) fn keep_tables(
    dir: &Path,
    index: Index,
    save: impl FnOnce(&Path, &Path) -> io::Result<bool>,
) -> io::Result<Option<String>> {
    let folder = dir.join(FOLDER);
    let path = folder.join(format!("{}.{TABLES}", index.0));
    let is_saved = create_folder(&folder).and_then(|()| save(&folder.join(FRESH_TABLES), &path));
    let is_saved = is_saved.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
    Ok(is_saved.then(|| on_saved(&folder, &path, "the tables that this node gives up")))
}

/// Deletes what an earlier run has left of a file.
pub(crate) fn remove_unfinished(dir: &Path) {
    let paths = [FRESH, FRESH_TABLES].map(|name| dir.join(FOLDER).join(name));
    paths.iter().filter(|path| path.exists()).for_each(|path| remove_leftover(path));
}

fn create_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    sync_dir(&folder.join(".."))
}

/// Deletes old files, and returns what to tell the operator about the new one.
fn on_saved(folder: &Path, path: &Path, what: &str) -> String {
    prune(folder, path).unwrap_or_else(|error| tracing::warn!(%error, "cannot delete old replaced writes"));
    let text = format!(
        "saved {what} in {}; the cluster has all acknowledged writes, unless a node has returned from an old copy",
        path.display()
    );
    tracing::warn!("{text}");
    text
}

/// Saves the writes among these entries, and returns their number. Without any, it changes no file.
fn write(entries: impl Iterator<Item = Result<Entry, WalError>>, fresh: &Path, path: &Path) -> Result<u64, WalError> {
    let failed = |source| WalError::of_io("write", path.display().to_string(), source);
    let folder = path.parent().expect("the file is in a folder");
    let create = || create_folder(folder).and_then(|()| File::create(fresh)).map(BufWriter::new);

    let (mut file, mut count, mut is_damaged) = (None, 0, false);
    for entry in entries {
        // A damaged part of the log is often the reason for a snapshot.
        if let Err(error @ WalError::Corrupt { .. }) = &entry {
            if !std::mem::replace(&mut is_damaged, true) {
                tracing::error!(%error, "cannot save all writes that the log gives up");
            }
            continue;
        }

        let entry = entry?;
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
        if path.extension().is_some_and(|extension| extension == WRITES || extension == TABLES) {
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
