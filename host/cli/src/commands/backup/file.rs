//! `backup verify FILE`, and what the commands for backup files share: opening, which unpacks gzip
//! and names the command for other compressors, their errors and their summary.

use crate::error::{CliError, Code, unreadable};
use crate::output::{Output, json, progress};
use crate::units;
use flate2::bufread::MultiGzDecoder;
use indicatif::ProgressBar;
use outboard_interchange::packed;
use outboard_node::backup::{BackupError, BackupReader, BackupSummary};
use outboard_wire::client::engine_title;
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, BufReader, Cursor, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const OTHER_COPY: &str = "use another copy of the backup, or an older one";
const FILE_BUFFER_BYTES: usize = 256 << 10;

/// A file that is read, with the progress bar. Reading fails after an interrupt.
pub(super) struct Source {
    file: Box<dyn Read + Send>,
    interrupted: Arc<AtomicBool>,
}

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.interrupted.load(Ordering::Relaxed) {
            Err(io::Error::other("interrupted"))
        } else {
            self.file.read(buffer)
        }
    }
}

pub(super) fn open(path: &Path, bar: &ProgressBar, interrupted: &Arc<AtomicBool>) -> Result<Source, CliError> {
    let opened: Box<dyn Read + Send> = if path.as_os_str() == "-" {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(path).map_err(|error| unreadable(path, &error))?)
    };
    let (head, file) = peek(bar.wrap_read(opened)).map_err(|error| unreadable(path, &error))?;
    let file = BufReader::with_capacity(FILE_BUFFER_BYTES, file);
    let (head, file): (_, Box<dyn Read + Send>) = if head.starts_with(packed::GZIP) {
        let unpacked = BufReader::with_capacity(FILE_BUFFER_BYTES, packed::Gunzip(MultiGzDecoder::new(file)));
        let (head, file) = peek(unpacked).map_err(|error| unusable(path, error.into()))?;
        (head, Box::new(file))
    } else {
        (head, Box::new(file))
    };
    if let Some(packed::Packing { name, unpack }) = packed::recognize(&head) {
        let text = format!("{} is {name}, which outboard does not unpack", path.display());
        let help = match unpack {
            Some(unpack) => format!("{unpack} FILE | outboard backup verify -, and likewise for restore"),
            None => "unpack it, and use the backup inside".to_owned(),
        };
        return Err(CliError::new(Code::BackupUnusable, text).help(help));
    }
    Ok(Source { file, interrupted: interrupted.clone() })
}

/// Returns the first bytes of a file, and the whole file.
fn peek<R: Read>(mut file: R) -> io::Result<(Vec<u8>, impl Read + use<R>)> {
    let mut head = Vec::new();
    file.by_ref().take(packed::HEAD_BYTES).read_to_end(&mut head)?;
    Ok((head.clone(), Cursor::new(head).chain(file)))
}

pub(super) fn verify(file: &Path, out: &mut Output) -> Result<(), CliError> {
    let bar = progress::transfer("verify", Some(file));
    let source = open(file, &bar, &Arc::default())?;
    let summary = BackupReader::open(source).and_then(BackupReader::verify);
    bar.finish_and_clear();
    let summary = summary.map_err(|error| unusable(file, error))?;
    out.report(text(file, &summary), document("backup_verified", file, &summary))
}

pub(super) fn text(file: &Path, summary: &BackupSummary) -> [String; 2] {
    let BackupSummary { info, records, bytes, content_hash } = summary;
    let records = units::thousands(*records);
    let bytes = units::size(*bytes);
    let engine = engine_title(&info.engine);
    [
        format!("{}  {records} records at index {}, {bytes}, {engine}", file.display(), info.index),
        format!("content {content_hash}"),
    ]
}

pub(super) fn document(kind: &str, file: &Path, summary: &BackupSummary) -> Value {
    let BackupSummary { info, records, bytes, content_hash } = summary;
    let clients = info.clients.iter().map(|(name, role)| json!({ "name": name, "role": role.name() }));
    json!({
        "$type": kind,
        "file": file.display().to_string(),
        "cluster": info.cluster,
        "index": info.index,
        "time_ms": info.time_ms,
        "records": records,
        "bytes": bytes,
        "content": content_hash,
        "engine": json::engine(&info.engine),
        "clients": clients.collect::<Vec<_>>(),
    })
}

/// Converts the error of a backup that cannot be read.
pub(crate) fn unusable(file: &Path, error: BackupError) -> CliError {
    let message = format!("{}: {error}", file.display());
    match error {
        BackupError::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => {
            CliError::new(Code::BackupUnusable, format!("{}: {error}", file.display())).help(OTHER_COPY)
        }
        BackupError::Io(error) => unreadable(file, &error),
        BackupError::Newer(_) => crate::error::node::unknown_format(message, "use a newer version of outboard"),
        BackupError::Foreign => {
            CliError::new(Code::BackupUnusable, message).help("to make a backup, run: outboard backup save FILE")
        }
        BackupError::Cut { .. } | BackupError::Damaged { .. } => {
            CliError::new(Code::BackupUnusable, message).help(OTHER_COPY)
        }
    }
}
