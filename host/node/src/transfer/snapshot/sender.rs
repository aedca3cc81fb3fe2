//! The sender's side of a snapshot transfer.

use super::chunks;
use super::source::Source;
use super::stream::{PartFrames, StallTimeout, Stop};
use crate::clock::Clock;
use crate::data_dir::incoming::Form;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use bytes::Bytes;
use outboard_net::BulkStream;
use outboard_raft::{NodeId, SnapshotRequest};
use outboard_replica::event::Event;
use outboard_state::state_machine::{Published, SnapshotSource};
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
    let attempt = async |form| {
        let published = context.published.get();
        let at = published.state.position;
        (at, async { Transfer::new(&context, request, cluster, published, form).await?.run().await }.await)
    };
    let (at, sent) = match attempt(Form::Files).await {
        (_, Err(Stop::Refused(_))) => attempt(Form::Records).await,
        ended => ended,
    };
    let to = context.name_of(request.to);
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
    source: Source,
    timeout: StallTimeout,
    /// Size of the frames that were sent, in bytes.
    sent_bytes: u64,
    /// How far reading the tables is behind [`READ_RATE_MIN`].
    read_delay: Duration,
    /// The first interruption since the receiver has last advanced.
    interrupted: Option<Instant>,
}

impl Transfer<'_> {
    async fn new(
        context: &TaskContext,
        request: SnapshotRequest,
        cluster: ClusterState,
        published: Published,
        form: Form,
    ) -> Result<Transfer<'_>, Stop> {
        let meta = published.state.snapshot_meta();
        let sender = context.clone();
        let opening = blocking(move || Source::open(&sender, &published, form));
        let (source, bytes) = StallTimeout(stall_timeout(0)).disk(opening).await?.map_err(Stop::failed)?;
        let id = context.id.0 << 48 ^ Clock::start().now().wall_ms;
        Ok(Transfer {
            context,
            to: request.to,
            offer: SnapshotOffer { id, term: request.term.0, meta: (&meta).into(), bytes, cluster: Some(cluster) },
            index: meta.position.index.0,
            source,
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
        let sent = self.send_all().await;
        // The source may have files to delete.
        tokio::task::spawn_blocking(move || drop(self.source));
        sent
    }

    async fn send_all(&mut self) -> Result<(), Stop> {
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
        let mut stream = self.open(self.source.header(self.offer.clone())).await?;
        let mut part_bytes = FIRST_PART_BYTES;
        loop {
            let reply = self.timeout.reply(&mut stream).await?;
            if matches!(reply, BulkReply::Refused(_)) && !self.has_begun() {
                return match &self.source {
                    Source::Files { .. } => Err(Stop::Refused(reply.into_refusal())),
                    Source::Records(records) => self.send_chunks(records).await,
                };
            }
            let BulkReply::Snapshot(reply) = reply else { return Err(Stop::Failed(reply.into_refusal())) };
            let busy = || "it is receiving another snapshot".to_owned();
            match reply {
                SnapshotReply::Continue { .. } | SnapshotReply::ContinueFiles { .. } => self.continue_at(reply).await?,
                SnapshotReply::Staged => return Ok(()),
                // It may not have noticed yet that the last stream has ended.
                SnapshotReply::Busy if self.has_begun() => return Err(Stop::Interrupted(busy())),
                SnapshotReply::Busy => return Err(Stop::Declined(busy())),
                SnapshotReply::Declined(reason) => return Err(Stop::Declined(reason)),
            }
            let mut frames = self.source.read_part(part_bytes, self.timeout, &self.context.loop_sender);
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

    async fn continue_at(&mut self, request: SnapshotReply) -> Result<(), Stop> {
        if self.offer.cluster.take().is_some() {
            self.log_beginning();
        }
        let before = self.source.clone();
        let rest = self.timeout.disk(blocking(move || before.rest(request))).await?;
        let rest = rest.ok_or_else(|| Stop::failed("the receiver has lost parts that it had stored"))?;
        if rest.is_ahead_of(&self.source) {
            self.interrupted = None;
        }
        self.source = rest;
        Ok(())
    }

    async fn send_chunks(&self, source: &SnapshotSource) -> Result<(), Stop> {
        self.log_beginning();
        let mut stream =
            self.open(BulkHeader::Snapshot { term: self.offer.term, meta: self.offer.meta.clone() }).await?;
        chunks::send(&mut stream, || self.context.loop_sender.reporting_damage(source.records()), self.timeout).await
    }

    async fn open(&self, header: BulkHeader) -> Result<BulkStream, Stop> {
        self.timeout.peer(self.context.net.open_bulk(self.to, header.encode().into())).await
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
