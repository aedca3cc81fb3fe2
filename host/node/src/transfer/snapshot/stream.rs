//! The stream of a snapshot and the frames for it, with a bound on every wait.

use crate::threads::{thread, yield_to_others};
use bytes::Bytes;
use outboard_net::{BulkStream, NetError};
use outboard_state::snapshot::read_out;
use outboard_store::{RecordIter, StoreError};
use outboard_wire::bulk::BulkReply;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Maximum number of frames that are buffered between disk and network.
pub(super) const FRAMES_WAITING: usize = 4;

/// Why a transfer has stopped.
#[derive(Debug, thiserror::Error)]
pub(super) enum Stop {
    /// It may continue on a new stream.
    #[error("{0}")]
    Interrupted(String),
    /// The receiver does not want the snapshot now.
    #[error("{0}")]
    Declined(String),
    /// The receiver wants the snapshot in an earlier form.
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Failed(String),
}

impl Stop {
    pub(super) fn failed(reason: impl ToString) -> Stop {
        Stop::Failed(reason.to_string())
    }
}

/// How long a transfer waits for the other node or for a disk.
#[derive(Copy, Clone)]
pub(super) struct StallTimeout(pub(super) Duration);

impl StallTimeout {
    pub(super) async fn peer<T>(self, step: impl Future<Output = Result<T, NetError>>) -> Result<T, Stop> {
        self.of("the other node", step).await?.map_err(|error| Stop::Interrupted(error.to_string()))
    }

    pub(super) async fn disk<T>(self, step: impl Future<Output = T>) -> Result<T, Stop> {
        self.of("reading the tables", step).await
    }

    async fn of<T>(self, subject: &str, step: impl Future<Output = T>) -> Result<T, Stop> {
        let stalled = |_| Stop::Failed(format!("{subject} has made no progress for {} s", self.0.as_secs()));
        timeout(self.0, step).await.map_err(stalled)
    }

    pub(super) async fn frame(self, stream: &mut BulkStream) -> Result<Bytes, Stop> {
        let frame = self.peer(stream.read_frame()).await?;
        frame.ok_or_else(|| Stop::Interrupted("the other node has closed the stream".into()))
    }

    pub(super) async fn reply(self, stream: &mut BulkStream) -> Result<BulkReply, Stop> {
        BulkReply::decode(&self.frame(stream).await?).map_err(Stop::failed)
    }
}

/// The frames of a part. A thread with a lower priority reads them, so the rate of a snapshot
/// follows the CPU time that clients leave.
pub(super) struct PartFrames {
    waiting: mpsc::Receiver<Result<Bytes, Stop>>,
    timeout: StallTimeout,
}

impl PartFrames {
    /// Reads records until they have at least this size, in bytes.
    pub(super) fn read(mut records: RecordIter, mut bytes: u64, timeout: StallTimeout) -> PartFrames {
        PartFrames::from_reader(timeout, move |take| {
            let part = std::iter::from_fn(|| {
                let record = (bytes > 0).then(|| records.next())??;
                Some(record.inspect(|(_, key, value)| bytes = bytes.saturating_sub((key.len() + value.len()) as u64)))
            });
            read_out(part, take)
        })
    }

    /// `read` passes the frames to its argument, which returns false if no more are needed.
    pub(super) fn from_reader(
        timeout: StallTimeout,
        read: impl FnOnce(&mut dyn FnMut(Bytes) -> bool) -> Result<(), StoreError> + Send + 'static,
    ) -> PartFrames {
        let (frames, waiting) = mpsc::channel(FRAMES_WAITING);
        thread("snapshot", move || {
            yield_to_others();
            if let Err(error) = read(&mut |frame| frames.blocking_send(Ok(frame)).is_ok()) {
                // An error means that the transfer has ended.
                drop(frames.blocking_send(Err(Stop::failed(error))));
            }
        });
        PartFrames { waiting, timeout }
    }

    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Stop> {
        self.timeout.disk(self.waiting.recv()).await?.transpose()
    }
}
