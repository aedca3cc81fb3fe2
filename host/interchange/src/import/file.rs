//! Opens a file or stdin, and finds out what it holds.
//!
//! The checksums of gzip and of RDB files stand at the end, and a file of commands must not run in
//! part. So these formats are read more than once, and nothing of a damaged file is written. If they
//! come through a pipe, they are first copied to a temporary file.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::collector::Scope;
use super::commands::{self, Postponed, Syntax};
use super::csv::{self, HasHeader, Layout};
use super::error::ImportError;
use super::modules::TypeNames;
use super::progress::{Counted, Pass, Progress};
use super::sink::{Event, Sink};
use super::{binary, json, manifest, rdb, tsv};
use crate::loss::Losses;
use crate::packed::{GZIP, Gunzip};
use crate::text::{self, has_extension};
use crate::types::Types;
use flate2::read::MultiGzDecoder;

/// Maximum number of bytes from which the format is detected.
const HEAD_BYTES: usize = 64 << 10;

/// The scope of a check.
const EVERYTHING: Scope = Scope { types: Types::All, has_one_database: false, only: None };

/// How to read a text. What is not given is detected.
#[derive(Copy, Clone, Debug)]
pub struct TextOptions {
    /// The format.
    pub format: Option<Format>,
    /// The character between a key and its value, or between columns.
    pub separator: Option<u8>,
    /// Whether the first row of CSV is a header.
    pub has_header: HasHeader,
}

/// The format of a text.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Format {
    /// A key, the separator, and the value until the end of the line.
    Tsv,
    /// Columns, with quotes where needed.
    Csv,
    /// JSON documents, or an array of them.
    Jsonl,
    /// Commands of Redis, as lines or in RESP.
    Redis,
}

type Stream = Box<dyn Read + Send>;
type Text = Box<dyn BufRead + Send>;

enum Content {
    Rdb(Stream),
    Json(Text),
    Csv(Text, Layout),
    Tsv(Text, u8),
    Commands(Text, Syntax),
}

/// What the check of a snapshot has found.
#[derive(Clone, Default)]
struct Snapshot {
    types: TypeNames,
    /// Its length in bytes, if the commands of an append-only file follow.
    commands_start: Option<u64>,
}

/// A file whose format is known, at its beginning.
pub struct Recognized {
    name: PathBuf,
    content: Content,
    snapshot: Snapshot,
    /// Only a file with commands has this.
    again: Option<Rereadable>,
}

impl Recognized {
    pub(super) fn is_rdb(&self) -> bool {
        matches!(self.content, Content::Rdb(..))
    }

    /// What the numbers in messages count.
    pub(super) fn unit(&self) -> &'static str {
        match self.content {
            Content::Rdb(_) if self.snapshot.commands_start.is_some() => "record",
            Content::Rdb(_) => "key",
            Content::Commands(_, Syntax::Resp) => "command",
            Content::Json(_) | Content::Csv(..) | Content::Tsv(..) | Content::Commands(_, Syntax::Lines) => "line",
        }
    }

    /// If the file has commands, returns a function that opens it again once it has been read.
    pub(super) fn reopening(&mut self) -> Option<impl FnOnce() -> Result<Recognized, ImportError> + use<>> {
        let (again, snapshot) = (self.again.take()?, self.snapshot.clone());
        Some(move || Ok(Recognized { content: again.content(Pass::Import)?, name: again.name, snapshot, again: None }))
    }

    pub(super) fn read(self, scope: Scope, allowed: Losses, sink: &Sink) -> Result<(), ImportError> {
        let read = match self.content {
            Content::Rdb(bytes) => read_rdb(bytes, self.snapshot, scope, sink),
            Content::Json(text) => json::read(text, scope, allowed, sink),
            Content::Csv(text, layout) => csv::read(text, &layout, allowed, sink),
            Content::Tsv(text, separator) => tsv::read(text, separator, sink),
            Content::Commands(text, _) => commands::read(text, None, scope, sink),
        };
        read.map_err(|error| ImportError::Read(self.name, error))
    }
}

fn read_rdb(mut bytes: Stream, snapshot: Snapshot, scope: Scope, sink: &Sink) -> io::Result<()> {
    sink.send(Event::ModuleTypes(snapshot.types));
    let Some(start) = snapshot.commands_start else { return rdb::read(&mut bytes, scope, sink).map(drop) };

    let mut postponed = Postponed::new();
    let keys = rdb::read_snapshot(&mut bytes.by_ref().take(start), scope, sink, Some(&mut postponed))?.keys;
    commands::read(BufReader::with_capacity(HEAD_BYTES, bytes), Some((keys, postponed)), scope, sink)
}

/// A file from which nothing was read yet.
pub struct Opened {
    /// The path, or `stdin`.
    name: PathBuf,
    file: File,
}

impl Opened {
    /// Opens a file, or stdin for `-`. The parts of an append-only file are joined in a temporary file.
    pub fn open(path: &Path) -> Result<Opened, ImportError> {
        let (name, file) = if path.as_os_str() == "-" {
            ("stdin".into(), io::stdin().as_fd().try_clone_to_owned().map(File::from))
        } else if manifest::is_multi_part(path) {
            let mut parts = manifest::open(path).map_err(|error| ImportError::Read(path.to_owned(), error))?;
            (path.to_owned(), Ok(copy_to_temporary(&mut parts)?))
        } else {
            (path.to_owned(), File::open(path))
        };
        Ok(Opened { file: file.map_err(|error| ImportError::Read(name.clone(), error))?, name })
    }

    /// The size in bytes, unless this is a pipe or a device.
    pub fn length(&self) -> Option<u64> {
        self.file.metadata().ok().filter(|metadata| metadata.is_file()).map(|metadata| metadata.len())
    }

    /// Detects the format, and checks the file if its format allows that. This blocks, and takes long
    /// for a large file.
    pub fn recognize(mut self, options: &TextOptions, progress: &Arc<dyn Progress>) -> Result<Recognized, ImportError> {
        let name = self.name.clone();
        let failed = |error: io::Error| ImportError::Check(name.clone(), error);
        let start = self.length().map(|_| self.file.stream_position()).transpose().map_err(failed)?;
        let original = start.map(|start| Ok((self.file.try_clone()?, start))).transpose().map_err(failed)?;
        let head = read_magic(&mut self.file).map_err(failed)?;
        let is_gzip = head.starts_with(GZIP);
        let is_checked = is_gzip || rdb::is_rdb(&head);

        let mut options = *options;
        let mut bytes: Stream = Box::new(Counted(Cursor::new(head).chain(self.file), progress.clone()));
        if !is_checked {
            match content(bytes, &name, &options)? {
                Content::Commands(text, _) => bytes = text,
                content @ (Content::Rdb(_) | Content::Json(_) | Content::Csv(..) | Content::Tsv(..)) => {
                    return Ok(Recognized { name, content, snapshot: Snapshot::default(), again: None });
                }
            }
            options.format = Some(Format::Redis);
        }

        let (file, start) = match original {
            Some(original) => original,
            None => (copy_to_temporary(&mut bytes)?, 0),
        };
        Rereadable { name, file, start, is_gzip, options, progress: progress.clone() }.check()
    }
}

/// A file that can be read several times, by one reader after the other.
struct Rereadable {
    name: PathBuf,
    file: File,
    start: u64,
    is_gzip: bool,
    options: TextOptions,
    progress: Arc<dyn Progress>,
}

impl Rereadable {
    fn failed(&self, error: io::Error) -> ImportError {
        ImportError::Check(self.name.clone(), error)
    }

    fn bytes(&self, pass: Pass) -> io::Result<Stream> {
        let mut file = self.file.try_clone()?;
        file.seek(SeekFrom::Start(self.start))?;
        self.progress.on_pass(pass);
        let bytes = Counted(file, self.progress.clone());
        Ok(if self.is_gzip { Box::new(Gunzip(MultiGzDecoder::new(bytes))) } else { Box::new(bytes) })
    }

    fn content(&self, pass: Pass) -> Result<Content, ImportError> {
        content(self.bytes(pass).map_err(|error| self.failed(error))?, &self.name, &self.options)
    }

    /// Reads the whole file, and opens it again if it is intact.
    fn check(self) -> Result<Recognized, ImportError> {
        let mut snapshot = Snapshot::default();
        let has_commands = match self.content(Pass::Check)? {
            Content::Rdb(bytes) => self.check_rdb(bytes, &mut snapshot).map(|()| snapshot.commands_start.is_some()),
            Content::Commands(text, _) => commands::read(text, None, EVERYTHING, &Sink::discarding()).map(|()| true),
            Content::Json(mut text) | Content::Csv(mut text, _) | Content::Tsv(mut text, _) => {
                io::copy(&mut text, &mut io::sink()).map(|_| false)
            }
        };
        let has_commands = has_commands.map_err(|error| self.failed(error))?;

        // Commands are checked against the cluster next.
        let content = self.content(if has_commands { Pass::Check } else { Pass::Import })?;
        Ok(Recognized { name: self.name.clone(), content, snapshot, again: has_commands.then_some(self) })
    }

    fn check_rdb(&self, bytes: Stream, snapshot: &mut Snapshot) -> io::Result<()> {
        let mut bytes = bytes.take(u64::MAX);
        let summary = rdb::read_snapshot(&mut bytes, EVERYTHING, &Sink::discarding(), None)?;
        snapshot.types = summary.types;
        if summary.rest_bytes == 0 {
            return Ok(());
        }

        let start = u64::MAX - bytes.limit() - summary.rest_bytes;
        let mut rest = BufReader::with_capacity(HEAD_BYTES, self.bytes(Pass::Check)?);
        io::copy(&mut rest.by_ref().take(start), &mut io::sink())?;
        if !matches!(rest.fill_buf()?, [b'*' | b'#', ..]) {
            return Ok(());
        }
        snapshot.commands_start = Some(start);
        commands::read(rest, Some((summary.keys, Postponed::new())), EVERYTHING, &Sink::discarding())
    }
}

/// Copies a pipe to a file without a name, which disappears with the process.
fn copy_to_temporary(source: &mut impl Read) -> Result<File, ImportError> {
    let copied = tempfile::tempfile().and_then(|mut file| {
        io::copy(source, &mut file)?;
        file.rewind().map(|()| file)
    });
    copied.map_err(|error| ImportError::Copy(tempfile::env::temp_dir(), error))
}

/// Reads until there is enough. A pipe may deliver nothing more for a long time.
fn read_head(source: &mut impl Read, head: &mut Vec<u8>, is_enough: impl Fn(&[u8]) -> bool) -> io::Result<()> {
    let mut chunk = vec![0; HEAD_BYTES];
    while head.len() < HEAD_BYTES && !is_enough(head) {
        match source.read(&mut chunk)? {
            0 => break,
            count => head.extend_from_slice(&chunk[..count]),
        }
    }
    Ok(())
}

fn has_line(head: &[u8]) -> bool {
    head.trim_ascii_start().iter().any(|byte| matches!(byte, b'\n' | b'\r'))
}

/// Reads the bytes by which binary formats are known, or one line of text.
fn read_magic(source: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    read_head(source, &mut head, |head| head.len() >= 512 || has_line(head)).map(|()| head)
}

/// Detects the format of bytes that are not compressed.
fn content(mut bytes: Stream, name: &Path, options: &TextOptions) -> Result<Content, ImportError> {
    let failed = |error: io::Error| ImportError::Check(name.to_owned(), error);
    let unpacked = if has_extension(name, "gz") { name.with_extension("") } else { name.to_owned() };
    let head = read_magic(&mut bytes).map_err(failed)?;
    binary::refuse_known(name, &head)?;
    let is_rdb = rdb::is_rdb(&head) || (has_extension(&unpacked, "rdb") && options.format.is_none());
    let bytes = Cursor::new(head).chain(bytes);
    if is_rdb {
        return Ok(Content::Rdb(Box::new(bytes)));
    }
    let (mut text, mut head) = (text::decode(bytes).map_err(failed)?, Vec::new());
    read_head(&mut text, &mut head, |head| commands::shows_syntax(head) && json::is_json(head).is_some())
        .map_err(failed)?;
    let (format, separator) = (format_of(&unpacked, &head, options), options.separator.unwrap_or(b'\t'));
    let is_named = options.format.is_some() || options.separator.is_some();
    if format == Format::Csv && options.has_header == HasHeader::Unknown && commands::is_certain(&head) {
        let remedy = "use --format redis; if it is CSV all the same, add --no-header or --header".to_owned();
        return Err(ImportError::OtherFormat { name: name.to_owned(), format: "a file of Redis commands", remedy });
    }
    binary::refuse_unknown(name, &head, |sample| match format {
        Format::Redis => Syntax::of(sample).is_some(),
        Format::Tsv => binary::is_table(sample, separator, is_named),
        Format::Csv => [separator, b',', b';'].into_iter().any(|separator| binary::is_table(sample, separator, false)),
        Format::Jsonl => json::is_json(sample) == Some(true),
    })?;
    if format == Format::Csv {
        read_head(&mut text, &mut head, |_| false).map_err(failed)?;
    } else if options.has_header != HasHeader::Unknown {
        return Err(ImportError::NotCsv(name.to_owned()));
    }
    if format == Format::Tsv && !is_named {
        tsv::refuse_header(&head)?;
    }

    let syntax = Syntax::of(&head).unwrap_or(Syntax::Lines);
    let whole = |head: Vec<u8>| Box::new(BufReader::with_capacity(HEAD_BYTES, Cursor::new(head).chain(text)));
    Ok(match format {
        Format::Jsonl => Content::Json(whole(head)),
        Format::Redis => Content::Commands(whole(head), syntax),
        Format::Tsv => Content::Tsv(whole(head), separator),
        Format::Csv => {
            let layout = Layout::of(&head, options.separator, options.has_header)?;
            Content::Csv(whole(head), layout)
        }
    })
}

fn format_of(name: &Path, head: &[u8], options: &TextOptions) -> Format {
    let is_tsv =
        has_extension(name, "tsv") && head.split(|byte| *byte == b'\n').take(1).flatten().any(|byte| *byte == b'\t');
    if let Some(format) = options.format {
        format
    } else if ["jsonl", "ndjson", "json"].iter().any(|extension| has_extension(name, extension)) {
        Format::Jsonl
    } else if options.separator.is_some() || is_tsv {
        Format::Tsv
    } else if json::is_json(head) == Some(true) {
        Format::Jsonl
    } else if ["redis", "resp", "aof"].iter().any(|extension| has_extension(name, extension))
        || Syntax::of(head).is_some_and(|syntax| syntax == Syntax::Resp || !has_extension(name, "csv"))
    {
        Format::Redis
    } else if has_extension(name, "csv") || csv::stated_separator(head).is_some_and(|separator| separator != b'\t') {
        Format::Csv
    } else {
        Format::Tsv
    }
}
