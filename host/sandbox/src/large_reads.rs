//! Lets one read at a time use much memory. The limit of an instance is a quarter of a node's
//! budget, which not every thread for reads can have. That read also needs the memory that the
//! allocator has kept for long values.

use crate::limits::WARM_MEMORY_BYTES_MAX;
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};

/// A read is large if it uses more than one in this many bytes of an instance's limit.
const LARGE_PART: usize = 8;

static RELEASE: OnceLock<fn()> = OnceLock::new();

/// Names the function with which the allocator of this process returns freed memory to the system.
pub fn release_freed_memory_with(release: fn()) {
    RELEASE.get_or_init(|| release);
}

/// Whether an instance with this much memory and this limit needs the turn. A warm one never does, because
/// it would keep it.
pub(crate) fn is_large(bytes: usize, bytes_max: usize) -> bool {
    bytes > WARM_MEMORY_BYTES_MAX.max(bytes_max / LARGE_PART)
}

/// Whether a read of this sandbox has the turn.
#[derive(Default)]
pub(crate) struct LargeReads {
    is_taken: Mutex<bool>,
    freed: Condvar,
}

impl LargeReads {
    /// Returns freed memory to the system if a read has the turn. Long reads call it all the time.
    pub(crate) fn make_room(&self) {
        if *self.is_taken.lock().unwrap_or_else(PoisonError::into_inner)
            && let Some(release) = RELEASE.get()
        {
            release();
        }
    }
}

/// The claim of one instance. Once it has the turn, it keeps it until it is dropped.
pub(crate) struct LargeTurn {
    all: Arc<LargeReads>,
    has_turn: bool,
}

impl LargeTurn {
    pub(crate) fn new(all: Arc<LargeReads>) -> LargeTurn {
        LargeTurn { all, has_turn: false }
    }

    /// Waits for the turn. The read that has it ends within its limit of time.
    pub(crate) fn take(&mut self) {
        if !std::mem::replace(&mut self.has_turn, true) {
            let is_taken = self.all.is_taken.lock().unwrap_or_else(PoisonError::into_inner);
            *self.all.freed.wait_while(is_taken, |is_taken| *is_taken).unwrap_or_else(PoisonError::into_inner) = true;
        }
        self.all.make_room();
    }
}

impl Drop for LargeTurn {
    fn drop(&mut self) {
        if self.has_turn {
            *self.all.is_taken.lock().unwrap_or_else(PoisonError::into_inner) = false;
            self.all.freed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[test]
    fn one_read_has_the_turn_at_a_time_and_all_get_it() {
        let (all, inside) = (Arc::new(LargeReads::default()), AtomicUsize::new(0));
        let read = || {
            for _ in 0..200 {
                let mut turn = LargeTurn::new(all.clone());
                turn.take();
                turn.take();
                assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0);
                std::thread::yield_now();
                inside.fetch_sub(1, Ordering::SeqCst);
            }
        };
        std::thread::scope(|threads| [(); 3].map(|()| threads.spawn(read)).map(|it| it.join().expect("no overlap")));
    }
}
