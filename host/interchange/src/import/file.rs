//! Opens a file or stdin, and finds out what it holds.
//!
//! The checksums of gzip and of RDB files stand at the end. So these formats are read twice, and
//! nothing of a damaged file is written. If they come through a pipe, they are first copied to a
//! temporary file.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::collector::Scope;
use super::csv::{self, HasHeader, Layout};
use super::error::ImportError;
use super::modules::TypeNames;
use super::progress::{Counted, Pass, Progress};
use super::sink::{Event, Sink};
use super::{binary, json, rdb, tsv};
use crate::packed::{GZIP, Gunzip};
use crate::text::{self, has_extension};
use crate::types::Types;
use flate2::read::MultiGzDecoder;

/// Maximum number of bytes from which the format is detected.
const HEAD_BYTES: usize = 64 << 10;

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
}

type Stream = Box<dyn Read + Send>;

enum Content {
    /// A snapshot, and the types of modules that its check has found.
    Rdb(Stream, TypeNames),
    Json(Box<dyn BufRead + Send>),
    Csv(Box<dyn BufRead + Send>, Layout),
    Tsv(Box<dyn BufRead + Send>, u8),
}

/// A file whose format is known, at its beginning.
pub struct Recognized {
    name: PathBuf,
    content: Content,
}

impl Recognized {
    pub(super) fn is_rdb(&self) -> bool {
        matches!(self.content, Content::Rdb(..))
    }

    pub(super) fn read(self, scope: Scope, sink: &Sink) -> Result<(), ImportError> {
        let read = match self.content {
            Content::Rdb(mut bytes, names) => {
                sink.send(Event::ModuleTypes(names));
                rdb::read(&mut bytes, scope, sink).map(drop)
            }
            Content::Json(text) => json::read(text, sink),
            Content::Csv(text, layout) => csv::read(text, &layout, sink),
            Content::Tsv(text, separator) => tsv::read(text, separator, sink),
        };
        read.map_err(|error| ImportError::Read(self.name, error))
    }
}

/// A file from which nothing was read yet.
pub struct Opened {
    /// The path, or `stdin`.
    name: PathBuf,
    file: File,
}

impl Opened {
    /// Opens a file, or stdin for `-`.
    pub fn open(path: &Path) -> Result<Opened, ImportError> {
        let (name, file) = if path.as_os_str() == "-" {
            ("stdin".into(), io::stdin().as_fd().try_clone_to_owned().map(File::from))
        } else {
            (path.to_owned(), File::open(path))
        };
        Ok(Opened { file: file.map_err(|error| ImportError::Read(name.clone(), error))?, name })
    }

    /// The size in bytes, unless this is a pipe or a device.
    pub fn length(&self) -> Option<u64> {
        self.file.metadata().ok().filter(|metadata| metadata.is_file()).map(|metadata| metadata.len())
    }

    /// Detects the format, and checks the checksums if it has any. This blocks, and takes long
    /// for a large file.
    pub fn recognize(mut self, options: &TextOptions, progress: &Arc<dyn Progress>) -> Result<Recognized, ImportError> {
        let name = self.name.clone();
        let failed = |error: io::Error| ImportError::Check(name.clone(), error);
        let head = read_magic(&mut self.file).map_err(failed)?;
        let is_gzip = head.starts_with(GZIP);
        if !is_gzip && !rdb::is_rdb(&head) {
            let bytes = Box::new(Counted(Cursor::new(head).chain(self.file), progress.clone()));
            return Ok(Recognized { content: content(bytes, &name, options)?, name });
        }
        let (file, start) = if self.length().is_some() {
            let start = self.file.stream_position().map_err(failed)?.saturating_sub(head.len() as u64);
            (self.file, start)
        } else {
            (copy_to_temporary(&head, &mut Counted(self.file, progress.clone()))?, 0)
        };
        let begin = |pass| -> io::Result<Stream> {
            let mut file = file.try_clone()?;
            file.seek(SeekFrom::Start(start))?;
            progress.on_pass(pass);
            let bytes = Counted(file, progress.clone());
            Ok(if is_gzip { Box::new(Gunzip(MultiGzDecoder::new(bytes))) } else { Box::new(bytes) })
        };
        let found = match content(begin(Pass::Check).map_err(failed)?, &name, options)? {
            Content::Rdb(mut bytes, _) => {
                let everything = Scope { types: Types::All, has_one_database: false, only: None };
                rdb::read(&mut bytes, everything, &Sink::discarding()).map_err(failed)?
            }
            Content::Json(mut text) | Content::Csv(mut text, _) | Content::Tsv(mut text, _) => {
                io::copy(&mut text, &mut io::sink()).map(|_| TypeNames::new()).map_err(failed)?
            }
        };
        let mut content = content(begin(Pass::Import).map_err(failed)?, &name, options)?;
        if let Content::Rdb(_, names) = &mut content {
            *names = found;
        }
        Ok(Recognized { content, name })
    }
}

/// Copies a pipe to a file without a name, which disappears with the process.
fn copy_to_temporary(head: &[u8], rest: &mut impl Read) -> Result<File, ImportError> {
    let copied = tempfile::tempfile().and_then(|mut file| {
        file.write_all(head)?;
        io::copy(rest, &mut file).map(|_| file)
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
        return Ok(Content::Rdb(Box::new(bytes), TypeNames::new()));
    }
    let (mut text, mut head) = (text::decode(bytes).map_err(failed)?, Vec::new());
    read_head(&mut text, &mut head, |head| has_line(head) && json::is_json(head).is_some()).map_err(failed)?;
    let (format, separator) = (format_of(&unpacked, &head, options), options.separator.unwrap_or(b'\t'));
    let is_named = options.format.is_some() || options.separator.is_some();
    binary::refuse_unknown(name, &head, |sample| match format {
        Format::Tsv => binary::is_table(sample, separator, is_named),
        Format::Csv => [separator, b',', b';'].into_iter().any(|separator| binary::is_table(sample, separator, false)),
        Format::Jsonl => json::is_json(sample) == Some(true),
    })?;
    if format == Format::Csv {
        read_head(&mut text, &mut head, |_| false).map_err(failed)?;
    } else if options.has_header != HasHeader::Unknown {
        return Err(ImportError::NotCsv(name.to_owned()));
    }
    let whole = |head: Vec<u8>| Box::new(BufReader::with_capacity(HEAD_BYTES, Cursor::new(head).chain(text)));
    Ok(match format {
        Format::Jsonl => Content::Json(whole(head)),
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
    } else if has_extension(name, "csv") || csv::stated_separator(head).is_some_and(|separator| separator != b'\t') {
        Format::Csv
    } else {
        Format::Tsv
    }
}
