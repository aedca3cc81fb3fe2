//! Stops a node that would be a second master.
//!
//! - A node that has lost its data directory founds a new cluster at its old address, and its old
//!   cluster keeps dialling it. Nothing proves who calls, so a call stops only a node whose cluster
//!   is new, was founded without an order, and has never had another member.
//! - Nodes that were left out of a recovery can still be a majority of the old cluster. They dial
//!   the survivors, which tell them. One member's word is enough, because the survivors are a
//!   minority.
//! - The nodes of a region that was given up for its standby learn that in the same way. They keep
//!   running without serving anybody, so that one command can make them all standbys.
//!
//! No case deletes anything. Tests: `tests/processes/second_masters.rs`.

use crate::data_dir::{fence, order};
use crate::loop_sender::LoopMessage;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use outboard_net::Rivals;
use outboard_raft::NodeId;
use outboard_replica::event::Event;
use outboard_state::control::Control;
use outboard_state::{Halt, HaltKind};
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, sleep_until};

/// Minimum time between two warnings about the calls of another cluster.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Watches for other clusters as long as the node runs.
pub(crate) async fn watch_for_rivals(context: TaskContext) {
    let (mut rivals, mut control) = (context.net.rivals(), context.control.clone());
    let new_until = Instant::now() + fence::new_for(&context.dir, SystemTime::now());
    let mut is_new = fence::is_new_founder(&context.dir);
    let mut is_superseded = false;
    let mut next_warning = Instant::now();
    loop {
        let now = control.borrow_and_update().clone();
        if is_new && (Instant::now() >= new_until || !was_always_alone(&now, context.id)) {
            is_new = false;
            let dir = context.dir.clone();
            if let Err(error) = blocking(move || fence::establish(&dir)).await {
                tracing::warn!(%error, "cannot record in the data directory that the cluster is no longer new");
            }
        }
        let has_news = rivals.has_changed().unwrap_or(false);
        let heard = rivals.borrow_and_update().clone();
        if let Some(why) = reason_to_stop(&heard, &now, is_new) {
            // A survivor that still waits for the recovered state takes the lost nodes for members.
            order::clear_superseded(&context.dir).unwrap_or_else(|error| tracing::warn!("{error}"));
            let reason = fence::raise(&context.dir, &why);
            return context.loop_sender.send(LoopMessage::Halt(Halt { kind: HaltKind::Fenced, reason }));
        }
        if heard.is_superseded && !std::mem::replace(&mut is_superseded, true) {
            context.loop_sender.event(Event::Superseded);
            let dir = context.dir.clone();
            if let Err(error) = blocking(move || order::mark_superseded(&dir)).await {
                tracing::warn!(%error, "cannot record in the data directory that this node must not serve");
            }
        }
        if let Some(cluster) = heard.caller.filter(|_| has_news && Instant::now() >= next_warning) {
            next_warning = Instant::now() + WARN_EVERY;
            tracing::warn!(
                %cluster,
                "another cluster calls this address as one of its members, so its clients may come here too; see \
                 `outboard explain OB6006`"
            );
        }
        tokio::select! {
            changed = rivals.changed() => if changed.is_ok() { rivals.mark_changed() } else { return },
            changed = control.changed() => if changed.is_err() { return },
            () = sleep_until(new_until), if is_new => {}
        }
    }
}

fn was_always_alone(control: &Control, own: NodeId) -> bool {
    control.directory.nodes().eq([own]) && control.directory.removed().is_empty()
}

fn reason_to_stop(rivals: &Rivals, control: &Control, is_new: bool) -> Option<String> {
    if let Some(cluster) = rivals.caller.filter(|_| is_new) {
        return Some(format!(
            "this node has just founded a cluster, but the cluster {cluster} expects one of its members at this address"
        ));
    }
    let survivor = rivals.survivors.iter().find(|survivor| !control.directory.is_removed(**survivor))?;
    Some(format!("{} says that the cluster was recovered without this node", control.directory.name_of(*survivor)))
}
