//! Sends what an archive stores: bases, and the log. `backup::archive` describes the formats.
//!
//! Any node serves the log, up to the entry that it has applied, so only committed entries leave
//! it. It reads one piece at a time. Only the slot of an archive keeps entries from being compacted. A
//! node that has nothing to send confirms that it has the latest data, so that a client does not stay
//! with a node that is cut off.

use super::answer;
use super::archive_time::Sending;
use super::backup::{READ_INDEX_TIMEOUT, accepted};
use crate::audit;
use crate::backup::archive::{Entries, Logged, write_base};
use crate::backup::log_point;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use bytes::Bytes;
use outboard_identity::Principal;
use outboard_net::{BulkStream, NetError};
use outboard_raft::{Entry, Payload, Position};
use outboard_replica::jobs::{AppendJob, CommittedRead, Unreadable};
use outboard_replica::permission::archive_denial_reason;
use outboard_state::control::EngineChanges;
use outboard_state::state_machine::Published;
use outboard_wire::audit::{Action, Category, Outcome};
use outboard_wire::bulk::{BulkReply, LogPoint};
use outboard_wire::command::{Command, Digest, TimestampedCommand};
use outboard_wire::limits::LOG_STREAMS_MAX;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::{SemaphorePermit, oneshot};
use tokio::time::{Instant, sleep};

/// Size of the entries of a piece, in bytes, unless a single one is larger.
const PIECE_BYTES: usize = 1 << 20;
/// Pause after the newest entry. The client syncs once for each piece.
const PAUSE: Duration = Duration::from_millis(100);
/// Interval of the empty pieces that an idle node sends.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Takes bytes, and returns whether it wants more.
type Take<'a> = &'a mut (dyn FnMut(Bytes) -> bool + Send);

/// Returns a function that passes the bytes of a base of these tables to its argument.
pub(super) fn base(
    context: &TaskContext,
    published: &Published,
) -> Result<impl FnOnce(Take<'_>) -> Result<(), String> + Send + use<>, String> {
    let changes = EngineChanges::load(&*published.view).map_err(|error| error.to_string())?;
    let active = published.state.active.iter().map(|active| active.engine.digest);
    let standby = changes.current().filter(|change| change.needs_standby()).map(|change| change.standby());
    let engines = active.chain(standby.map(|side| side.engine.digest)).collect();
    let records = context.loop_sender.reporting_damage(published.snapshot_records(context.id));
    let origin = (context.cluster.0, log_point(&published.state));
    let (founders, components) = (context.founders.clone(), context.component_store.clone());
    Ok(move |take: Take<'_>| {
        write_base(origin, &founders, (engines, |digest: &Digest| components.bytes(digest)), records, take)
    })
}

/// Sends the entries after `after`, or from the present on, until the client goes away.
pub(super) async fn on_log(
    context: &TaskContext,
    stream: &mut BulkStream,
    after: Option<LogPoint>,
) -> Result<(), NetError> {
    let begun = begin(context, stream, after).await;
    let outcome = match begun {
        Ok(_) => Outcome::Started,
        Err(Refusal::Forbidden(_)) => Outcome::Denied,
        Err(Refusal::Unreadable(_) | Refusal::Other(_)) => Outcome::Failed,
    };
    audit::note(context, stream, &Action::new(Category::Copies, "backup follow").with(["log"]), outcome);
    let (_turn, log) = match begun {
        Ok(begun) => begun,
        Err(refusal) => return answer(stream, refusal.into_reply()).await,
    };
    let from = stream.from().clone();
    tracing::info!(%from, "sending the log");
    // The stream is reset. The client asks again, and learns the reason then.
    let Err(reason) = send(context, stream, log).await;
    tracing::info!(%from, reason, "stopped sending the log");
    Ok(())
}

async fn begin<'a>(
    context: &'a TaskContext,
    stream: &mut BulkStream,
    after: Option<LogPoint>,
) -> Result<(SemaphorePermit<'a>, LogFeed), Refusal> {
    denial(context, stream).map_or(Ok(()), |why| Err(Refusal::Forbidden(why)))?;
    let busy = |_| Refusal::Other(format!("the node already sends its log to {LOG_STREAMS_MAX} clients"));
    let turn = context.log_streams.try_acquire().map_err(busy)?;
    Ok((turn, LogFeed::begin(context, after).await?))
}

async fn send(context: &TaskContext, stream: &mut BulkStream, mut log: LogFeed) -> Result<Infallible, String> {
    let sending = Sending::begin(context);
    accepted(stream.write_frame(BulkReply::Backup.encode().into())).await?;
    loop {
        let Next { piece, last, is_newest } = log.next().await?;
        denial(context, stream).map_or(Ok(()), Err)?;
        accepted(stream.write_all(piece)).await?;
        if !is_of_peer(stream) {
            sending.on_sent(context, last, is_newest);
        }
    }
}

fn is_of_peer(stream: &BulkStream) -> bool {
    matches!(stream.from(), Principal::Node(_)) && stream.client_address().is_none()
}

/// A member gets every entry through Raft in any case.
fn denial(context: &TaskContext, stream: &BulkStream) -> Option<String> {
    let control = context.control.borrow();
    let is_member = control.directory.nodes().any(|node| *stream.from() == Principal::Node(node));
    if is_member && is_of_peer(stream) { None } else { archive_denial_reason(&control, stream.from()) }
}

/// The committed log of this node, piece by piece and without an end.
pub(crate) struct LogFeed {
    context: TaskContext,
    /// The first piece, until it is taken.
    first: Option<Next>,
    last: LogPoint,
    is_newest: bool,
}

impl LogFeed {
    /// Begins after an entry, or at the present.
    pub(crate) async fn begin(context: &TaskContext, after: Option<LogPoint>) -> Result<LogFeed, Refusal> {
        confirm(context).await.map_err(Refusal::Other)?;
        let first = read(context, after.unwrap_or_else(|| log_point(&context.published.get().state))).await?;
        Ok(LogFeed { context: context.clone(), last: first.last, is_newest: first.is_newest, first: Some(first) })
    }

    pub(crate) async fn next(&mut self) -> Result<Next, String> {
        if let Some(first) = self.first.take() {
            return Ok(first);
        }
        if self.is_newest {
            await_entry(&self.context, self.last).await?;
        }
        let next = read(&self.context, self.last).await.map_err(Refusal::into_reason)?;
        self.last = next.last;
        self.is_newest = next.is_newest;
        Ok(next)
    }
}

async fn confirm(context: &TaskContext) -> Result<(), String> {
    let confirmed = context.await_read_index(READ_INDEX_TIMEOUT).await;
    confirmed.map_err(|reason| format!("the node cannot confirm that it has the latest data: {reason}"))
}

/// Waits until this node has applied a later entry, or until an empty piece is due.
async fn await_entry(context: &TaskContext, after: LogPoint) -> Result<(), String> {
    let due = Instant::now() + IDLE_INTERVAL;
    while Instant::now() < due {
        sleep(PAUSE).await;
        if context.published.get().state.position.index.0 > after.index {
            return Ok(());
        }
    }
    confirm(context).await
}

/// Why a client gets no more entries.
pub(crate) enum Refusal {
    Unreadable(Unreadable),
    Forbidden(String),
    Other(String),
}

impl Refusal {
    pub(crate) fn into_reply(self) -> BulkReply {
        match self {
            Refusal::Unreadable(Unreadable::Compacted) => BulkReply::Compacted,
            Refusal::Unreadable(Unreadable::OtherHistory) => BulkReply::OtherHistory,
            Refusal::Forbidden(why) => BulkReply::Forbidden(why),
            Refusal::Other(why) => BulkReply::Refused(why),
        }
    }

    fn into_reason(self) -> String {
        match self {
            Refusal::Unreadable(_) => "the log does not have the next entries".to_owned(),
            Refusal::Forbidden(why) | Refusal::Other(why) => why,
        }
    }
}

/// A piece that is ready to be sent.
pub(crate) struct Next {
    pub(crate) piece: Bytes,
    last: LogPoint,
    /// Whether it ends with the last entry that was applied.
    is_newest: bool,
}

/// Reads the next piece.
async fn read(context: &TaskContext, after: LogPoint) -> Result<Next, Refusal> {
    let state = context.published.get().state;
    let (from, upto) = (Position::new(after.index, after.term), state.position);
    if from.index > upto.index {
        return Err(Refusal::Unreadable(Unreadable::OtherHistory));
    }
    let entries = if from == upto { Vec::new() } else { read_committed(context, from, upto).await? };
    let context = context.clone();
    blocking(move || {
        let mut piece = to_entries(&context, after, entries)?;
        let last = piece.last();
        let is_newest = last.index == upto.index.0;
        piece.chain = is_newest.then_some(state.chain);
        Ok(Next { piece: piece.to_piece(), last, is_newest })
    })
    .await
}

async fn read_committed(context: &TaskContext, after: Position, upto: Position) -> Result<Vec<Entry>, Refusal> {
    let (sender, read) = oneshot::channel();
    // Sending fails if the transfer has ended, or if the node is stopping, which `read` reports.
    let then = Box::new(move |entries| drop(sender.send(entries)));
    let job = AppendJob::ReadCommitted(CommittedRead { after, upto, bytes_max: PIECE_BYTES, then });
    if let Some(log) = context.log.upgrade() {
        log.send(job).ok();
    } else {
        drop(job);
    }
    match read.await {
        Ok(entries) => entries.map_err(Refusal::Unreadable),
        Err(_) => Err(Refusal::Other("the node is stopping".to_owned())),
    }
}

/// Gives each entry the log's time, as the state machine does. The piece ends with the first entry
/// that needs another engine.
fn to_entries(context: &TaskContext, after: LogPoint, entries: Vec<Entry>) -> Result<Entries, Refusal> {
    let mut piece = Entries { after, entries: Vec::with_capacity(entries.len()), engine: None, chain: None };
    let mut time_ms = after.time_ms;
    for entry in entries {
        if let Payload::Command(bytes) = &entry.payload
            && let Ok(stamped) = TimestampedCommand::decode(bytes)
        {
            time_ms = time_ms.max(stamped.time_ms);
            if let Command::StepTimeBack { to_ms } = stamped.command {
                time_ms = time_ms.min(to_ms);
            } else if let Command::InitEngine(engine) = &stamped.command {
                piece.engine = component(context, &engine.digest, entry.index.0)?;
            } else if let Command::Upgrade(upgrade) | Command::EngineConvert(upgrade) = &stamped.command {
                piece.engine = component(context, &upgrade.to, entry.index.0)?;
            }
        }
        piece.entries.push(Logged { entry, time_ms });
        if piece.engine.is_some() {
            break;
        }
    }
    Ok(piece)
}

/// The component that the entry `index` names. A node may lack it only if that entry was refused.
fn component(context: &TaskContext, digest: &Digest, index: u64) -> Result<Option<Vec<u8>>, Refusal> {
    let bytes = context.component_store.bytes(digest);
    let control = context.control.borrow().clone();
    let is_needed = control.active.as_ref().is_some_and(|active| active.since == index)
        || control.changes.list().iter().any(|change| change.id == index);
    if bytes.is_none() && is_needed {
        return Err(Refusal::Other(format!("the node does not have the engine {}", digest.short())));
    }
    Ok(bytes)
}
