//! Receives a backup or an export from a node, for code that reads it synchronously.

use std::io::{self, Read};

use crate::error::{CliError, Code};
use bytes::Bytes;
use indicatif::ProgressBar;
use outboard_client::{BackupStream, ClientError};
use tokio::sync::mpsc;

/// Maximum number of received parts that wait to be read. Each has at most 1 MiB.
const PARTS_WAITING_MAX: usize = 8;

/// The received bytes. They end early if the node or the user stops the download; its result is
/// then an error, whatever the reader returns.
pub(crate) struct Download {
    received: mpsc::Receiver<Bytes>,
    part: Bytes,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.is_empty() {
            self.part = self.received.blocking_recv().unwrap_or_default();
        }
        let length = buffer.len().min(self.part.len());
        buffer[..length].copy_from_slice(&self.part.split_to(length));
        Ok(length)
    }
}

/// The error of a download that has not begun.
pub(crate) fn not_begun(error: ClientError) -> CliError {
    let is_away = matches!(error, ClientError::Unavailable(_) | ClientError::Timeout(_));
    let help = "outboard status; without a majority, use --consistency stale to get what one node has";
    CliError::from(error).help_if(is_away, help)
}

/// Runs `read` on the bytes of a stream in another thread.
pub(crate) async fn download<T: Send + 'static>(
    stream: &mut BackupStream,
    bar: &ProgressBar,
    read: impl FnOnce(Download) -> T + Send + 'static,
) -> Result<T, CliError> {
    let (parts, received) = mpsc::channel(PARTS_WAITING_MAX);
    let reading = tokio::task::spawn_blocking(move || read(Download { received, part: Bytes::new() }));
    let passing = async {
        while let Some(part) = stream.next().await? {
            bar.inc(part.len() as u64);
            // The reader reports why it has stopped.
            if parts.send(part).await.is_err() {
                break;
            }
        }
        Ok::<(), ClientError>(())
    };
    let passed = tokio::select! {
        passed = passing => passed.map_err(CliError::from),
        _ = tokio::signal::ctrl_c() => Err(CliError::new(Code::Other, "interrupted")),
    };
    drop(parts);
    // The reader may wait for a pipe that nobody reads.
    let read = tokio::select! {
        read = reading => read.expect("reading a download doesn't panic"),
        _ = tokio::signal::ctrl_c() => std::process::exit(Code::Other.exit().into()),
    };
    passed.map(|()| read)
}
