//! Lets the nodes keep an archive themselves, with the code of `backup follow`.
//!
//! The epochs in the archive keep two writers from harming each other. The slot spares them the
//! contest: a node writes only while it has the slot, and takes it only from a writer that has fallen
//! silent, that fails where this node may succeed, or that does not encrypt although this node would.

mod members;
pub(crate) mod successor;

use crate::backup::keeper::{Ended, Keeper, Nodes, Plan, STORE_PAUSE};
use crate::task_context::TaskContext;
use members::Members;
use outboard_wire::archives::{ArchiveChange, ArchiveStatus, REPORTS_PER_LAG, Recipients, Standby};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// A writer loses its slot when it seems lost at this many looks in a row. After a time without a
/// leader, it needs a moment for its next report.
const LOOKS: u32 = 4;
/// The interval of these looks.
const LOOK_EVERY: Duration = Duration::from_millis(500);
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node that stops waits for the store.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// The task that writes the archive whenever it is this node's turn.
pub(crate) struct Archiver {
    task: JoinHandle<()>,
    /// The keeper of the present turn.
    keeper: watch::Receiver<Weak<Keeper<Members>>>,
}

impl Archiver {
    pub(crate) fn start(context: &TaskContext, plan: Plan, name: String) -> Archiver {
        let guard = context.loop_sender.halt_on_panic("the archive task");
        let (current, keeper) = watch::channel(Weak::new());
        let context = context.clone();
        let task = tokio::spawn(async move {
            let _guard = guard;
            // The archive, and the lock of its directory, belong to the promoted cluster from then on.
            let mut rivals = context.net.rivals();
            tokio::select! {
                () = run(context.clone(), plan.clone(), name, current) => {}
                () = successor::watch(&context, &plan) => {}
                _ = rivals.wait_for(|rivals| rivals.is_superseded) => {}
            }
        });
        Archiver { task, keeper }
    }

    /// Ends the task, and gives the writer a moment to store the entries that it has received.
    pub(crate) async fn stop(self) {
        let keeper = self.keeper.borrow().upgrade();
        self.task.abort();
        if let Some(keeper) = keeper
            && timeout(STOP_TIMEOUT, keeper.close()).await.is_err()
        {
            tracing::warn!("stopping before the archive has the last entries; its next writer copies them");
        }
    }
}

async fn run(context: TaskContext, plan: Plan, name: String, current: watch::Sender<Weak<Keeper<Members>>>) {
    loop {
        let predecessor = await_turn(&context, &plan, &name).await;
        let keeper = Arc::new(Keeper::new(plan.clone(), context.cluster, name.clone(), Members(context.clone())));
        current.send_replace(Arc::downgrade(&keeper));
        if !keeper.take_slot(predecessor).await {
            continue;
        }
        tracing::info!(archive = plan.id.name, "this node writes the archive");
        tokio::select! {
            _ = keeper.report_as_holder() => {}
            () = write(&keeper) => {}
        }
        tracing::info!(archive = plan.id.name, "this node no longer writes the archive");
    }
}

/// Writes, and begins again after every failure, for as long as this node has the slot.
async fn write(keeper: &Keeper<Members>) {
    loop {
        if let Ended::Archive(error) = keeper.write().await {
            keeper.note_failure(&error);
        }
        sleep(STORE_PAUSE).await;
        if !keeper.take_slot(None).await {
            return;
        }
    }
}

/// Waits until the archive needs a writer. Returns the run that has its slot.
async fn await_turn(context: &TaskContext, plan: &Plan, name: &str) -> Option<u64> {
    let members = Members(context.clone());
    let standby = Standby { id: plan.id.clone(), node: name.to_owned(), recipients: plan.reported_keys() };
    let mut looks = 0;
    loop {
        sleep(LOOK_EVERY).await;
        let Ok(list) = members.archives().await else { continue };
        if !list.has_slots || context.control.borrow().active.is_none() {
            continue;
        }
        let is_own = |it: &ArchiveStatus| it.slot.report.id == plan.id && !it.slot.report.writer.is_empty();
        let archive = list.archives.into_iter().find(is_own)?;
        // A node that lags has not seen the latest reports.
        let seems_lost =
            is_lost(&archive, &standby.recipients) && context.await_read_index(READ_INDEX_TIMEOUT).await.is_ok();
        looks = if seems_lost { looks + 1 } else { 0 };
        if looks >= LOOKS || archive.slot.report.writer == name {
            return Some(archive.slot.report.run);
        }
        if is_news(&standby, &archive)
            && let Err(reason) = members.change(ArchiveChange::Standby(Box::new(standby.clone()))).await
        {
            tracing::debug!(reason, "cannot report this node's keys for the archive yet");
        }
    }
}

/// Whether a node with these keys should replace the writer.
fn is_lost(archive: &ArchiveStatus, keys: &Recipients) -> bool {
    let report = &archive.slot.report;
    let is_stuck = report.failure.is_some() && archive.age_ms(archive.slot.advanced_ms) > report.max_lag_ms / 2;
    let would_encrypt = !keys.is_empty();
    if would_encrypt == report.recipients.is_empty() {
        // Of the two nodes, only one encrypts, and that node is preferred.
        return would_encrypt || archive.is_silent();
    }
    is_stuck || archive.is_silent()
}

/// Whether the slot has other keys for this node, or does not show that they differ from the writer's.
fn is_news(standby: &Standby, archive: &ArchiveStatus) -> bool {
    let report = &archive.slot.report;
    let differs = standby.recipients != report.recipients;
    archive.slot.standbys.get(&standby.node).map_or(differs, |(told_ms, told)| {
        let is_due = archive.age_ms(*told_ms) > report.max_lag_ms / u64::from(REPORTS_PER_LAG);
        *told != standby.recipients || differs && is_due
    })
}
