//! Sends backups and exports to clients. `backup` describes the format.
//!
//! A backup is read from a view, so writes continue, and its index is that of the view. The node
//! reads ahead by a few pieces only: if the client is slow, reading waits. A client that accepts
//! nothing for [`UNREAD_BACKUP_TIMEOUT`] is given up, unless it has asked for more time, because the
//! view prevents the tables from freeing disk space. `pace` limits the rate.

use super::answer;
use super::export::Pages;
use super::frames::Frames;
use super::pace::{Pace, SLICE_BYTES};
use crate::audit;
use crate::backup::{add_access, describe};
use crate::data_dir::last_backup;
use crate::peers::backup_times;
use crate::task_context::TaskContext;
use crate::threads::at_low_priority;
use bytes::Bytes;
use outboard_net::{BulkStream, NetError};
use outboard_replica::permission;
use outboard_sandbox::{Applier, TableMap};
use outboard_state::backup::{self, Administration};
use outboard_state::state_machine::Published;
use outboard_store::{Change, RecordIter, StoreError, Table, Transaction};
use outboard_wire::audit::{Action, Category, Outcome};
use outboard_wire::backup_times::BackupTimes;
use outboard_wire::bulk::{BulkReply, CopyKind, KeyPrefix};
use outboard_wire::command::Layout;
use outboard_wire::level::Feature;
use outboard_wire::limits::{BACKUPS_MAX, CONVERT_RECORDS_MAX, UNREAD_BACKUP_TIMEOUT};
use outboard_wire::metrics::Moment;
use std::io::{self, Read};
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, timeout};

/// Maximum time to wait until this node has every acknowledged write.
pub(super) const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(8);

/// A client syncs a backup, and may read it again, before it confirms it. For that it gets this
/// multiple of the time that the transfer took.
const CONFIRM_TIME_FACTOR: u32 = 4;

/// What a client has asked for.
pub(super) enum Wanted {
    /// A backup that can be restored. Clients of earlier releases cannot read one with limits and an
    /// audit trail.
    All { has_administration: bool },
    /// The base of an archive.
    Base,
    /// Records of one table.
    Records(KeyPrefix),
    /// The keys and values as the engine lists them.
    Export { prefix: Vec<u8>, database: Option<u8>, is_for_rdb: bool },
}

impl Wanted {
    fn action(&self) -> Action {
        let named = |name| Action::new(Category::Copies, name);
        match self {
            Wanted::All { .. } => named("backup save"),
            Wanted::Base => named("backup follow").with(["base"]),
            Wanted::Records(_) => named("export"),
            Wanted::Export { database, .. } => Action { database: *database, ..named("export") },
        }
    }
}

/// Sends a backup. Unless it may be stale, it has every write that was acknowledged before.
pub(super) async fn on_backup(
    context: &TaskContext,
    stream: &mut BulkStream,
    may_be_stale: bool,
    wanted: Wanted,
) -> Result<(), NetError> {
    send_view(context, stream, wanted, None, latest(context, may_be_stale)).await
}

/// Sends a backup or a base to a client whose store may be slow.
pub(super) async fn on_copy(
    context: &TaskContext,
    stream: &mut BulkStream,
    kind: CopyKind,
    patience_ms: u32,
) -> Result<(), NetError> {
    let (wanted, may_be_stale) = match kind {
        CopyKind::Backup { may_be_stale } => (Wanted::All { has_administration: true }, may_be_stale),
        CopyKind::Base => (Wanted::Base, false),
    };
    let patience = Duration::from_millis(patience_ms.into());
    send_view(context, stream, wanted, Some(patience), latest(context, may_be_stale)).await
}

/// The tables of this node. Unless they may be stale, they have every acknowledged write.
pub(super) async fn latest(context: &TaskContext, may_be_stale: bool) -> Result<Published, String> {
    if !may_be_stale && let Err(reason) = context.await_read_index(READ_INDEX_TIMEOUT).await {
        return Err(format!("the node cannot confirm that it has the latest data: {reason}"));
    }
    Ok(context.published.get())
}

/// Sends a backup of the tables that `view` returns. `patience` is that of a request for a copy.
pub(super) async fn send_view(
    context: &TaskContext,
    stream: &mut BulkStream,
    wanted: Wanted,
    patience: Option<Duration>,
    view: impl Future<Output = Result<Published, String>>,
) -> Result<(), NetError> {
    let (action, actor) = (wanted.action(), audit::client_of(stream));
    let note = |outcome| context.notes.add(action.clone().by(actor.clone(), outcome));
    let refusal = if patience.is_some() { BulkReply::Unavailable } else { BulkReply::Refused };
    let patience = patience.unwrap_or_default().max(UNREAD_BACKUP_TIMEOUT);
    let denial_reason = match wanted {
        Wanted::Base => permission::archive_denial_reason,
        Wanted::All { .. } => permission::backup_denial_reason,
        Wanted::Records(_) | Wanted::Export { .. } => permission::export_denial_reason,
    };
    let denial = denial_reason(&context.control.borrow(), stream.from());
    if let Some(why) = denial {
        note(Outcome::Denied);
        return answer(stream, BulkReply::Forbidden(why)).await;
    }
    let Ok(turn) = context.backups.try_acquire() else {
        let text = format!("the node is already sending {BACKUPS_MAX} backups or exports; try again later");
        note(Outcome::Failed);
        return answer(stream, refusal(text)).await;
    };
    let published = view.await;
    let is_whole = matches!(wanted, Wanted::Base | Wanted::All { .. });
    let taken_ms = context.real_time.now_or_wall_ms();
    let owned = context.clone();
    let frames = match crate::threads::blocking(move || read(&owned, published?, wanted))
        .await
        .inspect_err(|_| note(Outcome::Failed))
    {
        Ok(frames) => frames,
        Err(reason) => return answer(stream, refusal(reason)).await,
    };
    let from = stream.from().clone();
    tracing::info!(%from, "sending a backup");
    note(Outcome::Started);
    let began = Instant::now();
    if let Err(reason) = send(context, stream, frames, patience).await {
        // The stream is reset, so the client notices that the backup is incomplete.
        tracing::warn!(%from, reason, "the backup was not sent completely");
        note(Outcome::Failed);
        return Ok(());
    }
    note(Outcome::Done);
    // A client that has everything may exit before it confirms that.
    drop(turn);
    if let Err(reason) = accepted_within(patience, stream.finish()).await {
        tracing::debug!(%from, reason, "the client has not confirmed the end of the backup");
    }
    let patience = patience + began.elapsed() * CONFIRM_TIME_FACTOR;
    // A client that could not save the backup resets its direction of the stream.
    if is_whole && matches!(timeout(patience, stream.read_frame()).await, Ok(Ok(None))) {
        on_stored(context, taken_ms).await;
    }
    Ok(())
}

/// Lets the metrics count a whole backup of this time.
pub(super) async fn on_stored(context: &TaskContext, taken_ms: u64) {
    backup_times::learn(context, BackupTimes { backup_ms: Some(taken_ms), archive_ms: None });
    let (dir, taken) = (context.dir.clone(), SystemTime::UNIX_EPOCH + Duration::from_millis(taken_ms));
    // `save` logs its failure. An error here means that the node is stopping.
    tokio::task::spawn_blocking(move || last_backup::save(&dir, taken)).await.ok();
    context.metrics.set_time(Moment::Backup, Some(taken));
}

/// Begins to read a backup.
pub(super) fn read(context: &TaskContext, published: Published, wanted: Wanted) -> Result<Frames, String> {
    let state = &published.state;
    let mut info = describe(context.cluster, state).ok_or("the cluster has no engine yet, and no data")?;
    info.is_complete = matches!(wanted, Wanted::All { .. });
    let component: Box<dyn Read + Send> = if info.is_complete {
        add_access(&mut info, &context.control.borrow());
        Box::new(context.component_store.file(&info.engine.digest).ok_or("the node does not have the engine")?)
    } else {
        Box::new(io::empty())
    };
    // Until the cluster has this level, an earlier release may have to restore the backup.
    let has_administration = matches!(wanted, Wanted::All { has_administration: true }) && state.has(Feature::Archives);
    let administration = has_administration.then(|| Administration::of(state, published.view.clone()));
    let sandbox = context.component_store.sandbox();
    let records = match (wanted, &info.engine.publishes) {
        (Wanted::Base, _) => {
            let write = super::archive::base(context, &published)?;
            return Ok(Frames::from_reader(move |take| at_low_priority(|| write(take))));
        }
        (Wanted::Export { prefix, database, is_for_rdb }, _) => {
            let pages = Pages::new(sandbox, &published, &prefix, database);
            let pages = if is_for_rdb { pages.map(Pages::for_rdb) } else { pages };
            pages.ok_or_else(|| format!("the engine {} cannot list its values", info.engine.name))?.into_chunks()
        }
        (Wanted::Records(only), Some(layout)) => {
            info.layouts = [layout.clone()].into();
            let component = published.component.clone().ok_or("the node does not have the engine")?;
            let applier = Applier::new(sandbox, component, state.generation).with_limits(published.limits());
            Box::new(Listing::new(applier, Transaction::new(published.view), only))
        }
        // Release 654df0a exports the first table of `kv/1`.
        (Wanted::Records(KeyPrefix { table: 0, prefix }), None)
            if let Some(pages) = Pages::new(sandbox, &published, &prefix, None) =>
        {
            info.layouts = [Layout::new("kv", 1)].into();
            pages.into_strings()
        }
        (Wanted::Records(only), None) => records(&published, Some(only)).map_err(|error| error.to_string())?,
        (Wanted::All { .. }, _) => records(&published, None).map_err(|error| error.to_string())?,
    };
    let records = context.loop_sender.reporting_damage(records);
    let write = move |take: &mut (dyn FnMut(Bytes) -> bool + Send)| {
        backup::write(&info, administration, component, records, take)
    };
    Ok(Frames::from_reader(move |take| at_low_priority(|| write(take))))
}

/// The records of the active engine, or some of them. As in a snapshot, only the iterator is kept:
/// the view would also keep all files that are written later.
fn records(published: &Published, only: Option<KeyPrefix>) -> Result<RecordIter, StoreError> {
    let generation = published.state.generation;
    let Some(KeyPrefix { table, prefix }) = only else { return published.engine_records() };
    let stored = TableMap::of(&*published.view, generation)?.table_of(table);
    let all = published.view.clone().records_between((stored, &prefix), Table(stored.0 + 1));
    let wanted = all.take_while(move |record| record.as_ref().map_or(true, |(_, key, _)| key.starts_with(&prefix)));
    Ok(Box::new(wanted.map(move |record| record.map(|(_, key, value)| (Table::engine(generation, table), key, value)))))
}

/// The records with a prefix, as an engine with storage of its own publishes them.
struct Listing {
    applier: Applier,
    txn: Transaction,
    only: KeyPrefix,
    /// The table and the key after which the next page begins.
    after: Option<(u32, Bytes)>,
    page: std::vec::IntoIter<Change>,
}

impl Listing {
    fn new(applier: Applier, txn: Transaction, only: KeyPrefix) -> Listing {
        // Start just before the prefix, because the prefix itself may be a key.
        let after = only.prefix.split_last().map(|(last, rest)| {
            let end = last.checked_sub(1).map(|lower| [lower, u8::MAX]);
            (only.table, rest.iter().chain(end.iter().flatten()).copied().collect())
        });
        Listing { applier, txn, only, after, page: Vec::new().into_iter() }
    }

    /// Asks for fewer records as long as the engine fails, because it may have run out of fuel.
    fn next_page(&mut self) -> Result<Vec<Change>, String> {
        let after = self.after.as_ref().map(|(table, key)| (*table, &key[..]));
        let mut limit = CONVERT_RECORDS_MAX;
        loop {
            match self.applier.published_records(&mut self.txn, after, limit).map_err(|fault| fault.to_string())? {
                Err(_) if limit > 1 => limit = limit.div_ceil(8),
                listed => return listed,
            }
        }
    }
}

impl Iterator for Listing {
    type Item = Result<(Table, Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if self.page.as_slice().is_empty() {
                match self.next_page() {
                    Ok(page) => self.page = page.into_iter(),
                    Err(reason) => {
                        let operation = "listing the records of the engine";
                        return Some(Err(StoreError::Io { operation, source: io::Error::other(reason) }));
                    }
                }
            }
            let Change { table, key, after: value, .. } = self.page.next()?;
            self.after = Some((table.number(), key.clone()));
            if (table.number(), &key[..]) >= (self.only.table, &self.only.prefix[..]) {
                let is_wanted = table.number() == self.only.table && key.starts_with(&self.only.prefix);
                return is_wanted.then(|| Ok((table, key, value.unwrap_or_default())));
            }
        }
    }
}

/// Sends all frames.
async fn send(
    context: &TaskContext,
    stream: &mut BulkStream,
    mut frames: Frames,
    patience: Duration,
) -> Result<(), String> {
    accepted(stream.write_frame(BulkReply::Backup.encode().into())).await?;
    let mut pace = Pace::new(context);
    while let Some(mut frame) = frames.next().await {
        while !frame.is_empty() {
            // A short remainder is not worth a pause of its own.
            let length = frame.len() / (frame.len() / SLICE_BYTES).max(1);
            accepted_within(patience, stream.write_all(frame.split_to(length))).await?;
            pace.pause(length).await;
        }
    }
    frames.end().await
}

/// Waits until the client has accepted more data.
pub(super) async fn accepted(sending: impl Future<Output = Result<(), NetError>>) -> Result<(), String> {
    accepted_within(UNREAD_BACKUP_TIMEOUT, sending).await
}

async fn accepted_within(
    patience: Duration,
    sending: impl Future<Output = Result<(), NetError>>,
) -> Result<(), String> {
    match timeout(patience, sending).await {
        Ok(sent) => sent.map_err(|error| error.to_string()),
        Err(_) => Err(format!("the client accepted nothing for {} s", patience.as_secs())),
    }
}
