//! What the writer of an archive needs from its cluster, and how it passes a stream to a thread.

use crate::backup::archive::{Began, Hole};
use crate::threads::blocking;
use bytes::Bytes;
use outboard_wire::archives::{ArchiveList, Report};
use outboard_wire::bulk::LogPoint;
use std::fmt::Display;
use std::io::{self, Read};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Maximum number of received parts that wait to be read, and the size of each, in bytes.
const PARTS_WAITING_MAX: usize = 8;
const PART_BYTES_MAX: usize = 256 << 10;

/// Returns the newest entry that can be restored.
pub type Restorable = Arc<dyn Fn() -> Option<LogPoint> + Send + Sync>;

/// The nodes of a cluster, as a client or one of the nodes reaches them.
#[expect(async_fn_in_trait, reason = "each caller knows the type, and so whether its futures are Send")]
pub trait Nodes {
    /// Identifies a node.
    type Node: Display + PartialEq;
    /// A stream of the log.
    type Log: Feed;
    /// A stream with a base.
    type Base: Feed;
    /// Why a node does not send its log.
    type Error: Display;

    /// The nodes, in the order in which they are asked.
    fn all(&self) -> Vec<Self::Node>;

    /// Asks one node for the entries after `after`, or from the present on. While the stream exists,
    /// the cluster's metrics follow `restorable`.
    async fn log(
        &self,
        node: &Self::Node,
        after: Option<LogPoint>,
        restorable: Restorable,
    ) -> Result<Offer<Self::Log>, Self::Error>;

    /// Picks from the failures of all nodes one that further attempts cannot overcome.
    fn refusal(&self, failures: Vec<Self::Error>) -> Option<Self::Error>;

    /// Asks for a base.
    async fn base(&self) -> Result<Self::Base, String>;

    /// Lists the archives.
    async fn archives(&self) -> Result<ArchiveList, String>;

    /// Sends a report. Returns false if another run has the slot.
    async fn report(&self, report: Report) -> Result<bool, String>;

    /// Shows an operator what has happened.
    fn tell(&self, event: Event);
}

/// A node's answer to a request for its log.
pub enum Offer<F> {
    /// The entries.
    Entries(F),
    /// The node no longer has them.
    Compacted,
    /// The log of the cluster does not contain the given entry.
    OtherHistory,
}

/// The bytes of a base or of the log.
#[expect(async_fn_in_trait, reason = "as for the nodes")]
pub trait Feed {
    /// Returns the next bytes, or `None` at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, String>;

    /// Tells the node that a base is stored, so that its metrics count it as a backup.
    async fn confirm(&mut self) {}
}

/// A step of the writer.
pub enum Event {
    /// A node has begun to send the log.
    Following {
        /// The node.
        node: String,
        /// Where its log begins.
        began: Began,
    },
    /// A base is stored.
    Base {
        /// Its moment.
        at: LogPoint,
        /// Its stored size.
        bytes: u64,
    },
    /// Lost entries were copied again.
    Mended(Hole),
    /// Retention has dropped everything before this moment.
    Dropped(LogPoint),
}

/// The bytes of a feed. They end early if the feed fails.
pub(super) struct Received {
    parts: mpsc::Receiver<Bytes>,
    part: Bytes,
}

impl Read for Received {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.is_empty() {
            self.part = self.parts.blocking_recv().unwrap_or_default();
        }
        let length = buffer.len().min(self.part.len());
        buffer[..length].copy_from_slice(&self.part.split_to(length));
        Ok(length)
    }
}

/// Runs `read` on the bytes of a feed in another thread. Also returns why the feed has failed.
pub(super) async fn receive<T: Send + 'static>(
    feed: &mut impl Feed,
    read: impl FnOnce(Received) -> T + Send + 'static,
) -> (T, Result<(), String>) {
    let (sender, parts) = mpsc::channel(PARTS_WAITING_MAX);
    let passing = async move {
        while let Some(mut bytes) = feed.next().await? {
            while !bytes.is_empty() {
                // The reader reports why it has stopped.
                if sender.send(bytes.split_to(bytes.len().min(PART_BYTES_MAX))).await.is_err() {
                    return Ok(());
                }
            }
        }
        Ok(())
    };
    tokio::join!(blocking(move || read(Received { parts, part: Bytes::new() })), passing)
}
