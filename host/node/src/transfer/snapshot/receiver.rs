//! The receiver's side of a snapshot transfer.

use super::chunks::List;
use super::stream::{FRAMES_WAITING, StallTimeout, Stop};
use crate::clock::Clock;
use crate::data_dir::incoming::{Arriving, Form, Incoming, Staged, Turn};
use crate::task_context::{Stopping, TaskContext};
use crate::threads::blocking;
use crate::transfer::answer;
use bytes::Bytes;
use outboard_net::{BulkStream, NetError};
use outboard_raft::{NodeId, SnapshotMeta, Term};
use outboard_replica::event::Event;
use outboard_replica::offer::{Offer, OfferAnswer, Reception};
use outboard_state::snapshot::END;
use outboard_wire::bulk::BulkReply;
use outboard_wire::catch_up::{ClusterState, STALL_TIMEOUT_MAX, SnapshotOffer, SnapshotReply, stall_timeout};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};

/// How long after an interruption the sender may continue before another snapshot can take its place.
const RESUME_TIME: Duration = Duration::from_secs(5);

/// Receives a snapshot, or the rest of one, and passes it to the core.
pub(crate) async fn on_offer(
    context: &TaskContext,
    stream: &mut BulkStream,
    from: NodeId,
    offer: SnapshotOffer,
    form: Form,
) -> Result<(), NetError> {
    let SnapshotOffer { id, term, meta, bytes, cluster } = offer;
    let is_free = |turn: &Turn| cluster.is_none() || turn.is_none_or(|since| since.elapsed() >= RESUME_TIME);
    let Some(turn) = context.incoming.try_turn().filter(is_free) else {
        return answer(stream, BulkReply::Snapshot(SnapshotReply::Busy)).await;
    };
    let timeout = StallTimeout(stall_timeout(bytes));
    let transfer = Transfer { context, from, term: Term(term), meta: meta.into(), timeout };
    if form == Form::Files && cluster.is_some() && !transfer.on_disk(move |it| it.wants_files(bytes)).await {
        // The offer of records follows at once, and needs the turn.
        drop(turn);
        return answer(stream, BulkReply::Refused("this node wants records".into())).await;
    }
    let parts = async {
        let mut arriving = transfer.begin(form, id, Some(bytes), cluster).await?;
        while !arriving.is_complete() {
            let request = BulkReply::Snapshot(arriving.request());
            arriving = transfer.part(arriving, stream, request, None).await?;
        }
        Ok(arriving)
    };
    let reply = transfer.end(parts.await, turn).await.map_or_else(SnapshotReply::Declined, |()| SnapshotReply::Staged);
    answer(stream, BulkReply::Snapshot(reply)).await
}

/// The same for a sender of an earlier release (`chunks.rs`).
pub(crate) async fn on_chunks(
    context: &TaskContext,
    stream: &mut BulkStream,
    from: NodeId,
    term: u64,
    meta: SnapshotMeta,
) -> Result<(), NetError> {
    let Some(turn) = context.incoming.try_turn() else {
        return answer(stream, BulkReply::Refused("this node is already receiving another snapshot".into())).await;
    };
    // The sender reads gigabytes between two frames of the list.
    let timeout = StallTimeout(STALL_TIMEOUT_MAX);
    let transfer = Transfer { context, from, term: Term(term), meta, timeout };
    let whole = async {
        let mut list = List::default();
        let end = loop {
            if let Some(end) = list.take(timeout.frame(stream).await?).map_err(Stop::failed)? {
                break end;
            }
        };
        let arriving = transfer.begin(Form::Records, Clock::start().now().wall_ms, None, None).await?;
        transfer.part(arriving, stream, list.want_all(), Some((list.chunks, end))).await
    };
    let reply = transfer.end(whole.await, turn).await.map_or_else(BulkReply::Refused, |()| BulkReply::Done);
    answer(stream, reply).await
}

struct Transfer<'a> {
    context: &'a TaskContext,
    from: NodeId,
    term: Term,
    meta: SnapshotMeta,
    timeout: StallTimeout,
}

impl Transfer<'_> {
    /// Asks the core whether to take the snapshot, and opens the tables for it.
    async fn begin(
        &self,
        form: Form,
        id: u64,
        bytes: Option<u64>,
        cluster: Option<ClusterState>,
    ) -> Result<Arriving, Stop> {
        let (from, term, index) = (self.from, self.term, self.meta.position.index);
        let room = self.on_disk(|incoming| incoming.room()).await.map_err(Stop::failed)?;
        let (answer, answered) = oneshot::channel();
        self.context.incoming.answer.put(answer);
        self.context.loop_sender.event(Event::SnapshotOffered(Offer { from, term, index, bytes, cluster, room }));
        let declined = match answered.await.map_err(|_| Stop::failed(Stopping))? {
            OfferAnswer::Accept => None,
            OfferAnswer::DeleteSetAside => {
                self.on_disk(|incoming| incoming.set_aside.make_room()).await.map_err(Stop::failed)?;
                None
            }
            OfferAnswer::SetTablesAside => Some("it is replacing its tables".to_owned()),
            OfferAnswer::Busy => Some("it is saving or replacing its tables, or may have another history".to_owned()),
            OfferAnswer::NotNeeded => Some("it needs only the log".to_owned()),
            OfferAnswer::NoRoom(bytes) => Some(format!("it needs {} MiB more free space", bytes.div_ceil(1 << 20))),
        };
        if let Some(reason) = declined {
            self.on_disk(Incoming::discard).await;
            return Err(Stop::Declined(reason));
        }
        let arriving = self.on_disk(move |incoming| incoming.begin(form, id, index.0)).await.map_err(Stop::failed)?;
        let (from, continues) = (self.context.name_of(from), arriving.has_begun());
        tracing::info!(%from, at = %index, bytes, ?form, continues, "receiving a snapshot");
        Ok(arriving)
    }

    /// Sends `request`, and stores the part that follows. An earlier release has announced the
    /// number of its frames, and has sent the last frame in advance.
    async fn part(
        &self,
        arriving: Arriving,
        stream: &mut BulkStream,
        request: BulkReply,
        mut announced: Option<(usize, Bytes)>,
    ) -> Result<Arriving, Stop> {
        let (frames, mut waiting) = mpsc::channel(FRAMES_WAITING);
        let to_loop = self.context.loop_sender.clone();
        let writing = self.on_disk(move |incoming| {
            let report = |reception| to_loop.event(Event::SnapshotArriving(reception));
            incoming.write_part(arriving, std::iter::from_fn(|| waiting.blocking_recv()), report)
        });
        let reading = async move {
            self.timeout.peer(stream.write_frame(request.encode().into())).await?;
            for number in 0.. {
                let frame = match announced.take_if(|(count, _)| *count == number) {
                    Some((_, end)) => end,
                    None => self.timeout.frame(stream).await?,
                };
                let is_last = frame.first() == Some(&END);
                if frames.send(frame).await.is_err() || is_last {
                    break;
                }
            }
            Ok(())
        };
        // This waits for a disk that hangs, so that no second transfer uses the same files.
        let (read, written) = tokio::join!(reading, writing);
        read.and(written.map_err(Stop::Failed))
    }

    /// Passes a complete snapshot to the core, or reports why there is none.
    async fn end(&self, received: Result<Arriving, Stop>, mut turn: Turn) -> Result<(), String> {
        *turn = None;
        let TaskContext { incoming, loop_sender, .. } = self.context;
        let finished = match received {
            Ok(arriving) => self.on_disk(|incoming| incoming.finish(arriving)).await.map_err(Stop::failed),
            Err(stop) => Err(stop),
        };
        match finished {
            Ok(tables) => {
                incoming.staged.put(Staged::Tables { store: incoming.store.clone(), tables, _turn: turn });
                loop_sender.event(Event::SnapshotStaged { from: self.from, term: self.term, meta: self.meta.clone() });
                Ok(())
            }
            Err(Stop::Declined(reason) | Stop::Refused(reason)) => Err(reason),
            Err(Stop::Interrupted(reason) | Stop::Failed(reason)) => {
                *turn = Some(Instant::now());
                let from = self.context.name_of(self.from);
                tracing::warn!(%from, reason, "a snapshot was not received completely");
                loop_sender.event(Event::SnapshotArriving(Reception::Failed(reason.clone())));
                Err(reason)
            }
        }
    }

    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&Incoming) -> T + Send + 'static) -> T {
        let incoming = self.context.incoming.clone();
        blocking(move || work(&incoming)).await
    }
}

/// Deletes the staged snapshot, which the core does not need.
pub(crate) fn discard(incoming: Arc<Incoming>) {
    let staged = incoming.staged.take();
    tokio::task::spawn_blocking(move || staged.inspect(|_| incoming.discard()).map(drop));
}

/// Deletes the parts of a snapshot once no sender waits to continue it. Runs until the node ends.
pub(crate) async fn discard_abandoned(incoming: Arc<Incoming>) {
    loop {
        tokio::time::sleep(STALL_TIMEOUT_MAX / 10).await;
        if let Some(mut turn) = incoming.try_turn()
            && turn.take_if(|used| used.elapsed() > STALL_TIMEOUT_MAX).is_some()
        {
            let incoming = incoming.clone();
            blocking(move || incoming.discard()).await;
        }
    }
}
