//! Takes memory from the connections that hold the most, on whichever thread, when others have
//! waited too long for it.

use crate::connection::Connection;
use crate::memory::Need;
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use crate::worker::connections::ConnectionRef;
use outboard_wire::limits::redis::{MEMORY_WAIT_TIMEOUT, UNFINISHED_TIMEOUT};
use std::cmp::Reverse;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Frees memory at intervals. One thread does this for all.
pub(crate) async fn reclaim_memory(worker: Rc<Worker>) -> Infallible {
    let budgets = &worker.listener.accounts.budgets;
    loop {
        tokio::time::sleep(MEMORY_WAIT_TIMEOUT).await;
        let now = Instant::now();
        let is_overdue = |need: &Need| budgets.requests_waiting.longest(*need, now) >= MEMORY_WAIT_TIMEOUT;
        if let Some(need) = [Need::Small, Need::Large].into_iter().find(is_overdue) {
            free_request_memory(&worker, now, need);
        }
        // The node itself waits while the replies exceed their budget.
        let node_waits = if budgets.replies.overdraft() > 0 { MEMORY_WAIT_TIMEOUT } else { Duration::ZERO };
        free_reply_memory(&worker, now, budgets.replies_waiting.longest(Need::Large, now).max(node_waits));
        // Shared messages release their memory without waking anybody, and so does a thread just
        // before a connection of another thread begins to wait.
        budgets.requests_waiting.wake_next();
        budgets.replies_waiting.wake_next();
    }
}

fn free_request_memory(worker: &Worker, now: Instant, need: Need) {
    // Other threads take the freed memory at once, which must not make more requests give way.
    let mut excess = worker.listener.accounts.budgets.requests.excess();
    // Half of a small budget may not be enough for the next request, which then holds up all
    // others.
    if worker.listener.accounts.budgets.requests_waiting.longest(need, now) >= UNFINISHED_TIMEOUT {
        excess = excess.max(1);
    }
    for connection in holders(worker, |connection| connection.overdue_bytes(now, need)) {
        if excess == 0 {
            break;
        }
        let mut connection = connection.lock();
        // Its own thread may have completed the request in the meantime.
        let bytes @ 1.. = connection.overdue_bytes(now, need) else { continue };
        connection.discard_request(&worker.listener.accounts);
        excess = excess.saturating_sub(bytes);
    }
}

/// Disconnects the clients with the most unread replies, if others have waited long for memory.
pub(crate) fn free_reply_memory(worker: &Worker, now: Instant, waited: Duration) {
    if waited < MEMORY_WAIT_TIMEOUT {
        return;
    }
    for connection in holders(worker, |connection| connection.overdue_reply_bytes(now, waited)) {
        let mut connection = connection.lock();
        if worker.listener.accounts.budgets.replies.excess() == 0 {
            break;
        }
        if connection.overdue_reply_bytes(now, waited) > 0 {
            let why = "it has the most unread replies, and other clients need the memory";
            connection.disconnect(LogTopic::SlowReader, why, &worker.listener.accounts);
        }
    }
}

/// Returns the connections that hold any bytes, the largest first.
fn holders(worker: &Worker, held: impl Fn(&Connection) -> usize) -> impl Iterator<Item = ConnectionRef> {
    let with_bytes = |connection: ConnectionRef| {
        let bytes = held(&connection.lock());
        (bytes > 0).then_some((bytes, connection))
    };
    let mut holders: Vec<_> = worker.clients.all().into_iter().filter_map(with_bytes).collect();
    holders.sort_unstable_by_key(|(bytes, _)| Reverse(*bytes));
    holders.into_iter().map(|(_, connection)| connection)
}
