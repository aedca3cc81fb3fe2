//! What an import reports while it runs.

use std::io::{self, Read};
use std::sync::Arc;

/// Receives the progress of an import, from several threads.
pub trait Progress: Send + Sync {
    /// A file is read from its beginning again. Only formats with a checksum have passes.
    fn on_pass(&self, pass: Pass);

    /// This many further bytes of a file were read.
    fn on_read(&self, bytes: u64);

    /// The keys and values that were written so far have this many bytes.
    fn on_written(&self, total_bytes: u64);

    /// The user should know this, although nothing is missing.
    fn on_note(&self, text: &str);

    /// Something is not imported. Only the first few of each class are reported.
    fn on_missing(&self, text: &str);
}

/// The purpose for which a file is read.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Pass {
    /// To verify its checksums.
    Check,
    /// To write its keys.
    Import,
}

/// A reader that reports its bytes.
pub(super) struct Counted<R>(pub(super) R, pub(super) Arc<dyn Progress>);

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        self.0.read(target).inspect(|count| self.1.on_read(*count as u64))
    }
}
