//! Slows the apply worker down while clients of a listener have too many unread replies.
//!
//! The reply to a write cannot be computed again: it may hold the only copy of a job. If a hundred
//! workers each pop 16 MiB, the node can only stay within its budget by popping no faster than they
//! read. Clients that have stopped reading do not delay it.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Batches with fewer bytes of replies never wait.
pub(super) const LONG_REPLIES_BYTES: usize = 256 << 10;
/// The worker goes on if the unread replies have not become less for this long.
const STUCK_TIME: Duration = Duration::from_millis(300);
/// Maximum pause after one batch.
const PAUSE_MAX: Duration = Duration::from_secs(2);
const POLL_EVERY: Duration = Duration::from_millis(1);

type Excess = Box<dyn Fn() -> usize + Send + Sync>;

/// The unread replies of this node's listener.
#[derive(Default)]
pub(crate) struct ReplyBacklog(Mutex<State>);

#[derive(Default)]
struct State {
    /// Returns by how many bytes they exceed their budget.
    excess: Option<Excess>,
    /// That number when a pause has last ended in vain.
    stuck_at: Option<usize>,
}

impl ReplyBacklog {
    pub(crate) fn watch(&self, excess: Excess) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).excess = Some(excess);
    }

    /// Waits while the replies exceed their budget and clients are reading them.
    pub(super) fn wait(&self) {
        let State { excess: Some(excess), stuck_at } = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)
        else {
            return;
        };
        let (began, mut least) = (Instant::now(), excess());
        if stuck_at.is_some_and(|stuck| least >= stuck) {
            return;
        }
        let mut moved = began;
        while least > 0 && moved.elapsed() < STUCK_TIME && began.elapsed() < PAUSE_MAX {
            std::thread::sleep(POLL_EVERY);
            let now = excess();
            moved = if now < least { Instant::now() } else { moved };
            least = now;
        }
        *stuck_at = (moved.elapsed() >= STUCK_TIME).then_some(least).filter(|least| *least > 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[test]
    fn it_waits_for_clients_that_read_and_only_once_for_those_that_do_not() {
        let (backlog, polls) = (ReplyBacklog::default(), Arc::new(AtomicUsize::new(0)));
        let counted = polls.clone();
        backlog.watch(Box::new(move || 20_usize.saturating_sub(counted.fetch_add(1, Ordering::Relaxed))));
        backlog.wait();
        assert_eq!(polls.swap(0, Ordering::Relaxed), 21, "until the excess is gone");

        let counted = polls.clone();
        backlog.watch(Box::new(move || 1 + counted.fetch_add(1, Ordering::Relaxed).min(1)));
        backlog.wait();
        let before = polls.load(Ordering::Relaxed);
        backlog.wait();
        assert_eq!(polls.load(Ordering::Relaxed), before + 1);
    }
}
