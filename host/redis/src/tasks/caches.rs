//! Tells clients with a cache to empty it when changes can't be reported to them: when the table
//! has no room for their keys, or the node has lost its leader.

use super::sender::Sender;
use crate::worker::Worker;
use std::convert::Infallible;
use std::rc::Rc;

/// Does this for the clients of one thread, and frees the entries that are no longer needed.
pub(crate) async fn keep_caches_right(worker: Rc<Worker>) -> Infallible {
    let tracking = &worker.listener.recipients.tracking;
    let mut had_leader = true;
    loop {
        tracking.tidy().await;
        let mut sender = Sender::new(&worker);
        for id in tracking.take_evicted() {
            sender.invalidate_all_of(id).await;
        }
        let summary = worker.listener.backend.summary();
        // With a long election timeout, a follower loses its connection before it gives up its leader.
        let has_leader = summary.role == "leader" || summary.role == "follower" && summary.listeners.has_leader;
        if std::mem::replace(&mut had_leader, has_leader) && !has_leader {
            sender.invalidate_all(u64::MAX).await;
        }
    }
}
