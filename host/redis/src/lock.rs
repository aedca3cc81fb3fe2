//! The locks that the listener's threads share.
//!
//! They ignore poisoning: a panic ends its connection or the whole listener, and what is dropped on
//! the way must not panic again.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A mutex for short sections that take no other lock.
#[derive(Debug, Default)]
pub(crate) struct Lock<T>(Mutex<T>);

impl<T> Lock<T> {
    pub(crate) fn new(value: T) -> Lock<T> {
        Lock(Mutex::new(value))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A mutex that one thread holds nearly all the time, and that others still get after one of its
/// turns. With a plain mutex, that thread would take it again before the other has woken up.
pub(crate) struct FairLock<T> {
    /// Held by the thread that gets the value next.
    next: Lock<()>,
    value: Lock<T>,
}

impl<T> FairLock<T> {
    pub(crate) fn new(value: T) -> FairLock<T> {
        FairLock { next: Lock::default(), value: Lock::new(value) }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        let _next = self.next.lock();
        self.value.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_waits_gets_the_lock_before_its_holder_gets_it_again() {
        let order = FairLock::new(Vec::new());
        std::thread::scope(|scope| {
            let held = order.lock();
            scope.spawn(|| order.lock().push("visitor"));
            while order.next.0.try_lock().is_ok() {
                std::thread::yield_now();
            }
            drop(held);
            order.lock().push("owner");
        });
        assert_eq!(*order.lock(), ["visitor", "owner"]);
    }
}
