//! Finds the time up to which an archive has every write.
//!
//! A client reports which entries it has stored. For a client that reports nothing, the entries that
//! the node has sent count as stored.

use super::backup::READ_INDEX_TIMEOUT;
use crate::peers::backup_times::learn;
use crate::task_context::TaskContext;
use outboard_identity::Principal;
use outboard_replica::permission::archive_denial_reason;
use outboard_wire::backup_times::BackupTimes;
use outboard_wire::bulk::{BulkReply, LogPoint};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Time that a client has for its first report.
const FIRST_REPORT_WITHIN: Duration = Duration::from_secs(3);

/// Handles a client's report that its archive ends with this entry.
pub(super) async fn on_report(context: &TaskContext, from: &Principal, upto: Option<LogPoint>) -> BulkReply {
    if let Some(why) = archive_denial_reason(&context.control.borrow(), from) {
        return BulkReply::Forbidden(why);
    }
    context.archive_reports.fetch_add(1, Ordering::Relaxed);
    on_stored(context, upto).await;
    BulkReply::Done
}

/// An archive can be restored up to this entry.
pub(crate) async fn on_stored(context: &TaskContext, upto: Option<LogPoint>) {
    let Some(upto) = upto else { return };
    let asked_ms = context.real_time.now_or_wall_ms();
    let is_newest = || context.published.get().state.position.index.0 == upto.index;
    // An idle cluster has no recent entry, and its archive is complete all the same.
    let is_complete = is_newest() && context.await_read_index(READ_INDEX_TIMEOUT).await.is_ok() && is_newest();
    advance(context, if is_complete { asked_ms } else { upto.time_ms });
}

/// One stream of the log.
pub(super) struct Sending {
    began: Instant,
    /// Number of reports that the node had received at the beginning.
    reports: u64,
}

impl Sending {
    pub(super) fn begin(context: &TaskContext) -> Sending {
        Sending { began: Instant::now(), reports: context.archive_reports.load(Ordering::Relaxed) }
    }

    /// Notes that the entries up to `last` are sent. `is_newest` says that the node has no later one.
    pub(super) fn on_sent(&self, context: &TaskContext, last: LogPoint, is_newest: bool) {
        let has_report = context.archive_reports.load(Ordering::Relaxed) != self.reports;
        if !has_report && self.began.elapsed() >= FIRST_REPORT_WITHIN {
            advance(context, if is_newest { context.real_time.now_or_wall_ms() } else { last.time_ms });
        }
    }
}

fn advance(context: &TaskContext, time_ms: u64) {
    learn(context, BackupTimes { backup_ms: None, archive_ms: Some(time_ms) });
}
