//! Spreads the times of the last backup and of the archive, and keeps them across a restart.
//!
//! A node exchanges its times with each peer when it starts, and whenever they change. So every node
//! knows them, also after the node that has sent the backup is gone.

use crate::data_dir::last_backup;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use outboard_raft::NodeId;
use outboard_wire::backup_times::BackupTimes;
use outboard_wire::bulk::{BulkHeader, BulkReply};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Pause between two checks whether the times have changed.
const PAUSE: Duration = Duration::from_secs(1);
/// Time that a peer has for its answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum interval at which the time of the archive is saved, because it changes constantly.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// Adds times to those that this node knows, and returns the result.
pub(crate) fn learn(context: &TaskContext, times: BackupTimes) -> BackupTimes {
    context.metrics.merge_backup_times(times, context.real_time.now_or_wall_ms())
}

/// Tells the peers of each change, until the node stops.
pub(crate) async fn spread(context: TaskContext) {
    let mut told: BTreeMap<NodeId, BackupTimes> = BTreeMap::new();
    loop {
        sleep(PAUSE).await;
        let (times, mut peers) = (context.metrics.backup_times(), context.peers());
        peers.retain(|peer| context.is_connected(*peer));
        told.retain(|peer, known| *known == times && peers.contains(peer));
        let untold = peers.into_iter().filter(|peer| !told.contains_key(peer));
        let mut exchanges: JoinSet<_> = untold.map(|peer| exchange(context.clone(), peer, times)).collect();
        while let Some(Ok(answered)) = exchanges.join_next().await {
            told.extend(answered.map(|peer| (peer, times)));
        }
    }
}

/// Returns the peer if it has answered. A peer of an earlier release answers with a refusal.
async fn exchange(context: TaskContext, peer: NodeId, times: BackupTimes) -> Option<NodeId> {
    let answer = timeout(ANSWER_TIMEOUT, context.request_peer(peer, BulkHeader::BackupTimes(times))).await;
    if let (BulkReply::BackupTimes(theirs), _) = answer.ok()?.ok()? {
        learn(&context, theirs);
    }
    Some(peer)
}

/// Loads the times from the data directory, and saves their changes until the node stops.
pub(crate) async fn persist(context: TaskContext) {
    let dir = context.dir.clone();
    let (mut saved, mut due) = (blocking(move || last_backup::load_of_cluster(&dir)).await, Instant::now());
    learn(&context, saved);
    loop {
        sleep(PAUSE).await;
        let (times, dir) = (context.metrics.backup_times(), context.dir.clone());
        if times.backup_ms != saved.backup_ms || times != saved && Instant::now() >= due {
            blocking(move || last_backup::save_of_cluster(&dir, times)).await;
            (saved, due) = (times, Instant::now() + SAVE_INTERVAL);
        }
    }
}
