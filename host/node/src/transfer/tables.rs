//! Lets a client read the declared tables and the timers of the engine, all from one view.
//! `outboard_wire::tables` describes the messages.
//!
//! As with a backup, the node reads ahead by a few pages only, limits the rate, and gives up a
//! client that is silent for [`UNREAD_BACKUP_TIMEOUT`].

use super::backup::{self, READ_INDEX_TIMEOUT, Wanted, accepted};
use super::frames::Frames;
use super::pace::Pace;
use super::{answer, timers};
use crate::audit;
use crate::task_context::TaskContext;
use crate::threads::at_low_priority;
use bytes::Bytes;
use outboard_net::{BulkStream, NetError};
use outboard_replica::permission;
use outboard_sandbox::{Sandbox, TableMap};
use outboard_state::state_machine::Published;
use outboard_store::{RecordIter, StoreError, Table};
use outboard_tables::{Description, INDEX_TABLES};
use outboard_wire::audit::{Action, Category, Outcome};
use outboard_wire::bulk::BulkReply;
use outboard_wire::command::Layout;
use outboard_wire::limits::{TABLE_VIEWS_MAX, UNREAD_BACKUP_TIMEOUT};
use outboard_wire::tables::{TABLES_REQUEST_BYTES_MAX, TableScan, TablesInfo, TablesReply, TablesRequest};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

/// A page ends when its records have reached this size, in bytes.
const PAGE_BYTES: usize = 64 << 10;
/// The memory that a record takes in addition to its key and its value, in bytes.
const RECORD_OVERHEAD_BYTES: usize = 32;
/// Maximum number of tables that [`TablesRequest::Used`] lists.
const USED_TABLES_MAX: usize = 100_000;
/// A scan that may read more rows, up to the end of its table, enters the audit trail.
const UNAUDITED_ROWS_MAX: u64 = 1_000;

/// Passes a frame on, and returns false if no more are needed.
type Take<'a> = &'a mut (dyn FnMut(Bytes) -> bool + Send);

/// Answers the requests of a client until it closes the stream.
pub(super) async fn on_tables(
    context: &TaskContext,
    stream: &mut BulkStream,
    may_be_stale: bool,
) -> Result<(), NetError> {
    let denial = permission::tables_denial_reason(&context.control.borrow(), stream.from());
    if let Some(why) = denial {
        return answer(stream, BulkReply::Forbidden(why)).await;
    }
    let (turn, published, description, info) = match open(context, may_be_stale).await {
        Ok(opened) => opened,
        Err(why) => return answer(stream, BulkReply::Tables(Err(why))).await,
    };
    let mut sent = accepted(stream.write_frame(BulkReply::Tables(Ok(Box::new(info))).encode().into())).await;
    let mut is_for_rdb = false;
    while sent.is_ok()
        && let Ok(frame) = timeout(UNREAD_BACKUP_TIMEOUT, stream.read_frame_within(TABLES_REQUEST_BYTES_MAX)).await
        && let Some(frame) = frame?
    {
        let wanted = match TablesRequest::decode(&frame) {
            Ok(TablesRequest::Backup(only)) => Wanted::Records(only),
            Ok(TablesRequest::Export { prefix, database }) => Wanted::Export { prefix, database, is_for_rdb },
            Ok(TablesRequest::PreferRdb) => {
                is_for_rdb = true;
                sent = accepted(stream.write_frame(TablesReply::End.encode().into())).await;
                continue;
            }
            Ok(TablesRequest::Scan(scan)) => {
                // That is how `export` reads rows.
                let is_copy = scan.end.is_none() && scan.limit.is_none_or(|limit| limit > UNAUDITED_ROWS_MAX);
                if let Some(table) = description.table(scan.table).filter(|_| is_copy) {
                    let action = Action::new(Category::Copies, "table scan").with([description.unique_name(table)]);
                    audit::note(context, stream, &action, Outcome::Started);
                }
                let (published, description) = (published.clone(), description.clone());
                sent = send_records(context, stream, move || records(&published, &description, &scan)).await;
                continue;
            }
            Ok(TablesRequest::Timers(scan)) => {
                let published = published.clone();
                sent = send_records(context, stream, move || timers::records(&published, scan)).await;
                continue;
            }
            Ok(TablesRequest::Details) => {
                let reply = TablesReply::Details(timers::details(&published).map(Box::new));
                sent = accepted(stream.write_frame(reply.encode().into())).await;
                continue;
            }
            Ok(TablesRequest::Used) => {
                let denial = permission::export_denial_reason(&context.control.borrow(), stream.from());
                let (sandbox, published) = (context.component_store.sandbox().clone(), published.clone());
                let list = move || used(&sandbox, &published).map(TablesReply::Used).map_err(|error| error.to_string());
                sent = send(context, stream, move |_| denial.map(TablesReply::Forbidden).map_or_else(list, Ok)).await;
                continue;
            }
            Err(error) => {
                sent = send(context, stream, move |_| Err(error.to_string())).await;
                continue;
            }
        };
        drop(turn);
        return backup::send_view(context, stream, wanted, None, async { Ok(published) }).await;
    }
    // A reset would discard the rows that a slow client has not read yet.
    drop((turn, published));
    if sent.is_ok() {
        sent = accepted(stream.finish()).await;
    }
    if let Err(reason) = sent {
        tracing::debug!(from = %stream.from(), reason, "the rows were not sent completely");
    }
    Ok(())
}

/// Waits for a turn, and takes the view.
async fn open(
    context: &TaskContext,
    may_be_stale: bool,
) -> Result<(SemaphorePermit<'_>, Published, Arc<Description>, TablesInfo), String> {
    let Ok(Ok(turn)) = timeout(READ_INDEX_TIMEOUT, context.table_views.acquire()).await else {
        return Err(format!("{TABLE_VIEWS_MAX} clients are already reading tables from this node; try again later"));
    };
    let published = backup::latest(context, may_be_stale).await?;
    let described = published.clone();
    let (description, info) = crate::threads::blocking(move || describe(&described)).await?;
    Ok((turn, published, Arc::new(description), info))
}

/// Reads the description of a view's tables. This blocks.
pub(super) fn describe(published: &Published) -> Result<(Description, TablesInfo), String> {
    let state = &published.state;
    let active = state.active.as_ref().ok_or("the cluster has no engine yet, and no data")?;
    let description = published.tables().map_err(|error| error.to_string())?;
    let extensions = active.layouts.iter().flat_map(|layout| layout.parts().skip(1)).map(|Layout { name, .. }| name);
    let info = TablesInfo {
        index: state.position.index.0,
        time_ms: state.time_ms,
        engine: active.engine.clone(),
        description: description.to_string(),
        extensions: extensions.collect::<BTreeSet<_>>().into_iter().collect(),
    };
    Ok((description, info))
}

/// Sends the records of a scan, if the client still has its role.
async fn send_records(
    context: &TaskContext,
    stream: &mut BulkStream,
    records: impl FnOnce() -> Result<RecordIter, String> + Send + 'static,
) -> Result<(), String> {
    let denial = permission::tables_denial_reason(&context.control.borrow(), stream.from());
    let sender = context.loop_sender.clone();
    let read = move |take: Take<'_>| match denial {
        Some(why) => Ok(TablesReply::Forbidden(why)),
        None => pages(sender.reporting_damage(records()?), take),
    };
    send(context, stream, read).await
}

/// Sends the frames that `read` passes on, and then its result.
async fn send(
    context: &TaskContext,
    stream: &mut BulkStream,
    read: impl FnOnce(Take<'_>) -> Result<TablesReply, String> + Send + 'static,
) -> Result<(), String> {
    let mut frames = Frames::from_reader(move |take| {
        at_low_priority(|| {
            let last = read(take).unwrap_or_else(TablesReply::Failed);
            take(last.encode().into());
            Ok(())
        })
    });
    let mut pace = Pace::new(context);
    while let Some(frame) = frames.next().await {
        let bytes = frame.len();
        accepted(stream.write_frame(frame)).await?;
        pace.pause(bytes).await;
    }
    frames.end().await
}

/// The records that a client has asked for. Only declared tables can be read.
fn records(published: &Published, description: &Description, scan: &TableScan) -> Result<RecordIter, String> {
    let TableScan { table, is_by_index, start, end, is_reverse, limit } = scan;
    let is_declared = description.table(*table).is_some_and(|table| !is_by_index || table.rows().is_some());
    if !is_declared {
        return Err(format!("the table {table} is not declared, or has no indexes"));
    }
    let view = published.view.clone();
    let map = TableMap::of(&*view, published.state.generation).map_err(|error| error.to_string())?;
    let (rows, is_by_index) = (map.table_of(*table), *is_by_index);
    let ordered = if is_by_index { map.table_of(table + INDEX_TABLES) } else { rows };
    let range = view.clone().range(ordered, start, end.as_deref(), *is_reverse);
    let limit = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    Ok(Box::new(range.take(limit).map(move |record| {
        let (key, value) = record?;
        if !is_by_index {
            return Ok((rows, key, value));
        }
        let row = view.get(rows, &value)?;
        let source = || io::Error::other("it names a row that does not exist");
        Ok((rows, value, row.ok_or_else(|| StoreError::Io { operation: "reading an index", source: source() })?))
    })))
}

fn pages(records: RecordIter, take: Take<'_>) -> Result<TablesReply, String> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    let mut records = records.peekable();
    while let Some(record) = records.next() {
        let (_, key, value) = record.map_err(|error| error.to_string())?;
        bytes += key.len() + value.len() + RECORD_OVERHEAD_BYTES;
        // The originals would keep their whole blocks in memory.
        page.push((Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&value)));
        if bytes >= PAGE_BYTES || records.peek().is_none() {
            bytes = 0;
            if !take(TablesReply::Records(std::mem::take(&mut page)).encode().into()) {
                break;
            }
        }
    }
    Ok(TablesReply::End)
}

/// The numbers of the tables that have records. The timers within an engine's own storage count
/// as records of the usual table.
pub(super) fn used(sandbox: &Sandbox, published: &Published) -> Result<Vec<u32>, StoreError> {
    let map = TableMap::of(&*published.view, published.state.generation)?;
    let mut used = Vec::new();
    for mut range in map.record_ranges(None) {
        while range.start < range.end
            && used.len() < USED_TABLES_MAX
            && let Some(first) = published.view.clone().records_between((range.start, b""), range.end).next()
        {
            let (table, ..) = first?;
            used.extend(map.number(table));
            range.start = Table(table.0 + 1);
        }
    }
    if timers::are_in_own_storage(sandbox, published)? {
        used.push(outboard_wire::timers::table_of(0));
    }
    Ok(used)
}
