//! Passes frames from a thread that reads the tables to the task that sends them.

use bytes::Bytes;
use tokio::sync::mpsc;

/// Maximum number of frames that are buffered between disk and network.
const FRAMES_WAITING: usize = 8;

/// The frames of a view. A separate thread reads them.
pub(super) struct Frames {
    waiting: mpsc::Receiver<Bytes>,
    reading: tokio::task::JoinHandle<Result<(), String>>,
}

impl Frames {
    /// Runs `read` on a separate thread. It passes the frames to its argument, which returns false
    /// if no more are needed.
    pub(super) fn from_reader(
        read: impl FnOnce(&mut (dyn FnMut(Bytes) -> bool + Send)) -> Result<(), String> + Send + 'static,
    ) -> Frames {
        let (frames, waiting) = mpsc::channel(FRAMES_WAITING);
        let reading = tokio::task::spawn_blocking(move || read(&mut |frame| frames.blocking_send(frame).is_ok()));
        Frames { waiting, reading }
    }

    pub(super) async fn next(&mut self) -> Option<Bytes> {
        self.waiting.recv().await
    }

    /// Waits for the end of the thread, and returns its error.
    pub(super) async fn end(self) -> Result<(), String> {
        drop(self.waiting);
        self.reading.await.map_err(|error| error.to_string())?
    }
}
