//! Work that commands leave to another task of their thread, because it takes several turns.

use std::cell::RefCell;
use tokio::sync::Notify;

/// The jobs for one task.
pub(crate) struct Jobs<T> {
    waiting: RefCell<Vec<T>>,
    has_waiting: Notify,
}

impl<T> Jobs<T> {
    pub(crate) fn new() -> Jobs<T> {
        Jobs { waiting: RefCell::default(), has_waiting: Notify::new() }
    }

    pub(crate) fn push(&self, job: T) {
        self.waiting.borrow_mut().push(job);
        self.has_waiting.notify_one();
    }

    /// Waits for jobs and takes all of them. The list may be empty.
    pub(crate) async fn take(&self) -> Vec<T> {
        self.has_waiting.notified().await;
        self.waiting.take()
    }
}
