//! Wakes the threads that send replies only when all replies of a batch are queued.
//!
//! A woken thread often takes the processor from the one that has woken it. If the first reply woke
//! it, it would send that reply in a packet of its own, and the same could happen for each of the
//! others.

use std::cell::RefCell;
use std::task::Waker;

thread_local! {
    /// The tasks to wake at the end of [`after`], while it runs.
    static DEFERRED: RefCell<Option<Vec<Waker>>> = const { RefCell::new(None) };
}

/// Wakes a task: at the end of [`after`] if this thread is running it, and otherwise at once.
pub fn wake(waker: Waker) {
    match DEFERRED.take() {
        Some(mut deferred) => {
            deferred.push(waker);
            DEFERRED.set(Some(deferred));
        }
        None => waker.wake(),
    }
}

/// Calls `send`, which must not block, and then wakes the tasks that it has passed to [`wake`].
pub fn after(send: impl FnOnce()) {
    let _scope = Scope { outer: DEFERRED.replace(Some(Vec::new())) };
    send();
}

/// Wakes the tasks when it is dropped, which also happens after a panic.
struct Scope {
    outer: Option<Vec<Waker>>,
}

impl Drop for Scope {
    fn drop(&mut self) {
        DEFERRED.replace(self.outer.take()).into_iter().flatten().for_each(wake);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    #[derive(Default)]
    struct Task(AtomicUsize);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_task_is_woken_at_the_end_of_the_outermost_batch_and_otherwise_at_once() {
        let task = Arc::new(Task::default());
        let wakeups = || task.0.load(Ordering::Relaxed);
        after(|| {
            wake(task.clone().into());
            after(|| wake(task.clone().into()));
            assert_eq!(wakeups(), 0);
        });
        assert_eq!(wakeups(), 2);
        wake(task.clone().into());
        assert_eq!(wakeups(), 3);
    }
}
