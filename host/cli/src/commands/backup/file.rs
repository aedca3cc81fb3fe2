//! `backup verify FILE`, and what the commands for backup files share: opening, which decrypts,
//! unpacks gzip and names the command for other compressors, their errors and their summary.

use super::keys::{OTHER_COPY, not_decrypted};
use crate::error::{CliError, Code, unreadable};
use crate::output::{Output, json};
use crate::units;
use flate2::bufread::MultiGzDecoder;
use indicatif::ProgressBar;
use outboard_interchange::packed;
use outboard_node::backup::age::{self, DecryptError, Decryptor, Identity};
use outboard_node::backup::{BackupError, BackupReader, BackupSummary};
use outboard_wire::client::engine_title;
use serde_json::{Value, json};
use std::io::{self, BufReader, Cursor, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const FILE_BUFFER_BYTES: usize = 256 << 10;

type Buffered = BufReader<Box<dyn Read + Send>>;

/// A file that is read, with the progress bar. Reading fails after an interrupt.
pub(super) struct Source {
    file: Buffered,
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

/// Removes the encryption and the compression of a file, if it has them.
pub(super) fn unpack(
    path: &Path,
    opened: impl Read + Send + 'static,
    identities: &[Identity],
    interrupted: &Arc<AtomicBool>,
) -> Result<Source, CliError> {
    let failed = |error: io::Error| unusable(path, error.into());
    let (mut head, mut file) = peek(opened).map_err(failed)?;
    if age::is_encrypted(&head) {
        (head, file) = Decryptor::open(file, identities).and_then(peek).map_err(failed)?;
    } else if !identities.is_empty() {
        crate::hint::warn(&[format!("{} is not encrypted, so --identity has no effect", path.display())]);
    }
    if head.starts_with(packed::GZIP) {
        (head, file) = peek(Gunzip(MultiGzDecoder::new(file))).map_err(failed)?;
    }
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

/// Calls the decoder's own errors damage, and passes on those of the disk, the store and decryption.
struct Gunzip(MultiGzDecoder<Buffered>);

impl Read for Gunzip {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| {
            if error.raw_os_error().is_some() || cause(Path::new(""), &error).is_some() {
                return error;
            }
            io::Error::new(io::ErrorKind::InvalidData, format!("the gzip file is cut short or damaged: {error}"))
        })
    }
}

/// Converts a read that has failed in the store or in decryption.
fn cause(file: &Path, error: &io::Error) -> Option<CliError> {
    let of_store = outboard_objects::Error::within(error).cloned().map(CliError::from);
    of_store.or_else(|| Some(not_decrypted(file, DecryptError::within(error)?)))
}

/// Returns the first bytes of a file, and the whole file.
fn peek(mut file: impl Read + Send + 'static) -> io::Result<(Vec<u8>, Buffered)> {
    let mut head = Vec::new();
    file.by_ref().take(packed::HEAD_BYTES).read_to_end(&mut head)?;
    Ok((head.clone(), BufReader::with_capacity(FILE_BUFFER_BYTES, Box::new(Cursor::new(head).chain(file)))))
}

pub(super) fn verify(file: &Path, source: Source, bar: &ProgressBar, out: &mut Output) -> Result<(), CliError> {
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
        BackupError::Io(error) if let Some(cause) = cause(file, &error) => cause,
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
