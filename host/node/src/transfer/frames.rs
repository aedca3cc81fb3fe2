//! Passes frames from a thread that reads the tables to the task that sends them.

use crate::settings::SNAPSHOT_BYTES_PER_SECOND;
use bytes::Bytes;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Maximum number of frames that are buffered between disk and network.
const FRAMES_WAITING: usize = 8;

/// The frames of a view. A separate thread reads them, and their rate is limited.
pub(super) struct Frames {
    waiting: mpsc::Receiver<Bytes>,
    reading: tokio::task::JoinHandle<Result<(), String>>,
    started: Instant,
    bytes: u64,
}

impl Frames {
    /// Runs `read` on a separate thread. It passes the frames to its argument, which returns false
    /// if no more are needed.
    pub(super) fn from_reader(
        read: impl FnOnce(&mut (dyn FnMut(Bytes) -> bool + Send)) -> Result<(), String> + Send + 'static,
    ) -> Frames {
        let (frames, waiting) = mpsc::channel(FRAMES_WAITING);
        let reading = tokio::task::spawn_blocking(move || read(&mut |frame| frames.blocking_send(frame).is_ok()));
        Frames { waiting, reading, started: Instant::now(), bytes: 0 }
    }

    pub(super) async fn next(&mut self) -> Option<Bytes> {
        let frame = self.waiting.recv().await?;
        self.bytes += frame.len() as u64;
        let due = Duration::from_micros(self.bytes.saturating_mul(1_000_000) / SNAPSHOT_BYTES_PER_SECOND);
        tokio::time::sleep_until(self.started + due).await;
        Some(frame)
    }

    /// Waits for the end of the thread, and returns its error.
    pub(super) async fn end(self) -> Result<(), String> {
        drop(self.waiting);
        self.reading.await.map_err(|error| error.to_string())?
    }
}
