//! The sender's side of a snapshot transfer.

use super::chunks;
use super::stream::{PartFrames, StallTimeout, Stop};
use crate::clock::Clock;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use bytes::Bytes;
use outboard_net::BulkStream;
use outboard_raft::{NodeId, SnapshotRequest};
use outboard_replica::event::Event;
use outboard_state::state_machine::{Published, SnapshotSource};
use outboard_store::{RecordIter, Store, StoreError, Table};
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::catch_up::{ClusterState, SnapshotOffer, SnapshotReply, stall_timeout};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Size of the first part on a stream, in bytes. Each further part is twice as large, so a transfer
/// also advances over a connection that often breaks.
const FIRST_PART_BYTES: u64 = 8 << 20;
/// Size at which parts stop growing, in bytes, unless the snapshot would have more than [`PARTS`].
const PART_BYTES: u64 = 128 << 20;
/// For each part, the receiver writes a new list of all its files.
const PARTS: u64 = 128;
/// Pause before an interrupted transfer is offered again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The rate at which a healthy disk is read at least, in bytes per second.
const READ_RATE_MIN: f64 = 4e6;
/// A sender that no longer leads gives up when its disk is this far behind that rate.
const READ_DELAY_MAX: Duration = Duration::from_secs(15);

/// Sends the current tables to a peer, and reports the result to the core.
pub(crate) async fn send(context: TaskContext, request: SnapshotRequest, cluster: ClusterState) {
    let published = context.published.get();
    let (to, at) = (context.name_of(request.to), published.state.position);
    let sent = async { Transfer::new(&context, request, cluster, published).await?.run().await }.await;
    match &sent {
        Ok(()) => tracing::info!(%to, %at, "the snapshot was sent"),
        // Raft repeats the offer every election timeout, and the receiver reports its reason.
        Err(Stop::Declined(reason)) => tracing::debug!(%to, %at, reason, "a snapshot was declined"),
        Err(reason) => tracing::warn!(%to, %at, %reason, "the snapshot could not be sent"),
    }
    context.loop_sender.event(Event::SnapshotSent { to: request.to, at, ok: sent.is_ok() });
}

struct Transfer<'a> {
    context: &'a TaskContext,
    to: NodeId,
    offer: SnapshotOffer,
    index: u64,
    source: SnapshotSource,
    timeout: StallTimeout,
    /// Size of the frames that were sent, in bytes.
    sent_bytes: u64,
    /// How far reading the tables is behind [`READ_RATE_MIN`].
    read_delay: Duration,
    /// The first interruption since the receiver last stored a part.
    interrupted: Option<Instant>,
}

impl Transfer<'_> {
    async fn new(
        context: &TaskContext,
        request: SnapshotRequest,
        cluster: ClusterState,
        published: Published,
    ) -> Result<Transfer<'_>, Stop> {
        let meta = published.state.snapshot_meta();
        let (store, own) = (context.incoming.store.clone(), context.id);
        let opening =
            blocking(move || (published.snapshot_source(own), store.bytes_on_disk() + store.buffered_bytes()));
        let (source, bytes) = StallTimeout(stall_timeout(0)).disk(opening).await?;
        if let Err(error @ StoreError::Corrupt { .. }) = &source {
            context.loop_sender.event(Event::TablesDamaged(error.to_string()));
        }
        let id = own.0 << 48 ^ Clock::start().now().wall_ms;
        Ok(Transfer {
            context,
            to: request.to,
            offer: SnapshotOffer { id, term: request.term.0, meta: (&meta).into(), bytes, cluster: Some(cluster) },
            index: meta.position.index.0,
            source: source.map_err(Stop::failed)?,
            timeout: StallTimeout(stall_timeout(bytes)),
            sent_bytes: 0,
            read_delay: Duration::ZERO,
            interrupted: None,
        })
    }

    /// Whether the receiver has accepted the offer before.
    fn has_begun(&self) -> bool {
        self.offer.cluster.is_none()
    }

    async fn run(mut self) -> Result<(), Stop> {
        loop {
            match self.send_rest().await {
                Err(Stop::Interrupted(reason)) if self.has_begun() => {
                    if self.interrupted.get_or_insert_with(Instant::now).elapsed() >= self.timeout.0 {
                        return Err(Stop::Interrupted(reason));
                    }
                    self.check_log()?;
                    sleep(RETRY_PAUSE).await;
                }
                Err(Stop::Declined(reason)) if self.has_begun() => return Err(Stop::Failed(reason)),
                ended => return ended,
            }
        }
    }

    /// Opens a stream, and sends what the receiver lacks.
    async fn send_rest(&mut self) -> Result<(), Stop> {
        let mut stream = self.open(BulkHeader::SnapshotOffer(self.offer.clone())).await?;
        let mut part_bytes = FIRST_PART_BYTES;
        loop {
            let reply = self.timeout.reply(&mut stream).await?;
            if matches!(reply, BulkReply::Refused(_)) && !self.has_begun() {
                return self.send_chunks().await;
            }
            let BulkReply::Snapshot(reply) = reply else { return Err(Stop::Failed(reply.into_refusal())) };
            let busy = || "it is receiving another snapshot".to_owned();
            match reply {
                SnapshotReply::Continue { after } => self.continue_after(after).await?,
                SnapshotReply::Staged => return Ok(()),
                // It may not have noticed yet that the last stream has ended.
                SnapshotReply::Busy if self.has_begun() => return Err(Stop::Interrupted(busy())),
                SnapshotReply::Busy => return Err(Stop::Declined(busy())),
                SnapshotReply::Declined(reason) => return Err(Stop::Declined(reason)),
            }
            self.interrupted.take_if(|_| part_bytes > FIRST_PART_BYTES);
            let mut frames = PartFrames::read(self.records(), part_bytes, self.timeout);
            while let Some(frame) = self.read(&mut frames).await? {
                self.check_log()?;
                self.sent_bytes += frame.len() as u64;
                self.timeout.peer(stream.write_frame(frame)).await?;
            }
            part_bytes = (2 * part_bytes).min(PART_BYTES.max(self.offer.bytes.max(self.sent_bytes) / PARTS));
        }
    }

    /// Reads the next frame. A sick disk must not keep a new leader from sending its own snapshot.
    async fn read(&mut self, frames: &mut PartFrames) -> Result<Option<Bytes>, Stop> {
        let (mut next, began) = (pin!(frames.next()), Instant::now());
        loop {
            if self.read_delay + began.elapsed() > READ_DELAY_MAX && self.context.raft.follows.load(Ordering::Relaxed) {
                return Err(Stop::failed("this node reads its tables too slowly, and no longer leads"));
            }
            let Ok(frame) = timeout(RETRY_PAUSE, &mut next).await else { continue };
            let bytes = frame.iter().flatten().map(Bytes::len).sum::<usize>();
            let earned = Duration::from_secs_f64(bytes as f64 / READ_RATE_MIN);
            self.read_delay = (self.read_delay + began.elapsed()).saturating_sub(earned);
            return frame;
        }
    }

    async fn continue_after(&mut self, last: Option<(u64, Vec<u8>)>) -> Result<(), Stop> {
        if self.offer.cluster.take().is_some() {
            self.log_beginning();
        }
        let source = self.source.clone();
        let rest = blocking(move || source.after(last.map(|(table, key)| (Table(table), key.into()))));
        let lost = || Stop::failed("the receiver has lost parts that it had stored");
        self.source = self.timeout.disk(rest).await?.ok_or_else(lost)?;
        Ok(())
    }

    async fn send_chunks(&self) -> Result<(), Stop> {
        self.log_beginning();
        let mut stream =
            self.open(BulkHeader::Snapshot { term: self.offer.term, meta: self.offer.meta.clone() }).await?;
        chunks::send(&mut stream, || self.records(), self.timeout).await
    }

    async fn open(&self, header: BulkHeader) -> Result<BulkStream, Stop> {
        self.timeout.peer(self.context.net.open_bulk(self.to, header.encode().into())).await
    }

    fn records(&self) -> RecordIter {
        self.context.loop_sender.reporting_damage(self.source.records())
    }

    fn log_beginning(&self) {
        let to = self.context.name_of(self.to);
        tracing::info!(%to, at = self.index, bytes = self.offer.bytes, "sending a snapshot");
    }

    /// A snapshot is of no use without the entries after it.
    fn check_log(&self) -> Result<(), Stop> {
        if self.context.raft.log_base.load(Ordering::Relaxed) > self.index {
            return Err(Stop::failed("the log no longer has the entries after it"));
        }
        Ok(())
    }
}
