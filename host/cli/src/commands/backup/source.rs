//! Opens the file of a backup. It unpacks gzip, and names the command for other compressors.

use crate::error::{CliError, Code, unreadable};
use flate2::bufread::MultiGzDecoder;
use indicatif::ProgressBar;
use outboard_interchange::packed;
use std::fs::File;
use std::io::{self, BufReader, Cursor, ErrorKind, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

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
        let unpacked = BufReader::with_capacity(FILE_BUFFER_BYTES, Gunzip(MultiGzDecoder::new(file)));
        let (head, file) = peek(unpacked).map_err(|error| super::unusable(path, error.into()))?;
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

/// Gives the errors of the decoder the kind `InvalidData`.
struct Gunzip<R>(R);

impl<R: Read> Read for Gunzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.raw_os_error() {
            Some(_) => error,
            None => io::Error::new(ErrorKind::InvalidData, format!("the gzip file is cut short or damaged: {error}")),
        })
    }
}
