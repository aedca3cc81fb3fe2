//! Lets one command at a time use much memory. The limit of an instance is a quarter of a node's
//! budget, which not every thread can have. That command also needs the memory that the allocator has
//! kept for long values.
//!
//! All writes wait behind a write that waits. So it goes first, and a read that keeps it waiting for long
//! stops and begins again.

use crate::limits::WARM_MEMORY_BYTES_MAX;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

/// How long a read may keep the turn from a write.
const YIELD_AFTER: Duration = Duration::from_millis(200);

static RELEASE: OnceLock<fn()> = OnceLock::new();

/// Names the function with which the allocator of this process returns freed memory to the system.
pub fn release_freed_memory_with(release: fn()) {
    RELEASE.get_or_init(|| release);
}

/// What an instance runs.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Work {
    Reads,
    Writes,
}

/// Who has the turn in a sandbox, and who waits for it.
#[derive(Default)]
pub(crate) struct LargeTurns {
    state: Mutex<State>,
    freed: Condvar,
}

#[derive(Default)]
struct State {
    /// The thread that has the turn, and since when.
    holder: Option<(ThreadId, Instant)>,
    waiting_writes: usize,
}

impl LargeTurns {
    /// Returns freed memory to the system if a command has the turn. Long reads call it all the time.
    pub(crate) fn make_room(&self) {
        if self.lock().holder.is_some()
            && let Some(release) = RELEASE.get()
        {
            release();
        }
    }

    /// Whether the read on this thread has to give up the turn.
    pub(crate) fn must_yield(&self) -> bool {
        let state = self.lock();
        let is_overdue =
            |(id, since): (ThreadId, Instant)| id == thread::current().id() && since.elapsed() >= YIELD_AFTER;
        state.waiting_writes > 0 && state.holder.is_some_and(is_overdue)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The claim of one instance. Once it has the turn, it keeps it until it is dropped.
pub(crate) struct LargeTurn {
    all: Arc<LargeTurns>,
    work: Work,
    has_turn: AtomicBool,
}

impl LargeTurn {
    pub(crate) fn new(all: Arc<LargeTurns>, work: Work) -> LargeTurn {
        LargeTurn { all, work, has_turn: false.into() }
    }

    /// The instance grows to this size under this limit. If that is large, waits for the turn. A warm
    /// instance never is, because it would keep the turn.
    pub(crate) fn grow_to(&self, bytes: usize, bytes_max: usize) {
        // Only one thread writes, and a long value should not need the turn.
        let part = if self.work == Work::Writes { 2 } else { 8 };
        if bytes > WARM_MEMORY_BYTES_MAX.max(bytes_max / part) {
            self.take();
            self.all.make_room();
        }
    }

    fn take(&self) {
        let (writes, mut state) = (usize::from(self.work == Work::Writes), self.all.lock());
        if state.holder.is_some_and(|(id, _)| id == thread::current().id()) {
            return;
        }
        state.waiting_writes += writes;
        let must_wait = |state: &mut State| state.holder.is_some() || writes == 0 && state.waiting_writes > 0;
        let mut state = self.all.freed.wait_while(state, must_wait).unwrap_or_else(PoisonError::into_inner);
        state.waiting_writes -= writes;
        state.holder = Some((thread::current().id(), Instant::now()));
        self.has_turn.store(true, Ordering::Relaxed);
    }
}

impl Drop for LargeTurn {
    fn drop(&mut self) {
        if *self.has_turn.get_mut() {
            self.all.lock().holder = None;
            self.all.freed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicUsize;

    #[test]
    fn one_command_has_the_turn_at_a_time_and_all_get_it() {
        let (all, inside) = (Arc::new(LargeTurns::default()), AtomicUsize::new(0));
        let run = |work| {
            for _ in 0..200 {
                let turn = LargeTurn::new(all.clone(), work);
                turn.take();
                turn.take();
                assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0);
                thread::yield_now();
                inside.fetch_sub(1, Ordering::SeqCst);
            }
        };
        thread::scope(|threads| {
            [Work::Reads, Work::Reads, Work::Writes]
                .into_iter()
                .for_each(|work| drop(threads.spawn(move || run(work))));
        });
    }
}
